//! Fills the cache with what a push or a mirror writes to the store. It never delays the write: what finds no room is left out.
//!
//! No download asks for these chunks before the index names their object. If it never does, they are purged.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};

use super::layout::{BlobSize, ChunkId};
use super::{Shared, lock};
use crate::{ObjectWriter, StoreError};
use roadstead_types::checksum::CHUNK_BYTES;
use roadstead_types::object_key::ObjectKey;

/// How many writes fill the cache at once. Each collects one chunk in memory.
const MAX_WRITES: usize = 32;

/// Where the bytes of an object come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An object smaller than a chunk is written to the disk only when it is pulled. Creating its file would slow down small pushes, and
    /// save at most one request to the store.
    Push,
    /// All chunks are written to the disk at once, because the first client gets them from the download and not from the cache.
    Mirror,
}

/// The objects that are written.
#[derive(Debug, Default)]
pub struct Writes(Mutex<HashSet<Arc<ObjectKey>>>);

impl Writes {
    pub fn contains(&self, key: &ObjectKey) -> bool {
        lock(&self.0).contains(key)
    }
}

pub(super) fn wrap(
    shared: &Arc<Shared>,
    key: &ObjectKey,
    origin: Origin,
    writer: Box<dyn ObjectWriter>,
) -> Box<dyn ObjectWriter> {
    let key = Arc::new(key.clone());
    let mut writes = lock(&shared.writes.0);
    if shared.capacity() == 0 || writes.len() >= MAX_WRITES {
        return writer;
    }
    writes.insert(Arc::clone(&key));
    let write = Write { shared: Arc::clone(shared), next: ChunkId { key, number: 0 } };
    Box::new(CachingWriter { writer, write, origin, chunk: BytesMut::new() })
}

/// Passes whole chunks to the store, so that its parts and the cache share their memory.
struct CachingWriter {
    writer: Box<dyn ObjectWriter>,
    write: Write,
    origin: Origin,
    chunk: BytesMut,
}

/// An entry of [`Writes`].
struct Write {
    shared: Arc<Shared>,
    next: ChunkId,
}

impl Drop for Write {
    fn drop(&mut self) {
        lock(&self.shared.writes.0).remove(&self.next.key);
    }
}

impl CachingWriter {
    async fn write_chunk(&mut self, chunk: Bytes) -> Result<(), StoreError> {
        self.writer.write(chunk.clone()).await?;
        let Write { shared, next } = &mut self.write;
        let is_small_push = self.origin == Origin::Push && next.number == 0 && chunk.len() < CHUNK_BYTES;
        if let Some(disk) = shared.disk.as_ref().filter(|_| !is_small_push) {
            disk.try_insert(next, &chunk, BlobSize::Unknown);
        }
        shared.keep_in_memory(next.clone(), chunk, BlobSize::Unknown);
        next.number += 1;
        Ok(())
    }
}

/// The tiers count only the length of a chunk.
fn without_spare_capacity(chunk: BytesMut) -> Bytes {
    if chunk.capacity() == chunk.len() { chunk.freeze() } else { Bytes::copy_from_slice(&chunk) }
}

#[async_trait]
impl ObjectWriter for CachingWriter {
    fn set_min_blob_bytes(&mut self, bytes: u64) {
        self.writer.set_min_blob_bytes(bytes);
    }

    async fn write(&mut self, mut bytes: Bytes) -> Result<(), StoreError> {
        if self.chunk.is_empty() && bytes.len() == CHUNK_BYTES {
            return self.write_chunk(bytes).await;
        }

        while !bytes.is_empty() {
            let missing = CHUNK_BYTES - self.chunk.len();
            let piece = bytes.split_to(bytes.len().min(missing));
            // Most small objects arrive in one piece, and need no room for more.
            let is_first_piece = self.chunk.is_empty() && self.write.next.number == 0;
            self.chunk.reserve(if is_first_piece { piece.len() } else { missing });
            self.chunk.extend_from_slice(&piece);

            if self.chunk.len() == CHUNK_BYTES {
                let chunk = std::mem::take(&mut self.chunk).freeze();
                self.write_chunk(chunk).await?;
            }
        }

        // A keepalive, so that the store does not evict the part as idle.
        self.writer.write(Bytes::new()).await
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StoreError> {
        let last = without_spare_capacity(std::mem::take(&mut self.chunk));
        if !last.is_empty()
            && let Err(error) = self.write_chunk(last).await
        {
            self.abort().await;
            return Err(error);
        }
        self.writer.finish().await
    }

    async fn abort(self: Box<Self>) {
        self.writer.abort().await;
    }
}
