//! Measures the time from the start of a registry until it is ready, with many manifests in its index.
//!
//! A child process fills an index as fast as it accepts commands, and is killed while it writes. Then the real binary
//! starts on that volume: after this kill, after another one while it was idle, and after a clean stop. After each
//! start some of the acknowledged manifests are read.
//!
//! `MANIFESTS` sets their number (10,000, and 2,000 in a test run). With `READY_SECONDS` a slower start fails the run.
//!
//! `cargo bench -p roadstead --bench cold_restart` runs it. `cargo test` runs a short form that does not evaluate the
//! time.

#![allow(clippy::unwrap_used, clippy::expect_used)]

#[path = "../tests/it/support/mod.rs"]
mod support;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use bytes::Bytes;
use roadstead_index::Index;
use roadstead_index::client::IndexOptions;
use roadstead_index::metrics::IndexMetrics;
use roadstead_protocol::command::{Command, CommitBlob, ManifestPart, PutManifest};
use roadstead_store::filesystem::FilesystemStore;
use roadstead_types::checksum::Checksums;
use roadstead_types::digest::Digest;
use roadstead_types::segment::{Segment, SegmentLocation};
use serde_json::json;
use support::server::{Options, Server};
use support::{OCI_IMAGE, descriptor};

/// The number of manifests in a repository.
const MANIFESTS_PER_REPOSITORY: u32 = 100;
/// The maximum number of repositories that are filled in parallel.
const MAX_WRITERS: u32 = 128;
/// The environment variable that tells the child process where to write.
const FILL_DIRECTORY_VARIABLE: &str = "COLD_RESTART_FILL";
/// The number of manifests that are read after each start.
const MANIFESTS_TO_READ: usize = 200;

#[tokio::main]
async fn main() {
    let usual = if std::env::args().any(|argument| argument == "--bench") { 10_000 } else { 2000 };
    let manifests: u32 = std::env::var("MANIFESTS").map_or(usual, |text| text.parse().unwrap());
    if let Some(directory) = std::env::var_os(FILL_DIRECTORY_VARIABLE) {
        // So few writers that most of the written manifests are in the repositories that the parent waits for.
        return fill(Path::new(&directory), (manifests / MANIFESTS_PER_REPOSITORY / 4).clamp(1, MAX_WRITERS)).await;
    }
    // `cargo test` was asked for other tests.
    let filters: Vec<_> = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    if !filters.is_empty() && !filters.iter().any(|name| "cold_restart".contains(name.as_str())) {
        return;
    }
    let limit: Option<f64> = std::env::var("READY_SECONDS").ok().map(|text| text.parse().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let began = Instant::now();
    let full = filled(&directory.path().join("index"), manifests / MANIFESTS_PER_REPOSITORY);
    println!("{} manifests in {:.0?}", full.len() as u32 * MANIFESTS_PER_REPOSITORY, began.elapsed());

    let mut slowest = 0_f64;
    let mut started = |what: &str, began: Instant, server: &Server| {
        let seconds = began.elapsed().as_secs_f64();
        slowest = slowest.max(seconds);
        let memory = server.resident_bytes();
        println!(
            "{what}: ready in {seconds:.2} s, {} MiB resident, {} bytes a manifest",
            memory >> 20,
            memory / u64::from(manifests)
        );
    };
    let began = Instant::now();
    let mut server = Server::with(Options { data: Some(directory.path().to_owned()), ..Options::default() }).await;
    started("after a kill while it wrote", began, &server);
    read_back(&server, &full).await;
    server.kill();
    let began = Instant::now();
    server.restart().await;
    started("after a kill while it did nothing", began, &server);
    read_back(&server, &full).await;
    assert!(server.terminate().await.success());
    let began = Instant::now();
    server.restart().await;
    started("after a clean stop", began, &server);
    read_back(&server, &full).await;

    let failed = u8::from(limit.is_some_and(|limit| slowest > limit));
    println!("cold restart: {} passed, {failed} failed", 1 - failed);
    // Exit without dropping anything: a million manifests take more than a gigabyte.
    drop(server);
    drop(directory);
    std::process::exit(i32::from(failed));
}

/// Fills an index in a child process, and kills it when this many repositories are full. Returns those.
fn filled(directory: &Path, repositories: u32) -> Vec<u32> {
    let mut child = Process::new(std::env::current_exe().unwrap())
        .env(FILL_DIRECTORY_VARIABLE, directory)
        .env("MANIFESTS", (repositories * MANIFESTS_PER_REPOSITORY).to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let full = lines.take(repositories as usize).map(|line| line.unwrap().parse().unwrap()).collect();
    println!(
        "{} KiB read for a manifest",
        bytes_read(child.id()) / 1024 / u64::from(repositories * MANIFESTS_PER_REPOSITORY)
    );
    child.kill().unwrap();
    child.wait().unwrap();
    full
}

/// The number of bytes that a process has read, including reads from the page cache (proc_pid_io(5)).
fn bytes_read(process: u32) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/io")).unwrap();
    text.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

/// Fills repository after repository until it is killed, and prints the number of each full one.
async fn fill(directory: &Path, writers: u32) {
    let options = IndexOptions { directory: directory.to_owned(), min_free_bytes: 0 };
    let metrics = IndexMetrics::register(&prometheus::Registry::new()).unwrap();
    let index = Index::open(&options, metrics).await.unwrap();
    // The pushed content is small enough for the index, but a registry also needs a store.
    let store = FilesystemStore::open(directory.parent().unwrap()).await.unwrap();
    roadstead::reclaim::claim_store(&store, index.cluster()).await.unwrap();
    let next = Arc::new(AtomicU32::new(0));
    let mut running = tokio::task::JoinSet::new();
    for _ in 0..writers {
        let (index, next) = (index.clone(), next.clone());
        running.spawn(async move {
            loop {
                let repository = next.fetch_add(1, Ordering::Relaxed);
                index.submit(None, commit(repository, &base(repository))).await.unwrap();
                for number in repository * MANIFESTS_PER_REPOSITORY..(repository + 1) * MANIFESTS_PER_REPOSITORY {
                    index.submit(None, commit(repository, &layer(number))).await.unwrap();
                    index.submit(None, put(number)).await.unwrap();
                }
                std::io::stdout().write_all(format!("{repository}\n").as_bytes()).unwrap();
            }
        });
    }
    running.join_next().await.unwrap().unwrap();
}

fn name(repository: u32) -> String {
    format!("team-{}/service-{repository}", repository % 100)
}

/// The layer that all images of a repository share.
fn base(repository: u32) -> Bytes {
    Bytes::from(format!("base of {repository}"))
}

fn layer(number: u32) -> Bytes {
    Bytes::from(format!("layer of {number}"))
}

/// The manifest of an image with two layers, of about the usual length.
fn manifest(number: u32) -> Bytes {
    let (base, layer) = (base(number / MANIFESTS_PER_REPOSITORY), layer(number));
    let gzip = "application/vnd.oci.image.layer.v1.tar+gzip";
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": OCI_IMAGE,
        "config": descriptor("application/vnd.oci.image.config.v1+json", &base),
        "layers": [descriptor(gzip, &base), descriptor(gzip, &layer)],
        "annotations": {
            "org.opencontainers.image.created": "2026-11-23T12:00:00Z",
            "org.opencontainers.image.revision": Digest::of(&layer).to_string(),
            "org.opencontainers.image.source": format!("https://git.example.com/{}", name(number / MANIFESTS_PER_REPOSITORY)),
        },
    });
    Bytes::from(serde_json::to_vec(&manifest).unwrap())
}

