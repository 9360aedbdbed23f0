//! Limits how many connections are served at once.
//!
//! New connections wait for a slot in a queue that is fair by client address. A connection that can be spared gives up
//! its slot. Otherwise a client that opens idle connections, or sends slow requests, could lock out all others.
//!
//! A connection can be closed for a new one in two cases:
//! - It has had no request for a second (`IDLE_PROTECTION`).
//! - Its address has more slots than the address of the new connection, and the client has not authenticated.
//!
//! Among these, one of the address with the most slots is closed.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::ConnectionLimits;
use super::timeouts::ConnectionTimeouts;
use roadstead_fair::{FairPermit, FairSemaphore, QueueLimits, Share, client_network};

/// How long a new or idle connection is protected, so that the client has time for the handshake and a request.
const IDLE_PROTECTION: Duration = Duration::from_secs(1);
/// How often a waiting connection asks again for a slot.
const SLOT_RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How many connections are examined to find one that can be closed, spread evenly over all.
const MAX_EXAMINED_CONNECTIONS: usize = 64;

/// The number of connections that may wait for a slot, and of closed sockets that may linger, for this limit of
/// connections.
pub const fn queue_capacity(connections: usize) -> usize {
    let part = connections / 4;
    if part < 16 { 16 } else { part }
}

#[derive(Debug)]
pub struct ConnectionLimiter {
    limits: ConnectionLimits,
    semaphore: FairSemaphore,
    table: Mutex<SlotTable>,
}

#[derive(Debug, Default)]
struct SlotTable {
    slots: Vec<Arc<Slot>>,
    by_source: HashMap<IpAddr, usize>,
    /// Where the next search begins.
    next: usize,
}

#[derive(Debug)]
struct Slot {
    source: IpAddr,
    timeouts: Arc<ConnectionTimeouts>,
    is_known: Arc<AtomicBool>,
    /// The index in `SlotTable::slots`.
    at: AtomicUsize,
    is_needed: AtomicBool,
    needed: Notify,
}

/// The slot of one connection. Dropping it frees the slot.
#[derive(Debug)]
pub struct ConnectionSlot {
    slot: Arc<Slot>,
    limiter: Arc<ConnectionLimiter>,
    _permit: FairPermit,
}

impl ConnectionLimiter {
    pub fn new(limits: ConnectionLimits) -> Self {
        Self { limits, semaphore: FairSemaphore::new(limits.connections as u64), table: Mutex::default() }
    }

    /// Waits for a slot for a connection from this address. `None` means that too many are waiting already.
    pub async fn acquire(self: &Arc<Self>, from: IpAddr) -> Option<ConnectionSlot> {
        let source = client_network(from);
        let waiting = queue_capacity(self.limits.connections);
        let queue = QueueLimits { per_share: waiting, total: waiting };
        let mut permit = std::pin::pin!(self.semaphore.acquire_within(queue, Share::of_address(from)));
        let permit = loop {
            if self.semaphore.available() == 0 {
                self.evict_for(source);
            }
            if let Ok(permit) = tokio::time::timeout(SLOT_RETRY_INTERVAL, permit.as_mut()).await {
                break permit.ok()?;
            }
        };

        let mut table = self.lock();
        let slot = Arc::new(Slot {
            source,
            timeouts: Arc::new(ConnectionTimeouts::new(self.limits, Instant::now())),
            is_known: Arc::default(),
            at: AtomicUsize::new(table.slots.len()),
            is_needed: AtomicBool::new(false),
            needed: Notify::new(),
        });
        table.slots.push(Arc::clone(&slot));
        *table.by_source.entry(source).or_default() += 1;
        drop(table);

        Some(ConnectionSlot { slot, limiter: Arc::clone(self), _permit: permit })
    }

