//! What a process remembers about each index node, and what follows for its calls. Pure.
//!
//! The time that a call takes cannot tell a slow node from a silent one. The status of a node can: it needs neither a disk nor a quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use roadstead_protocol::failure::Failure;
use roadstead_protocol::rpc::messages::NodeStatus;

/// How long a node that answers its probes may take for a query, and for a scan, which waits behind those of other processes.
const QUERY_PATIENCE: Duration = Duration::from_millis(1500);
const SCAN_PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    /// Only the leader can answer it.
    Command,
    Query,
    Scan,
}

/// How promising a call to a node is, the best first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    #[default]
    Well,
    /// Its reads wait until its log is durable.
    SlowDisk,
    NoQuorum,
    /// Calls fail without a wait.
    Refusing,
    Silent,
}

/// The part of a status that matters here.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    pub id: u64,
    pub term: u64,
    pub leader: Option<u64>,
}

impl From<&NodeStatus> for View {
    fn from(status: &NodeStatus) -> Self {
        Self { id: status.id, term: status.term, leader: status.leader }
    }
}

#[derive(Debug, Default)]
struct Record {
    standing: Standing,
    /// From its last answer.
    view: Option<View>,
    /// When its last probe ended, and the last one that it has left unanswered.
    probed: Option<Instant>,
    last_silence: Option<Instant>,
    is_being_probed: bool,
}

/// The records of the nodes, by their addresses.
#[derive(Debug, Default)]
pub(super) struct Standings(BTreeMap<String, Record>);

impl Standings {
    pub(super) fn of(&self, address: &str) -> Standing {
        self.0.get(address).map(|record| record.standing).unwrap_or_default()
    }

    /// Returns `false` if the node is being probed, or was probed within `max_age`.
    pub(super) fn begin_probe(&mut self, address: &str, max_age: Duration, now: Instant) -> bool {
        let record = self.0.entry(address.to_owned()).or_default();
        let is_due = !record.is_being_probed && record.probed.is_none_or(|at| now >= at + max_age);
        record.is_being_probed |= is_due;
        is_due
    }

    pub(super) fn end_probe(&mut self, address: &str, standing: Standing, view: Option<View>, now: Instant) {
        let record = self.0.entry(address.to_owned()).or_default();
        record.standing = standing;
        record.view = view.or(record.view);
        record.probed = Some(now);
        record.is_being_probed = false;
        if standing == Standing::Silent {
            record.last_silence = Some(now);
        }
    }

    /// Forgets the nodes that have not been probed for `age`, since nothing names them any more.
    pub(super) fn forget_older(&mut self, age: Duration, now: Instant) {
        self.0.retain(|_, record| record.is_being_probed || record.probed.is_some_and(|at| now < at + age));
    }

    /// Why a call that was sent at `began` should go to another node. A slow command stays with its leader: if it were sent again, it
    /// would only wait for the same disk again.
    pub(super) fn reason_to_leave(
        &self,
        address: &str,
        kind: CallKind,
        began: Instant,
        now: Instant,
    ) -> Option<&'static str> {
        let record = self.0.get(address)?;
        if record.last_silence > Some(began) {
            return Some("the node is silent");
        }

        let patience = match kind {
            CallKind::Command if record.standing == Standing::NoQuorum && record.probed > Some(began) => {
                return Some("the node has lost its quorum");
            }
            CallKind::Command => return self.is_deposed(record.view?, began).then_some("another node is the leader"),
            CallKind::Query => QUERY_PATIENCE,
            CallKind::Scan => SCAN_PATIENCE,
        };

