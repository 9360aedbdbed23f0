//! `backup verify` says `ok` only if a restore would find every object.

use crate::support::archive::{LARGE, fail, options, settings, succeed, wait_until_archived};
use crate::support::assert_has;
use crate::support::s3::FakeS3;
use crate::support::server::Server;
use crate::support::wait::eventually;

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
