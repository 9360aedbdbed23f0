//! Pulls, pushes and deletions while a replication copies.

use serde_json::json;

use super::*;
use crate::support::upstream::FixedAnswer;

/// A replication whose next sync is far away.
async fn moving(settings: &[&str]) -> (Server, FakeUpstream) {
    let (server, source) = start(settings).await;
    add(&source, "app:first", "first");
    copy(&server, &source.url(), MOVING).await;
    (server, source)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_miss_is_served_from_the_source_and_copied_even_without_a_tag() {
    let (server, source) = moving(&[]).await;
    source.change(|habits| habits.has_referrers_api = true);
    let (late, pinned) = (add(&source, "app:late", "late"), add(&source, "app:", "pinned"));
    let signature = attach(&source, &pinned.manifest, "signature");
    let get = async |path: String| server.client().get(&format!("/v2/app/{path}")).await.expect(200);
    assert_eq!(get("tags/list".into()).await.json()["tags"], json!(["first", "late"]));
    assert_eq!(
        get(format!("referrers/{}", pinned.digest)).await.json()["manifests"][0]["digest"],
        signature.to_string()
    );
    assert_eq!(get(format!("blobs/{}", late.layer_digest)).await.body, b"late");
    pull(&server, "app", "late", &late).await;
    pull(&server, "app", &pinned.digest.to_string(), &pinned).await;
    eventually("the tag is copied", async || pushes(&server, "app").await.len() == 2).await;
    task(&server, "finish").unwrap();
    source.forget_requests();
    pull(&server, "app", &pinned.digest.to_string(), &pinned).await;
    assert_eq!(
        [digest(&server, "app", signature).await, digest(&server, "app", "none").await],
        [Some(signature), None]
    );
    assert_eq!(source.count("", ""), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untagged_image_that_a_cluster_runs_is_copied() {
    let (server, source) = moving(&[]).await;
    let running = add(&source, "app:", "running");
    cli(&server, "user create reporter", "the password").unwrap();
    let report = json!({ "images": [{ "image": format!("app@{}", running.digest) }] }).to_string();
    let request = server.client().as_user("reporter", "the password").request("PUT", "/api/v1/clusters/main/uses");
    assert!(request.header("content-type", "application/json").body(report).send().await.status.is_success());
    assert_has(&task(&server, "diff").unwrap_err(), &[&running.digest.to_string()]);
    task(&server, "finish").unwrap();
    pull(&server, "app", &running.digest.to_string(), &running).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_pushed_or_deleted_here_is_neither_overwritten_nor_fetched_again() {
    let (server, source) = moving(&[]).await;
    let (deleted, _) = (digest(&server, "app", "first").await.unwrap(), add(&source, "app:latest", "theirs"));
    let ours = server.client().push_image("app", "latest", "ours").await;
    server.client().delete(&format!("/v2/app/manifests/{deleted}")).await.expect(202);
    assert_has(&task(&server, "sync").unwrap(), &["deleted here", "set here", "0 missing, 2 in conflict"]);
    assert_eq!(digest(&server, "app", "latest").await, Some(ours));
    assert_eq!([digest(&server, "app", "first").await, digest(&server, "app", deleted).await], [None; 2]);
    assert_eq!(server.client().get("/v2/app/tags/list").await.json()["tags"], json!(["latest"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_can_rely_on_parts_that_only_the_source_has() {
    let (server, source) = moving(&[]).await;
    let theirs = add(&source, "app:late", "theirs");
    server.client().put_manifest("app", "stable", &theirs.manifest).await.expect(201);
    server.client().put_manifest("app", "hollow", &image("nowhere")).await.expect(400);
    source.change(|habits| habits.status = Some(503));
    pull(&server, "app", "stable", &theirs).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_source_pushes_work_a_miss_is_unavailable_and_nothing_finishes() {
    let (server, source) = moving(&[]).await;
    source.change(|habits| habits.status = Some(502));
    server.client().head("/v2/app/manifests/new").await.expect(404);
    server.client().get("/v2/app/manifests/new").await.expect_error(503, "UNAVAILABLE");
    server.client().get(&format!("/v2/app/referrers/{}", Digest::of(b""))).await.expect(503);
    server.client().push_image("app", "new", "new").await;
    assert_eq!(server.client().get("/v2/app/tags/list").await.json()["tags"], json!(["first", "new"]));
    assert_has(&task(&server, "finish --accept-missing").unwrap_err(), &["502"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_who_may_not_pull_causes_no_request_to_the_source() {
    let (server, source) = moving(&["access.anonymous=nothing"]).await;
    let late = add(&source, "app:late", "late");
    cli(&server, "user create stranger", "the password").unwrap();
    source.forget_requests();
    for client in [server.client().clone(), server.client().as_user("stranger", "the password")] {
        for path in ["manifests/late", "tags/list", &format!("blobs/{}", late.layer_digest)] {
            assert!(client.get(&format!("/v2/app/{path}")).await.status.is_client_error(), "{path}");
        }
        client.get(&format!("/v2/app/referrers/{}", late.digest)).await;
        assert!(client.get("/api/v1/replications").await.status.is_client_error());
    }
    assert_eq!(source.count("", ""), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_comes_back_under_a_new_tag_brings_its_signature_and_a_restored_tag_follows_again() {
    let (server, source) = moving(&[]).await;
    let image = add(&source, "app:v1", "image");
    let signature_tag = format!("sha256-{}.sig", image.digest.hex());
    let signature = add(&source, &format!("app:{signature_tag}"), "signature");
    task(&server, "sync").unwrap();
    for command in ["image delete app:v1", "tag delete app:first", "tag restore app:first"] {
        cli(&server, command, "").unwrap();
    }
    let [moved, ..] = [("app:first", "moved"), ("app:v1", "new"), ("app:v2", "image")]
        .map(|(name, content)| add(&source, name, content));
    assert_has(&task(&server, "finish").unwrap(), &["the source has a new image", "1 in conflict"]);
    pull(&server, "app", &signature_tag, &signature).await;
    pull(&server, "app", "first", &moved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn referrers_are_copied_although_the_tag_that_lists_them_cannot_move() {
    let (server, source) = moving(&[]).await;
    cli(&server, "policy apply all -", "writeOnce: [{repositories: [app], tags: ['*']}]").unwrap();
    let (subject, mut referrer) = (add(&source, "app:v1", "image"), add(&source, "app:", "sbom").manifest);
    let list = format!("sha256-{}", subject.digest.hex());
    source.add_index("app", &list, &[]);
    task(&server, "sync").unwrap();
    referrer["subject"] = descriptor_of(&subject.manifest);
    let late = source.add_manifest("app", "", &referrer);
    source.add_index("app", &list, &[&referrer]);
    assert_has(&task(&server, "finish").unwrap(), &["write-once"]);
    assert_eq!(digest(&server, "app", late).await, Some(late));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_miss_without_a_tag_stays_until_its_signature_is_copied_too() {
    let (server, source) = moving(&[]).await;
    source.change(|habits| habits.has_referrers_api = true);
    let pinned = add(&source, "app:", "pinned");
    let signature = attach(&source, &pinned.manifest, "signature");
    source.answer([FixedAnswer::new(&signature.to_string(), 500)]);
    pull(&server, "app", &pinned.digest.to_string(), &pinned).await;
    for command in ["sync", "finish"] {
        assert_has(&task(&server, command).unwrap_err(), &[&signature.to_string()]);
    }
    source.answer([]);
    task(&server, "finish").unwrap();
    assert_eq!(digest(&server, "app", signature).await, Some(signature));
}
