//! A second site, and deletions that are followed. The simulation checks its guarantees under faults.

use super::*;
use crate::support::archive;
use crate::support::upstream::FixedAnswer;

pub const FOLLOW: &str = "deletions: follow";

/// The primary has `app:1`.
pub async fn pair() -> (Server, Server) {
    let (primary, second) = tokio::join!(site(&[]), site(&[]));
    primary.client().push_image("app", "1", "one").await;
    sign(&primary, "app", "one").await;
    apply(&second, primary.url(), FOLLOW).unwrap();
    shows(&second, "Following").await;
    (primary, second)
}

#[tokio::test]
async fn a_second_site_changes_only_with_its_primary_and_takes_over_without_it() {
    let (mut primary, second) = pair().await;
    let one = digest(&second, "app", "1").await;
    cli(
        &second,
        "retention apply all -",
        "{repositories: ['**'], remove: [{tags: ['*'], idleFor: 1s}], warnFor: 0s, mode: Remove}",
    )
    .unwrap();
    for command in ["tag delete app:1", "tag delete app:* --dry-run"] {
        assert_has(&cli(&second, command, "").unwrap_err(), &["at its source"]);
    }
    let two = primary.client().push_image("app", "2", "two").await;
    cli(&primary, "image delete app:1 --now --yes", "").unwrap();
    arrives(&second, "app", "1", None).await;
    assert_eq!(inventory(&second).await, inventory(&primary).await);
    cli(&second, "tag restore app:1", "").unwrap();
    assert_has(&task(&second, "sync").unwrap(), &["app:1", "only this registry has it"]);

    primary.kill();
    shows(&second, "Blocked").await;
    eventually("the lag grows", async || second.metric("roadstead_replication_lag_seconds").await > Some(4.0)).await;
    cli(&second, "retention delete all", "").unwrap();
    assert_has(&task(&second, "finish --force").unwrap(), &["finished at position", "changes after 20"]);
    assert_eq!([digest(&second, "app", "1").await, digest(&second, "app", "2").await], [one, Some(two)]);
    second.client().push_image("app", "3", "three").await;
}

#[tokio::test]
async fn a_replaced_primary_and_a_returning_one_lose_nothing_until_the_source_is_accepted() {
    let ((primary, second), new) = tokio::join!(pair(), site(&[]));
    let before = inventory(&second).await;
    new.client().push_image("app", "1", "other").await;
    new.client().push_image("app", "new", "other").await;
    primary.client().push_image("late", "1", "late").await;
    task(&second, "sync").unwrap();
    for (server, cause) in [(&second, "another registry than before"), (&primary, "images here differ")] {
        apply(server, new.url(), "deletions: follow, onMiss: fetch").unwrap();
        assert_has(&task(server, "sync").unwrap_err(), &[cause]);
        shows(server, "Diverged").await;
        assert_has(&task(server, "diff").unwrap_err(), &["app:1", "late:1"]);
        assert_eq!(inventory(server).await[2], before[2]);
        assert_eq!(digest(server, "app", "new").await, None);
        assert_has(
            &task(server, "sync --accept-source").unwrap(),
            &["late", "deleted here, since the source does not show them (2)"],
        );
        shows(server, "Following").await;
        assert_eq!(inventory(server).await, inventory(&new).await);
    }
}

#[tokio::test]
async fn a_quota_blocks_all_later_changes_until_the_source_deletes_the_image() {
    let (primary, second) = pair().await;
    restrict(&second, "small/**").await;
    primary.client().push_image("small/app", "1", &"x".repeat(2000)).await;
    let later = primary.client().push_image("app", "2", "two").await;
    shows(&second, "small/app:1").await;
    eventually("two tags wait", async || second.metric("roadstead_replication_pending_tags").await == Some(2.0)).await;
    assert_eq!(digest(&second, "app", "2").await, None);
    cli(&primary, "image delete small/app:1 --yes", "").unwrap();
    arrives(&second, "app", "2", Some(later)).await;
    shows(&second, "Following").await;
}

