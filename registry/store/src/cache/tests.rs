//! The cache in front of a store in memory that is as slow as a hosted bucket. Tests without a disk run in simulated time.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod bucket;
mod disk;
mod reading;
mod sharing;

use std::time::Duration;

use futures::StreamExt;

use super::layout::CHUNK;
use super::*;
use bucket::Bucket;

const MIB: usize = CHUNK as usize;

#[derive(Clone)]
struct Blob {
    segments: Vec<Segment>,
    content: Bytes,
}

impl Blob {
    fn len(&self) -> u64 {
        self.content.len() as u64
    }

    fn key(&self) -> ObjectKey {
        match &self.segments[0].place {
            SegmentLocation::Object(key) => key.clone(),
            SegmentLocation::Inline(_) => panic!("the blob is inline"),
        }
    }
}

struct World {
    bucket: Arc<Bucket>,
    cache: BlobCache,
    metrics: CacheMetrics,
}

fn options(memory_chunks: u64) -> CacheOptions {
    CacheOptions { memory_bytes: memory_chunks * CHUNK, read_ahead_bytes: 96 * CHUNK, disk: None }
}

impl World {
    async fn new(options: CacheOptions) -> Self {
        Self::on(Arc::default(), options).await
    }

    async fn on(bucket: Arc<Bucket>, options: CacheOptions) -> Self {
        let metrics = CacheMetrics::register(&prometheus::Registry::new()).unwrap();
        Self { cache: BlobCache::open(bucket.clone(), options, metrics.clone()).await, bucket, metrics }
    }

    /// Reads a range and compares each piece. Returns the first error.
    async fn try_read(&self, blob: &Blob, range: Range<u64>) -> Result<(), ReadError> {
        self.try_read_with_pauses(blob, range, Duration::ZERO).await
    }

    /// Pauses after each chunk.
    async fn try_read_with_pauses(&self, blob: &Blob, range: Range<u64>, pause: Duration) -> Result<(), ReadError> {
        let (mut stream, mut at) = (self.cache.read(blob.segments.clone(), range.clone()), range.start as usize);
        while let Some(piece) =
            tokio::time::timeout(Duration::from_mins(2), stream.next()).await.expect("the download is stuck")
        {
            let piece = piece?;
            assert!(piece == blob.content[at..at + piece.len()], "wrong bytes at {at}");
            at += piece.len();
            if !pause.is_zero() && at.is_multiple_of(MIB) {
                tokio::time::sleep(pause).await;
            }
        }
        assert_eq!(at as u64, range.end);
        Ok(())
    }

    async fn pull(&self, blob: &Blob) {
        self.try_read(blob, 0..blob.len()).await.unwrap();
    }

    /// The bytes that the bucket sends for a pull.
    async fn cost(&self, blob: &Blob) -> u64 {
        let before = self.bucket.sent();
        self.pull(blob).await;
        self.bucket.sent() - before
    }
}

async fn timed(work: impl Future) -> Duration {
    let began = tokio::time::Instant::now();
    work.await;
    began.elapsed()
}

async fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let waiting = async {
        while !is_true() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), waiting).await.unwrap_or_else(|_| panic!("timed out: {what}"));
}
