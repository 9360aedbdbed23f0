//! The free space of the volume that the index is on.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use roadstead_config::telemetry::LogDedup;
use roadstead_store::disk_space::free_bytes;

/// How long a measurement of the free space is used. Little can be written in that time, compared with the floor.
const FREE_SPACE_MAX_AGE: Duration = Duration::from_millis(50);

/// The reserve is the floor divided by this. Below the reserve nothing is written, since the databases need the rest
/// for themselves.
const RESERVE_DIVISOR: u64 = 4;

/// The free space of a volume, measured regularly. There are two limits. Below the floor nothing is added. Below the
/// reserve even commands that free space are refused, since they too are written to the log first.
#[derive(Debug)]
pub struct FreeSpace {
    directory: PathBuf,
    /// `server.min_free_bytes`
    floor: u64,
    /// When the free space was measured last, and how many bytes it was.
    measured: Mutex<Option<(Instant, u64)>>,
    log: LogDedup,
}

impl FreeSpace {
    pub fn new(directory: &Path, floor: u64) -> Self {
        Self { directory: directory.to_owned(), floor, measured: Mutex::new(None), log: LogDedup::new() }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Whether there is space for commands that add to the index.
    pub fn is_above_floor(&self) -> bool {
        self.free() >= self.floor
    }

    /// Whether there is space for commands that must be written so that space becomes free.
    pub fn has_reserve(&self) -> bool {
        self.free() >= self.floor / RESERVE_DIVISOR
    }

    fn free(&self) -> u64 {
        let mut measured = self.measured.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((at, free)) = *measured
            && at.elapsed() < FREE_SPACE_MAX_AGE
        {
            return free;
        }
        let free = free_bytes(&self.directory).unwrap_or_else(|error| {
            if self.log.is_due(&error.to_string()) {
                tracing::warn!(%error, "could not read the free space of the index's volume");
            }
            u64::MAX
        });
        *measured = Some((Instant::now(), free));
        free
    }
}
