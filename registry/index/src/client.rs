//! [`Index`]: the handle to the index for request handlers, pushes and the reclaimer. It submits commands and answers
//! queries, whether the index is in this process or remote.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};

use super::clock;
use super::command_queue::CommandQueue;
use super::deletion_queue::{CommandKind, DeletionQueue};
use super::error::{IndexError, unavailable};
use super::free_space::FreeSpace;
use super::local::{self, LocalIndex, new_request_id};
use super::metrics::IndexMetrics;
use super::old_data::{self, OldData};
use super::raft::snapshot_transfer::{self, TransferError};
use super::raft::{Node, NodeError, NodeHealth, NodeOptions};
use super::remote::RemoteIndex;
use super::snapshot::SnapshotTotals;
use super::space::Measurements;
use super::state::queries::any_query::{AnyAnswer, AnyQuery};
use super::state::query::{Query, typed};
use super::store_watch::{StoreProblem, StoreWatch};
use roadstead_fair::Share;
use roadstead_protocol::access::directory::{BindReport, BindState};
use roadstead_protocol::command::read_only::Pushed;
use roadstead_protocol::command::{Bootstrap, Command, GcSettings, Outcome, RequestId};
use roadstead_protocol::failure::Failure;
use roadstead_protocol::feature_level::MAX_SUPPORTED_LEVEL;
use roadstead_protocol::query::{Cluster, GetStatus};
use roadstead_protocol::rpc::client::Peer;
use roadstead_protocol::rpc::messages::{NodeStatus, RateDemand};
use roadstead_protocol::rpc::paths::{BINDS_PATH, RATES_PATH};
use roadstead_store::Store;
use roadstead_types::time::Time;

/// How long the replay of the log may take at startup.
const LOG_REPLAY_TIMEOUT: Duration = Duration::from_mins(5);

/// A handle to the index. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Index {
    inner: Arc<Inner>,
    is_read_only: bool,
}

#[derive(Debug)]
struct Inner {
    backend: Backend,
    cluster: Cluster,
    commands: CommandQueue,
    deletions: DeletionQueue,
    measurements: Measurements,
    store_watch: OnceLock<Arc<StoreWatch>>,
}

#[derive(Debug)]
enum Backend {
    Local(LocalIndex),
    Remote(RemoteIndex),
}

/// The options for an index in this process.
#[derive(Clone, Debug)]
pub struct IndexOptions {
    pub directory: PathBuf,
    /// Free space of the volume, in bytes, below which nothing is added.
    pub min_free_bytes: u64,
}

/// An answer, and whether it may be out of date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryAnswer<T> {
    pub answer: T,
    /// The answer was given without a quorum.
    pub stale: bool,
}

/// Why the index could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("could not prepare the index")]
    Prepare(#[source] IndexError),
    #[error(
        "its data is from an earlier release, which could not open it afterwards; to upgrade it, run `roadstead serve` once"
    )]
    OldData,
    #[error("could not generate random numbers: {0}")]
    Random(roadstead_types::random::RandomError),
}

impl Index {
    /// Starts the node of this process, and bootstraps a cluster when the node is new. Old data is raised to a level that is served.
    pub async fn open(options: &IndexOptions, metrics: IndexMetrics) -> Result<Self, OpenError> {
        Self::open_with(options, metrics, OldData::Raise, 0).await
    }

    /// Like [`Self::open`], but old data can be refused. The clock is ahead by `ahead` milliseconds, so that tests do not wait for days.
    pub async fn open_with(
        options: &IndexOptions,
        metrics: IndexMetrics,
        old_data: OldData,
        ahead: u64,
    ) -> Result<Self, OpenError> {
        let node = Node::start(&NodeOptions::standalone(&options.directory), &metrics).await?;
        // Everything that was acknowledged is applied before the clock is read from it.
        let late = || NodeError::NoLeader("the log was not applied in time".into());
        tokio::time::timeout(LOG_REPLAY_TIMEOUT, node.read_barrier()).await.map_err(|_| late())??;

        let known = local::answer_from_state(&node, &GetStatus).map_err(OpenError::Prepare)?.cluster;
        let space = FreeSpace::new(&options.directory, options.min_free_bytes);
        let id = node.cluster().unwrap_or_default();
        let local =
            LocalIndex::new(node, metrics, space, true, clock::host_clock_ahead(ahead)).map_err(OpenError::Prepare)?;

        let cluster = match known {
            Some(cluster) => cluster,
            None => bootstrap_cluster(&local, id).await?,
        };
        let index = Self::with_node(local.clone(), cluster);

        match old_data {
            _ if local.is_served() => {}
            OldData::Raise => old_data::raise(&local).await.map_err(OpenError::Prepare)?,
            OldData::Refuse => {
                index.close().await.map_err(OpenError::Prepare)?;
                return Err(OpenError::OldData);
            }
        }
        Ok(index)
    }