    /// Asks a connection that can be spared to close, in favor of a new one from `newcomer`.
    fn evict_for(&self, newcomer: IpAddr) {
        let now = Instant::now();
        let mut table = self.lock();
        table.next = table.next.wrapping_add(1);

        let SlotTable { slots, by_source, next } = &*table;
        let slot_count = |source: &IpAddr| by_source.get(source).copied().unwrap_or_default();
        let count = slots.len();
        let step = (slots.len() / MAX_EXAMINED_CONNECTIONS).max(1);
        let candidates =
            (0..count.min(MAX_EXAMINED_CONNECTIONS)).map(|number| &slots[(next % count + number * step) % count]);

        let can_go = |slot: &&Arc<Slot>| {
            let idle = slot.timeouts.idle_for(now);
            let has_more =
                slot_count(&slot.source) > slot_count(&newcomer) + 1 && !slot.is_known.load(Ordering::Relaxed);
            !slot.is_needed.load(Ordering::Relaxed) && (has_more || idle.is_some_and(|idle| idle >= IDLE_PROTECTION))
        };
        let rank = |slot: &&Arc<Slot>| (slot_count(&slot.source), slot.timeouts.idle_for(now));

        if let Some(slot) = candidates.filter(can_go).max_by_key(rank) {
            slot.is_needed.store(true, Ordering::Relaxed);
            slot.needed.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, SlotTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ConnectionSlot {
    pub fn timeouts(&self) -> Arc<ConnectionTimeouts> {
        Arc::clone(&self.slot.timeouts)
    }

    /// Set by the handler when the client has authenticated.
    pub fn authenticated_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.slot.is_known)
    }

    /// Waits until another connection needs the slot more.
    pub async fn evicted(&self) {
        self.slot.needed.notified().await;
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut table = self.limiter.lock();
        let at = self.slot.at.load(Ordering::Relaxed);
        table.slots.swap_remove(at);
        if let Some(moved) = table.slots.get(at) {
            moved.at.store(at, Ordering::Relaxed);
        }
        if let Some(slot_count) = table.by_source.get_mut(&self.slot.source) {
            *slot_count -= 1;
            if *slot_count == 0 {
                table.by_source.remove(&self.slot.source);
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn limiter(connections: usize) -> Arc<ConnectionLimiter> {
        let (head, idle) = (Duration::from_mins(10), Duration::from_mins(10));
        Arc::new(ConnectionLimiter::new(ConnectionLimits { connections, head, idle, min_rate: 1000 }))
    }

    fn from(number: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, number])
    }

    /// The slot of a connection that is being served.
    async fn served(limiter: &Arc<ConnectionLimiter>, number: u8) -> ConnectionSlot {
        let slot = limiter.acquire(from(number)).await.unwrap();
        slot.timeouts().request_started();
        slot
    }

    fn is_needed(slot: &ConnectionSlot) -> bool {
        slot.slot.is_needed.load(Ordering::Relaxed)
    }

    #[tokio::test]
    async fn the_address_with_the_most_slots_makes_room_unless_the_client_has_authenticated() {
        let limiter = limiter(5);
        let (one, known) = (served(&limiter, 1).await, served(&limiter, 2).await);
        known.authenticated_flag().store(true, Ordering::Relaxed);
        let many = [served(&limiter, 2).await, served(&limiter, 2).await, served(&limiter, 3).await];
        limiter.evict_for(from(2));
        assert!(many.iter().chain([&one, &known]).all(|slot| !is_needed(slot)), "it has the most itself");
        limiter.evict_for(from(1));
        assert_eq!(many.iter().map(is_needed).filter(|needed| *needed).count(), 1);
        limiter.evict_for(from(4));
        assert!(is_needed(&many[0]) && is_needed(&many[1]));
        limiter.evict_for(from(4));
        assert!(!is_needed(&one) && !is_needed(&known) && !is_needed(&many[2]), "one slot is not more than one");
    }

    #[tokio::test]
    async fn a_closed_connection_is_counted_no_more() {
        let limiter = limiter(3);
        let mut open = Vec::new();
        for number in [1, 2, 1] {
            open.push(limiter.acquire(from(number)).await.unwrap());
        }
        drop(open.remove(0));
        drop(open.remove(1));
        {
            let state = limiter.lock();
            assert_eq!((state.slots.len(), state.by_source.clone()), (1, HashMap::from([(from(2), 1)])));
        }
        open.push(limiter.acquire(from(3)).await.unwrap());
        open.clear();
        assert!(limiter.lock().slots.is_empty() && limiter.lock().by_source.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn when_too_many_wait_the_address_with_the_most_waiting_is_rejected() {
        let limiter = limiter(1);
        let _served = served(&limiter, 1).await;
        let wait = |number| {
            let limiter = Arc::clone(&limiter);
            tokio::spawn(async move { limiter.acquire(from(number)).await.is_some() })
        };
        let many: Vec<_> = (0..queue_capacity(1)).map(|_| wait(1)).collect();
        tokio::time::sleep(SLOT_RETRY_INTERVAL).await;
        assert!(!wait(1).await.unwrap());
        let other = wait(2);
        tokio::time::sleep(SLOT_RETRY_INTERVAL).await;
        assert_eq!(many.iter().filter(|task| task.is_finished()).count(), 1);
        assert!(!other.is_finished());
    }
}
