//! Keeps the index true about blobs whose objects are damaged, missing or unreadable.
//!
//! A blob that is marked as damaged counts as missing for clients that push, and their upload replaces it. The mark also ends when the
//! blob can be read completely again, as after objects were restored from older versions.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};

use crate::archive::object_io::{self, ListedBlobObjects};
use crate::archive::owner::{self, OwnerError};
use crate::state::records::objects;
use crate::{Index, IndexError};
use roadstead_protocol::command::{Command, MarkDamaged, MarkIntact};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::query::{GetStoredBlob, ListBlobs, StoredBlob};
use roadstead_protocol::rpc::client::causes;
use roadstead_store::blob_reader::{self, ReadError};
use roadstead_store::{Store, StoreError};
use roadstead_types::digest::Digest;
use roadstead_types::object_key::ObjectKey;
use roadstead_types::segment::Segment;

const BLOBS_PER_QUERY: usize = 500;
const CONCURRENT_OBJECT_CHECKS: usize = 32;

/// Why the state of a blob could not be found out or recorded.
#[derive(Debug, thiserror::Error)]
pub enum DamageError {
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Owner(#[from] OwnerError),
}

/// Marks a blob if a failed read shows that its object is bad. Returns whether it did.
pub async fn mark_after_read(
    index: &Index,
    store: &dyn Store,
    digest: Digest,
    error: &ReadError,
) -> Result<bool, DamageError> {
    let Some(key) = error.bad_object() else { return Ok(false) };

    // An empty store, that of another cluster, or one that refuses everything says nothing about this blob.
    if matches!(error, ReadError::Store(_)) {
        owner::check_owner(store, index.cluster()).await.inspect_err(|_| index.doubt_store())?;
    }

    let is_marked = mark(index, digest, key).await?;
    if is_marked {
        tracing::error!(%digest, error = causes(error), "a blob is damaged; push it again to repair it");
    }
    Ok(is_marked)
}

/// Tries the stored copy of a blob before an upload of it is committed, which the index would drop as a duplicate. After any failure,
/// the upload replaces the copy.
///
/// Only the last chunk of each object is read, since the client waits.
pub async fn try_stored_copy(index: &Index, store: &Arc<dyn Store>, digest: Digest) -> Result<(), IndexError> {
    let stored = match index.query_allow_stale(GetStoredBlob { digest }).await {
        Err(IndexError::Unsupported { .. }) => return Ok(()), // during a rolling upgrade
        found => found?.answer.filter(|blob| !blob.damaged),
    };
    let Some(blob) = stored else { return Ok(()) };

    let ends = futures::stream::iter(blob.segments).map(|segment| async move {
        let key = objects::keys(std::slice::from_ref(&segment)).next()?.clone();
        // Unlike the store, this reader also verifies the checksum of the chunk.
        let last_byte = object_io::last_byte(segment.length);
        let read = blob_reader::read(Arc::clone(store), vec![segment], last_byte).try_collect::<Vec<_>>().await;
        read.err().map(|error| (key, error))
    });
    let mut failures = ends.buffer_unordered(CONCURRENT_OBJECT_CHECKS).filter_map(std::future::ready).boxed();
    let Some((key, error)) = failures.next().await else { return Ok(()) };

    tracing::warn!(%digest, error = causes(&error), "the stored copy of a blob is damaged; an upload replaces it");
    mark(index, digest, &key).await.map(drop)
}

/// Reads a marked blob completely, and removes the mark if the blob is intact. Returns whether it did.
pub async fn unmark_if_intact(
    index: &Index,
    store: &Arc<dyn Store>,
    digest: Digest,
    segments: &[Segment],
) -> Result<bool, IndexError> {
    if index.level().await? < RELEASE_0_5_LEVEL || verify(store, segments).await.is_err() {
        return Ok(false);
    }
    let keys = objects::keys(segments).cloned().collect();
    submit_if_current(index, Command::MarkIntact(MarkIntact { digest, keys })).await
}

/// Reads and verifies all bytes of a blob in the store itself, without the cache.
pub async fn verify(store: &Arc<dyn Store>, segments: &[Segment]) -> Result<(), ReadError> {
    let size = segments.iter().map(|segment| segment.length).sum();
    let chunks = blob_reader::read(Arc::clone(store), segments.to_vec(), 0..size);
    chunks.try_for_each(|_| std::future::ready(Ok(()))).await
}

impl Index {
    /// Marks all blobs whose objects the store lacks, unless it is the store of another cluster.
    pub(crate) async fn mark_lost_blobs(&self, store: &dyn Store) -> Result<(), DamageError> {
        owner::check_owner(store, self.cluster()).await?;
        let lost = mark_missing(self, store).await?;
        tracing::info!(lost, "finished the search for lost blobs; a push of a lost blob repairs it");
        Ok(())
    }
}

/// Marks all blobs whose objects the store lacks, and returns their number.
pub(crate) async fn mark_missing(index: &Index, store: &dyn Store) -> Result<usize, DamageError> {
    let listed = ListedBlobObjects::list(store, &index.cluster().id).await?;
    let mut marked = 0;
    let mut last = None;
    loop {
        let page = index.query(ListBlobs { last, limit: BLOBS_PER_QUERY }).await?;
        last = page.items.last().map(|blob| blob.digest);

        let checks = futures::stream::iter(page.items).map(|blob| mark_if_missing(index, store, &listed, blob));
        let results: Vec<bool> = checks.buffer_unordered(CONCURRENT_OBJECT_CHECKS).try_collect().await?;
        marked += results.into_iter().filter(|is_marked| *is_marked).count();
        if !page.more {
            return Ok(marked);
        }
    }
}

async fn mark_if_missing(
    index: &Index,
    store: &dyn Store,
    listed: &ListedBlobObjects,
    blob: StoredBlob,
) -> Result<bool, DamageError> {
    let unlisted = objects::keys(&blob.segments).find(|key| !listed.contains(key));
    let Some(key) = unlisted.filter(|_| !blob.damaged) else { return Ok(false) };

    // Another process may have written the object since the listing.
    match object_io::get(store, key, 0..1).await {
        Err(StoreError::NotFound { .. }) => Ok(mark(index, blob.digest, key).await?),
        found => Ok(found.map(|_| false)?),
    }
}

async fn mark(index: &Index, digest: Digest, key: &ObjectKey) -> Result<bool, IndexError> {
    submit_if_current(index, Command::MarkDamaged(MarkDamaged { digest, key: key.clone() })).await
}

/// Returns `false` if the blob was deleted or replaced in the meantime.
async fn submit_if_current(index: &Index, command: Command) -> Result<bool, IndexError> {
    match index.submit(None, command).await {
        Err(IndexError::Refused { .. }) => Ok(false),
        submitted => submitted.map(|_| true),
    }
}
