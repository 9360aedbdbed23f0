//! The files of the disk tier. They are in a subdirectory, and files with other names are left alone. All calls block.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::cache::layout::ChunkId;
use crate::direct;
use roadstead_types::object_key::ObjectKey;

#[derive(Debug)]
pub struct Directory(PathBuf);

/// The file name of a chunk: the key with `+` for `/`, and the number. `None` if that would not be unique.
fn file_name(id: &ChunkId) -> Option<String> {
    let is_plain = id.key.0.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_".contains(&byte));
    is_plain.then(|| format!("{}.{}.chunk", id.key.0.replace('/', "+"), id.number))
}

fn parse(name: &str) -> Option<ChunkId> {
    let (key, number) = name.strip_suffix(".chunk")?.split_once('.')?;
    let id = ChunkId { key: Arc::new(ObjectKey(key.replace('+', "/"))), number: number.parse().ok()? };
    (file_name(&id)? == name).then_some(id)
}

impl Directory {
    pub fn new(parent: &Path) -> Self {
        Self(parent.join("chunks"))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    fn file(&self, id: &ChunkId) -> io::Result<PathBuf> {
        Ok(self.0.join(file_name(id).ok_or(io::ErrorKind::InvalidFilename)?))
    }

    /// Creates the directory for this user alone, and locks it until the result is dropped.
    pub fn claim(&self) -> io::Result<File> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        let directory = File::open(&self.0)?;
        match directory.try_lock() {
            Ok(()) => Ok(directory),
            Err(fs::TryLockError::Error(error)) => Err(error),
            Err(fs::TryLockError::WouldBlock) => {
                Err(io::Error::other("another process uses it; give each its own cache.directory"))
            }
        }
    }

    /// The chunks with the lengths of their files.
    pub fn list(&self) -> io::Result<impl Iterator<Item = (ChunkId, u64)>> {
        let chunk = |entry: fs::DirEntry| Some((parse(entry.file_name().to_str()?)?, entry.metadata().ok()?.len()));
        Ok(fs::read_dir(&self.0)?.map_while(Result::ok).filter_map(chunk))
    }

    /// Reads at most `length` bytes.
    pub fn read(&self, id: &ChunkId, length: usize) -> io::Result<Bytes> {
        let file = File::open(self.file(id)?)?;
        let mut bytes = Vec::with_capacity(length);
        // In one call where possible: `read_to_end` begins with small ones.
        rustix::io::read(&file, rustix::buffer::spare_capacity(&mut bytes))?;
        file.take(length.saturating_sub(bytes.len()) as u64).read_to_end(&mut bytes)?;
        Ok(bytes.into())
    }

    pub fn write(&self, id: &ChunkId, bytes: &[u8]) -> io::Result<()> {
        fs::write(self.file(id)?, bytes)
    }

    /// Writes whole blocks with `O_DIRECT`, which not all file systems support.
    pub fn write_directly(&self, id: &ChunkId, bytes: &[u8]) -> io::Result<File> {
        let file = File::create(self.file(id)?)?;
        direct::write_at(&file, bytes, 0)?;
        Ok(file)
    }

    pub fn remove(&self, id: &ChunkId) -> io::Result<()> {
        match self.file(id).map(fs::remove_file) {
            Ok(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// True also if that cannot be told.
    pub fn shares_volume_with(&self, other: &Path) -> bool {
        self.0.metadata().and_then(|own| Ok(own.dev() == other.metadata()?.dev())).unwrap_or(true)
    }

    /// The free bytes of the volume and its size, as `df` counts them.
    pub fn space(&self) -> io::Result<(u64, u64)> {
        let volume = rustix::fs::statvfs(&self.0)?;
        if volume.f_blocks == 0 {
            // The file system has no size, like ramfs.
            return Ok((u64::MAX, 0));
        }
        let blocks = volume.f_blocks.saturating_sub(volume.f_bfree).saturating_add(volume.f_bavail);
        Ok((volume.f_bavail.saturating_mul(volume.f_frsize), blocks.saturating_mul(volume.f_frsize)))
    }
}
