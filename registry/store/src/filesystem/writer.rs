//! Writes an object of the directory store. The file has a temporary name until it is complete and durable.

use std::fs::File;
use std::sync::Arc;
use std::{io, mem};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::task::{JoinHandle, spawn_blocking};

use super::page_cache::LARGE_BLOB_BYTES;
use super::temp_file::{Append, TempFile};
use super::{blocking, store_error};
use crate::direct::CHUNKS_PER_FLUSH;
use crate::{ObjectWriter, StoreError};
use roadstead_types::object_key::ObjectKey;

/// After this many bytes the disk starts to write them, so that the final sync of a large file is short.
const FLUSH_INTERVAL_BYTES: usize = 1 << 20;

/// Objects up to this size stay in memory until they are complete. Their file is then created, written and synced in one blocking task.
const MAX_IN_MEMORY_OBJECT_BYTES: usize = 128 << 10;

/// An object that is being written.
pub struct Writer {
    key: ObjectKey,
    unfinished: Arc<TempFile>,
    stage: Stage,
    /// The number of bytes in the file.
    length: u64,
    /// See [`ObjectWriter::set_min_blob_bytes`].
    min_blob_bytes: u64,
    /// The number of bytes since the last flush. Direct writes count for a fraction: they are on the disk already.
    unflushed_bytes: usize,
    flushing: Option<JoinHandle<io::Result<()>>>,
}

enum Stage {
    /// The file does not exist yet.
    InMemory(Vec<Bytes>),
    Open(File),
    /// The file may exist, but a write has failed.
    Failed,
    /// The file has its final name.
    Complete,
}

#[async_trait]
impl ObjectWriter for Writer {
    fn set_min_blob_bytes(&mut self, bytes: u64) {
        self.min_blob_bytes = bytes;
    }

    async fn write(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        let (open_file, pieces) = match mem::replace(&mut self.stage, Stage::Failed) {
            Stage::InMemory(mut buffered) => {
                buffered.push(bytes);
                if buffered.iter().map(Bytes::len).sum::<usize>() <= MAX_IN_MEMORY_OBJECT_BYTES {
                    self.stage = Stage::InMemory(buffered);
                    return Ok(());
                }
                (None, buffered)
            }
            Stage::Open(file) => (Some(file), vec![bytes]),
            Stage::Failed | Stage::Complete => return Err(self.already_failed("write")),
        };

        let bytes: usize = pieces.iter().map(Bytes::len).sum();
        let offset = self.length;
        self.length += bytes as u64;
        let append = Append { pieces, offset, is_large: self.length.max(self.min_blob_bytes) > LARGE_BLOB_BYTES };

        let unfinished = Arc::clone(&self.unfinished);
        let (file, direct_bytes) = blocking("write", &self.key, move || write(&unfinished, open_file, &append)).await?;
        self.unflushed_bytes += bytes - direct_bytes + direct_bytes / CHUNKS_PER_FLUSH;
        self.flush(&file).await?;
        self.stage = Stage::Open(file);
        Ok(())
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StoreError> {
        let (open_file, pieces) = match mem::replace(&mut self.stage, Stage::Failed) {
            Stage::InMemory(buffered) => (None, buffered),
            Stage::Open(file) => (Some(file), Vec::new()),
            Stage::Failed | Stage::Complete => return Err(self.already_failed("finish")),
        };

        let unfinished = Arc::clone(&self.unfinished);
        // Blobs are found by the index, which learns of them only later. All other objects are found by listing the directory.
        let is_blob = self.key.day().is_some();
        if !is_blob {
            self.flushed().await?;
        }

        blocking("write", &self.key, move || {
            let (file, _) = write(&unfinished, open_file, &Append { pieces, ..Append::default() })?;
            fail::fail_point!("blobs::directory::before_sync");
            if is_blob { unfinished.publish_and_sync(&file) } else { unfinished.sync_and_publish(&file) }
        })
        .await?;
        self.stage = Stage::Complete;

        // The last flush of a blob has run at the same time as its sync, and either may have got the error of a write.
        self.flushed().await.inspect_err(|_| self.unfinished.unpublish())
    }

    async fn abort(mut self: Box<Self>) {
        self.remove();
    }
}

/// Creates the file if necessary. Returns it, and how many bytes have bypassed the page cache.
fn write(unfinished: &TempFile, open_file: Option<File>, append: &Append) -> io::Result<(File, usize)> {
    let file = open_file.map_or_else(|| unfinished.create(), Ok)?;
    let direct_bytes = unfinished.write(&file, append)?;
    Ok((file, direct_bytes))
}

impl Writer {
    pub fn new(key: ObjectKey, unfinished: TempFile) -> Self {
        Self {
            key,
            unfinished: Arc::new(unfinished),
            stage: Stage::InMemory(Vec::new()),
            length: 0,
            min_blob_bytes: 0,
            unflushed_bytes: 0,
            flushing: None,
        }
    }

