//! Linearizable reads by ReadIndex, and how old a node's state may be without a call to another node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::RaftError;
use openraft::{Instant as _, RaftMetrics, ReadPolicy};

use super::messages::{self, ReadIndexMessage, ReadIndexReply};
use super::node::{Node, NodeError};
use super::types::{NodeId, Types};
use roadstead_types::time::Time;

/// How long the leader may take to answer with the read index.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);
/// How long this node may take to apply the entries that a read must see.
const READ_APPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a message from a leader, or from a majority to a leader, counts as contact.
pub(super) const LEADER_CONTACT_MAX_AGE: Duration = Duration::from_secs(1);

/// How long ago the node `id` was in contact with a majority as its leader. `None` if it is not the leader, or never
/// was in contact.
pub(super) fn time_since_quorum(metrics: &RaftMetrics<Types>, id: NodeId) -> Option<Duration> {
    if metrics.current_leader != Some(id) {
        None
    } else if metrics.membership_config.voter_ids().eq([id]) {
        Some(Duration::ZERO)
    } else {
        metrics.last_quorum_acked.map(|at| at.elapsed())
    }
}

/// How long a mark stays before the next one replaces it.
const FRESHNESS_MARK_INTERVAL: Duration = Duration::from_millis(500);

/// The commit index of the cluster at some moment, as reported by a leader that led a majority then.
#[derive(Clone, Copy, Debug, Default)]
pub struct FreshnessMark {
    at: Option<Duration>,
    committed: u64,
    /// When a leader was first heard again after a silence. That message may have been delayed for as long as the
    /// silence lasted.
    heard_again: Option<Duration>,
}

impl FreshnessMark {
    /// Records a message from a leader. The mark moves only at intervals: otherwise a state that is slightly behind
    /// would never reach it.
    fn note(&mut self, now: Duration, committed: u64) {
        let ago = |at: Duration| now.saturating_sub(at);
        let started = match (self.at, self.heard_again) {
            (Some(at), _) if ago(at) < LEADER_CONTACT_MAX_AGE => at,
            (_, Some(again)) if ago(again) < LEADER_CONTACT_MAX_AGE => again,
            _ => return self.heard_again = Some(now),
        };
        if ago(started) >= FRESHNESS_MARK_INTERVAL {
            *self = Self { at: Some(now), committed, heard_again: None };
        }
    }

    /// Whether a state that has applied entries up to `applied` is at most about two seconds old: one second for the
    /// mark, and one for the leader's contact with a majority.
    fn is_reached(&self, now: Duration, applied: u64) -> bool {
        self.at.is_some_and(|at| now.saturating_sub(at) < LEADER_CONTACT_MAX_AGE) && applied >= self.committed
    }
}

impl Node {
    /// Records a message from a leader. `committed` is the commit index of the cluster, if the leader knows it.
    pub(super) fn record_leader_message(&self, committed: Option<u64>, has_majority: bool) {
        let now = self.uptime();
        self.record_leader_contact(now, has_majority);
        if let Some(committed) = committed {
            self.freshness_mark().note(now, committed);
        }
    }

    fn record_leader_contact(&self, at: Duration, has_majority: bool) {
        let at = at.as_millis() as u64 + 1;
        self.last_leader_contact().fetch_max(at, Ordering::Relaxed);
        if has_majority {
            self.last_majority_contact().fetch_max(at, Ordering::Relaxed);
        }
    }

    /// How long ago this node, as the leader, was in contact with a majority. Remembers that contact: a leader that steps down has not
    /// heard from the next one yet, and must not take that moment for a lost quorum.
    pub(super) fn record_quorum_contact(&self) -> Option<Duration> {
        let ago = time_since_quorum(&self.raft().metrics().borrow_watched(), self.id())?;
        self.record_leader_contact(self.uptime().saturating_sub(ago), true);
        Some(ago)
    }

    /// How long ago this node was in contact with a leader, or as the leader with a majority; `None` means never.
    pub fn time_since_leader_contact(&self) -> Option<Duration> {
        self.time_since(self.last_leader_contact())
    }

