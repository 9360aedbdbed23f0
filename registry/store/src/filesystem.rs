//! A store that keeps objects as files in a directory, which is local or shared by several machines.
//!
//! An object is written to a file in `.unfinished`, synced, and renamed to its key. Then the directories are synced. So a file under a key
//! is always complete, except for blobs, which are renamed before they are synced. Files that a crashed process left in `.unfinished` are
//! removed at the next start.

mod file_reader;
mod network;
mod page_cache;
mod sharing;
mod temp_file;
mod writer;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use rustix::io::Errno;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::{ABANDONED_WRITE_AGE, LastingCause, ListedObject, OWNER, ObjectWriter, Store, StoreError};
use page_cache::Bypass;
use roadstead_types::object_key::ObjectKey;
use sharing::Sharing;
use temp_file::TempFile;
use writer::Writer;

/// The suffix of unfinished files that were written next to the objects.
const PART_FILE_SUFFIX: &str = ".part";
/// The maximum number of keys that a listing reads ahead.
const MAX_LISTED_AHEAD: usize = 256;

/// A call to a network file system blocks for as long as its server is down. Half of tokio's 512 threads must remain for the index.
static THREADS: Semaphore = Semaphore::const_new(256);

/// A store in a directory.
#[derive(Clone, Debug)]
pub struct FilesystemStore {
    root: PathBuf,
    durable: DurableDirectories,
    /// The number of bytes that blobs must leave free on the volume.
    floor: u64,
    sharing: Arc<Sharing>,
    bypass: Arc<Bypass>,
}

impl FilesystemStore {
    /// Opens the store and creates its directory.
    pub async fn open(root: &Path) -> Result<Self, StoreError> {
        let store = Self::at(root);
        let key = ObjectKey(root.display().to_string());

        let root = store.root.clone();
        let durable = store.durable.clone();
        let abandoned = move || {
            make_directory(&root, &root, &durable)?;
            temp_file::remove_abandoned(&root, ABANDONED_WRITE_AGE)
        };
        let abandoned = blocking("open the directory", &key, abandoned).await?;
        if abandoned > 0 {
            tracing::info!(files = abandoned, "removed unfinished files of a stopped process");
        }

        Ok(store)
    }

    fn at(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            durable: Arc::default(),
            floor: 0,
            sharing: Arc::default(),
            bypass: Arc::default(),
        }
    }

    /// Makes blobs leave this many bytes free on the volume. The index and its archive need space to delete content and so to free more.
    #[must_use]
    pub fn with_min_free_bytes(self, floor: u64) -> Self {
        Self { floor, ..self }
    }

    /// The bytes that an object must leave free. The archive and backups go on when blobs no longer fit, but leave the index the quarter
    /// of the floor that deletions need. No registry starts without [`OWNER`].
    fn floor_of(&self, key: &ObjectKey) -> u64 {
        match key.day() {
            Some(_) => self.floor,
            None if key.0 == OWNER => 0,
            None => self.floor / 2,
        }
    }

    /// Lists the files that are being written, or that a crashed process has left.
    pub fn list_unfinished(&self) -> BoxStream<'static, Result<ListedObject, StoreError>> {
        self.walk(temp_file::UNFINISHED_DIRECTORY.to_owned(), with_size)
    }

    /// Lists what `read` makes of the key and the entry of each file under `prefix`.
    fn walk<T: Send + 'static>(
        &self,
        prefix: String,
        read: fn(String, &fs::DirEntry) -> io::Result<Option<T>>,
    ) -> BoxStream<'static, Result<T, StoreError>> {
        let root = self.root.clone();
        let (sender, items) = tokio::sync::mpsc::channel(MAX_LISTED_AHEAD);

        // An epoch can have many millions of keys, so they are read as they are consumed.
        spawn_blocking(move || {
            let walked = files(&root, &prefix, &mut |key, entry| {
                if read(key, entry)?.is_none_or(|item| sender.blocking_send(Ok(item)).is_ok()) {
                    Ok(())
                } else {
                    Err(io::ErrorKind::BrokenPipe.into()) // the consumer has stopped
                }
            });
            if let Err(error) = walked {
                let _ = sender.blocking_send(Err(store_error("list", &ObjectKey(prefix), error)));
            }
        });

        stream::unfold(items, |mut items| async move { items.recv().await.map(|item| (item, items)) }).boxed()
    }

    /// Opens an object that should have at least `length` bytes.
    async fn open_object(&self, key: &ObjectKey, length: u64) -> Result<File, StoreError> {
        self.path(key)?;
        let root = self.root.clone();
        let name = key.clone();
        blocking("open", key, move || network::open(&root, &name, length)).await
    }

    /// The directory of a key prefix. Like a key, it must not lead outside of the store.
    fn prefix(&self, prefix: &str) -> Result<String, StoreError> {
        let prefix = prefix.trim_end_matches('/').to_owned();
        let key = ObjectKey(prefix.clone());
        self.check_shared("list", &key)?;
        self.path(&key)?;
        Ok(prefix)
    }

    /// The path of an object. Keys come from the index, which may come from a backup, so a key must not lead outside of the store.
    fn path(&self, key: &ObjectKey) -> Result<PathBuf, StoreError> {
        if is_key(&key.0) {
            Ok(self.root.join(&key.0))
        } else {
            Err(store_error("name a file for", key, io::Error::new(io::ErrorKind::InvalidInput, "invalid object key")))
        }
    }
}

