//! Receives the body of a request into one segment, or into several if the store limits the size of an object.
//!
//! Each buffer is hashed and checksummed on a thread of the blocking pool. At the same time it is written to the store,
//! and the next one is filled. So a push runs at the speed of the slowest of the three, and uses at most four buffers.
//! A small body stays in memory, is saved in the index, and never reaches the store.
//!
//! Called by [`super::upload`] and by mirrors. This module knows nothing of uploads. What it writes is invisible until an entry names
//! the segment.

mod body_reader;

use std::error::Error;
use std::sync::LazyLock;

use bytes::Bytes;
use futures::FutureExt;
use http_body_util::combinators::UnsyncBoxBody;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::fail_points;
pub use body_reader::BodyReader;
use body_reader::{Buffer, FilledBuffer};
use roadstead_fair::{FairSemaphore, Reserve, Share, processors};
use roadstead_protocol::resumable_hash::UploadHashes;
use roadstead_store::cache::{BlobCache, Origin};
use roadstead_store::{ObjectWriter, StoreError};
use roadstead_types::checksum::ChecksumBuilder;
use roadstead_types::object_key::ObjectKey;
use roadstead_types::segment::{Segment, SegmentLocation};

/// Why a body ended early. The text is for the log.
pub type BodyError = Box<dyn Error + Send + Sync>;

/// The body of a request, as handlers see it.
pub type RequestBody = UnsyncBoxBody<Bytes, BodyError>;

/// The minimum size of a buffer that is passed on before it is full, when the client is slower than the store.
const MIN_PARTIAL_BUFFER_BYTES: usize = 16 << 10;
/// A body up to this size is hashed in less time than a switch to another thread and back takes.
const MAX_IN_PLACE_HASH_BYTES: usize = 64 << 10;

/// A permit for each thread that hashes. More threads than processors would only take time from those that serve requests.
static HASHING: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::with_reserve(processors(), Reserve { per_share: 1, total: processors() }));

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
    origin: Origin,
    key: ObjectKey,
    inline: u64,
    hashes: UploadHashes,
    source: &mut BodyReader,
) -> Result<ReceivedBody, ReceiveError> {
    source.begin_object(cache.store().max_object_bytes());
    let min_blob_bytes = hashes.upload.length().saturating_add(source.min_bytes_left());
    let mut hasher = ContentHasher { hashes, sums: ChecksumBuilder::default() };

    // More than may stay in memory, to find out whether the body is larger than that.
    let enough = usize::try_from(inline).unwrap_or(usize::MAX).saturating_add(1).max(MIN_PARTIAL_BUFFER_BYTES);
    let is_wanted = CancellationToken::new();
    is_wanted.cancel();
    match source.fill(enough, &is_wanted).await {
        FilledBuffer { buffer: Buffer { bytes, .. }, ending: Some(ending) } if bytes.len() as u64 <= inline => {
            hasher.update(&bytes);
            let length = bytes.len() as u64;
            Ok(ReceivedBody { hashes: hasher.hashes, length, ending, sums: hasher.sums, stored: Stored::Memory(bytes) })
        }
        first => {
            let mut writer = cache.create(&key, origin).await?;
            writer.set_min_blob_bytes(min_blob_bytes);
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

/// Passes each buffer to the hash and to the store. The next one is filled until both have taken it.
async fn hash_and_store(
    source: &mut BodyReader,
    writer: &mut dyn ObjectWriter,
    hasher: ContentHasher,
    mut current: FilledBuffer,
) -> Result<(ContentHasher, u64, BodyEnd), ReceiveError> {
    let (to_hash, queue) = mpsc::channel(1);
    let store = async move {
        let mut length = 0;
        loop {
            let FilledBuffer { buffer, ending } = current;
            length += buffer.bytes.len() as u64;

            let pass_on = async {
                let write =
                    async { if buffer.bytes.is_empty() { Ok(()) } else { writer.write(buffer.bytes.clone()).await } };
                // The queue closes only if the hash fails, which is reported below.
                tokio::join!(to_hash.send(buffer.clone()), write).1
            };
            if let Some(ending) = ending {
                return Ok(pass_on.await.map(|()| (length, ending))?);
            }

            let is_wanted = CancellationToken::new();
            let fill = async { Ok(source.fill(MIN_PARTIAL_BUFFER_BYTES, &is_wanted).await) };
            ((), current) = tokio::try_join!(biased; pass_on.inspect(|_| is_wanted.cancel()), fill)?;
        }
    };

    let (hasher, (length, ending)) = tokio::try_join!(hasher.update_from(queue), store)?;
    Ok((hasher, length, ending))
}

/// The hashes and checksums of the content.
struct ContentHasher {
    hashes: UploadHashes,
    sums: ChecksumBuilder,
}

impl ContentHasher {
    fn update(&mut self, bytes: &[u8]) {
        self.hashes.update(bytes);
        self.sums.update(bytes);
    }

    /// Hashes buffers until the queue closes. It has a thread only while buffers wait, so a slow body occupies none.
    async fn update_from(mut self, mut queue: mpsc::Receiver<Buffer>) -> Result<Self, ReceiveError> {
        let mut length = 0;
        while let Some(first) = queue.recv().await {
            length += first.bytes.len();
            if length <= MAX_IN_PLACE_HASH_BYTES {
                self.update(&first.bytes);
                continue;
            }

            let permit = HASHING.acquire(Share::current().for_bytes(length as u64), 1).await;
            let hash = move || {
                let more = std::iter::from_fn(|| if permit.is_wanted() { None } else { queue.try_recv().ok() });
                for buffer in std::iter::once(first).chain(more) {
                    self.update(&buffer.bytes);
                }
                (self, queue)
            };
            (self, queue) = tokio::task::spawn_blocking(hash).await.map_err(ReceiveError::Hash)?;
        }

        Ok(self)
    }
}

#[cfg(test)]
mod tests;
