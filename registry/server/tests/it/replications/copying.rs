//! What a replication copies, and what it reports.

use super::*;
use crate::support::upstream::{FixedAnswer, content};

#[tokio::test(flavor = "multi_thread")]
async fn selected_tags_come_with_their_platforms_and_their_attachments_of_both_kinds() {
    let (server, source) = start(&[]).await;
    source.change(|habits| habits.has_referrers_api = true);
    let (platform, other) = (add(&source, "app:", "platform"), add(&source, "app:pr-1", "other"));
    let (index, sbom) =
        (source.add_index("app", "v1", &[&platform.manifest]), attach(&source, &platform.manifest, "sbom"));
    let [of_index, of_sbom, of_other] =
        [index, sbom, other.digest].map(|subject| format!("sha256-{}.sig", subject.hex()));
    let signatures = [&of_index, &of_sbom, &of_other].map(|tag| add(&source, &format!("app:{tag}"), tag));
    copy(&server, &source.url(), "tags: ['v*'], into: old").await;
    assert_eq!(digest(&server, "old/app", "v1").await, Some(index));
    pull(&server, "old/app", &platform.digest.to_string(), &platform).await;
    pull(&server, "old/app", &of_index, &signatures[0]).await;
    pull(&server, "old/app", &of_sbom, &signatures[1]).await;
    let referrers = server.client().get(&format!("/v2/old/app/referrers/{}", platform.digest)).await.json();
    assert_eq!(referrers["manifests"][0]["digest"], sbom.to_string());
    assert_eq!([digest(&server, "old/app", "pr-1").await, digest(&server, "old/app", of_other).await], [None; 2]);
    server.client().put_manifest("old/app", "mine", &platform.manifest).await.expect_error(403, "DENIED");
    assert_has(&cli(&server, "tag move old/app:mine old/app:v1", "").unwrap_err(), &["refuses pushes"]);

    source.forget_requests();
    assert_has(&task(&server, "sync").unwrap(), &["3 equal, 0 copied"]);
    assert_eq!(source.count("GET", "/manifests/") + source.count("", "/blobs/"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_names_a_missing_tag_layer_and_referrer_and_sync_repairs_them() {
    let (server, source) = start(&["manifests.sparse=true"]).await;
    source.change(|habits| habits.has_referrers_api = true);
    let (signed, _) = (add(&source, "app:signed", "signed"), add(&source, "app:moved", "before"));
    copy(&server, &source.url(), "pushes: allow").await;
    let (signature, hollow) = (attach(&source, &signed.manifest, "signature"), add(&source, "app:hollow", "hollow"));
    server.client().put_manifest("app", "hollow", &hollow.manifest).await.expect(201);
    let (moved, _) = (add(&source, "app:moved", "after"), add(&source, "app:new", "new"));
    let found = task(&server, "diff").unwrap_err();
    assert_has(
        &found,
        &["app:new", "app:moved", &signature.to_string(), &hollow.layer_digest.to_string(), "4 missing"],
    );
    assert_eq!(digest(&server, "app", "new").await, None);
    task(&server, "sync").unwrap();
    assert_has(&task(&server, "diff").unwrap(), &["4 equal"]);
    pull(&server, "app", "moved", &moved).await;
    pull(&server, "app", "hollow", &hollow).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_copied_gets_no_tag_delays_no_other_and_keeps_the_replication_from_finishing() {
    let (server, source) = start(&[]).await;
    let [lost, damaged, failing, _, good] =
        ["lost", "damaged", "failing", "ancient", "good"].map(|tag| add(&source, &format!("app:{tag}"), tag));
    add(&source, "denied:1", "denied");
    source.answer([
        FixedAnswer::new(&lost.layer_digest.to_string(), 404).error("BLOB_UNKNOWN", ""),
        FixedAnswer::new(&damaged.layer_digest.to_string(), 200).body("DAMAGED"),
        FixedAnswer::new(&failing.layer_digest.to_string(), 500),
        FixedAnswer::new("manifests/ancient", 200).body(r#"{"schemaVersion": 1, "fsLayers": []}"#),
        FixedAnswer::new("/v2/denied/", 403),
    ]);
    copy(&server, &source.url(), "").await;
    let causes = [
        "lacks the blob",
        "damaged at the source",
        "answered 500",
        "schema 1",
        "denies access",
        "5 missing",
        "--accept-missing",
    ];
    assert_has(&task(&server, "finish").unwrap_err(), &causes);
    assert_has(&cli(&server, "overview", "").unwrap(), &["A replication lacks something"]);
    eventually("the metric shows them", async || {
        server.metric("roadstead_replication_missing_tags").await == Some(5.0)
    })
    .await;
    assert_eq!(pushes(&server, "app").await.len(), 1);
    assert_has(&task(&server, "finish --accept-missing").unwrap(), &["old is finished"]);
    server.client().put_manifest("app", "mine", &good.manifest).await.expect(201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_is_downloaded_once_and_shared_only_with_repositories_that_have_it_at_the_source() {
    let (server, source) = start(&[]).await;
    let [shared, ..] = ["a:1", "b:1", "c:1", "d:1", "e:1"].map(|name| add(&source, name, "shared"));
    copy(&server, &source.url(), "").await;
    pull(&server, "e", "1", &shared).await;
    assert_eq!(source.count("GET", &shared.layer_digest.to_string()), 1);
    source.add_manifest("thief", "1", &shared.manifest);
    assert_has(&task(&server, "sync").unwrap_err(), &["thief:1"]);
    server.client().get(&format!("/v2/thief/blobs/{}", shared.layer_digest)).await.expect(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_layer_goes_on_at_its_last_chunk_after_a_kill_and_at_its_last_byte_after_a_break() {
    let (mut server, source) = start(&[]).await;
    let large = source.add_image("app", "1", content(1, 48 << 20));
    source.change(|habits| habits.holds_at = Some(40 << 20));
    apply(&server, &source.url(), "").unwrap();
    let received = r#"roadstead_replication_bytes_total{outcome="copied""#;
    eventually("the second chunk has begun", async || server.metric(received).await >= Some(f64::from(39 << 20))).await;
    assert_eq!(digest(&server, "app", "1").await, None);
    server.kill();
    source.change(|habits| (habits.holds_at, habits.breaks_after) = (None, Some(3 << 20)));
    server.restart().await;
    task(&server, "sync").unwrap();
    pull(&server, "app", "1", &large).await;
    assert!(server.metric(received).await <= Some(f64::from(17 << 20)));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_whose_copy_takes_longer_than_the_grace_arrives_whole() {
    let (server, source) = start(&["reclaim.undo_seconds=0", "reclaim.grace_seconds=3"]).await;
    let slow = source.add_image("app", "1", content(1, 1 << 20));
    source.change(|habits| habits.holds_at = Some(512 << 10));
    apply(&server, &source.url(), "").unwrap();
    let config = format!("/v2/app/blobs/{}", slow.manifest["config"]["digest"].as_str().unwrap());
    for status in [200, 404] {
        eventually(format!("the config answers {status}"), async || {
            server.client().get(&config).await.status == status
        })
        .await;
    }
    source.change(|habits| habits.holds_at = None);
    arrives(&server, "app", "1", Some(slow.digest)).await;
    pull(&server, "app", "1", &slow).await;
    server.client().get(&config).await.expect(200);
}
