//! The keys of webhooks and stored resources, with their failures and last attempts. Both kinds have the same form, each in its own table.

use crate::tables::{Records, RecordsError, Table, exists, keys, load, scan_named};
use roadstead_protocol::changes::EventCursor;
use roadstead_protocol::delivery::Attempt;
use roadstead_protocol::resource::{StoredRecord, is_stored_name};

/// Followed by a name.
const DEFINITION_KIND: u8 = b'd';
/// Followed by a name, a zero byte and a cursor.
const FAILURE_KIND: u8 = b'f';
/// Followed by a name. The value has the last attempts.
const ATTEMPTS_KIND: u8 = b'l';

pub fn table(name: &str) -> Table {
    if is_stored_name(name) { Table::Resources } else { Table::Webhooks }
}

pub fn key(name: &str) -> Vec<u8> {
    keys::count(DEFINITION_KIND, name.as_bytes())
}

/// The definitions whose names begin with a prefix, by the rest of their names.
pub fn list<T: serde::de::DeserializeOwned>(
    records: &dyn Records,
    prefix: &str,
) -> Result<Vec<(String, T)>, RecordsError> {
    scan_named(records, table(prefix), &key(prefix), usize::MAX)
}

/// The stored resources of all kinds.
pub fn all_stored(records: &dyn Records) -> Result<Vec<(String, StoredRecord)>, RecordsError> {
    scan_named(records, Table::Resources, &key(""), usize::MAX)
}

pub fn attempts_key(name: &str) -> Vec<u8> {
    keys::count(ATTEMPTS_KIND, name.as_bytes())
}

pub fn failures_prefix(name: &str) -> Vec<u8> {
    [&[FAILURE_KIND], name.as_bytes(), &[0]].concat()
}

pub fn cursor_key(cursor: EventCursor) -> Vec<u8> {
    [cursor.epoch.to_be_bytes().as_slice(), &cursor.position.to_be_bytes(), &cursor.number.to_be_bytes()].concat()
}

pub fn failure_key(name: &str, cursor: EventCursor) -> Vec<u8> {
    [failures_prefix(name), cursor_key(cursor)].concat()
}

pub fn has_failure(records: &dyn Records, name: &str, cursor: EventCursor) -> Result<bool, RecordsError> {
    exists(records, table(name), &failure_key(name, cursor))
}

/// The last attempts to deliver, newest first.
pub fn attempts(records: &dyn Records, name: &str) -> Result<Vec<Attempt>, RecordsError> {
    Ok(load(records, table(name), &attempts_key(name))?.unwrap_or_default())
}
