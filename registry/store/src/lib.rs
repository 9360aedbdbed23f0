//! Object storage: the [`Store`] trait with its contract, and the stores that implement it.
//!
//! An object is written once, under a key that is never reused, and never changes. So the contract needs no overwrite, append, copy or
//! conditional write, and any object storage works. The push path writes objects, readers read ranges, and the reclaimer lists days and deletes
//! objects. A store knows nothing of digests, repositories or the index.

pub mod blob_reader;
pub mod bucket;
pub mod buffer_pool;
pub mod cache;
pub mod cloud;
mod direct;
pub mod disk_space;
pub mod filesystem;
pub mod health;
pub mod instrumented;
pub mod open;
pub mod s3;
pub mod upload_memory;

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use roadstead_types::object_key::ObjectKey;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a store operation failed, by what the caller can do about it.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no such object.
    #[error("object {key} is not in the store")]
    NotFound { key: ObjectKey },
    /// The object has fewer bytes than its record in the index says, so it is damaged.
    #[error("object {key} is truncated")]
    Truncated { key: ObjectKey },
    /// The store has no space. Nothing was stored.
    #[error("the store is full")]
    Full,
    /// The store failed or did not respond in time, even after retries.
    #[error("could not {operation} {key}")]
    Unavailable {
        operation: &'static str,
        key: ObjectKey,
        #[source]
        source: BoxError,
    },
}

/// A cause of [`StoreError::Unavailable`] that another attempt does not change.
#[derive(Debug, thiserror::Error)]
pub enum LastingCause {
    /// The service says that there is no such bucket.
    #[error(transparent)]
    NoBucket(BoxError),
    /// The store answers, but does not return the object. It may be in an archive class, lack its encryption key, or be on a bad sector.
    /// Wrong credentials look the same.
    #[error(transparent)]
    Unreadable(BoxError),
}

/// The cause of [`StoreError::Unavailable`] while a bucket answers no call at all. Calls then fail without a wait.
#[derive(Debug, thiserror::Error)]
#[error("the storage does not answer")]
pub struct Hang;

impl StoreError {
    pub fn lasting_cause(&self) -> Option<&LastingCause> {
        self.cause()
    }

    pub fn is_hang(&self) -> bool {
        self.cause::<Hang>().is_some()
    }

    fn cause<T: std::error::Error + 'static>(&self) -> Option<&T> {
        let Self::Unavailable { source, .. } = self else { return None };
        // The cache shares one cause among all readers of a chunk.
        match source.downcast_ref::<Arc<dyn std::error::Error + Send + Sync>>() {
            Some(shared) => shared.downcast_ref(),
            None => source.downcast_ref(),
        }
    }
}

/// The key of the object that names the cluster of a store. A mount point without its volume lacks it.
pub const OWNER: &str = "OWNER";

/// Writes that are unfinished for this long are abandoned and can be removed. No request takes so much time.
pub const ABANDONED_WRITE_AGE: Duration = Duration::from_hours(48);

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedObject {
    pub key: ObjectKey,
    pub bytes: u64,
}

/// A store of objects.
///
/// # Contract
/// - `create`, then `finish`: after `finish` has returned, the object survives any crash, and every reader sees it completely.
/// - Before that, and if the writer is dropped or `finish` fails, readers see nothing, or a complete object that nothing refers to. `list`
///   and `abort_stale` find what is left behind.
/// - `read` returns exactly the bytes of the range, or ends with an error. It never ends early without one.
/// - `delete` succeeds if the object does not exist.
/// - `list` returns every object with the prefix at least once, if it was finished before the call.
/// - `list_sizes` returns the same objects with their exact sizes, or ends with an error.
/// - No name that another program has given to a file makes a list fail. A list may have such files, so callers check the form of keys.
#[async_trait]
pub trait Store: Send + Sync + fmt::Debug + 'static {
    /// Begins to write a new object.
    async fn create(&self, key: &ObjectKey) -> Result<Box<dyn ObjectWriter>, StoreError>;

    /// Reads `range` of an object, in buffers of at most 1 MiB.
    async fn read(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError>;

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError>;

    /// The maximum size of an object. A larger blob consists of several objects.
    fn max_object_bytes(&self) -> u64 {
        u64::MAX
    }

    /// Whether each call is a request to a service, which may charge for it.
    fn is_remote(&self) -> bool {
        false
    }

    /// This store, if it is a directory.
    fn as_directory(&self) -> Option<&filesystem::FilesystemStore> {
        None
    }

    /// Whether the store has asked for fewer requests in the last seconds. Callers should then send only those that they need.
    fn is_throttled(&self) -> bool {
        false
    }

    /// Whether the store is known to answer no call at all. See [`Hang`].
    fn hangs(&self) -> bool {
        false
    }

    /// When the store last refused a write because it was full. `None` also if that is not recorded.
    fn last_full(&self) -> Option<std::time::Instant> {
        None
    }

    /// How many calls have failed so far because the store was unavailable. 0 if they are not counted.
    fn failures(&self) -> u64 {
        0
    }

    /// Lists the keys that begin with `prefix`, which ends in `/`: one day, or one epoch.
    async fn list(&self, prefix: &str) -> Result<BoxStream<'static, Result<ObjectKey, StoreError>>, StoreError>;

    /// Like [`Self::list`], with the size of each object. It fails for a store that does not know sizes.
    async fn list_sizes(
        &self,
        prefix: &str,
    ) -> Result<BoxStream<'static, Result<ListedObject, StoreError>>, StoreError> {
        let key = ObjectKey(prefix.to_owned());
        let source = BoxError::from("this store lists no sizes");
        Err(StoreError::Unavailable { operation: "list", key, source })
    }

    /// A URL from which a client can read the object for the time `valid`. `None` means that the store cannot make one now.
    async fn presign(&self, _key: &ObjectKey, _valid: Duration) -> Result<Option<String>, StoreError> {
        Ok(None)
    }

    /// Removes unfinished writes that are older than `age`, and returns their number.
    async fn abort_stale(&self, _prefix: &str, _age: Duration) -> Result<u64, StoreError> {
        Ok(0)
    }
}

/// An object being written.
#[async_trait]
pub trait ObjectWriter: Send {
    /// Says before the first write that the object is a part of a blob with at least this size.
    fn set_min_blob_bytes(&mut self, _bytes: u64) {}

    /// Adds bytes to the object. It may return before they are stored, and it waits if too many are in transit. Empty bytes
    /// show that the source is not idle.
    async fn write(&mut self, bytes: Bytes) -> Result<(), StoreError>;

    /// Makes the object complete and durable.
    async fn finish(self: Box<Self>) -> Result<(), StoreError>;

    /// Gives up the object and removes what was written, as far as possible now.
    async fn abort(self: Box<Self>);
}

/// A secret of a store without what an editor or a shell has added.
fn without_line_end(secret: &str) -> String {
    roadstead_config::input::secret::trim(secret).to_owned()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
