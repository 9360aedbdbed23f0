//! What a second site knows of the definitions of its source, and the revision of the definitions here.
//!
//! The records outlast a failover: if the two registries exchange their roles, they tell which objects came from the other one.

use serde::{Deserialize, Serialize};

use crate::tables::{
    Records, RecordsError, Table, Transaction, decode, keys, load, prefix_end, scan_map, scan_prefix_decoded,
};
use roadstead_protocol::followed::{Definition, Item, Key};

// The keys in `Table::Settings`.
const SOURCE_KEY: &[u8] = b"followed";
const REVISION_KEY: &[u8] = b"definitions";
const DELETION_KEY: &[u8] = b"followed/deletion";
const LAST_ID_KEY: &[u8] = b"followed/id";

// The first bytes of keys in `Table::Replications`.
const FOLLOWED_KIND: u8 = b'f';
const UNSETTLED_KIND: u8 = b'g';

/// No log position is this high.
const FIRST_ID: u64 = 1 << 62;

/// The registry whose definitions were last followed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub registry: String,
    pub replication: String,
    /// Afterwards, the followed objects are ordinary ones.
    pub is_followed: bool,
    /// The followed accounts have got their ranks.
    pub has_failed_over: bool,
    /// It has followed this registry before.
    pub was_second_site: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followed {
    pub key: Key,
    pub item: Item,
    /// The object here came from the source. Otherwise this registry has its own, or none.
    pub is_applied: bool,
    /// Why the object here is not as the item says.
    pub conflict: Option<String>,
    /// The log position at which that conflict was first recorded.
    pub conflict_since: u64,
    /// What both registries had when they last agreed, until the object is applied again.
    pub base: Option<Definition>,
}

fn record_key(prefix: u8, Key(kind, name): &Key) -> Vec<u8> {
    [&[prefix], format!("{kind}/{name}").as_bytes()].concat()
}

pub fn source(records: &dyn Records) -> Result<Option<Source>, RecordsError> {
    load(records, Table::Settings, SOURCE_KEY)
}

pub fn save_source(transaction: &mut Transaction<'_>, source: &Source) {
    transaction.save(Table::Settings, SOURCE_KEY, source);
}

pub fn get(records: &dyn Records, key: &Key) -> Result<Option<Followed>, RecordsError> {
    load(records, Table::Replications, &record_key(FOLLOWED_KIND, key))
}

/// The replication through which an object changes, if that follows it now.
pub fn replication_of(records: &dyn Records, key: &Key) -> Result<Option<String>, RecordsError> {
    let Some(source) = source(records)?.filter(|source| source.is_followed) else { return Ok(None) };
    Ok(get(records, key)?.filter(|followed| followed.is_applied).map(|_| source.replication))
}

pub fn is_followed(records: &dyn Records, key: &Key) -> Result<bool, RecordsError> {
    Ok(replication_of(records, key)?.is_some())
}

/// At most `limit` records, after that of `last`.
pub fn list(records: &dyn Records, last: Option<&Key>, limit: usize) -> Result<Vec<Followed>, RecordsError> {
    let from = last.map_or(vec![FOLLOWED_KIND], |last| keys::successor(&record_key(FOLLOWED_KIND, last)));
    let table = Table::Replications;
    scan_map(records, table, (&from, &prefix_end(&[FOLLOWED_KIND])), false, limit, |_, value| decode(table, value))
}

/// The records whose result can change with the objects of this registry, in the order of their keys.
pub fn unsettled(records: &dyn Records) -> Result<Vec<Followed>, RecordsError> {
    let mut found = Vec::new();
    for (_, key) in scan_prefix_decoded(records, Table::Replications, &[UNSETTLED_KIND], usize::MAX)? {
        found.extend(get(records, &key)?);
    }
    found.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(found)
}

/// A settled record without anything to remember is removed.
pub fn save(transaction: &mut Transaction<'_>, followed: &Followed, is_settled: bool) -> Result<(), RecordsError> {
    let key = &followed.key;
    let kept = Some(followed).filter(|_| !is_settled || followed.item != Item::default());
    if get(transaction, key)?.as_ref() != kept {
        transaction.save_or_remove(Table::Replications, &record_key(FOLLOWED_KIND, key), kept);
    }

    let unsettled = record_key(UNSETTLED_KIND, key);
    if transaction.get(Table::Replications, &unsettled)?.is_none() != is_settled {
        transaction.save_or_remove(Table::Replications, &unsettled, (!is_settled).then_some(key));
    }
    Ok(())
}

pub fn remove_all(transaction: &mut Transaction<'_>) -> Result<(), RecordsError> {
    transaction.remove_prefix(Table::Replications, &[FOLLOWED_KIND], usize::MAX)?;
    transaction.remove_prefix(Table::Replications, &[UNSETTLED_KIND], usize::MAX).map(drop)
}

/// An ID for a followed author or quota. Others get the position of their entry, but one entry follows many.
pub fn next_id(transaction: &mut Transaction<'_>) -> Result<u64, RecordsError> {
    Ok(FIRST_ID + transaction.add_to_counter(Table::Settings, LAST_ID_KEY, 1)?)
}

/// The log position of the last change of a definition.
pub fn revision(records: &dyn Records) -> Result<u64, RecordsError> {
    Ok(load(records, Table::Settings, REVISION_KEY)?.unwrap_or_default())
}

pub fn record_change(transaction: &mut Transaction<'_>) {
    transaction.save(Table::Settings, REVISION_KEY, &transaction.position());
}

/// The log position of the last deletion of a manifest. A second site that is behind it has an image that new permissions must not show.
pub fn last_deletion(records: &dyn Records) -> Result<u64, RecordsError> {
    Ok(load(records, Table::Settings, DELETION_KEY)?.unwrap_or_default())
}

pub fn record_deletion(transaction: &mut Transaction<'_>) {
    transaction.save(Table::Settings, DELETION_KEY, &transaction.position());
}
