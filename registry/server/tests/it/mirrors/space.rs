//! The space of a mirror, and what backups pin of it. The rules of eviction are tested in the state machine, which has a clock of its own.

use serde_json::json;

use super::*;
use crate::access::{Team, api};
use crate::support::archive::{self, serve, succeed};
use crate::support::s3::FakeS3;
use crate::support::server::Server;
use crate::support::upstream::content;
use crate::support::wait::eventually;

#[tokio::test]
async fn a_full_mirror_passes_blobs_through_and_keeps_what_was_pulled_today() {
    let (registry, upstream) = start("bytes: 3Mi").await;
    let [first, second] =
        [1, 2].map(|seed| upstream.add_image("library/app", &format!("v{seed}"), content(seed, 2 * MIB)));
    for _ in 0..2 {
        pull(&registry, APP, "v1", &first).await;
        pull(&registry, APP, "v2", &second).await;
    }
    let downloads = [first, second].map(|image| upstream.count("GET", &image.layer_digest.to_string()));
    assert_eq!((downloads, usage(&registry).await.bytes as usize / MIB), ([1, 2], 2));
}

async fn set_quota(team: &Team, mut quota: serde_json::Value) {
    quota["repositories"] = json!("docker.io/**");
    api(&team.root, "PUT", "quotas/hub", &quota).await.expect(200);
    let count = Command::Expire(roadstead_protocol::command::Expire { limit: 100 });
    eventually("the quota is in force", async || {
        team.registry.index.submit(None, count.clone()).await.unwrap();
        api(&team.root, "GET", "quotas", &json!(null)).await.json()["quotas"][0]["counted"] == true
    })
    .await;
}

#[tokio::test]
async fn a_tag_whose_move_cannot_be_recorded_does_not_go_back() {
    for (stale, is_held) in [("forever", true), ("0", false)] {
        let (team, upstream) = (Team::with(allow_loopback).await, FakeUpstream::start().await);
        define(&team.registry, "docker.io", &format!("from: {}\nfresh: 0\nstale: {stale}", upstream.url())).await;
        let path = manifest_path(APP, "v1");
        let old = upstream.add_image("library/app", "v1", small("old"));
        pull(&team.root, APP, "v1", &old).await;
        set_quota(&team, json!({ "bytes": 1 })).await;
        let new = upstream.add_image("library/app", "v1", small("new"));

        let answer = team.root.get(&path).await;
        assert_eq!(answer.header("warning").contains("but a quota is full"), is_held);
        assert_eq!(digest_in(answer), if is_held { old.digest } else { new.digest });
        upstream.answer([FixedAnswer::new("manifests", 500)]);
        team.root.get(&path).await.expect(if is_held { 200 } else { 503 });

        upstream.answer([]);
        api(&team.root, "DELETE", "quotas/hub", &json!(null)).await.expect(204);
        let has_moved = async || team.root.get(&path).await.header("docker-content-digest") == new.digest.to_string();
        eventually("the tag follows the upstream", has_moved).await;
    }
}

