//! Decides which bytes of an object bypass the page cache, and writes them. See [`crate::direct`].

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::direct::{self, BLOCK_BYTES, DiskSpeed};
use crate::lock;

/// Smaller blobs stay in the page cache, for the pulls that follow their push. So does the start of a blob whose size is unknown.
pub const LARGE_BLOB_BYTES: u64 = 32 << 20;
/// A slow client sends less at once. The page cache joins such pieces, since disks limit the number of writes.
const MIN_DIRECT_BYTES: usize = 256 << 10;
/// A push waits for the disk in any case, so a short stall is no reason to pause.
const MAX_LAG: Duration = Duration::from_secs(1);

/// The direct writes of all files of a store.
#[derive(Debug)]
pub struct Bypass {
    speed: Mutex<DiskSpeed>,
    /// The number of writes that share the disk at this moment.
    running: AtomicU32,
}

impl Default for Bypass {
    fn default() -> Self {
        Self { speed: Mutex::new(DiskSpeed::new(MAX_LAG)), running: AtomicU32::new(0) }
    }
}

/// The whole blocks of the file that a piece at `offset` covers, as a range of the piece. `None` if they are too few. Pure.
fn whole_blocks(offset: u64, length: usize) -> Option<Range<usize>> {
    let start = (offset.wrapping_neg() % BLOCK_BYTES as u64) as usize;
    let bytes = length.checked_sub(start)? / BLOCK_BYTES * BLOCK_BYTES;
    (bytes >= MIN_DIRECT_BYTES).then_some(start..start + bytes)
}

impl Bypass {
    /// Writes a piece of a large blob. Returns how many of its bytes have bypassed the page cache.
    pub fn write_at(&self, file: &File, piece: &[u8], offset: u64) -> io::Result<usize> {
        self.write_with(file, piece, offset, direct::write_at)
    }

    fn write_with(
        &self,
        file: &File,
        piece: &[u8],
        offset: u64,
        write_directly: impl Fn(&File, &[u8], u64) -> io::Result<()>,
    ) -> io::Result<usize> {
        let is_fast = lock(&self.speed).is_enough(Instant::now());
        let Some(blocks) = whole_blocks(offset, piece.len()).filter(|_| is_fast) else {
            return file.write_all_at(piece, offset).map(|()| 0);
        };

        file.write_all_at(&piece[..blocks.start], offset)?;
        let write = || write_directly(file, &piece[blocks.clone()], offset + blocks.start as u64);
        let direct_bytes = match self.measure(blocks.len(), write) {
            Ok(()) => blocks.len(),
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {
                lock(&self.speed).pause(Instant::now());
                0
            }
            Err(error) => return Err(error),
        };

        let written = blocks.start + direct_bytes;
        file.write_all_at(&piece[written..], offset + written as u64)?;
        Ok(direct_bytes)
    }

    /// Records the speed of a write. Writes that run at once each count for their share of the time.
    fn measure(&self, bytes: usize, write: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let began = Instant::now();
        let at_start = self.running.fetch_add(1, Ordering::Relaxed) + 1;
        let written = write();
        let at_end = self.running.fetch_sub(1, Ordering::Relaxed);

        lock(&self.speed).record(bytes, began.elapsed() / at_start.max(at_end), Instant::now());
        written
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::cell::Cell;
    use std::io::Read as _;

    use proptest::prelude::*;
    use rustix::io::Errno;

    use super::*;

    fn content(length: usize) -> Vec<u8> {
        (0..length).map(|at| (at % 251) as u8).collect()
    }

    fn read(mut file: &File) -> Vec<u8> {
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).unwrap();
        bytes
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(12))]

        #[test]
        fn pieces_of_any_length_make_the_same_file(
            lengths in prop::collection::vec(prop_oneof![0..2 * BLOCK_BYTES, MIN_DIRECT_BYTES..2 * MIN_DIRECT_BYTES], 1..8),
        ) {
            let file = tempfile::tempfile().unwrap();
            let bypass = Bypass::default();
            let bytes = content(lengths.iter().sum());

            let mut offset = 0;
            for length in lengths {
                bypass.write_at(&file, &bytes[offset..offset + length], offset as u64).unwrap();
                offset += length;
            }
            prop_assert!(read(&file) == bytes);
        }
    }

    #[test]
    fn only_many_whole_blocks_are_written_directly() {
        assert_eq!(whole_blocks(0, MIN_DIRECT_BYTES + 1), Some(0..MIN_DIRECT_BYTES));
        assert_eq!(whole_blocks(4095, MIN_DIRECT_BYTES + 1), Some(1..MIN_DIRECT_BYTES + 1));
        assert_eq!([whole_blocks(1, MIN_DIRECT_BYTES), whole_blocks(1, 1)], [None, None]);
    }

    #[test]
    fn a_file_system_without_direct_writes_gets_all_bytes_and_is_not_asked_again() {
        let file = tempfile::tempfile().unwrap();
        let bypass = Bypass::default();
        let bytes = content(4 * MIN_DIRECT_BYTES + 2);
        let attempts = Cell::new(0);
        let refuse = |_: &File, _: &[u8], _| {
            attempts.set(attempts.get() + 1);
            Err(Errno::INVAL.into())
        };

        let (first, second) = bytes.split_at(bytes.len() / 2);
        assert_eq!(bypass.write_with(&file, first, 0, refuse).unwrap(), 0);
        assert_eq!(bypass.write_with(&file, second, first.len() as u64, refuse).unwrap(), 0);
        assert_eq!(attempts.get(), 1);
        assert!(read(&file) == bytes);
    }

    #[test]
    fn an_error_of_the_disk_fails_the_write() {
        let file = tempfile::tempfile().unwrap();
        let written = Bypass::default().write_with(&file, &content(1 << 20), 0, |_, _, _| Err(Errno::IO.into()));
        assert_eq!(Errno::from_io_error(&written.unwrap_err()), Some(Errno::IO));
    }
}