/// Whether an object can have this key.
fn is_key(key: &str) -> bool {
    key.split('/').all(is_key_part) && !key.ends_with(PART_FILE_SUFFIX)
}

fn is_key_part(name: &str) -> bool {
    !name.is_empty()
        && !name.starts_with('.')
        && name.len() <= 128
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

fn store_error(operation: &'static str, key: &ObjectKey, error: io::Error) -> StoreError {
    match error.kind() {
        io::ErrorKind::NotFound => StoreError::NotFound { key: key.clone() },
        // An object that is shorter than its record is damaged. This must not look like its end, nor like a temporary failure.
        io::ErrorKind::UnexpectedEof => StoreError::Truncated { key: key.clone() },
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StoreError::Full,
        _ if is_unreadable(&error) => {
            let source = Box::new(LastingCause::Unreadable(Box::new(error)));
            StoreError::Unavailable { operation, key: key.clone(), source }
        }
        _ => StoreError::Unavailable { operation, key: key.clone(), source: Box::new(error) },
    }
}

/// Whether an error concerns the file, and not the resources of the process. File systems report bad sectors and checksums as `EIO` or
/// `EBADMSG`, and damaged metadata as `EUCLEAN`.
fn is_unreadable(error: &io::Error) -> bool {
    let lasting = [Errno::IO, Errno::BADMSG, Errno::UCLEAN, Errno::ACCESS, Errno::ISDIR, Errno::NOTDIR, Errno::LOOP];
    Errno::from_io_error(error).is_some_and(|number| lasting.contains(&number))
}

async fn blocking<T: Send + 'static>(
    operation: &'static str,
    key: &ObjectKey,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, StoreError> {
    let thread = THREADS.acquire().await;
    let work = move || {
        let _thread = thread; // a cancelled call keeps its thread, too
        work()
    };
    match spawn_blocking(work).await {
        Ok(result) => result.map_err(|error| store_error(operation, key, error)),
        Err(error) => Err(store_error(operation, key, io::Error::other(error))),
    }
}

/// The directories that this process has synced into their parents. An existing directory may not be durable yet: its creator may have
/// crashed, or may still be about to sync it.
type DurableDirectories = Arc<Mutex<BTreeSet<PathBuf>>>;

/// Creates a directory and its parents up to `root`, and syncs each into its parent.
fn make_directory(root: &Path, path: &Path, durable: &DurableDirectories) -> io::Result<()> {
    let directories = || durable.lock().unwrap_or_else(PoisonError::into_inner);
    match create_private(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            if directories().contains(path) {
                return Ok(());
            }
            // The parents may not be durable, either.
            if let Some(parent) = path.parent()
                && path != root
            {
                make_directory(root, parent, durable)?;
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            if let Some(parent) = path.parent() {
                make_directory(root, parent, durable)?;
            }
            match create_private(path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                other => other?,
            }
        }
        other => other?,
    }

    sync_parent(path)?;
    directories().insert(path.to_owned());
    Ok(())
}

/// Only the owner of the process may read pushed content. All others must pull it from the registry.
fn create_private(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt as _;
    fs::DirBuilder::new().mode(0o700).create(path)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => File::open(".")?.sync_all(),
        Some(parent) => File::open(parent)?.sync_all(),
        None => Ok(()),
    }
}

