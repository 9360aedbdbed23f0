//! One task for each missing blob that clients of this process wait for. It follows the fill of another process, or takes the lease and
//! downloads the blob. All those clients read its [`Progress`].

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{Fuse, FusedFuture};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::blob_request::Audience;
use super::download::Download;
use super::progress::{Progress, TransferError};
use super::queue::DownloadQueue;
use super::recent::RecentMemory;
use super::{MirrorError, MirroredRepository};
use roadstead_index::IndexError;
use roadstead_protocol::command::Outcome;
use roadstead_protocol::mirror::{CacheFill, CacheFillLease, CacheFillState, ClaimFill, GetCacheFill, MirrorCommand};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// How often the index is asked about the fill of another process. The interval grows while nothing changes.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a download tries a store that has failed.
const STORE_RETRY_INTERVAL: Duration = Duration::from_secs(5);

type TransferKey = (RepositoryName, Digest);

#[derive(Debug)]
pub struct Transfers {
    running: Mutex<HashMap<TransferKey, watch::Sender<Progress>>>,
    downloads: DownloadQueue,
    pub memory: RecentMemory,
    /// Set while the store fails: when a download has last tried it.
    store_failure: Mutex<Option<Instant>>,
    pub stopping: CancellationToken,
    tasks: TaskTracker,
}

impl Transfers {
    pub fn new(config: &roadstead_config::Mirrors) -> Self {
        Self {
            running: Mutex::default(),
            downloads: DownloadQueue::new(config.downloads.into()),
            memory: RecentMemory::new(config.buffer_bytes),
            store_failure: Mutex::default(),
            stopping: CancellationToken::new(),
            tasks: TaskTracker::new(),
        }
    }

    fn running(&self) -> MutexGuard<'_, HashMap<TransferKey, watch::Sender<Progress>>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends all downloads after their current segment is recorded.
    pub async fn stop(&self) {
        self.stopping.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    pub fn set_store_failing(&self, is_failing: bool) {
        *self.store_failure.lock().unwrap_or_else(PoisonError::into_inner) = is_failing.then(Instant::now);
    }

    /// `None` while the store works. Otherwise whether it is time to try it again.
    pub fn store_trial(&self) -> Option<bool> {
        let mut failure = self.store_failure.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = failure.as_ref()?.elapsed() >= STORE_RETRY_INTERVAL;
        if is_due {
            *failure = Some(Instant::now());
        }
        Some(is_due)
    }

    /// The progress of the task for a blob, which is started if there is none.
    pub fn join(&self, repository: &MirroredRepository, digest: Digest, size: u64) -> watch::Receiver<Progress> {
        let mut running = self.running();
        if let Some(progress) = running.get(&(repository.name.clone(), digest)) {
            return progress.subscribe();
        }

        let (progress, reader) = watch::channel(Progress::new(size));
        running.insert((repository.name.clone(), digest), progress.clone());
        drop(running);

        let transfer = Transfer { repository: repository.clone(), digest, size, progress };
        self.tasks.spawn(async move {
            if let Err(error) = Box::pin(transfer.repository.share.scope(transfer.run())).await {
                // First, so that a reader that tries again gets a new task.
                transfer.unregister();
                transfer.progress.send_modify(|progress| progress.set_ended(error));
            }
        });

        reader
    }
}

#[derive(Debug)]
pub struct Transfer {
    pub repository: MirroredRepository,
    pub digest: Digest,
    pub size: u64,
    pub progress: watch::Sender<Progress>,
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.unregister();
    }
}

impl Transfer {
    pub fn transfers(&self) -> &Transfers {
        &self.repository.mirrors.transfers
    }

    fn unregister(&self) {
        let key = (self.repository.name.clone(), self.digest);
        let mut running = self.transfers().running();
        if running.get(&key).is_some_and(|progress| progress.same_channel(&self.progress)) {
            running.remove(&key);
        }
    }

    pub fn lease_duration(&self) -> Duration {
        Duration::from_secs(self.repository.app().config.mirrors.lease_seconds)
    }

