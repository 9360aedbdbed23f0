//! Writes that bypass the kernel's page cache, for the directory store and for the disk of the cache.
//!
//! Filling the page cache takes more processor time than hashing, and a large blob would displace the base images there. But a slow disk
//! needs the page cache, to take a burst and to have several writes in flight. The rules of `O_DIRECT` are in the notes of
//! <https://man7.org/linux/man-pages/man2/open.2.html>.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};

use roadstead_types::checksum::CHUNK_BYTES;

/// The size of a block of the file system. A direct write needs its offset, its length and its memory aligned to it.
pub const BLOCK_BYTES: usize = 4096;
/// The disk's own write cache is flushed after so many chunks of a push. A push ends with a sync, which would wait for all of that cache.
pub const CHUNKS_PER_FLUSH: usize = 32;

/// The time for a chunk on a disk that is fast enough: 250 MB/s.
const CHUNK_TIME: Duration = Duration::from_millis(4);
const PAUSE: Duration = Duration::from_secs(30);

/// Writes whole blocks at the start of a block. Fails with [`io::ErrorKind::InvalidInput`] on a file system that does not support it, or
/// that has larger blocks.
pub fn write_at(file: &File, blocks: &[u8], offset: u64) -> io::Result<()> {
    let mut copy = Vec::new();
    let blocks = aligned(blocks, &mut copy);

    let flags = fcntl_getfl(file)?;
    fcntl_setfl(file, flags | OFlags::DIRECT)?;
    let written = file.write_all_at(blocks, offset);
    fcntl_setfl(file, flags)?;
    written
}

/// Returns `bytes` aligned to a block. They are copied into `copy` only if necessary.
fn aligned<'a>(bytes: &'a [u8], copy: &'a mut Vec<u8>) -> &'a [u8] {
    if bytes.as_ptr().addr().is_multiple_of(BLOCK_BYTES) {
        return bytes;
    }

    copy.reserve_exact(bytes.len() + BLOCK_BYTES);
    let start = copy.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    copy.resize(start, 0);
    copy.extend_from_slice(bytes);
    &copy[start..]
}

/// Decides whether a disk is fast enough for direct writes. Pure.
#[derive(Debug)]
pub struct DiskSpeed {
    /// How far the disk is behind one that takes [`CHUNK_TIME`].
    lag: Duration,
    max_lag: Duration,
    paused_until: Option<Instant>,
}

impl DiskSpeed {
    /// A disk that falls behind by more than `max_lag` gets a pause.
    pub const fn new(max_lag: Duration) -> Self {
        Self { lag: Duration::ZERO, max_lag, paused_until: None }
    }

    pub fn is_enough(&self, now: Instant) -> bool {
        self.paused_until.is_none_or(|until| until <= now)
    }

    /// Records that the disk has needed `time` for a direct write.
    pub fn record(&mut self, bytes: usize, time: Duration, now: Instant) {
        let allowed = CHUNK_TIME.mul_f64(bytes as f64 / CHUNK_BYTES as f64);
        self.lag = (self.lag + time).saturating_sub(allowed);
        if self.lag > self.max_lag {
            self.pause(now);
        }
    }

    pub fn pause(&mut self, now: Instant) {
        self.lag = Duration::ZERO;
        self.paused_until = Some(now + PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_disk_gets_the_page_cache_and_is_tried_again_later() {
        // How many of 1,000 chunks are written directly, if one arrives every 50 ms.
        let count = |milliseconds: fn(u32) -> u64| {
            let mut speed = DiskSpeed::new(Duration::from_millis(100));
            let start = Instant::now();
            let write = |number: &u32| {
                let now = start + *number * Duration::from_millis(50);
                let is_direct = speed.is_enough(now);
                if is_direct {
                    let time = Duration::from_millis(milliseconds(*number));
                    speed.record(CHUNK_BYTES, time, now + time);
                }
                is_direct
            };
            (0..1000).filter(write).count()
        };
        assert_eq!(count(|number| if number % 50 == 0 { 60 } else { 2 }), 1000);
        assert_eq!(count(|_| 8), 2 * 26);
        assert_eq!(count(|_| 500), 2);
    }

    #[test]
    fn memory_at_any_address_is_aligned_unchanged() {
        let bytes: Vec<u8> = (0..3 * BLOCK_BYTES).map(|at| (at % 251) as u8).collect();
        for blocks in bytes.windows(2 * BLOCK_BYTES) {
            let mut copy = Vec::new();
            let found = aligned(blocks, &mut copy);
            assert!(found.as_ptr().addr().is_multiple_of(BLOCK_BYTES) && found == blocks);
        }
    }
}
