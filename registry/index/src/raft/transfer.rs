//! The transfer of the leadership, and the choice of the voter that gets it.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use super::compaction::replication_progress;
use super::node::{Node, NodeError};
use super::types::NodeId;
use crate::free_space::Shortage;
use roadstead_protocol::rpc::messages::NodeStatus;
use roadstead_protocol::rpc::paths::STATUS_PATH;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the successor is asked whether it has taken over.
const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node that has left the leadership with a slow disk tells the others so.
const REST_TIME: Duration = Duration::from_secs(30);

/// A completed transfer.
#[derive(Debug)]
pub(super) struct Succession {
    leader: NodeId,
    term: u64,
    at: Instant,
    had_slow_disk: bool,
}

impl Node {
    /// Transfers the leadership to the given voter, or to the best one. Returns when another node is the leader.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<Option<NodeId>, NodeError> {
        let Some(to) = to.or_else(|| self.successor(|_| true)) else { return Ok(None) };
        if to == self.id() {
            return Ok(Some(to)); // it is the leader already
        }
        // That node cannot take over, and openraft would reject proposals until the transfer has expired.
        if !self.is_voter(to) {
            return Err(NodeError::NoVoter { node: to });
        }

        tracing::info!("transferring the leadership to node {to}");
        let term = self.health().term;
        let had_slow_disk = self.disk().is_slow();
        self.record_quorum_contact();
        self.raft().trigger().transfer_leader(to).await.map_err(NodeError::stopped)?;

        let taken_over = async {
            tokio::select! {
                biased;
                Some(known) = self.wait_for_other_leader() => known,
                Some(reported) = self.ask_until_other_leader(to, term) => reported,
                else => std::future::pending().await,
            }
        };
        let taken_over = tokio::time::timeout(TRANSFER_TIMEOUT, taken_over).await;
        let (leader, term) = taken_over.map_err(|_| NodeError::TransferTimedOut { node: to })?;

        self.succession().store(Some(Arc::new(Succession { leader, term, at: Instant::now(), had_slow_disk })));
        Ok(Some(leader))
    }

    /// Returns the next leader and its term. `None` if this node stops.
    async fn wait_for_other_leader(&self) -> Option<(NodeId, u64)> {
        let own_id = self.id();
        let wait = self.raft().wait(None);
        let metrics = wait
            .metrics(
                |metrics| metrics.current_leader.is_some_and(|leader| leader != own_id),
                "another node is the leader",
            )
            .await
            .ok()?;
        Some((metrics.current_leader?, metrics.current_term))
    }

    /// Asks a member until it names a leader of a term after `term`. This node learns of that leader only when it has saved its vote,
    /// which takes long on a slow disk.
    async fn ask_until_other_leader(&self, member: NodeId, term: u64) -> Option<(NodeId, u64)> {
        let name = self.members().into_iter().find(|other| other.id == member)?.name;
        let peer = self.network().peer(&name)?;
        loop {
            tokio::time::sleep(SUCCESSOR_POLL_INTERVAL).await;
            if let Ok(status) = peer.call::<(), NodeStatus>(STATUS_PATH, &(), TRANSFER_TIMEOUT).await
                && (status.id == member && status.term > term)
                && let Some(leader) = status.leader.filter(|leader| *leader != self.id())
            {
                return Some((leader, status.term));
            }
        }
    }

    /// The node that has taken over from this one, until this one has saved the new term.
    pub(super) fn unsaved_successor(&self) -> Option<NodeId> {
        let succession = self.succession().load();
        let succession = succession.as_ref()?;
        (self.raft().metrics().borrow_watched().current_term < succession.term).then_some(succession.leader)
    }

    pub(super) fn has_just_left_for_its_disk(&self) -> bool {
        self.succession().load().as_ref().is_some_and(|last| last.had_slow_disk && last.at.elapsed() < REST_TIME)
    }

    /// Sets whether this node starts elections. It still votes, and takes the leadership if that is transferred to it.
    pub(crate) fn allow_campaigns(&self, is_allowed: bool) {
        let config = self.raft().runtime_config();
        if config.is_elect_enabled() != is_allowed {
            config.elect(is_allowed);
        }
    }

    /// The best of the other voters that are eligible. Free space counts first, and then the length of the log. Without writes, a
    /// voter that is down has as much of the log as the others, so the latest heartbeat decides among equals.
    pub(crate) fn successor(&self, is_eligible: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let shortages = self.member_shortages().load();
        let shortage = |id: &NodeId| shortages.get(id).copied().unwrap_or(Shortage::None);
        let heartbeats = self.raft().metrics().borrow_watched().heartbeat.clone().unwrap_or_default();
        let answered_at = |id: &NodeId| heartbeats.get(id).copied().flatten().map(|time| *time);
        replication_progress(self.raft())
            .into_iter()
            .filter(|(id, _)| *id != self.id() && self.is_voter(*id) && is_eligible(*id))
            .max_by_key(|(id, matched)| (Reverse(shortage(id)), *matched, answered_at(id)))
            .map(|(id, _)| id)
    }

    fn is_voter(&self, id: NodeId) -> bool {
        self.members().iter().any(|member| member.id == id && member.voter)
    }
}
