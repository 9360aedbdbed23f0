//! Merges the segments of a blob that was pushed in chunks into one object. The blob can then be read in one request
//! and offered as a redirect. One entry replaces the segments. Running downloads can read the old objects until the
//! reader pause is over.
//!
//! Blobs of many small chunks are merged right after their push, all others by the scrub (`reclaim::scrub`).

use std::sync::Arc;

use futures::StreamExt;
use tokio::sync::Semaphore;

use super::PushError;
use super::upload::{MAX_JOINED_SEGMENTS, MAX_UPLOAD_SEGMENTS, new_key, object_key};
use crate::app::App;
use roadstead_index::Index;
use roadstead_protocol::command::{Command, ReplaceSegments};
use roadstead_protocol::query::{GetBlob, StoredBlob};
use roadstead_store::blob_reader::{self, ReadError};
use roadstead_store::cache::{BlobCache, Origin};
use roadstead_store::{ObjectWriter, Store};
use roadstead_types::checksum::ChecksumBuilder;
use roadstead_types::digest::Digest;
use roadstead_types::object_key::ObjectKey;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::{Segment, SegmentLocation};

/// A blob of at least this many segments that are small on average is merged right after its push.
const MIN_MANY_SEGMENTS: usize = 16;
const MAX_SMALL_SEGMENT_BYTES: u64 = 1 << 20;

/// Merges one blob after the other, so that pushes keep most of the store's speed.
static MERGING: Semaphore = Semaphore::const_new(1);

/// Starts to merge a blob that was just pushed as `segments` segments, if these are many and small.
pub fn start_if_many(app: &Arc<App>, repository: &RepositoryName, digest: Digest, size: u64, segments: usize) {
    let are_small = segments >= MIN_MANY_SEGMENTS && size <= segments as u64 * MAX_SMALL_SEGMENT_BYTES;
    let may_be_joined = segments > MAX_UPLOAD_SEGMENTS - MAX_JOINED_SEGMENTS;
    if are_small || may_be_joined {
        start(app, repository, digest, size);
    }
}

/// Starts to merge the segments of a blob, if one object can hold all of them.
pub fn start(app: &Arc<App>, repository: &RepositoryName, digest: Digest, size: u64) {
    if size > app.store.max_object_bytes() {
        return;
    }

    let app = Arc::clone(app);
    let repository = repository.clone();
    tokio::spawn(async move {
        let Ok(_permit) = MERGING.acquire().await else { return };
        let query = GetBlob { repository, digest, linearizable: true, for_push: false };
        let merged = async {
            let Some(blob) = app.index.query(query).await?.into_option().filter(|blob| !blob.damaged) else {
                return Ok(false); // deleted in the meantime
            };
            run(&app.index, &app.cache, &StoredBlob { digest, size, segments: blob.segments, damaged: false }).await
        };

        if let Err(error) = merged.await {
            tracing::info!(%digest, %error, "could not merge the chunks of a blob; the next scrub does");
        }
    });
}

/// Rewrites a blob as one object. Returns whether it did: a blob that cannot be read completely stays unchanged, and so
/// does one that changed in the meantime.
pub async fn run(index: &Index, cache: &BlobCache, blob: &StoredBlob) -> Result<bool, PushError> {
    // The next scrub marks a damaged blob.
    let Some((key, new)) = write_as_one(index, cache, &blob.segments).await? else { return Ok(false) };

    let old = blob.segments.iter().filter_map(object_key);
    let replace = ReplaceSegments { digest: blob.digest, old: old.collect(), new };
    match index.submit(None, Command::ReplaceSegments(replace)).await {
        Ok(_) => Ok(true),
        Err(error) if error.had_no_effect() => {
            cache.store().delete(&key).await?;
            Ok(false)
        }
        Err(error) => Err(error.into()), // the result is unknown: if the entry was not applied, the object is an orphan
    }
}

/// Copies segments into a new object, and returns it with its segment. `None` if one of them is damaged.
pub(super) async fn write_as_one(
    index: &Index,
    cache: &BlobCache,
    segments: &[Segment],
) -> Result<Option<(ObjectKey, Segment)>, PushError> {
    let key = new_key(index)?;
    let length = segments.iter().map(|segment| segment.length).sum();

    let mut writer = cache.create(&key, Origin::Push).await?;
    writer.set_min_blob_bytes(length);
    let sums = match copy(cache.store(), segments, length, writer.as_mut()).await {
        Ok(sums) => sums,
        Err(error) => {
            writer.abort().await;
            return match error {
                ReadError::Store(error) => Err(error.into()),
                ReadError::Damaged { .. } | ReadError::InlineDamaged => Ok(None),
            };
        }
    };
    writer.finish().await?;

    let segment = Segment { length, place: SegmentLocation::Object(key.clone()), sums: sums.finish() };
    Ok(Some((key, segment)))
}

async fn copy(
    store: &Arc<dyn Store>,
    segments: &[Segment],
    length: u64,
    writer: &mut dyn ObjectWriter,
) -> Result<ChecksumBuilder, ReadError> {
    let mut sums = ChecksumBuilder::default();
    let mut stream = blob_reader::read(Arc::clone(store), segments.to_vec(), 0..length);
    while let Some(bytes) = stream.next().await {
        let bytes = bytes?;
        sums.update(&bytes);
        writer.write(bytes).await?;
    }
    Ok(sums)
}
