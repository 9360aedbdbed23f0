//! Restores of the index from its archive, after all of its volumes are lost.

use roadstead_index::fail_points::RESTORE_POINTS;
use roadstead_types::digest::Digest;

use crate::support::archive::{
    LARGE, applied_position, archived_position, fail, options, run_with, serve, settings, succeed, wait_until_archived,
};
use crate::support::cluster::Cluster;
use crate::support::image;
use crate::support::s3::{FakeS3, Fault, short_store_timeouts};
use crate::support::server::{Server, faulty_binary, roadstead};
use crate::support::wait::eventually;

/// The keys that contain `part`, in order.
fn keys(bucket: &FakeS3, part: &str) -> Vec<String> {
    bucket.keys().into_iter().filter(|key| key.contains(part)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archived_index_can_be_restored_after_all_volumes_are_lost() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let mut server = Server::with(options(set.clone())).await;
    let client = server.client();
    let image = client.push_image("team/app", "v1", LARGE).await;
    client.push_image("team/app", "v2", "small").await;
    client.push_image("other", "gone", "soon").await;
    client.delete("/v2/other/manifests/gone").await.expect(202);
    let upload = client.append(&client.start_upload("team/app").await, LARGE.as_bytes()).await;
    wait_until_archived(&server).await;
    server.kill();
    drop(server);

    let directory = tempfile::tempdir().unwrap();
    let output = succeed(&["restore", "--take-over"], &set, directory.path()).await;
    assert!(output.contains("epoch 2"), "{output}");
    let mut server = serve(set.clone(), directory.path()).await;
    let client = server.client();
    let tags = client.get("/v2/team/app/tags/list").await.expect(200).json();
    assert_eq!(tags["tags"], serde_json::json!(["v1", "v2"]));
    let manifest = client.get("/v2/team/app/manifests/v1").await.expect(200);
    assert_eq!(Digest::of(&manifest.body), image);
    for content in [LARGE, "small", "{}"] {
        let blob = client.get(&format!("/v2/team/app/blobs/{}", Digest::of(content.as_bytes()))).await.expect(200);
        assert_eq!(blob.body, content.as_bytes());
    }
    client.get("/v2/other/manifests/gone").await.expect(404);
    // The upload may have changed after the archived position, so the client must start it again.
    client.request("PATCH", &upload).body("more").send().await.expect(404);
    client.push_image("team/app", "v3", "pushed after the restore, and large enough for an object").await;
    assert!(bucket.keys().iter().any(|key| key.contains("/2/") && key.contains("blobs/")), "{:?}", bucket.keys());

    // The restored index is archived with a new epoch, and can be restored again.
    wait_until_archived(&server).await;
    server.kill();
    let again = tempfile::tempdir().unwrap();
    let output = succeed(&["restore", "--take-over"], &set, again.path()).await;
    assert!(output.contains("epoch 3"), "{output}");
    let server = serve(set.clone(), again.path()).await;
    let tags = server.client().get("/v2/team/app/tags/list").await.expect(200).json();
    assert_eq!(tags["tags"], serde_json::json!(["v1", "v2", "v3"]));
    server.client().get(&format!("/v2/team/app/blobs/{}", Digest::of(LARGE.as_bytes()))).await.expect(200);

    // If it is lost before it was ever started, it can be restored from the same archive again.
    drop(server);
    for epoch in [4, 5] {
        let lost = tempfile::tempdir().unwrap();
        let output = succeed(&["restore", "--take-over"], &set, lost.path()).await;
        assert!(
            output.contains(&format!("epoch {}, at", epoch - 1)) && output.contains(&format!("epoch {epoch} now")),
            "{output}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_follows_the_events_learns_of_a_restore_and_where_to_go_on() {
    let bucket = FakeS3::start().await;
    let mut set = settings(&bucket);
    set.extend(short_store_timeouts());
    let mut server = Server::with(options(set.clone())).await;
    let events = async |server: &Server, query: &str| server.client().get(&format!("/api/v1/events?{query}")).await;
    server.client().push_image("a", "kept", "1").await;
    wait_until_archived(&server).await;
    // From now on nothing is archived, so this push is lost.
    bucket.inject_faults(|_, _| Some(Fault::Status(503)));
    server.client().push_image("a", "lost", "2").await;
    let seen = events(&server, "n=1").await.expect(200).json()["latest"].as_str().unwrap().to_owned();
    server.kill();
    bucket.stop_faults();

    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--take-over"], &set, directory.path()).await;
    let server = serve(set, directory.path()).await;
    let gone = events(&server, &format!("after={seen}")).await.expect_error(410, "UNSUPPORTED").json();
    let cursor = |name: &str| gone["errors"][0]["detail"][name].as_str().unwrap().to_owned();
    server.client().push_image("a", "new", "3").await;
    let tags = async |after: String| {
        let page = events(&server, &format!("after={after}")).await.expect(200).json();
        let tags = page["events"].as_array().unwrap().iter().filter_map(|event| event["tag"].as_str());
        tags.map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(tags(cursor("latest")).await, ["new"]);
    assert_eq!(tags(cursor("oldest")).await, ["kept", "new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_can_be_restored_to_a_position() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let server = Server::with(options(set.clone())).await;
    let first = server.client().push_image("a", "latest", "one").await;
    let position = wait_until_archived(&server).await.to_string();
    server.client().push_image("a", "latest", "two").await;
    wait_until_archived(&server).await;
    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--position", &position], &set, directory.path()).await;
    let copy = serve(set.clone(), directory.path()).await;
    let manifest = copy.client().get("/v2/a/manifests/latest").await.expect(200);
    assert_eq!(Digest::of(&manifest.body), first);
    let output = fail(&["restore", "--position", "99999"], &set, tempfile::tempdir().unwrap().path()).await;
    assert!(output.contains("ends at position"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_that_was_reclaimed_since_the_restored_position_is_asked_for_again() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let server = Server::with(options(set.clone())).await;
    server.client().push_image("a", "latest", LARGE).await;
    let position = wait_until_archived(&server).await.to_string();
    bucket.edit(|objects| objects.retain(|_, content| *content != LARGE.as_bytes()));
    let directory = tempfile::tempdir().unwrap();
    let output = succeed(&["restore", "--position", &position], &set, directory.path()).await;
    assert!(output.contains("deleted since that position: 1."), "{output}");
    let (copy, path) = (serve(set, directory.path()).await, format!("/v2/a/blobs/{}", Digest::of(LARGE.as_bytes())));
    copy.client().request("HEAD", &path).send().await.expect(404);
    copy.client().push_image("a", "latest", LARGE).await;
    copy.client().get(&path).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_index_is_replaced_only_with_force() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let mut server = Server::with(options(set.clone())).await;
    server.client().push_image("a", "latest", "one").await;
    wait_until_archived(&server).await;
    let output = fail(&["restore"], &set, server.data()).await;
    assert!(output.contains("in use by another roadstead"), "{output}");
    server.kill();
    let output = fail(&["restore", "--take-over"], &set, server.data()).await;
    assert!(output.contains("--force"), "{output}");
    let output = fail(&["restore", "--take-over", "--force", "--backup", "mistyped"], &set, server.data()).await;
    assert!(output.contains("is in place again"), "{output}");
    server.restart().await;
    server.client().get("/v2/a/manifests/latest").await.expect(200);
    server.kill();
    // The file that marks the volume as damaged is moved away with the old index.
    let refused = r#"{"reason": "damaged", "detail": "written by a test"}"#;
    std::fs::write(server.data().join("index/refused.json"), refused).unwrap();
    let output = succeed(&["restore", "--take-over", "--force"], &set, server.data()).await;
    assert!(output.contains("index-before-"), "{output}");
    server.restart().await;
    server.client().get("/v2/a/manifests/latest").await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_and_damaged_archive_objects_are_reported() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let mut server = Server::with(options(set.clone())).await;
    for number in 0..3 {
        server.client().push_image("a", &format!("v{number}"), &format!("image {number}")).await;
        wait_until_archived(&server).await;
    }
    server.kill();
    let segments = keys(&bucket, "/log/");
    assert!(segments.len() >= 3, "{segments:?}");
    let verify = ["backup", "verify"];
    succeed(&verify, &set, server.data()).await;

    let (original, middle) = (bucket.edit(|objects| objects.clone()), &segments[segments.len() / 2]);
    bucket.edit(|objects| objects.remove(middle));
    for verb in [&verify[..], &["restore", "--take-over"]] {
        let output = fail(verb, &set, tempfile::tempdir().unwrap().path()).await;
        assert!(output.contains("entries are missing"), "{output}");
    }
    bucket.edit(|objects| objects.clone_from(&original));
    bucket.corrupt_one(middle);
    for verb in [&verify[..], &["restore", "--take-over"]] {
        let output = fail(verb, &set, tempfile::tempdir().unwrap().path()).await;
        assert!(output.contains("is incomplete or damaged"), "{output}");
    }
    bucket.edit(|objects| objects.clone_from(&original));
    let snapshot = keys(&bucket, ".snapshot").remove(0);
    bucket.corrupt_one(&snapshot);
    for verb in [&verify[..], &["restore", "--take-over"]] {
        let output = fail(verb, &set, tempfile::tempdir().unwrap().path()).await;
        assert!(output.contains("is incomplete or damaged"), "{output}");
    }
    // With the intact archive the restore succeeds.
    bucket.edit(|objects| objects.clone_from(&original));
    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--take-over"], &set, directory.path()).await;
    let server = serve(set, directory.path()).await;
    let tags = server.client().get("/v2/a/tags/list").await.expect(200).json();
    assert_eq!(tags["tags"], serde_json::json!(["v0", "v1", "v2"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_snapshot_is_used_if_the_newest_is_damaged() {
    let bucket = FakeS3::start().await;
    let mut set = settings(&bucket);
    set.push("archive.snapshot_entries=10".into());
    let mut server = Server::with(options(set.clone())).await;
    let mut pushed = 0;
    eventually("the archive has two snapshots", async || {
        server.client().push_image("a", &format!("v{pushed}"), &format!("image {pushed}")).await;
        pushed += 1;
        keys(&bucket, ".whole").len() >= 2
    })
    .await;
    wait_until_archived(&server).await;
    server.kill();
    let newest = keys(&bucket, ".snapshot").pop().unwrap();
    bucket.corrupt_one(&newest);
    let directory = tempfile::tempdir().unwrap();
    succeed(&["restore", "--take-over"], &set, directory.path()).await;
    let server = serve(set, directory.path()).await;
    let last = format!("/v2/a/manifests/v{}", pushed - 1);
    server.client().get(&last).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_catches_up_after_an_outage_that_did_not_block_writes() {
    let bucket = FakeS3::start().await;
    let mut set = settings(&bucket);
    set.extend(short_store_timeouts());
    let server = Server::with(options(set)).await;
    wait_until_archived(&server).await;
    bucket.inject_faults(|_, _| Some(Fault::Status(503)));
    let before = archived_position(&server).await;
    server.client().push_image("a", "latest", "tiny").await;
    eventually("the metrics show the lag", async || {
        server.metric("roadstead_archive_lag_seconds").await.unwrap() > 2.0
            && server.metric("roadstead_archive_failures_total").await.unwrap() > 0.0
    })
    .await;
    assert!(archived_position(&server).await <= before + 1 && applied_position(&server).await > before);
    server.client().push_image("a", "latest", "tiny too").await;
    bucket.stop_faults();
    wait_until_archived(&server).await;
    eventually("the lag is gone", async || server.metric("roadstead_archive_lag_seconds").await.unwrap() < 2.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_with_a_filesystem_store_is_archived_if_enabled() {
    let set = ["archive.enabled=true", "archive.seconds=1", "blobs.inline_limit=16"].map(str::to_owned).to_vec();
    let mut server = Server::with(options(set.clone())).await;
    server.client().push_image("a", "latest", LARGE).await;
    wait_until_archived(&server).await;
    server.kill();
    succeed(&["restore", "--take-over", "--force"], &set, server.data()).await;
    server.restart().await;
    let blob = Digest::of(LARGE.as_bytes());
    assert_eq!(server.client().get(&format!("/v2/a/blobs/{blob}")).await.expect(200).body, LARGE.as_bytes());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_cluster_restored_from_its_archive_accepts_new_members() {
    let bucket = FakeS3::start().await;
    let set = settings(&bucket);
    let set: Vec<&str> = set.iter().map(String::as_str).collect();
    let cluster = Cluster::up(3, 1, &set);
    cluster.client(0).push_image("a", "latest", LARGE).await;
    let leader = cluster.leader().await;
    let address = cluster.address(&leader);
    let status = cluster.status();
    let leading = status["members"].as_array().unwrap().iter().find(|member| member["name"] == address.as_str());
    let applied = leading.unwrap()["applied"].as_u64().unwrap();
    let last = |key: &String| key.rsplit('/').next()?.split('-').nth(1)?.parse::<u64>().ok();
    eventually("everything is archived", async || {
        keys(&bucket, "/log/").iter().filter_map(last).max() >= Some(applied)
    })
    .await;
    for name in &cluster.index {
        cluster.kill(name);
        cluster.wipe(name);
    }

    let mut restore = roadstead();
    restore.args(["restore", "--take-over", "--config"]).arg(cluster.path().join("index-1.toml"));
    restore.args(set.iter().flat_map(|setting| ["--set", setting]));
    let output = tokio::task::spawn_blocking(move || restore.output().unwrap()).await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    cluster.start("index-1");
    // The registry process still uses the old epoch, so it exits. Its supervisor restarts it.
    eventually("the registry process logs the reason for its exit", async || {
        cluster.log("registry-1").contains("belong to another cluster now, or were restored")
    })
    .await;
    eventually("the registry process exits", async || !cluster.is_running("registry-1")).await;
    cluster.start("registry-1");
    let blob = format!("/v2/a/blobs/{}", Digest::of(LARGE.as_bytes()));
    eventually("the registry serves the archived image", async || {
        let answer = cluster.client(0).request("GET", "/v2/a/manifests/latest").try_send().await;
        answer.is_ok_and(|answer| answer.status.is_success())
    })
    .await;
    assert_eq!(cluster.client(0).get(&blob).await.expect(200).body, LARGE.as_bytes());
    for name in ["index-2", "index-3"] {
        cluster.start(name);
        let address = cluster.address(name);
        eventually("the empty node is a learner", async || cluster.admin(&["add", &address]).status.success()).await;
        cluster.admin_ok(&["promote", &cluster.address(name)]);
    }
    cluster.kill("index-1");
    eventually("the new members work without the first one", async || {
        let put = cluster.client(0).put_manifest("a", "later", &image(LARGE)).await;
        put.status.as_u16() == 201
    })
    .await;
}

/// Until the restore is complete, no process starts with its data.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs fail points: make test-system ONLY=faults"]
async fn a_restore_can_be_repeated_after_a_crash_at_any_step() {
    let faulty = faulty_binary();
    let (bucket, mut tags) = (FakeS3::start().await, vec!["first".to_owned()]);
    let set = settings(&bucket);
    let mut server = Server::with(options(set.clone())).await;
    server.client().push_image("a", "first", "the first content, large enough for an object").await;
    wait_until_archived(&server).await;
    server.kill();
    let verb = ["restore", "--take-over"];
    // The first fail point is also passed by nodes that receive a snapshot.
    for point in ["index::snapshot::after_receive"].into_iter().chain(RESTORE_POINTS) {
        let directory = tempfile::tempdir().unwrap();
        let died =
            run_with(&faulty, &[("FAILPOINTS", &format!("{point}=return"))], &verb, &set, directory.path()).await;
        assert_eq!(died.status.code(), None, "the restore did not crash at {point}");
        if point != "index::restore::after_identity" {
            let output = fail(&["serve", "--listen", "127.0.0.1:0"], &set, directory.path()).await;
            assert!(output.contains("was interrupted"), "{point}: {output}");
            let output = succeed(&verb, &set, directory.path()).await;
            assert!(!output.contains("index-before-"), "{point}: {output}");
        }
        let mut server = serve(set.clone(), directory.path()).await;
        let list = server.client().get("/v2/a/tags/list").await.expect(200).json();
        assert_eq!(list["tags"], serde_json::json!(tags), "{point}");
        let tag = format!("later-{}", tags.len());
        server.client().push_image("a", &tag, &format!("an image that was pushed after the restore, {tag}")).await;
        tags.push(tag);
        wait_until_archived(&server).await;
        server.kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_at_each_start_happens_once_for_each_id() {
    let data = tempfile::tempdir().unwrap();
    let start = async |id: &str, source: &[&str]| {
        let arguments = [&["restore", "--force", "--once", "--take-over", "--once-id", id], source].concat();
        let output = succeed(&arguments, &[], data.path()).await;
        (output, serve(Vec::new(), data.path()).await)
    };
    let server = serve(Vec::new(), data.path()).await;
    server.client().push_image("app", "a", LARGE).await;
    succeed(&["backup", "now", "--name", "a"], &[], data.path()).await;
    drop(server);

    for (id, has_later) in [("first", false), ("first", true), ("second", false)] {
        let (_, server) = start(id, &["--backup", "a"]).await;
        server.client().get("/v2/app/manifests/later").await.expect(if has_later { 200 } else { 404 });
        server.client().push_image("app", "later", LARGE).await;
    }

    for is_repeated in [false, true] {
        let (output, _server) = start("of the archive", &[]).await;
        assert_eq!(output.contains("nothing to restore"), is_repeated, "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_at_each_start_replaces_the_index_only_when_the_backup_changes() {
    let data = tempfile::tempdir().unwrap();
    let start = async |backup: &str| {
        succeed(&["restore", "--force", "--once", "--take-over", "--backup", backup], &[], data.path()).await;
        serve(Vec::new(), data.path()).await
    };
    let tags =
        async |server: &Server| server.client().get("/v2/app/tags/list").await.expect(200).json()["tags"].to_string();
    let server = serve(Vec::new(), data.path()).await;
    for name in ["a", "ab"] {
        server.client().push_image("app", name, LARGE).await;
        succeed(&["backup", "now", "--name", name], &[], data.path()).await;
    }
    server.client().push_image("app", "mistake", LARGE).await;
    drop(server);
    fail(&["restore", "--force", "--once", "--take-over", "--backup", "typo"], &[], data.path()).await;

    let server = start("ab").await;
    server.client().push_image("app", "later", LARGE).await;
    drop(server);
    assert_eq!(tags(&start("ab").await).await, r#"["a","ab","later"]"#);
    assert_eq!(tags(&start("a").await).await, r#"["a"]"#);

    let server = start("ab").await;
    assert_eq!(tags(&server).await, r#"["a","ab"]"#, "the first choice was right");
    succeed(&["backup", "delete", "ab"], &[], data.path()).await;
    server.client().push_image("app", "new", LARGE).await;
    drop(server);
    let server = start("ab").await;
    assert_eq!(tags(&server).await, r#"["a","ab","new"]"#, "the backup is gone");
    succeed(&["backup", "now", "--name", "ab"], &[], data.path()).await;
    server.client().push_image("app", "mistake", LARGE).await;
    drop(server);
    assert_eq!(tags(&start("ab").await).await, r#"["a","ab","new"]"#, "another backup has its name");
}
