//! [`Turns`]: divides the processors among shares.
//!
//! tokio runs tasks in the order in which they become ready, so each step of a request waits for one step of every busy connection. Work
//! that takes turns waits in a [`FairSemaphore`] instead. A turn lasts until its step is done, so only a few steps are ready at any time.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::{FairSemaphore, Place, Share, processors};

/// A turn is passed on if its work has not begun after this time, as in the body of a stalled client.
const MAX_UNUSED: Duration = Duration::from_millis(2);

/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct Turns(FairSemaphore);

/// Becomes ready when the work may go on.
#[derive(Debug)]
#[must_use = "wait for it"]
pub struct Turn(oneshot::Receiver<Unused>);

/// Is dropped when the work of a turn begins.
type Unused = oneshot::Sender<()>;

impl Default for Turns {
    fn default() -> Self {
        Self(FairSemaphore::new(processors()))
    }
}

impl Turns {
    pub fn take(&self, share: Share) -> Turn {
        self.take_at(Place::Last, share)
    }

    /// Runs work that has a turn now, and takes another one for each further step. Those come before the new work of its share, since
    /// others may wait for what it holds.
    pub async fn keep_taking<F: Future>(&self, share: Share, work: F) -> F::Output {
        let mut work = pin!(work);
        let mut is_first = true;
        let mut turn = None;
        poll_fn(|context| {
            if !std::mem::take(&mut is_first) {
                ready!(Pin::new(turn.get_or_insert_with(|| self.take_at(Place::First, share))).poll(context));
                turn = None;
            }
            work.as_mut().poll(context)
        })
        .await
    }

    /// The permit belongs to a task of its own. The work wakes that task, which therefore runs after the step, on the same thread.
    fn take_at(&self, place: Place, share: Share) -> Turn {
        let semaphore = self.0.clone();
        let (give, turn) = oneshot::channel();
        tokio::spawn(async move {
            let _permit = semaphore.acquire_at(place, share, 1).await;
            let (unused, begun) = oneshot::channel();
            drop(give.send(unused));
            let _ = tokio::time::timeout(MAX_UNUSED, begun).await;
            // The scheduler first runs the other ready tasks, and looks for new network events.
            tokio::task::yield_now().await;
        });
        Turn(turn)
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
    async fn each_further_step_of_some_work_waits_for_a_turn() {
        let turns = Turns(FairSemaphore::new(1));
        let held = turns.0.acquire(Share(2), 1).await;
        let mut work = pin!(turns.keep_taking(Share(1), tokio::task::yield_now()));
        for _ in 0..10 {
            assert!(futures::poll!(&mut work).is_pending());
            tokio::task::yield_now().await;
        }

        drop(held);
        work.await;
    }

    #[tokio::test]
    async fn turns_that_are_not_polled_hold_up_no_others() {
        let turns = Turns(FairSemaphore::new(1));
        let _stalled: Vec<_> = (0..10).map(|_| turns.take(Share(1))).collect();
        assert!(tokio::time::timeout(std::time::Duration::from_secs(10), turns.take(Share(1))).await.is_ok());
    }
}
