//! Which chunks bypass the kernel's page cache. Pure.
//!
//! Filling the page cache takes processor time from the download, and a large blob would displace the base images there. But a slow disk
//! needs the page cache, to take a burst and to serve the next node.

use std::time::{Duration, Instant};

use crate::cache::layout::CHUNK;

const LARGE_BLOB_BYTES: u64 = 128 << 20;
/// The time for a chunk on a disk that is fast enough: 250 MB/s.
const CHUNK_TIME: Duration = Duration::from_millis(4);
/// A disk that is this far behind that speed gets a pause.
const MAX_LAG: Duration = Duration::from_millis(100);
const PAUSE: Duration = Duration::from_secs(30);
const CHUNKS_PER_FLUSH: usize = 32;

/// Whether the disk's own write cache is flushed after a direct write. A push (`blob_bytes` is 0) ends with a sync of the index, which
/// would wait for all of it if both are on one disk.
pub const fn needs_flush(chunk_number: usize, blob_bytes: u64) -> bool {
    blob_bytes == 0 && (chunk_number + 1).is_multiple_of(CHUNKS_PER_FLUSH)
}

#[derive(Debug, Default)]
pub struct DirectWrites {
    lag: Duration,
    paused_until: Option<Instant>,
}

impl DirectWrites {
    /// `blob_bytes` is 0 while the blob is pushed.
    pub fn is_wanted(&self, chunk_number: usize, blob_bytes: u64, now: Instant) -> bool {
        let is_large = blob_bytes.max((chunk_number as u64 + 1) * CHUNK) > LARGE_BLOB_BYTES;
        is_large && self.paused_until.is_none_or(|until| until <= now)
    }

    pub fn record(&mut self, began: Instant, now: Instant) {
        self.lag = (self.lag + (now - began)).saturating_sub(CHUNK_TIME);
        if self.lag > MAX_LAG {
            self.pause(now);
        }
    }

    pub fn pause(&mut self, now: Instant) {
        *self = Self { lag: Duration::ZERO, paused_until: Some(now + PAUSE) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_blobs_bypass_the_page_cache() {
        let is_wanted = |number, chunks| DirectWrites::default().is_wanted(number, chunks * CHUNK, Instant::now());
        assert_eq!([is_wanted(127, 128), is_wanted(0, 129)], [false, true]);
        assert_eq!([is_wanted(127, 0), is_wanted(128, 0)], [false, true]);
    }

    #[test]
    fn only_a_push_flushes_the_disk() {
        let flushes = |blob_bytes| (128..512).filter(|number| needs_flush(*number, blob_bytes)).count();
        assert_eq!([flushes(0), flushes(512 * CHUNK)], [12, 0]);
    }

    #[test]
    fn a_slow_disk_gets_the_page_cache_and_is_tried_again_later() {
        // How many of 1,000 chunks are written directly, if one arrives every 50 ms.
        let count = |milliseconds: fn(u32) -> u64| {
            let (mut direct, start) = (DirectWrites::default(), Instant::now());
            let write = |number: &u32| {
                let now = start + *number * Duration::from_millis(50);
                let is_wanted = direct.is_wanted(0, u64::MAX, now);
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
