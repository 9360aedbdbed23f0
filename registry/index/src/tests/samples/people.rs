//! Samples of the entries that came with [`RESTORE_LEVEL`].

use super::sessions::{BOB, session_entries};
use super::{followed, header, snapshots};
use crate::raft::types::StoredEntry;
use crate::state::query::Query;
use roadstead_protocol::access::messages::{AccessChange, ListExternalUsers};
use roadstead_protocol::command::{Command, RaiseLevel};
use roadstead_protocol::feature_level::RESTORE_LEVEL;

/// The entries up to this level.
pub fn people_entries() -> Vec<(String, StoredEntry)> {
    followed(session_entries(), people_commands())
}

/// One command of each kind.
pub fn people_commands() -> Vec<Command> {
    let access = |change| Command::Access(Box::new(change));
    vec![
        Command::RaiseLevel(RaiseLevel { level: RESTORE_LEVEL }),
        access(AccessChange::SuspendExternalUser { subject: BOB.into() }),
        access(AccessChange::DeleteExternalUser { subject: "google:eve@example.com".into() }),
    ]
}

#[test]
fn snapshots_with_suspended_people_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-people", &header(150, 8), people_entries()) {
        let people = ListExternalUsers { last: None, limit: 9 }.answer(&records).unwrap().items;
        let found: Vec<_> = people.iter().map(|person| (person.subject.as_str(), person.is_suspended)).collect();
        assert_eq!(found, [(BOB, true)], "{name}");
    }
}
