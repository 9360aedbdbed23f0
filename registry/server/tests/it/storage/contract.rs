//! The contract of [`roadstead_store::Store`], tested with a local directory, a mock S3 server and versitygw.

mod s3_services;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use roadstead_store::filesystem::FilesystemStore;
use roadstead_store::s3::S3;
use roadstead_store::upload_memory::UploadMemory;
use roadstead_store::{Store, StoreError};
use roadstead_types::object_key::ObjectKey;

use crate::support::s3::{FakeS3, Fault, Versitygw};
use crate::support::wait::eventually;

const MIB: usize = 1 << 20;
pub const DAY_PREFIX: &str = "blobs/cluster/1/20260101/";

pub fn key(name: &str) -> ObjectKey {
    ObjectKey(format!("{DAY_PREFIX}{name}"))
}

pub fn content(length: usize) -> Bytes {
    crate::support::content(length).into()
}

pub async fn s3(endpoint: &str, prefix: &str) -> Arc<dyn Store> {
    let s3 = roadstead_config::S3 {
        bucket: "registry".into(),
        prefix: prefix.into(),
        endpoint: Some(endpoint.into()),
        path_style: true,
        access_key_id: Some("test".into()),
        secret_access_key: Some("testtest".into()),
        part_bytes: 5 << 20,
        attempt_seconds: 2,
        attempts: 2,
        ..roadstead_config::S3::default()
    };
    Arc::new(S3::open(&s3, &roadstead_config::Blobs::default(), UploadMemory::new(16 << 20)).await.unwrap())
}

pub async fn write(store: &dyn Store, key: &ObjectKey, content: &Bytes) -> Result<(), StoreError> {
    let mut writer = store.create(key).await?;
    for at in (0..content.len()).step_by(MIB) {
        writer.write(content.slice(at..content.len().min(at + MIB))).await?;
    }
    writer.finish().await
}

pub async fn read(store: &dyn Store, key: &ObjectKey, range: std::ops::Range<u64>) -> Result<Vec<u8>, StoreError> {
    let pieces: Vec<Bytes> = store.read(key, range).await?.try_collect().await?;
    assert!(pieces.iter().all(|piece| piece.len() <= MIB), "a buffer is larger than 1 MiB");
    Ok(pieces.concat())
}

async fn list(store: &dyn Store, prefix: &str) -> Vec<ObjectKey> {
    let mut keys: Vec<_> = store.list(prefix).await.unwrap().try_collect().await.unwrap();
    keys.sort();
    keys
}

/// Checks the contract for complete objects.
pub async fn check_contract(store: &dyn Store) {
    // A small object, one of exactly one part, and one whose last part is shorter than the others.
    for (name, length) in [("small", 100), ("one-part", 5 * MIB), ("parts", 13 * MIB + 77)] {
        let content = content(length);
        write(store, &key(name), &content).await.unwrap();
        assert!(read(store, &key(name), 0..length as u64).await.unwrap() == content, "{name}");
        let middle = length / 2;
        for (from, to) in [(0, 1), (middle - 1, middle + 1), (length - 1, length), (length, length)] {
            let part = read(store, &key(name), from as u64..to as u64).await.unwrap();
            assert!(part == content[from..to], "{name} {from}..{to}");
        }
    }
    // A range that crosses the boundary of two parts.
    let border = 5 * MIB as u64;
    let over = read(store, &key("parts"), border - 10..border + 10).await.unwrap();
    assert_eq!(over, content(13 * MIB)[5 * MIB - 10..5 * MIB + 10]);
    // A range beyond the end is an error, never a short read.
    assert!(matches!(read(store, &key("small"), 50..200).await, Err(StoreError::Truncated { .. })));
    assert!(matches!(read(store, &key("small"), 150..200).await, Err(StoreError::Truncated { .. })));
    assert!(matches!(read(store, &key("none"), 0..1).await, Err(StoreError::NotFound { .. })));
    // An aborted object, small or large, does not exist.
    for (name, length) in [("given-up", 10), ("given-up-large", 7 * MIB)] {
        let mut writer = store.create(&key(name)).await.unwrap();
        writer.write(content(length)).await.unwrap();
        writer.abort().await;
        assert!(matches!(read(store, &key(name), 0..1).await, Err(StoreError::NotFound { .. })), "{name}");
    }
    // A list has all objects with the prefix, and no others.
    write(store, &ObjectKey("blobs/cluster/1/20260102/x".into()), &content(1)).await.unwrap();
    assert_eq!(list(store, DAY_PREFIX).await, [key("one-part"), key("parts"), key("small")]);
    assert_eq!(list(store, "blobs/cluster/1/").await.len(), 4);
    assert_eq!(list(store, "blobs/cluster/2/").await, []);
    // Deletion is idempotent.
    store.delete(&key("small")).await.unwrap();
    store.delete(&key("small")).await.unwrap();
    assert!(matches!(read(store, &key("small"), 0..1).await, Err(StoreError::NotFound { .. })));
    assert_eq!(list(store, DAY_PREFIX).await.len(), 2);
}

