//! `replication check` passes only with evidence.

use super::*;
use crate::support::upstream::FixedAnswer;

fn definition(side: &str, url: &str, more: &str) -> String {
    format!("{{{side}: {{url: '{url}'}}, {more}}}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_that_denies_everything_fails_the_check_without_an_account() {
    let (server, closed) = tokio::join!(site(&[]), site(&["access.anonymous=nothing"]));
    for (side, more) in [("to", ""), ("from", "deletions: follow"), ("from", "")] {
        let checked = cli(&server, "replication check new -", &definition(side, closed.url(), more));
        assert_has(&checked.unwrap_err(), &["mirrors.credentials"]);
    }
    let applied = cli(&server, "replication apply new -", &definition("to", closed.url(), ""));
    assert_has(&applied.unwrap_err(), &["denies access", "mirrors.credentials"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_target_passes_the_check_and_a_failing_one_does_not() {
    let (server, target) = start(&[]).await;
    let check = || cli(&server, "replication check new -", &definition("to", &target.url(), ""));
    check().unwrap();
    target.answer([FixedAnswer::new("tags/list", 500)]);
    assert_has(&check().unwrap_err(), &["500"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn repositories_that_are_not_checked_in_time_are_reported() {
    let (server, source) = start(&[]).await;
    add(&source, "app:1", "one");
    source.change(|habits| habits.silent_at = Some("_catalog"));
    let document = serde_json::json!({ "from": { "url": source.url() } });

    let applied = cli(&server, "replication apply old - --json", &document.to_string());
    assert_has(&applied.unwrap(), &["could not check the repositories"]);
    assert_has(&task(&server, "check").unwrap_err(), &["could not check the repositories"]);
}
