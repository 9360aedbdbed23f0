//! Monitors the cluster: every member compares checksums of the states, the progress of the volumes and, while the
//! leader's clock is skewed, the clocks. A node stops when its state differs from that of a majority, or when its
//! volume is an older copy; its next start sets the volume aside. A leader hands over the leadership when its volume is
//! full, or its disk is much slower than those of the others.

mod slow_disk;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;

use slow_disk::SlowDiskWatch;

use super::free_space::Shortage;
use super::local::LocalIndex;
use super::raft::Node;
use super::raft::quarantine::QuarantineReason;
use super::raft::rollback_detection;
use crate::state::tables::checksums::{self, Comparison};
use roadstead_protocol::rpc::messages::{Member, NodeStatus};
use roadstead_protocol::rpc::volume_progress::VolumeProgress;
use roadstead_types::time::Time;

const MONITOR_INTERVAL: Duration = Duration::from_secs(2);
/// How often a leader checks whether its clock is skewed: anything that is created before the clock is confirmed may
/// expire at once.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the monitor until the process ends.
pub async fn monitor_cluster(local: LocalIndex) {
    let mut due = Instant::now();
    let mut disk_watch = SlowDiskWatch::default();
    // The last applied entry at the previous round, if later ones waited for a majority.
    let mut waited_at: Option<u64> = None;

    loop {
        // Full members stop reads too, so a use may fail before any node sees it as a command.
        if !local.has_reserve() {
            local.extend_use_gap();
        }

        // Keeps the clock of a follower current, so that it continues from there as the leader.
        local.time();

        disk_watch.tick(local.node());

        let doubtful = local.node().is_leader() && local.clock().is_unconfirmed();
        if doubtful || Instant::now() >= due {
            due = Instant::now() + MONITOR_INTERVAL;
            let members = local.node().members();
            // An answer may be older than what this node sees while the answer is in transit.
            let seen = local.node().observed_progress().seen();
            let others = member_statuses(&local, &members).await;

            record_shortages(&local, &members, &others);
            if doubtful {
                confirm_clock(&local, &members, &others);
            }

            if local.node().is_leader() && !local.has_space() {
                hand_over(local.node(), &others, "too little is free on this node's volume").await;
            }
            disk_watch.compare(local.node(), &members, &others).await;

            let health = local.node().health();
            let waits_at = (health.end > health.applied).then_some(health.applied);
            // This node has space, but the full ones keep its entries from a majority.
            if waits_at.is_some() && waits_at == waited_at && others.iter().any(|other| !other.has_space) {
                local.extend_use_gap();
            }
            waited_at = waits_at;

            if !others.is_empty() {
                compare_states(&local, &members, &others);
                compare_volumes(&local, &seen, &others);
            }
        }

        tokio::time::sleep(CLOCK_CHECK_INTERVAL).await;
    }
}

/// Returns whether this node's clock is skewed. If it is, the clocks of the other members are compared once first.
pub async fn has_clock_skew(local: &LocalIndex) -> bool {
    local.time();
    if local.clock().is_unconfirmed() {
        let members = local.node().members();
        let others = member_statuses(local, &members).await;
        confirm_clock(local, &members, &others);
    }
    local.clock().is_unconfirmed()
}

/// The status of each other member that answers.
async fn member_statuses(local: &LocalIndex, members: &[Member]) -> Vec<NodeStatus> {
    let others = members.iter().filter(|member| member.id != local.node().id());
    join_all(others.map(|member| local.member_status(member))).await.into_iter().flatten().collect()
}

fn is_voter(members: &[Member], id: u64) -> bool {
    members.iter().any(|member| member.id == id && member.voter)
}

/// Records which of the other members are short of space.
fn record_shortages(local: &LocalIndex, members: &[Member], others: &[NodeStatus]) {
    let shortages: BTreeMap<_, _> =
        others.iter().map(|status| (status.id, Shortage::new(status.has_space, !status.lacks_reserve))).collect();
    let of_voters = shortages.iter().filter(|(id, _)| is_voter(members, **id)).map(|(_, shortage)| *shortage).collect();
    let voters = members.iter().filter(|member| member.voter).count();
    local.space().record_majority(Shortage::of_majority(of_voters, voters));
    local.node().member_shortages().store(Arc::new(shortages));
}

/// Hands over the leadership to a voter with free space, so that the full volume or the disk of one node does not block
/// all writes.
async fn hand_over(node: &Node, others: &[NodeStatus], why: &str) {
    let with_space = |id| others.iter().find(|status| status.id == id && status.has_space);
    let Some(successor) = node.successor(|id| with_space(id).is_some()).and_then(with_space) else { return };
    tracing::warn!(to = successor.name, "{why}: handing over the leadership");
    if let Err(error) = node.transfer_leadership(Some(successor.id)).await {
        tracing::warn!(%error, "could not hand over the leadership");
    }
}

/// Confirms this node's clock, if the clocks of a majority of the voters agree on a time.
fn confirm_clock(local: &LocalIndex, members: &[Member], others: &[NodeStatus]) {
    let voters = others.iter().filter(|status| is_voter(members, status.id));
    let mut walls: Vec<_> = voters.map(|status| Time(status.wall)).collect();
    walls.push(local.host_time());
    local.clock().confirm_by_majority(&walls, members.iter().filter(|member| member.voter).count());
}

/// Stops this node if a majority of the voters has a different state.
fn compare_states(local: &LocalIndex, members: &[Member], others: &[NodeStatus]) {
    let node = local.node();
    let theirs: Vec<_> =
        others.iter().filter(|status| is_voter(members, status.id)).map(|status| status.sums.as_slice()).collect();
    let voters = members.iter().filter(|member| member.voter).count();
    if let Comparison::OddOneOut { position, mine, theirs } =
        checksums::compare(&node.state_checksums(), &theirs, voters)
    {
        let detail =
            format!("at entry {position} its checksum is {mine:016x}, but that of a majority is {theirs:016x}");
        node.halt().quarantine(QuarantineReason::Diverged, detail);
    }
}

/// Records the progress of the other members. Stops this node if one of them has seen its volume further than it is
/// now. `before` is what was seen of them when they were asked.
fn compare_volumes(local: &LocalIndex, before: &[(u64, VolumeProgress)], others: &[NodeStatus]) {
    let node = local.node();
    let Ok(mine) = node.volume_progress() else { return };
    for status in others {
        if let Some(offered) = &status.acknowledged {
            let before = before.iter().find(|(id, _)| *id == status.id).map(|(_, seen)| *seen).unwrap_or_default();
            if let Err(proof) = rollback_detection::check_rollback(&before, offered) {
                tracing::warn!(node = status.id, name = status.name, %proof, "a member's volume is an older copy of itself");
            } else {
                // This records it. The result is ignored, since more may have been seen meanwhile.
                let _ = node.observed_progress().check(status.id, offered, node.certainly_committed(offered));
            }
        }

        let seen = status.seen.iter().find(|(id, _)| *id == node.id());
        if let Some((_, seen)) = seen
            && let Err(proof) = rollback_detection::check_rollback(seen, &mine)
        {
            node.halt().quarantine(QuarantineReason::RolledBack, format!("{proof}, according to {}", status.name));
        }
    }
}
