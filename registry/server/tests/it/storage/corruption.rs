//! Corruption on disk and in transit. No client gets a complete response with a wrong byte, and a push of the same blob
//! replaces the damaged data.

use std::path::PathBuf;

use futures::TryStreamExt;
use roadstead_store::Store;
use roadstead_store::filesystem::FilesystemStore;
use roadstead_types::digest::Digest;
use roadstead_types::object_key::ObjectKey;

use crate::support::bucket::{Bucket, Cloud};
use crate::support::s3::Fault;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

const MIB: usize = 1 << 20;

fn content(seed: u64) -> Vec<u8> {
    crate::support::noise(seed, 3 * MIB + 11)
}

/// The whole blob, and ranges in the first chunk, across a boundary, in the last chunk, and over several chunks.
const RANGES: [Option<(usize, usize)>; 5] =
    [None, Some((0, 9)), Some((2 * MIB - 5, 2 * MIB + 5)), Some((3 * MIB, 3 * MIB + 10)), Some((MIB, 3 * MIB))];

/// Requests a range, or the whole blob. Returns whether the response is complete, in which case its bytes must be right.
async fn is_served(server: &Server, digest: &Digest, content: &[u8], range: Option<(usize, usize)>) -> bool {
    let request = server.client().request("GET", &format!("/v2/a/blobs/{digest}"));
    let (request, status, expected) = match range {
        None => (request, 200, content),
        Some((from, last)) => (request.header("range", format!("bytes={from}-{last}")), 206, &content[from..=last]),
    };
    match request.try_send().await {
        Ok(answer) if answer.status.is_success() => {
            assert_eq!(answer.status.as_u16(), status, "{range:?}");
            assert!(answer.body == expected, "wrong bytes for {range:?}");
            true
        }
        Ok(answer) => {
            assert!(answer.status.is_server_error() || answer.status == 404, "{range:?} got {answer:?}");
            false
        }
        Err(_) => false, // the connection was aborted before the response was complete
    }
}

/// Requests the whole blob and some ranges, and checks each complete response. Returns the number of other responses.
async fn check_responses(server: &Server, digest: &Digest, content: &[u8]) -> usize {
    let mut refused = 0;
    for range in RANGES {
        refused += usize::from(!is_served(server, digest, content, range).await);
    }
    refused
}

async fn push_and_check(server: &Server, digest: &Digest, content: &[u8]) {
    let path = format!("/v2/a/blobs/{digest}");
    eventually("the damaged blob is reported as missing", async || {
        let _ = server.client().request("GET", &path).try_send().await;
        server.client().head(&path).await.status == 404
    })
    .await;
    server.client().push_blob("a", content).await;
    assert_eq!(check_responses(server, digest, content).await, 0);
}

/// Pushes a blob. Returns its digest and its file in the store.
async fn push_and_find_file(server: &Server, content: &[u8]) -> (Digest, PathBuf) {
    let digest = server.client().push_blob("a", content).await;
    assert_eq!(check_responses(server, &digest, content).await, 0);
    let store = FilesystemStore::open(server.data()).await.unwrap();
    let keys: Vec<ObjectKey> = store.list("blobs/").await.unwrap().try_collect().await.unwrap();
    let mut files = keys.iter().map(|key| server.data().join(&key.0));
    let file = files.find(|file| std::fs::read(file).unwrap() == content).expect("a blob is stored in one object");
    (digest, file)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_byte_flipped_on_disk_is_never_served() {
    let server = Server::start().await;
    for (seed, at) in [(1, 0), (2, 2 * MIB), (3, 3 * MIB + 10)] {
        let content = content(seed);
        let (digest, file) = push_and_find_file(&server, &content).await;
        let mut bytes = content.clone();
        bytes[at] ^= 0x10;
        std::fs::write(&file, bytes).unwrap();
        assert!(check_responses(&server, &digest, &content).await >= 2, "the flipped byte at {at} was not detected");
        push_and_check(&server, &digest, &content).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_file_is_never_served() {
    let server = Server::start().await;
    let content = content(4);
    let (digest, file) = push_and_find_file(&server, &content).await;
    std::fs::write(file, &content[..2 * MIB]).unwrap();
    assert!(check_responses(&server, &digest, &content).await >= 2, "the missing bytes were not detected");
    push_and_check(&server, &digest, &content).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_file_is_detected_and_replaced_by_a_push() {
    let server = Server::start().await;
    let content = content(6);
    let (digest, file) = push_and_find_file(&server, &content).await;
    std::fs::remove_file(file).unwrap();
    assert_eq!(check_responses(&server, &digest, &content).await, RANGES.len(), "a deleted file was served");
    push_and_check(&server, &digest, &content).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unmounted_store_marks_no_blob_as_missing() {
    let server = Server::start().await;
    let content = content(7);
    let (digest, _) = push_and_find_file(&server, &content).await;
    let (blobs, unmounted) = (server.data().join("blobs"), server.data().join("unmounted"));
    let (owner, no_owner) = (server.data().join("OWNER"), server.data().join("NO-OWNER"));
    std::fs::rename(&blobs, &unmounted).unwrap();
    std::fs::rename(&owner, &no_owner).unwrap();
    assert_eq!(check_responses(&server, &digest, &content).await, RANGES.len());
    std::fs::rename(&no_owner, &owner).unwrap();
    std::fs::rename(&unmounted, &blobs).unwrap();
    server.client().head(&format!("/v2/a/blobs/{digest}")).await.expect(200);
    assert_eq!(check_responses(&server, &digest, &content).await, 0);
}

on_each_cloud!(a_byte_flipped_in_transit_from_a_bucket_is_never_served);

async fn a_byte_flipped_in_transit_from_a_bucket_is_never_served(cloud: Cloud) {
    let bucket = Bucket::start(cloud).await;
    let server = Server::with(Options { set: bucket.access.settings(), ..Options::default() }).await;
    // A blob for each range, since a download may get intact chunks from an earlier one whose requests still run.
    for (seed, range) in (10..).zip(RANGES) {
        let content = content(seed);
        let digest = server.client().push_blob("a", &content).await;
        bucket.inject_faults(|method, key| (method == "GET" && key.starts_with("blobs/")).then_some(Fault::Flipped));
        assert!(!is_served(&server, &digest, &content, range).await, "a flipped byte in {range:?} was not detected");
        bucket.stop_faults();
        check_responses(&server, &digest, &content).await;
        // The stored object is intact, so the blob needs no push.
        let path = format!("/v2/a/blobs/{digest}");
        eventually("the blob is confirmed again", async || server.client().head(&path).await.status == 200).await;
        assert!(is_served(&server, &digest, &content, range).await);
    }
}
