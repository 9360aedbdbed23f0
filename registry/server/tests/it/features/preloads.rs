//! Tokens for preloads, whose pulls are not a use of an image.

use serde_json::json;

use super::{assert_has, cli, json, push, start};
use crate::access::{ROOT, Team, api, bearer};
use crate::support::Client;
use crate::support::server::Server;
use crate::support::wait::eventually;

fn administrator(server: &Server) -> Client {
    cli(server, "user create alice --administrator", ROOT).unwrap();
    server.client().as_user("alice", ROOT)
}

#[tokio::test]
async fn a_pull_with_a_token_for_preloads_is_neither_recorded_nor_counted() {
    let server = start(&[]).await;
    push(&server, "team/preloaded:1 team/used:1").await;
    cli(&server, "robot create nodes --allow team/**=pull", "").unwrap();
    let root = administrator(&server);
    let login = async |preload: bool| {
        let issued = api(&root, "POST", "robots/nodes/tokens", &json!({ "preload": preload })).await;
        server.client().as_user("nodes", issued.expect(201).json()["token"].as_str().unwrap())
    };
    let marked = login(true).await;
    let exchanged = bearer(&marked, &["repository:team/preloaded:pull"]).await;
    for client in [server.client().authorized(&format!("Bearer {exchanged}")), marked] {
        client.get("/v2/team/preloaded/manifests/1").await.expect(200);
    }
    // This pull comes last, so the others would be recorded no later.
    login(false).await.get("/v2/team/used/manifests/1").await.expect(200);
    let is_recorded = async |repository: &str| {
        let page = root.get(&format!("/api/v1/image-list?repository={repository}")).await.expect(200).json();
        page["images"][0]["pulled"].is_string()
    };
    eventually("the other pull is recorded", async || is_recorded("team/used").await).await;
    eventually("the other pull is counted", async || json(&server, "pulls")["repositories"][0]["pulls"] == 1).await;
    assert!(!is_recorded("team/preloaded").await);
    let counts = json(&server, "pulls team/");
    assert_eq!(
        (&counts["repositories"][0]["name"], &counts["repositories"][1]["pulls"]),
        (&json!("team/used"), &json!(0))
    );
}

#[tokio::test]
async fn only_an_administrator_creates_a_token_for_preloads_and_deny_rules_hold_for_it() {
    let team = Team::start().await;
    let marked = json!({ "preload": true });
    api(&team.bob, "POST", "users/bob/tokens", &json!({})).await.expect(201);
    api(&team.bob, "POST", "users/bob/tokens", &marked).await.expect(403);
    let plain = team.robot("nodes", &[("team/**", "pull")]).await;
    api(&team.root, "POST", "robots/nodes/tokens", &json!({ "preload": true, "token": plain })).await.expect(400);
    let token = team.token("robots/nodes", &marked).await;
    let listed = team.root.get("/api/v1/robots/nodes/tokens").await.expect(200).json();
    assert_eq!([0, 1].map(|at| listed["tokens"][at]["preload"] == true), [false, true]);
    let node = team.registry.as_user("nodes", token["token"].as_str().unwrap());
    for (repository, is_allowed) in [("team/app", true), ("team/secret/app", false)] {
        team.root.push_image(repository, "1", repository).await;
        assert_eq!(node.get(&format!("/v2/{repository}/manifests/1")).await.status.is_success(), is_allowed);
    }
}

#[tokio::test]
async fn the_name_for_preloads_needs_a_login_even_in_a_public_repository() {
    let server = start(&[]).await;
    push(&server, "team/app:1 other/app:1").await;
    cli(&server, "robot create nodes --allow team/**=pull", "").unwrap();
    let root = administrator(&server);
    let limited = json!({ "preload": true, "limits": [{ "repositories": "team/**", "role": "pull" }] });
    let issued = api(&root, "POST", "robots/nodes/tokens", &limited).await.expect(201).json();
    let node = server.client().as_user("nodes", issued["token"].as_str().unwrap());
    let with_token = async |client: &Client, repository: &str| {
        let token = bearer(client, &[&format!("repository:{repository}__roadstead-preload:pull")]).await;
        server.client().authorized(&format!("Bearer {token}"))
    };
    let anonymous = server.client();
    let manifest = anonymous.get("/v2/team/app/manifests/1").await.expect(200).json();
    let blob = format!("blobs/{}", manifest["config"]["digest"].as_str().unwrap());
    for path in ["manifests/1", &blob].map(|end| format!("/v2/team/app__roadstead-preload/{end}")) {
        anonymous.get(&path).await.expect(401);
        with_token(anonymous, "team/app").await.get(&path).await.expect(401);
        with_token(&node, "team/app").await.get(&path).await.expect(200);
    }
    let other = with_token(&node, "other/app").await.get("/v2/other/app__roadstead-preload/manifests/1").await;
    assert!(other.status.is_client_error());
    let refused = root.request("POST", "/v2/team/app__roadstead-preload/blobs/uploads/").send().await.expect(403);
    assert_has(&refused.json().to_string(), &["reserved for preloads"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn ci_waits_with_its_token_until_each_preload_of_its_image_is_done() {
    let server = start(&[]).await;
    let root = administrator(&server);
    let digest = root.push_image("shop/app", "v1", "one").await;
    root.push_image("shop/app", "test", "two").await;
    let token = |words: &str| json(&server, &format!("robot create {words}"))["token"].as_str().unwrap().to_owned();
    let ci = token("ci --allow shop/**=push");
    let stranger = token("nodes --allow shop/**=pull");
    token("elsewhere --allow bank/**=pull");

    let report = |done: bool| {
        let progress = json!({ "done": done, "desiredNodes": 2, "preloadedNodes": if done { 2 } else { 1 } });
        json!({ "tags": ["v*"], "images": { format!("shop/app@{digest}"): progress } })
    };
    let url = server.url().to_owned();
    let ask = move |words: &str| {
        let words: Vec<_> = ["preloads", "--url", &url].into_iter().chain(words.split(' ')).collect();
        crate::support::cli::run(&words, b"", &[("ROADSTEAD_TOKEN", &ci)])
    };
    for robot in ["nodes", "elsewhere"] {
        api(&root, "PUT", &format!("preloads/{robot}"), &report(false)).await.expect(204);
    }
    api(&server.client().as_user("nodes", &stranger), "PUT", "preloads/nodes", &report(true)).await.expect(403);

    for (words, expected) in [
        ("shop/app:v1", "1 of 2"),
        ("shop/app:v1 --wait --timeout 1s", "in time"),
        ("shop/app:test --wait", "no preload takes"),
    ] {
        let output = ask(words);
        assert_eq!(output.code, Some(1), "{}", output.text);
        assert_has(&output.text, &[expected]);
    }

    let waiting = tokio::task::spawn_blocking(move || ask("shop/app:v1 --wait"));
    api(&root, "PUT", "preloads/nodes", &report(true)).await.expect(204);
    let output = waiting.await.unwrap();
    assert_eq!(output.code, Some(0), "{}", output.text);
    assert!(output.text.contains("2 of 2") && !output.text.contains("elsewhere"), "{}", output.text);
}
