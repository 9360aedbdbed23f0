//! A layer that is much larger than the memory limit can be pushed and pulled.

use std::convert::Infallible;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use futures::stream;
use roadstead_types::digest::Digest;

use crate::support::s3::Versitygw;
use crate::support::server::{Options, Server};

const MIB: u64 = 1 << 20;
const LAYER_BYTES: u64 = 1024 * MIB;
/// The default of `uploads.budget_bytes`, and the process itself.
const PEAK_MEMORY_LIMIT: u64 = 200 * MIB;
/// What the cache of a bucket may add: the default of `cache.memory_bytes`, and the chunks that wait for its disk.
const CACHE_MEMORY: u64 = (64 + 32) * MIB;

/// The MiB with this number. Each one is different, so that a mix-up is detected.
fn piece(number: u64) -> Bytes {
    let mut piece = vec![number as u8; MIB as usize];
    piece[..8].copy_from_slice(&number.to_le_bytes());
    piece.into()
}

fn digest() -> Digest {
    let mut hash = Context::new(&SHA256);
    (0..LAYER_BYTES / MIB).for_each(|number| hash.update(&piece(number)));
    format!("sha256:{}", hex::encode(hash.finish())).parse().unwrap()
}

/// The peak resident memory of the process.
fn peak(server: &Server) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() << 10
}

async fn push_and_pull(server: Server, store: &str, limit: u64) {
    let digest = tokio::task::spawn_blocking(digest).await.unwrap();
    let upload = server.client().start_upload("large").await;
    let pieces = stream::iter((0..LAYER_BYTES / MIB).map(|number| Ok::<_, Infallible>(piece(number))));
    let began = std::time::Instant::now();
    let put = server.client().request("PUT", &format!("{upload}?digest={digest}"));
    put.header("content-length", LAYER_BYTES.to_string())
        .body(reqwest::Body::wrap_stream(pieces))
        .send()
        .await
        .expect(201);
    let pushed = began.elapsed();
    let mut answer = reqwest::get(format!("{}/v2/large/blobs/{digest}", server.url())).await.unwrap();
    assert_eq!((answer.status().as_u16(), answer.content_length()), (200, Some(LAYER_BYTES)));
    let (mut length, mut hash) = (0, Context::new(&SHA256));
    while let Some(bytes) = answer.chunk().await.unwrap() {
        length += bytes.len() as u64;
        hash.update(&bytes);
    }
    assert_eq!((length, format!("sha256:{}", hex::encode(hash.finish()))), (LAYER_BYTES, digest.to_string()));
    let (peak, all) = (peak(&server) / MIB, began.elapsed());
    println!(
        "{store}: {LAYER_BYTES} bytes pushed in {pushed:.1?}, pushed and pulled in {all:.1?}, at most {peak} MiB resident"
    );
    assert!(peak < limit / MIB, "{peak} MiB were resident");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_layer_needs_little_memory_with_a_filesystem_store() {
    push_and_pull(Server::start().await, "directory", PEAK_MEMORY_LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs an S3 server: make test-system ONLY=faults"]
async fn a_large_layer_needs_little_memory_with_an_s3_store() {
    let bucket = Versitygw::start().await;
    let server = Server::with(Options { set: bucket.settings(), ..Options::default() }).await;
    push_and_pull(server, "versitygw", PEAK_MEMORY_LIMIT + CACHE_MEMORY).await;
}
