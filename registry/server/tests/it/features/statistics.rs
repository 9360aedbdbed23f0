//! Counts of pulls, from the requests of clients to the commands and the pages.

use serde_json::json;

use super::{assert_has, cli, json, push, start};
use crate::access::{BOB, Team};
use crate::support::cluster::Cluster;
use crate::support::wait::eventually;
use crate::web::Browser;

#[tokio::test]
async fn downloads_count_for_their_tags_and_survive_a_restart() {
    let mut server = start(&[]).await;
    push(&server, "team/idle:1 team/app:v1").await;
    let digest = server.client().push_image("team/app", "stable", "team/app:v1").await;
    let path = |reference: &str| format!("/v2/team/app/manifests/{reference}");
    server.client().get(&path("v1")).await.expect(200);
    server.client().get(&path("missing")).await.expect(404);
    server.client().head("/v2/team/idle/manifests/1").await.expect(200);
    for _ in 0..2 {
        server.client().head(&path("stable")).await.expect(200);
        server.client().get(&path(&digest.to_string())).await.expect(200);
    }
    eventually("the pulls are counted", async || json(&server, "pulls")["repositories"][0]["pulls"] == 3).await;
    server.kill();
    server.restart().await;
    assert_eq!(cli(&server, "pulls team/app:*", "").unwrap(), "TAG     PULLS\nstable      2\nv1          1\n");
    assert_eq!(json(&server, "pulls team/")["repositories"][1]["pulls"], 0);
    assert_has(&cli(&server, "pulls --days 91", "").unwrap_err(), &["1 to 90"]);
    assert_has(&cli(&server, "pulls tea", "").unwrap_err(), &["no repository"]);
    let page = Browser::new(server.client()).read("/-/usage/team/app?tag=stable").await;
    assert!(page.contains(": 2</title>") && !page.contains(">v1<"), "{page}");
}

#[tokio::test]
async fn a_hidden_repository_changes_no_figure_and_is_not_named() {
    let team = Team::start().await;
    team.root.push_image("team/app", "v1", "one").await;
    let seen = async || {
        let get = async |path: &str| team.bob.get(&format!("/api/v1/{path}")).await.expect(200).json();
        let all = get("statistics?days=1").await;
        let forged = format!("space?last=team/secret/app@sha256:{}", "0".repeat(64));
        let total = &get("space?repository=team/**").await["total"];
        let needed = total["own"].as_u64().unwrap() + total["shared"].as_u64().unwrap();
        json!([all["repositories"], all["matching"], all["days"][0]["bytes"], needed, get(&forged).await])
    };
    let before = seen().await;
    team.root.push_image("team/secret/app", "v1", "two").await;
    assert_eq!((&seen().await, &before[1]), (&before, &json!(1)));
    let bob = Browser::new(&team.registry);
    bob.log_in("bob", BOB).await;
    assert!(!bob.read("/-/usage/team/**").await.contains("team/secret"));
    bob.get("/-/usage/team/secret/app").await.expect(404);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn the_pulls_of_all_processes_count_once_although_the_leader_is_killed() {
    let cluster = Cluster::up(3, 2, &[]);
    let clients = cluster.clients();
    let digest = clients[0].push_image("team/app", "v1", "one").await;
    let counted = async |pulls: u64| {
        let answer = clients[0].get("/api/v1/tag-pulls?repository=team/app").await;
        answer.status == 200 && answer.json()["tags"][0]["pulls"] == pulls
    };
    for round in 1..=2 {
        clients[0].get("/v2/team/app/manifests/v1").await.expect(200);
        clients[1].get(&format!("/v2/team/app/manifests/{digest}")).await.expect(200);
        if round == 2 {
            cluster.kill(&cluster.leader().await);
        }
        eventually("both pulls are counted", async || counted(2 * round).await).await;
    }
    for path in ["/", "/team", "/-/usage", "/-/usage/team/app", "/-/delete/team/app:v1"] {
        assert_has(&Browser::new(&clients[1]).read(path).await, &["team/app"]);
    }
}
