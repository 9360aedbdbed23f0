//! Downloads of blobs in one process.

use std::sync::atomic::Ordering;

use futures::future::join_all;

use super::*;
use crate::support::server::{Options, Server};
use crate::support::upstream::content;
use crate::support::wait::eventually;
use crate::support::{OCI_IMAGE, descriptor};

/// Adds an image to the upstream, and pulls only its manifest. Returns it with the path of its layer.
async fn cold_layer(client: &Client, upstream: &FakeUpstream, seed: u64, size: usize) -> (TestImage, String) {
    let image = upstream.add_image("library/app", "", content(seed, size));
    client.get(&manifest_path(APP, image.digest)).await.expect(200);
    let path = blob_path(APP, image.layer_digest);
    (image, path)
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_are_served_while_the_blob_is_downloaded_once() {
    // Without memory for readers, all of them follow the segments.
    for buffer_bytes in [64 << 20, 0] {
        let (registry, upstream) = start_with("", |config| config.mirrors.buffer_bytes = buffer_bytes).await;
        let (image, path) = cold_layer(&registry, &upstream, 1, 7 * MIB + 1).await;
        upstream.change(|habits| habits.holds_at = Some(2 * MIB));
        let readers = join_all((0..10).map(async |_| {
            let (mut response, mut body) = (registry.request("GET", &path).open().await.unwrap(), Vec::new());
            assert_eq!(response.content_length(), Some(image.layer.len() as u64));
            read_more(&mut response, &mut body, MIB).await;
            (response, body)
        }));
        let readers = readers.await;
        assert!(!is_stored(&registry, &image).await);
        upstream.change(|habits| habits.holds_at = None);
        // Each reader waits for the ones before it, and the download for none.
        for (response, mut body) in readers {
            body.extend(response.bytes().await.unwrap());
            assert!(body == image.layer && is_stored(&registry, &image).await);
        }
        assert!(registry.get(&path).await.expect(200).body == image.layer);
        assert_eq!((upstream.count("GET", "/blobs/"), upstream.blob_bytes_sent()), (1, image.layer.len()));
        assert_eq!(registry.store.count(), 3, "objects of 1, 4 and 2 MiB");
    }
}

#[tokio::test]
async fn a_download_goes_on_when_its_client_has_left() {
    let (registry, upstream) = start("").await;
    let (image, path) = cold_layer(&registry, &upstream, 1, 3 * MIB).await;
    upstream.change(|habits| habits.holds_at = Some(MIB));
    drop(registry.request("GET", &path).open().await.unwrap());
    upstream.change(|habits| habits.holds_at = None);
    eventually("the blob is stored", async || is_stored(&registry, &image).await).await;
}

#[tokio::test]
async fn blobs_of_every_size_arrive_whole() {
    let (registry, upstream) = start("").await;
    for size in [0, 1, 32 << 10, (32 << 10) + 1, MIB - 1, MIB, MIB + 1, 5 * MIB] {
        let (image, path) = cold_layer(&registry, &upstream, 1, size).await;
        for _ in 0..2 {
            assert!(registry.get(&path).await.expect(200).body == image.layer, "{size}");
        }
        assert_eq!(is_stored(&registry, &image).await, size > 0, "{size}");
    }
}

#[tokio::test]
async fn wrong_bytes_never_become_a_whole_response() {
    // The second mirror is full, and passes blobs through.
    for (more, omits_length) in [("", false), ("bytes: 1", false), ("bytes: 1", true)] {
        let (registry, upstream) = start(more).await;
        for size in [1, 100, 3 * MIB] {
            let (image, path) = cold_layer(&registry, &upstream, 1, size).await;
            upstream.change(|habits| (habits.corrupts, habits.omits_length) = (true, omits_length));
            for range in [None, Some("bytes=0-")] {
                let request = registry.request("GET", &path);
                let request = if let Some(range) = range { request.header("range", range) } else { request };
                let status = request.try_send().await.map(|answer| answer.status.as_u16());
                assert!(matches!(status, Err(_) | Ok(503)), "{more} {size} {range:?}: {status:?}");
            }
            assert!(!is_stored(&registry, &image).await);
            upstream.change(|habits| habits.corrupts = false);
            assert!(registry.get(&path).await.expect(200).body == image.layer);
        }
        assert_eq!(usage(&registry).await.reserved_bytes, 0);
    }
}

#[tokio::test]
async fn an_address_that_has_sent_wrong_bytes_is_tried_last() {
    let (registry, origin) = start("").await;
    let accelerator = FakeUpstream::start().await;
    define(&registry, "docker.io", &format!("from: ['{}', '{}']", accelerator.url(), origin.url())).await;
    let (image, path) = cold_layer(&registry, &accelerator, 1, MIB).await;
    origin.add_blob("library/app", image.layer.clone());
    accelerator.change(|habits| habits.corrupts = true);
    assert!(!registry.request("GET", &path).try_send().await.is_ok_and(|answer| answer.status == 200));
    assert!(registry.get(&path).await.expect(200).body == image.layer);
}

#[tokio::test]
async fn a_broken_connection_to_the_upstream_is_resumed() {
    let (registry, upstream) = start("").await;
    let (image, path) = cold_layer(&registry, &upstream, 1, 4 * MIB).await;
    upstream.change(|habits| (habits.breaks_after, habits.omits_length) = (Some(MIB / 2), true));
    assert!(registry.get(&path).await.expect(200).body == image.layer);
    assert!(upstream.count("GET", "/blobs/") >= 8 && upstream.blob_bytes_sent() < 6 * MIB);
}

#[tokio::test]
async fn a_download_that_has_failed_goes_on_from_its_last_byte() {
    for ignores_range in [false, true] {
        let (registry, upstream) = start("").await;
        let (image, path) = cold_layer(&registry, &upstream, 1, 4 * MIB).await;
        upstream.change(|habits| habits.holds_at = Some(2 * MIB));
        let (mut response, mut body) = (registry.request("GET", &path).open().await.unwrap(), Vec::new());
        read_more(&mut response, &mut body, 2 * MIB).await;
        upstream.change(|habits| (habits.status, habits.breaks_after, habits.holds_at) = (Some(404), Some(0), None));
        assert!(response.bytes().await.is_err());
        upstream
            .change(|habits| (habits.status, habits.breaks_after, habits.ignores_range) = (None, None, ignores_range));
        let rest = registry.request("GET", &path).header("range", format!("bytes={}-", body.len())).send().await;
        body.extend(rest.expect(206).body);
        assert!(body == image.layer && is_stored(&registry, &image).await);
        assert_eq!(upstream.requests().pop().unwrap().range.unwrap(), format!("bytes={}-", 2 * MIB));
    }
}

#[tokio::test]
async fn a_response_begins_only_with_its_first_bytes() {
    let (registry, upstream) = start("").await;
    let (_, path) = cold_layer(&registry, &upstream, 1, MIB).await;
    upstream.change(|habits| habits.breaks_after = Some(0));
    registry.get(&path).await.expect_error(503, "UNAVAILABLE");
    assert_eq!(usage(&registry).await.reserved_bytes, 0);
}

#[tokio::test]
async fn head_knows_a_listed_blob_without_the_upstream() {
    let (registry, upstream) = start("").await;
    let (_, path) = cold_layer(&registry, &upstream, 1, 1000).await;
    assert_eq!(registry.head(&path).await.expect(200).header("content-length"), "1000");
    assert_eq!(upstream.count("", "/blobs/"), 0);
}

#[tokio::test]
async fn a_distant_range_and_an_unlisted_blob_are_passed_through() {
    let (registry, upstream) = start("").await;
    let (image, path) = cold_layer(&registry, &upstream, 1, 4 * MIB).await;
    let part = registry.request("GET", &path).header("range", "bytes=3000000-3000099").send().await.expect(206);
    assert_eq!(part.header("content-range"), format!("bytes 3000000-3000099/{}", 4 * MIB));
    assert_eq!((&part.body[..], upstream.blob_bytes_sent()), (&image.layer[3_000_000..3_000_100], 100));

    let unlisted = blob_path(APP, upstream.add_blob("library/app", content(2, 100_000)));
    assert_eq!(registry.head(&unlisted).await.expect(200).header("content-length"), "100000");
    assert!(registry.get(&unlisted).await.expect(200).body == content(2, 100_000));
    registry.get(&blob_path(APP, Digest::of(b"nowhere"))).await.expect_error(404, "BLOB_UNKNOWN");
    assert_eq!(registry.store.count(), 0);
}

#[tokio::test]
async fn a_manifest_with_a_wrong_size_still_gets_its_layer_and_disturbs_no_other() {
    let (registry, upstream) = start("").await;
    let image = upstream.add_image("library/app", "v1", content(1, 100_000));
    for (repository, size) in [("short", 10), ("long", u64::MAX >> 1)] {
        let mut layer = descriptor("application/vnd.oci.image.layer.v1.tar", &image.layer);
        layer["size"] = size.into();
        let config = &image.manifest["config"];
        let manifest =
            serde_json::json!({ "schemaVersion": 2, "mediaType": OCI_IMAGE, "config": config, "layers": [layer] });
        upstream.add_image(&format!("odd/{repository}"), "", image.layer.clone());
        let digest = upstream.add_manifest(&format!("odd/{repository}"), "v1", &manifest);
        pull(&registry, &format!("docker.io/odd/{repository}"), "v1", &TestImage { digest, ..image.clone() }).await;
    }
    pull(&registry, APP, "v1", &image).await;
    assert!(is_stored(&registry, &image).await && usage(&registry).await.reserved_bytes == 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_of_several_public_repositories_is_downloaded_once() {
    let (registry, upstream) = start("").await;
    let names = ["a", "b", "c"].map(|name| format!("library/{name}"));
    let image = names.each_ref().map(|name| upstream.add_image(name, "v1", content(1, 3 * MIB)))[0].clone();
    let pull_from = |name: &String| {
        let (repository, registry, image) = (format!("docker.io/{name}"), &registry, &image);
        async move { pull(registry, &repository, "v1", image).await }
    };
    upstream.change(|habits| habits.rate = Some(8 * MIB));
    join_all(names[..2].iter().map(pull_from)).await;
    pull_from(&names[2]).await;
    assert_eq!(upstream.count("GET", &image.layer_digest.to_string()), 1);
    assert!(usage(&registry).await.bytes < 4 * MIB as u64, "it counts once");
}

#[tokio::test]
async fn a_damaged_blob_is_fetched_again() {
    let (registry, upstream) = start("").await;
    let (image, path) = cold_layer(&registry, &upstream, 1, 100_000).await;
    registry.get(&path).await.expect(200);
    registry.store.damage(7);
    eventually("the blob is repaired", async || registry.get(&path).await.body == image.layer).await;
    assert!(registry.get(&path).await.body == image.layer && upstream.count("GET", "/blobs/") == 2);
}

#[tokio::test]
async fn blobs_are_passed_through_while_the_store_is_full() {
    let (registry, upstream) = start("").await;
    let (image, path) = cold_layer(&registry, &upstream, 1, 2 * MIB).await;
    registry.store.0.full.store(true, Ordering::SeqCst);
    // The response that finds it out may break.
    drop(registry.request("GET", &path).try_send().await);
    for _ in 0..3 {
        assert!(registry.get(&path).await.expect(200).body == image.layer);
    }
    registry.store.0.full.store(false, Ordering::SeqCst);
    eventually("the store is used again", async || {
        assert!(registry.get(&path).await.expect(200).body == image.layer);
        is_stored(&registry, &image).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_is_bounded_with_200_cold_layers_at_once() {
    const LAYERS: usize = 200;
    let size = if std::env::var("TORTURE").is_ok() { 16 * MIB } else { 3 * MIB / 2 };
    let (directory, upstream) = (tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let mut set = settings(directory.path(), &upstream, "");
    set.extend(["mirrors.downloads=8", "mirrors.buffer_bytes=8MiB"].map(String::from));
    let server = Server::with(Options { set, ..Options::default() }).await;
    // The layers overlap, so that the test itself needs little memory.
    let all = content(1, size + LAYERS);
    let mut paths = Vec::new();
    for number in 0..LAYERS {
        let image = upstream.add_image("library/app", "", all.slice(number..number + size));
        server.client().get(&manifest_path(APP, image.digest)).await.expect(200);
        paths.push(blob_path(APP, image.layer_digest));
    }
    let (before, mut peak, mut most_downloads) = (server.resident_bytes(), 0, 0.0_f64);
    let pulls = join_all(paths.iter().map(async |path| {
        let (mut response, mut length) = (server.client().request("GET", path).open().await.unwrap(), 0);
        while let Some(chunk) = response.chunk().await.unwrap() {
            length += chunk.len();
        }
        assert_eq!(length, size);
    }));
    let watch = async {
        loop {
            peak = peak.max(server.resident_bytes());
            most_downloads = most_downloads.max(server.metric("roadstead_mirror_downloads_running").await.unwrap());
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    tokio::select! { _ = pulls => {}, () = watch => {} }
    let grown = peak.saturating_sub(before) as usize / MIB;
    println!("{LAYERS} layers of {size} bytes: memory grew by {grown} MiB, with {most_downloads} downloads at once");
    assert!(grown < 150 && most_downloads <= 8.0, "{grown} MiB, {most_downloads} downloads");
    assert_eq!(upstream.blob_bytes_sent(), LAYERS * size);
}

#[tokio::test]
async fn a_small_configuration_is_kept_in_the_index_so_that_lists_show_its_platform() {
    let (registry, upstream) = start("").await;
    let (config, mut manifest) = (small(r#"{"os": "linux", "architecture": "arm64"}"#), crate::support::image("layer"));
    manifest["config"] = descriptor("application/vnd.oci.image.config.v1+json", &config);
    upstream.add_manifest("library/app", "1", &manifest);
    registry.get(&manifest_path(APP, "1")).await.expect(200);
    registry.get(&blob_path(APP, upstream.add_blob("library/app", config))).await.expect(200);
    let list = format!("/api/v1/tags?repository={APP}");
    eventually("it is listed", async || registry.get(&list).await.json()["tags"][0]["platforms"][0] == "linux/arm64")
        .await;
}
