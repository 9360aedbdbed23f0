//! Readiness of this process, as reported by `/readyz` to load balancers.
//!
//! A process is ready if the index answers a linearizable read, there is space for writes, no shutdown is in progress,
//! and the store has answered once since the start. A store that becomes unavailable later is reported, but does not
//! make the process unready: all processes share the same store, and content in the index can be served without it. A process
//! whose directory turns out not to be that of the others is not ready, and neither is one that a restore has replaced.
//! A lost quorum or a slow disk is reported also by a process that stays ready.

pub mod endpoints;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;

use roadstead_core::listener::drain::Drain;
use roadstead_index::local::LocalIndex;
use roadstead_index::{Index, IndexError, StoreProblem};
use roadstead_protocol::failure::{Failure, FailureReason};
use roadstead_protocol::query::GetStatus;
use roadstead_store::disk_space::free_bytes;
use roadstead_store::filesystem::FilesystemStore;
use roadstead_store::health::{self, describe};
use roadstead_store::{Store, StoreError};

/// A dependency that does not answer within this time counts as unavailable.
const READINESS_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a good answer of a remote store counts, unless another call fails. Probes come every few seconds, and requests cost money.
const STORE_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// For how long a store counts as full after it has refused a write. The next write may go through another process.
const FULL_REPORT_TIME: Duration = Duration::from_secs(30);

/// The readiness of this process from startup to shutdown.
#[derive(Debug)]
pub struct Readiness {
    drain: Drain,
    needs: OnceLock<Dependencies>,
    observed: Mutex<Observed>,
}

/// What earlier checks and other parts of the process have found.
#[derive(Debug, Default)]
struct Observed {
    /// Whether the store has answered once, so that its configuration is right.
    has_store: bool,
    /// When the last check of the store began, if it succeeded, and the number of failed calls until then.
    store_checked: Option<(Instant, u64)>,
    /// Why a starting process waits for its store.
    missing_store: Option<Failure>,
    /// Why the store rejects the first required write, although it can be read.
    refused: Option<Failure>,
    /// Why the directory of the store is not shared with all index nodes, or cannot be written.
    directory: Option<Failure>,
    /// Why the mirrors of the configuration are not in force.
    mirrors: Option<String>,
    /// Why logins through Kubernetes or LDAP fail.
    logins: Option<String>,
}

/// The dependencies that are checked.
#[derive(Debug)]
pub struct Dependencies {
    pub index: IndexDependency,
    pub store: Arc<dyn Store>,
    /// The directory of the index and the free bytes that it needs. `None` if the index is in another process.
    pub volume: Option<(PathBuf, u64)>,
}

/// How this process accesses the index.
#[derive(Debug)]
pub enum IndexDependency {
    /// A process that serves clients.
    Index(Index),
    /// An index node, which may not belong to a cluster yet.
    Local(LocalIndex),
}

/// The state of one dependency.
type DependencyState = Result<(), Failure>;

/// The response of `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReadinessReport {
    ready: bool,
    /// `ok`, or the message of the problem. The same holds for the next three.
    index: String,
    store: String,
    space: String,
    process: String,
    /// The reason of each of these four that is not `ok`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    reasons: BTreeMap<&'static str, FailureReason>,
    /// Only present with a problem, which does not make the process unready.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirrors: Option<String>,
    /// The same.
    #[serde(skip_serializing_if = "Option::is_none")]
    logins: Option<String>,
}

/// The states that a report describes.
struct States {
    index: DependencyState,
    store: DependencyState,
    space: DependencyState,
    process: DependencyState,
}

impl ReadinessReport {
    fn new(ready: bool, states: States) -> Self {
        let mut reasons = BTreeMap::new();
        let mut text = |field, state: DependencyState| {
            let Err(failure) = state else { return "ok".to_owned() };
            reasons.insert(field, failure.reason);
            failure.message
        };

        let index = text("index", states.index);
        let store = text("store", states.store);
        let space = text("space", states.space);
        let process = text("process", states.process);
        Self { ready, index, store, space, process, reasons, mirrors: None, logins: None }
    }

