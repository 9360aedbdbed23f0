//! A cluster member: its identity, its log and its state on one volume, connected by openraft.

mod error;
mod start;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardToLeader, RaftError};
use tokio::time::Instant;

pub use error::NodeError;
pub use start::{DEFAULT_ELECTION_TIMEOUT_MS, DEFAULT_SNAPSHOT_ENTRIES, NodeOptions};

use super::compaction::{self, CompactionPolicy, Compactor};
use super::log::Log;
use super::quarantine::Halt;
use super::read_index::FreshnessMark;
use super::rollback_detection::ObservedProgress;
use super::rpc_client::RaftNetwork;
use super::snapshot_receiver::SnapshotLock;
use super::state_dirs::StateDirs;
use super::state_machine::StateMachine;
use super::transfer::Succession;
use super::types::{NodeId, Raft, Types};
pub use super::volume::VolumeIdentity;
use crate::blocking_threads;
use crate::db::store::StateView;
use crate::free_space::Shortage;
use roadstead_protocol::command::{Proposal, Reply};
use roadstead_protocol::rpc::messages::Fault;
use roadstead_protocol::rpc::volume_progress::{Generation, VolumeProgress};
use roadstead_types::time::Time;

/// A running member.
#[derive(Clone)]
pub struct Node {
    raft: Raft,
    machine: StateMachine,
    log: Log,
    shared: Arc<Shared>,
}

struct Shared {
    id: NodeId,
    directory: PathBuf,
    identity: Mutex<VolumeIdentity>,
    network: RaftNetwork,
    states: StateDirs,
    generation: Generation,
    observed_progress: ObservedProgress,
    member_shortages: ArcSwap<BTreeMap<NodeId, Shortage>>,
    succession: ArcSwapOption<Succession>,
    snapshot_lock: SnapshotLock,
    began: Instant,
    /// When this node last heard from a leader, in milliseconds since `began`, plus one; 0 means never.
    last_leader_contact: AtomicU64,
    /// The same for a leader that had a majority, which may be this node.
    last_majority_contact: AtomicU64,
    freshness_mark: Mutex<FreshnessMark>,
    /// Whether a conflict with the log of a leader was logged already.
    conflict_reported: AtomicBool,
    compaction_policy: CompactionPolicy,
    compactor: Compactor,
    /// Held while the process uses the volume.
    _lock: File,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("id", &self.shared.id).finish_non_exhaustive()
    }
}

impl Node {
    pub fn id(&self) -> NodeId {
        self.shared.id
    }

    /// The cluster that the volume belongs to.
    pub fn cluster(&self) -> Option<String> {
        Some(self.lock_identity().cluster.clone()).filter(|cluster| !cluster.is_empty())
    }

    pub(super) fn lock_identity(&self) -> MutexGuard<'_, VolumeIdentity> {
        self.shared.identity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The directory of the log and the state.
    pub fn directory(&self) -> &Path {
        &self.shared.directory
    }

    pub(super) fn states(&self) -> StateDirs {
        self.shared.states.clone()
    }

    pub(super) fn snapshot_lock(&self) -> &SnapshotLock {
        &self.shared.snapshot_lock
    }

    /// The connections to other members.
    pub fn network(&self) -> &RaftNetwork {
        &self.shared.network
    }

    pub(super) fn has_removed(&self, node: NodeId) -> bool {
        self.machine.has_removed(node)
    }

    /// Checks that a message is meant for this node, and that its sender was not removed.
    pub(super) fn check_message(&self, cluster: &str, from: NodeId, to: NodeId) -> Result<(), Fault> {
        match self.cluster() {
            None => return Err(Fault::Empty),
            Some(ours) if ours != cluster => return Err(Fault::OtherCluster { ours }),
            Some(_) => {}
        }
        if to != self.shared.id {
            return Err(Fault::OtherNode { ours: self.shared.id });
        }
        if self.has_removed(from) {
            return Err(Fault::Removed { node: from });
        }
        Ok(())
    }

    pub(super) fn last_leader_contact(&self) -> &AtomicU64 {
        &self.shared.last_leader_contact
    }

    pub(super) fn last_majority_contact(&self) -> &AtomicU64 {
        &self.shared.last_majority_contact
    }

    pub(super) fn freshness_mark(&self) -> MutexGuard<'_, FreshnessMark> {
        self.shared.freshness_mark.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs, once, that a message would have replaced applied entries.
    pub(super) fn report_log_conflict(&self, position: u64) {
        if !self.shared.conflict_reported.swap(true, Ordering::Relaxed) {
            tracing::error!(
                position,
                "the log of a leader conflicts with entries that are applied here: the cluster was probably bootstrapped again on \
                 empty volumes; this node takes no entries from it and may have the last copy of the index: keep its volume"
            );
        }
    }

    /// How long this node has been running.
    pub fn uptime(&self) -> Duration {
        self.shared.began.elapsed()
    }

