//! Receives the body of a request into one segment, or into several if the store limits the size of an object.
//!
//! Each buffer is hashed and checksummed on a thread of the blocking pool. At the same time it is written to the store,
//! and the next one is filled. So a push runs at the speed of the slowest of the three, and uses two buffers.
//!
//! A fast body gets buffers of a MiB, as long as their total is below a limit. A slow body gets small ones, so that
//! thousands of slow uploads use little memory. A small body stays in memory, is saved in the index, and never reaches
//! the store.
//!
//! Called by [`super::upload`] and by mirrors. This module knows nothing of uploads. What it writes is invisible until an entry names
//! the segment.

use std::error::Error;

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::fail_points;
use super::resumable_hash::UploadHashes;
use roadstead_store::buffer_pool::PooledBuffer;
use roadstead_store::cache::BlobCache;
use roadstead_store::{ObjectWriter, StoreError};
use roadstead_types::checksum::{CHUNK_BYTES, ChecksumBuilder};
use roadstead_types::object_key::ObjectKey;
use roadstead_types::segment::{Segment, SegmentLocation};

/// Why a body ended early. The text is for the log.
pub type BodyError = Box<dyn Error + Send + Sync>;

/// The body of a request, as handlers see it.
pub type RequestBody = UnsyncBoxBody<Bytes, BodyError>;

/// The minimum size of a buffer that is passed on before it is full, when the client is slower than the store.
const MIN_PARTIAL_BUFFER_BYTES: usize = 16 << 10;
/// The size of a buffer when no large one is available.
const SMALL_BUFFER_BYTES: usize = 64 << 10;
/// Limits the buffers of a MiB of all bodies together. A body that gets none continues with smaller ones, so it never
/// waits.
static LARGE_BUFFERS: Semaphore = Semaphore::const_new(64);

/// Up to this size, hashing takes no longer than a switch to another thread and back.
const MAX_IN_PLACE_HASH_BYTES: usize = 64 << 10;

/// Why a body could not be received. What was written is removed, as far as possible.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the hash task failed")]
    Hash(#[source] tokio::task::JoinError),
}

/// How a body ended.
#[derive(Debug)]
pub enum BodyEnd {
    Complete,
    /// The object has reached the maximum size of the store. The rest goes into the next object.
    Full,
    /// The client disconnected or violated the protocol.
    Broken(BodyError),
}

/// A received body that is neither kept nor discarded yet.
pub struct ReceivedBody {
    /// The hashes, including the last byte received.
    pub hashes: UploadHashes,
    /// The number of bytes received.
    pub length: u64,
    pub ending: BodyEnd,
    sums: ChecksumBuilder,
    stored: Stored,
}

enum Stored {
    Memory(Bytes),
    Object(ObjectKey, Box<dyn ObjectWriter>),
}

impl std::fmt::Debug for ReceivedBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReceivedBody")
            .field("length", &self.length)
            .field("ending", &self.ending)
            .finish_non_exhaustive()
    }
}

impl ReceivedBody {
    /// Makes the received bytes durable and returns their segment. `None` means that the body was empty.
    pub async fn keep(self) -> Result<Option<Segment>, StoreError> {
        let place = match self.stored {
            Stored::Memory(bytes) if bytes.is_empty() => return Ok(None),
            Stored::Memory(bytes) => SegmentLocation::Inline(bytes),
            Stored::Object(key, writer) => {
                fail_points::fail_point("push::segment::before_finish");
                writer.finish().await?;
                fail_points::fail_point("push::segment::after_finish");
                SegmentLocation::Object(key)
            }
        };
        Ok(Some(Segment { length: self.length, place, sums: self.sums.finish() }))
    }

    /// Removes the received bytes.
    pub async fn discard(self) {
        if let Stored::Object(_, writer) = self.stored {
            writer.abort().await;
        }
    }
}

/// Receives bytes from `source` until it ends or the object is full. Up to `inline` bytes stay in memory, more go into
/// the object `key`. `hashes` continue from the content before.
pub async fn receive(
    cache: &BlobCache,
    key: ObjectKey,
    inline: u64,
    hashes: UploadHashes,
    source: &mut BodyReader,
) -> Result<ReceivedBody, ReceiveError> {
    source.room = cache.store().max_object_bytes().min(source.next_limit.take().unwrap_or(u64::MAX));
    let mut hasher = ContentHasher { hashes, sums: ChecksumBuilder::default() };
    // More than may stay in memory, to find out whether the body is larger than that.
    let enough = usize::try_from(inline).unwrap_or(usize::MAX).saturating_add(1).max(MIN_PARTIAL_BUFFER_BYTES);
    let first = source.fill(enough).await;
    match first {
        FilledBuffer { bytes, ending: Some(ending), .. } if bytes.len() as u64 <= inline => {
            hasher = hasher.update(bytes.clone()).await?;
            let length = bytes.len() as u64;
            Ok(ReceivedBody { hashes: hasher.hashes, length, ending, sums: hasher.sums, stored: Stored::Memory(bytes) })
        }
        first => {
            let mut writer = cache.create(&key).await?;
            match hash_and_store(source, writer.as_mut(), hasher, first).await {
                Ok((hasher, length, ending)) => {
                    let stored = Stored::Object(key, writer);
                    Ok(ReceivedBody { hashes: hasher.hashes, length, ending, sums: hasher.sums, stored })
                }
                Err(error) => {
                    writer.abort().await;
                    Err(error)
                }
            }
        }
    }
}

