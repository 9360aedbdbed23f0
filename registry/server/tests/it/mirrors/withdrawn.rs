//! The default for tags that the upstream has deleted, and the mirrors that were stored with another value.

use roadstead_protocol::mirror::RECENT_IMAGE_MS;

use super::*;
use crate::support::cli::cli;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

fn definition(server: &Server, name: &str) -> serde_json::Value {
    let shown = cli(server, &format!("mirror show {name} --json"), "").unwrap_or_else(|_| "null".into());
    serde_json::from_str::<serde_json::Value>(&shown).unwrap()["definition"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_mirror_stops_serving_a_withdrawn_tag_but_serves_its_digest_and_ignores_the_404_of_a_proxy() {
    let server = Server::with(Options::set(&["mirrors.private=127.0.0.1", "mirrors.check_seconds=30"])).await;
    let upstream = FakeUpstream::start().await;
    let image = upstream.add_image("app", "v1", "compromised".into());
    cli(&server, "mirror apply hub -", &format!("from: {}\nfresh: 0", upstream.url())).unwrap();
    server.client().get("/v2/hub/app/manifests/v1").await.expect(200);

    upstream.answer([FixedAnswer::new("manifests/v1", 404)]);
    server.client().get("/v2/hub/app/manifests/v1").await.expect(200);

    upstream.answer([]);
    upstream.delete_tag("app", "v1");
    server.client().get("/v2/hub/app/manifests/v1").await.expect_error(404, "MANIFEST_UNKNOWN");
    server.client().get(&format!("/v2/hub/app/manifests/{}", image.digest)).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_definition_without_vanished_keeps_the_stored_value_by_the_api_and_in_a_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "mirrors: [{name: a.test, vanished: keep}]").unwrap();
    let server = Server::with(Options::set(&[&format!("mirrors.file={}", file.path().display())])).await;
    cli(&server, "mirror apply b.test -", "{from: [], vanished: keep}").unwrap();

    cli(&server, "mirror apply b.test -", "{from: [], fresh: 1m}").unwrap();
    cli(&server, "mirror apply c.test -", "{from: []}").unwrap();
    for _ in 0..2 {
        cli(&server, "mirror apply e.test", "").unwrap();
    }
    std::fs::write(&file, "mirrors: [{name: a.test, fresh: 1m}, {name: d.test}]").unwrap();
    eventually("the file is applied", async || !definition(&server, "d.test").is_null()).await;

    for (name, expected) in
        [("a.test", "keep"), ("b.test", "keep"), ("c.test", "recent"), ("d.test", "recent"), ("e.test", "recent")]
    {
        assert_eq!(definition(&server, name)["vanished"], expected, "{name}");
    }
    assert_eq!(definition(&server, "a.test")["fresh"], "1m");
}

#[tokio::test]
async fn a_mirror_checks_tags_of_two_weeks_without_a_pull_and_downloads_nothing_for_it() {
    let (registry, upstream) = start("vanished: recent").await;
    let [same, moved, _] = ["same", "moved", "withdrawn"].map(|tag| upstream.add_image("library/app", tag, tag.into()));
    for tag in ["same", "moved", "withdrawn"] {
        registry.get(&manifest_path(APP, tag)).await.expect(200);
    }
    let successor = upstream.add_image("library/app", "moved", "its successor".into());
    upstream.delete_tag("library/app", "withdrawn");

    registry.mirrors.confirm_tags(registry.index.time()).await.unwrap();
    registry.get(&manifest_path(APP, "withdrawn")).await.expect(200);
    let requests = upstream.count("", "manifests/same");

    registry.mirrors.confirm_tags(registry.index.time().after(RECENT_IMAGE_MS)).await.unwrap();
    assert!(upstream.count("", "manifests/same") > requests);
    assert_eq!(upstream.count("", &successor.digest.to_string()), 0);
    assert_eq!(digest_in(registry.get(&manifest_path(APP, "same")).await), same.digest);
    assert_eq!(digest_in(registry.get(&manifest_path(APP, "moved")).await), moved.digest);
    registry.get(&manifest_path(APP, "withdrawn")).await.expect(404);
}
