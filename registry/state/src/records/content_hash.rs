//! Hashes of policies and quotas, and caches of what is computed from them. Other content has another hash, so an entry of a cache is never
//! outdated.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::tables::RecordsError;

const MAX_CACHED: usize = 8;

/// A hash of several parts. It includes their lengths, so that other parts with the same bytes have another hash.
#[derive(Default)]
pub struct ContentHash(Sha256);

impl ContentHash {
    pub fn add(&mut self, part: &[u8]) {
        self.0.update((part.len() as u64).to_be_bytes());
        self.0.update(part);
    }

    pub fn finish(self) -> [u8; 32] {
        self.0.finalize().into()
    }
}

/// The last values that were computed, by the hash of the content that they come from.
pub struct HashCache<T>(Mutex<VecDeque<(Bytes, Arc<T>)>>);

impl<T> HashCache<T> {
    pub const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    pub fn get(&self, hash: &Bytes) -> Option<Arc<T>> {
        let cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache.iter().find(|(known, _)| known == hash).map(|(_, value)| Arc::clone(value))
    }

    pub fn get_or_insert(
        &self,
        hash: &Bytes,
        compute: impl FnOnce() -> Result<T, RecordsError>,
    ) -> Result<Arc<T>, RecordsError> {
        if let Some(value) = self.get(hash) {
            return Ok(value);
        }

        let value = Arc::new(compute()?);
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache.push_front((hash.clone(), Arc::clone(&value)));
        cache.truncate(MAX_CACHED);
        Ok(value)
    }
}