fn commit(repository: u32, content: &Bytes) -> Command {
    let length = content.len() as u64;
    let segment = Segment { length, place: SegmentLocation::Inline(content.clone()), sums: Checksums::of(content) };
    Command::CommitBlob(CommitBlob {
        repository: name(repository).parse().unwrap(),
        digest: Digest::of(content),
        size: length,
        upload: None,
        segment: Some(segment),
    })
}

fn put(number: u32) -> Command {
    let repository = number / MANIFESTS_PER_REPOSITORY;
    let bytes = manifest(number);
    let part = |content: Bytes| ManifestPart { digest: Digest::of(&content), size: content.len() as u64 };
    Command::PutManifest(Box::new(PutManifest {
        repository: name(repository).parse().unwrap(),
        digest: Digest::of(&bytes),
        media_type: OCI_IMAGE.into(),
        bytes,
        artifact_type: None,
        subject: None,
        annotations: BTreeMap::new(),
        blobs: vec![part(base(repository)), part(layer(number))],
        foreign: Vec::new(),
        children: Vec::new(),
        tags: vec![format!("v{number}").parse().unwrap()],
        condition: None,
        sparse: false,
    }))
}

/// Reads images of the full repositories by tag, spread over all of them.
async fn read_back(server: &Server, full: &[u32]) {
    for turn in 0..MANIFESTS_TO_READ {
        let repository = full[turn * full.len() / MANIFESTS_TO_READ];
        let number = repository * MANIFESTS_PER_REPOSITORY + turn as u32 % MANIFESTS_PER_REPOSITORY;
        let answer = server.client().get(&format!("/v2/{}/manifests/v{number}", name(repository))).await.expect(200);
        assert_eq!(answer.body, manifest(number), "v{number} has other content");
    }
}