    fn already_failed(&self, operation: &'static str) -> StoreError {
        store_error(operation, &self.key, io::Error::other("an earlier write failed"))
    }

    /// Starts to write the data to disk in the background, if there is enough of it and no flush is running.
    async fn flush(&mut self, file: &File) -> Result<(), StoreError> {
        if self.unflushed_bytes < FLUSH_INTERVAL_BYTES
            || self.flushing.as_ref().is_some_and(|flushing| !flushing.is_finished())
        {
            return Ok(());
        }
        self.flushed().await?;
        self.unflushed_bytes = 0;
        let file = file.try_clone().map_err(|error| store_error("flush", &self.key, error))?;
        self.flushing = Some(spawn_blocking(move || file.sync_data()));
        Ok(())
    }

    /// Waits for the last flush and returns its error. The kernel reports a failed write only once, so it must not be lost.
    async fn flushed(&mut self) -> Result<(), StoreError> {
        let Some(flushing) = self.flushing.take() else { return Ok(()) };
        let flushed = flushing.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        flushed.map_err(|error| store_error("flush", &self.key, error))
    }

    fn remove(&mut self) {
        let stage = mem::replace(&mut self.stage, Stage::Complete);
        let (Stage::Open(_) | Stage::Failed) = stage else { return };

        let key = self.key.clone();
        let unfinished = Arc::clone(&self.unfinished);
        let remove = move || {
            drop(stage);
            if let Err(error) = unfinished.remove() {
                tracing::warn!(%key, %error, "could not remove an unfinished file; it will be removed later");
            }
        };

        match tokio::runtime::Handle::try_current() {
            Ok(runtime) if self.unfinished.may_hang() => drop(runtime.spawn_blocking(remove)),
            _ => remove(),
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.remove();
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs;
    use std::os::unix::fs::FileExt as _;
    use std::path::Path;
    use std::time::Duration;

    use rustix::io::{ReadWriteFlags, preadv2};

    use super::super::FilesystemStore;
    use super::super::temp_file::remove_abandoned;
    use super::*;

    fn writer(directory: &Path) -> Writer {
        let unfinished = TempFile::new(&FilesystemStore::at(directory), directory.join("a"), 0).unwrap();
        Writer::new(ObjectKey("a".into()), unfinished)
    }

    /// The names of the complete files, and the number of unfinished ones.
    fn files(directory: &Path) -> (Vec<String>, usize) {
        let names = |path: &Path| -> Vec<String> {
            let entries = fs::read_dir(path).into_iter().flatten();
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
        };
        let complete = names(directory).into_iter().filter(|name| !name.starts_with('.')).collect();
        (complete, names(&directory.join(".unfinished")).len())
    }

    #[tokio::test]
    async fn a_file_that_was_flushed_in_between_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let mut writer = writer(directory.path());
        let piece = Bytes::from(vec![7; 1 << 20]);
        for _ in 0..40 {
            writer.write(piece.clone()).await.unwrap();
        }
        assert!(writer.flushing.is_some());
        Box::new(writer).finish().await.unwrap();
        assert_eq!(fs::read(directory.path().join("a")).unwrap(), vec![7; 40 << 20]);
    }

    /// Whether the page cache has the first byte and the last byte of an object of so many MiB.
    async fn cached_ends(directory: &Path, mebibytes: u64, min_blob_bytes: u64) -> [bool; 2] {
        let mut writer = writer(directory);
        writer.set_min_blob_bytes(min_blob_bytes);
        for _ in 0..mebibytes {
            writer.write(Bytes::from(vec![7; 1 << 20])).await.unwrap();
        }
        Box::new(writer).finish().await.unwrap();

        let file = File::open(directory.join("a")).unwrap();
        [0, (mebibytes << 20) - 1].map(|offset| is_cached(&file, offset))
    }

    fn is_cached(file: &File, offset: u64) -> bool {
        preadv2(file, &mut [io::IoSliceMut::new(&mut [0])], offset, ReadWriteFlags::NOWAIT).is_ok()
    }

    #[tokio::test]
    async fn only_large_blobs_bypass_the_page_cache() {
        // A look at a page starts to read it. If this thread is then preempted, the page seems to have been cached.
        let mut looks = Vec::new();
        for _ in 0..3 {
            let (seen, expected) = look_at_the_page_cache().await;
            if seen == expected {
                return;
            }
            looks.push((seen, expected));
        }
        panic!("seen and expected: {looks:?}");
    }

    /// [`cached_ends`] of a small blob, of one that is announced as large, and of a large one of unknown size. Also what they should be.
    async fn look_at_the_page_cache() -> ([[bool; 2]; 3], [[bool; 2]; 3]) {
        let directory = tempfile::tempdir().unwrap();
        let large = LARGE_BLOB_BYTES + 1;
        let probe = File::create_new(directory.path().join("probe")).unwrap();
        let has_direct = crate::direct::write_at(&probe, &[7; 4096], 0).is_ok() && !is_cached(&probe, 0);
        probe.write_all_at(&[7; 4096], 4096).unwrap();
        // Some file systems, such as tmpfs, do not tell what is in the page cache.
        let cached = is_cached(&probe, 4096);
        let direct = cached && !has_direct;

        let seen = [
            cached_ends(directory.path(), 2, LARGE_BLOB_BYTES).await,
            cached_ends(directory.path(), 2, large).await,
            cached_ends(directory.path(), (large >> 20) + 2, 0).await,
        ];
        (seen, [[cached, cached], [direct, direct], [cached, direct]])
    }

    #[tokio::test]
    async fn a_small_object_gets_a_file_when_it_is_complete_and_a_larger_one_an_unfinished_file_first() {
        let directory = tempfile::tempdir().unwrap();
        let files = || files(directory.path());
        let pieces = [vec![1; 1], vec![2; MAX_IN_MEMORY_OBJECT_BYTES - 1], vec![3; 1]].map(Bytes::from);
        let mut small = writer(directory.path());
        small.write(pieces[0].clone()).await.unwrap();
        small.write(pieces[1].clone()).await.unwrap();
        assert_eq!(files(), (vec![], 0));
        Box::new(small).finish().await.unwrap();
        assert_eq!(files(), (vec!["a".into()], 0));
        assert_eq!(fs::read(directory.path().join("a")).unwrap(), pieces[..2].concat());
        let mut larger = writer(directory.path());
        for piece in &pieces {
            larger.write(piece.clone()).await.unwrap();
        }
        assert_eq!(files(), (vec!["a".into()], 1));
        Box::new(larger).abort().await;
        assert_eq!(files(), (vec!["a".into()], 0), "the aborted file is removed");
    }

    #[tokio::test]
    async fn a_failed_flush_fails_the_object_and_leaves_no_file() {
        for key in ["archive/a", "blobs/20260131/a"] {
            let directory = tempfile::tempdir().unwrap();
            let mut writer = writer(directory.path());
            writer.key = ObjectKey(key.into());
            writer.write(Bytes::from_static(b"a")).await.unwrap();
            writer.flushing = Some(spawn_blocking(|| Err(io::Error::other("a sector"))));
            assert!(matches!(Box::new(writer).finish().await, Err(StoreError::Unavailable { .. })), "{key}");
            assert_eq!(files(directory.path()), (vec![], 0), "{key}");
        }
    }

    #[tokio::test]
    async fn files_of_running_writers_stay_and_those_of_crashed_ones_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let mut living = writer(directory.path());
        living.write(Bytes::from(vec![7; MAX_IN_MEMORY_OBJECT_BYTES + 1])).await.unwrap();
        fs::write(directory.path().join(".unfinished").join("0".repeat(32)), b"by a crashed one").unwrap();
        assert_eq!(remove_abandoned(directory.path(), Duration::MAX).unwrap(), 1);
        assert_eq!(files(directory.path()), (vec![], 1));
        Box::new(living).finish().await.unwrap();
        assert_eq!(fs::read(directory.path().join("a")).unwrap(), vec![7; MAX_IN_MEMORY_OBJECT_BYTES + 1]);
    }

    #[tokio::test]
    async fn nothing_is_written_into_the_space_that_must_stay_free() {
        let directory = tempfile::tempdir().unwrap();
        let unfinished = TempFile::new(&FilesystemStore::at(directory.path()), directory.path().join("a"), u64::MAX);
        let mut writer = Writer::new(ObjectKey("a".into()), unfinished.unwrap());
        writer.write(Bytes::from_static(b"a")).await.unwrap();
        assert!(matches!(Box::new(writer).finish().await, Err(StoreError::Full)));
        assert_eq!(files(directory.path()), (vec![], 0));
    }
}
