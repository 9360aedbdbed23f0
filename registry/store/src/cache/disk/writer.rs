//! The thread that writes and removes the files of the disk tier. It removes before it writes, so the files never exceed their limit.

use std::fs::File;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::direct::DirectWrites;
use super::{DiskOptions, Files};
use crate::cache::layout::{BlobSize, CHUNK, ChunkId};
use crate::cache::lock;
use crate::cache::tier::MIN_CAPACITY;
use crate::direct::BLOCK_BYTES;

/// How often the free space is checked while nothing is written. Others may fill the volume.
const SPACE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub enum Job {
    /// Write a queued chunk.
    Write { id: ChunkId, blob: BlobSize },
    /// Remove the files of the chunks that have left the tier.
    Clean,
}

/// What a file takes on the disk, with its entry in the directory.
const fn weight(length: u64) -> u64 {
    (length.div_ceil(BLOCK_BYTES as u64) + 1) * BLOCK_BYTES as u64
}

/// What must stay free on a volume of `size` bytes. Pure.
fn reserved_bytes(size: u64, min_free_percent: u64, index_bytes: u64) -> u64 {
    index_bytes.max(size / 100 * min_free_percent)
}

/// How large the tier may be, if it has `used` bytes of a volume, and `reserve` of the `free` bytes must stay free. Pure.
fn allowed_bytes(max_bytes: u64, used: u64, free: u64, reserve: u64) -> u64 {
    (used.saturating_add(free).saturating_sub(reserve) / CHUNK * CHUNK).min(max_bytes)
}

struct Writer<'a> {
    files: &'a Files,
    options: &'a DiskOptions,
    /// The lock on the directory. `None` until it can be used.
    claim: Option<File>,
    /// The reserve of an index on the volume of the claimed directory.
    index_bytes: u64,
    direct: DirectWrites,
}

/// Works until the sender of the jobs is dropped.
pub(super) fn run(files: &Files, options: &DiskOptions, jobs: &Receiver<Job>, opened: oneshot::Sender<()>) {
    let direct = DirectWrites::default();
    let mut writer = Writer { files, options, claim: None, index_bytes: 0, direct };
    writer.work(&Job::Clean);
    drop(opened);
    loop {
        match jobs.recv_timeout(SPACE_INTERVAL) {
            Ok(job) => writer.work(&job),
            Err(RecvTimeoutError::Timeout) => writer.work(&Job::Clean),
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

impl Writer<'_> {
    fn work(&mut self, job: &Job) {
        let files = self.files;
        if let Err(error) = self.try_work(job) {
            files.report(&error);
            if error.kind() == io::ErrorKind::NotFound {
                // The directory has vanished. The next job creates it again.
                self.claim = None;
                files.tier.ids().for_each(|id| files.tier.remove(&id));
                files.tier.take_removed();
            }
        }

        if let Job::Write { id, .. } = job {
            lock(&files.queued).remove(id);
        }
        files.metrics.disk_bytes.set(files.tier.weight() as i64);
    }

    fn try_work(&mut self, job: &Job) -> io::Result<()> {
        let Files { directory, tier, queued, .. } = self.files;
        if self.claim.is_none() {
            let claim = directory.claim().inspect_err(|_| tier.set_capacity(0))?;
            tier.set_capacity(self.options.max_bytes);
            directory.list()?.for_each(|(id, length)| tier.insert(id, (), weight(length), BlobSize::Unknown));
            let index = self.options.index.as_ref().filter(|index| directory.shares_volume_with(&index.directory));
            (self.claim, self.index_bytes) = (Some(claim), index.map_or(0, |index| index.bytes));
        }

        self.clean()?;
        let (free, size) = directory.space()?;
        let reserve = reserved_bytes(size, self.options.min_free_percent, self.index_bytes);
        let allowed = allowed_bytes(self.options.max_bytes, tier.weight(), free, reserve);
        if allowed.max(MIN_CAPACITY) != tier.capacity() {
            tier.set_capacity(allowed);
        }

        let Job::Write { id, blob } = job else { return self.clean() };
        if allowed < MIN_CAPACITY {
            let reason = format!(
                "its volume needs more than {} MiB of free space; free some, or move cache.directory",
                reserve / CHUNK
            );
            return self.clean().and(Err(io::Error::other(reason)));
        }

        let bytes = lock(queued).get(id).map(|(bytes, _)| bytes.clone());
        let Some(bytes) = bytes.filter(|_| !tier.contains(id)) else { return self.clean() };
        tier.insert(id.clone(), (), weight(bytes.len() as u64), *blob);
        self.clean().and_then(|()| self.write(id, &bytes, *blob)).inspect_err(|_| {
            tier.remove(id);
            drop(self.clean());
        })
    }

    fn write(&mut self, id: &ChunkId, bytes: &[u8], blob: BlobSize) -> io::Result<()> {
        let directory = &self.files.directory;
        let began = Instant::now();
        if bytes.len() as u64 == CHUNK && self.direct.is_wanted(id.number, blob, began) {
            let written = directory.write_directly(id, bytes);
            let needs_flush = self.direct.needs_flush(blob);
            if written.and_then(|file| if needs_flush { file.sync_data() } else { Ok(()) }).is_ok() {
                self.direct.speed.record(bytes.len(), began.elapsed(), Instant::now());
                return Ok(());
            }
            self.direct.speed.pause(began);
        }
        directory.write(id, bytes)
    }

    /// Tries all files, and returns the last failure.
    fn clean(&self) -> io::Result<()> {
        let mut result = Ok(());
        for id in self.files.tier.take_removed() {
            result = self.files.directory.remove(&id).and(result);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tier_gives_way_when_its_volume_fills() {
        let allowed = |free, reserve| allowed_bytes(500 * CHUNK, 100 * CHUNK, free * CHUNK, reserve * CHUNK) / CHUNK;
        assert_eq!([allowed(900, 50), allowed(20, 50), allowed(100, 150), allowed(0, 150)], [500, 70, 50, 0]);
    }

    #[test]
    fn the_larger_of_the_two_reserves_stays_free() {
        assert_eq!([reserved_bytes(1000, 10, 30), reserved_bytes(1000, 10, 300)], [100, 300]);
    }
}
