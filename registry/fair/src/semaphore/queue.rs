//! Decides which waiter of a semaphore gets permits. Pure.

use std::collections::{BTreeSet, HashMap, VecDeque};

use super::{Place, QueueFull, QueueLimits, Reserve};
use crate::Share;

/// `T` is the means to wake a waiter.
pub struct Queue<T> {
    permits: u64,
    reserve: Reserve,
    used: u64,
    /// The shares that hold or want permits.
    holders: HashMap<Share, Holder<T>>,
    /// The shares with waiters, in the order in which they are served.
    order: BTreeSet<Rank>,
    waiting: usize,
    /// Numbers the tickets and the turns.
    clock: u64,
}

struct Holder<T> {
    held: u64,
    /// When it began to wait, or was last served.
    since: u64,
    waiters: VecDeque<Waiter<T>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    held: u64,
    since: u64,
    share: Share,
}

struct Waiter<T> {
    ticket: u64,
    place: Place,
    count: u64,
    wake: T,
}

impl<T> Queue<T> {
    pub fn new(permits: u64, reserve: Reserve) -> Self {
        Self { permits, reserve, used: 0, holders: HashMap::new(), order: BTreeSet::new(), waiting: 0, clock: 0 }
    }

    pub const fn available(&self) -> u64 {
        self.permits.saturating_sub(self.used)
    }

    pub const fn waiting(&self) -> usize {
        self.waiting
    }

    /// Takes permits unless that would pass a waiter with a better claim.
    pub fn try_take(&mut self, share: Share, count: u64) -> bool {
        let is_free = self.waiting == 0 && count <= self.available();
        let is_reserved = || match self.holders.get(&share) {
            Some(holder) => holder.waiters.is_empty() && self.fits_reserve(holder.held, count),
            None => self.fits_reserve(0, count),
        };
        if !is_free && !is_reserved() {
            return false;
        }

        self.used += count;
        self.update(share, |holder| holder.held += count);
        true
    }

    pub fn give_back(&mut self, share: Share, count: u64) {
        self.used -= count;
        self.update(share, |holder| holder.held -= count);
    }

    /// Adds a waiter, and returns its ticket.
    pub fn enqueue(&mut self, place: Place, share: Share, count: u64, wake: T) -> u64 {
        let ticket = self.tick();
        self.update(share, |holder| {
            if holder.waiters.is_empty() {
                holder.since = ticket;
            }
            let position = holder.waiters.partition_point(|waiter| waiter.place <= place);
            holder.waiters.insert(position, Waiter { ticket, place, count, wake });
        });
        ticket
    }

    pub fn cancel(&mut self, share: Share, ticket: u64) {
        self.update(share, |holder| {
            let position = holder.waiters.iter().position(|waiter| waiter.ticket == ticket);
            position.and_then(|position| holder.waiters.remove(position))
        });
    }

    /// Removes the waiters that get their permits now. Returns the share, the number of permits and the waker of each.
    pub fn serve(&mut self) -> Vec<(Share, u64, T)> {
        let mut served = Vec::new();
        while let Some(share) = self.next_admitted() {
            let now = self.tick();
            let waiter = self.update(share, |holder| {
                let waiter = holder.waiters.pop_front()?;
                holder.held += waiter.count;
                holder.since = now;
                Some(waiter)
            });
            let Some(waiter) = waiter else { break };

            self.used += waiter.count;
            served.push((share, waiter.count, waiter.wake));
        }
        served
    }

    /// Only the first share in the order gets ordinary permits, so that smaller requests cannot starve a large one.
    fn next_admitted(&self) -> Option<Share> {
        let wanted = |rank: &Rank| Some(self.holders.get(&rank.share)?.waiters.front()?.count);
        let first = self.order.first()?;
        if wanted(first)? <= self.available() {
            return Some(first.share);
        }

        let mut holding_little = self.order.iter().take_while(|rank| self.fits_reserve(rank.held, 1));
        let admitted =
            holding_little.find(|rank| wanted(rank).is_some_and(|count| self.fits_reserve(rank.held, count)));
        admitted.map(|rank| rank.share)
    }

    const fn fits_reserve(&self, held: u64, count: u64) -> bool {
        held + count <= self.reserve.per_share && self.used + count <= self.permits + self.reserve.total
    }

    /// In a full queue, drops the newest waiter of the share with the most. It stays if `share` would then have as many itself.
    pub fn make_room(&mut self, limits: QueueLimits, share: Share) -> Result<(), QueueFull> {
        let length = |share: &Share| self.holders.get(share).map_or(0, |holder| holder.waiters.len());
        let own = length(&share);
        if own >= limits.per_share {
            return Err(QueueFull);
        }
        if self.waiting < limits.total {
            return Ok(());
        }

        let longest = self.order.iter().map(|rank| rank.share).max_by_key(length);
        let longest = longest.filter(|longest| length(longest) > own + 1).ok_or(QueueFull)?;
        self.update(longest, |holder| holder.waiters.pop_back());
        Ok(())
    }

    /// Changes a holder, and keeps the order and the number of waiters in step with it.
    fn update<R>(&mut self, share: Share, change: impl FnOnce(&mut Holder<T>) -> R) -> R {
        let rank = |holder: &Holder<T>| Rank { held: holder.held, since: holder.since, share };
        let holder =
            self.holders.entry(share).or_insert_with(|| Holder { held: 0, since: 0, waiters: VecDeque::new() });
        if !holder.waiters.is_empty() {
            self.order.remove(&rank(holder));
            self.waiting -= holder.waiters.len();
        }

        let result = change(holder);

        if !holder.waiters.is_empty() {
            self.order.insert(rank(holder));
            self.waiting += holder.waiters.len();
        } else if holder.held == 0 {
            self.holders.remove(&share);
        }
        result
    }

    const fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Whether nothing is remembered of any share.
    #[cfg(test)]
    pub fn is_unused(&self) -> bool {
        self.holders.is_empty() && self.order.is_empty() && self.used == 0 && self.waiting == 0
    }
}
