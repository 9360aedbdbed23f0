//! Which chunks a tier keeps. The policy is that of `quick_cache`, a variant of S3-FIFO.
//!
//! New chunks wait in one half of the tier, oldest out first. Those that are read again move to the other half, where only other chunks
//! that are read again displace them. The chunks of a blob that is larger than a half never move there, however often they are read.

use std::hash::RandomState;
use std::sync::{Arc, Mutex};

use quick_cache::sync::Cache;
use quick_cache::{Lifecycle, OptionsBuilder, Weighter};

use super::layout::{BlobSize, CHUNK, ChunkId};
use super::lock;

type Entry<V> = (V, u64);

#[derive(Clone)]
struct Weight;

impl<V> Weighter<ChunkId, Entry<V>> for Weight {
    fn weight(&self, _: &ChunkId, entry: &Entry<V>) -> u64 {
        entry.1
    }
}

/// The chunks that have left the tier, if it records them.
#[derive(Clone, Debug)]
struct Removals(Option<Arc<Mutex<Vec<ChunkId>>>>);

impl Removals {
    fn push(&self, id: ChunkId) {
        if let Some(removed) = &self.0 {
            lock(removed).push(id);
        }
    }
}

impl<V> Lifecycle<ChunkId, V> for Removals {
    type RequestState = ();

    fn begin_request(&self) {}

    fn on_evict(&self, (): &mut (), id: ChunkId, _: V) {
        self.push(id);
    }
}

#[derive(Debug)]
pub struct Tier<V> {
    /// `None` if the tier is too small for a chunk.
    entries: Option<Cache<ChunkId, Entry<V>, Weight, RandomState, Removals>>,
    removals: Removals,
}

/// Each half must hold a chunk.
pub const MIN_CAPACITY: u64 = 4 * CHUNK;

impl<V: Clone> Tier<V> {
    pub fn new(capacity: u64) -> Self {
        Self::with(capacity, Removals(None))
    }

    /// A tier whose owner must call [`Self::take_removed`].
    pub fn recording_removals(capacity: u64) -> Self {
        Self::with(capacity, Removals(Some(Arc::default())))
    }

    fn with(capacity: u64, removals: Removals) -> Self {
        let mut options = OptionsBuilder::new();
        options.shards(1).hot_allocation(0.5).weight_capacity(capacity);
        let options = options.estimated_items_capacity((capacity / CHUNK) as usize).build().ok();
        let entries = options
            .filter(|_| capacity >= MIN_CAPACITY)
            .map(|options| Cache::with_options(options, Weight, RandomState::new(), removals.clone()));
        Self { entries, removals }
    }

    /// Looks up a chunk of a blob with this size, which counts as a use.
    pub fn get(&self, id: &ChunkId, blob: BlobSize) -> Option<V> {
        let entries = self.entries.as_ref()?;
        if self.is_huge(blob) { entries.peek(id) } else { entries.get(id) }.map(|(value, _)| value)
    }

    pub fn contains(&self, id: &ChunkId) -> bool {
        self.entries.as_ref().is_some_and(|entries| entries.contains_key(id))
    }

    /// Adds a chunk, unless it is there.
    pub fn insert(&self, id: ChunkId, value: V, weight: u64, blob: BlobSize) {
        let Some(entries) = self.entries.as_ref().filter(|entries| !entries.contains_key(&id)) else { return };
        if self.is_huge(blob) {
            // The policy remembers evicted chunks, and would take this for a second use.
            entries.remove(&id);
        }
        entries.insert(id, (value, weight));
    }

    fn is_huge(&self, blob: BlobSize) -> bool {
        blob.exceeds(self.capacity() / 2)
    }

    pub fn remove(&self, id: &ChunkId) {
        if let Some((id, _)) = self.entries.as_ref().and_then(|entries| entries.remove(id)) {
            self.removals.push(id);
        }
    }

    pub fn take_removed(&self) -> Vec<ChunkId> {
        self.removals.0.as_ref().map(|removed| std::mem::take(&mut *lock(removed))).unwrap_or_default()
    }

    pub fn ids(&self) -> impl Iterator<Item = ChunkId> {
        self.entries.iter().flat_map(Cache::iter).map(|(id, _)| id)
    }

    pub fn weight(&self) -> u64 {
        self.entries.as_ref().map_or(0, Cache::weight)
    }

    pub fn capacity(&self) -> u64 {
        self.entries.as_ref().map_or(0, Cache::capacity)
    }

    pub fn set_capacity(&self, capacity: u64) {
        if let Some(entries) = &self.entries {
            entries.set_capacity(capacity.max(MIN_CAPACITY));
        }
    }
}
