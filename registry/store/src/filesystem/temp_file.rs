//! Files that are being written and are not objects yet. They are all in one directory, and each is locked by its writer. A file without a
//! lock was left by a crashed process and is removed. On file systems without locks the age decides. On network file systems both count,
//! because a lock may be known only to the machine that holds it.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;

use super::{FilesystemStore, is_old, make_directory, network, sync_parent};
use crate::disk_space::free_bytes;

/// Begins with a dot, so no key can lead there.
pub const UNFINISHED_DIRECTORY: &str = ".unfinished";

/// The name of a file is this many random bytes, in hexadecimal.
const NAME_BYTES: usize = 16;

/// On a network file system, a file without a lock is abandoned after this time without a write. Requests end sooner if they send nothing.
const IDLE_TIME_ON_NETWORK: Duration = Duration::from_hours(1);

/// Bytes for the end of a file.
#[derive(Debug, Default)]
pub struct Append {
    pub pieces: Vec<Bytes>,
    /// The length of the file before.
    pub offset: u64,
    /// Whether they belong to a large blob.
    pub is_large: bool,
}

/// A file that will become an object.
#[derive(Debug)]
pub struct TempFile {
    store: FilesystemStore,
    /// The temporary path, until the file is complete.
    path: PathBuf,
    object: PathBuf,
    /// The number of bytes that must stay free on the volume.
    floor: u64,
}

impl TempFile {
    pub fn new(
        store: &FilesystemStore,
        object: PathBuf,
        floor: u64,
    ) -> Result<Self, roadstead_types::random::RandomError> {
        let random = roadstead_types::random::bytes::<NAME_BYTES>()?;
        let path = store.root.join(UNFINISHED_DIRECTORY).join(hex::encode(random));
        Ok(Self { store: store.clone(), path, object, floor })
    }

    /// The name of the file in [`UNFINISHED_DIRECTORY`].
    pub fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Creates the file.
    pub fn create(&self) -> io::Result<File> {
        make_directory(&self.store.root, &self.store.root.join(UNFINISHED_DIRECTORY), &self.store.durable)?;
        loop {
            let file = File::options().write(true).create_new(true).open(&self.path)?;
            let _ = file.lock(); // see `remove_abandoned` for file systems without locks
            // `remove_abandoned` may have removed the file just before it was locked.
            if file.metadata()?.nlink() > 0 {
                return Ok(file);
            }
        }
    }

    /// Appends to the file, unless that would leave less than the required free space. Returns how many bytes have bypassed the page cache.
    pub fn write(&self, file: &File, append: &Append) -> io::Result<usize> {
        let bytes: usize = append.pieces.iter().map(Bytes::len).sum();
        if self.floor > 0 && bytes > 0 && free_bytes(&self.store.root)? < self.floor.saturating_add(bytes as u64) {
            return Err(io::ErrorKind::StorageFull.into());
        }

        let mut offset = append.offset;
        let mut direct_bytes = 0;
        for piece in &append.pieces {
            if append.is_large {
                direct_bytes += self.store.bypass.write_at(file, piece, offset)?;
            } else {
                file.write_all_at(piece, offset)?;
            }
            offset += piece.len() as u64;
        }
        Ok(direct_bytes)
    }

    /// Makes the file durable and then renames it to its object, so that there is never an incomplete object, not even after a crash.
    pub fn sync_and_publish(&self, file: &File) -> io::Result<()> {
        file.sync_all()?;
        self.rename()?;
        sync_parent(&self.object)
    }

    /// Renames the file to its object and then makes both durable. This is faster, because most file systems write the new name to disk
    /// together with the content. It is for objects that nobody looks for before they are durable: a crash may leave an incomplete one.
    pub fn publish_and_sync(&self, file: &File) -> io::Result<()> {
        self.store.sharing.check_before_blob(&self.store.root)?;
        self.rename()?;
        file.sync_all().and_then(|()| sync_parent(&self.object)).inspect_err(|_| self.unpublish())
    }

    /// Removes the object, which could not be made durable.
    pub fn unpublish(&self) {
        let _ = super::remove(&self.object); // otherwise it is removed with the other orphans
    }

    fn rename(&self) -> io::Result<()> {
        if let Some(parent) = self.object.parent() {
            make_directory(&self.store.root, parent, &self.store.durable)?;
        }
        fail::fail_point!("blobs::directory::before_rename");
        fs::rename(&self.path, &self.object)?;
        fail::fail_point!("blobs::directory::after_rename");
        Ok(())
    }

    /// Whether calls can block for long, because the directory may be on another machine.
    pub fn may_hang(&self) -> bool {
        self.store.sharing.is_of_cluster()
    }

    /// Removes the file, if it exists.
    pub fn remove(&self) -> io::Result<()> {
        super::remove(&self.path)
    }
}

/// Removes abandoned files and returns their number: those without a lock or, on file systems without locks, those that were last written
/// at least `age` ago.
pub fn remove_abandoned(root: &Path, age: Duration) -> io::Result<u64> {
    let entries = match fs::read_dir(root.join(UNFINISHED_DIRECTORY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        other => other?,
    };

    let is_network = network::is_network(root);
    let mut removed = 0;
    for entry in entries {
        let entry = entry?;
        // Files of other programs may be impossible to open or to remove, as the `.nfs…` of NFS are.
        if !hex::decode(entry.file_name().as_encoded_bytes()).is_ok_and(|name| name.len() == NAME_BYTES) {
            continue;
        }
        if is_network && !is_old(&entry, age.min(IDLE_TIME_ON_NETWORK))? {
            continue;
        }

        let path = entry.path();
        // The file may become an object in the meantime, but then it has another path.
        let file = match File::options().write(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            other => other?,
        };
        let is_abandoned = match file.try_lock() {
            Ok(()) => true,
            Err(TryLockError::WouldBlock) => false,
            Err(TryLockError::Error(_)) => is_old(&entry, age)?,
        };

        if is_abandoned {
            super::remove(&path)?;
            removed += 1;
        }
    }

    Ok(removed)
}
