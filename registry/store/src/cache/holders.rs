//! Divides the memory budget among shares, and each part among the downloads of its share. While it is short, downloads whose clients take nothing lose their chunks, and load them again
//! when they continue. So any number of slow clients needs no more than the budget.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::planner::Claim;
use super::window::Window;
use super::{Shared, lock};
use roadstead_fair::Share;

/// How often downloads are examined while memory is short.
const TICK: Duration = Duration::from_millis(10);
/// When an idle download loses its chunks: if others cannot send anything, and if they only cannot read ahead.
const IDLE_LIMIT_WITH_WAITERS: Duration = Duration::from_millis(20);
const IDLE_LIMIT: Duration = Duration::from_millis(250);

/// The chunks of one download, from the one that it sends.
#[derive(Debug, Default)]
pub struct Held {
    pub claims: VecDeque<Claim>,
    pub window: Window,
    /// Since when the client has taken nothing, although more was ready.
    pub idle_since: Option<Instant>,
    /// Set while the download has a part of the budget.
    active: Option<Arc<ActiveShare>>,
}

/// A share with active downloads. Each of them has a reference.
#[derive(Debug)]
struct ActiveShare {
    /// Each such share has a reference, and so has [`Holders`].
    shares: Arc<()>,
}

impl Held {
    /// The chunks that count against the allowance of this download.
    pub fn own(&self) -> usize {
        self.claims.iter().filter(|claim| claim.is_own).count()
    }

    /// How many of these chunks the download may load.
    pub fn allowance(&self, chunks: usize) -> usize {
        let Some(active) = &self.active else { return 1 };
        let shares = (Arc::strong_count(&active.shares) - 1).max(1);
        (chunks / shares / Arc::strong_count(active)).max(1)
    }

    fn tick(&mut self, now: Instant, idle_limit: Duration, chunks: usize) {
        let is_ready = self.claims.front().is_none_or(|claim| claim.slot.result().is_some());
        if is_ready && now - *self.idle_since.get_or_insert(now) >= idle_limit {
            self.claims.clear();
            self.window.collapse();
            self.active = None;
        }

        if self.claims.front().is_some_and(|claim| claim.slot.waits_for_memory()) {
            // The memory that it waits for may be that of its later chunks.
            self.claims.truncate(1);
        }

        let allowance = self.allowance(chunks);
        while self.own() > allowance {
            self.claims.pop_back();
        }
    }
}

#[derive(Debug, Default)]
pub struct Holders {
    /// By their address.
    all: Mutex<HashMap<usize, Arc<Mutex<Held>>>>,
    active: Mutex<HashMap<Share, Weak<ActiveShare>>>,
    /// See [`ActiveShare::shares`].
    shares: Arc<()>,
}

impl Holders {
    pub fn add(&self) -> Arc<Mutex<Held>> {
        let held = Arc::default();
        lock(&self.all).insert(Arc::as_ptr(&held) as usize, Arc::clone(&held));
        held
    }

    pub fn remove(&self, held: &Arc<Mutex<Held>>) {
        lock(&self.all).remove(&(Arc::as_ptr(held) as usize));
    }

    pub fn count(&self) -> usize {
        lock(&self.all).len()
    }

    /// Gives a download of the current share a part of the budget.
    pub fn activate(&self, held: &mut Held) {
        if held.active.is_some() {
            return;
        }

        let share = Share::current();
        let mut active = lock(&self.active);
        held.active = active.get(&share).and_then(Weak::upgrade).or_else(|| {
            if active.len() > 2 * Arc::strong_count(&self.shares) {
                active.retain(|_, share| share.strong_count() > 0);
            }
            let new = Arc::new(ActiveShare { shares: Arc::clone(&self.shares) });
            active.insert(share, Arc::downgrade(&new));
            Some(new)
        });
    }
}

/// Takes memory back while it is short. Ends with the cache.
pub(super) async fn reclaim_memory(shared: Weak<Shared>, shortage: Arc<Notify>) {
    let mut has_waiters = false;
    loop {
        if !has_waiters {
            shortage.notified().await;
        }
        tokio::time::sleep(TICK).await;

        let Some(shared) = shared.upgrade() else { return };
        has_waiters = shared.buffer.has_waiters();
        let (idle_limit, chunks) =
            if has_waiters { (IDLE_LIMIT_WITH_WAITERS, shared.buffer.chunks) } else { (IDLE_LIMIT, usize::MAX) };

        let all: Vec<_> = lock(&shared.holders.all).values().cloned().collect();
        for held in all {
            lock(&held).tick(Instant::now(), idle_limit, chunks);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ahead_is_divided_among_shares_and_then_among_their_downloads() {
        let holders = Holders::default();
        let download = |share: u64| {
            let mut held = Held::default();
            Share(share).enter(|| holders.activate(&mut held));
            held
        };

        let noisy: Vec<_> = (0..8).map(|_| download(1)).collect();
        assert_eq!(noisy[0].allowance(64), 8);

        let quiet = download(2);
        assert_eq!([quiet.allowance(64), noisy[0].allowance(64)], [32, 4]);
        drop(noisy);
        assert_eq!(quiet.allowance(64), 64);
    }
}
