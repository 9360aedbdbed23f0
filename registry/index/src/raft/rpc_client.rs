//! RPCs to other members: translates openraft's calls into messages, and sends them with the RPC client of
//! `roadstead_protocol`.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use openraft::alias::{SnapshotOf, VoteOf};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::{BasicNode, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use super::blocking_stream::{CHANNEL_CHUNKS, write_with};
use super::log_retention::LogRetention;
use super::messages::{
    self, AppendMessage, AppendReply, RaftMessage, SnapshotMessageHeader, TransferMessage, TransferReply, VoteMessage,
    VoteReply,
};
use super::quorum_loss::QuorumLoss;
use super::read_index::LEADER_CONTACT_MAX_AGE;
use super::snapshot_transfer;
use super::state_machine::StateSnapshot;
use super::types::{Members, NodeId, StoredVote, Types, position_of};
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::dial::Dialer;
use roadstead_protocol::rpc::messages::{Fault, decode};

/// How long a member may take to make entries or a vote durable; a heartbeat has openraft's own deadline.
const DURABLE_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a snapshot may take to arrive and be installed.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(30);
/// How long to wait before an unreachable member is called again.
const UNREACHABLE_BACKOFF: Duration = Duration::from_millis(100);
const NO_PEERS_CONFIGURED: &str = "no peers are configured";

/// The connections to other members. Clones share them.
#[derive(Clone, Debug)]
pub struct RaftNetwork {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    cluster: Mutex<Option<String>>,
    node: NodeId,
    /// `None` for a standalone node.
    dialer: Option<Arc<dyn Dialer>>,
    /// Two connections for each address, so that messages do not wait behind a snapshot.
    peers: Mutex<BTreeMap<(String, bool), Peer>>,
    /// The last reason for which a member permanently refused this node.
    refused: Mutex<Option<Fault>>,
    /// Members that did not answer the last message.
    silent: Mutex<BTreeSet<NodeId>>,
    full_members_log: LogDedup,
    /// Members at whose addresses a node of another cluster answers.
    foreign: Mutex<BTreeSet<NodeId>>,
    log_retention: LogRetention,
    quorum_age: QuorumAge,
    quorum_loss: Mutex<QuorumLoss>,
}

/// Returns how long ago this node, as the leader, was in contact with a majority.
#[derive(Default)]
struct QuorumAge(OnceLock<Box<dyn Fn() -> Option<Duration> + Send + Sync>>);

impl std::fmt::Debug for QuorumAge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("QuorumAge")
    }
}

impl RaftNetwork {
    /// `election` is the election timeout in milliseconds.
    pub fn new(node: NodeId, cluster: Option<String>, dialer: Option<Arc<dyn Dialer>>, election: u64) -> Self {
        let shared = Shared {
            cluster: Mutex::new(cluster),
            node,
            dialer,
            peers: Mutex::default(),
            refused: Mutex::default(),
            silent: Mutex::default(),
            full_members_log: LogDedup::new(),
            foreign: Mutex::default(),
            log_retention: LogRetention::default(),
            quorum_age: QuorumAge::default(),
            quorum_loss: Mutex::new(QuorumLoss::new(Duration::from_millis(election))),
        };
        Self { shared: Arc::new(shared) }
    }

    /// From now on messages carry the id of this cluster.
    pub fn set_cluster(&self, cluster: &str) {
        *lock(&self.shared.cluster) = Some(cluster.to_owned());
    }

    /// The reason for which a member permanently refused a message of this node.
    pub fn refusal(&self) -> Option<Fault> {
        lock(&self.shared.refused).clone()
    }

    /// The members at whose addresses a node of another cluster answered last. If this is one member, that member is
    /// misplaced. If it is a majority, this node is.
    pub fn members_in_other_clusters(&self) -> BTreeSet<NodeId> {
        lock(&self.shared.foreign).clone()
    }

    /// Sets the function that returns how long ago this node, as the leader, was in contact with a majority.
    pub fn set_quorum_age(&self, age: impl Fn() -> Option<Duration> + Send + Sync + 'static) {
        let _ = self.shared.quorum_age.0.set(Box::new(age)); // set once, when the node starts
    }

