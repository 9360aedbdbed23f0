//! Delivers events to followers, such as webhooks: at least once, and in order for each repository.
//!
//! Each follower has a task of its own (`delivery`), so one that hangs delays no other. The task keeps its cursor, its status and its
//! failures in the index. `outbox` decides what is attempted next, and when.

mod delivery;
mod outbox;

use std::collections::BTreeMap;

use tokio_util::task::AbortOnDropHandle;

use super::{Job, WORKER_POLL_INTERVAL, repeat};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::changes::Event;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::follower::{DeliveryState, Response};
use roadstead_protocol::worker::{GetRevisions, Revisions};
use roadstead_types::time::Time;

/// What is done with the events of one webhook or stored resource.
pub(crate) trait Follower: Sized + Send + Sync + 'static {
    /// The name of the work in the log.
    const PLURAL: &str;
    /// What all followers of this kind share.
    type Shared: Send + Sync;

    /// The log position of the last change of any of them.
    fn revision(revisions: &Revisions) -> u64;
    fn list(shared: &Self::Shared) -> impl Future<Output = Result<Vec<Defined<Self>>, IndexError>> + Send;

    fn repositories(&self) -> Vec<Pattern>;
    /// Whether it needs an event of these repositories.
    fn wants(&self, event: &Event) -> bool;
    /// For how long after its time an event is attempted, before it counts as a failure.
    fn retry_seconds(&self) -> u64;
    /// Makes one attempt. After a change of the leader, it may get an event again.
    fn handle(&self, event: &Event) -> impl Future<Output = Handled> + Send;
}

/// The result of an attempt, with the response of another server if there is one.
pub(crate) type Handled = Result<Option<Response>, Undelivered>;

/// A follower with what the index has about it.
pub(crate) struct Defined<F> {
    pub name: String,
    pub revision: u64,
    pub state: DeliveryState,
    pub follower: F,
}

/// Why an attempt failed. Repository administrators read the text, so it must have nothing that they cannot see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Undelivered {
    pub error: String,
    pub response: Option<Response>,
    /// The follower wants nothing before this time.
    pub not_before: Option<Time>,
    /// Another attempt would fail as well, so the event counts as a failure at once.
    pub is_final: bool,
    /// The follower wants nothing any more.
    pub is_gone: bool,
}

impl From<String> for Undelivered {
    fn from(error: String) -> Self {
        Self { error, ..Self::default() }
    }
}

impl From<IndexError> for Undelivered {
    fn from(error: IndexError) -> Self {
        let is_final = match &error {
            IndexError::Refused { refusal, .. } => !matches!(refusal, Refusal::Outdated | Refusal::RequestTooOld),
            _ => false,
        };
        Self { is_final, ..error.to_string().into() }
    }
}

/// Runs a task for each follower of a kind while this node leads.
pub(crate) async fn follow<F: Follower>(index: &Index, shared: F::Shared) {
    repeat(index, WORKER_POLL_INTERVAL, Tasks::<F> { shared, running: BTreeMap::new(), revision: 0 }).await;
}

struct Tasks<F: Follower> {
    shared: F::Shared,
    /// By the name and the revision of the follower.
    running: BTreeMap<(String, u64), AbortOnDropHandle<()>>,
    /// The [`Follower::revision`] that they were started for.
    revision: u64,
}

impl<F: Follower> Job for Tasks<F> {
    const NAME: &str = F::PLURAL;

    async fn run(&mut self, index: &Index) -> anyhow::Result<()> {
        let revision = F::revision(&index.query_allow_stale(GetRevisions).await?.answer);
        if revision == self.revision {
            return Ok(());
        }
        let all = F::list(&self.shared).await?;
        self.running.retain(|(name, revision), _| all.iter().any(|it| it.name == *name && it.revision == *revision));
        for defined in all {
            let task = self.running.entry((defined.name.clone(), defined.revision));
            task.or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(delivery::run(index.clone(), defined))));
        }
        self.revision = revision;
        Ok(())
    }

    fn stand_by(&mut self) {
        (self.running, self.revision) = (BTreeMap::new(), 0);
    }
}
