//! Fills the cache with what a push or a mirror writes to the store. It never delays the write: what finds no room is left out.
//!
//! No download asks for these chunks before the index names their object. If it never does, they are purged.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};

use super::layout::ChunkId;
use super::{Shared, lock};
use crate::{ObjectWriter, StoreError};
use roadstead_types::checksum::CHUNK_BYTES;
use roadstead_types::object_key::ObjectKey;

/// How many writes fill the cache at once. Each collects one chunk in memory.
const MAX_WRITES: usize = 32;

/// The objects that are written.
#[derive(Debug, Default)]
pub struct Writes(Mutex<HashSet<Arc<ObjectKey>>>);

impl Writes {
    pub fn contains(&self, key: &ObjectKey) -> bool {
        lock(&self.0).contains(key)
    }
}

pub(super) fn wrap(shared: &Arc<Shared>, key: &ObjectKey, writer: Box<dyn ObjectWriter>) -> Box<dyn ObjectWriter> {
    let (key, mut writes) = (Arc::new(key.clone()), lock(&shared.writes.0));
    if shared.capacity() == 0 || writes.len() >= MAX_WRITES {
        return writer;
    }
    writes.insert(Arc::clone(&key));
    let copy = Copy { shared: Arc::clone(shared), next: ChunkId { key, number: 0 }, chunk: BytesMut::new() };
    Box::new(CachingWriter { writer, copy })
}

struct CachingWriter {
    writer: Box<dyn ObjectWriter>,
    copy: Copy,
}

struct Copy {
    shared: Arc<Shared>,
    next: ChunkId,
    chunk: BytesMut,
}

impl Copy {
    fn append(&mut self, mut bytes: Bytes) {
        if self.chunk.is_empty() && bytes.len() == CHUNK_BYTES {
            return self.keep(bytes);
        }
        while !bytes.is_empty() {
            let missing = CHUNK_BYTES - self.chunk.len();
            self.chunk.reserve(missing);
            self.chunk.extend_from_slice(&bytes.split_to(bytes.len().min(missing)));
            if self.chunk.len() == CHUNK_BYTES {
                let chunk = std::mem::take(&mut self.chunk).freeze();
                self.keep(chunk);
            }
        }
    }

    fn keep(&mut self, chunk: Bytes) {
        // The size of the blob is unknown. It does not matter for a chunk that the tiers have never seen.
        if let Some(disk) = &self.shared.disk {
            disk.try_insert(&self.next, &chunk, 0);
        }
        self.shared.keep_in_memory(self.next.clone(), chunk, 0);
        self.next.number += 1;
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        lock(&self.shared.writes.0).remove(&self.next.key);
    }
}

#[async_trait]
impl ObjectWriter for CachingWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.writer.write(bytes.clone()).await?;
        self.copy.append(bytes);
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<(), StoreError> {
        let Self { writer, mut copy } = *self;
        writer.finish().await?;
        if !copy.chunk.is_empty() {
            // Without the unused capacity.
            copy.keep(Bytes::copy_from_slice(&copy.chunk));
        }
        Ok(())
    }

    async fn abort(self: Box<Self>) {
        self.writer.abort().await;
    }
}
