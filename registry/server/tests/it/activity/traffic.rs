//! The counts of requests and bytes.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{ask, columns, get_from, start};
use crate::access::{CAROL, bearer};
use crate::support::cli::cli;
use crate::support::server::Server;
use crate::support::wait::eventually;
use crate::support::{Client, assert_has, content, raw};
use crate::web::Browser;
use roadstead_protocol::activity::tally::MAX_TALLIED_NAMES;
use roadstead_types::digest::Digest;

async fn bytes_of_bob(root: &Client, direction: &str) -> u64 {
    ask(root, "traffic?account=bob&repository=team/app").await["total"][direction].as_u64().unwrap()
}

#[tokio::test]
async fn requests_and_bytes_count_for_their_account_or_address_and_for_their_repository() {
    let team = start(|_| {}).await;
    let digest = team.bob.push_blob("team/app", &content(300_000)).await;
    let before = ask(&team.root, "traffic?repository=team/app").await["total"]["requests"].as_u64().unwrap();
    for _ in 0..3 {
        team.bob.get(&format!("/v2/team/app/blobs/{digest}")).await.expect(200);
    }
    team.bob.head(&format!("/v2/team/app/blobs/{digest}")).await.expect(200);
    let refused = get_from(&team.registry, "198.51.100.7", "/v2/read/app/tags/list").await.expect(401).body.len();

    let found = ask(&team.root, "traffic?repository=**").await;
    let clients = columns(&found["clients"], &["account", "address", "requests", "received", "sent"]);
    assert_eq!(
        clients,
        json!([["user:bob", null, before + 4, 300_000, 900_000], [null, "198.51.100.7", 1, 0, refused]])
    );
    assert_eq!(
        columns(&found["repositories"], &["name", "sent"]),
        json!([["team/app", 900_000], ["read/app", refused]])
    );

    let anonymous = ask(&team.root, "traffic?account=anonymous").await;
    assert_eq!(columns(&anonymous["repositories"], &["name"]), json!([["read/app"]]));
    team.root.get("/api/v1/traffic?minutes=16").await.expect(400);
}

#[tokio::test]
async fn a_transfer_shows_while_it_runs_and_one_that_is_cut_counts_only_its_part() {
    const SIZE: usize = 48 << 20;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("requests.jsonl");
    let team = start(|config| config.log.audit = Some(file.clone())).await;
    let token = bearer(&team.bob, &["repository:team/app:pull,push"]).await;
    let headers = format!("HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n");
    let blob = content(SIZE);
    let digest = Digest::of(&blob);

    let mut socket = raw::connect(&team.registry.address.to_string()).await;
    let head = format!("POST /v2/team/app/blobs/uploads/?digest={digest} {headers}content-length: {SIZE}\r\n\r\n");
    socket.write_all(&[head.as_bytes(), &blob[..1000]].concat()).await.unwrap();
    eventually("the running upload shows", async || bytes_of_bob(&team.root, "received").await == 1000).await;
    socket.write_all(&blob[1000..]).await.unwrap();
    assert!(socket.read(&mut [0; 100]).await.unwrap() > 0);

    let mut socket = raw::connect(&team.registry.address.to_string()).await;
    socket.write_all(format!("GET /v2/team/app/blobs/{digest} {headers}\r\n").as_bytes()).await.unwrap();
    socket.read_exact(&mut vec![0; 2 << 20]).await.unwrap();
    assert!(bytes_of_bob(&team.root, "sent").await > 1 << 20, "the running download shows");
    drop(socket);

    let line_of = |action: &str| -> Option<Value> {
        let text = std::fs::read_to_string(&file).unwrap();
        text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()).find(|line| line["action"] == action)
    };
    eventually("the cut download is logged", async || line_of("get_blob").is_some()).await;
    let sent = bytes_of_bob(&team.root, "sent").await;
    assert!(sent < SIZE as u64 / 2, "{sent}");
    assert_eq!(line_of("get_blob").unwrap()["sent"], sent);
    assert_eq!(line_of("start_upload").unwrap()["received"], SIZE);
}

#[tokio::test]
async fn a_flood_of_addresses_and_names_leaves_the_heavy_client_on_top_and_the_answer_says_so() {
    let team = start(|_| {}).await;
    for number in 0..3 * MAX_TALLIED_NAMES {
        let address = format!("10.0.{}.{}", number / 256, number % 256);
        get_from(&team.registry, &address, &format!("/v2/flood/{number}/tags/list")).await.expect(401);
        if number % 8 == 0 {
            team.bob.get("/v2/team/app/tags/list").await.expect(404);
        }
    }

    let found = ask(&team.root, "traffic?sort=requests&n=1").await;
    assert_eq!(
        json!([found["clients"][0]["account"], found["repositories"][0]["name"]]),
        json!(["user:bob", "team/app"])
    );
    assert!(found["total"]["requests"].as_u64().unwrap() > 3 * MAX_TALLIED_NAMES as u64);
    assert_has(&found["coverage"]["gaps"].to_string(), &["too many clients or repositories"]);
}

#[tokio::test]
async fn a_team_sees_only_the_traffic_of_its_repositories_and_others_see_none() {
    let team = start(|_| {}).await;
    for address in ["198.51.100.7", "198.51.100.8"] {
        get_from(&team.registry, address, "/v2/shop/app/tags/list").await.expect(401);
    }
    team.bob.push_image("team/app", "v1", "image").await;

    for path in ["traffic", "traffic?repository=**", "traffic?account=anonymous"] {
        let found = ask(&team.carol, path).await;
        assert_eq!(columns(&found["clients"], &["account", "address", "requests"]), json!([[null, null, 2]]));
        assert_eq!(columns(&found["repositories"], &["name"]), json!([["shop/app"]]));
        assert_eq!(json!([found["total"]["requests"], found["coverage"]["processes"]]), json!([2, []]));
    }
    assert_eq!(ask(&team.carol, "traffic?account=bob").await["total"]["requests"], 0);

    let browser = Browser::new(&team.registry);
    browser.log_in("carol", CAROL).await;
    let page = browser.read("/-/traffic").await;
    assert!(page.contains("shop/app") && !page.contains("team/app") && !page.contains("198.51.100"), "{page}");

    for path in ["/api/v1/traffic", "/api/v1/refusals"] {
        team.bob.get(path).await.expect(403);
        team.registry.get(path).await.expect(401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_show_both_without_a_setting_and_say_since_when_they_count() {
    let server = Server::start().await;
    server.client().push_image("team/app", "v1", "image").await;
    server.client().head("/v2/team/app/manifests/v2").await.expect(404);

    let traffic = cli(&server, "traffic team --since 2m --sort bytes", "").unwrap();
    assert_has(&traffic, &["counted since ", "incomplete: counting began at", "anonymous 127.0.0.1", "team/app"]);
    assert_has(&cli(&server, "refusals team/app:v2", "").unwrap(), &["127.0.0.1", "team/app:v2", "missing-tag"]);
    assert_has(&cli(&server, "refusals team/app:v1", "").unwrap(), &["no such refusals"]);
    assert_has(&cli(&server, "refusals --since 2h", "").unwrap_err(), &["1 to 60 minutes"]);
}