    /// The index of a process whose node belongs to this cluster.
    pub fn with_node(local: LocalIndex, cluster: Cluster) -> Self {
        Self::new(Backend::Local(local), cluster)
    }

    /// A remote index.
    pub fn with_remote(remote: RemoteIndex, cluster: Cluster) -> Self {
        Self::new(Backend::Remote(remote), cluster)
    }

    fn new(backend: Backend, cluster: Cluster) -> Self {
        let inner = Inner {
            backend,
            cluster,
            commands: CommandQueue::default(),
            deletions: DeletionQueue::default(),
            measurements: Measurements::default(),
            store_watch: OnceLock::new(),
        };
        Self { inner: Arc::new(inner), is_read_only: false }
    }

    /// From now on, pushes need a [confirmation](Self::confirm_store) that this store belongs to the cluster.
    pub fn watch_store(&self, store: Arc<dyn Store>) {
        self.inner.store_watch.get_or_init(|| StoreWatch::new(store));
    }

    pub(crate) fn store_watch(&self) -> Option<&Arc<StoreWatch>> {
        self.inner.store_watch.get()
    }

    pub(crate) fn measurements(&self) -> &Measurements {
        &self.inner.measurements
    }

    /// A read-only handle and its clones submit only commands that are [allowed then](Command::is_allowed_when_read_only).
    #[must_use]
    pub fn with_read_only(self, is_read_only: bool) -> Self {
        Self { is_read_only, ..self }
    }

    pub const fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// The cluster of this index; it never changes after the first command.
    pub fn cluster(&self) -> &Cluster {
        &self.inner.cluster
    }

    /// The node of this process, if it has one.
    pub fn local(&self) -> Option<&LocalIndex> {
        match &self.inner.backend {
            Backend::Local(local) => Some(local),
            Backend::Remote(_) => None,
        }
    }

    /// The current index time. It determines the day in an object key, and when anything expires.
    pub fn time(&self) -> Time {
        match &self.inner.backend {
            Backend::Local(local) => local.time(),
            Backend::Remote(remote) => remote.time(),
        }
    }

    /// Whether the index answers at all. Of a remote index one node is enough: without a quorum it still answers for
    /// content that is named by its digest. A process that reported itself as not ready would get no such requests.
    pub async fn check_reachable(&self) -> Result<(), IndexError> {
        match &self.inner.backend {
            Backend::Local(_) => self.query(GetStatus).await.map(drop),
            Backend::Remote(remote) => remote.check_reachable().await,
        }
    }

    /// What is known to delay or stop the index: a lost quorum, or a slow disk.
    pub fn ailment(&self) -> Option<Failure> {
        match &self.inner.backend {
            Backend::Local(local) => local.ailment(),
            Backend::Remote(remote) => remote.ailment(),
        }
    }

