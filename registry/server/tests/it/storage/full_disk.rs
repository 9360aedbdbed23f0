//! A full volume. Writes are rejected while reads and deletes still work, and writes succeed again once space is free.
//! Each server has its own small volume.

use std::fs::{self, File};
use std::path::PathBuf;

use crate::support::archive::wait_until_archived;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::support::{Answer, digest_of, noise};
use roadstead_types::digest::Digest;

const MIB: usize = 1 << 20;

async fn try_push(server: &Server, content: &[u8]) -> Answer {
    let begun = server.client().request("POST", "/v2/full/blobs/uploads/").send().await;
    if begun.status != 202 {
        return begun;
    }
    let upload = begun.header("location").to_owned();
    server.client().finish(&upload, &Digest::of(content), content).await
}

fn rejected_for_space(answer: &Answer) -> bool {
    matches!(answer.status.as_u16(), 507 | 503) && !answer.code().is_empty()
}

/// Fills the volume except for `left` bytes.
fn fill(server: &Server, left: u64) -> PathBuf {
    let path = server.inside(&server.data().join("filler"));
    let volume = rustix::fs::statvfs(path.parent().unwrap()).unwrap();
    let take = (volume.f_bavail * volume.f_frsize).checked_sub(left).unwrap();
    fs::write(&path, vec![1; usize::try_from(take).unwrap()]).unwrap();
    path
}

#[tokio::test]
#[ignore = "mounts a volume: make test-system ONLY=faults"]
async fn below_the_minimum_free_space_writes_are_rejected_and_deletes_succeed() {
    let options = Options::set(&["server.min_free_bytes=16777216"]).on_a_volume(128);
    let server = Server::with(options).await;
    let manifest = server.client().image("full", "a layer").await;
    server.client().put_manifest("full", "v1", &manifest).await.expect(201);
    server.client().put_manifest("full", "v2", &manifest).await.expect(201);
    let filler = fill(&server, 8 << 20);
    eventually("the process is not ready", async || server.admin("/readyz").await.0 == 503).await;

    eventually("writes are rejected", async || rejected_for_space(&try_push(&server, &noise(1, 1000)).await)).await;
    assert!(rejected_for_space(&server.client().put_manifest("full", "v3", &manifest).await));
    server.client().get("/v2/full/manifests/v3").await.expect(404);
    server.client().get(&format!("/v2/full/manifests/{}", digest_of(&manifest))).await.expect(200);
    server.client().delete("/v2/full/manifests/v2").await.expect(202);
    server.client().get("/v2/full/manifests/v2").await.expect(404);

    fs::remove_file(filler).unwrap();
    eventually("the process is ready again", async || server.admin("/readyz").await.0 == 200).await;
    eventually("writes succeed again", async || try_push(&server, &noise(1, 1000)).await.status == 201).await;
    server.client().put_manifest("full", "v3", &manifest).await.expect(201);
}

#[tokio::test]
#[ignore = "mounts a volume: make test-system ONLY=faults"]
async fn below_the_reserve_deletes_are_rejected_until_space_is_free() {
    let options = Options::set(&["server.min_free_bytes=33554432"]).on_a_volume(160);
    let server = Server::with(options).await;
    let manifest = server.client().image("full", "a layer").await;
    server.client().put_manifest("full", "v1", &manifest).await.expect(201);
    server.client().put_manifest("full", "v2", &manifest).await.expect(201);
    // The reserve is a quarter of the minimum free space.
    let filler = fill(&server, 4 << 20);
    eventually("deletes are rejected", async || {
        rejected_for_space(&server.client().delete("/v2/full/manifests/v2").await)
    })
    .await;
    for _ in 0..50 {
        assert!(rejected_for_space(&server.client().delete("/v2/full/manifests/v1").await));
    }
    server.client().get("/v2/full/manifests/v1").await.expect(200);

    fs::remove_file(filler).unwrap();
    eventually("deletes succeed again", async || server.client().delete("/v2/full/manifests/v1").await.status == 202)
        .await;
    server.client().put_manifest("full", "v3", &manifest).await.expect(201);
}