    pub fn ready(&self) -> bool {
        self.ready
    }
}

impl Readiness {
    /// The readiness of a starting process.
    pub fn new(drain: Drain) -> Self {
        Self { drain, needs: OnceLock::new(), observed: Mutex::default() }
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends the startup: from now on these dependencies are checked.
    pub fn set_started(&self, needs: Dependencies) {
        // A second call has no effect.
        let _ = self.needs.set(needs);
    }

    /// Reports that the startup waits for the store, and why.
    pub fn set_waiting_for_store(&self, message: String) {
        self.observed().missing_store = Some(Failure::new(FailureReason::StoreMissing, message));
    }

    /// Records whether the store rejected a write that must succeed before anything is served. `None` clears it.
    pub fn set_store_write_error(&self, refused: Option<&StoreError>) {
        self.observed().refused = refused.map(|error| {
            let reason = match error {
                StoreError::Full => FailureReason::StoreFull,
                StoreError::NotFound { .. } | StoreError::Truncated { .. } => FailureReason::StoreMissing,
                StoreError::Unavailable { .. } => FailureReason::StoreNotWritable,
            };
            Failure::new(reason, describe(error))
        });
    }

    pub fn set_directory_problem(&self, problem: Option<Failure>) {
        self.observed().directory = problem;
    }

    pub fn set_mirrors_problem(&self, problem: Option<String>) {
        self.observed().mirrors = problem;
    }

    pub fn set_logins_problem(&self, problem: Option<String>) {
        self.observed().logins = problem;
    }

    /// Checks all dependencies concurrently.
    pub async fn check(&self) -> ReadinessReport {
        let process = if self.drain.is_started() { Err(Failure::new(FailureReason::Ending, "ending")) } else { Ok(()) };
        let Some(needs) = self.needs.get() else {
            let starting = || Failure::new(FailureReason::Starting, "starting");
            let store = Err(self.observed().missing_store.clone().unwrap_or_else(starting));
            return ReadinessReport::new(
                false,
                States { index: Err(starting()), store, space: Err(starting()), process },
            );
        };

        let (index, (store, answers), loss) = tokio::join!(needs.index(), self.check_store(needs), needs.store_loss());
        let is_replaced = matches!(loss, Some(StoreProblem::Replaced(_)));
        let is_shared = needs.is_shared();
        let space = needs.space();
        let mut observed = self.observed();
        observed.has_store |= answers;

        // The present error of a store says more than an earlier loss.
        let store = loss.filter(|_| answers).map_or(store, |loss| Err(Failure::new(loss.reason(), loss.cause())));
        let problem = observed.directory.clone().or_else(|| observed.refused.clone()).or_else(|| needs.lack_of_room());
        let store = problem.filter(|_| store.is_ok() || !is_shared).map_or(store, Err);

        let has_store = observed.has_store && is_shared && !is_replaced;
        let ready = has_store && index.is_ok() && space.is_ok() && process.is_ok();
        let index = index.and_then(|()| needs.ailment().map_or(Ok(()), Err));
        ReadinessReport {
            mirrors: observed.mirrors.clone(),
            logins: observed.logins.clone(),
            ..ReadinessReport::new(ready, States { index, store, space, process })
        }
    }

    /// Like [`Dependencies::store`], but does not ask a remote store that has just answered and has not failed since.
    async fn check_store(&self, needs: &Dependencies) -> (DependencyState, bool) {
        let now = Instant::now();
        let failures = needs.store.failures();
        let last = self.observed().store_checked;
        let is_current = last.is_some_and(|(at, before)| now < at + STORE_CHECK_INTERVAL && before == failures);
        if is_current && needs.store.is_remote() && !needs.store.hangs() {
            return (Ok(()), true);
        }
        let (state, answers) = needs.store().await;
        self.observed().store_checked = state.is_ok().then_some((now, failures));
        (state, answers)
    }
}

impl Dependencies {
    async fn index(&self) -> DependencyState {
        let answer = async {
            match &self.index {
                IndexDependency::Index(index) => index.check_reachable().await,
                IndexDependency::Local(local) if local.node().cluster().is_none() => {
                    let failure = Failure::new(FailureReason::NoCluster, "this volume belongs to no cluster yet");
                    Err(IndexError::Unavailable(failure))
                }
                IndexDependency::Local(local) => local.query(GetStatus).await.map(drop),
            }
        };

        let failure = match tokio::time::timeout(READINESS_CHECK_TIMEOUT, answer).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => Failure::from(&error),
            Err(_) => Failure::index_unavailable("the index does not answer"),
        };

