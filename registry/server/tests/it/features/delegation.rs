//! What a repository administrator with a deny rule gets from the API and through its objects, and what stays when it leaves.

use serde_json::{Value, json};

use super::{assert_has, cli, push, start};
use crate::access::api;
use crate::support::Client;
use crate::support::receiver::{OK, Receiver, Reply};
use crate::support::server::Server;
use crate::support::wait::eventually;

const PASSWORD: &str = "the password of olga";

/// `olga` manages `team/**`. Anonymous clients can do everything, and push for the tests.
async fn start_with_repository_admin(settings: &[&str]) -> (Server, Client) {
    let server = start(settings).await;
    cli(&server, "user create olga", PASSWORD).unwrap();
    let rules = "rules: [{subjects: ['user:olga'], repositories: ['team/**'], role: admin}]";
    cli(&server, "policy apply owners -", rules).unwrap();
    let olga = server.client().as_user("olga", PASSWORD);
    (server, olga)
}

fn deny(server: &Server) {
    let rules = "rules: [{subjects: ['user:olga'], repositories: ['team/secret/**'], deny: [pull, delete]}]";
    cli(server, "policy apply deny -", rules).unwrap();
}

async fn wait_for_state(server: &Server, text: &str) {
    eventually(text, async || cli(server, "webhook list", "").unwrap().contains(text)).await;
}

#[tokio::test]
async fn a_later_deny_rule_takes_its_repositories_from_the_objects_and_the_answers_of_a_repository_admin() {
    let (server, olga) = start_with_repository_admin(&[]).await;
    let receiver = Receiver::start(|_| OK).await;
    api(&olga, "PUT", "webhooks/own", &json!({ "url": receiver.url, "repositories": ["team/**"] })).await.expect(200);
    let robot = json!({ "name": "ci", "grants": [{ "repositories": "team/**", "role": "pull" }] });
    assert_eq!(api(&olga, "POST", "robots", &robot).await.expect(201).json()["author"], "user:olga");
    let token = api(&olga, "POST", "robots/ci/tokens", &json!({})).await.expect(201).json();
    let robot = server.client().as_user("ci", token["token"].as_str().unwrap());
    deny(&server);
    push(&server, "team/secret/db:1 team/secret/db:2 team/app:1 team/app:2").await;

    let rules = json!({ "repositories": ["team/**"], "remove": [{ "tags": ["*"], "beyondNewest": 1 }] });
    api(&olga, "PUT", "retentions/own", &rules).await.expect(200);
    for (method, path, body) in [
        ("POST", "retentions/own/try", &rules),
        ("POST", "retentions/own/try?last=team/secret/db:1", &rules),
        ("GET", "retentions/own/report", &Value::Null),
        ("GET", "audit", &Value::Null),
    ] {
        let text = api(&olga, method, path, body).await.expect(200).json().to_string();
        assert!(
            !text.contains("team/secret/db") && (text.contains("team/app") || path.contains('?')),
            "{path}: {text}"
        );
    }
    api(&olga, "DELETE", "policies/deny", &Value::Null).await.expect(403);
    let foreign = server.client().push_image("bank/app", "1", "ledger").await;
    api(&olga, "GET", &format!("uses?repository=team/app&digest={foreign}"), &Value::Null).await.expect(404);

    let left = cli(&server, "user delete olga", "").unwrap();
    assert_has(&left, &["retention own", "robot ci", "webhook own"]);
    cli(&server, "policy delete deny", "").unwrap();
    push(&server, "team/secret/db:3 team/app:3").await;
    wait_for_state(&server, "user:olga (deleted)  3 delivered, 0 pending, 0 failed").await;
    assert_eq!(receiver.accepted(), ["team/app:1", "team/app:2", "team/app:3"]);
    robot.get("/v2/team/app/manifests/1").await.expect(200);
    robot.get("/v2/team/secret/db/manifests/1").await.expect(404);
}

#[tokio::test]
async fn a_webhook_sends_again_only_what_it_matches_and_reaches_now() {
    let (server, olga) = start_with_repository_admin(&["webhooks.retry_seconds=1"]).await;
    let receiver = Receiver::start(|_| Reply::Status(500)).await;
    cli(&server, "webhook apply hook -", &format!("url: {}\nrepositories: ['**']", receiver.url)).unwrap();
    push(&server, "bank/app:v1 team/secret/db:v1 team/app:v1 team/web:old").await;
    wait_for_state(&server, "0 pending, 4 failed").await;
    cli(&server, "webhook apply hook -", "repositories: ['team/**']").unwrap();
    api(&olga, "PUT", "webhooks/hook", &json!({ "repositories": ["team/**"], "tags": ["v*"] })).await.expect(200);
    deny(&server);
    let failures = api(&olga, "GET", "webhooks/hook/failures", &Value::Null).await.expect(200).json().to_string();
    assert!(failures.contains("team/app") && !failures.contains("secret"), "{failures}");
    receiver.answer(OK);
    api(&olga, "POST", "webhooks/hook/resend", &Value::Null).await.expect(204);
    wait_for_state(&server, "1 delivered, 0 pending, 0 failed").await;
    assert_eq!(receiver.accepted(), ["team/app:v1"]);
}