        if record.standing == Standing::SlowDisk {
            return self.0.values().any(|other| other.standing == Standing::Well).then_some("its disk is slow");
        }
        (now >= began + patience).then_some("it took too long")
    }

    /// Whether any node has named another leader in a later term, after `since`.
    fn is_deposed(&self, node: View, since: Instant) -> bool {
        let mut views =
            self.answering().filter(|(_, record)| record.probed > Some(since)).filter_map(|(_, record)| record.view);
        views.any(|view| view.term > node.term && view.leader.is_some_and(|leader| leader != node.id))
    }

    fn answering(&self) -> impl Iterator<Item = (&String, &Record)> {
        self.0.iter().filter(|(_, record)| record.view.is_some() && record.standing < Standing::Refusing)
    }

    /// What delays or stops all commands in a cluster of this many `nodes`. A slow minority of followers does not.
    pub(super) fn ailment(&self, nodes: usize) -> Option<Failure> {
        let best = self.answering().map(|(_, record)| record.standing).min()?;
        if best == Standing::NoQuorum {
            return Some(Failure::no_quorum());
        }

        let views = || self.answering().filter_map(|(_, record)| record.view);
        let leader = views().max_by_key(|view| view.term)?.leader;
        let well = self.answering().filter(|(_, record)| record.standing == Standing::Well).count();
        let is_needed = |record: &Record| well <= nodes / 2 || record.view.map(|view| view.id) == leader;
        let slow = self.answering().find(|(_, record)| record.standing == Standing::SlowDisk && is_needed(record));
        slow.map(|(address, _)| Failure::slow_disk(&format!("index node {address}")))
    }
}

#[cfg(test)]
mod tests {
    use super::Standing::{NoQuorum, Refusing, Silent, SlowDisk, Well};
    use super::*;
    use roadstead_protocol::failure::FailureReason;

    const SECOND: Duration = Duration::from_secs(1);

    /// The nodes "0", "1" and "2", all of which have taken "0" for the leader.
    fn probed(standings: [Standing; 3], at: Instant) -> Standings {
        let mut all = Standings::default();
        for (id, standing) in (0..).zip(standings) {
            all.end_probe(&id.to_string(), standing, Some(View { id, term: 1, leader: Some(0) }), at);
        }
        all
    }

    fn leaves(standings: [Standing; 3], kind: CallKind, seconds: u32) -> bool {
        let began = Instant::now();
        probed(standings, began + SECOND).reason_to_leave("0", kind, began, began + SECOND * seconds).is_some()
    }

    #[test]
    fn a_command_waits_for_a_leader_that_answers_and_has_its_quorum() {
        assert!(!leaves([Well; 3], CallKind::Command, 9) && !leaves([SlowDisk, Well, Well], CallKind::Command, 9));
        assert!(
            leaves([Silent, Well, Well], CallKind::Command, 1)
                && leaves([NoQuorum, Silent, Silent], CallKind::Command, 1)
        );
    }

    #[test]
    fn a_command_leaves_a_leader_that_another_node_knows_to_be_deposed() {
        let began = Instant::now();
        let mut standings = probed([SlowDisk, Well, Well], began);
        let mut leaves_with = |leader| {
            standings.end_probe("1", Well, Some(View { id: 1, term: 2, leader }), began + SECOND);
            standings.reason_to_leave("0", CallKind::Command, began, began + SECOND).is_some()
        };
        assert_eq!([None, Some(0), Some(1)].map(&mut leaves_with), [false, false, true]);
    }

    #[test]
    fn a_query_waits_for_a_slow_disk_only_if_no_node_is_well() {
        assert!(leaves([SlowDisk, SlowDisk, Well], CallKind::Query, 1));
        assert!(!leaves([SlowDisk, SlowDisk, Silent], CallKind::Query, 9));
        assert!(!leaves([Well; 3], CallKind::Query, 1) && leaves([Well; 3], CallKind::Query, 2));
    }

    #[test]
    fn only_what_affects_all_commands_is_an_ailment_of_the_cluster() {
        for (standings, expected) in [
            ([Well, SlowDisk, Well], None),
            ([Well, NoQuorum, Well], None),
            ([Silent, Refusing, Silent], None),
            ([SlowDisk, Well, Well], Some(FailureReason::IndexDiskSlow)),
            ([Well, SlowDisk, Refusing], Some(FailureReason::IndexDiskSlow)),
            ([Silent, NoQuorum, Refusing], Some(FailureReason::NoQuorum)),
        ] {
            let ailment = probed(standings, Instant::now()).ailment(3);
            assert_eq!(ailment.map(|failure| failure.reason), expected, "{standings:?}");
        }
    }
}
