//! Keeps the leadership away from a node whose disk is much slower than those of a majority.

use std::time::Duration;

use tokio::time::Instant;

use super::{hand_over, is_voter};
use crate::raft::Node;
use roadstead_protocol::rpc::disk::DiskReport;
use roadstead_protocol::rpc::messages::{Member, NodeStatus};

/// The least time between two attempts to hand over. Writes pause during each.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct SlowDiskWatch {
    /// The result of the last comparison with the other voters.
    is_outpaced: bool,
    last_attempt: Option<Instant>,
}

impl SlowDiskWatch {
    /// An outpaced follower leaves the first second of an election to the others. It must campaign after that, since it may have the
    /// only log that can win.
    pub(super) fn tick(&self, node: &Node) {
        node.allow_campaigns(!(self.is_outpaced && !node.is_leader() && node.has_leader_contact()));
    }

    /// Compares the disk with those of the other voters. A leader hands over at once if its disk hangs, and otherwise if it is outpaced
    /// twice in a row.
    pub(super) async fn compare(&mut self, node: &Node, members: &[Member], others: &[NodeStatus]) {
        let disk = node.disk();
        let voters = members.iter().filter(|member| member.voter).count();
        let others = || others.iter().filter(|status| is_voter(members, status.id));

        let was_outpaced = self.is_outpaced;
        self.is_outpaced = disk.is_outpaced_by_majority(others().map(|status| status.disk.as_ref()), voters);

        let is_due = self.last_attempt.is_none_or(|at| at.elapsed() >= ATTEMPT_INTERVAL);
        if !(node.is_leader() && self.is_outpaced && (was_outpaced || disk.hangs()) && is_due) {
            return;
        }

        let candidates: Vec<_> = others().filter(|status| may_succeed(&disk, status.disk.as_ref())).cloned().collect();
        let why = if disk.hangs() {
            "the disk of this node hangs"
        } else {
            "the disk of this node is much slower than the others"
        };

        // openraft would campaign again if the successor is not elected within a fraction of a second.
        node.allow_campaigns(false);
        hand_over(node, &candidates, why).await;
        self.last_attempt = Some(Instant::now());
        self.tick(node);
    }
}

/// The leadership returns to a node that has just handed over only from a disk that hangs. So it cannot go round in circles.
fn may_succeed(own: &DiskReport, other: Option<&DiskReport>) -> bool {
    own.is_outpaced_by(other) && (own.hangs() || !other.is_some_and(|other| other.has_handed_over))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_has_just_handed_over_succeeds_only_a_leader_that_hangs() {
        let disk = |ms, has_handed_over| DiskReport { usual_ms: ms, worst_ms: ms, has_handed_over };
        assert!(may_succeed(&disk(500, false), Some(&disk(1, false))));
        assert!(!may_succeed(&disk(500, false), Some(&disk(1, true))));
        assert!(may_succeed(&disk(5000, false), Some(&disk(1, true))));
        assert!(!may_succeed(&disk(5000, false), Some(&disk(4000, false))));
    }
}