    /// The index time of the last entry applied here.
    pub fn last_time(&self) -> Time {
        self.machine.last_time()
    }

    pub fn is_leader(&self) -> bool {
        self.raft.is_leader() && self.unsaved_successor().is_none()
    }

    /// The leader as this node knows it, with its address.
    pub fn leader(&self) -> Option<(NodeId, String)> {
        let leader = self.unsaved_successor().or_else(|| self.raft.metrics().borrow_watched().current_leader)?;
        self.members().into_iter().find(|member| member.id == leader).map(|member| (leader, member.name))
    }

    /// Fails unless this node is the leader.
    pub(crate) fn check_leader(&self) -> Result<(), Fault> {
        if self.is_leader() { Ok(()) } else { Err(Fault::NotLeader { leader: self.leader().map(|(_, name)| name) }) }
    }

    /// The fault for a caller that took this node for the leader.
    pub(super) fn not_leader_fault(&self, error: &NodeError) -> Fault {
        if let NodeError::Stopped(reason) = error {
            return Fault::unavailable(reason);
        }
        let other = self.leader().filter(|(id, _)| *id != self.shared.id);
        Fault::NotLeader { leader: other.map(|(_, name)| name) }
    }

    pub(super) fn log(&self) -> &Log {
        &self.log
    }

    pub(super) fn compactor(&self) -> &Compactor {
        &self.shared.compactor
    }

    /// Stops this node when it must not continue.
    pub fn halt(&self) -> &Halt {
        self.log.halt()
    }

    /// What this node has seen other members acknowledge.
    pub fn observed_progress(&self) -> &ObservedProgress {
        &self.shared.observed_progress
    }

    /// What the other members reported last about their free space.
    pub(crate) fn member_shortages(&self) -> &ArcSwap<BTreeMap<NodeId, Shortage>> {
        &self.shared.member_shortages
    }

    /// The last transfer of the leadership from this node to another one.
    pub(super) fn succession(&self) -> &ArcSwapOption<Succession> {
        &self.shared.succession
    }

    /// The progress of this node's volume. Only durable entries count: the others may be lost in a crash.
    pub fn volume_progress(&self) -> io::Result<VolumeProgress> {
        let durable = *self.log.durable().borrow();
        let end = durable.end.map_or_else(|| self.log.purged(), |end| Ok(Some(end)))?;
        Ok(VolumeProgress { generation: self.shared.generation, term: durable.term, end })
    }

    /// Proposes a command, and waits until it is applied here.
    pub async fn propose(&self, proposal: Proposal) -> Result<Reply, NodeError> {
        match self.raft.client_write(proposal).await {
            Ok(written) => Ok(written.data),
            Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(leader))) => {
                Err(NodeError::Discarded(last_leader(&leader)))
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(leader))) => {
                Err(NodeError::NoLeader(last_leader(&leader)))
            }
            Err(error) => Err(NodeError::Stopped(error.to_string())),
        }
    }

    /// A consistent view of the state as it is applied here now.
    pub fn view(&self) -> StateView {
        self.machine.store().view()
    }

    /// Takes a snapshot now, and purges the log as the periodic compaction does.
    pub async fn snapshot(&self) -> Result<(), NodeError> {
        let CompactionPolicy { retained_entries, retention, .. } = &self.shared.compaction_policy;
        compaction::compact(&self.raft, *retained_entries, Some(retention)).await
    }

    /// Takes a snapshot and purges the whole log up to it.
    #[cfg(test)]
    pub async fn purge_whole_log(&self) -> Result<(), NodeError> {
        compaction::compact(&self.raft, 0, None).await
    }

    /// Waits until the log was purged.
    #[cfg(test)]
    #[allow(clippy::expect_used)]
    pub async fn wait_for_purge(&self) {
        let wait = self.raft.wait(Some(Duration::from_secs(10)));
        wait.metrics(|metrics| metrics.purged.is_some(), "the log is purged").await.expect("the log is purged");
    }

    /// Shuts down cleanly: hands over the leadership and makes everything durable, so that the next start has little to
    /// replay.
    pub async fn stop(&self) -> Result<(), NodeError> {
        if self.is_leader()
            && let Err(error) = self.transfer_leadership(None).await
        {
            tracing::warn!(%error, "could not hand over the leadership; the other nodes will elect a leader");
        }
        self.raft.shutdown().await.map_err(NodeError::stopped)?;
        self.log.close().await.map_err(NodeError::stopped)?;
        let machine = self.machine.clone();
        let ended = blocking_threads::blocking(move || machine.store().sync());
        ended.await.map_err(NodeError::stopped)?.map_err(NodeError::stopped)
    }
}

/// The last known leader, for error messages.
fn last_leader(leader: &ForwardToLeader<Types>) -> String {
    leader
        .leader_node
        .as_ref()
        .map_or_else(|| "none is known".into(), |node| format!("the last leader was {}", node.addr))
}
