//! Notices that a running process has lost its store, or was replaced by a restore that took the store over.
//!
//! A manifest is acknowledged only if the object `OWNER` has named this cluster within the last seconds. No timer starts the checks: pushes,
//! the archiver and `/readyz` do, when they need the answer. So a process that was paused checks before it acknowledges anything.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio::time::Instant;

use crate::archive::owner::{self, OwnerError};
use crate::{Index, damage};
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::failure::FailureReason;
use roadstead_protocol::rpc::client::causes;
use roadstead_store::{LastingCause, Store, StoreError};

/// When the last confirmation has this age, a request starts a check without waiting for it.
const REFRESH_AGE: Duration = Duration::from_secs(3);
/// When it has this age, requests wait for the check.
const MAX_CONFIRMATION_AGE: Duration = Duration::from_secs(7);
/// How long a check holds up requests that can do without a confirmation.
const SHORT_WAIT: Duration = Duration::from_secs(1);
/// How long it holds up the others. This outlasts a short throttling, but not the timeouts of a silent store.
const LONG_WAIT: Duration = Duration::from_secs(15);

/// Why a process cannot rely on its store. Each variant has the cause for administrators, and its text is for clients.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreProblem {
    #[error("the storage of the registry is temporarily unavailable")]
    Unavailable(String),
    #[error("the storage of the registry does not answer")]
    Hangs(String),
    #[error("the registry has lost its storage")]
    Missing(String),
    #[error("this registry was replaced by another one, which owns its storage")]
    Replaced(String),
}

impl StoreProblem {
    /// What was found, and what an administrator can do.
    pub fn cause(&self) -> &str {
        let (Self::Unavailable(cause) | Self::Hangs(cause) | Self::Missing(cause) | Self::Replaced(cause)) = self;
        cause
    }

    pub const fn reason(&self) -> FailureReason {
        match self {
            Self::Unavailable(_) | Self::Hangs(_) => FailureReason::StoreUnavailable,
            Self::Missing(_) => FailureReason::StoreMissing,
            Self::Replaced(_) => FailureReason::StoreReplaced,
        }
    }
}

#[derive(Debug)]
pub(crate) struct StoreWatch {
    store: Arc<dyn Store>,
    state: Mutex<WatchState>,
    log: LogDedup,
}

#[derive(Debug, Default)]
struct WatchState {
    /// When the last successful check began.
    confirmed: Option<Instant>,
    /// That the store is missing or replaced. A store that does not answer changes nothing about it.
    loss: Option<StoreProblem>,
    running: Option<Check>,
}

/// A check that all waiting requests share.
#[derive(Clone, Debug)]
struct Check {
    began: Instant,
    result: Shared<BoxFuture<'static, Result<(), StoreProblem>>>,
}

impl Check {
    async fn wait(self) -> Result<(), StoreProblem> {
        let result = tokio::time::timeout_at(self.began + LONG_WAIT, self.result).await;
        result.unwrap_or_else(|_| Err(StoreProblem::Unavailable("the store does not answer".to_owned())))
    }

    async fn wait_briefly(&self) {
        let _ = tokio::time::timeout_at(self.began + SHORT_WAIT, self.result.clone()).await;
    }
}

impl Index {
    /// Whether the store is known to be missing or replaced. A slow store delays the answer only briefly.
    pub async fn store_loss(&self) -> Option<StoreProblem> {
        let watch = self.store_watch()?;
        watch.required_check(self)?.wait_briefly().await;
        watch.state().loss.clone()
    }

    /// Succeeds only if the store has belonged to this cluster within the last seconds.
    pub async fn confirm_store(&self) -> Result<(), StoreProblem> {
        let Some(watch) = self.store_watch() else { return Ok(()) };
        let Some(check) = watch.required_check(self) else { return Ok(()) };
        check.wait_briefly().await;

        // The check of a store that has come back can take minutes.
        let loss = watch.state().loss.clone();
        match loss {
            Some(loss) => Err(loss),
            None => check.wait().await,
        }
    }

    /// Makes the next request wait for a check, because something else has found a problem with the store.
    pub(crate) fn doubt_store(&self) {
        if let Some(watch) = self.store_watch() {
            watch.state().confirmed = None;
        }
    }
}

