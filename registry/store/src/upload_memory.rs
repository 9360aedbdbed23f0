//! The memory budget: limits how much of all uploads together may be in memory on the way to the store.
//!
//! A writer fills a [`PartBuffer`], which reserves memory for each buffer before it keeps it. The memory is free again
//! when the part is stored. A part that has to wait reserves all of its rest at once, and parts that have begun go before new ones.
//! Otherwise many uploads would keep the budget occupied with half-full parts, which cannot be sent.
//!
//! The budget is divided among shares. A reserve of an eighth is for shares that hold little, and for the beginning of an object, which
//! may turn out to be small.
//!
//! Two rules prevent a deadlock:
//! - If half-full parts occupy the whole budget, one part at a time may exceed it.
//! - If parts of very slow clients occupy it, a writer that has waited for long takes the memory of the parts that have received nothing for
//!   as long. Those uploads fail.
//!
//! So the memory is limited to the budget, the reserve and one part.

mod part;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::lock;
use part::Buffers;
pub use part::{PartBuffer, PartEvicted};
use roadstead_fair::{FairPermit, FairSemaphore, Place, Reserve, Share};

/// How long a part may receive nothing while others wait for memory.
const MAX_IDLE_PART_TIME: Duration = Duration::from_secs(10);

/// Shared by all writers of the process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct UploadMemory {
    shared: Arc<BudgetState>,
}

#[derive(Debug)]
struct BudgetState {
    /// A permit for each byte.
    room: FairSemaphore,
    over_budget: FairSemaphore,
    idle_limit: Duration,
    /// The parts being filled, by their numbers.
    parts: Mutex<BTreeMap<u64, Arc<Mutex<Buffers>>>>,
    numbers: AtomicU64,
}

/// Reserved memory. Dropping it frees the reservation.
#[derive(Debug, Default)]
pub struct MemoryReservation {
    room: Vec<FairPermit>,
    over_budget: Option<FairPermit>,
}

/// What a part asks the budget for.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    share: Share,
    /// What it needs now, and what it needs until it is full.
    bytes: u64,
    rest: u64,
    has_begun: bool,
    /// Whether its object is still small.
    is_small: bool,
}

impl MemoryReservation {
    fn of(room: FairPermit) -> Self {
        Self { room: vec![room], over_budget: None }
    }

    fn bytes(&self) -> u64 {
        self.room.iter().map(FairPermit::count).sum()
    }

    /// How many of `bytes` are not reserved.
    fn missing(&self, bytes: u64) -> u64 {
        if self.over_budget.is_some() { 0 } else { bytes.saturating_sub(self.bytes()) }
    }

    const fn is_empty(&self) -> bool {
        self.room.is_empty() && self.over_budget.is_none()
    }

    fn extend(&mut self, more: Self) {
        self.over_budget = self.over_budget.take().or(more.over_budget);
        self.room.extend(more.room);
    }

    /// Frees what exceeds `bytes`. Only the last permit can have been taken in advance.
    fn shrink_to(&mut self, bytes: u64) {
        let excess = self.bytes().saturating_sub(bytes);
        if let Some(last) = self.room.last_mut() {
            last.release(excess);
        }
    }
}

impl UploadMemory {
    pub fn new(bytes: u64) -> Self {
        Self::with_idle_limit(bytes, MAX_IDLE_PART_TIME)
    }

    fn with_idle_limit(bytes: u64, idle_limit: Duration) -> Self {
        let shared = BudgetState {
            room: FairSemaphore::with_reserve(bytes.max(1), Reserve::for_budget(bytes)),
            over_budget: FairSemaphore::new(1),
            idle_limit,
            parts: Mutex::default(),
            numbers: AtomicU64::new(0),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Creates the first part of an object, in the current share. It may grow to `capacity` bytes.
    pub fn new_part(&self, capacity: u64) -> PartBuffer {
        PartBuffer::new(self, capacity, Share::current(), true)
    }

    /// The whole budget in bytes.
    pub fn total(&self) -> u64 {
        self.shared.room.permits()
    }

    /// The number of bytes that are not reserved.
    pub fn free(&self) -> u64 {
        self.shared.room.available()
    }

    /// Reserves the bytes if they are free. Otherwise waits until the rest is, or until this part is the one that may exceed the budget.
    async fn reserve(&self, Wanted { share, bytes, rest, has_begun, is_small }: Wanted) -> MemoryReservation {
        let BudgetState { room, over_budget, idle_limit, .. } = &*self.shared;
        let as_small = || is_small.then(|| room.try_acquire(share.small(), bytes)).flatten();
        if let Some(permit) = room.try_acquire(share, bytes).or_else(as_small) {
            return MemoryReservation::of(permit);
        }

        let place = if has_begun { Place::First } else { Place::Last };
        let wait = async {
            tokio::select! {
                biased;
                permit = room.acquire_at(place, share, rest) => MemoryReservation::of(permit),
                permit = over_budget.acquire_at(place, share, 1) => MemoryReservation { room: Vec::new(), over_budget: Some(permit) },
            }
        };

        // The future is reused, so the writer keeps its position in the queue.
        tokio::pin!(wait);
        loop {
            match tokio::time::timeout(*idle_limit, &mut wait).await {
                Ok(taken) => return taken,
                Err(_) => self.evict(),
            }
        }
    }

    /// Makes the buffers of a part known, so that they can be evicted. Returns its number.
    fn register(&self, buffers: &Arc<Mutex<Buffers>>) -> u64 {
        let number = self.shared.numbers.fetch_add(1, Ordering::Relaxed);
        lock(&self.shared.parts).insert(number, Arc::clone(buffers));
        number
    }

    /// Takes the memory of the parts that have received nothing for longer than the limit.
    fn evict(&self) {
        for part in lock(&self.shared.parts).values() {
            let mut part = lock(part);
            if let Some(idle) = part.idle().filter(|idle| *idle >= self.shared.idle_limit) {
                tracing::debug!(?idle, "stopped an upload that is too slow while others wait for memory");
                part.evict();
            }
        }
    }

    fn forget(&self, number: u64) {
        lock(&self.shared.parts).remove(&number);
    }
}

#[cfg(test)]
mod tests;
