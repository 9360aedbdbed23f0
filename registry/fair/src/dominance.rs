//! [`Dominance`]: notices that one share makes most of the requests while others make some.
//!
//! Some queues are not ours to reorder: the run queue of tokio, and the log of the index. To keep them short, a dominant share waits before
//! them. That costs throughput, so a share that is alone does not.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;

use crate::Share;

/// For how long after the last request of another share a share is not alone.
const SHARED_MILLISECONDS: u64 = 1000;

#[derive(Debug)]
pub struct Dominance {
    origin: Instant,
    /// The share of the last request.
    last: AtomicU64,
    /// How many requests of that share have directly followed its first one.
    repeats: AtomicU64,
    /// In milliseconds from the origin. 0 while one share is alone.
    shared_until: AtomicU64,
}

impl Default for Dominance {
    fn default() -> Self {
        Self {
            origin: Instant::now(),
            last: AtomicU64::new(Share::BACKGROUND.0),
            repeats: AtomicU64::new(0),
            shared_until: AtomicU64::new(0),
        }
    }
}

impl Dominance {
    /// Records a request. Returns how many requests of the same share came directly before it, or `None` if that share is alone.
    /// Background work does not count.
    pub fn record(&self, share: Share) -> Option<u64> {
        if share == Share::BACKGROUND {
            return None;
        }

        let last = Share(self.last.load(Relaxed));
        if last != share {
            self.last.store(share.0, Relaxed);
            if last == Share::BACKGROUND {
                return None;
            }
            self.repeats.store(0, Relaxed);
            self.shared_until.store(self.now() + SHARED_MILLISECONDS, Relaxed);
            return Some(0);
        }

        let shared_until = self.shared_until.load(Relaxed);
        if shared_until == 0 {
            return None;
        }
        if self.now() >= shared_until {
            // This fails if another share has just come.
            let _ = self.shared_until.compare_exchange(shared_until, 0, Relaxed, Relaxed);
            return None;
        }
        Some(self.repeats.fetch_add(1, Relaxed) + 1)
    }

    fn now(&self) -> u64 {
        self.origin.elapsed().as_millis() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_share_dominates_only_while_another_one_makes_requests() {
        let dominance = Dominance::default();
        let record = |shares: &[u64]| shares.iter().map(|share| dominance.record(Share(*share))).collect::<Vec<_>>();
        assert_eq!(record(&[1, 1, Share::BACKGROUND.0, 1, 1]), [None; 5]);
        assert_eq!(record(&[2, 1, 1, 1, 2]), [0, 0, 1, 2, 0].map(Some));

        record(&[1]);
        tokio::time::advance(Duration::from_millis(SHARED_MILLISECONDS)).await;
        assert_eq!(record(&[1, 1]), [None; 2]);
    }
}
