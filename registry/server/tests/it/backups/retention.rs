//! Objects of a backup are kept until the backup is deleted or expires.

use roadstead_types::digest::Digest;

use crate::support::archive::{LARGE, fail, options, serve, settings, succeed};
use crate::support::s3::FakeS3;
use crate::support::server::Server;
use crate::support::wait::eventually;

const LATER_LAYER: &str = "a layer that was pushed after the backup, and is as large as the others";

fn settings_without_grace(bucket: &FakeS3) -> Vec<String> {
    let mut set = settings(bucket);
    set.extend(
        ["reclaim.undo_seconds=0", "reclaim.grace_seconds=0", "reclaim.reader_pause_seconds=0"].map(str::to_owned),
    );
    set
}

fn object_count(bucket: &FakeS3) -> usize {
    bucket.keys().iter().filter(|key| key.contains("blobs/")).count()
}

/// A push that had to be repeated leaves a copy of its layer for a moment.
async fn wait_for_objects(bucket: &FakeS3, count: usize) {
    eventually("each layer is stored once", async || object_count(bucket) == count).await;
}

async fn delete(server: &Server, tag: &str) {
    let manifest = server.client().get(&format!("/v2/a/manifests/{tag}")).await.expect(200);
    server.client().delete(&format!("/v2/a/manifests/{}", Digest::of(&manifest.body))).await.expect(202);
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_of_a_backup_are_kept_while_others_are_reclaimed() {
    let bucket = FakeS3::start().await;
    let set = settings_without_grace(&bucket);
    let server = Server::with(options(set.clone())).await;
    let data = server.data().to_owned();
    server.client().push_image_without_grace("a", "kept", LARGE).await;
    wait_for_objects(&bucket, 1).await;
    let output = succeed(&["backup", "now", "--name", "nightly"], &set, &data).await;
    assert!(output.contains("made nightly"), "{output}");
    assert!(fail(&["backup", "now", "--name", "nightly"], &set, &data).await.contains("already"));
    assert!(fail(&["backup", "now", "--name", "../x"], &set, &data).await.contains("invalid backup name"));

    server.client().push_image_without_grace("a", "later", LATER_LAYER).await;
    wait_for_objects(&bucket, 2).await;
    delete(&server, "kept").await;
    delete(&server, "later").await;
    eventually("the objects of the later image are deleted", async || object_count(&bucket) == 1).await;
    let condemned = async || server.metric("roadstead_reclaim_condemned_objects").await;
    eventually("only the object of the backup awaits deletion", async || condemned().await == Some(1.0)).await;
    let output = succeed(&["backup", "verify", "nightly", "--objects"], &set, &data).await;
    assert!(output.contains("1 objects looked for: ok"), "{output}");
    let output = succeed(&["backup", "list"], &set, &data).await;
    assert!(output.contains("nightly") && output.contains("until deleted"), "{output}");

    // The backup can be restored although the image is deleted in the registry.
    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--backup", "nightly"], &set, directory.path()).await;
    let copy = serve(set.clone(), directory.path()).await;
    let blob = copy.client().get(&format!("/v2/a/blobs/{}", Digest::of(LARGE.as_bytes()))).await.expect(200);
    assert_eq!(blob.body, LARGE.as_bytes());
    copy.client().get("/v2/a/manifests/later").await.expect(404);
    drop(copy);

    succeed(&["backup", "delete", "nightly"], &set, &data).await;
    eventually("the object of the deleted backup is deleted", async || object_count(&bucket) == 0).await;
    assert!(!bucket.keys().iter().any(|key| key.contains("nightly")), "{:?}", bucket.keys());
    assert!(fail(&["backup", "delete", "nightly"], &set, &data).await.contains("no backup"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_backup_is_deleted() {
    let bucket = FakeS3::start().await;
    let set = settings_without_grace(&bucket);
    let server = Server::with(options(set.clone())).await;
    server.client().push_image_without_grace("a", "kept", LARGE).await;
    let output = succeed(&["backup", "now", "--name", "short", "--keep", "3s", "--json"], &set, server.data()).await;
    let made: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(made["name"], "short");
    delete(&server, "kept").await;
    eventually("the backup and its object are deleted", async || {
        object_count(&bucket) == 0 && !bucket.keys().iter().any(|key| key.contains("/short/"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_finds_damaged_backups_and_missing_objects() {
    let bucket = FakeS3::start().await;
    let set = settings_without_grace(&bucket);
    let server = Server::with(options(set.clone())).await;
    let data = server.data().to_owned();
    server.client().push_image_without_grace("a", "kept", LARGE).await;
    wait_for_objects(&bucket, 1).await;
    succeed(&["backup", "now", "--name", "one"], &set, &data).await;
    let blob = bucket.keys().into_iter().find(|key| key.contains("blobs/")).unwrap();
    let content = bucket.edit(|objects| objects.remove(&blob)).unwrap();
    let output = fail(&["backup", "verify", "one", "--objects"], &set, &data).await;
    assert!(output.contains("is missing"), "{output}");
    bucket.edit(|objects| objects.insert(blob.clone(), content.slice(1..)));
    let output = fail(&["backup", "verify", "one", "--objects"], &set, &data).await;
    assert!(output.contains("shorter"), "{output}");
    bucket.edit(|objects| objects.insert(blob.clone(), content));
    succeed(&["backup", "verify", "one", "--objects"], &set, &data).await;
    let snapshot = bucket.keys().into_iter().find(|key| key.contains("/one/") && key.ends_with(".snapshot")).unwrap();
    bucket.corrupt_one(&snapshot);
    for verb in [&["backup", "verify", "one"][..], &["restore", "--backup", "one"]] {
        let output = fail(verb, &set, tempfile::tempdir().unwrap().path()).await;
        assert!(output.contains("is incomplete or damaged"), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_take_over_keeps_backups_newer_than_the_restored_position() {
    let bucket = FakeS3::start().await;
    let set = settings_without_grace(&bucket);
    let mut server = Server::with(options(set.clone())).await;
    server.client().push_image_without_grace("a", "kept", LARGE).await;
    let position = crate::support::archive::wait_until_archived(&server).await.to_string();
    succeed(&["backup", "now", "--name", "newer"], &set, server.data()).await;
    crate::support::archive::wait_until_archived(&server).await;
    server.kill();
    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--take-over", "--position", &position], &set, directory.path()).await;
    let server = serve(set.clone(), directory.path()).await;
    delete(&server, "kept").await;
    eventually("the object awaits deletion", async || {
        server.metric("roadstead_reclaim_condemned_objects").await == Some(1.0)
    })
    .await;
    tokio::time::sleep(std::time::Duration::from_secs(3)).await; // some runs of the garbage collector
    succeed(&["backup", "verify", "newer", "--objects"], &set, directory.path()).await;
    succeed(&["backup", "delete", "newer"], &set, directory.path()).await;
    eventually("the object is deleted after the backup", async || object_count(&bucket) == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_take_over_keeps_the_expiry_time_of_each_backup() {
    let bucket = FakeS3::start().await;
    let set = settings_without_grace(&bucket);
    let mut server = Server::with(options(set.clone())).await;
    server.client().push_image_without_grace("a", "kept", LARGE).await;
    for backup in [&["--name", "one", "--keep", "7d"][..], &["--name", "two", "--keep", "9d"], &["--name", "three"]] {
        succeed(&[&["backup", "now"], backup].concat(), &set, server.data()).await;
    }
    let list = async |server: &Server| {
        let output = succeed(&["backup", "list", "--json"], &set, server.data()).await;
        let rows: Vec<serde_json::Value> = serde_json::from_str(&output).unwrap();
        rows.iter().map(|row| (row["name"].clone(), row["keep_until"].clone())).collect::<Vec<_>>()
    };
    let before = list(&server).await;
    assert_eq!(before.iter().filter(|(_, until)| until.is_u64()).count(), 2, "{before:?}");
    server.kill();
    // The index in the first backup does not yet know that this backup is complete, or that there are others.
    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--take-over", "--backup", "one"], &set, directory.path()).await;
    let server = serve(set.clone(), directory.path()).await;
    assert_eq!(list(&server).await, before);
}