#[tokio::test]
#[ignore = "mounts a volume: make test-system ONLY=faults"]
async fn a_blob_that_does_not_fit_is_rejected_and_removed() {
    let options = Options::set(&["server.min_free_bytes=8388608"]).on_a_volume(96);
    let mut server = Server::with(options).await;
    let acknowledged = noise(1, 8 * MIB);
    try_push(&server, &acknowledged).await.expect(201);
    let free = || {
        let volume = rustix::fs::statvfs(server.inside(server.data())).unwrap();
        volume.f_bavail * volume.f_frsize
    };
    let before = free();
    let large = noise(2, 120 * MIB);
    let answer = try_push(&server, &large).await;
    assert!(rejected_for_space(&answer), "{answer:?}");
    server.client().head(&format!("/v2/full/blobs/{}", Digest::of(&large))).await.expect(404);
    eventually("the partial blob is removed", async || free() + (4 << 20) > before).await;

    let pulled = server.client().get(&format!("/v2/full/blobs/{}", Digest::of(&acknowledged))).await.expect(200);
    assert_eq!(pulled.body, acknowledged);
    let fits = noise(3, 8 * MIB);
    try_push(&server, &fits).await.expect(201);
    assert!(server.terminate().await.success());
}

#[tokio::test]
#[ignore = "mounts a volume: make test-system ONLY=faults"]
async fn a_volume_filled_by_pushes_keeps_acknowledged_blobs_and_allows_deletes() {
    let options = Options::set(&["server.min_free_bytes=16777216"]).on_a_volume(128);
    let server = Server::with(options).await;
    server.client().push_image("full", "v1", "a layer").await;
    let mut acknowledged = Vec::new();
    let mut refused = 0;
    for seed in 0..40 {
        let content = noise(seed, 6 * MIB);
        let answer = try_push(&server, &content).await;
        if answer.status == 201 {
            acknowledged.push(content);
        } else {
            assert!(rejected_for_space(&answer), "{answer:?}");
            refused += 1;
        }
    }
    assert!(refused > 0 && acknowledged.len() > 5, "{refused} {}", acknowledged.len());
    server.client().delete("/v2/full/manifests/v1").await.expect(202);
    for content in acknowledged {
        let pulled = server.client().get(&format!("/v2/full/blobs/{}", Digest::of(&content))).await.expect(200);
        assert_eq!(pulled.body, content);
    }
    assert!(File::open(server.inside(&server.data().join("lock"))).is_ok(), "the process has exited");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "mounts a volume: make test-system ONLY=faults"]
async fn the_archive_leaves_deletions_their_space_and_delays_none_while_it_does_not_fit() {
    let settings = ["server.min_free_bytes=33554432", "archive.seconds=1", "reclaim.interval_seconds=1"];
    let server =
        Server::with(Options::set(&[&settings[..], &["reclaim.reader_pause_seconds=0"]].concat()).on_a_volume(224))
            .await;
    server.client().push_image("full", "v1", &"x".repeat(40 * MIB)).await;
    let position = wait_until_archived(&server).await;
    // Between a quarter and half of the minimum free space, only deletions are written.
    fill(&server, 12 << 20);

    server.client().delete("/api/v1/images?repository=full&now=true").await.expect(200);
    eventually("the space is free", async || server.admin("/readyz").await.0 == 200).await;
    assert!(server.log().contains("could not be archived"), "{}", server.log());
    assert!(wait_until_archived(&server).await > position);
}

#[tokio::test]
async fn a_registry_whose_archive_does_not_fit_starts_and_deletes() {
    let mut server = Server::with(Options::set(&["archive.enabled=false"])).await;
    server.client().push_image("full", "v1", "a layer").await;
    server.terminate().await;

    let server = Server::wanting_space(3, server.data()).await;
    eventually("the archive fails", async || server.log().contains("the store is full")).await;
    server.client().delete("/v2/full/manifests/v1").await.expect(202);
}
