//! Replications and imports, with the real program. Its commands block, so the fake source needs threads of its own.

mod air_gaps;
mod archive_files;
mod archive_layers;
mod archive_names;
mod archives;
mod checks;
mod clouds;
mod completeness;
mod copying;
mod definitions;
mod deltas;
mod foreign;
mod histories;
mod imports;
mod keeping;
mod moving_in;
mod originals;
mod partial_imports;
mod previous_release;
mod pushing;
mod second_site;
mod served;
mod sources;
mod uncopied_tags;
mod untagged;
mod withheld;

use serde_json::Value;

use crate::support::cli::cli;
use crate::support::server::{Options, Server};
use crate::support::upstream::{FakeUpstream, TestImage};
use crate::support::wait::eventually;
use crate::support::{assert_has, descriptor_of, image};
use roadstead_types::digest::Digest;

const MOVING: &str = "pushes: allow, onMiss: fetch";

async fn site(more: &[&str]) -> Server {
    Server::with(Options::set(
        &[&["mirrors.private=127.0.0.1", "mirrors.lease_seconds=3", "reclaim.interval_seconds=1"], more].concat(),
    ))
    .await
}

async fn start(more: &[&str]) -> (Server, FakeUpstream) {
    (site(more).await, FakeUpstream::start().await)
}

/// Waits until the list of replications has some words.
async fn shows(server: &Server, words: &str) {
    eventually(words, async || cli(server, "replication list", "").unwrap().contains(words)).await;
}

async fn arrives(server: &Server, repository: &str, reference: &str, expected: Option<Digest>) {
    eventually(format!("{repository}:{reference} is {expected:?}"), async || {
        digest(server, repository, reference).await == expected
    })
    .await;
}

/// Pushes a referrer of the image with this content.
async fn sign(server: &Server, repository: &str, content: &str) -> Digest {
    let mut manifest = server.client().image(repository, "signature").await;
    manifest["subject"] = descriptor_of(&image(content));
    let digest = crate::support::digest_of(&manifest);
    server.client().put_manifest(repository, &digest.to_string(), &manifest).await.expect(201);
    digest
}

async fn inventory(server: &Server) -> Value {
    server.client().get("/api/v1/inventory").await.expect(200).json()["items"].take()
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

/// Gives some repositories a quota of 1 KiB, and waits until it is in force.
async fn restrict(server: &Server, pattern: &str) {
    cli(server, &format!("quota set small {pattern} --bytes 1Ki"), "").unwrap();
    eventually("the quota has counted", async || !cli(server, "quota list", "").unwrap().contains("counting")).await;
}