    /// The status of each index node, or why it does not answer.
    pub async fn node_statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        match &self.inner.backend {
            Backend::Local(local) => {
                let mut members = local.node().members();
                members.sort_by(|one, other| one.name.cmp(&other.name));
                let statuses = join_all(members.iter().map(|member| local.member_status(member))).await;
                members.into_iter().map(|member| member.name).zip(statuses).collect()
            }
            Backend::Remote(remote) => remote.node_statuses().await,
        }
    }

    /// The index nodes that a process without one knows.
    pub(crate) fn remote_nodes(&self) -> Vec<Peer> {
        match &self.inner.backend {
            Backend::Local(_) => Vec::new(),
            Backend::Remote(remote) => remote.nodes(),
        }
    }

    /// Whether this process does the background work, because its node is the leader.
    pub fn is_leader(&self) -> bool {
        self.local().is_some_and(|local| local.node().is_leader())
    }

    /// Whether work that depends on the time of day must wait, because the clocks of the members disagree.
    pub fn has_clock_skew(&self) -> bool {
        self.local().is_some_and(|local| local.clock().is_unconfirmed())
    }

    /// A new id for a request.
    pub fn new_request_id(&self) -> Result<RequestId, IndexError> {
        new_request_id(self.time())
    }

    /// Proposes a command and waits until it is applied.
    pub async fn submit(&self, who: Option<&str>, command: Command) -> Result<Outcome, IndexError> {
        let request = self.new_request_id()?;
        self.submit_with_id(request, who, command).await
    }

    /// Proposes a command under a request id that may have been used before. The command is applied only once.
    pub async fn submit_with_id(
        &self,
        request: RequestId,
        who: Option<&str>,
        command: Command,
    ) -> Result<Outcome, IndexError> {
        if self.is_read_only && !command.is_allowed_when_read_only() {
            return Err(IndexError::ReadOnly);
        }
        self.check_store_for(&command).await?;

        let name = command.traits().name;
        let _turn = self.inner.deletions.wait(CommandKind::of(&command)).await;
        let _permit = Box::pin(self.inner.commands.wait(Share::current())).await;
        // Boxed, since these futures hold several copies of the command, and would be a part of every request.
        let reply = match &self.inner.backend {
            Backend::Local(local) => Box::pin(local.submit(request, who, command)).await?,
            Backend::Remote(remote) => Box::pin(remote.submit(request, who, command)).await?,
        };
        reply.map_err(|refusal| IndexError::Refused { command: name, refusal })
    }

    /// An image needs a confirmed store. A blob needs only one that is not known to be lost, since uploads can fill the line and delay the
    /// check. Other changes need no store, but a registry that was replaced would lose them.
    ///
    /// Boxed, since a check of the store submits commands itself.
    fn check_store_for(&self, command: &Command) -> BoxFuture<'_, Result<(), StoreProblem>> {
        let pushed = command.pushed();
        let is_change = !command.is_allowed_when_read_only();
        Box::pin(async move {
            #[cfg(feature = "mutants")]
            if crate::mutants::is_active(crate::mutants::Mutant::UnwatchedStore) {
                return Ok(());
            }

            let loss = match pushed {
                Some(Pushed::Image) => return self.confirm_store().await,
                Some(Pushed::Blob) => self.store_loss().await,
                None if is_change => self.store_loss().await.filter(|loss| matches!(loss, StoreProblem::Replaced(_))),
                None => None,
            };
            loss.map_or(Ok(()), Err)
        })
    }

    /// Answers a query from a view that is at least as new as the moment of the call, unless the answer cannot change.
    /// Fails if the answer may be out of date.
    pub async fn query<Q: Query>(&self, query: Q) -> Result<Q::Answer, IndexError> {
        let (answer, stale) = self.query_any(query.erase()).await?;
        if stale { Err(IndexError::Unavailable(Failure::no_quorum())) } else { Ok(typed::<Q>(answer)) }
    }

    /// Answers a query. Without a quorum, content that is named by its digest is still returned if it is found, and the
    /// answer is marked as stale.
    pub async fn query_allow_stale<Q: Query>(&self, query: Q) -> Result<QueryAnswer<Q::Answer>, IndexError> {
        let (answer, stale) = self.query_any(query.erase()).await?;
        Ok(QueryAnswer { answer: typed::<Q>(answer), stale })
    }

    /// Boxed, so that this future is compiled once and is no part of each caller's.
    #[inline(never)]
    fn query_any(&self, query: Box<dyn AnyQuery>) -> BoxFuture<'_, Result<(AnyAnswer, bool), IndexError>> {
        match &self.inner.backend {
            Backend::Local(local) => Box::pin(local.query_any(query)),
            Backend::Remote(remote) => Box::pin(remote.query_any(query)),
        }
    }

    /// Tells the leader about the check of a password with LDAP.
    pub async fn report_bind(&self, report: BindReport) -> Result<BindState, IndexError> {
        match &self.inner.backend {
            Backend::Local(local) => Ok(local.report_bind(report)),
            Backend::Remote(remote) => Box::pin(remote.call_leader(BINDS_PATH, &report)).await,
        }
    }

    /// Tells the leader how much of some limits this process wants. Returns the portion of each that it may use.
    pub async fn divide_rates(&self, demand: &RateDemand) -> Result<Vec<f64>, IndexError> {
        match &self.inner.backend {
            Backend::Local(local) => Ok(local.rate_portions().divide(demand, tokio::time::Instant::now())),
            Backend::Remote(remote) => Box::pin(remote.call_leader(RATES_PATH, demand)).await,
        }
    }

    /// The feature level in force.
    pub async fn level(&self) -> Result<u32, IndexError> {
        Ok(self.query(GetStatus).await?.level)
    }

    /// Sets the policy if a different one is in force.
    pub async fn set_gc_settings(&self, policy: GcSettings) -> Result<(), IndexError> {
        if self.query(GetStatus).await?.policy != policy {
            self.submit(None, Command::SetGcSettings(policy)).await?;
        }
        Ok(())
    }

    /// Logs how to enable the features of a higher level, if this version supports one.
    pub async fn log_available_level(&self) -> Result<(), IndexError> {
        let in_force = self.level().await?;
        if in_force < MAX_SUPPORTED_LEVEL {
            tracing::info!(
                in_force,
                supported = MAX_SUPPORTED_LEVEL,
                "`roadstead index raise` enables the features of a higher level; then the previous version cannot be used any more"
            );
        }

        // As a release with a higher level would do: propose a command that the previous release does not know.
        #[cfg(feature = "next-level")]
        if in_force == MAX_SUPPORTED_LEVEL {
            self.submit(None, Command::UpgradeProbe(roadstead_protocol::command::UpgradeProbe { text: "here".into() }))
                .await?;
        }
        Ok(())
    }

    /// Whether there is space for commands that add to the index.
    pub fn has_space(&self) -> bool {
        self.local().is_none_or(LocalIndex::has_space)
    }

    /// Why this index cannot continue, although a new process may.
    pub fn stop_reason(&self) -> Option<String> {
        match &self.inner.backend {
            Backend::Local(local) => local.node().health().stopped,
            Backend::Remote(remote) => remote.replaced_by().map(|now| {
                let id = &now.id;
                let epoch = now.epoch;
                format!(
                    "its nodes belong to another cluster now, or were restored: {id}, epoch {epoch}; restart this process to \
                     serve that cluster"
                )
            }),
        }
    }

    /// The health of the node of this process; `None` when it has none.
    pub fn health(&self) -> Option<NodeHealth> {
        Some(self.local()?.node().health())
    }

    /// Writes the current state as a snapshot (see [`super::snapshot`]). Blocks on the disk.
    ///
    /// # Errors
    /// If this process has no state, the state cannot be read, or writing to `output` fails.
    pub fn write_snapshot<W: std::io::Write>(&self, output: W) -> Result<(W, SnapshotTotals), TransferError> {
        let local = self.local().ok_or(TransferError::NoState)?;
        snapshot_transfer::write_snapshot(&local.node().view(), &self.inner.cluster.id, output)
    }

    /// Shuts down cleanly.
    pub async fn close(&self) -> Result<(), IndexError> {
        match &self.inner.backend {
            Backend::Local(local) => local.close().await,
            Backend::Remote(_) => Ok(()),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
impl Index {
    pub(super) fn view(&self) -> crate::db::store::StateView {
        self.local().unwrap().node().view()
    }

    pub(super) async fn snapshot(&self) -> Result<(), NodeError> {
        self.local().unwrap().node().snapshot().await
    }

    pub(super) async fn purge_whole_log(&self) -> Result<(), NodeError> {
        self.local().unwrap().node().purge_whole_log().await
    }

    pub(super) async fn wait_for_purge(&self) {
        self.local().unwrap().node().wait_for_purge().await;
    }
}

/// Submits the first command of a new cluster, and returns the cluster. If another node was first, the cluster is the
/// one that it created.
pub async fn bootstrap_cluster(local: &LocalIndex, id: String) -> Result<Cluster, OpenError> {
    let key: [u8; 32] = roadstead_types::random::bytes().map_err(OpenError::Random)?;
    let upload_key = bytes::Bytes::copy_from_slice(&key);
    let level =
        super::feature_level::of_new_cluster(local).await.map_err(|why| OpenError::Prepare(unavailable(why)))?;
    let bootstrap = Bootstrap { cluster: id, epoch: crate::state::FIRST_EPOCH, upload_key, level: Some(level) };
    let request = new_request_id(local.time()).map_err(OpenError::Prepare)?;
    let reply = local.submit(request, None, Command::Bootstrap(bootstrap)).await.map_err(OpenError::Prepare)?;
    if let Err(refusal) = reply {
        return Err(OpenError::Prepare(IndexError::Refused { command: "bootstrap", refusal }));
    }
    let (status, _) = local.query(GetStatus).await.map_err(OpenError::Prepare)?;
    status.cluster.ok_or_else(|| OpenError::Prepare(unavailable("the cluster was not bootstrapped")))
}