#[tokio::test]
async fn lost_access_deletes_nothing_and_new_access_is_found_by_a_comparison() {
    let (primary, second) = pair().await;
    let before = inventory(&second).await;
    cli(
        &primary,
        "policy apply hide -",
        "rules: [{subjects: [anonymous], repositories: [app], deny: [pull, push, overwrite, delete]}]",
    )
    .unwrap();
    cli(&primary, "tag move app:2 app:1", "").unwrap();
    assert_has(&task(&second, "sync").unwrap_err(), &["no longer shows it"]);
    assert_eq!(inventory(&second).await, before);
    cli(&primary, "policy delete hide", "").unwrap();
    cli(&second, "quota set few app --tags 1", "").unwrap();
    eventually("the quota has counted", async || !cli(&second, "quota list", "").unwrap().contains("counting")).await;
    assert_has(&task(&second, "sync").unwrap_err(), &["quota", "1 missing"]);
    cli(&second, "quota delete few", "").unwrap();
    task(&second, "sync").unwrap();
    assert_eq!(inventory(&second).await, inventory(&primary).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_polled_source_deletes_only_a_few_tags_at_once_and_none_by_a_short_list() {
    let (server, source) = start(&[]).await;
    for tag in 0..13 {
        add(&source, &format!("app:{tag}"), "same");
    }
    copy(&server, &source.url(), FOLLOW).await;
    source.delete_tag("app", "0");
    source.answer([FixedAnswer::new("tags/list", 200).body(r#"{"tags": ["1", "2", "3", "4"]}"#)]);
    task(&server, "sync").unwrap();
    assert_eq!(pushes(&server, "app").await.len(), 12);
    source.change(|habits| habits.answers.clear());
    (1..12).for_each(|tag| source.delete_tag("app", &tag.to_string()));
    assert_has(&task(&server, "sync").unwrap_err(), &["lacks 11 of its 12"]);
    add(&source, "app:0", "back");
    task(&server, "sync --accept-source").unwrap();
    assert_eq!(pushes(&server, "app").await.len(), 2);
}

#[tokio::test]
async fn a_write_once_tag_blocks_until_the_source_is_accepted() {
    let (primary, second) = pair().await;
    cli(&second, "policy apply once -", "writeOnce: [{repositories: [app], tags: ['*']}]").unwrap();
    let moved = primary.client().push_image("app", "1", "two").await;
    shows(&second, "app:1 is write-once").await;
    task(&second, "sync --accept-source").unwrap();
    assert_eq!(digest(&second, "app", "1").await, Some(moved));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_copy_is_not_followed_and_pushes_nothing_until_it_is_told_to() {
    let ((primary, second), target) = tokio::join!(pair(), site(&[]));
    let (data, pushes) =
        (tempfile::tempdir().unwrap(), format!("{{to: {{url: '{}'}}, deletions: follow}}", target.url()));
    cli(&primary, "replication apply old -", &pushes).unwrap();
    task(&primary, "sync").unwrap();
    cli(&primary, "backup now --name before", "").unwrap();
    primary.client().delete("/v2/app/manifests/1").await.expect(202);
    tokio::join!(arrives(&target, "app", "1", None), arrives(&second, "app", "1", None));
    let set = vec![format!("storage.directory={}", primary.data().display()), "mirrors.private=127.0.0.1".into()];
    archive::succeed(&["restore", "--backup", "before"], &set, data.path()).await;
    let copy = archive::serve(set, data.path()).await;
    apply(&second, copy.url(), FOLLOW).unwrap();
    shows(&second, "the source was restored").await;
    shows(&copy, "a restored copy").await;
    assert_eq!([digest(&target, "app", "1").await, digest(&second, "app", "1").await], [None; 2]);
    cli(&copy, "replication apply old -", &pushes).unwrap();
    arrives(&target, "app", "1", digest(&copy, "app", "1").await).await;
}

#[tokio::test]
async fn a_second_site_that_was_down_while_its_events_expired_compares_and_follows_again() {
    let (primary, mut second) = tokio::join!(site(&["history.event_days=0"]), site(&[]));
    for tag in ["moved", "deleted"] {
        primary.client().push_image("app", tag, "one").await;
    }
    apply(&second, primary.url(), FOLLOW).unwrap();
    shows(&second, "Following").await;
    second.kill();
    primary.client().push_image("app", "moved", "two").await;
    primary.client().delete("/v2/app/manifests/deleted").await.expect(202);
    eventually("the events expire", async || {
        // They go with a later entry, and that of a blob has none.
        primary.client().image("other", &format!("{:?}", std::time::Instant::now())).await;
        primary.client().get("/api/v1/events").await.json()["events"] == serde_json::json!([])
    })
    .await;
    second.restart().await;
    eventually("both are equal", async || inventory(&second).await == inventory(&primary).await).await;
    shows(&second, "Following").await;
}
