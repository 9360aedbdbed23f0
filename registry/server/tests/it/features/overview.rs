//! What needs attention.

use serde_json::json;

use super::editors::{administrator, local};
use super::{assert_has, cli, hook, json, push};
use crate::support::receiver::{OK, Receiver, Reply};
use crate::support::server::Server;
use crate::support::wait::eventually;

fn findings(server: &Server) -> String {
    let all = json(server, "overview");
    let line = |finding: &serde_json::Value| {
        format!("{}{}", finding["kind"].as_str().unwrap(), finding["name"].as_str().unwrap())
    };
    all["findings"].as_array().unwrap().iter().map(line).collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_finding_comes_with_its_cause_and_goes_with_it() {
    let (server, other) = (local().await, Receiver::start(|_| Reply::Status(500)).await);
    assert_eq!(findings(&server), "noAdministrator openAccess noImage noBackup");
    server.client().get("/api/v1/overview").await.expect(401);
    let root = administrator(&server).await;
    assert_has(&root.read("/-/overview").await, &["Set up this registry", "Push the first image"]);

    hook(&server, "1", &other, "");
    cli(&server, "mirror apply 2 -", &json!({ "from": [other.url] }).to_string()).unwrap();
    cli(&server, "quota apply 3 -", "{repositories: app, tags: 1}").unwrap();
    cli(&server, "robot create 4 --allow app=pull --expires 3d", "").unwrap();
    cli(&server, "robot create 5 --allow app=pull --expires 30d", "").unwrap();
    push(&server, "app:1").await;
    let all = "openAccess failingWebhook1 failingMirror2 fullQuota3 expiringRobot4 noBackup";
    eventually(all, async || findings(&server) == all).await;
    assert_has(&root.read("/-/overview").await, &["Needs attention", "/-/webhooks/1", "500"]);

    other.answer(OK);
    for command in ["webhook resend 1", "quota delete 3", "robot delete 4", "backup now"] {
        cli(&server, command, "").unwrap();
    }
    eventually("only the access is left", async || findings(&server) == "openAccess").await;
}