/// Checks that abandoned uploads are found by their age. A filesystem store detects them by a lock, and has its own
/// tests for that.
async fn check_abandoned_uploads(store: &dyn Store) {
    let mut writer = store.create(&key("left")).await.unwrap();
    writer.write(content(7 * MIB)).await.unwrap();
    std::mem::forget(writer);
    assert_eq!(store.abort_stale("blobs/cluster/1/", Duration::ZERO).await.unwrap(), 1);
    // A part that arrives late can create the upload again.
    eventually("no upload is left", async || store.abort_stale("blobs/cluster/1/", Duration::ZERO).await.unwrap() == 0)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filesystem_store_keeps_the_contract() {
    let root = tempfile::tempdir().unwrap();
    check_contract(&FilesystemStore::open(root.path()).await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_s3_store_keeps_the_contract_under_a_key_prefix() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "some/prefix").await;
    check_contract(store.as_ref()).await;
    check_abandoned_uploads(store.as_ref()).await;
    assert!(server.keys().iter().all(|key| key.starts_with("some/prefix/blobs/")));
    assert_eq!(server.unfinished_uploads(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs an S3 server: make test-system ONLY=faults"]
async fn an_s3_store_keeps_the_contract_with_versitygw() {
    let server = Versitygw::start().await;
    let store = s3(server.endpoint(), "").await;
    check_contract(store.as_ref()).await;
    check_abandoned_uploads(store.as_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn occasional_failures_cause_no_wrong_bytes_and_no_false_success() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    let content = content(11 * MIB);
    let mut number = 0_u64;
    server.inject_faults(move |_, _| {
        number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        match (number >> 33) % 20 {
            0 => Some(Fault::Status(503)),
            1 => Some(Fault::Status(500)),
            2 => Some(Fault::ErrorAfterSuccess),
            3 | 4 => Some(Fault::Truncated),
            _ => None,
        }
    });
    let (mut written, mut complete) = (0, 0);
    for number in 0..40 {
        let key = key(&number.to_string());
        if write(store.as_ref(), &key, &content).await.is_ok() {
            written += 1;
            assert!(
                server.keys().contains(&key.0),
                "the write of {key} was acknowledged, but the object does not exist"
            );
            match read(store.as_ref(), &key, 0..content.len() as u64).await {
                Ok(bytes) => {
                    assert!(bytes == content, "wrong bytes");
                    complete += 1;
                }
                Err(StoreError::Unavailable { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }
    println!("{written} of 40 objects written, {complete} read completely, {} requests", server.requests());
    assert!(written >= 20 && complete >= 15, "retries do not help: {written} written, {complete} read");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_to_an_unresponsive_store_time_out() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    server.inject_faults(|_, _| Some(Fault::Stall));
    let began = std::time::Instant::now();
    assert!(matches!(write(store.as_ref(), &key("a"), &content(10)).await, Err(StoreError::Unavailable { .. })));
    assert!(matches!(read(store.as_ref(), &key("a"), 0..1).await, Err(StoreError::Unavailable { .. })));
    assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_completed_upload_succeeds_even_if_the_response_was_an_error() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    let content = content(11 * MIB);
    // The first POST starts the upload and the second one completes it. On a retry, the server does not know the upload
    // any more.
    let mut posts = 0;
    server.inject_faults(move |method, _| {
        posts += u32::from(method == "POST");
        (method == "POST" && posts == 2).then_some(Fault::ErrorAfterSuccess)
    });
    write(store.as_ref(), &key("a"), &content).await.unwrap();
    assert!(read(store.as_ref(), &key("a"), 0..content.len() as u64).await.unwrap() == content);
}

/// versitygw responds like this if it crashed while it assembled the parts.
#[tokio::test(flavor = "multi_thread")]
async fn an_upload_without_an_object_fails_even_if_a_retry_reports_success() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    let mut posts = 0;
    server.inject_faults(move |method, _| {
        posts += u32::from(method == "POST");
        match (method.as_str(), posts) {
            ("POST", 2) => Some(Fault::Status(500)),
            ("POST", 3..) => Some(Fault::FalseSuccess),
            _ => None,
        }
    });
    let written = write(store.as_ref(), &key("a"), &content(11 * MIB)).await;
    assert!(matches!(written, Err(StoreError::Unavailable { .. })), "{written:?}");
    assert_eq!(server.unfinished_uploads(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_in_a_response_with_status_200_is_a_failure() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    server.inject_faults(|_, _| Some(Fault::ErrorWithStatus200));
    let written = write(store.as_ref(), &key("a"), &content(11 * MIB)).await;
    assert!(matches!(written, Err(StoreError::Unavailable { .. })), "{written:?}");
    assert!(server.keys().is_empty());
    assert_eq!(server.unfinished_uploads(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_ignores_ranges_counts_as_unavailable() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    let content = content(1000);
    write(store.as_ref(), &key("a"), &content).await.unwrap();
    server.inject_faults(|_, _| Some(Fault::RangeIgnored));
    assert!(matches!(read(store.as_ref(), &key("a"), 500..510).await, Err(StoreError::Unavailable { .. })));
    assert!(read(store.as_ref(), &key("a"), 0..10).await.unwrap() == content[..10]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_a_list_of_unfinished_uploads_is_tolerated() {
    let server = FakeS3::start().await;
    let store = s3(server.endpoint(), "").await;
    server.inject_faults(|_, _| Some(Fault::Status(501)));
    assert_eq!(store.abort_stale(DAY_PREFIX, Duration::ZERO).await.unwrap(), 0);
    server.inject_faults(|_, _| Some(Fault::Status(503)));
    assert!(matches!(store.abort_stale(DAY_PREFIX, Duration::ZERO).await, Err(StoreError::Unavailable { .. })));
}
