//! Decides whether a message would replace an applied entry. A current leader with the same history never sends such a message. The
//! leader of a cluster that was bootstrapped again on empty volumes does, and openraft would truncate the log. Pure.

use super::types::StoredVote;
use roadstead_protocol::rpc::volume_progress::Position;

pub struct LocalLog<L, P> {
    pub applied: Position,
    /// Whether this node is in contact with a leader.
    pub has_leader: L,
    /// The position of the entry with an index, unless it is compacted.
    pub position_at: P,
}

impl<L: Fn() -> bool, P: Fn(u64) -> Option<Position>> LocalLog<L, P> {
    /// The index of the first of the `sent` positions that conflicts.
    pub fn first_conflict(&self, sender: StoredVote, sent: impl Iterator<Item = Position>) -> Option<u64> {
        let applied = self.applied;
        // A deposed leader may still send entries that its successor has replaced. openraft answers it with the higher vote.
        if (sender.term, sender.node) < applied.leader() && (self.has_leader)() {
            return None;
        }
        let conflict = sent.filter(|position| position.index <= applied.index).find(|position| {
            let local =
                if position.index == applied.index { Some(applied) } else { (self.position_at)(position.index) };
            position.leader() > applied.leader() || local.is_some_and(|local| local != *position)
        });
        conflict.map(|position| position.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Locally, entries 1 to 4 are of term 1, and 5 to 8 of term 3. The leader of `term` sends the entries 5 and 6 of that term.
    fn conflict(term: u64, has_leader: bool) -> Option<u64> {
        let at = |term, index| Position { term, node: 1, index };
        let position_at = |index| Some(at(if index < 5 { 1 } else { 3 }, index));
        let local = LocalLog { applied: at(3, 8), has_leader: || has_leader, position_at };
        local.first_conflict(
            StoredVote { term, node: 1, committed: true },
            [at(1, 4), at(term, 5), at(term, 6)].into_iter(),
        )
    }

    #[test]
    fn repeated_entries_and_those_of_a_deposed_leader_are_no_conflict() {
        assert_eq!([conflict(3, true), conflict(3, false), conflict(2, true)], [None; 3]);
    }

    #[test]
    fn other_entries_conflict_if_they_are_of_a_newer_leader_or_of_the_only_one() {
        assert_eq!([conflict(4, true), conflict(4, false), conflict(2, false)], [Some(5); 3]);
    }
}
