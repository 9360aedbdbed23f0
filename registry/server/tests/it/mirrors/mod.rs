//! Mirrors of a fake upstream.

mod blobs;
mod cluster;
mod definitions;
mod groups;
mod lists;
mod logins;
mod names;
mod network;
mod prefetch;
mod private_images;
mod refusals;
mod shares;
mod space;
mod tags;
mod unusual_upstreams;
mod withdrawn;

use bytes::Bytes;
use roadstead_api::mirrors::MirrorBody;
use roadstead_config::Config;
use roadstead_config::input::document;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::command::Command;
use roadstead_protocol::mirror::{ListMirrors, MAX_DEFINITIONS_AGE, MirrorManagedBy, MirrorUsage};
use roadstead_types::digest::Digest;

use crate::support::upstream::{FakeUpstream, FixedAnswer, TestImage};
use crate::support::wait::WAIT_TIMEOUT;
use crate::support::{Answer, Client, Registry};

const MIB: usize = 1 << 20;
/// The name of the repository `library/app` of the upstream.
const APP: &str = "docker.io/library/app";

/// Allows the fake upstream, and waits for it however busy the machine is. Nothing is prefetched, so that tests can count requests.
fn allow_loopback(config: &mut Config) {
    config.mirrors.private = vec!["127.0.0.1".into()];
    config.mirrors.check_seconds = WAIT_TIMEOUT.as_secs();
    config.mirrors.prefetch = false;
}

/// Defines a mirror by its YAML, and waits until that is in force.
async fn define(registry: &Registry, name: &str, yaml: &str) {
    let mirror = Box::new(document::read::<MirrorBody>(yaml).unwrap().parse(name).unwrap());
    let change = AccessChange::PutMirror { name: name.into(), mirror, managed_by: MirrorManagedBy::Administrator };
    registry.index.submit(None, Command::Access(Box::new(change))).await.unwrap();
    tokio::time::sleep(MAX_DEFINITIONS_AGE).await;
}

/// A registry that mirrors a new upstream as `docker.io`, with more lines of its definition.
async fn start(more: &str) -> (Registry, FakeUpstream) {
    start_with(more, |_| {}).await
}

async fn start_with(more: &str, change: impl FnOnce(&mut Config)) -> (Registry, FakeUpstream) {
    let upstream = FakeUpstream::start().await;
    let registry = Registry::with(|config| {
        allow_loopback(config);
        change(config);
    });
    let registry = registry.await;
    define(&registry, "docker.io", &format!("from: {}\n{more}", upstream.url())).await;
    (registry, upstream)
}

/// The settings of a process that mirrors the upstream as `docker.io`. The definition is a file in `directory`.
fn settings(directory: &std::path::Path, upstream: &FakeUpstream, more: &str) -> Vec<String> {
    let file = directory.join("mirrors.yaml");
    std::fs::write(&file, format!("mirrors:\n- {{name: docker.io, from: '{}', {more}}}", upstream.url())).unwrap();
    let check = format!("mirrors.check_seconds={}", WAIT_TIMEOUT.as_secs());
    vec![
        format!("mirrors.file={}", file.display()),
        "mirrors.private=127.0.0.1".into(),
        "mirrors.prefetch=false".into(),
        check,
    ]
}

fn manifest_path(repository: &str, reference: impl std::fmt::Display) -> String {
    format!("/v2/{repository}/manifests/{reference}")
}

fn blob_path(repository: &str, digest: Digest) -> String {
    format!("/v2/{repository}/blobs/{digest}")
}

/// The digest of a manifest in a successful response.
#[track_caller]
fn digest_in(answer: Answer) -> Digest {
    answer.expect(200).header("docker-content-digest").parse().unwrap()
}

/// Pulls an image completely, and compares it.
async fn pull(client: &Client, repository: &str, tag: &str, image: &TestImage) {
    let manifest = client.get(&manifest_path(repository, tag)).await.expect(200);
    assert_eq!(Digest::of(&manifest.body), image.digest);
    assert_eq!(client.get(&blob_path(repository, Digest::of(b"{}"))).await.expect(200).body, b"{}");
    assert!(client.get(&blob_path(repository, image.layer_digest)).await.expect(200).body == image.layer);
}

/// Reads at least `length` more bytes of a response.
async fn read_more(response: &mut reqwest::Response, into: &mut Vec<u8>, length: usize) {
    let wanted = into.len() + length;
    while into.len() < wanted {
        let chunk = tokio::time::timeout(WAIT_TIMEOUT, response.chunk()).await.expect("more bytes arrive");
        into.extend_from_slice(&chunk.unwrap().expect("the response goes on"));
    }
}

async fn is_stored(registry: &Registry, image: &TestImage) -> bool {
    let (repository, digest) = (APP.parse().unwrap(), image.layer_digest);
    let query = roadstead_protocol::query::GetBlob { repository, digest, linearizable: true, for_push: false };
    registry.index.query(query).await.unwrap().into_option().is_some()
}

fn small(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

async fn usage(registry: &Registry) -> MirrorUsage {
    registry.index.query(ListMirrors { now: registry.index.time() }).await.unwrap()[0].usage
}
