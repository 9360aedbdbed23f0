//! The client of a remote index. It sends commands to the leader and queries to any node, both in batches. Large commands and scans
//! (queries of a range of keys) are sent alone, since a batch is answered only when its slowest call is done.

mod attempts;
#[cfg(test)]
mod large_call_tests;
mod nodes;
mod standings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use attempts::until_answered;
use nodes::IndexNodes;
use standings::CallKind;

use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use super::clock::IndexClock;
use super::local::INDEX_CALL_TIMEOUT;
use super::manifest_cache::BoundedManifestCache;
use super::metrics::IndexMetrics;
use super::state::queries::any_query::{AnyAnswer, AnyQuery};
use super::{IndexError, unavailable};
use roadstead_fair::{FairSemaphore, Share};
use roadstead_protocol::command::{Command, LARGE_COMMAND_BYTES, Reply, RequestId, Traits};
use roadstead_protocol::failure::Failure;
use roadstead_protocol::query::Cluster;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::dial::Dialer;
use roadstead_protocol::rpc::messages::{
    CommandBatch, CommandReplies, EncodedAnswer, EncodedQuery, NodeStatus, QueryBatch, QueryReplies, SubmittedCommand,
};
use roadstead_protocol::rpc::paths::{COMMANDS_PATH, QUERIES_PATH};
use roadstead_types::time::Time;

/// The maximum number of batches in flight, for commands and for queries, and the limits of one batch.
const REMOTE_BATCHES_IN_FLIGHT: usize = 8;
const REMOTE_BATCH_CALLS: usize = 512;
const REMOTE_BATCH_BYTES: usize = 8 << 20;
/// The maximum number of commands, and of queries, that wait for a batch; more are refused.
const MAX_QUEUED_CALLS: usize = 8192;
/// The delay before the nodes are tried again when none could help.
const REMOTE_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How often the names of index nodes are resolved.
const NODE_RESOLVE_INTERVAL: Duration = Duration::from_secs(5);
/// How often the standings of the nodes are checked for their age.
const STANDINGS_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The index nodes, and how to call them.
#[derive(Clone, Debug)]
pub struct RemoteOptions {
    /// `cluster.index`
    pub index: Vec<String>,
    /// `cluster.addresses`: for names that DNS does not resolve.
    pub addresses: BTreeMap<String, SocketAddr>,
    pub dialer: Arc<dyn Dialer>,
    /// The maximum size of the manifest cache, in bytes.
    pub manifest_cache_bytes: u64,
    /// The node to start with, so that processes do not all start with the same one.
    pub first_node: usize,
}

/// The client of a remote index. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RemoteIndex {
    inner: Arc<Inner>,
    commands: mpsc::Sender<PendingCall<SubmittedCommand, Reply>>,
    queries: mpsc::Sender<PendingCall<EncodedQuery, EncodedAnswer>>,
    /// The permit for the one large command that may be in flight.
    large_permit: FairSemaphore,
}

#[derive(Debug)]
struct Inner {
    cluster: Cluster,
    /// The cluster that has replaced this one.
    replaced: OnceLock<Cluster>,
    nodes: Arc<IndexNodes>,
    clock: IndexClock,
    metrics: IndexMetrics,
    manifest_cache: BoundedManifestCache,
}

/// A call, and the channel for its result.
#[derive(Debug)]
struct PendingCall<Q, A> {
    payload: Q,
    bytes: usize,
    deadline: Instant,
    /// Whether an attempt without an answer may have taken effect.
    may_have_happened: bool,
    done: oneshot::Sender<Result<A, CallFailure>>,
}

impl<Q, A> PendingCall<Q, A> {
    fn new(payload: Q, bytes: usize, done: oneshot::Sender<Result<A, CallFailure>>) -> Self {
        Self { payload, bytes, deadline: Instant::now() + INDEX_CALL_TIMEOUT, may_have_happened: false, done }
    }
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum CallFailure {
    Unavailable(Failure),
    Full,
    /// The node does not know the call, because it has an older version.
    Unsupported,
}

impl CallFailure {
    /// The error of a call that writes nothing.
    fn of_read(self, query: &'static str) -> IndexError {
        match self {
            Self::Full => unavailable("the index is full"),
            Self::Unsupported => IndexError::Unsupported { query },
            Self::Unavailable(failure) => IndexError::Unavailable(failure),
        }
    }
}

impl RemoteIndex {
    /// Waits until an index node reports its cluster.
    pub async fn connect(options: RemoteOptions, metrics: IndexMetrics) -> (Self, Cluster) {
        let nodes = IndexNodes::new(&options);
        let info = nodes.wait_for_cluster().await;
        let cluster = info.cluster.clone();

        let clock = IndexClock::continue_from(info.time);
        let manifest_cache = BoundedManifestCache::new(options.manifest_cache_bytes);
        let replaced = OnceLock::new();
        let inner = Arc::new(Inner { cluster: cluster.clone(), replaced, nodes, clock, metrics, manifest_cache });

        let (commands, waiting_commands) = mpsc::channel(MAX_QUEUED_CALLS);
        let (queries, waiting_queries) = mpsc::channel(MAX_QUEUED_CALLS);
        tokio::spawn(refresh_nodes(Arc::downgrade(&inner)));
        tokio::spawn(refresh_standings(Arc::downgrade(&inner.nodes)));
        tokio::spawn(run_batches(Arc::clone(&inner), waiting_commands, send_commands));
        tokio::spawn(run_batches(Arc::clone(&inner), waiting_queries, |inner, batch| {
            send_queries(inner, batch, CallKind::Query)
        }));

        (Self { inner, commands, queries, large_permit: FairSemaphore::new(1) }, cluster)
    }