    /// Returns whether this node has recently led a majority. Fails while it must not send as a leader; see [`QuorumLoss`].
    fn check_leadership(&self, vote: StoredVote) -> Result<bool, Unreachable<Types>> {
        let age = self.shared.quorum_age.0.get().and_then(|age| age());
        if lock(&self.shared.quorum_loss).is_quiet(vote.term, tokio::time::Instant::now(), age) {
            return Err(Unreachable::new(&io::Error::other("this leader has no quorum, and pauses for an election")));
        }
        Ok(age.is_some_and(|age| age < LEADER_CONTACT_MAX_AGE))
    }

    /// The part of the log that is retained for members that receive a snapshot.
    pub fn log_retention(&self) -> &LogRetention {
        &self.shared.log_retention
    }

    /// The connection to an address.
    pub fn peer(&self, address: &str) -> Option<Peer> {
        self.connection(address, false)
    }

    fn connection(&self, address: &str, bulk: bool) -> Option<Peer> {
        let dialer = self.shared.dialer.as_ref()?;
        let mut peers = lock(&self.shared.peers);
        let peer = peers.entry((address.to_owned(), bulk)).or_insert_with(|| Peer::new(address, Arc::clone(dialer)));
        Some(peer.clone())
    }

    /// Sends a message to a member and waits for its answer.
    pub async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        target: NodeId,
        address: &str,
        path: &str,
        content: Q,
        deadline: Duration,
    ) -> Result<A, CallError> {
        let peer = self.peer(address).ok_or_else(|| no_peers_configured(address))?;
        let message = self.message(target, content);
        let result = peer.call(path, &message, deadline).await;
        self.record_result(target, result.as_ref().err());
        result
    }

    /// Logs once when a member stops answering, and once when it answers again.
    fn record_result(&self, target: NodeId, error: Option<&CallError>) {
        let mut silent = lock(&self.shared.silent);
        match error {
            None => {
                if silent.remove(&target) {
                    tracing::info!(member = target, "a member answers again");
                }
                drop(silent);
                lock(&self.shared.foreign).remove(&target);
            }
            // A full member refuses entries, but still answers heartbeats.
            Some(error) if error.fault() == Some(&Fault::Full) => {
                if self.shared.full_members_log.is_due("full") {
                    tracing::warn!(member = target, %error, "a member refuses entries");
                }
            }
            Some(error) => {
                if silent.insert(target) {
                    tracing::warn!(member = target, %error, "a member does not answer");
                }
                drop(silent);
                self.record_fault(target, error);
            }
        }
    }

    fn message<T>(&self, to: NodeId, content: T) -> RaftMessage<T> {
        let cluster = lock(&self.shared.cluster).clone().unwrap_or_default();
        RaftMessage { cluster, from: self.shared.node, to, content }
    }

    fn record_fault(&self, target: NodeId, error: &CallError) {
        match error.fault() {
            Some(fault @ (Fault::Removed { .. } | Fault::RolledBack { .. })) => {
                let mut refused = lock(&self.shared.refused);
                if refused.as_ref() != Some(fault) {
                    tracing::error!(%error, "a member refuses this node");
                    *refused = Some(fault.clone());
                }
            }
            Some(Fault::OtherCluster { .. }) if lock(&self.shared.foreign).insert(target) => {
                tracing::error!(member = target, %error, "a node of another cluster answers at the address of a member");
            }
            _ => {}
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // No holder of these locks can panic in the middle of a change.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn no_peers_configured(address: &str) -> CallError {
    CallError::Unreachable { address: address.to_owned(), reason: io::Error::other(NO_PEERS_CONFIGURED) }
}

/// The RPC client for one member.
#[derive(Debug)]
pub struct MemberClient {
    network: RaftNetwork,
    target: NodeId,
    address: String,
}

impl RaftNetworkFactory<Types> for RaftNetwork {
    type Network = MemberClient;

    async fn new_client(&mut self, target: NodeId, node: &BasicNode) -> MemberClient {
        MemberClient { network: self.clone(), target, address: node.addr.clone() }
    }
}

impl MemberClient {
    async fn ask<Q: Serialize, A: DeserializeOwned>(
        &self,
        path: &str,
        content: Q,
        deadline: Duration,
    ) -> Result<A, RPCError<Types>> {
        self.network.call(self.target, &self.address, path, content, deadline).await.map_err(|error| match &error {
            CallError::Unanswered { .. } => RPCError::Network(NetworkError::new(&error)),
            CallError::Unreachable { .. } | CallError::Fault { .. } => RPCError::Unreachable(Unreachable::new(&error)),
        })
    }
}

impl RaftNetworkV2<Types> for MemberClient {
    type SnapshotData = StateSnapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let deadline = if request.entries.is_empty() { option.soft_ttl() } else { DURABLE_WRITE_TIMEOUT };
        let leads = self.network.check_leadership((&request.vote).into()).map_err(RPCError::Unreachable)?;
        let append = AppendMessage { leads, ..AppendMessage::from(request) };
        let before = append.before;
        let last = append.last();
        let reply: AppendReply = self.ask(messages::APPEND_PATH, append, deadline).await?;
        let impossible =
            || NetworkError::new(&io::Error::other("the member reports a conflict before its first entry"));
        reply.into_result(before, last).ok_or_else(|| RPCError::Network(impossible()))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let voted: VoteReply = self.ask(messages::VOTE_PATH, VoteMessage::from(request), DURABLE_WRITE_TIMEOUT).await?;
        Ok(voted.into())
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let voted: VoteReply = self.ask(messages::PRE_VOTE_PATH, VoteMessage::from(request), option.soft_ttl()).await?;
        Ok(voted.into())
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, StateSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let failed = |error: &(dyn std::error::Error + 'static)| {
            StreamingError::Unreachable(Unreachable::new(&io::Error::other(error.to_string())))
        };

        self.network.check_leadership((&vote).into()).map_err(StreamingError::Unreachable)?;
        let Some(peer) = self.network.connection(&self.address, true) else {
            return Err(failed(&no_peers_configured(&self.address)));
        };

        let position = snapshot.meta.last_log_id.as_ref().map_or(0, |position| position.index);
        let _retention = self.network.log_retention().start_snapshot(self.target, position);

        let header = SnapshotMessageHeader {
            vote: StoredVote::from(&vote),
            position: snapshot.meta.last_log_id.as_ref().map(position_of),
            members: Members::from(&snapshot.meta.last_membership),
        };
        let message = self.network.message(self.target, header);
        let header = messages::encode_snapshot_header(&message).map_err(|error| failed(&io::Error::other(error)))?;
        let cluster = message.cluster;

        let StateSnapshot::View(view) = snapshot.snapshot else {
            return Err(failed(&io::Error::other("only the current state can be sent as a snapshot")));
        };
        let (pieces, channel) = mpsc::channel::<io::Result<Bytes>>(CHANNEL_CHUNKS);
        write_with(pieces, move |output| snapshot_transfer::write_snapshot(&view, &cluster, output).map(drop));
        let pieces = futures::stream::once(std::future::ready(Ok(header)))
            .chain(futures::stream::unfold(
                channel,
                |mut channel| async move { Some((channel.recv().await?, channel)) },
            ))
            .map(|piece| piece.map(Frame::data));
        let body = StreamBody::new(pieces).boxed_unsync();

        let began = tokio::time::Instant::now();
        let sent = tokio::select! {
            biased;
            sent = peer.send(messages::SNAPSHOT_PATH, body, SNAPSHOT_TIMEOUT) => sent,
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        let answer =
            sent.inspect_err(|error| self.network.record_fault(self.target, error)).map_err(|error| failed(&error))?;
        let vote: StoredVote = decode(&answer).map_err(|error| failed(&io::Error::other(error)))?;

        tracing::info!(
            member = self.target,
            position,
            seconds = began.elapsed().as_secs(),
            "sent a snapshot to a member that needed compacted entries"
        );
        Ok(SnapshotResponse::new(vote.into()))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let transferred: TransferReply =
            self.ask(messages::TRANSFER_PATH, TransferMessage::from(request), option.soft_ttl()).await?;
        Ok(transferred.into())
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(UNREACHABLE_BACKOFF)))
    }
}
