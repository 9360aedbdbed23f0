//! What a registry does with its object storage, from a push to a restore, on Azure and Cloud Storage.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use roadstead_types::digest::Digest;
use serde_json::json;

use crate::support::archive::{LARGE, fail, serve, succeed, wait_until_archived};
use crate::support::bucket::{Access, Bucket, Cloud};
use crate::support::wait::eventually;
use crate::support::{Client, assert_has};

on_azure_and_gcs!(a_registry_reclaims_caches_restores_redirects_and_scrubs);

async fn a_registry_reclaims_caches_restores_redirects_and_scrubs(cloud: Cloud) {
    let bucket = Bucket::start(cloud).await;
    let mut set = Access { prefix: "some/prefix", ..bucket.access.clone() }.cached_settings();
    set.extend(["archive.seconds=1", "blobs.inline_limit=16", "blobs.scrub_days=0"].map(str::to_owned));
    set.push(cloud.setting("part_bytes=5242880"));
    let [data, from_archive, from_backup] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    // Five parts, in which each KiB differs.
    let layer = (0..23_000).map(|line| format!("{line:>1023}\n")).collect::<Vec<_>>().concat();
    let digest = Digest::of(layer.as_bytes());
    let path = format!("/v2/app/blobs/{digest}");
    check_reclaiming(&bucket, &set, data.path()).await;

    let mut server = serve(set.clone(), data.path()).await;
    server.client().push_image("app", "v1", &layer).await;
    succeed(&["backup", "now", "--name", "nightly"], &set, data.path()).await;
    assert_has(&succeed(&["backup", "verify", "nightly", "--objects"], &set, data.path()).await, &["looked for: ok"]);
    server.client().push_image("app", "v2", "tiny").await;
    wait_until_archived(&server).await;
    server.kill();

    succeed(&["restore", "--take-over"], &set, from_archive.path()).await;
    let mut server = serve(set.clone(), from_archive.path()).await;
    assert_eq!(server.client().get("/v2/app/tags/list").await.expect(200).json()["tags"], json!(["v1", "v2"]));
    check_cache(&bucket, server.client(), &path, &layer).await;
    server.kill();

    succeed(&["restore", "--take-over", "--backup", "nightly"], &set, from_backup.path()).await;
    set.push("blobs.redirect=true".to_owned());
    // Otherwise the redirect leads to Google.
    set.extend((cloud == Cloud::Gcs).then(|| format!("blobs.public_endpoint={}", bucket.access.server)));
    let mut server = serve(set.clone(), from_backup.path()).await;
    assert_eq!(server.client().get("/v2/app/tags/list").await.expect(200).json()["tags"], json!(["v1"]));
    check_redirect(&bucket, server.client(), &path, &layer).await;
    server.terminate().await;

    assert!(bucket.keys().await.iter().all(|key| key.starts_with("some/prefix/")));
    succeed(&["scrub"], &set, from_backup.path()).await;
    let [object] = <[String; 1]>::try_from(bucket.blob_keys().await).unwrap();
    bucket.remove(&object).await;
    assert_has(&fail(&["scrub"], &set, from_backup.path()).await, &[&format!("damaged: {digest}")]);
}

async fn check_reclaiming(bucket: &Bucket, set: &[String], data: &Path) {
    let at_once = [
        "reclaim.interval_seconds=1",
        "reclaim.undo_seconds=0",
        "reclaim.grace_seconds=0",
        "reclaim.reader_pause_seconds=0",
    ];
    let mut server = serve([set, &at_once.map(str::to_owned)].concat(), data).await;
    let image = server.client().push_image_without_grace("old", "v1", LARGE).await;
    assert!(!bucket.blob_keys().await.is_empty());
    server.client().delete(&format!("/v2/old/manifests/{image}")).await.expect(202);
    eventually("the layer is reclaimed", async || bucket.blob_keys().await.is_empty()).await;
    server.terminate().await;
}

/// The cache of the registry must be empty.
async fn check_cache(bucket: &Bucket, client: &Client, path: &str, layer: &str) {
    let reads = Arc::<AtomicU64>::default();
    let counted = Arc::clone(&reads);
    bucket.inject_faults(move |method, key| {
        counted.fetch_add((method == "GET" && key.contains("blobs/")).into(), Ordering::Relaxed);
        None
    });
    let reads_of_a_pull = async || {
        assert!(client.get(path).await.expect(200).body == layer.as_bytes());
        reads.swap(0, Ordering::Relaxed)
    };
    assert!(reads_of_a_pull().await > 1, "a cold layer is read ahead in several ranges");
    eventually("the cache serves the layer", async || reads_of_a_pull().await == 0).await;
    bucket.stop_faults();
}

async fn check_redirect(bucket: &Bucket, client: &Client, path: &str, layer: &str) {
    let location = client.get(path).await.expect(307).header("location").to_owned();
    assert!(location.starts_with(bucket.endpoint()), "{location}");
    let storage = Client::new(bucket.endpoint());
    assert!(storage.get(&location).await.expect(200).body == layer.as_bytes());
    // The URL is for this object alone, and for reading.
    storage.get(&location.replacen('?', "x?", 1)).await.expect(403);
    storage.delete(&location).await.expect(403);
}