#[tokio::test]
async fn a_promotion_that_a_quota_refuses_publishes_nothing() {
    let server = start(&[]).await;
    cli(&server, "quota set one prod/** --tags 1", "").unwrap();
    push(&server, "build/app:1 build/app:2").await;
    eventually("the quota is counted", async || super::json(&server, "quota list")[0]["counted"] == true).await;
    let refused = cli(&server, "promote build/app:1 prod/app:1 build/app:2 prod/app:2", "").unwrap_err();
    assert_has(&refused, &["quota one"]);
    server.client().get("/v2/prod/app/tags/list").await.expect(404);
}

#[tokio::test]
async fn a_filter_of_the_audit_log_does_not_confirm_the_name_of_a_hidden_repository() {
    let (server, olga) = start_with_repository_admin(&[]).await;
    deny(&server);
    push(&server, "build/app:1").await;
    cli(&server, "promote build/app:1 team/app:1 build/app:1 bank/app:1 build/app:1 team/secret/db:1", "").unwrap();
    for (repository, is_shown) in [("team/app", true), ("bank/app", false), ("team/secret/db", false)] {
        let answer =
            api(&olga, "GET", &format!("audit?repository={repository}"), &Value::Null).await.expect(200).json();
        assert_eq!(answer["records"] != json!([]), is_shown, "{repository}: {answer}");
    }
}

#[tokio::test]
async fn a_report_says_where_the_author_of_a_retention_cannot_delete() {
    let (server, olga) = start_with_repository_admin(&[]).await;
    let rules =
        json!({ "repositories": ["team/**"], "remove": [{ "tags": ["*"], "idleFor": "9d" }], "mode": "Remove" });
    api(&olga, "PUT", "retentions/own", &rules).await.expect(200);
    push(&server, "team/app:1 team/secret/db:1").await;
    let warnings = || super::json(&server, "retention report own")["warnings"].to_string();
    assert!(!warnings().contains("its author"), "{}", warnings());
    deny(&server);
    assert_has(&warnings(), &["its author lacks", "team/secret/db:1"]);
    cli(&server, "retention apply own -", &rules.to_string()).unwrap();
    assert!(!warnings().contains("its author"), "{}", warnings());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_deliveries_have_the_words_of_the_receiver_only_for_administrators_and_without_secrets() {
    let (server, olga) = start_with_repository_admin(&[]).await;
    let receiver = Receiver::start(|_| Reply::Refusal("no channel at /t0ken ")).await;
    let webhook = json!({ "url": format!("{}/t0ken", receiver.url), "repositories": ["team/**"] });
    api(&olga, "PUT", "webhooks/own", &webhook).await.expect(200);
    push(&server, "team/app:1 team/secret/db:1").await;
    let listed = || cli(&server, "webhook deliveries own", "").unwrap();
    eventually("both attempts are listed", async || listed().contains("db:1") && listed().contains("app:1")).await;
    assert_has(&listed(), &["403 Forbidden; it says: no channel at *** no"]);
    assert!(!listed().contains("/t0"));
    deny(&server);
    for (method, path, body) in [("GET", "deliveries", &Value::Null), ("POST", "test", &webhook)] {
        let text = api(&olga, method, &format!("webhooks/own/{path}"), body).await.expect(200).json().to_string();
        assert!(text.contains("403") && !text.contains("channel") && !text.contains("secret"), "{text}");
    }

    receiver.answer(OK);
    cli(&server, "webhook resend own", "").unwrap();
    for number in 2..=21 {
        push(&server, &format!("team/app:{number}")).await;
    }
    eventually("the last one is listed", async || listed().contains("app:21")).await;
    assert_eq!(listed().lines().skip(1).map(|line| line.ends_with(" 200")).collect::<Vec<_>>(), [true; 20]);
    cli(&server, "webhook delete own", "").unwrap();
    api(&olga, "PUT", "webhooks/own", &webhook).await.expect(200);
    assert_eq!(listed().lines().count(), 1);
}
