//! Measures the time from the start of a registry until it is ready, with many manifests in its index.
//!
//! A child process fills an index as fast as it accepts commands, and is killed while it writes. Then the real binary
//! starts on that volume: after this kill, after another one while it was idle, and after a clean stop. After each
//! start some of the acknowledged manifests are read.
//!
//! `MANIFESTS` sets their number (10,000, and 2,000 in a test run). With `READY_SECONDS` a slower start fails the run.
//!
//! `cargo bench -p roadstead --bench cold_restart` runs it. `cargo test --bench cold_restart` runs a short form that does not evaluate the
//! time.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod images;
#[path = "../tests/it/support/mod.rs"]
mod support;

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use images::{MANIFESTS_PER_REPOSITORY, manifest, name};
use support::server::{Options, Server};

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
    let index = images::open(directory).await;
    let next = Arc::new(AtomicU32::new(0));
    let mut running = tokio::task::JoinSet::new();
    for _ in 0..writers {
        let (index, next) = (index.clone(), next.clone());
        running.spawn(async move {
            loop {
                let repository = next.fetch_add(1, Ordering::Relaxed);
                images::fill(&index, repository).await;
                std::io::stdout().write_all(format!("{repository}\n").as_bytes()).unwrap();
            }
        });
    }
    running.join_next().await.unwrap().unwrap();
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
