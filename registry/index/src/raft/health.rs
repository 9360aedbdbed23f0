//! The health of a node, as far as it knows without asking other members.

use openraft::async_runtime::watch::WatchReceiver;

use super::node::Node;
use super::types::NodeId;
use roadstead_protocol::rpc::disk::DiskReport;

/// The health of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeHealth {
    /// Why the node stopped permanently.
    pub stopped: Option<String>,
    pub leader: Option<NodeId>,
    pub term: u64,
    /// The log index of the last applied entry.
    pub applied: u64,
    /// The log index of the last entry.
    pub end: u64,
}

impl Node {
    /// How long the writes of this node take.
    pub fn disk(&self) -> DiskReport {
        let report = self.log().disk_report();
        DiskReport { has_handed_over: self.has_just_left_for_its_disk(), ..report }
    }

    /// Measures the disk if it is idle, and its last writes were slow.
    pub(crate) fn test_doubtful_disk(&self) {
        self.log().test_doubtful_disk();
    }

    pub fn health(&self) -> NodeHealth {
        let successor = self.unsaved_successor();
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();

        let halted = self.halt().reason().map(str::to_owned);
        let ended = || metrics.running_state.as_ref().err().map(ToString::to_string);
        // After a panic, openraft still reports that it runs.
        let panicked = || self.compactor().has_ended().then(|| "consensus panicked".into());

        NodeHealth {
            stopped: halted.or_else(ended).or_else(panicked),
            leader: successor.or(metrics.current_leader),
            term: metrics.current_term,
            applied: metrics.last_applied.as_ref().map_or(0, |position| position.index),
            end: metrics.last_log_index.unwrap_or_default(),
        }
    }
}
