//! Gives pushes priority over a mass deletion. All commands are applied one after the other, so a push waits for every deletion that is in
//! flight. So while its clients push, a process submits one deletion at a time. Otherwise deletions do not wait.
//!
//! Deletions wait here before [`super::remote`] batches them, because a batch is answered only after its slowest command.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use roadstead_protocol::command::Command;

/// How long pushes have priority after their last command.
const PUSH_PRIORITY_WINDOW: Duration = Duration::from_secs(1);
/// After this long a deletion is submitted anyway, so that neither pushes nor a slow deletion can make it time out.
const MAX_DELETION_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandKind {
    Push,
    Deletion,
    Other,
}

impl CommandKind {
    pub fn of(command: &Command) -> Self {
        match command {
            Command::RecordUpload(_)
            | Command::JoinSegments(_)
            | Command::CommitBlob(_)
            | Command::MountBlob(_)
            | Command::PutManifest(_) => Self::Push,
            Command::DeleteBlob(_) | Command::DeleteTag(_) | Command::DeleteManifest(_) => Self::Deletion,
            Command::OnBehalf(on_behalf) => Self::of(&on_behalf.command),
            Command::Evaluated(evaluated) => Self::of(&evaluated.command),
            // `DeleteImages` is throttled anyway, as a large command.
            Command::Bootstrap(_)
            | Command::SetGcSettings(_)
            | Command::CancelUpload(_)
            | Command::RenewLink(_)
            | Command::Expire(_)
            | Command::CloseDay(_)
            | Command::ForgetObjects(_)
            | Command::MarkDamaged(_)
            | Command::MarkIntact(_)
            | Command::ReplaceSegments(_)
            | Command::PinBackup(_)
            | Command::ForgetBackup(_)
            | Command::RaiseLevel(_)
            | Command::Access(_)
            | Command::Scan(_)
            | Command::FollowDefinitions(_)
            | Command::Gate(_)
            | Command::MoveTags(_)
            | Command::MountManifest(_)
            | Command::Promote(_)
            | Command::DeleteImages(_)
            | Command::DeleteSelected(_)
            | Command::Undo(_)
            | Command::RecordPulls(_)
            | Command::ReportImageUsage(_)
            | Command::ForgetImageUsage(_)
            | Command::Mirror(_)
            | Command::Replication(_)
            | Command::Worker(_) => Self::Other,
            #[cfg(feature = "next-level")]
            Command::UpgradeProbe(_) => Self::Other,
        }
    }
}

#[derive(Debug)]
pub struct DeletionQueue {
    permits: Semaphore,
    last_push: Mutex<Option<Instant>>,
}

impl Default for DeletionQueue {
    fn default() -> Self {
        Self { permits: Semaphore::new(1), last_push: Mutex::default() }
    }
}

impl DeletionQueue {
    /// Waits until a command may be submitted. The permit must be held until the command is applied. There is none if the command is
    /// not throttled or has waited too long.
    pub async fn wait(&self, kind: CommandKind) -> Option<SemaphorePermit<'_>> {
        let last_push = || self.last_push.lock().unwrap_or_else(PoisonError::into_inner);
        match kind {
            CommandKind::Push => *last_push() = Some(Instant::now()),
            CommandKind::Deletion if last_push().is_some_and(|at| at.elapsed() < PUSH_PRIORITY_WINDOW) => {
                return tokio::time::timeout(MAX_DELETION_WAIT, self.permits.acquire()).await.ok()?.ok();
            }
            CommandKind::Deletion | CommandKind::Other => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::CommandKind::{Deletion, Other, Push};
    use super::*;

    fn passes(queue: &DeletionQueue, kind: CommandKind) -> bool {
        queue.wait(kind).now_or_never().is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn deletions_take_turns_only_while_somebody_pushes() {
        let queue = DeletionQueue::default();
        let _unhindered = queue.wait(Deletion).await;
        assert!(passes(&queue, Deletion));

        queue.wait(Push).await;
        let first = queue.wait(Deletion).await;
        assert_eq!([Deletion, Push, Other].map(|kind| passes(&queue, kind)), [false, true, true]);
        drop(first);
        assert!(passes(&queue, Deletion));

        let _slow = queue.wait(Deletion).await;
        tokio::time::sleep(PUSH_PRIORITY_WINDOW).await;
        assert!(passes(&queue, Deletion));
    }

    #[tokio::test(start_paused = true)]
    async fn a_deletion_that_hangs_delays_the_next_one_by_a_second() {
        let queue = DeletionQueue::default();
        queue.wait(Push).await;
        let _hanging = queue.wait(Deletion).await;
        let began = Instant::now();
        queue.wait(Deletion).await;
        assert_eq!(began.elapsed(), MAX_DELETION_WAIT);
    }
}
