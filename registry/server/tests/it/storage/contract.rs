//! The contract of [`roadstead_store::Store`], tested with a local directory, mocks of S3 and Cloud Storage, versitygw and Azurite.

mod s3_services;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use http::Method;
use roadstead_store::filesystem::FilesystemStore;
use roadstead_store::upload_memory::UploadMemory;
use roadstead_store::{Store, StoreError};
use roadstead_types::object_key::ObjectKey;

use crate::support::assert_has;
use crate::support::bucket::{Access, Bucket, Cloud};
use crate::support::s3::{Fault, Versitygw};
use crate::support::wait::eventually;

const MIB: usize = 1 << 20;
pub const DAY_PREFIX: &str = "blobs/cluster/1/20260101/";

on_each_cloud!(
    a_bucket_keeps_the_contract_under_a_key_prefix,
    occasional_failures_cause_no_wrong_bytes_and_no_false_success,
    requests_to_an_unresponsive_store_time_out,
    a_completed_upload_succeeds_even_if_the_response_was_an_error,
    an_upload_without_an_object_fails_even_if_a_retry_reports_success,
    a_slow_completion_is_waited_for,
    a_lost_completion_is_repeated_only_while_the_store_answers,
    a_server_that_ignores_ranges_counts_as_unavailable,
    a_404_of_a_proxy_is_an_outage_and_not_a_missing_object,
    the_parts_of_an_object_are_sent_in_parallel
);

pub fn key(name: &str) -> ObjectKey {
    ObjectKey(format!("{DAY_PREFIX}{name}"))
}

