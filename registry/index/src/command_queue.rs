//! Divides the log among shares. Entries are applied in order, so a command waits for all that are in flight. While several shares submit
//! commands, a dominant one therefore has only a few in flight, and its others wait here.

use std::time::Duration;

use roadstead_fair::{Dominance, FairPermit, FairSemaphore, Reserve, Share};

/// The commands that a share may have in flight: alone, and while it dominates others.
const COMMANDS_ALONE: u64 = 1024;
const COMMANDS_BESIDE_OTHERS: u64 = 16;
/// The permits that each command of a dominant share takes.
const DOMINANT_WEIGHT: u64 = COMMANDS_ALONE / COMMANDS_BESIDE_OTHERS;
/// After this long a command is submitted anyway. So it fails only for the reason that the index gives.
const MAX_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct CommandQueue {
    in_flight: FairSemaphore,
    dominance: Dominance,
}

impl Default for CommandQueue {
    fn default() -> Self {
        let reserve = Reserve { per_share: 2 * DOMINANT_WEIGHT, total: COMMANDS_ALONE };
        Self { in_flight: FairSemaphore::with_reserve(COMMANDS_ALONE, reserve), dominance: Dominance::default() }
    }
}

impl CommandQueue {
    /// Waits until a command of this share may be submitted. The permit must be held until the command is applied.
    pub async fn wait(&self, share: Share) -> Option<FairPermit> {
        let weight = if self.dominance.record(share).is_some_and(|repeats| repeats > 0) { DOMINANT_WEIGHT } else { 1 };
        tokio::time::timeout(MAX_WAIT, self.in_flight.acquire(share, weight)).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// Submits commands until one has to wait.
    fn flood(queue: &CommandQueue, share: Share) -> Vec<FairPermit> {
        std::iter::from_fn(|| queue.wait(share).now_or_never().flatten()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_share_has_few_commands_in_flight_only_while_others_submit_some() {
        let queue = CommandQueue::default();
        let alone = flood(&queue, Share(1));
        assert_eq!(alone.len() as u64, COMMANDS_ALONE);
        assert!(queue.wait(Share(2)).now_or_never().is_some(), "the other share does not wait");
        drop(alone);

        assert_eq!(flood(&queue, Share(1)).len() as u64, COMMANDS_BESIDE_OTHERS);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(flood(&queue, Share(1)).len() as u64, COMMANDS_ALONE);
    }

    #[tokio::test(start_paused = true)]
    async fn commands_that_hang_delay_the_next_one_by_two_seconds() {
        let queue = CommandQueue::default();
        let _hanging = flood(&queue, Share(1));
        let began = tokio::time::Instant::now();
        queue.wait(Share(1)).await;
        assert_eq!(began.elapsed(), MAX_WAIT);
    }
}