    async fn run(&self) -> Result<(), TransferError> {
        let holder = roadstead_types::random::bytes().map_err(|_| TransferError::NotStored)?;
        let repository = self.repository.name.clone();
        let holder = u64::from_le_bytes(holder).max(1);
        let lease = CacheFillLease { repository, digest: self.digest, holder };

        let mut followed = None;
        let mut interval = MIN_POLL_INTERVAL;
        let mut permit = None;
        // It lives across polls, so that it keeps its place in the queue.
        let mut acquiring = pin!(Fuse::terminated());

        loop {
            let before = self.progress.borrow().recorded();
            let Some((fill, audience)) = self.poll(&lease, &mut followed).await? else { return Ok(()) };

            let now = self.repository.app().index.time();
            match fill {
                Some(fill) if fill.holder == holder => {
                    return Download { transfer: self, lease, audience }.run(fill.hash).await;
                }
                _ if self.transfers().stopping.is_cancelled() => return Err(TransferError::Interrupted),
                Some(fill) if fill.until > now => {
                    acquiring.set(Fuse::terminated());
                    drop(permit.take());
                    let has_progress = self.progress.borrow().recorded() > before;
                    interval = if has_progress { interval / 2 } else { interval * 5 / 4 };
                    interval = interval.clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
                    tokio::time::sleep(interval).await;
                }
                _ => {
                    if permit.is_some() {
                        // The last claim came too early for the clock of the leader.
                        tokio::time::sleep(interval).await;
                    } else {
                        if acquiring.is_terminated() {
                            let share = self.repository.share.for_bytes(self.size);
                            acquiring.set(
                                self.transfers().downloads.acquire(&self.repository.mirror.defined.name, share).fuse(),
                            );
                        }
                        permit = tokio::time::timeout(MAX_POLL_INTERVAL * 4, &mut acquiring).await.ok();
                    }

                    if permit.is_some() {
                        self.claim(&lease).await?;
                        continue;
                    }
                }
            }

            if self.progress.receiver_count() == 0 {
                return Err(TransferError::Interrupted);
            }
        }
    }

    /// Publishes what the index has. Returns the fill and who gets the blob, or `None` if the blob is stored.
    /// `followed` is the id of the fill whose segments readers may have seen.
    async fn poll(
        &self,
        lease: &CacheFillLease,
        followed: &mut Option<u64>,
    ) -> Result<Option<(Option<CacheFill>, Audience)>, TransferError> {
        let known = followed.map(|id| (id, self.progress.borrow().recorded()));
        let query = GetCacheFill { repository: self.repository.name.clone(), digest: self.digest, known };
        match self.repository.app().index.query(query).await.map_err(MirrorError::from)? {
            CacheFillState::Stored { size, segments, fill }
                if size == self.size && followed.is_none_or(|id| id == fill) =>
            {
                self.progress.send_modify(|progress| progress.set_stored(segments));
                Ok(None)
            }
            CacheFillState::Missing { size, is_restricted, mut fill } if size == self.size => {
                if let Some(fill) = &mut fill {
                    if followed.is_some_and(|id| id != fill.id) {
                        if fill.holder == lease.holder {
                            self.release(lease, true).await;
                        }
                        return Err(TransferError::Interrupted);
                    }

                    if !fill.segments.is_empty() {
                        *followed = Some(fill.id);
                        self.progress.send_modify(|progress| progress.add_segments(fill.segments.drain(..)));
                    }
                }

                Ok(Some((fill, Audience::of_listed(is_restricted))))
            }
            _ => Err(TransferError::Interrupted),
        }
    }

    /// Gives the lease back. If that fails, it expires.
    pub async fn release(&self, lease: &CacheFillLease, discard: bool) {
        if let Err(error) = self.repository.submit(MirrorCommand::ReleaseFill { lease: lease.clone(), discard }).await {
            tracing::debug!(%error, digest = %self.digest, "could not release the lease of a download");
        }
    }

    async fn claim(&self, lease: &CacheFillLease) -> Result<(), TransferError> {
        let claim = ClaimFill { lease: lease.clone(), duration: self.lease_duration().as_millis() as u64 };
        match self.repository.submit(MirrorCommand::ClaimFill(claim)).await {
            Ok(Outcome::NoSpace) | Err(IndexError::Refused { .. } | IndexError::Full { .. }) => {
                Err(TransferError::NotStored)
            }
            Ok(_) => Ok(()),
            Err(error) => Err(MirrorError::from(error).into()),
        }
    }
}
