//! How uses reach the index, and what happens if they cannot.

use serde_json::{Value, json};

use super::{assert_has, cli, push, start};
use crate::support::digest_of;
use crate::support::server::Server;
use crate::support::wait::eventually;

async fn uses(server: &Server, tag: &str) -> Value {
    server.client().get(&format!("/api/v1/uses?repository=team/app&tag={tag}")).await.expect(200).json()
}

/// Reports that a workload names `team/app:stable`, and returns the status.
async fn report(server: &Server) -> u16 {
    let request = server.client().as_user("reporter", "the password of the reporter");
    let body = json!({ "images": [{ "image": "team/app:stable" }] }).to_string();
    let request = request.request("PUT", "/api/v1/clusters/main/uses").header("content-type", "application/json");
    request.body(body).send().await.status.as_u16()
}

fn create_reporter(server: &Server) {
    cli(server, "user create reporter", "the password of the reporter").unwrap();
}

#[tokio::test]
async fn head_by_tag_and_a_conditional_get_are_uses_and_head_by_digest_is_none() {
    let server = start(&[]).await;
    push(&server, "team/app:digest team/app:head team/app:conditional").await;
    let digest = async |tag| digest_of(&server.client().image("team/app", &format!("team/app:{tag}")).await);
    server.client().head(&format!("/v2/team/app/manifests/{}", digest("digest").await)).await.expect(200);
    server.client().head("/v2/team/app/manifests/head").await.expect(200);
    let conditional = server.client().request("GET", "/v2/team/app/manifests/conditional");
    conditional.header("if-none-match", format!("\"{}\"", digest("conditional").await)).send().await.expect(304);
    for tag in ["head", "conditional"] {
        eventually(tag, async || uses(&server, tag).await["pulled"].is_string()).await;
    }
    assert!(uses(&server, "digest").await["pulled"].is_null());
}

#[tokio::test]
async fn pulls_and_reports_are_recorded_on_a_disk_that_takes_no_pushes() {
    let data = tempfile::tempdir().unwrap();
    let mut server = Server::wanting_space(0, data.path()).await;
    push(&server, "team/app:stable").await;
    create_reporter(&server);
    server.terminate().await;
    let server = Server::wanting_space(2, data.path()).await;
    server.client().get("/v2/team/app/manifests/stable").await.expect(200);
    assert_eq!(report(&server).await, 204);
    eventually("the pull is recorded", async || uses(&server, "stable").await["pulled"].is_string()).await;
}

#[tokio::test]
async fn a_pull_that_a_full_disk_could_not_record_begins_the_idle_time_again_after_a_crash() {
    let data = tempfile::tempdir().unwrap();
    let expires = |server: &Server| {
        let rules = "repositories: ['**']\nremove: [{tags: ['*'], idleFor: 9d}]";
        let report: Value = serde_json::from_str(&cli(server, "retention try - --json", rules).unwrap()).unwrap();
        report["items"][0]["goes"].as_str().unwrap().to_owned()
    };
    let mut server = Server::wanting_space(0, data.path()).await;
    push(&server, "team/app:stable").await;
    let before = expires(&server);
    server.terminate().await;

    let mut server = Server::wanting_space(100, data.path()).await;
    server.client().get("/v2/team/app/manifests/stable").await.expect(200);
    eventually("the pull is refused", async || server.log().contains("could not record the use of images")).await;
    server.kill();

    let server = Server::wanting_space(0, data.path()).await;
    push(&server, "unrelated:1").await;
    assert!(before < expires(&server) && uses(&server, "stable").await["pulled"].is_null());
}

#[tokio::test]
async fn an_incomplete_answer_says_so_and_counts_as_in_use() {
    let server = start(&[]).await;
    let image = server.client().image("team/app", "one").await;
    server.client().put_manifest("team/app", "stable", &image).await.expect(201);
    for hundred in 0..10 {
        let tags: Vec<_> = (0..100).map(|number| format!("tag=build-{hundred}-{number}")).collect();
        let reference = format!("{}?{}", digest_of(&image), tags.join("&"));
        server.client().put_manifest("team/app", &reference, &image).await.expect(201);
    }
    let page = async || {
        let page = server.client().request("GET", "/team/app:stable").header("accept", "text/html").send().await;
        String::from_utf8_lossy(&page.expect(200).body).into_owned()
    };
    create_reporter(&server);
    assert_eq!(report(&server).await, 204);
    let said = cli(&server, "uses team/app:stable", "").unwrap();
    assert!(said.contains("incomplete") && !said.contains("no cluster"), "{said}");
    for command in ["image delete team/app:stable", "tag delete team/app:stable"] {
        assert_has(&cli(&server, command, "").unwrap_err(), &["incomplete", "--yes"]);
    }
    assert_eq!(uses(&server, "stable").await["more"], true);
    assert_has(&page().await, &["counts as in use"]);
}
