//! Throttles large commands, so that they do not starve small ones. All commands are applied one after the other, so
//! those behind a manifest of thousands of layers wait for it. Only one large command is in flight at a time, and it is
//! followed by a pause as long as it took, up to a second.

use std::time::Duration;

use tokio::time::Instant;

use roadstead_fair::{FairPermit, FairSemaphore, Share};
use roadstead_protocol::command::LARGE_COMMAND_BYTES;

/// A command may have waited for a quorum. Without a limit, the pause would be as long as the outage had lasted.
const MAX_LARGE_COMMAND_PAUSE: Duration = Duration::from_secs(1);

/// The pause after a large command that has just ended, so that pushes have half of the time.
pub fn pause_after_large_command(began: Instant) -> Duration {
    began.elapsed().min(MAX_LARGE_COMMAND_PAUSE)
}

#[derive(Debug)]
pub struct LargeCommands {
    permits: FairSemaphore,
}

/// The permit to propose a large command.
#[derive(Debug)]
pub struct LargeCommandPermit {
    began: Instant,
    permit: FairPermit,
}

impl Default for LargeCommands {
    fn default() -> Self {
        Self { permits: FairSemaphore::new(1) }
    }
}

impl LargeCommands {
    /// Waits until a command of this estimated size may be proposed. `None` for a small one.
    pub async fn wait(&self, bytes: usize) -> Option<LargeCommandPermit> {
        if bytes < LARGE_COMMAND_BYTES {
            return None;
        }
        let permit = self.permits.acquire(Share::current(), 1).await;
        Some(LargeCommandPermit { began: Instant::now(), permit })
    }
}

impl LargeCommandPermit {
    /// Releases the permit after the pause.
    pub fn release(self) {
        let Self { began, permit } = self;
        let pause = pause_after_large_command(began);
        tokio::spawn(async move {
            tokio::time::sleep(pause).await;
            drop(permit);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_command_is_followed_by_a_pause_as_long_as_it_took() {
        let commands = LargeCommands::default();
        let Some(first) = commands.wait(LARGE_COMMAND_BYTES).await else { panic!("no permit") };
        assert!(commands.wait(LARGE_COMMAND_BYTES - 1).await.is_none(), "a small command needs no permit");
        tokio::time::sleep(Duration::from_millis(100)).await;
        first.release();
        let began = Instant::now();
        assert!(commands.wait(usize::MAX).await.is_some());
        assert_eq!(began.elapsed().as_millis(), 100);
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_during_a_large_command_delays_the_next_one_by_a_second() {
        let commands = LargeCommands::default();
        let Some(first) = commands.wait(LARGE_COMMAND_BYTES).await else { panic!("no permit") };
        tokio::time::sleep(Duration::from_mins(1)).await;
        first.release();
        let began = Instant::now();
        assert!(commands.wait(LARGE_COMMAND_BYTES).await.is_some());
        assert_eq!(began.elapsed().as_millis(), 1000);
    }
}
