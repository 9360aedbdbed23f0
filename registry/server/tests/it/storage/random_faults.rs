//! An object storage with random faults under many concurrent writers and readers. No wrong byte is returned, every
//! acknowledged object exists, and the number of retries is limited.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use roadstead_store::upload_memory::UploadMemory;
use roadstead_store::{Store, StoreError, blob_reader};
use roadstead_types::checksum::Checksums;
use roadstead_types::object_key::ObjectKey;
use roadstead_types::segment::{Segment, SegmentLocation};

use crate::support::bucket::{Bucket, Cloud};
use crate::support::s3::Fault;

const MIB: usize = 1 << 20;
const STORE_ATTEMPTS: u32 = 3;
/// A worker deletes older objects, since the long form writes more than fits into memory.
const OBJECTS_PER_WORKER: usize = 50;

/// A deterministic random number generator.
struct RandomNumbers(u64);

impl RandomNumbers {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) % limit as u64) as usize
    }
}

#[derive(Default)]
struct Counts {
    operations: AtomicU64,
    stored: AtomicU64,
    read: AtomicU64,
    failed_reads: AtomicU64,
}

fn add(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Faults for about one in twenty requests.
fn faults(seed: u64) -> impl FnMut(&http::Method, &str) -> Option<Fault> {
    let mut numbers = RandomNumbers(seed);
    move |_, _| match numbers.below(1000) {
        0..10 => Some(Fault::Status(503)),
        10..18 => Some(Fault::Status(500)),
        18..20 => Some(Fault::Status(409)),
        20..28 => Some(Fault::ErrorAfterSuccess),
        28..38 => Some(Fault::Truncated),
        38..48 => Some(Fault::Flipped),
        48..49 => Some(Fault::RangeIgnored),
        49..50 => Some(Fault::ErrorWithStatus200),
        50..51 => Some(Fault::Stall),
        _ => None,
    }
}

async fn write(store: &dyn Store, key: &ObjectKey, content: &Bytes) -> Result<(), StoreError> {
    let mut writer = store.create(key).await?;
    for at in (0..content.len()).step_by(MIB) {
        writer.write(content.slice(at..content.len().min(at + MIB))).await?;
    }
    writer.finish().await
}

async fn read(store: &Arc<dyn Store>, segment: &Segment, content: &Bytes, range: Range<usize>, counts: &Counts) {
    let chunks = blob_reader::read(store.clone(), vec![segment.clone()], range.start as u64..range.end as u64);
    match chunks.try_collect::<Vec<_>>().await {
        Ok(chunks) => {
            assert!(chunks.concat() == content[range], "wrong bytes");
            add(&counts.read);
        }
        Err(error) => {
            assert!(!error.is_gone(), "an acknowledged object is missing: {error}");
            add(&counts.failed_reads);
        }
    }
}

/// Writes and reads objects. Returns the last of those whose write was acknowledged.
async fn run_worker(
    store: Arc<dyn Store>,
    worker: u64,
    operations: usize,
    counts: Arc<Counts>,
) -> Vec<(Segment, Bytes)> {
    let mut numbers = RandomNumbers(worker + 1);
    let mut stored: Vec<(Segment, Bytes)> = Vec::new();
    for number in 0..operations {
        add(&counts.operations);
        if stored.len() > OBJECTS_PER_WORKER {
            // One read and one deletion.
            counts.operations.fetch_add(2, Ordering::Relaxed);
            let (oldest, content) = stored.remove(0);
            let SegmentLocation::Object(key) = oldest.place.clone() else { unreachable!() };
            read(&store, &oldest, &content, 0..content.len(), &counts).await;
            // A deletion that fails only leaves an object behind.
            store.delete(&key).await.ok();
        }
        if stored.is_empty() || numbers.below(3) == 0 {
            let length = if numbers.below(20) == 0 { 11 * MIB } else { 1 + numbers.below(300_000) };
            let content: Bytes = vec![numbers.below(256) as u8; length].into();
            let key = ObjectKey(format!("blobs/c/1/20260101/{worker}-{number}"));
            let sums = Checksums::of(&content);
            match write(store.as_ref(), &key, &content).await {
                Ok(()) => {
                    add(&counts.stored);
                    stored
                        .push((Segment { length: length as u64, place: SegmentLocation::Object(key), sums }, content));
                }
                Err(StoreError::Unavailable { .. }) => {}
                Err(error) => panic!("an unavailable store causes another error: {error:?}"),
            }
        } else {
            let (segment, content) = &stored[numbers.below(stored.len())];
            let from = numbers.below(content.len());
            let to = from + 1 + numbers.below(content.len() - from);
            read(&store, segment, content, from..to, &counts).await;
        }
    }
    stored
}

on_each_cloud!(random_faults_cause_no_wrong_bytes_no_false_success_and_few_retries);

async fn random_faults_cause_no_wrong_bytes_no_false_success_and_few_retries(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let budget = UploadMemory::new(16 << 20);
    let store = server.access.open_with(STORE_ATTEMPTS, budget.clone()).await;
    // The long form writes tens of gigabytes, too much for Azurite.
    let is_long = cloud != Cloud::Azure && std::env::var_os("TORTURE").is_some_and(|value| value == "1");
    let operations = if is_long { 20_000 } else { 200 };
    server.inject_faults(faults(7));
    let counts = Arc::new(Counts::default());
    let workers: Vec<_> =
        (0..8).map(|worker| tokio::spawn(run_worker(store.clone(), worker, operations, counts.clone()))).collect();
    let mut stored = Vec::new();
    for worker in workers {
        stored.extend(worker.await.unwrap());
    }
    let requests = server.requests();
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    println!(
        "{} operations, {requests} requests: {} objects stored, {} successful reads, {} failed reads",
        count(&counts.operations),
        count(&counts.stored),
        count(&counts.read),
        count(&counts.failed_reads),
    );
    // Only a few objects are large, and those need five requests each. The number of retries per operation is limited.
    assert!(requests < count(&counts.operations) * 2, "too many retries: {requests}");
    assert!(count(&counts.stored) * 10 >= count(&counts.operations), "retries do not help");
    assert_eq!(budget.free(), 16 << 20, "memory for uploads was not released");

    // All acknowledged objects exist, and aborted uploads can be removed.
    server.stop_faults();
    for (segment, content) in stored {
        let all = 0..segment.length;
        let chunks: Vec<Bytes> = blob_reader::read(store.clone(), vec![segment], all).try_collect().await.unwrap();
        assert!(chunks.concat() == content, "a stored object has wrong content");
    }
    store.abort_stale("blobs/c/1/", Duration::ZERO).await.unwrap();
    assert_eq!(server.unfinished_uploads(), 0);
}