#[async_trait]
impl Store for FilesystemStore {
    fn as_directory(&self) -> Option<&Self> {
        Some(self)
    }

    async fn create(&self, key: &ObjectKey) -> Result<Box<dyn ObjectWriter>, StoreError> {
        self.check_shared("create", key)?;
        let path = self.path(key)?;
        let unfinished = TempFile::new(self, path, self.floor_of(key));
        let unfinished = unfinished.map_err(|error| store_error("create", key, io::Error::other(error)))?;
        Ok(Box::new(Writer::new(key.clone(), unfinished)))
    }

    async fn read(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        self.check_shared("open", key)?;
        let file = match self.open_object(key, range.end).await {
            Err(StoreError::NotFound { .. }) if key.day().is_some() && self.sharing.is_in_doubt() => {
                let doubt = "it is not in this directory, which cannot be written and so may not be that of the other processes";
                return Err(store_error("open", key, io::Error::other(doubt)));
            }
            opened => opened?,
        };
        Ok(file_reader::read(key.clone(), file, range.start, range.end).boxed())
    }

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError> {
        self.check_shared("delete", key)?;
        let path = self.path(key)?;
        blocking("delete", key, move || remove(&path)).await
    }

    async fn list(&self, prefix: &str) -> Result<BoxStream<'static, Result<ObjectKey, StoreError>>, StoreError> {
        Ok(self.walk(self.prefix(prefix)?, |key, _| Ok(is_key(&key).then_some(ObjectKey(key)))))
    }

    async fn list_sizes(
        &self,
        prefix: &str,
    ) -> Result<BoxStream<'static, Result<ListedObject, StoreError>>, StoreError> {
        Ok(self.walk(self.prefix(prefix)?, with_size))
    }

    async fn abort_stale(&self, prefix: &str, age: Duration) -> Result<u64, StoreError> {
        let root = self.root.clone();
        let prefix = self.prefix(prefix)?;
        let key = ObjectKey(prefix.clone());

        blocking("remove unfinished files of", &key, move || {
            let mut removed = temp_file::remove_abandoned(&root, age)?;
            files(&root, &prefix, &mut |key, entry| {
                if key.strip_suffix(PART_FILE_SUFFIX).is_some_and(is_key) && is_old(entry, age)? {
                    remove(&entry.path())?;
                    removed += 1;
                }
                Ok(())
            })?;
            Ok(removed)
        })
        .await
    }
}

/// `None` if the file was removed in the meantime.
fn with_size(key: String, entry: &fs::DirEntry) -> io::Result<Option<ListedObject>> {
    match entry.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => Ok(Some(ListedObject { key: ObjectKey(key), bytes: other?.len() })),
    }
}

/// Whether the last write to a file is at least `age` ago.
fn is_old(entry: &fs::DirEntry, age: Duration) -> io::Result<bool> {
    let written = match entry.metadata() {
        // Its writer has finished in the meantime.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        other => other?.modified()?,
    };
    Ok(SystemTime::now().duration_since(written).is_ok_and(|since| since >= age))
}

