//! The audit of requests on standard output.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::support::client::Client;
use crate::support::server::roadstead;
use crate::support::wait::{WAIT_TIMEOUT, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn only_audit_lines_follow_the_addresses_and_none_has_a_password_that_was_typed_as_a_name() {
    let data = tempfile::tempdir().unwrap();
    let file = data.path().join("audit.log");
    let mut command = Command::from(roadstead());
    command.args(["serve", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0", "--data"]).arg(data.path());
    command.args(["--set", "log.audit_stdout=true", "--set", &format!("log.audit={}", file.display())]);
    let mut server = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
    let mut next = async || tokio::time::timeout(WAIT_TIMEOUT, lines.next_line()).await.unwrap().unwrap().unwrap();

    let client = Client::new(next().await.strip_prefix("roadstead is listening on ").unwrap());
    client.get("/v2/team/app/manifests/v1").await.expect(404);
    client.as_user("my-password", "alice").get("/v2/team/app/tags/list").await.expect(401);
    assert!(next().await.starts_with("health and metrics are on "));
    let pull: Value = serde_json::from_str(&next().await).unwrap();
    assert_eq!(json!([pull["repository"], pull["reference"], pull["status"]]), json!(["team/app", "v1", 404]));
    let login = next().await;
    assert!(login.contains(r#""status":401"#) && !login.contains("my-password"), "{login}");
    eventually("the file has the line", async || std::fs::read_to_string(&file).unwrap().contains(&login)).await;
}
