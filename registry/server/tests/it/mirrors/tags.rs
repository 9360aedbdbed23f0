//! Manifests and tags: freshness, outages of the upstream, and its pull limit.

use futures::future::join_all;
use serde_json::json;

use super::*;
use crate::support::server::{Options, Server};
use crate::support::upstream::content;
use crate::support::wait::eventually;

async fn get_tag(client: &Client, tag: &str) -> Answer {
    client.get(&manifest_path(APP, tag)).await
}

#[tokio::test]
async fn a_fresh_tag_and_a_digest_never_reach_the_upstream() {
    let (registry, upstream) = start("fresh: 0\ntags: [{pattern: 'v*', fresh: forever}]").await;
    let image = upstream.add_image("library/app", "v1", small("old"));
    pull(&registry, APP, "v1", &image).await;
    upstream.add_image("library/app", "v1", small("new"));
    upstream.forget_requests();
    pull(&registry, APP, "v1", &image).await;
    pull(&registry, APP, &image.digest.to_string(), &image).await;
    assert_eq!(upstream.count("", ""), 0);
}

#[tokio::test]
async fn an_outdated_tag_is_checked_by_head_and_follows_the_upstream() {
    let (registry, upstream) = start("fresh: 0").await;
    let path = manifest_path(APP, "latest");
    let old = upstream.add_image("library/app", "latest", small("old"));
    for _ in 0..3 {
        assert_eq!(digest_in(registry.get(&path).await), old.digest);
    }
    assert_eq!((upstream.count("HEAD", "/manifests/"), upstream.count("GET", "/manifests/")), (3, 1));
    let new = upstream.add_image("library/app", "latest", small("new"));
    let head = registry.head(&path).await;
    assert_eq!(head.header("content-length"), serde_json::to_vec(&new.manifest).unwrap().len().to_string());
    assert_eq!(digest_in(head), new.digest);
    // Back to a manifest that is cached.
    upstream.add_manifest("library/app", "latest", &old.manifest);
    assert_eq!(digest_in(registry.get(&path).await), old.digest);
    assert_eq!(upstream.count("GET", "/manifests/"), 2);
}

