//! The cache in front of a bucket, with its default settings.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::join_all;
use http::Method;
use serde_json::Value;

use crate::support::cli::admin;
use crate::support::cluster::Cluster;
use crate::support::s3::{FakeS3, Fault, cached_settings, short_store_timeouts};
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::support::{Answer, Client};
use roadstead_types::digest::Digest;

const MIB: usize = 1 << 20;

/// Text that differs for each name, and in each chunk.
fn layer(name: &str, mebibytes: usize) -> String {
    let mut text = format!("the layer {name:>8}\n").repeat(mebibytes * MIB / 19 + 1);
    text.truncate(mebibytes * MIB);
    text
}

fn settings(store: &FakeS3, more: &[&str]) -> Vec<String> {
    [cached_settings(store.endpoint()), short_store_timeouts(), more.iter().map(ToString::to_string).collect()].concat()
}

fn cluster(store: &FakeS3, more: &[&str]) -> Cluster {
    Cluster::up(1, 2, &settings(store, more).iter().map(String::as_str).collect::<Vec<_>>())
}

async fn get(client: &Client, content: &str) -> Answer {
    client.get(&format!("/v2/app/blobs/{}", Digest::of(content.as_bytes()))).await
}

async fn pull(client: &Client, content: &str) {
    assert!(get(client, content).await.expect(200).body == content.as_bytes());
}

