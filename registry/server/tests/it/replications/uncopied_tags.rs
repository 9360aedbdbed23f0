//! Protected tags that only the source of a move has so far.

use serde_json::json;

use super::air_gaps::run;
use super::*;
use crate::support::digest_of;
use crate::support::upstream::FixedAnswer;

const WRITE_ONCE: &str = "writeOnce: [{repositories: [app, 'new/**'], tags: ['v*', '*.sig']}]";
const REFUSED: &[&str] = &["is write-once", "has it with another image"];

/// A move whose next sync is far away.
async fn moving(policy: &str) -> (Server, FakeUpstream) {
    let (server, source) = start(&[]).await;
    add(&source, "app:first", "first");
    copy(&server, &source.url(), MOVING).await;
    cli(&server, "policy apply releases -", policy).unwrap();
    (server, source)
}

async fn push(server: &Server, repository: &str, tag: &str, content: &str) -> u16 {
    let manifest = server.client().image(repository, content).await;
    server.client().put_manifest(repository, tag, &manifest).await.status.as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_does_not_replace_a_write_once_tag_that_only_the_source_has() {
    let (server, source) = moving(WRITE_ONCE).await;
    let released = add(&source, "app:v1", "released");
    source.add_manifest("app", "v2", &image("same"));
    add(&source, "app:latest", "theirs");

    assert_eq!(push(&server, "app", "v1", "rebuilt").await, 403);
    assert_eq!(push(&server, "app", &format!("{}?tag=v1", digest_of(&image("rebuilt"))), "rebuilt").await, 403);
    for (tag, content) in [("v2", "same"), ("v3", "new"), ("latest", "ours")] {
        assert_eq!(push(&server, "app", tag, content).await, 201, "{tag}");
    }

    task(&server, "finish").unwrap();
    pull(&server, "app", "v1", &released).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_move_promotion_or_import_replaces_a_write_once_tag_that_only_the_source_has() {
    let ((server, source), outside) = tokio::join!(moving(WRITE_ONCE), site(&[]));
    let root = tempfile::tempdir().unwrap();
    let released = add(&source, "app:v1", "released");
    let rebuilt = server.client().push_image("app", "rebuilt", "rebuilt").await;
    server.client().push_image("build", "1", "rebuilt").await;
    outside.client().push_image("app", "v1", "rebuilt").await;
    run(&outside, root.path(), "export disk").unwrap();

    for command in ["tag move app:v1 app:rebuilt", "promote build:1 app:v1"] {
        assert_has(&cli(&server, command, "").unwrap_err(), REFUSED);
        assert_has(&run(&server, root.path(), command).unwrap_err(), REFUSED);
    }
    assert_has(&run(&server, root.path(), "import disk").unwrap_err(), REFUSED);
    for (path, body) in [
        ("tag-imports", json!({ "tags": { "v1": { "digest": rebuilt, "pushed": null } } })),
        ("tag-pushes", json!({ "tag": "v1", "digest": rebuilt })),
    ] {
        let request = server.client().request("POST", &format!("/api/v1/{path}?repository=app"));
        let answer = request.header("content-type", "application/json").body(body.to_string()).send().await;
        assert_has(&answer.expect(403).json().to_string(), REFUSED);
    }

    let signature_tag = format!("sha256-{}.sig", rebuilt.hex());
    add(&source, &format!("app:{signature_tag}"), "their signature");
    server.client().push_image("build", &signature_tag, "our signature").await;
    assert_has(&cli(&server, "promote build:1 app:other", "").unwrap_err(), REFUSED);

    pull(&server, "app", "v1", &released).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_does_not_replace_a_write_once_tag_that_only_the_source_has() {
    let (server, source) = start(&[]).await;
    server.client().push_image("app", "v1", "earlier").await;
    let deletion = server.client().delete("/api/v1/images?repository=app&tag=v1").await.expect(200).json();
    add(&source, "app:first", "first");
    copy(&server, &source.url(), MOVING).await;
    cli(&server, "policy apply releases -", WRITE_ONCE).unwrap();
    add(&source, "app:v1", "released");

    assert_has(&cli(&server, &format!("undo {}", deletion["positions"][0]), "").unwrap_err(), REFUSED);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_without_overwrite_does_not_replace_a_tag_that_only_the_source_has() {
    let (server, source) = moving("rules: [{subjects: [anonymous], repositories: [app], deny: [overwrite]}]").await;
    add(&source, "app:latest", "theirs");

    assert_eq!(push(&server, "app", "latest", "ours").await, 403);
    assert_eq!(push(&server, "app", "other", "ours").await, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_once_tag_is_new_only_if_the_source_is_known_to_lack_it() {
    let (server, source) = moving(WRITE_ONCE).await;
    add(&source, "app:v1", "released");

    for (words, status) in [("/v2/", 500), ("/v2/", 401), ("/v2/app/", 403), ("manifests/v1", 404)] {
        source.answer([FixedAnswer::new(words, status)]);
        assert_eq!(push(&server, "app", "v1", "rebuilt").await, 503, "{words} {status}");
        assert_eq!(push(&server, "app", "latest", "rebuilt").await, 201, "{words} {status}");
    }

    // The lists of the source settle what these answers leave open.
    source.answer([FixedAnswer::new("manifests/v2", 404), FixedAnswer::new("/v2/new/app/", 401)]);
    assert_eq!(push(&server, "app", "v2", "new").await, 201);
    assert_eq!(push(&server, "new/app", "v1", "new").await, 201);
}