/// Passes each buffer to the hash and to the store while the next one is filled.
async fn hash_and_store(
    source: &mut BodyReader,
    writer: &mut dyn ObjectWriter,
    mut hasher: ContentHasher,
    mut current: FilledBuffer,
) -> Result<(ContentHasher, u64, BodyEnd), ReceiveError> {
    let mut length = 0;
    loop {
        let FilledBuffer { bytes, ending, _permit } = current;
        length += bytes.len() as u64;
        let hash = hasher.update(bytes.clone());
        let store =
            async { if bytes.is_empty() { Ok(()) } else { writer.write(bytes).await.map_err(ReceiveError::from) } };
        if let Some(ending) = ending {
            let (hasher, ()) = tokio::try_join!(hash, store)?;
            return Ok((hasher, length, ending));
        }
        (hasher, (), current) =
            tokio::try_join!(hash, store, async { Ok(source.fill(MIN_PARTIAL_BUFFER_BYTES).await) })?;
    }
}

/// The hashes and checksums of the content.
struct ContentHasher {
    hashes: UploadHashes,
    sums: ChecksumBuilder,
}

impl ContentHasher {
    async fn update(mut self, bytes: Bytes) -> Result<Self, ReceiveError> {
        if bytes.len() <= MAX_IN_PLACE_HASH_BYTES {
            self.hashes.update(&bytes);
            self.sums.update(&bytes);
            return Ok(self);
        }
        // One task per buffer, not per body: a slow body must not occupy a thread.
        tokio::task::spawn_blocking(move || {
            self.hashes.update(&bytes);
            self.sums.update(&bytes);
            self
        })
        .await
        .map_err(ReceiveError::Hash)
    }
}

/// A body, split into buffers of up to a MiB.
#[derive(Debug)]
pub struct BodyReader {
    body: RequestBody,
    /// The part of the last frame that did not fit into the last buffer.
    rest: Bytes,
    /// The number of bytes that still fit into the object.
    room: u64,
    /// See [`Self::limit_next_object`].
    next_limit: Option<u64>,
    deadline: Option<Instant>,
}

/// A buffer. If the body or the object ended with it, also how.
struct FilledBuffer {
    bytes: Bytes,
    ending: Option<BodyEnd>,
    /// The permit of a large buffer, held until it is stored.
    _permit: Option<SemaphorePermit<'static>>,
}

impl BodyReader {
    pub const fn new(body: RequestBody) -> Self {
        Self { body, rest: Bytes::new(), room: 0, next_limit: None, deadline: None }
    }

    /// Ends the next object after this many bytes, or with the first buffer after the deadline.
    pub const fn limit_next_object(&mut self, bytes: u64, deadline: Instant) {
        (self.next_limit, self.deadline) = (Some(bytes), Some(deadline));
    }

    /// Fills a buffer. Stops when the buffer is full, the object or the body ends, or it has `enough` bytes and no more
    /// are available right now.
    async fn fill(&mut self, enough: usize) -> FilledBuffer {
        let filled = self.fill_within(enough, usize::try_from(self.room).unwrap_or(usize::MAX)).await;
        let is_late = self.deadline.is_some_and(|deadline| deadline <= Instant::now());
        self.room = if is_late { 0 } else { self.room - filled.bytes.len() as u64 };
        filled
    }

    async fn fill_within(&mut self, enough: usize, room: usize) -> FilledBuffer {
        if room == 0 {
            return FilledBuffer { bytes: Bytes::new(), ending: Some(BodyEnd::Full), _permit: None };
        }
        let size = SMALL_BUFFER_BYTES.max(enough.min(CHUNK_BYTES)).min(room);
        let mut small = BytesMut::new();
        let ending = self.take(size, enough, |piece| small.extend_from_slice(piece)).await;
        let permit = if ending.is_some() || small.len() < size || size == CHUNK_BYTES.min(room) {
            None
        } else {
            LARGE_BUFFERS.try_acquire().ok()
        };
        if permit.is_none() {
            return FilledBuffer { bytes: small.freeze(), ending, _permit: None };
        }
        let (mut large, mut filled) = (PooledBuffer::acquire(), 0);
        let mut append = |piece: &[u8]| {
            large.as_mut()[filled..filled + piece.len()].copy_from_slice(piece);
            filled += piece.len();
        };
        append(&small);
        let ending = self.take(CHUNK_BYTES.min(room) - small.len(), 0, append).await;
        FilledBuffer { bytes: large.share(filled), ending, _permit: permit }
    }

    /// Passes at most `most` bytes to `to`. Passes fewer if the body ends, or if it has `enough` bytes and no more are
    /// available right now.
    async fn take(&mut self, most: usize, enough: usize, mut to: impl FnMut(&[u8])) -> Option<BodyEnd> {
        let mut taken = 0;
        loop {
            let piece = self.rest.split_to(self.rest.len().min(most - taken));
            to(&piece);
            taken += piece.len();
            if taken == most {
                return None;
            }
            let next = match self.body.frame().now_or_never() {
                Some(next) => next,
                None if taken >= enough => return None,
                None => self.body.frame().await,
            };
            match next {
                Some(Ok(frame)) => self.rest = frame.into_data().unwrap_or_default(),
                Some(Err(error)) => return Some(BodyEnd::Broken(error)),
                None => return Some(BodyEnd::Complete),
            }
        }
    }
}

#[cfg(test)]
mod tests;