        // A process gives here the cause that it gives to its callers.
        Err(self.ailment().filter(|_| failure.reason == FailureReason::IndexUnavailable).unwrap_or(failure))
    }

    fn ailment(&self) -> Option<Failure> {
        match &self.index {
            IndexDependency::Index(index) => index.ailment(),
            IndexDependency::Local(local) => local.ailment(),
        }
    }

    async fn store_loss(&self) -> Option<StoreProblem> {
        match &self.index {
            IndexDependency::Index(index) => index.store_loss().await,
            IndexDependency::Local(_) => None,
        }
    }

    /// Reads the object `OWNER`. Also returns whether the store answers, which includes a "not found". A store without
    /// the object is new, or not ours.
    ///
    /// [`Index::store_loss`] cannot replace this read: an index node has no such watch, and a loss hides the present error of the store.
    async fn store(&self) -> (DependencyState, bool) {
        match health::check(self.store.as_ref()).await {
            Ok(()) => (Ok(()), true),
            Err(StoreError::NotFound { .. }) => match self.blobs().await {
                0 => (Ok(()), true),
                blobs => {
                    let message = format!(
                        "the object OWNER is missing, but the index knows {blobs} blobs; check that the volume of the store is mounted, \
                         and that it is the right store"
                    );
                    (Err(Failure::new(FailureReason::StoreMissing, message)), true)
                }
            },
            Err(error) => {
                let reason =
                    if self.is_shared() { FailureReason::StoreUnavailable } else { FailureReason::StoreNotShared };
                (Err(Failure::new(reason, describe(&error))), false)
            }
        }
    }

    /// Whether this process has the same store as the others, as far as it knows.
    fn is_shared(&self) -> bool {
        self.store.as_directory().is_none_or(FilesystemStore::is_shared)
    }

    fn lack_of_room(&self) -> Option<Failure> {
        self.store.last_full().filter(|at| at.elapsed() < FULL_REPORT_TIME)?;
        let message = format!("{}; delete images permanently, or give it more space", StoreError::Full);
        Some(Failure::new(FailureReason::StoreFull, message))
    }

    /// The number of blobs in the index; 0 if the index does not answer.
    async fn blobs(&self) -> u64 {
        let status = async {
            match &self.index {
                IndexDependency::Index(index) => index.query(GetStatus).await.ok(),
                IndexDependency::Local(local) => local.query(GetStatus).await.ok().map(|(status, _)| status),
            }
        };
        tokio::time::timeout(READINESS_CHECK_TIMEOUT, status)
            .await
            .ok()
            .flatten()
            .map_or(0, |status| status.counts.blobs)
    }

    fn space(&self) -> DependencyState {
        let Some((data, min_free_bytes)) = &self.volume else { return Ok(()) };
        match free_bytes(data) {
            Ok(free) if free < *min_free_bytes => Err(Failure::new(
                FailureReason::IndexFull,
                format!(
                    "{free} bytes are free on the volume of the index, but {min_free_bytes} are needed: pushes are refused until \
                 there is more space, and below a quarter of that, deletes too"
                ),
            )),
            Ok(_) => Ok(()),
            Err(error) => Err(Failure::index_unavailable(format!("could not determine the free space: {error}"))),
        }
    }
}