    /// The same for a leader with a majority. Of five nodes, a leader and one follower can be left alone together.
    pub fn time_since_majority_contact(&self) -> Option<Duration> {
        self.time_since(self.last_majority_contact())
    }

    fn time_since(&self, contact: &AtomicU64) -> Option<Duration> {
        if let Some(ago) = self.record_quorum_contact() {
            return Some(ago);
        }
        // A new leader has not heard from a majority yet, but it did hear from the previous leader.
        let heard = contact.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.uptime().saturating_sub(Duration::from_millis(heard)))
    }

    pub(crate) fn has_leader_contact(&self) -> bool {
        self.time_since_leader_contact().is_some_and(|ago| ago < LEADER_CONTACT_MAX_AGE)
    }

    /// Whether the state of this node is at most about two seconds old.
    pub fn is_fresh(&self) -> bool {
        if self.is_leader() {
            self.has_leader_contact()
        } else {
            self.freshness_mark().is_reached(self.uptime(), self.health().applied)
        }
    }

    /// Confirms that this node is the leader, and returns the read index: the state that a read uses must have applied
    /// it (Raft thesis §6.4).
    pub async fn confirm_leadership(&self) -> Result<u64, NodeError> {
        match self.raft().get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(linearizer) => Ok(linearizer.read_log_id().log_id().index),
            Err(RaftError::Fatal(error)) => Err(NodeError::Stopped(error.to_string())),
            Err(error) => Err(NodeError::NoLeader(error.to_string())),
        }
    }

    /// Waits until the state of this node is at least as new as this moment. A follower asks the leader for the read
    /// index, and also returns the leader's time.
    pub async fn read_barrier(&self) -> Result<Option<Time>, NodeError> {
        let (index, time) = match self.leader() {
            Some((id, address)) if id != self.id() => {
                let network = self.network();
                let asked = network
                    .call::<_, ReadIndexReply>(
                        id,
                        &address,
                        messages::READ_INDEX_PATH,
                        ReadIndexMessage {},
                        READ_INDEX_TIMEOUT,
                    )
                    .await;
                let at = asked.map_err(|error| NodeError::NoLeader(error.to_string()))?;
                (at.index, Some(at.time))
            }
            Some(_) => (self.confirm_leadership().await?, None),
            None => return Err(NodeError::NoLeader("none is known".into())),
        };

        self.raft()
            .wait(Some(READ_APPLY_TIMEOUT))
            .applied_index_at_least(Some(index), "the read index is applied")
            .await
            .map_err(|error| NodeError::NoLeader(error.to_string()))?;
        Ok(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_state_is_fresh_when_it_has_reached_what_was_committed_a_moment_ago() {
        let mut mark = FreshnessMark::default();
        assert!(!mark.is_reached(at(0), 100), "nothing was heard yet");
        mark.note(at(100), 40);
        mark.note(at(600), 50);
        assert!(!mark.is_reached(at(601), 49), "however lately a leader was heard");
        assert!(mark.is_reached(at(601), 50));
        mark.note(at(800), 70);
        assert!(mark.is_reached(at(801), 50), "it is a moment behind");
        mark.note(at(1100), 90);
        assert!(!mark.is_reached(at(1101), 89) && mark.is_reached(at(1101), 90));
        assert!(!mark.is_reached(at(2100), 1000), "no leader was heard since");
    }

    #[test]
    fn a_message_that_was_delayed_during_a_silence_makes_no_state_fresh() {
        let mut mark = FreshnessMark::default();
        mark.note(at(100), 10);
        mark.note(at(600), 10);
        // The node was paused for five seconds, and then receives messages from the start of the pause.
        for received in [at(5600), at(5601), at(5700)] {
            mark.note(received, 11);
            assert!(!mark.is_reached(received, 11), "{received:?}");
        }
        mark.note(at(6100), 20);
        assert!(!mark.is_reached(at(6100), 11) && mark.is_reached(at(6100), 20));
        // After another silence, earlier messages do not count.
        mark.note(at(9000), 20);
        mark.note(at(11_000), 20);
        assert!(!mark.is_reached(at(11_000), 20));
    }
}
