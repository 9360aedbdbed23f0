//! What a mirror fetches although no client has asked for it, so that pulls work while the upstream is down.

use roadstead_protocol::query::GetManifest;
use roadstead_types::reference::Reference;
use serde_json::json;

use super::*;
use crate::support::server::{Options, Server};
use crate::support::upstream::content;
use crate::support::wait::eventually;
use crate::support::{OCI_INDEX, descriptor_of};

fn signature_tag(image: &TestImage) -> String {
    format!("sha256-{}.sig", image.digest.hex())
}

async fn wait_for_attachments(registry: &Registry, digest: Digest) {
    let (repository, reference) = (APP.parse().unwrap(), Reference::Digest(digest));
    let query = GetManifest { repository, reference, bytes: false, cached_digest: None, allow_stale: false };
    eventually("the attachments are fetched", async || {
        let manifest = registry.index.query(query.clone()).await.unwrap().into_option().unwrap();
        manifest.fetched.unwrap().attachments.is_some()
    })
    .await;
}

#[tokio::test]
async fn the_layers_of_a_pulled_platform_are_fetched_and_no_others() {
    let (registry, upstream) = start_with("", |config| config.mirrors.prefetch = true).await;
    let [amd, arm, by_node] = [1, 2, 3].map(|seed| upstream.add_image("library/app", "", content(seed, 2 * MIB)));
    upstream.add_index("library/app", "v1", &[&amd.manifest, &arm.manifest]);
    registry.get(&manifest_path(APP, "v1")).await.expect(200);
    registry.head(&manifest_path(APP, arm.digest)).await.expect(200);
    registry.get(&manifest_path(APP, amd.digest)).await.expect(200);
    registry.head(&format!("/v2/library/app/manifests/{}?ns=docker.io", by_node.digest)).await.expect(200);
    for image in [&amd, &by_node] {
        eventually("the layer is stored", async || is_stored(&registry, image).await).await;
    }
    assert_eq!(upstream.count("", &arm.layer_digest.to_string()), 0);
}

#[tokio::test]
async fn signatures_are_fetched_with_their_image() {
    let (registry, upstream) = start_with("fresh: 0", |config| config.mirrors.prefetch = true).await;
    upstream.change(|habits| habits.has_referrers_api = true);
    let image = upstream.add_image("library/app", "v1", small("layer"));
    let tagged = upstream.add_image("library/app", &signature_tag(&image), small("signature"));
    let mut bundle = upstream.add_image("library/app", "", small("bundle"));
    bundle.manifest["subject"] = descriptor_of(&image.manifest);
    bundle.digest = upstream.add_manifest("library/app", "", &bundle.manifest);
    pull(&registry, APP, "v1", &image).await;
    wait_for_attachments(&registry, image.digest).await;

    upstream.change(|habits| habits.status = Some(503));
    pull(&registry, APP, &signature_tag(&image), &tagged).await;
    let listed = registry.get(&format!("/v2/{APP}/referrers/{}", image.digest)).await.expect(200).json();
    assert_eq!(listed["manifests"][0]["digest"], bundle.digest.to_string());
    pull(&registry, APP, &bundle.digest.to_string(), &bundle).await;
}

#[tokio::test]
async fn a_signature_that_comes_after_the_pull_is_found_at_once() {
    let (registry, upstream) = start_with("", |config| config.mirrors.prefetch = true).await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    pull(&registry, APP, "v1", &image).await;
    wait_for_attachments(&registry, image.digest).await;
    let signature = upstream.add_image("library/app", &signature_tag(&image), small("signature"));
    pull(&registry, APP, &signature_tag(&image), &signature).await;
}

#[tokio::test]
async fn a_signature_that_exists_and_cannot_be_fetched_is_not_called_missing() {
    let (registry, upstream) = start_with("", |config| config.mirrors.prefetch = true).await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    pull(&registry, APP, "v1", &image).await;
    wait_for_attachments(&registry, image.digest).await;
    upstream.add_image("library/app", &signature_tag(&image), small("signature"));
    for failing in ["GET /manifests/", ""] {
        upstream.answer([FixedAnswer::new(failing, 502)]);
        registry.get(&manifest_path(APP, signature_tag(&image))).await.expect(503);
    }
}

