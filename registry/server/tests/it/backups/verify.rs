//! `backup verify` says `ok` only if a restore would find every object.

use serde_json::{Value, json};

use crate::support::archive::{LARGE, fail, options, serve, settings, succeed, wait_until_archived};
use crate::support::cli::cli;
use crate::support::s3::FakeS3;
use crate::support::server::Server;
use crate::support::wait::eventually;
use crate::support::{OCI_INDEX, assert_has, descriptor_of, image};

fn layers(bucket: &FakeS3) -> Vec<String> {
    bucket.keys().into_iter().filter(|key| key.contains("blobs/")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_layer_fails_the_archive_and_each_backup() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let server = Server::with(options(set.clone())).await;
    // The layer is newer than the only snapshot of the archive.
    wait_until_archived(&server).await;
    server.client().push_image("a", "latest", LARGE).await;
    wait_until_archived(&server).await;
    assert_has(&succeed(&["backup", "verify"], &set, server.data()).await, &["1 objects looked for: ok"]);

    let key = layers(&bucket).remove(0);
    bucket.edit(|objects| objects.remove(&key));
    assert_has(&fail(&["backup", "verify"], &set, server.data()).await, &["is missing", "1 of 1 are damaged"]);
    for name in ["first", "second"] {
        succeed(&["backup", "now", "--name", name], &set, server.data()).await;
        assert_has(&fail(&["backup", "verify", name], &set, server.data()).await, &["is missing"]);
    }
    assert_has(&fail(&["backup", "verify"], &set, server.data()).await, &["3 of 3 are damaged"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_that_the_registry_has_deleted_since_the_last_snapshot_is_not_missing() {
    let bucket = FakeS3::start().await;
    let mut set = settings(&bucket);
    set.extend(["reclaim.reader_pause_seconds=0", "archive.snapshot_entries=4"].map(str::to_owned));
    let server = Server::with(options(set.clone())).await;
    server.client().push_image("a", "latest", LARGE).await;
    wait_until_archived(&server).await;

    server.client().delete("/api/v1/images?repository=a&now=true").await.expect(200);
    eventually("the layer is deleted", async || layers(&bucket).is_empty()).await;
    assert_has(&succeed(&["backup", "verify"], &set, server.data()).await, &["0 objects looked for: ok"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_is_judged_at_its_own_position_even_if_a_backup_is_later() {
    let bucket = FakeS3::start().await;
    let data = tempfile::tempdir().unwrap();
    let mut server = serve(settings(&bucket), data.path()).await;
    server.client().push_image("a", "latest", LARGE).await;
    wait_until_archived(&server).await;
    server.terminate().await;

    let mut set = settings(&bucket);
    set.extend(["archive.enabled=false", "reclaim.reader_pause_seconds=0"].map(str::to_owned));
    let server = serve(set.clone(), data.path()).await;
    server.client().delete("/api/v1/images?repository=a&now=true").await.expect(200);
    eventually("the layer is deleted", async || layers(&bucket).is_empty()).await;
    succeed(&["backup", "now", "--name", "later"], &set, data.path()).await;
    assert_has(&fail(&["backup", "verify"], &set, data.path()).await, &["is missing", "1 of 2 are damaged"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_images_that_need_a_missing_layer_are_named() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let server = Server::with(options(set.clone())).await;
    let client = server.client();
    client.push_image("a", "single", LARGE).await;
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [descriptor_of(&image(LARGE))] });
    client.put_manifest("a", "multi", &index).await.expect(201);
    let untagged = client.push_image("b", "removed", LARGE).await;
    client.delete("/v2/b/manifests/removed").await.expect(202);
    let key = layers(&bucket).remove(0);
    client.push_image("a", "intact", "another layer that is kept in the bucket").await;
    wait_until_archived(&server).await;

    bucket.edit(|objects| objects.remove(&key));
    let said = fail(&["backup", "verify"], &set, server.data()).await;
    let images: Vec<_> = said.lines().filter_map(|line| line.strip_prefix("  push again: ")).collect();
    assert_eq!(images, ["a:multi", "a:single", &format!("b@{untagged}")], "{said}");

    // No pull has failed yet, and still a client is asked for the layer.
    let layer = format!("/v2/a/blobs/{}", roadstead_types::digest::Digest::of(LARGE.as_bytes()));
    client.request("HEAD", &layer).send().await.expect(404);
    let run = |command| cli(&server, command, "").unwrap();
    assert_has(&run("status"), &["lost or damaged: 1"]);
    assert_has(&run("overview"), &["lost or damaged layers"]);

    client.push_blob("a", LARGE.as_bytes()).await;
    assert!(!run("overview").contains("lost or damaged"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_the_store_has_lost_does_not_look_complete() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let server = Server::with(options(set.clone())).await;
    succeed(&["backup", "now", "--name", "nightly"], &set, server.data()).await;
    let run = |command| cli(&server, command, "").unwrap();
    let is_complete =
        || serde_json::from_str::<Value>(&run("status --json")).unwrap()["backups"][0]["complete"] == true;
    assert!(is_complete() && !run("overview").contains("no recent backup"));

    bucket.edit(|objects| objects.retain(|key, _| !(key.contains("/nightly/") && key.ends_with(".snapshot"))));
    assert!(!is_complete());
    assert_has(&run("status"), &["the store has lost it"]);
    assert_has(&run("overview"), &["no recent backup"]);
    assert_has(&succeed(&["backup", "list"], &set, server.data()).await, &["has lost the backup nightly"]);
    succeed(&["backup", "delete", "nightly"], &set, server.data()).await;
}
