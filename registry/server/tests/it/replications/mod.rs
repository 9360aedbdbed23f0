//! Replications and imports, with the real program. Its commands block, so the fake source needs threads of its own.

mod copying;
mod imports;
mod moving_in;
mod sources;

use serde_json::Value;

use crate::support::cli::cli;
use crate::support::server::{Options, Server};
use crate::support::upstream::{FakeUpstream, TestImage};
use crate::support::wait::eventually;
use crate::support::{assert_has, descriptor_of, image};
use roadstead_types::digest::Digest;

const MOVING: &str = "pushes: allow, onMiss: fetch";

async fn start(more: &[&str]) -> (Server, FakeUpstream) {
    let settings = [&["mirrors.private=127.0.0.1", "mirrors.lease_seconds=3"], more].concat();
    (Server::with(Options::set(&settings)).await, FakeUpstream::start().await)
}

fn apply(server: &Server, url: &str, more: &str) -> Result<String, String> {
    cli(server, "replication apply old -", &format!("{{from: {{url: '{url}'}}, {more}}}"))
}

/// Applies a replication, and waits for the end of its first sync.
async fn copy(server: &Server, url: &str, more: &str) {
    apply(server, url, more).unwrap();
    eventually("the first sync ends", async || !cli(server, "replication list", "").unwrap().contains("Copying")).await;
}

fn task(server: &Server, words: &str) -> Result<String, String> {
    cli(server, &format!("replication {words} old"), "")
}

/// Gives the source an image of its own under a name such as `app:1`.
fn add(source: &FakeUpstream, name: &str, content: &str) -> TestImage {
    let (repository, tag) = name.split_once(':').unwrap();
    source.add_image(repository, tag, content.to_owned().into())
}

fn attach(source: &FakeUpstream, subject: &Value, content: &str) -> Digest {
    let mut manifest = add(source, "app:", content).manifest;
    manifest["subject"] = descriptor_of(subject);
    source.add_manifest("app", "", &manifest)
}

async fn digest(server: &Server, repository: &str, reference: impl std::fmt::Display) -> Option<Digest> {
    let answer = server.client().get(&format!("/v2/{repository}/manifests/{reference}")).await;
    (answer.status != 404).then(|| Digest::of(&answer.expect(200).body))
}

async fn pull(server: &Server, repository: &str, tag: &str, image: &TestImage) {
    assert_eq!(digest(server, repository, tag).await, Some(image.digest));
    assert!(
        server.client().get(&format!("/v2/{repository}/blobs/{}", image.layer_digest)).await.expect(200).body
            == image.layer
    );
}

/// The tags with the times of their pushes, the latest first.
async fn pushes(server: &Server, repository: &str) -> Vec<String> {
    let list =
        server.client().get(&format!("/api/v1/tags?repository={repository}&sort=pushed")).await.expect(200).json();
    list["tags"]
        .as_array()
        .unwrap()
        .iter()
        .map(|tag| format!("{} {}", tag["tag"], tag["pushed"]).replace('"', ""))
        .collect()
}