    pub fn time(&self) -> Time {
        self.inner.clock.now()
    }

    /// Whether any index node answers, with a quorum or without.
    pub async fn check_reachable(&self) -> Result<(), IndexError> {
        self.inner.nodes.check_reachable(&self.inner.cluster).await.map_err(unavailable)
    }

    /// What the nodes have lately reported that delays or stops calls.
    pub fn ailment(&self) -> Option<Failure> {
        self.inner.nodes.ailment()
    }

    /// The status of each index node, or why it does not answer.
    pub async fn node_statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        self.inner.nodes.statuses().await
    }

    pub(crate) fn nodes(&self) -> Vec<Peer> {
        self.inner.nodes.peers()
    }

    /// The cluster that the index nodes belong to now, if it is a different one than when this process started, as
    /// after a restore. This process would write objects to that cluster's store under the wrong names.
    pub fn replaced_by(&self) -> Option<&Cluster> {
        self.inner.replaced.get()
    }

    pub async fn submit(&self, request: RequestId, who: Option<&str>, command: Command) -> Result<Reply, IndexError> {
        let Traits { name, bytes, .. } = command.traits();
        let timer = self.inner.metrics.command_seconds.with_label_values(&[name]).start_timer();

        let submitted = SubmittedCommand { request, who: who.map(str::to_owned), command };
        let result = if bytes < LARGE_COMMAND_BYTES {
            enqueue(&self.commands, submitted, bytes).await
        } else {
            Box::pin(self.send_large(submitted, bytes)).await
        };

        match result {
            Ok(reply) => {
                timer.observe_duration();
                let outcome = if reply.is_ok() { "done" } else { "refused" };
                self.inner.metrics.commands.with_label_values(&[name, outcome]).inc();
                Ok(reply)
            }
            Err(failure) => {
                timer.stop_and_discard();
                Err(match failure {
                    CallFailure::Full => IndexError::Full { command: name },
                    CallFailure::Unsupported => IndexError::Unsupported { query: name },
                    CallFailure::Unavailable(failure) => IndexError::Unavailable(failure),
                })
            }
        }
    }

    /// Sends a large command after the previous one is answered. The leader applies them one at a time anyway, and
    /// while a command waits here, it is cancelled if its caller goes away.
    async fn send_large(&self, command: SubmittedCommand, bytes: usize) -> Result<Reply, CallFailure> {
        let (done, wait) = oneshot::channel();
        let call = PendingCall::new(command, bytes, done);
        let permit = self.large_permit.acquire(Share::current(), 1);
        let Ok(permit) = tokio::time::timeout_at(call.deadline, permit).await else {
            return Err(CallFailure::Unavailable(Failure::overloaded("too many large commands wait")));
        };
        let sending = send_commands(Arc::clone(&self.inner), vec![call]);
        tokio::spawn(async move {
            sending.await;
            drop(permit);
        });
        wait.await.unwrap_or_else(|_| Err(CallFailure::Unavailable(Failure::ending())))
    }