pub fn content(length: usize) -> Bytes {
    crate::support::content(length).into()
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

/// Whether a request joins the parts of an object.
fn is_completion(method: &Method, query: &str) -> bool {
    (method == Method::POST && query.contains("uploadId")) || query.contains("comp=blocklist")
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
    // A list of sizes has the exact ones, also of an object in parts, and below the widest prefix.
    let sizes = store.list_sizes("blobs/").await.unwrap().map_ok(|object| (object.key, object.bytes as usize));
    let mut sizes: Vec<_> = sizes.try_collect().await.unwrap();
    sizes.sort();
    let next_day = ObjectKey("blobs/cluster/1/20260102/x".into());
    assert_eq!(sizes, [(key("one-part"), 5 * MIB), (key("parts"), 13 * MIB + 77), (key("small"), 100), (next_day, 1)]);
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
    let abort = async || store.abort_stale("blobs/cluster/1/", Duration::ZERO).await.unwrap();
    eventually("the upload is found", async || abort().await == 1).await;
    // A part that arrives late can create the upload again.
    eventually("no upload is left", async || abort().await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filesystem_store_keeps_the_contract() {
    let root = tempfile::tempdir().unwrap();
    check_contract(&FilesystemStore::open(root.path()).await.unwrap()).await;
}

async fn a_bucket_keeps_the_contract_under_a_key_prefix(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = Access { prefix: "some/prefix", ..server.access.clone() }.open().await;
    check_contract(store.as_ref()).await;
    if cloud == Cloud::Azure {
        assert_eq!(store.abort_stale(DAY_PREFIX, Duration::ZERO).await.unwrap(), 0);
    } else {
        check_abandoned_uploads(store.as_ref()).await;
    }
    assert!(server.keys().await.iter().all(|key| key.starts_with("some/prefix/blobs/")));
    assert_eq!(server.unfinished_uploads(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs an S3 server: make test-system ONLY=faults"]
async fn an_s3_store_keeps_the_contract_with_versitygw() {
    let server = Versitygw::start().await;
    let store = Access::s3(server.endpoint()).open().await;
    check_contract(store.as_ref()).await;
    check_abandoned_uploads(store.as_ref()).await;
}

async fn occasional_failures_cause_no_wrong_bytes_and_no_false_success(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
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
                server.keys().await.contains(&key.0),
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

async fn requests_to_an_unresponsive_store_time_out(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    server.inject_faults(|_, _| Some(Fault::Stall));
    let began = std::time::Instant::now();
    assert!(matches!(write(store.as_ref(), &key("a"), &content(10)).await, Err(StoreError::Unavailable { .. })));
    assert!(matches!(read(store.as_ref(), &key("a"), 0..1).await, Err(StoreError::Unavailable { .. })));
    assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
}

async fn a_completed_upload_succeeds_even_if_the_response_was_an_error(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    let content = content(11 * MIB);
    // On a retry, the server does not know the upload or its blocks any more.
    let mut fault = Some(Fault::ErrorAfterSuccess);
    server.inject_faults_by_query(move |method, query| fault.take_if(|_| is_completion(method, query)));
    write(store.as_ref(), &key("a"), &content).await.unwrap();
    assert!(read(store.as_ref(), &key("a"), 0..content.len() as u64).await.unwrap() == content);
}

async fn a_slow_completion_is_waited_for(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    let slow = Fault::Slow(Duration::from_secs(5));
    server.inject_faults_by_query(move |method, query| is_completion(method, query).then_some(slow));

    write(store.as_ref(), &key("a"), &content(6 * MIB)).await.unwrap();
}

async fn a_lost_completion_is_repeated_only_while_the_store_answers(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    let content = content(6 * MIB);

    for (name, afterwards) in [("a", None), ("b", Some(Fault::Refused(502, "BadGateway")))] {
        let mut is_lost = false;
        server.inject_faults_by_query(move |method, query| {
            if is_lost {
                return afterwards;
            }
            is_lost = is_completion(method, query);
            is_lost.then_some(Fault::Stall)
        });

        let key = key(name);
        let written = tokio::time::timeout(Duration::from_secs(35), write(store.as_ref(), &key, &content)).await;
        let written = written.expect("the write ends before the limit of a completion");
        assert_eq!(written.is_ok(), afterwards.is_none(), "{written:?}");
    }
}

/// versitygw responds like this if it crashed while it assembled the parts.
async fn an_upload_without_an_object_fails_even_if_a_retry_reports_success(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    let mut first = Some(Fault::Status(500));
    server.inject_faults_by_query(move |method, query| {
        is_completion(method, query).then(|| first.take().unwrap_or(Fault::FalseSuccess))
    });
    let written = write(store.as_ref(), &key("a"), &content(11 * MIB)).await;
    assert!(matches!(written, Err(StoreError::Unavailable { .. })), "{written:?}");
    assert_eq!(server.unfinished_uploads(), 0);
}

async fn a_server_that_ignores_ranges_counts_as_unavailable(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    let content = content(1000);
    write(store.as_ref(), &key("a"), &content).await.unwrap();
    server.inject_faults(|_, _| Some(Fault::RangeIgnored));
    assert!(matches!(read(store.as_ref(), &key("a"), 500..510).await, Err(StoreError::Unavailable { .. })));
    // Only the S3 store takes the beginning from the whole object.
    match read(store.as_ref(), &key("a"), 0..10).await {
        Ok(bytes) => assert!(bytes == content[..10]),
        Err(error) => assert!(cloud != Cloud::S3 && matches!(error, StoreError::Unavailable { .. }), "{error:?}"),
    }
}

async fn a_404_of_a_proxy_is_an_outage_and_not_a_missing_object(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    write(store.as_ref(), &key("a"), &content(10)).await.unwrap();
    for body in ["", "404 page not found", "<html><body>Not Found</body></html>", r#"{"message":"no route"}"#] {
        server.inject_faults(move |_, _| Some(Fault::NoRoute(body)));
        let mut errors = vec![
            read(store.as_ref(), &key("a"), 0..10).await.unwrap_err(),
            store.delete(&key("a")).await.unwrap_err(),
            write(store.as_ref(), &key("b"), &content(10)).await.unwrap_err(),
        ];
        if cloud != Cloud::Azure {
            errors.push(store.abort_stale(DAY_PREFIX, Duration::ZERO).await.unwrap_err());
        }
        for error in errors {
            assert!(matches!(error, StoreError::Unavailable { .. }), "{body}: {error:?}");
            let advice = if cloud == Cloud::S3 { "storage.s3.endpoint" } else { "check the endpoint" };
            assert_has(&format!("{:#}", anyhow::Error::from(error)), &[advice]);
        }
    }
}

async fn the_parts_of_an_object_are_sent_in_parallel(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open_with(1, UploadMemory::new(16 << 20)).await;
    let parts = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&parts);
    server.inject_faults_by_query(move |_, query| {
        let is_part = query.contains("partNumber") || query.contains("blockid");
        counted.fetch_add(is_part.into(), Ordering::Relaxed);
        is_part.then_some(Fault::Stall)
    });
    let (key, content) = (key("a"), content(11 * MIB));
    tokio::select! {
        result = write(store.as_ref(), &key, &content) => panic!("no second part was sent while the first stalled: {result:?}"),
        () = eventually("two parts are in transit", async || parts.load(Ordering::Relaxed) >= 2) => {}
    }
}
