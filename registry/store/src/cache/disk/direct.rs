//! Which chunks bypass the kernel's page cache. See [`crate::direct`]. Pure.

use std::time::{Duration, Instant};

use crate::cache::layout::{BlobSize, CHUNK};
use crate::direct::{CHUNKS_PER_FLUSH, DiskSpeed};

const LARGE_BLOB_BYTES: u64 = 128 << 20;
/// Chunks that find the queue of the disk full are not cached, so the disk may fall behind only a little.
const MAX_LAG: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct DirectWrites {
    pub speed: DiskSpeed,
    pushed_chunks: usize,
}

impl Default for DirectWrites {
    fn default() -> Self {
        Self { speed: DiskSpeed::new(MAX_LAG), pushed_chunks: 0 }
    }
}

impl DirectWrites {
    pub fn is_wanted(&self, chunk_number: usize, blob: BlobSize, now: Instant) -> bool {
        let is_large = blob.exceeds(LARGE_BLOB_BYTES) || chunk_number as u64 * CHUNK >= LARGE_BLOB_BYTES;
        is_large && self.speed.is_enough(now)
    }

    /// Counts a direct write, and returns whether the disk's own write cache is flushed after it. A push ends with a sync of the index,
    /// which would wait for all of that cache if both are on one disk.
    pub fn needs_flush(&mut self, blob: BlobSize) -> bool {
        let is_pushed = blob == BlobSize::Unknown;
        self.pushed_chunks += usize::from(is_pushed);
        is_pushed && self.pushed_chunks.is_multiple_of(CHUNKS_PER_FLUSH)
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
}