    /// Makes a call that the leader answers from its memory.
    pub(crate) async fn call_leader<Q, A>(&self, path: &'static str, message: &Q) -> Result<A, IndexError>
    where
        Q: serde::Serialize + Sync,
        A: serde::de::DeserializeOwned,
    {
        let attempt = |peer: Peer, _| async move {
            match peer.call(path, message, INDEX_CALL_TIMEOUT).await {
                Err(CallError::Fault { fault, .. }) => Ok(vec![Err(fault)]),
                answer => answer.map(|answer: A| vec![Ok(answer)]),
            }
        };
        let (done, wait) = oneshot::channel();
        until_answered(&self.inner.nodes, vec![PendingCall::new((), 0, done)], CallKind::Command, attempt).await;

        let answer = wait.await.map_err(|_| IndexError::Unavailable(Failure::ending()))?;
        answer.map_err(|failure| failure.of_read(path))
    }

    pub(crate) async fn query_any(&self, mut query: Box<dyn AnyQuery>) -> Result<(AnyAnswer, bool), IndexError> {
        self.inner.metrics.reads.inc();
        let (bytes, omitted) = query.encode(&self.inner.manifest_cache).map_err(unavailable)?;
        let share = query.needs().is_scan.then(|| Share::current().0);
        let encoded = EncodedQuery { name: query.name().to_owned(), query: bytes, share };

        let answered = if query.needs().is_scan {
            let (done, wait) = oneshot::channel();
            let waiting = PendingCall::new(encoded, 0, done);
            send_queries(Arc::clone(&self.inner), vec![waiting], CallKind::Scan).await;
            wait.await.unwrap_or_else(|_| Err(CallFailure::Unavailable(Failure::ending())))
        } else {
            enqueue(&self.queries, encoded, 0).await
        };

        let answered = answered.map_err(|failure| failure.of_read(query.name()))?;
        let answer = query.decode_answer(&answered.answer, omitted, &self.inner.manifest_cache).map_err(unavailable)?;
        Ok((answer, answered.stale))
    }
}

/// Queues a call for the next batch, and waits for its answer.
async fn enqueue<Q, A>(queue: &mpsc::Sender<PendingCall<Q, A>>, payload: Q, bytes: usize) -> Result<A, CallFailure> {
    let (done, wait) = oneshot::channel();
    let waiting = PendingCall::new(payload, bytes, done);
    queue.try_send(waiting).map_err(|_| CallFailure::Unavailable(Failure::overloaded("too many calls wait")))?;
    wait.await.unwrap_or_else(|_| Err(CallFailure::Unavailable(Failure::ending())))
}

/// Groups waiting calls into batches. The first call is sent at once. Calls that arrive while the maximum number of
/// batches is in flight share the next one.
async fn run_batches<Q, A, F>(
    inner: Arc<Inner>,
    mut waiting: mpsc::Receiver<PendingCall<Q, A>>,
    send: fn(Arc<Inner>, Vec<PendingCall<Q, A>>) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
    Q: Send + 'static,
    A: Send + 'static,
{
    let permits = Arc::new(Semaphore::new(REMOTE_BATCHES_IN_FLIGHT));
    let mut carried_over = None;

    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let Some(next) = (match carried_over.take() {
            Some(next) => Some(next),
            None => waiting.recv().await,
        }) else {
            return;
        };

        let mut bytes = next.bytes;
        let mut batch = vec![next];
        while batch.len() < REMOTE_BATCH_CALLS {
            match waiting.try_recv() {
                Ok(next) if bytes + next.bytes > REMOTE_BATCH_BYTES => {
                    carried_over = Some(next);
                    break;
                }
                Ok(next) => {
                    bytes += next.bytes;
                    batch.push(next);
                }
                Err(_) => break,
            }
        }

        let sending = send(Arc::clone(&inner), batch);
        tokio::spawn(async move {
            sending.await;
            drop(permit);
        });
    }
}

async fn send_commands(inner: Arc<Inner>, batch: Vec<PendingCall<SubmittedCommand, Reply>>) {
    let attempt = |peer: Peer, commands: Vec<SubmittedCommand>| {
        let inner = &inner;
        async move {
            let message =
                CommandBatch { cluster: inner.cluster.id.clone(), epoch: Some(inner.cluster.epoch), commands };
            let replies: CommandReplies = peer.call(COMMANDS_PATH, &message, INDEX_CALL_TIMEOUT).await?;
            inner.clock.advance_to(replies.time);
            Ok(replies.replies)
        }
    };
    until_answered(&inner.nodes, batch, CallKind::Command, attempt).await;
}

async fn send_queries(inner: Arc<Inner>, batch: Vec<PendingCall<EncodedQuery, EncodedAnswer>>, kind: CallKind) {
    let attempt = |peer: Peer, queries: Vec<EncodedQuery>| {
        let inner = &inner;
        async move {
            let message = QueryBatch {
                cluster: inner.cluster.id.clone(),
                epoch: Some(inner.cluster.epoch),
                queries,
                reports: true,
            };
            let replies: QueryReplies = peer.call(QUERIES_PATH, &message, INDEX_CALL_TIMEOUT).await?;
            inner.clock.advance_to(replies.time);
            Ok(replies.replies)
        }
    };
    until_answered(&inner.nodes, batch, kind, attempt).await;
}

/// Resolves the names of the index nodes periodically while the client is in use, and checks which cluster the nodes
/// belong to.
async fn refresh_nodes(inner: Weak<Inner>) {
    let mut before = None;
    while let Some(inner) = inner.upgrade() {
        inner.nodes.resolve_names().await;
        let other = inner.nodes.other_cluster(&inner.cluster).await;
        // The result must be the same twice: a node may be moving from one cluster to the other.
        if let (Some(now), true) = (&other, before == other) {
            let _ = inner.replaced.set(now.clone());
        }
        before = other;
        drop(inner);
        tokio::time::sleep(NODE_RESOLVE_INTERVAL).await;
    }
}

/// Keeps the standings of the nodes current while the client is in use, so that no call has to find out that a node is back.
async fn refresh_standings(nodes: Weak<IndexNodes>) {
    while let Some(nodes) = nodes.upgrade() {
        nodes.refresh_standings();
        drop(nodes);
        tokio::time::sleep(STANDINGS_CHECK_INTERVAL).await;
    }
}
