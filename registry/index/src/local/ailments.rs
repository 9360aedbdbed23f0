//! What a node knows about why it answers late or not at all: a lost quorum, or its own slow disk.

use std::sync::Weak;
use std::time::Duration;

use super::{Inner, LocalIndex};
use crate::IndexError;
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::failure::Failure;

/// After this long without contact to a leader with a majority, the quorum counts as lost, and calls fail at once.
const QUORUM_LOST_AFTER: Duration = Duration::from_secs(3);
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl LocalIndex {
    /// Whether there was no contact to a majority for so long that the quorum counts as lost.
    pub fn has_lost_quorum(&self) -> bool {
        !self.inner.alone
            && self.inner.node.time_since_majority_contact().is_none_or(|ago| ago > QUORUM_LOST_AFTER)
            && self.inner.node.uptime() > QUORUM_LOST_AFTER
    }

    /// What is known to be wrong with this node. The disk comes first: a node that waits for it to save a vote hears no leader.
    pub fn ailment(&self) -> Option<Failure> {
        if self.node().disk().is_slow() {
            return Some(Failure::slow_disk("this index node"));
        }
        self.has_lost_quorum().then(Failure::no_quorum)
    }

    /// The error for a call that has failed with this symptom. It names the cause, if that is known.
    pub(super) fn explain(&self, symptom: &str) -> IndexError {
        IndexError::Unavailable(self.ailment().unwrap_or_else(|| Failure::index_unavailable(symptom)))
    }
}

/// Reports a slow disk in the log and the metrics, while the index is in use.
pub(super) async fn watch_disk(index: Weak<Inner>) {
    let log = LogDedup::new();
    let mut was_logged = false;

    while let Some(inner) = index.upgrade() {
        inner.node.test_doubtful_disk();
        let disk = inner.node.disk();
        inner.metrics.disk_slow.set(disk.is_slow().into());
        drop(inner);

        if disk.is_slow() && log.is_due("slow") {
            tracing::warn!(write_ms = disk.usual_ms, "the disk of this index node is slow; give it a faster one");
            was_logged = true;
        } else if !disk.is_slow() && std::mem::take(&mut was_logged) {
            tracing::info!("the disk of this index node is fast again");
        }
        tokio::time::sleep(DISK_CHECK_INTERVAL).await;
    }
}