#[tokio::test]
async fn a_quota_limits_what_is_stored_and_never_refuses_a_pull() {
    for limit in [json!({ "bytes": 1 }), json!({ "bytes": 10_000 }), json!({ "tags": 1 })] {
        let (team, upstream) = (Team::with(allow_loopback).await, FakeUpstream::start().await);
        define(&team.registry, "docker.io", &format!("from: {}", upstream.url())).await;
        set_quota(&team, limit.clone()).await;
        let image = upstream.add_image("library/app", "v1", content(1, 100_000));
        upstream.add_manifest("library/app", "v2", &image.manifest);
        for tag in ["v1", "v2", "v1"] {
            pull(&team.root, APP, tag, &image).await;
        }
        let stored = usage(&team.registry).await.bytes;
        assert!(limit["bytes"].as_u64().map_or(stored > 100_000, |most| stored <= most), "{limit}: {stored}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_pins_only_what_was_pushed_and_a_restored_index_fetches_the_rest_again() {
    let (bucket, directory, upstream) =
        (FakeS3::start().await, tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let mut set = [archive::settings(&bucket), settings(directory.path(), &upstream, "")].concat();
    set.push("reclaim.reader_pause_seconds=0".into());
    let mut server = Server::with(archive::options(set.clone())).await;
    let names = ["deleted", "kept", "promoted"];
    let [deleted, kept, promoted] =
        names.map(|name| upstream.add_image(&format!("library/{name}"), "v1", content(name.len() as u64, 1000)));
    for (name, image) in names.into_iter().zip([&deleted, &kept, &promoted]) {
        pull(server.client(), &format!("docker.io/library/{name}"), "v1", image).await;
    }
    let moves = json!({ "moves": [{ "tag": "team/app:v1", "to": "docker.io/library/promoted:v1" }] });
    api(server.client(), "POST", "moves", &moves).await.expect(200);
    succeed(&["backup", "now", "--name", "before"], &set, server.data()).await;
    let objects = || bucket.keys().iter().filter(|key| key.contains("blobs/")).count();
    assert_eq!(objects(), 3, "three layers; their config is in the index");
    for repository in ["docker.io/library/promoted", "team/app", "docker.io/library/deleted"] {
        server.client().delete(&format!("/api/v1/images?repository={repository}&now=true")).await.expect(200);
    }
    eventually("the object that only the mirror had is deleted", async || objects() == 2).await;
    succeed(&["backup", "verify", "before", "--objects"], &set, server.data()).await;
    server.kill();

    let restored = tempfile::tempdir().unwrap();
    succeed(&["restore", "--backup", "before", "--take-over"], &set, restored.path()).await;
    let server = serve(set, restored.path()).await;
    upstream.forget_requests();
    pull(server.client(), "team/app", "v1", &promoted).await;
    pull(server.client(), "docker.io/library/kept", "v1", &kept).await;
    assert_eq!(upstream.count("GET", "/blobs/"), 0);
    for _ in 0..2 {
        pull(server.client(), "docker.io/library/deleted", "v1", &deleted).await;
    }
    assert_eq!(upstream.count("GET", "/blobs/"), 1);
}

#[tokio::test]
async fn a_deletion_offers_an_undo_only_if_the_mirror_has_no_upstream() {
    let (registry, upstream) = start_with("", |config| config.reclaim.undo_seconds = 3600).await;
    let images = ["a", "b", "c"].map(|tag| upstream.add_image("library/app", tag, small(tag)));
    for (tag, image) in ["a", "b", "c"].into_iter().zip(&images) {
        pull(&registry, APP, tag, image).await;
    }
    let positions = |answer: Answer| answer.expect(200).json()["positions"].take();
    let delete =
        async |tag: &str| positions(registry.delete(&format!("/api/v1/images?repository={APP}&tag={tag}")).await);
    assert_eq!(delete("a").await, json!([]));
    let untag = json!({ "moves": [{ "tag": format!("{APP}:b") }] });
    assert_eq!(positions(api(&registry, "POST", "moves", &untag).await), json!([]));

    define(&registry, "docker.io", "from: []").await;
    api(&registry, "POST", "undo", &json!({ "position": delete("c").await[0] })).await.expect(200);
    pull(&registry, APP, "c", &images[2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_of_a_backup_needs_the_blobs_of_a_mirror_without_an_upstream() {
    let (bucket, directory, upstream) =
        (FakeS3::start().await, tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    let set = [archive::settings(&bucket), settings(directory.path(), &upstream, "")].concat();
    let server = Server::with(archive::options(set.clone())).await;
    pull(server.client(), APP, "v1", &upstream.add_image("library/app", "v1", content(1, 1000))).await;
    std::fs::write(directory.path().join("mirrors.yaml"), "mirrors: [{name: docker.io, from: []}]").unwrap();
    let is_open =
        async || server.client().request("POST", &format!("/v2/{APP}/blobs/uploads/")).send().await.status == 202;
    eventually("the mirror has no upstream", is_open).await;
    succeed(&["backup", "now", "--name", "after"], &set, server.data()).await;
    let verified = succeed(&["backup", "verify", "after", "--objects"], &set, server.data()).await;
    assert!(verified.contains(" 1 object"), "{verified}");
}
