//! The table of replications: their definitions and scopes, and what each remembers about its items.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::records::record_cache::RecordCache;
use crate::tables::{Records, RecordsError, Table, Transaction, decode, keys, load, prefix_end, scan_map, scan_named};
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::replication::{Difference, Miss, ReplicationRecord, Task};
use roadstead_types::repository_name::RepositoryName;

/// The first byte of a key. The name of the replication follows.
pub const RECORD_KIND: u8 = b'r';
pub const UPLOADS_KIND: u8 = b'u';
const DIFFERENCES_KIND: u8 = b'd';
/// A repository follows. The value is the checkpoint of the last export that was imported into it. From
/// [`RELEASE_0_4_LEVEL`](roadstead_protocol::feature_level::RELEASE_0_4_LEVEL) on, the key ends with the registry of that export.
pub const EXPORT_KIND: u8 = b'e';
/// The name of an ended replication follows, and the position of its end. The value is its source.
pub const SOURCE_KIND: u8 = b's';
/// The position of the creation follows, and one of the next two kinds. So a new replication of the same name sees none of these.
const ITEM_KIND: u8 = b'i';
/// The value is the last record of a tag, or empty for a manifest.
pub const DELETION_KIND: u8 = b'x';
pub const MISS_KIND: u8 = b'm';
/// The key in [`Table::Settings`] of the list of [`Scope`]s.
pub const SCOPES_KEY: &str = "replications";
/// The key there of the names and the patterns of the replications that push.
const OUTBOUND_KEY: &str = "replications/outbound";
const MISSES_PER_QUERY: usize = if cfg!(test) { 2 } else { 1000 };

/// What pushes and deletions must know of an unfinished replication. It is a setting, so reading it costs no lookup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scope {
    pub name: String,
    pub created: u64,
    pub repositories: Vec<Pattern>,
    pub allows_pushes: bool,
    pub follows_deletions: bool,
}

pub fn key(kind: u8, name: &str) -> Vec<u8> {
    [&[kind], name.as_bytes()].concat()
}

pub fn items(created: u64, kind: &[u8]) -> Vec<u8> {
    [[ITEM_KIND].as_slice(), &keys::position(created), kind].concat()
}

pub fn item_key(created: u64, kind: u8, name: &RepositoryName, reference: &impl ToString) -> Vec<u8> {
    [items(created, &[kind]), keys::repository(name), reference.to_string().into_bytes()].concat()
}

pub fn differences_key(name: &str, task: Task) -> Vec<u8> {
    key(DIFFERENCES_KIND, &format!("{name}/{task}"))
}

pub fn get(records: &dyn Records, name: &str) -> Result<Option<ReplicationRecord>, RecordsError> {
    load(records, Table::Replications, &key(RECORD_KIND, name))
}

pub fn save(transaction: &mut Transaction<'_>, name: &str, record: &ReplicationRecord) {
    transaction.save(Table::Replications, &key(RECORD_KIND, name), record);
}

pub fn all(records: &dyn Records) -> Result<Vec<(String, ReplicationRecord)>, RecordsError> {
    scan_named(records, Table::Replications, &[RECORD_KIND], usize::MAX)
}

/// The replications that push a repository. Retention asks for each one, and the records of all are too costly to read that often.
pub fn outbound(
    records: &dyn Records,
    repository: &RepositoryName,
) -> Result<Vec<(String, ReplicationRecord)>, RecordsError> {
    type Listed = Vec<(String, Vec<Pattern>)>;
    static OUTBOUND: LazyLock<RecordCache<Listed>> = LazyLock::new(|| RecordCache::new(Table::Settings));
    let mut found = Vec::new();
    match OUTBOUND.load(records, OUTBOUND_KEY)? {
        Some(listed) => {
            for (name, _) in listed.iter().filter(|(_, patterns)| matches_any(patterns, repository.as_str())) {
                found.extend(get(records, name)?.map(|record| (name.clone(), record)));
            }
        }
        None => found = all(records)?,
    }
    found.retain(|(_, ReplicationRecord { replication, .. })| {
        replication.is_outbound && matches_any(&replication.repositories, repository.as_str())
    });
    Ok(found)
}

/// Lists the replications that push, after one was defined. The name of a deleted one does no harm there.
pub fn list_outbound(transaction: &mut Transaction<'_>) -> Result<(), RecordsError> {
    let outbound = all(transaction)?.into_iter().filter(|(_, record)| record.replication.is_outbound);
    let listed: Vec<_> = outbound.map(|(name, record)| (name, record.replication.repositories)).collect();
    transaction.save(Table::Settings, OUTBOUND_KEY.as_bytes(), &listed);
    Ok(())
}

/// Each command of a push needs them, so they are decoded only after a change.
pub fn scopes(records: &dyn Records) -> Result<Arc<Vec<Scope>>, RecordsError> {
    static SCOPES: LazyLock<RecordCache<Vec<Scope>>> = LazyLock::new(|| RecordCache::new(Table::Settings));
    Ok(SCOPES.load(records, SCOPES_KEY)?.unwrap_or_default())
}

/// The differences that the last run of a task has found.
pub fn differences(records: &dyn Records, name: &str, task: Task) -> Result<Vec<Difference>, RecordsError> {
    Ok(load(records, Table::Replications, &differences_key(name, task))?.unwrap_or_default())
}

/// The uploads that a replication has begun and can resume.
pub fn uploads(records: &dyn Records, name: &str) -> Result<BTreeMap<String, String>, RecordsError> {
    Ok(load(records, Table::Replications, &key(UPLOADS_KIND, name))?.unwrap_or_default())
}

/// A page of the misses of a replication, after `last`.
pub fn misses(records: &dyn Records, name: &str, last: Option<&Miss>) -> Result<Vec<Miss>, RecordsError> {
    let Some(ReplicationRecord { created, .. }) = get(records, name)? else { return Ok(Vec::new()) };
    let prefix = items(created, &[MISS_KIND]);
    let after = last.map(|last| keys::successor(&item_key(created, MISS_KIND, &last.repository, &last.reference)));

    let table = Table::Replications;
    let from = after.as_ref().unwrap_or(&prefix);
    scan_map(records, table, (from, &prefix_end(&prefix)), false, MISSES_PER_QUERY, |_, value| decode(table, value))
}