/// Removes a file, if it exists.
fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Calls `visit` for each file under `prefix`, with its key. It stays out of directories that no key leads into, such as `lost+found`
/// and `.snapshot`: they may be unreadable, or hold copies of all objects.
fn files(root: &Path, prefix: &str, visit: &mut dyn FnMut(String, &fs::DirEntry) -> io::Result<()>) -> io::Result<()> {
    let opened = network::open(root, &ObjectKey(prefix.to_owned()), 0);
    let entries = match opened.and_then(|_| fs::read_dir(root.join(prefix))) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => return Ok(()),
        other => other?,
    };

    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let key = format!("{prefix}/{name}");
        if !entry.file_type()?.is_dir() {
            visit(key, &entry)?;
        } else if is_key_part(&name) {
            files(root, &key, visit)?;
        }
    }

    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    /// More than a writer keeps in memory, so that it creates a file.
    const LARGE: Bytes = Bytes::from_static(&[7; 1 << 20]);

    async fn write(store: &FilesystemStore, key: &ObjectKey, content: &'static [u8]) {
        let mut writer = store.create(key).await.unwrap();
        writer.write(Bytes::from_static(content)).await.unwrap();
        writer.finish().await.unwrap();
    }

    fn key(name: &str) -> ObjectKey {
        ObjectKey(format!("blobs/c/1/20260101/{name}"))
    }

    #[tokio::test]
    async fn an_unfinished_object_is_invisible_and_its_file_is_removed() {
        let root = tempfile::tempdir().unwrap();
        let store = FilesystemStore::open(root.path()).await.unwrap();
        let mut writer = store.create(&key("a")).await.unwrap();
        writer.write(LARGE).await.unwrap();
        assert!(matches!(store.read(&key("a"), 0..4).await, Err(StoreError::NotFound { .. })));
        let listed: Vec<_> = store.list("blobs/c/1/").await.unwrap().try_collect().await.unwrap();
        assert_eq!(listed, []);
        let unfinished = || fs::read_dir(root.path().join(".unfinished")).unwrap().count();
        assert_eq!(unfinished(), 1);
        drop(writer);
        assert_eq!(unfinished(), 0);
    }

    #[tokio::test]
    async fn pushed_content_is_private_to_the_owner_of_the_process() {
        use std::os::unix::fs::PermissionsExt as _;
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("blobs");
        let store = FilesystemStore::open(&directory).await.unwrap();
        write(&store, &key("a"), b"secret").await;
        for path in [&directory, &directory.join("blobs")] {
            assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o700, "{}", path.display());
        }
    }

    #[tokio::test]
    async fn unfinished_files_next_to_objects_are_removed_by_age() {
        let root = tempfile::tempdir().unwrap();
        let store = FilesystemStore::open(root.path()).await.unwrap();
        write(&store, &key("whole"), b"whole").await;
        fs::write(root.path().join(key("a.0123.part").0), b"a part").unwrap();
        assert_eq!(store.abort_stale("blobs/c/1/", Duration::from_hours(1)).await.unwrap(), 0);
        assert_eq!(store.abort_stale("blobs/c/1/", Duration::ZERO).await.unwrap(), 1);
        let listed: Vec<_> = store.list("blobs/c/1/").await.unwrap().try_collect().await.unwrap();
        assert_eq!(listed, [key("whole")]);
    }

    #[tokio::test]
    async fn a_key_that_leads_outside_of_the_store_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        let store = FilesystemStore::open(root.path()).await.unwrap();
        for text in ["../x", "/etc/passwd", "a//b", "a/../../b", "", ".hidden", "a/b\0c", "x.part", "a/."] {
            let key = ObjectKey(text.into());
            assert!(matches!(store.create(&key).await, Err(StoreError::Unavailable { .. })), "{text:?}");
            assert!(store.read(&key, 0..1).await.is_err(), "{text:?}");
            assert!(store.delete(&key).await.is_err(), "{text:?}");
            assert!(store.list(&format!("{text}/")).await.is_err(), "{text:?}");
            assert!(store.abort_stale(&format!("{text}/"), Duration::ZERO).await.is_err(), "{text:?}");
        }
    }

    #[tokio::test]
    async fn a_listing_can_be_long_and_can_be_abandoned() {
        let root = tempfile::tempdir().unwrap();
        let store = FilesystemStore::open(root.path()).await.unwrap();
        let day = root.path().join("blobs/c/1/20260101");
        fs::create_dir_all(&day).unwrap();
        for number in 0..MAX_LISTED_AHEAD * 3 {
            File::create(day.join(number.to_string())).unwrap();
        }
        let listed: Vec<_> = store.list("blobs/c/1/").await.unwrap().try_collect().await.unwrap();
        assert_eq!(listed.len(), MAX_LISTED_AHEAD * 3);
        let first: Vec<_> = store.list("blobs/c/1/").await.unwrap().take(2).try_collect().await.unwrap();
        assert_eq!(first.len(), 2);
    }

    #[tokio::test]
    async fn an_object_shorter_than_its_range_is_an_error() {
        let root = tempfile::tempdir().unwrap();
        let store = FilesystemStore::open(root.path()).await.unwrap();
        write(&store, &key("a"), b"short").await;
        let read: Result<Vec<_>, _> = store.read(&key("a"), 2..9).await.unwrap().try_collect().await;
        assert!(matches!(read, Err(StoreError::Truncated { .. })));
        let read: Vec<_> = store.read(&key("a"), 2..5).await.unwrap().try_collect().await.unwrap();
        assert_eq!(read.concat(), b"ort");
    }
}
