//! The check before a node rejoins its cluster: it asks the other members how far they have seen its volume. A volume
//! that was restored from an older copy must not vote or acknowledge anything, not even once.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;

use super::node::Node;
use super::quarantine::{QuarantineReason, Quarantined};
use super::rollback_detection::{certainly_committed, check_rollback};
use super::rpc_client::RaftNetwork;
use super::types::{NodeId, position_of};
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::messages::NodeStatus;
use roadstead_protocol::rpc::paths::STATUS_PATH;
use roadstead_protocol::rpc::volume_progress::{Position, VolumeProgress};

/// How long a member may take to report its status. The limit is generous, since a busy member may be the only one with
/// the proof. A member that is down or still starting is detected sooner.
const REJOIN_STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks all other members, and fails if one of them proves that this volume is an older copy. Members that do not
/// answer are ignored.
pub async fn check_rejoin(
    network: &RaftNetwork,
    me: NodeId,
    members: &BTreeMap<NodeId, String>,
    offered: &VolumeProgress,
) -> Result<(), Quarantined> {
    let others = members.iter().filter(|(id, _)| **id != me).map(|(id, address)| async move {
        let peer = network.peer(address)?;
        let status = tokio::time::timeout(REJOIN_STATUS_TIMEOUT, status(&peer)).await.ok()??;
        (status.id == *id).then_some(status)
    });

    for status in join_all(others).await.into_iter().flatten() {
        let seen = status.seen.iter().find(|(id, _)| *id == me);
        if let Some((_, seen)) = seen
            && let Err(proof) = check_rollback(seen, offered)
        {
            let detail = format!("{proof}, according to {}", status.name);
            return Err(Quarantined { reason: QuarantineReason::RolledBack, detail });
        }
    }

    Ok(())
}

/// The status of a member; retries while the member is too busy. `None` when it cannot be reached.
async fn status(peer: &Peer) -> Option<NodeStatus> {
    loop {
        match peer.call(STATUS_PATH, &(), REJOIN_STATUS_TIMEOUT).await {
            Ok(status) => return Some(status),
            // The member was too busy even for a handshake.
            Err(CallError::Unreachable { reason, .. }) if reason.kind() == io::ErrorKind::TimedOut => {}
            Err(_) => return None,
        }
    }
}

impl Node {
    /// The part of a member's log that is certainly committed, as far as this node knows.
    pub fn certainly_committed(&self, offered: &VolumeProgress) -> Option<Position> {
        let leader = |index| Some(self.log().read_entries(index..index + 1, 1).ok()??.first()?.position.leader());
        certainly_committed(offered.end?, self.applied_position()?, leader)
    }

    /// As the leader, records how far the followers have acknowledged the committed entries. Uncommitted entries may
    /// still be replaced.
    pub fn record_follower_progress(&self) {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let Some(committed) = metrics.cluster_committed.as_ref().map(position_of) else { return };
        for (node, matched) in metrics.replication.iter().flatten() {
            if let Some(matched) = matched.as_ref().map(position_of) {
                self.observed_progress()
                    .record_acknowledged(*node, if matched.index <= committed.index { matched } else { committed });
            }
        }
    }
}
