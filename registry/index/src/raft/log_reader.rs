//! What the archiver reads of a member: committed entries of the log, and the position of a view. It changes nothing.

use super::node::{Node, NodeError};
use super::state_machine::decode_applied;
use super::types::StoredEntry;
use crate::db::store::StateView;
use roadstead_protocol::rpc::volume_progress::Position;

/// The entries after a position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogTail {
    /// Applied entries after the position; empty when there are none yet.
    Entries(Vec<StoredEntry>),
    /// The log starts later: the entries were purged.
    Cut,
}

impl Node {
    /// The term in which this node is the leader, as far as it knows; `None` when it is not the leader.
    pub fn leader_term(&self) -> Option<u64> {
        let health = self.health();
        (health.stopped.is_none() && health.leader == Some(self.id())).then_some(health.term)
    }

    /// Applied, and therefore committed, entries after `position`: about `bytes` of them. Blocks on the disk.
    pub fn entries_after(&self, position: u64, bytes: usize) -> Result<LogTail, NodeError> {
        // Not from the metrics of consensus, which can be behind a reply.
        let applied = self.applied_position().map_or(0, |applied| applied.index);
        if applied <= position {
            return Ok(LogTail::Entries(Vec::new()));
        }
        let entries = self.log().read_entries(position + 1..applied + 1, bytes).map_err(NodeError::stopped)?;
        Ok(entries.map_or(LogTail::Cut, LogTail::Entries))
    }

    /// The entry at a position, if the log still has it. Blocks on the disk.
    pub fn entry(&self, position: u64) -> Result<Option<StoredEntry>, NodeError> {
        let entries = self.log().read_entries(position..position + 1, 1).map_err(NodeError::stopped)?;
        Ok(entries.and_then(|entries| entries.into_iter().next()))
    }
}

/// The position of a view; `None` before the first entry.
pub fn applied_position(view: &StateView) -> Result<Option<Position>, NodeError> {
    let applied = decode_applied(view.applied().as_deref()).map_err(NodeError::stopped)?;
    Ok(applied.position)
}