#[tokio::test]
async fn an_image_index_keeps_its_digest_and_only_the_pulled_platform_is_fetched() {
    let (registry, upstream) = start("").await;
    let [amd, arm] = ["amd", "arm"].map(|layer| upstream.add_image("library/app", "", small(layer)));
    let index = upstream.add_index("library/app", "v1", &[&amd.manifest, &arm.manifest]);
    assert_eq!(Digest::of(&get_tag(&registry, "v1").await.expect(200).body), index);
    pull(&registry, APP, &amd.digest.to_string(), &amd).await;
    assert_eq!(upstream.count("", &arm.digest.to_string()) + upstream.count("", &arm.layer_digest.to_string()), 0);

    // A promotion must not produce an image that lacks parts.
    let moves = json!({ "moves": [{ "tag": "team/app:v1", "to": format!("{APP}:v1") }] });
    let promote = async || crate::access::api(&registry, "POST", "moves", &moves).await;
    let refusal = promote().await.expect(409).json().to_string();
    assert!(refusal.contains("has not fetched") && refusal.contains(&arm.digest.to_string()), "{refusal}");
    pull(&registry, APP, &arm.digest.to_string(), &arm).await;
    promote().await.expect(200);
    pull(&registry, "team/app", &arm.digest.to_string(), &arm).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_pulls_of_a_tag_are_one_request() {
    let (registry, upstream) = start("").await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    let answers = join_all((0..30).map(|_| get_tag(&registry, "v1"))).await;
    assert!(answers.into_iter().all(|answer| digest_in(answer) == image.digest));
    assert_eq!((upstream.count("HEAD", ""), upstream.count("GET", "")), (1, 1));
}

#[tokio::test]
async fn a_cached_tag_is_served_with_a_warning_whatever_the_upstream_answers() {
    for (status, when_missing) in [(401, 404), (403, 404), (429, 503), (400, 503), (500, 503), (503, 503)] {
        let (registry, upstream) = start("fresh: 0").await;
        let image = upstream.add_image("library/app", "v1", small("layer"));
        pull(&registry, APP, "v1", &image).await;
        assert_eq!(get_tag(&registry, "v1").await.header("warning"), "");
        upstream.answer([FixedAnswer::new("", status).header("retry-after", "60")]);
        pull(&registry, APP, "v1", &image).await;
        let warning = get_tag(&registry, "v1").await.header("warning").to_owned();
        assert!(warning.starts_with("299 - \"this response may be out of date"), "{status}: {warning}");
        let missing = get_tag(&registry, "v2").await.expect(when_missing);
        assert_eq!(missing.headers.contains_key("retry-after"), when_missing == 503, "{status}");
    }
}

#[tokio::test]
async fn a_tag_past_its_stale_time_needs_the_upstream() {
    let (registry, upstream) = start("fresh: 0\nstale: 0").await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    pull(&registry, APP, "v1", &image).await;
    upstream.change(|habits| habits.status = Some(500));
    get_tag(&registry, "v1").await.expect(503);
    pull(&registry, APP, &image.digest.to_string(), &image).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_starts_and_serves_its_cache_while_the_upstream_is_silent() {
    let (directory, upstream) = (tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let mut set = settings(directory.path(), &upstream, "fresh: 0");
    set.push("mirrors.check_seconds=1".into());
    let mut server = Server::with(Options { set, ..Options::default() }).await;
    let image = upstream.add_image("library/app", "v1", content(1, 2 * MIB));
    pull(server.client(), APP, "v1", &image).await;
    server.kill();
    upstream.change(|habits| habits.is_silent = true);
    upstream.forget_requests();
    server.restart().await;
    assert_eq!(upstream.count("", ""), 0);
    for _ in 0..5 {
        pull(server.client(), APP, "v1", &image).await;
    }
    assert!(get_tag(server.client(), "v1").await.header("warning").contains("did not answer in time"));
    assert_eq!(upstream.count("", ""), 1, "later pulls do not wait for the check again");
    assert_eq!(
        server.metric("roadstead_mirror_requests_total{mirror=\"docker.io\",outcome=\"stale\"}").await,
        Some(6.0)
    );
}

#[tokio::test]
async fn a_failing_upstream_is_left_alone_and_used_again_when_it_works() {
    let (registry, upstream) = start("").await;
    upstream.add_image("library/app", "v1", small("layer"));
    upstream.change(|habits| habits.status = Some(500));
    for number in 0..50 {
        get_tag(&registry, &format!("t{number}")).await.expect_error(503, "UNAVAILABLE");
    }
    assert!((3..10).contains(&upstream.count("", "")), "{}", upstream.count("", ""));
    upstream.change(|habits| habits.status = None);
    eventually("the upstream is tried again", async || get_tag(&registry, "v1").await.status == 200).await;
}

#[tokio::test]
async fn a_tag_that_the_upstream_has_deleted_is_kept_or_follows() {
    for vanished in ["keep", "follow"] {
        let (registry, upstream) = start(&format!("fresh: 0\nvanished: {vanished}")).await;
        let image = upstream.add_image("library/app", "v1", small("layer"));
        pull(&registry, APP, "v1", &image).await;
        upstream.delete_tag("library/app", "v1");
        let answer = get_tag(&registry, "v1").await;
        if vanished == "keep" {
            assert!(answer.expect(200).header("warning").contains("has deleted this tag"));
        } else {
            answer.expect_error(404, "MANIFEST_UNKNOWN");
        }
        pull(&registry, APP, &image.digest.to_string(), &image).await;
        upstream.add_manifest("library/app", "v1", &image.manifest);
        assert_eq!(get_tag(&registry, "v1").await.expect(200).header("warning"), "");
    }
}

#[tokio::test]
async fn what_the_upstream_lacks_is_asked_for_once() {
    let (registry, upstream) = start("").await;
    for _ in 0..3 {
        get_tag(&registry, "typo").await.expect_error(404, "MANIFEST_UNKNOWN");
    }
    assert_eq!(upstream.count("", ""), 1);
}

#[tokio::test]
async fn manifests_are_verified_whatever_headers_the_upstream_sends() {
    let (registry, upstream) = start("fresh: 0").await;
    upstream.change(|habits| (habits.omits_digest, habits.compresses_manifests) = (true, true));
    for layer in ["old", "new"] {
        pull(&registry, APP, "v1", &upstream.add_image("library/app", "v1", small(layer))).await;
    }
    upstream.change(|habits| (habits.omits_digest, habits.corrupts) = (false, true));
    let wrong = upstream.add_image("library/app", "v2", small("wrong"));
    for reference in ["v2".to_owned(), wrong.digest.to_string()] {
        assert!(get_tag(&registry, &reference).await.expect(503).json().to_string().contains("wrong digest"));
    }
    upstream.change(|habits| habits.corrupts = false);
    upstream.add_manifest("library/app", "old", &json!({ "schemaVersion": 1, "fsLayers": [] }));
    assert!(get_tag(&registry, "old").await.expect(503).json().to_string().contains("schema 1"));
    assert_eq!(usage(&registry).await.manifests, 2);
}

#[tokio::test]
async fn addresses_are_tried_in_order_and_a_tag_is_gone_only_if_all_say_so() {
    let (registry, origin) = start("").await;
    let accelerator = FakeUpstream::start().await;
    let from = format!("from: ['{}/hub', '{}']\nfresh: 0\nvanished: follow", accelerator.url(), origin.url());
    define(&registry, "docker.io", &from).await;
    let both = accelerator.add_image("hub/library/app", "v1", small("both"));
    pull(&registry, APP, "v1", &both).await;
    assert_eq!(origin.count("", ""), 0);
    let only_origin = origin.add_image("library/app", "v2", small("origin"));
    pull(&registry, APP, "v2", &only_origin).await;
    origin.change(|habits| habits.status = Some(500));
    assert_eq!(digest_in(get_tag(&registry, "v2").await), only_origin.digest);
    origin.change(|habits| habits.status = None);
    accelerator.change(|habits| habits.status = Some(503));
    assert_eq!(digest_in(get_tag(&registry, "v1").await), both.digest);
    accelerator.change(|habits| habits.status = None);
    accelerator.delete_tag("hub/library/app", "v1");
    get_tag(&registry, "v1").await.expect(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_of_a_tag_is_a_pull() {
    use crate::support::server::{Options, Server};
    let (directory, upstream) = (tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let server = Server::with(Options { set: settings(directory.path(), &upstream, ""), ..Options::default() }).await;
    upstream.add_image("library/app", "v1", small("layer"));
    server.client().head(&manifest_path(APP, "v1")).await.expect(200);
    crate::support::wait::eventually("the pull is recorded", async || {
        server.client().get(&format!("/api/v1/uses?repository={APP}&tag=v1")).await.json()["pulled"].is_string()
    })
    .await;
}