fn files(data: &Path) -> Vec<PathBuf> {
    fs::read_dir(data.join("cache/chunks")).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

async fn wait_for_mebibytes(data: &Path, mebibytes: usize) {
    let bytes = || files(data).iter().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum::<u64>();
    eventually(format!("the cache has {mebibytes} MiB"), async || bytes() == (mebibytes * MIB) as u64).await;
}

/// Counts the requests for the content of blobs from now on.
fn count_reads(store: &FakeS3) -> Arc<AtomicU64> {
    let reads = Arc::<AtomicU64>::default();
    let counted = Arc::clone(&reads);
    store.inject_faults(move |method, key| {
        counted.fetch_add((method == Method::GET && key.starts_with("blobs/")).into(), Ordering::Relaxed);
        None
    });
    reads
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn each_process_reads_a_layer_once_and_serves_it_while_the_bucket_is_down() {
    let store = FakeS3::start().await;
    let cluster = cluster(&store, &["blobs.scrub_days=0"]);
    let (clients, content, cold) = (cluster.clients(), layer("shared", 6), layer("cold", 1));
    clients[0].push_image("app", "v1", &content).await;
    clients[0].push_blob("app", cold.as_bytes()).await;
    let reads = count_reads(&store);
    pull(&clients[0], &content).await;
    assert_eq!(reads.load(Ordering::Relaxed), 0, "the push has filled this cache");
    join_all((0..9).map(|_| pull(&clients[1], &content))).await;

    let cache = || serde_json::from_str::<Value>(&cluster.administer(&["status", "--json"])).unwrap()["cache"].clone();
    eventually("both processes have reported", async || cache()["sentBytes"] == 60 * MIB).await;
    // More only if a slow request was repeated.
    let fetched = cache()["fetchedBytes"].as_u64().unwrap() as usize;
    assert!((6 * MIB..12 * MIB).contains(&fetched), "{fetched}");
    assert!(cluster.administer(&["status"]).contains(&format!("{} % hits", cache()["hitPercent"])));

    store.inject_faults(|_, _| Some(Fault::Status(503)));
    join_all(clients.iter().map(|client| pull(client, &content))).await;
    assert_ne!(get(&clients[1], &cold).await.expect(503).header("retry-after"), "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn the_index_decides_about_cached_layers_and_a_permanent_deletion_purges_every_process() {
    let store = FakeS3::start().await;
    let cluster = cluster(&store, &["access.anonymous=nothing", "reclaim.interval_seconds=1"]);
    let token = cluster.administer(&["robot", "create", "ci", "--allow", "**=push"]);
    let robots: Vec<_> = cluster.clients().iter().map(|client| client.as_user("ci", token.trim())).collect();
    let (secret, kept, restorable) = (layer("secret", 3), layer("kept", 2), layer("undone", 1));
    for (tag, content) in [("secret", &secret), ("kept", &kept), ("restorable", &restorable)] {
        robots[0].push_image("app", tag, content).await;
        pull(&robots[1], content).await;
    }
    let directories: Vec<_> = cluster.registries.iter().map(|name| cluster.data(name)).collect();
    join_all(directories.iter().map(|data| wait_for_mebibytes(data, 6))).await;
    robots[1].get(&format!("/v2/other/blobs/{}", Digest::of(kept.as_bytes()))).await.expect(404);

    // One process misses the deletion.
    cluster.kill("registry-2");
    cluster.administer(&["image", "delete", "app:restorable"]);
    cluster.administer(&["image", "delete", "app:secret", "--now", "--yes"]);
    cluster.start("registry-2");
    join_all(directories.iter().map(|data| wait_for_mebibytes(data, 3))).await;
    get(&robots[0], &secret).await.expect(404);

    pull(&robots[0], &kept).await;
    cluster.administer(&["robot", "delete", "ci"]);
    get(&robots[0], &kept).await.expect(401);
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_files_a_lost_directory_and_kills_fail_no_pull() {
    let store = FakeS3::start().await;
    let mut server =
        Server::with(Options { set: settings(&store, &["cache.memory_bytes=0"]), ..Options::default() }).await;
    let content = layer("a", 12);
    server.client().push_image("app", "v1", &content).await;
    wait_for_mebibytes(server.data(), 12).await;
    for file in files(server.data()) {
        let mut bytes = fs::read(&file).unwrap();
        bytes[MIB / 2] ^= 1;
        fs::write(file, bytes).unwrap();
    }
    pull(server.client(), &content).await;
    assert_eq!(server.metric("roadstead_cache_damaged_chunks_total").await, Some(12.0));
    assert_eq!(server.metric("roadstead_damaged_reads_total").await, Some(0.0), "the blob itself is intact");

    for _ in 0..3 {
        server.kill();
        fs::remove_dir_all(server.data().join("cache")).unwrap();
        server.restart().await;
        let (client, data) = (server.client().clone(), server.data().to_owned());
        tokio::select! {
            () = pull(&client, &content) => {}
            () = async { while files(&data).is_empty() { tokio::task::yield_now().await; } } => {}
        }
        server.kill();
        server.restart().await;
        pull(server.client(), &content).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "mounts a volume: make test-system ONLY=faults"]
async fn the_cache_leaves_the_index_its_space_and_gives_way_on_a_full_volume() {
    let store = FakeS3::start().await;
    let set = settings(&store, &["cache.memory_bytes=0", "server.min_free_bytes=16MiB"]);
    let server = Server::with(Options { set, ..Options::default() }.on_a_volume(96)).await;
    let (data, content) = (server.inside(server.data()), layer("a", 40));
    server.client().push_image("app", "v1", &content).await;
    pull(server.client(), &content).await;
    let free = || roadstead_store::disk_space::free_bytes(&data).unwrap() as usize;
    assert!(files(&data).len() > 8 && free() > 60 * MIB, "{} files, {} bytes free", files(&data).len(), free());

    drop(fs::write(data.join("filler"), vec![1; free()]));
    pull(server.client(), &content).await;
    eventually("the cache has shrunk", async || files(&data).len() <= 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scrub_reads_the_bucket_although_the_cache_has_the_layer() {
    let store = FakeS3::start().await;
    let set = settings(&store, &["blobs.scrub_days=0"]);
    let mut server = Server::with(Options { set: set.clone(), ..Options::default() }).await;
    let content = layer("a", 2);
    server.client().push_image("app", "v1", &content).await;
    wait_for_mebibytes(server.data(), 2).await;
    store.corrupt_one(store.keys().iter().find(|key| key.starts_with("blobs/")).unwrap());
    pull(server.client(), &content).await;
    server.terminate().await;
    let scrub: Vec<_> = set.iter().flat_map(|setting| ["--set", setting]).collect();
    let output = tokio::task::block_in_place(|| admin(&server, &[&["scrub"], &scrub[..]].concat(), b""));
    assert!(output.text.contains(&format!("damaged: {}", Digest::of(content.as_bytes()))), "{}", output.text);
}
