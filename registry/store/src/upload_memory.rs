//! The memory budget: limits how much of all uploads together may be in memory on the way to the store.
//!
//! A writer fills a [`PartBuffer`], which reserves memory for each buffer before it keeps it. The memory is free again
//! when the part is stored. Two rules prevent a deadlock:
//! - If half-full parts occupy the whole budget, one part at a time may exceed it.
//! - If parts of very slow clients occupy it, a writer that has waited for long takes the memory of a part that has received nothing for as
//!   long. That upload fails.
//!
//! So the memory is limited to the budget and one part.

mod part;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use part::Buffers;
pub use part::{PartBuffer, PartEvicted};

/// The unit of the semaphore. A budget of many GiB would exceed its limit in bytes.
const BUDGET_UNIT_BYTES: u64 = 1024;

/// How long a part may receive nothing while others wait for memory.
const MAX_IDLE_PART_TIME: Duration = Duration::from_secs(10);

/// Shared by all writers of the process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct UploadMemory {
    shared: Arc<BudgetState>,
}

#[derive(Debug)]
struct BudgetState {
    room: Arc<Semaphore>,
    over_budget: Arc<Semaphore>,
    /// The whole budget in units.
    total_units: u32,
    idle_limit: Duration,
    /// The parts being filled, by their numbers.
    parts: Mutex<BTreeMap<u64, Arc<Mutex<Buffers>>>>,
    numbers: AtomicU64,
}

/// Reserved memory. Dropping it frees the reservation.
#[derive(Debug, Default)]
pub struct MemoryReservation {
    permits: Vec<OwnedSemaphorePermit>,
    over_budget: bool,
}

impl UploadMemory {
    pub fn new(bytes: u64) -> Self {
        Self::with_idle_limit(bytes, MAX_IDLE_PART_TIME)
    }

    fn with_idle_limit(bytes: u64, idle_limit: Duration) -> Self {
        let total_units = u32::try_from(bytes / BUDGET_UNIT_BYTES).unwrap_or(u32::MAX >> 3).clamp(1, u32::MAX >> 3);
        let shared = BudgetState {
            room: Arc::new(Semaphore::new(total_units as usize)),
            over_budget: Arc::new(Semaphore::new(1)),
            total_units,
            idle_limit,
            parts: Mutex::default(),
            numbers: AtomicU64::new(0),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Creates an empty part.
    pub fn new_part(&self) -> PartBuffer {
        let number = self.shared.numbers.fetch_add(1, Ordering::Relaxed);
        let buffers = Arc::<Mutex<Buffers>>::default();
        self.parts().insert(number, buffers.clone());
        PartBuffer::new(self.clone(), number, buffers)
    }

    /// The whole budget in bytes.
    pub fn total(&self) -> u64 {
        u64::from(self.shared.total_units) * BUDGET_UNIT_BYTES
    }

    /// The number of bytes that are not reserved.
    pub fn free(&self) -> u64 {
        self.shared.room.available_permits() as u64 * BUDGET_UNIT_BYTES
    }

    /// Waits until `bytes` are available, or until this part is the one that may exceed the budget.
    async fn reserve(&self, bytes: u64) -> MemoryReservation {
        let shared = &self.shared;
        let units =
            u32::try_from(bytes.div_ceil(BUDGET_UNIT_BYTES)).unwrap_or(shared.total_units).min(shared.total_units);
        let room = shared.room.clone();
        let over_budget = shared.over_budget.clone();
        let wait = async {
            let (permit, over_budget) = tokio::select! {
                biased;
                permit = room.acquire_many_owned(units) => (permit, false),
                permit = over_budget.acquire_owned() => (permit, true),
            };
            MemoryReservation { permits: permit.into_iter().collect(), over_budget } // the semaphores are never closed
        };
        // The future is reused, so the writer keeps its position in the queue.
        tokio::pin!(wait);
        loop {
            match tokio::time::timeout(shared.idle_limit, &mut wait).await {
                Ok(taken) => return taken,
                Err(_) => self.evict(),
            }
        }
    }

    /// Takes the memory of the part that has received nothing for the longest time, if that exceeds the limit.
    fn evict(&self) {
        let longest = self
            .parts()
            .values()
            .filter_map(|part| Some((part::lock(part).idle()?, part.clone())))
            .max_by_key(|(idle, _)| *idle);
        if let Some((idle, part)) = longest
            && idle >= self.shared.idle_limit
        {
            tracing::debug!(?idle, "stopped an upload that is too slow while others wait for memory");
            part::lock(&part).evict();
        }
    }

    fn forget(&self, number: u64) {
        self.parts().remove(&number);
    }

    fn parts(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, Arc<Mutex<Buffers>>>> {
        self.shared.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