#[tokio::test]
async fn an_image_is_known_to_be_unsigned_if_the_upstream_denies_missing_tags() {
    let (registry, upstream) = start_with("", |config| config.mirrors.prefetch = true).await;
    upstream.answer([FixedAnswer::new("/manifests/sha256-", 403).error("DENIED", "")]);
    let image = upstream.add_image("library/app", "v1", small("layer"));
    pull(&registry, APP, "v1", &image).await;
    wait_for_attachments(&registry, image.digest).await;
    upstream.answer([FixedAnswer::new("", 503)]);
    registry.get(&manifest_path(APP, signature_tag(&image))).await.expect(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_is_known_to_be_unsigned_after_a_restart_while_the_upstream_is_down() {
    let (directory, upstream) = (tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let mut set = settings(directory.path(), &upstream, "");
    set.push("mirrors.prefetch=true".into());
    let mut server = Server::with(Options { set, ..Options::default() }).await;
    let [unsigned, unknown] = ["v1", "v2"].map(|tag| upstream.add_image("library/app", tag, small(tag)));
    upstream.answer([FixedAnswer::new(&signature_tag(&unknown), 400)]);
    pull(server.client(), APP, "v2", &unknown).await;
    pull(server.client(), APP, "v1", &unsigned).await;
    eventually("the index has a record", async || {
        let metric = server.metric("roadstead_index_commands_total{command=\"record_attachments\"").await;
        metric.is_some_and(|count| count > 0.0)
    })
    .await;
    upstream.change(|habits| habits.status = Some(503));
    server.kill();
    server.restart().await;
    for (image, signature, referrers) in [(&unsigned, 404, 200), (&unknown, 503, 503)] {
        server.client().get(&manifest_path(APP, signature_tag(image))).await.expect(signature);
        server.client().get(&format!("/v2/{APP}/referrers/{}", image.digest)).await.expect(referrers);
    }
}

#[tokio::test]
async fn a_blob_that_is_requested_right_after_its_image_index_is_stored() {
    for (is_annotated, fetched_manifests) in [(true, 2), (false, 4)] {
        let (registry, upstream) = start("").await;
        let bottles = [1, 2, 3, 4].map(|seed| upstream.add_image("library/app", "", content(seed, 1000)));
        let children = bottles.each_ref().map(|bottle| {
            let mut child = descriptor_of(&bottle.manifest);
            if is_annotated {
                child["annotations"] = json!({ "sh.brew.bottle.digest": bottle.layer_digest.hex() });
            }
            child
        });
        upstream.add_manifest(
            "library/app",
            "2.12",
            &json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": children }),
        );
        registry.get(&manifest_path(APP, "2.12")).await.expect(200);
        assert_eq!(registry.get(&blob_path(APP, bottles[2].layer_digest)).await.expect(200).body, bottles[2].layer);
        assert!(is_stored(&registry, &bottles[2]).await);
        assert_eq!(upstream.count("GET", "/manifests/"), fetched_manifests);
    }
}

#[tokio::test]
async fn what_the_upstream_has_refused_for_a_moment_is_fetched_without_another_pull() {
    let (registry, upstream) = start_with("", |config| config.mirrors.prefetch = true).await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    let signature = upstream.add_image("library/app", &signature_tag(&image), small("signature"));
    let refusal = |words: &str| FixedAnswer::new(words, 403).error("DENIED", "");
    // A refused HEAD is repeated as GET.
    upstream.answer([refusal(".sig").times(2), refusal(&image.layer_digest.to_string()).times(1)]);
    registry.get(&manifest_path(APP, "v1")).await.expect(200);
    wait_for_attachments(&registry, image.digest).await;
    assert!(is_stored(&registry, &signature).await);
    eventually("the layer is stored", async || is_stored(&registry, &image).await).await;
}
