//! With `storage.read_only`, nothing that a client changes is acknowledged, and no object is deleted.

use std::path::Path;

use serde_json::{Value, json};

use crate::access::{ROOT, api, bearer};
use crate::support::archive::serve;
use crate::support::cli::{cli, run};
use crate::support::cluster::Cluster;
use crate::support::server::Server;
use crate::support::upstream::{FakeUpstream, content};
use crate::support::wait::eventually;
use crate::support::{Answer, assert_has, image};
use crate::web::{Browser, text};
use roadstead_types::digest::Digest;

const REFUSAL: &str = "the registry is read-only";

/// Stops the registry on `data` if it runs, and starts it.
async fn restart(running: Option<Server>, data: &Path, more: &[&str]) -> Server {
    if let Some(mut server) = running {
        server.terminate().await;
    }
    let set = [&["blobs.inline_limit=2", "reclaim.interval_seconds=1", "mirrors.private=127.0.0.1"], more].concat();
    serve(set.into_iter().map(str::to_owned).collect(), data).await
}

#[track_caller]
fn assert_refused(answer: Answer) {
    assert_has(&String::from_utf8_lossy(&answer.expect_error(403, "DENIED").body), &[REFUSAL]);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_refused_and_pulls_logins_and_backups_work() {
    let data = tempfile::tempdir().unwrap();
    let server = restart(None, data.path(), &[]).await;
    cli(&server, "user create root --administrator", ROOT).unwrap();
    let digest = server.client().push_image("app", "v1", "one").await;
    let upload = server.client().start_upload("app").await;
    let server = restart(Some(server), data.path(), &["storage.read_only=true", "access.anonymous=nothing"]).await;
    let (root, layer) = (server.client().as_user("root", ROOT), format!("/v2/app/blobs/{}", Digest::of(b"one")));

    server.client().request("POST", "/v2/app/blobs/uploads/").send().await.expect(401);
    assert_refused(root.request("POST", "/v2/app/blobs/uploads/").send().await);
    assert_refused(root.finish(&upload, &Digest::of(b"two"), b"two").await);
    assert_refused(root.put_manifest("app", "v2", &image("one")).await);
    assert_refused(root.delete("/v2/app/manifests/v1").await);
    assert_refused(root.delete(&format!("/v2/app/manifests/{digest}")).await);
    assert_refused(api(&root, "POST", "moves", &json!({ "moves": [{ "tag": "app:v2", "to": "app:v1" }] })).await);
    assert_refused(api(&root, "PUT", "quotas/all", &json!({ "repositories": "app", "tags": 5 })).await);
    assert_refused(api(&root, "POST", "users/root/tokens", &json!({})).await);
    assert_has(&cli(&server, "robot create late", "").unwrap_err(), &[REFUSAL]);
    let browser = Browser::new(server.client());
    browser.log_in("root", ROOT).await;
    let page = browser.post("/-/groups", &[("group", "qa"), ("add", "root")]).await;
    assert_has(&text(&page), &[REFUSAL]);

    let puller = server.client().authorized(&format!("Bearer {}", bearer(&root, &["repository:app:pull"]).await));
    assert_eq!(puller.get("/v2/app/tags/list").await.expect(200).json()["tags"], json!(["v1"]));
    puller.get("/v2/app/manifests/v1").await.expect(200);
    assert_eq!(puller.get(&layer).await.expect(200).body, b"one");
    api(&root, "PUT", "clusters/main/uses", &json!({ "images": [] })).await.expect(204);
    api(&root, "GET", "quotas", &Value::Null).await.expect(200);
    cli(&server, "backup now --name last", "").unwrap();
    cli(&server, "backup verify last --objects", "").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_reclaimed_and_a_blob_whose_grace_is_over_stays_readable() {
    let data = tempfile::tempdir().unwrap();
    let server = restart(
        None,
        data.path(),
        &["reclaim.undo_seconds=0", "reclaim.grace_seconds=2", "reclaim.interval_seconds=3600"],
    )
    .await;
    let blob = format!("/v2/app/blobs/{}", server.client().push_blob("app", b"unreferenced").await);
    let server = restart(
        Some(server),
        data.path(),
        &["storage.read_only=true", "reclaim.undo_seconds=0", "reclaim.grace_seconds=0"],
    )
    .await;

    // After four runs of another registry, the grace is over, and this one has had the time for a run.
    let other_data = tempfile::tempdir().unwrap();
    let other = restart(None, other_data.path(), &["reclaim.undo_seconds=0", "reclaim.grace_seconds=0"]).await;
    for _ in 0..4 {
        other.client().push_blob("app", b"unreferenced").await;
        eventually("the other registry reclaims", async || other.client().get(&blob).await.status == 404).await;
    }
    server.client().head(&blob).await.expect(200);
    server.client().get(&blob).await.expect(200);
    assert!(!server.log().contains("did not finish"), "{}", server.log());

    let server = restart(Some(server), data.path(), &["reclaim.undo_seconds=0", "reclaim.grace_seconds=0"]).await;
    eventually("reclaiming goes on", async || server.client().get(&blob).await.status == 404).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_fetches_what_it_lacks() {
    let (data, upstream) = (tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let server = restart(None, data.path(), &[]).await;
    cli(&server, "mirror apply docker.io -", &format!("from: {}", upstream.url())).unwrap();
    let server = restart(Some(server), data.path(), &["storage.read_only=true"]).await;
    let image = upstream.add_image("library/app", "v1", content(1, 1000));
    server.client().get("/v2/docker.io/library/app/manifests/v1").await.expect(200);
    let layer = server.client().get(&format!("/v2/docker.io/library/app/blobs/{}", image.layer_digest)).await;
    assert!(layer.expect(200).body == image.layer);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn registry_processes_and_index_nodes_refuse_changes() {
    let cluster = Cluster::up(1, 1, &["storage.read_only=true"]);
    assert_refused(cluster.client(0).request("POST", "/v2/app/blobs/uploads/").send().await);
    let config = cluster.path().join("admin.toml");
    assert_has(&run(&["robot", "create", "late", "--config", config.to_str().unwrap()], b"", &[]).text, &[REFUSAL]);

    cluster.stop("registry-1");
    std::fs::write(cluster.path().join("settings"), "").unwrap();
    cluster.start("registry-1");
    let upload = format!("/v2/app/blobs/uploads/?digest={}", roadstead_types::digest::Digest::of(b"late"));
    crate::support::wait::eventually("the index refuses the process that was forgotten", async || {
        let answer = cluster.client(0).request("POST", &upload).body("late").try_send().await;
        answer.is_ok_and(|answer| answer.status == 503) && cluster.log("registry-1").contains(REFUSAL)
    })
    .await;
}
