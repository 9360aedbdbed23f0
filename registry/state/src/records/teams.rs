//! The table of teams, and of the repositories that they have given up.
//!
//! The keys are in [`Table::Settings`]. Each has a `/`, so the database does not keep it in memory.

use serde::{Deserialize, Serialize};

use crate::tables::{Records, RecordsError, Table, Transaction, load, scan_named};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::team::Team;

/// The name follows.
const TEAM_PREFIX: &str = "teams/name/";
/// A pattern follows. The value is the name of the team that had it.
const LEFT_PREFIX: &str = "teams/left/";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamRecord {
    pub team: Team,
    /// Its ID as an author. A new team with the name of a deleted one has another.
    pub id: u64,
}

fn key(prefix: &str, rest: &str) -> Vec<u8> {
    format!("{prefix}{rest}").into_bytes()
}

pub fn get(records: &dyn Records, name: &str) -> Result<Option<TeamRecord>, RecordsError> {
    load(records, Table::Settings, &key(TEAM_PREFIX, name))
}

/// Sorted by name.
pub fn all(records: &dyn Records) -> Result<Vec<(String, TeamRecord)>, RecordsError> {
    scan_named(records, Table::Settings, TEAM_PREFIX.as_bytes(), usize::MAX)
}

/// `None` deletes the record.
pub fn save(transaction: &mut Transaction<'_>, name: &str, record: Option<&TeamRecord>) {
    transaction.save_or_remove(Table::Settings, &key(TEAM_PREFIX, name), record);
}

/// The patterns that teams have given up, each with its last team.
pub fn left(records: &dyn Records) -> Result<Vec<(Pattern, String)>, RecordsError> {
    let found = scan_named(records, Table::Settings, LEFT_PREFIX.as_bytes(), usize::MAX)?;
    Ok(found.into_iter().filter_map(|(pattern, team)| Some((pattern.parse().ok()?, team))).collect())
}

/// `None` forgets the pattern.
pub fn save_left(transaction: &mut Transaction<'_>, pattern: &Pattern, team: Option<&String>) {
    transaction.save_or_remove(Table::Settings, &key(LEFT_PREFIX, pattern.as_str()), team);
}
