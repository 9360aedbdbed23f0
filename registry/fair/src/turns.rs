//! [`Turns`]: divides the processors among shares.
//!
//! tokio runs tasks in the order in which they become ready, so each step of a request waits for one step of every busy connection. Work
//! that takes turns waits in a [`FairSemaphore`] instead. Only a few turns are given out in each round of the scheduler, so its queue
//! stays short.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::JoinHandle;

use crate::{FairSemaphore, Share, processors};

/// With fewer, a processor would be idle while another one gives out the next turn.
const TURNS_PER_PROCESSOR: u64 = 2;

/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct Turns(FairSemaphore);

/// Becomes ready when the work may go on.
#[derive(Debug)]
#[must_use = "wait for it"]
pub struct Turn(JoinHandle<()>);

impl Default for Turns {
    fn default() -> Self {
        Self(FairSemaphore::new(TURNS_PER_PROCESSOR * processors()))
    }
}

impl Turns {
    /// The permit belongs to a task of its own. So a turn that is not polled, as in the body of a stalled client, holds up no others.
    pub fn take(&self, share: Share) -> Turn {
        let semaphore = self.0.clone();
        Turn(tokio::spawn(async move {
            let _permit = semaphore.acquire(share, 1).await;
            // The scheduler first runs the other ready tasks, and looks for new network events.
            tokio::task::yield_now().await;
        }))
    }
}

impl Future for Turn {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.0).poll(context).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_turn_waits_for_a_few_of_another_share_and_not_for_all() {
        let turns = Turns(FairSemaphore::new(2));
        let taken = Arc::new(AtomicU64::new(0));
        for _ in 0..200 {
            let turns = turns.clone();
            let taken = Arc::clone(&taken);
            tokio::spawn(async move {
                loop {
                    turns.take(Share(1)).await;
                    taken.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        while taken.load(Ordering::Relaxed) < 1000 {
            tokio::task::yield_now().await;
        }

        let before = taken.load(Ordering::Relaxed);
        turns.take(Share(2)).await;
        assert!(taken.load(Ordering::Relaxed) - before < 50);
    }

    #[tokio::test]
    async fn turns_that_are_not_polled_hold_up_no_others() {
        let turns = Turns(FairSemaphore::new(1));
        let _stalled: Vec<_> = (0..10).map(|_| turns.take(Share(1))).collect();
        assert!(tokio::time::timeout(std::time::Duration::from_secs(10), turns.take(Share(1))).await.is_ok());
    }
}
