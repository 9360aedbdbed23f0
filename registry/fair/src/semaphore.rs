//! [`FairSemaphore`]: a semaphore whose permits are divided among the shares that want them.
//!
//! - A share that is alone gets all permits.
//! - Permits that become free go to the waiting share that holds the fewest. Shares that hold equally many take turns.
//! - Permits cannot be taken back, so a newcomer would still wait for the slowest work of others. A [`Reserve`] prevents that.

mod queue;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use crate::{Share, lock};
use queue::Queue;

/// Permits in addition to the ordinary ones, for shares that hold little.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reserve {
    /// A share gets up to this many permits without waiting, while the reserve lasts.
    pub per_share: u64,
    pub total: u64,
}

impl Reserve {
    /// The reserve beside a budget of memory: an eighth of it, for at least four shares.
    pub const fn for_budget(budget: u64) -> Self {
        Self { per_share: budget / 32, total: budget / 8 }
    }
}

/// Where a waiter joins the others of its share. Those of one place are served in the order of their arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    First,
    Last,
}

/// The maximum number of waiters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueLimits {
    pub per_share: usize,
    pub total: usize,
}

/// The queue is full: for one share, or in total.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull;

/// Cheap to clone. Clones have the same permits.
#[derive(Clone)]
pub struct FairSemaphore {
    queue: Arc<Mutex<Queue<oneshot::Sender<FairPermit>>>>,
    permits: u64,
}

/// Permits, which are released when this is dropped.
#[derive(Debug)]
#[must_use = "dropping it releases the permits"]
pub struct FairPermit {
    semaphore: FairSemaphore,
    share: Share,
    count: u64,
}

/// A place in the queue, which is given up when this is dropped.
struct Waiter<'a> {
    semaphore: &'a FairSemaphore,
    share: Share,
    /// `None` once it is served.
    ticket: Option<u64>,
}

impl fmt::Debug for FairSemaphore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FairSemaphore").field("permits", &self.permits).finish_non_exhaustive()
    }
}

impl FairSemaphore {
    pub fn new(permits: u64) -> Self {
        Self::with_reserve(permits, Reserve::default())
    }

    pub fn with_reserve(permits: u64, reserve: Reserve) -> Self {
        Self { queue: Arc::new(Mutex::new(Queue::new(permits, reserve))), permits }
    }

    /// The number of ordinary permits.
    pub const fn permits(&self) -> u64 {
        self.permits
    }

    /// The number of ordinary permits that are not held.
    pub fn available(&self) -> u64 {
        lock(&self.queue).available()
    }

    /// Takes permits if that needs no wait. Here and below, a `count` above all permits means all of them.
    pub fn try_acquire(&self, share: Share, count: u64) -> Option<FairPermit> {
        let count = count.min(self.permits);
        let is_taken = lock(&self.queue).try_take(share, count);
        is_taken.then(|| self.permit(share, count))
    }

    /// Waits for permits.
    pub async fn acquire(&self, share: Share, count: u64) -> FairPermit {
        self.acquire_at(Place::Last, share, count).await
    }

    /// Waits for permits, ahead of the other waiters of the same share or behind them.
    pub async fn acquire_at(&self, place: Place, share: Share, count: u64) -> FairPermit {
        loop {
            // It fails only if a caller of `acquire_within` has displaced this waiter.
            if let Ok(permit) = self.wait(place, None, share, count.min(self.permits)).await {
                return permit;
            }
        }
    }

    /// Waits for one permit in a queue of a limited length. When that is full, the share with the most waiters loses one.
    ///
    /// # Errors
    /// [`QueueFull`], immediately or when another waiter displaces this one.
    pub async fn acquire_within(&self, limits: QueueLimits, share: Share) -> Result<FairPermit, QueueFull> {
        self.wait(Place::Last, Some(limits), share, 1).await
    }

    async fn wait(
        &self,
        place: Place,
        limits: Option<QueueLimits>,
        share: Share,
        count: u64,
    ) -> Result<FairPermit, QueueFull> {
        if let Some(permit) = self.try_acquire(share, count) {
            return Ok(permit);
        }

        let (sender, receiver) = oneshot::channel();
        let ticket = self.change(|queue| {
            limits.map_or(Ok(()), |limits| queue.make_room(limits, share))?;
            Ok(queue.enqueue(place, share, count, sender))
        })?;
        let mut waiter = Waiter { semaphore: self, share, ticket: Some(ticket) };

        let permit = receiver.await;
        waiter.ticket = None;
        permit.map_err(|_| QueueFull)
    }

    /// Changes the queue, and then serves the waiters that it admits.
    fn change<T>(&self, change: impl FnOnce(&mut Queue<oneshot::Sender<FairPermit>>) -> T) -> T {
        let mut queue = lock(&self.queue);
        let result = change(&mut queue);
        let served = queue.serve();
        drop(queue);

        for (share, count, sender) in served {
            // If the waiter has just left, dropping the permit releases it again.
            drop(sender.send(self.permit(share, count)));
        }
        result
    }

    fn permit(&self, share: Share, count: u64) -> FairPermit {
        FairPermit { semaphore: self.clone(), share, count }
    }
}

impl FairPermit {
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Releases at most `count` of the permits.
    pub fn release(&mut self, count: u64) {
        let count = count.min(self.count);
        if count > 0 {
            self.count -= count;
            self.semaphore.change(|queue| queue.give_back(self.share, count));
        }
    }

    /// Whether other work waits for a permit.
    pub fn is_wanted(&self) -> bool {
        lock(&self.semaphore.queue).waiting() > 0
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        self.release(self.count);
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.semaphore.change(|queue| queue.cancel(self.share, ticket));
        }
    }
}