impl StoreWatch {
    pub(crate) fn new(store: Arc<dyn Store>) -> Arc<Self> {
        Arc::new(Self { store, state: Mutex::default(), log: LogDedup::new() })
    }

    fn state(&self) -> MutexGuard<'_, WatchState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a check if one is due. Returns it if the last confirmation is too old to rely on.
    fn required_check(self: &Arc<Self>, index: &Index) -> Option<Check> {
        let mut state = self.state();
        let age = state.confirmed.map_or(Duration::MAX, |confirmed| confirmed.elapsed());
        if age < REFRESH_AGE {
            return None;
        }

        let check = state.running.get_or_insert_with(|| Arc::clone(self).start_check(index.clone()));
        (age >= MAX_CONFIRMATION_AGE).then(|| check.clone())
    }

    /// The check has a task of its own, so it goes on when no request waits for it.
    fn start_check(self: Arc<Self>, index: Index) -> Check {
        let began = Instant::now();
        let task = tokio::spawn(async move {
            let result = self.check(&index).await;
            self.record(began, &result);
            result
        });

        let result = task.map(|ended| ended.unwrap_or_else(|error| Err(StoreProblem::Unavailable(error.to_string()))));
        Check { began, result: result.boxed().shared() }
    }

    async fn check(&self, index: &Index) -> Result<(), StoreProblem> {
        let store = self.store.as_ref();
        let problem = |error| classify(index, &error);
        let owner = owner::confirmed_owner(store, index.cluster()).await.map_err(problem)?;

        // A restored copy leaves `OWNER` to its original.
        let is_incomplete = owner.incomplete && index.cluster().claim.is_none();
        if !is_incomplete && self.state().loss.is_none() {
            return Ok(());
        }

        // Clients would skip the upload of each lost blob that the index does not know to be lost.
        let searching = "the store is back, and this process is looking for the blobs that it has lost";
        self.state().loss = Some(StoreProblem::Missing(searching.to_owned()));
        let lost = damage::mark_missing(index, store).await;
        let lost = lost.map_err(|error| StoreProblem::Missing(format!("{searching}: {}", causes(&error))))?;
        if is_incomplete {
            owner::mark_complete(store, index.cluster()).await.map_err(problem)?;
        }
        tracing::info!(lost, "the store belongs to this cluster again; a push of a lost blob repairs it");
        Ok(())
    }

    fn record(&self, began: Instant, result: &Result<(), StoreProblem>) {
        let mut state = self.state();
        state.running = None;
        match result {
            Ok(()) => {
                state.confirmed = Some(began);
                state.loss = None;
            }
            Err(StoreProblem::Unavailable(_) | StoreProblem::Hangs(_)) => {}
            Err(loss) => {
                state.confirmed = None;
                state.loss = Some(loss.clone());
                if self.log.is_due(loss.cause()) {
                    tracing::error!("pushes are refused: {}", loss.cause());
                }
            }
        }
    }
}

fn classify(index: &Index, error: &OwnerError) -> StoreProblem {
    let advice = owner::advice_without_owner(index.cluster());
    match error {
        OwnerError::Other { cluster, epoch, .. } => StoreProblem::Replaced(format!(
            "the store now belongs to cluster {cluster}, epoch {epoch}; stop this process, or give it the store of its index"
        )),
        OwnerError::TakenOver { .. } => StoreProblem::Replaced(error.to_string()),
        OwnerError::NoClaim { .. } | OwnerError::Gone { .. } => StoreProblem::Missing(error.to_string()),
        OwnerError::Store(StoreError::NotFound { .. }) => {
            StoreProblem::Missing(format!("the object OWNER is missing in the store. {advice}"))
        }
        OwnerError::Unreadable { .. } | OwnerError::Store(StoreError::Truncated { .. }) => {
            StoreProblem::Missing(format!("the object OWNER in the store is damaged. {advice}"))
        }
        OwnerError::Store(failure) if failure.is_hang() => StoreProblem::Hangs(causes(error)),
        OwnerError::Store(failure) => match failure.lasting_cause() {
            Some(LastingCause::NoBucket(cause)) => StoreProblem::Missing(format!("the bucket is gone: {cause}")),
            Some(LastingCause::Unreadable(_)) | None => StoreProblem::Unavailable(causes(error)),
        },
    }
}
