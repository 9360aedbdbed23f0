//! Which chunks bypass the kernel's page cache. Pure.
//!
//! Filling the page cache takes processor time from the download, and a large blob would displace the base images there. But a slow disk
//! needs the page cache, to take a burst and to serve the next node.

use std::time::{Duration, Instant};

use crate::cache::layout::{BlobSize, CHUNK};

const LARGE_BLOB_BYTES: u64 = 128 << 20;
/// The time for a chunk on a disk that is fast enough: 250 MB/s.
const CHUNK_TIME: Duration = Duration::from_millis(4);
/// A disk that is this far behind that speed gets a pause.
const MAX_LAG: Duration = Duration::from_millis(100);
const PAUSE: Duration = Duration::from_secs(30);
const CHUNKS_PER_FLUSH: usize = 32;

#[derive(Debug, Default)]
pub struct DirectWrites {
    lag: Duration,
    paused_until: Option<Instant>,
    pushed_chunks: usize,
}

impl DirectWrites {
    pub fn is_wanted(&self, chunk_number: usize, blob: BlobSize, now: Instant) -> bool {
        let is_large = blob.exceeds(LARGE_BLOB_BYTES) || chunk_number as u64 * CHUNK >= LARGE_BLOB_BYTES;
        is_large && self.paused_until.is_none_or(|until| until <= now)
    }

    /// Counts a direct write, and returns whether the disk's own write cache is flushed after it. A push ends with a sync of the index,
    /// which would wait for all of that cache if both are on one disk.
    pub fn needs_flush(&mut self, blob: BlobSize) -> bool {
        let is_pushed = blob == BlobSize::Unknown;
        self.pushed_chunks += usize::from(is_pushed);
        is_pushed && self.pushed_chunks.is_multiple_of(CHUNKS_PER_FLUSH)
    }

    pub fn record(&mut self, began: Instant, now: Instant) {
        self.lag = (self.lag + (now - began)).saturating_sub(CHUNK_TIME);
        if self.lag > MAX_LAG {
            self.pause(now);
        }
    }

    pub fn pause(&mut self, now: Instant) {
        (self.lag, self.paused_until) = (Duration::ZERO, Some(now + PAUSE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_blobs_bypass_the_page_cache() {
        let is_wanted = |number, blob| DirectWrites::default().is_wanted(number, blob, Instant::now());
        let chunks = |count: u64| BlobSize::Bytes(count * CHUNK);
        assert_eq!([is_wanted(127, chunks(128)), is_wanted(0, chunks(129))], [false, true]);
        assert_eq!([is_wanted(127, BlobSize::Unknown), is_wanted(128, BlobSize::Unknown)], [false, true]);
    }

    #[test]
    fn only_a_push_flushes_the_disk() {
        let mut direct = DirectWrites::default();
        let mut flushes = |blob| (0..384).filter(|_| direct.needs_flush(blob)).count();
        assert_eq!([flushes(BlobSize::Unknown), flushes(BlobSize::Bytes(512 * CHUNK))], [12, 0]);
    }

    #[test]
    fn a_slow_disk_gets_the_page_cache_and_is_tried_again_later() {
        // How many of 1,000 chunks are written directly, if one arrives every 50 ms.
        let count = |milliseconds: fn(u32) -> u64| {
            let (mut direct, start) = (DirectWrites::default(), Instant::now());
            let write = |number: &u32| {
                let now = start + *number * Duration::from_millis(50);
                let is_wanted = direct.is_wanted(0, BlobSize::Bytes(u64::MAX), now);
                if is_wanted {
                    direct.record(now, now + Duration::from_millis(milliseconds(*number)));
                }
                is_wanted
            };
            (0..1000).filter(write).count()
        };
        assert_eq!(count(|number| if number % 50 == 0 { 60 } else { 2 }), 1000);
        assert_eq!(count(|_| 8), 2 * 26);
        assert_eq!(count(|_| 500), 2);
    }
}
