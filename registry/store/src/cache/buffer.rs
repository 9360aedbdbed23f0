//! The chunks that downloads wait for or send, and the memory budget for them. All downloads that need a chunk share its [`Slot`].

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};

use bytes::Bytes;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};

use super::layout::{CHUNK, Chunk, ChunkId};
use super::lock;
use crate::StoreError;
use crate::blob_reader::ReadError;
use roadstead_fair::{FairPermit, FairSemaphore, Reserve, Share};

/// Why a chunk could not be loaded.
#[derive(Clone, Debug)]
pub enum Failure {
    Gone(ChunkId),
    Damaged(ChunkId),
    InlineDamaged,
    Unavailable(ChunkId, Arc<dyn std::error::Error + Send + Sync>),
}

impl Failure {
    pub fn of(id: &ChunkId, error: StoreError) -> Self {
        match error {
            StoreError::NotFound { .. } => Self::Gone(id.clone()),
            StoreError::Truncated { .. } => Self::Damaged(id.clone()),
            StoreError::Unavailable { source, .. } => Self::Unavailable(id.clone(), source.into()),
            error @ StoreError::Full => Self::Unavailable(id.clone(), Arc::new(error)),
        }
    }
}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Gone(id) => StoreError::NotFound { key: Arc::unwrap_or_clone(id.key) }.into(),
            Failure::Damaged(id) => Self::Damaged { key: Arc::unwrap_or_clone(id.key), chunk: id.number },
            Failure::InlineDamaged => Self::InlineDamaged,
            Failure::Unavailable(id, source) => {
                let key = Arc::unwrap_or_clone(id.key);
                let source = Box::new(source);
                StoreError::Unavailable { operation: "read", key, source }.into()
            }
        }
    }
}

/// A chunk that is loaded or will be. Its memory is free again when the last reference is dropped.
#[derive(Debug, Default)]
pub struct Slot {
    result: OnceLock<Result<Bytes, Failure>>,
    finished: watch::Sender<bool>,
    memory: OnceLock<FairPermit>,
}

impl Slot {
    /// The verified bytes. `None` while they are loaded.
    pub fn result(&self) -> Option<&Result<Bytes, Failure>> {
        self.result.get()
    }

    pub fn waits_for_memory(&self) -> bool {
        self.memory.get().is_none() && self.result().is_none()
    }

    /// Only the first result counts.
    pub fn finish(&self, result: Result<Bytes, Failure>) {
        if self.result.set(result).is_ok() {
            self.finished.send_replace(true);
        }
    }

    /// Waits until the slot has a result or is dropped. The future does not keep its memory.
    pub fn finished(&self) -> impl Future<Output = ()> + use<> {
        let mut finished = self.finished.subscribe();
        async move { drop(finished.wait_for(|is_finished| *is_finished).await) }
    }
}

/// The duty to finish a slot.
#[derive(Debug)]
pub struct Loading {
    pub chunk: Chunk,
    pub slot: Arc<Slot>,
}

impl Drop for Loading {
    fn drop(&mut self) {
        if self.slot.result().is_none() {
            let stopped = Arc::new(std::io::Error::other("the read was stopped"));
            self.slot.finish(Err(Failure::Unavailable(self.chunk.id.clone(), stopped)));
        }
    }
}

/// The slots by their chunk.
#[derive(Debug, Default)]
pub struct Slots {
    all: HashMap<ChunkId, Weak<Slot>>,
    /// At this length the entries of dropped slots are removed.
    cleanup_at: usize,
}

impl Slots {
    /// The slot of a chunk, unless it has failed.
    pub fn get(&self, id: &ChunkId) -> Option<Arc<Slot>> {
        self.all.get(id)?.upgrade().filter(|slot| !matches!(slot.result(), Some(Err(_))))
    }

    /// Adds a slot. Without `memory`, its loader must call [`Buffer::reserve`].
    pub fn add(&mut self, chunk: Chunk, memory: Option<FairPermit>) -> Loading {
        if self.all.len() >= self.cleanup_at {
            self.all.retain(|_, slot| slot.strong_count() > 0);
            self.cleanup_at = 2 * self.all.len() + 256;
        }
        let slot = Arc::new(Slot { memory: memory.map_or_else(OnceLock::new, OnceLock::from), ..Slot::default() });
        self.all.insert(chunk.id.clone(), Arc::downgrade(&slot));
        Loading { chunk, slot }
    }
}

#[derive(Debug)]
pub struct Buffer {
    slots: Mutex<Slots>,
    /// A permit for each byte of slots.
    memory: FairSemaphore,
    /// How many whole chunks that is.
    pub chunks: usize,
    /// A permit for each chunk that a connection has without a copy. That memory cannot be taken back, so it has a part of the budget.
    loans: Arc<Semaphore>,
    waiting: AtomicUsize,
    shortage: Arc<Notify>,
}

impl Buffer {
    pub fn new(budget_bytes: u64) -> Self {
        let all = (budget_bytes / CHUNK).clamp(1, 1 << 20) as usize;
        let chunks = all - all / 4;
        Self {
            slots: Mutex::default(),
            memory: FairSemaphore::with_reserve(chunks as u64 * CHUNK, Reserve::for_budget(budget_bytes)),
            chunks,
            loans: Arc::new(Semaphore::new(all / 4)),
            waiting: AtomicUsize::new(0),
            shortage: Arc::default(),
        }
    }

    pub fn slots(&self) -> MutexGuard<'_, Slots> {
        lock(&self.slots)
    }

    /// Reserves memory for the current share if that needs no wait.
    pub fn try_reserve(&self, chunk: &Chunk) -> Option<FairPermit> {
        self.memory.try_acquire(Share::current(), chunk.length as u64)
    }

    /// Waits until the slot has memory. Returns whether a download still needs it.
    pub async fn reserve(&self, loading: &Loading) -> bool {
        if loading.slot.memory.get().is_some() {
            return true;
        }

        self.waiting.fetch_add(1, Ordering::Relaxed);
        self.shortage.notify_one();
        let memory = self.memory.acquire(Share::current(), loading.chunk.length as u64).await;
        self.waiting.fetch_sub(1, Ordering::Relaxed);

        let mut slots = self.slots();
        let is_needed = Arc::strong_count(&loading.slot) > 1;
        if !is_needed {
            slots.all.remove(&loading.chunk.id);
        }
        is_needed && loading.slot.memory.set(memory).is_ok()
    }

    pub fn try_lend(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.loans).try_acquire_owned().ok()
    }

    /// Whether a download cannot send anything until it gets memory.
    pub fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Is notified when memory was asked for and is not free.
    pub fn shortage(&self) -> Arc<Notify> {
        Arc::clone(&self.shortage)
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        // The task that waits for it ends.
        self.shortage.notify_one();
    }
}
