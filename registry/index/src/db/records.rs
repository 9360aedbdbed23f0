//! Records: the tables as ordered keys and values, and a transaction on top of them.
//!
//! Queries read through [`Records`], which `store` implements for the database. Commands write through [`Transaction`].
//! Values are MessagePack with field names, so old records can still be read after a field was added.

mod memory;

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checksums::ChecksumChain;
pub use super::table::Table;
pub use memory::MemoryRecords;
use roadstead_protocol::command::Refusal;
use roadstead_types::time::Time;

/// A record cannot be read or decoded. The node must stop.
#[derive(Debug, thiserror::Error)]
pub enum RecordsError {
    #[error("could not read the state")]
    Read(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("could not decode a record of the table {table:?}: {reason}")]
    Damaged { table: Table, reason: String },
}

/// Visits one record of a scan and returns whether to go on.
pub type Visit<'v> = dyn FnMut(&[u8], &Bytes) -> ControlFlow<()> + 'v;

/// A consistent view of the tables.
pub trait Records {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, RecordsError>;

    /// Visits the records of `table` with `from <= key < to` in ascending or descending order of their keys, until `visit` breaks.
    /// An empty `to` means the end of the table.
    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        descending: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), RecordsError>;
}

/// Encodes a record.
pub fn encode<T: Serialize>(record: &T) -> Bytes {
    // Large enough for most records. The result is a copy without spare capacity, since it stays in a memtable.
    let mut buffer = Vec::with_capacity(512);
    // This cannot fail: records consist of maps with text keys, numbers, text and bytes, and writing to a Vec always succeeds.
    rmp_serde::encode::write_named(&mut buffer, record).map(|()| Bytes::copy_from_slice(&buffer)).unwrap_or_default()
}

/// Decodes a record of `table`.
pub fn decode<T: DeserializeOwned>(table: Table, bytes: &[u8]) -> Result<T, RecordsError> {
    rmp_serde::from_slice(bytes).map_err(|error| RecordsError::Damaged { table, reason: error.to_string() })
}

/// Reads and decodes one record.
pub fn load<T: DeserializeOwned>(records: &dyn Records, table: Table, key: &[u8]) -> Result<Option<T>, RecordsError> {
    records.get(table, key)?.map(|bytes| decode(table, &bytes)).transpose()
}

/// Whether there is a record.
pub fn exists(records: &dyn Records, table: Table, key: &[u8]) -> Result<bool, RecordsError> {
    Ok(records.get(table, key)?.is_some())
}

/// The first key after all keys that begin with `prefix`; empty when there is none.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            break;
        }
    }
    end
}

/// The records whose keys begin with `prefix`, at most `limit`, in order.
pub fn scan_prefix(
    records: &dyn Records,
    table: Table,
    prefix: &[u8],
    limit: usize,
) -> Result<Vec<(Vec<u8>, Bytes)>, RecordsError> {
    let mut found = Vec::new();
    if limit == 0 {
        return Ok(found);
    }
    records.scan(table, prefix, &prefix_end(prefix), false, &mut |key, value| {
        found.push((key.to_vec(), value.clone()));
        go_on_if(found.len() < limit)
    })?;
    Ok(found)
}

/// Whether any key begins with `prefix`.
pub fn has_prefix(records: &dyn Records, table: Table, prefix: &[u8]) -> Result<bool, RecordsError> {
    let mut any = false;
    records.scan(table, prefix, &prefix_end(prefix), false, &mut |_, _| {
        any = true;
        ControlFlow::Break(())
    })?;
    Ok(any)
}

/// The first keys of a range, at most `limit`, which must not be 0.
pub fn scan_keys(
    records: &dyn Records,
    table: Table,
    (from, to): (&[u8], &[u8]),
    limit: usize,
) -> Result<Vec<Vec<u8>>, RecordsError> {
    let mut found = Vec::new();
    records.scan(table, from, to, false, &mut |key, _| {
        found.push(key.to_vec());
        go_on_if(found.len() < limit)
    })?;
    Ok(found)
}

/// Like [`Records::scan`], with a visitor that can fail.
pub fn try_scan(
    records: &dyn Records,
    table: Table,
    (from, to): (&[u8], &[u8]),
    descending: bool,
    mut visit: impl FnMut(&[u8], &Bytes) -> Result<ControlFlow<()>, RecordsError>,
) -> Result<(), RecordsError> {
    let mut result = Ok(());
    records.scan(table, from, to, descending, &mut |key, value| {
        visit(key, value).unwrap_or_else(|error| {
            result = Err(error);
            ControlFlow::Break(())
        })
    })?;
    result
}

/// Like [`try_scan`], for the keys that begin with `prefix`. `visit` gets the rest of each key.
pub fn try_scan_prefix(
    records: &dyn Records,
    table: Table,
    prefix: &[u8],
    descending: bool,
    mut visit: impl FnMut(&[u8], &Bytes) -> Result<ControlFlow<()>, RecordsError>,
) -> Result<(), RecordsError> {
    try_scan(records, table, (prefix, &prefix_end(prefix)), descending, |key, value| visit(&key[prefix.len()..], value))
}

/// Goes on with a scan while a condition holds.
pub const fn go_on_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
}

/// Like [`scan_prefix`], with decoded values.
pub fn scan_prefix_decoded<T: DeserializeOwned>(
    records: &dyn Records,
    table: Table,
    prefix: &[u8],
    limit: usize,
) -> Result<Vec<(Vec<u8>, T)>, RecordsError> {
    let found = scan_prefix(records, table, prefix, limit)?;
    found.into_iter().map(|(key, value)| Ok((key, decode(table, &value)?))).collect()
}

/// Like [`scan_prefix_decoded`], with the name that follows the prefix in each key.
pub fn scan_named<T: DeserializeOwned>(
    records: &dyn Records,
    table: Table,
    prefix: &[u8],
    limit: usize,
) -> Result<Vec<(String, T)>, RecordsError> {
    let found = scan_prefix_decoded(records, table, prefix, limit)?;
    let name = |key: &[u8]| String::from_utf8_lossy(&key[prefix.len()..]).into_owned();
    Ok(found.into_iter().map(|(key, record)| (name(&key), record)).collect())
}

/// Lower bounds for the times of the oldest records in some tables, learned from earlier entries. With them, an entry scans for
/// expired records only when there may be some; these scans are a large part of its cost. This is a cache and not part of the state:
/// `None` is always correct.
#[derive(Clone, Copy, Debug, Default)]
pub struct OldestTimes {
    pub reply: Option<Time>,
    pub event: Option<Time>,
    pub audited: Option<Time>,
}

/// A record to remove.
#[derive(Clone, Debug)]
pub struct ExpiredRecord {
    pub key: Vec<u8>,
    /// The size of key and value.
    pub bytes: usize,
}

/// Finds expired records in a table that is ordered by time. Returns at most `limit`, and the time of the first record that stays.
/// Without such a record it returns `now`, because later records are not older.
pub fn expired_records<T: DeserializeOwned>(
    records: &dyn Records,
    (table, from): (Table, &[u8]),
    limit: usize,
    now: Time,
    is_old: impl Fn(Time) -> bool,
    time: impl Fn(&T) -> Time,
) -> Result<(Vec<ExpiredRecord>, Time), RecordsError> {
    let (mut old, mut stays) = (Vec::new(), now);
    try_scan(records, table, (from, &[]), false, |key, value| {
        let time = time(&decode(table, value)?);
        if is_old(time) && old.len() < limit {
            old.push(ExpiredRecord { key: key.to_vec(), bytes: key.len() + value.len() });
            return Ok(ControlFlow::Continue(()));
        }
        stays = time;
        Ok(ControlFlow::Break(()))
    })?;
    Ok((old, stays))
}

/// The table and the key of a record.
type RecordKey = (Table, Vec<u8>);

/// A record to write. `None` removes it.
pub type Change = (RecordKey, Option<Bytes>);

type TableChanges = BTreeMap<Arc<[u8]>, Option<Bytes>>;

/// The entry of `changes` for a record before the latest change.
enum PreviousChange {
    Untouched,
    Changed(Option<Bytes>),
}

/// Buffers changes on top of a view, to be written in one batch. Its own reads see them. [`Transaction::rollback`] undoes the changes
/// since the last [`Transaction::savepoint`], which are those of one entry.
pub struct Transaction<'a> {
    base: &'a dyn Records,
    /// The changes of each table. Keys are shared with `undo`.
    changes: BTreeMap<Table, TableChanges>,
    /// Records that `base` does not have. If they are removed again, nothing is written.
    new: Vec<(Table, Arc<[u8]>)>,
    /// The log position of the entry that is being applied.
    position: u64,
    /// The previous entries of `changes`, for each change since the savepoint.
    undo: Vec<(Table, Arc<[u8]>, PreviousChange)>,
    /// The checksum over all changes up to the savepoint.
    chain: ChecksumChain,
    /// The refusal of the entry that is being applied, whatever its command returns.
    entry_refusal: Option<Refusal>,
    /// The number and the bytes of the events that the entry has added.
    pub events_added: usize,
    pub event_bytes: u64,
    pub oldest: OldestTimes,
}

impl std::fmt::Debug for Transaction<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transaction").field("changes", &self.record_count()).finish_non_exhaustive()
    }
}

impl<'a> Transaction<'a> {
    pub fn new(base: &'a dyn Records) -> Self {
        Self::continue_from(base, ChecksumChain::default(), OldestTimes::default())
    }

    /// A transaction on top of a state with the checksum `chain` and the cached times `oldest`.
    pub fn continue_from(base: &'a dyn Records, chain: ChecksumChain, oldest: OldestTimes) -> Self {
        Self {
            base,
            changes: BTreeMap::new(),
            new: Vec::new(),
            position: 0,
            undo: Vec::new(),
            chain,
            entry_refusal: None,
            events_added: 0,
            event_bytes: 0,
            oldest,
        }
    }

    /// Makes [`crate::state::apply`] refuse the entry, whatever its command returns. The first refusal wins, and is returned.
    pub fn refuse_entry(&mut self, refusal: Refusal) -> &mut Refusal {
        self.entry_refusal.get_or_insert(refusal)
    }

    /// Takes the refusal that [`Self::refuse_entry`] set.
    pub fn take_refusal(&mut self) -> Option<Refusal> {
        self.entry_refusal.take()
    }

    /// Starts the entry at this log position; the following changes belong to it.
    pub fn begin_entry(&mut self, position: u64) {
        self.position = position;
    }

    /// The log position of the entry that is being applied.
    pub fn position(&self) -> u64 {
        self.position
    }

    pub fn put(&mut self, table: Table, key: &[u8], value: Bytes) {
        self.change(table, key, Some(value));
    }

    /// Puts a record whose key has never existed. If a later entry of the batch removes it, the database gets no tombstone.
    pub fn put_new(&mut self, table: Table, key: &[u8], value: Bytes) {
        debug_assert!(matches!(self.base.get(table, key), Ok(None) | Err(_)), "{table:?} has the key {key:?}");
        self.put(table, key, value);
        self.new.extend(self.undo.last().map(|(table, key, _)| (*table, Arc::clone(key))));
    }

    /// Encodes and puts a record.
    pub fn save<T: Serialize>(&mut self, table: Table, key: &[u8], record: &T) {
        self.put(table, key, encode(record));
    }

    /// Saves a record, or removes it for `None`.
    pub fn save_or_remove<T: Serialize>(&mut self, table: Table, key: &[u8], record: Option<&T>) {
        self.change(table, key, record.map(encode));
    }

    /// Adds `delta` to a counter and returns the new value. At zero, the record is removed.
    pub fn add_to_counter(&mut self, table: Table, key: &[u8], delta: i64) -> Result<u64, RecordsError> {
        let after = load::<u64>(self, table, key)?.unwrap_or_default().saturating_add_signed(delta);
        self.save_or_remove(table, key, (after > 0).then_some(&after));
        Ok(after)
    }

    /// Removes the first records whose keys begin with `prefix`, at most `limit`. Returns their number.
    pub fn remove_prefix(&mut self, table: Table, prefix: &[u8], limit: usize) -> Result<usize, RecordsError> {
        let found = scan_prefix(self, table, prefix, limit)?;
        for (key, _) in &found {
            self.remove(table, key);
        }
        Ok(found.len())
    }

    /// Removes a record, and writes nothing if there is none.
    pub fn remove_existing(&mut self, table: Table, key: &[u8]) -> Result<(), RecordsError> {
        if exists(self, table, key)? {
            self.remove(table, key);
        }
        Ok(())
    }

    pub fn remove(&mut self, table: Table, key: &[u8]) {
        self.change(table, key, None);
    }

    fn change(&mut self, table: Table, key: &[u8], value: Option<Bytes>) {
        let key: Arc<[u8]> = key.into();
        let before = self.changes.entry(table).or_default().insert(Arc::clone(&key), value);
        self.undo.push((table, key, before.map_or(PreviousChange::Untouched, PreviousChange::Changed)));
    }

    /// The number of changes since the last savepoint.
    pub fn changes_since_savepoint(&self) -> usize {
        self.undo.len()
    }

    /// The records of some tables that were put or removed since the last savepoint.
    pub fn changed_keys(&self, tables: &[Table]) -> BTreeSet<(Table, Arc<[u8]>)> {
        let changed = self.undo.iter().filter(|(table, ..)| tables.contains(table));
        changed.map(|(table, key, _)| (*table, Arc::clone(key))).collect()
    }

    /// The number of records to write.
    pub fn record_count(&self) -> usize {
        self.changes.values().map(BTreeMap::len).sum()
    }

    /// Makes the changes so far final: a rollback no longer undoes them.
    pub fn savepoint(&mut self) {
        let changed = self.undo.iter().map(|(table, key, _)| {
            let value = self.changes.get(table).and_then(|changes| changes.get(key)?.as_ref());
            (*table, &**key, value)
        });
        self.chain.add_records(changed);
        self.undo.clear();
    }

    /// Ends the entry at log position `position` with a savepoint. Returns the checksum of the state.
    pub fn end_entry(&mut self, position: u64) -> ChecksumChain {
        self.savepoint();
        self.chain.end_entry(position);
        self.chain
    }

    /// Restarts the checksum from `chain`.
    pub fn restart_checksum(&mut self, chain: ChecksumChain) {
        self.chain = chain;
    }

    /// Undoes every change since the last savepoint.
    pub fn rollback(&mut self) {
        (self.events_added, self.event_bytes) = (0, 0);
        while let Some((table, key, before)) = self.undo.pop() {
            let changes = self.changes.entry(table).or_default();
            match before {
                PreviousChange::Changed(value) => changes.insert(key, value),
                PreviousChange::Untouched => changes.remove(&key),
            };
        }
    }

    /// All changes, in the order of their keys.
    pub fn into_changes(mut self) -> impl Iterator<Item = Change> {
        for (table, key) in self.new {
            if let Some(changes) = self.changes.get_mut(&table)
                && changes.get(&key) == Some(&None)
            {
                changes.remove(&key);
            }
        }
        let of_table = |(table, changes): (Table, TableChanges)| {
            changes.into_iter().map(move |(key, value)| {
                // The store puts the byte of the table in front.
                let mut owned = Vec::with_capacity(key.len() + 1);
                owned.extend_from_slice(&key);
                ((table, owned), value)
            })
        };
        self.changes.into_iter().flat_map(of_table)
    }
}

impl Records for Transaction<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, RecordsError> {
        match self.changes.get(&table).and_then(|changes| changes.get(key)) {
            Some(changed) => Ok(changed.clone()),
            None => self.base.get(table, key),
        }
    }

    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        descending: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), RecordsError> {
        if !to.is_empty() && to <= from {
            return Ok(());
        }
        let upper = if to.is_empty() { Bound::Unbounded } else { Bound::Excluded(to) };
        let Some(changes) = self.changes.get(&table) else {
            return self.base.scan(table, from, to, descending, visit);
        };
        let range = changes.range::<[u8], _>((Bound::Included(from), upper));
        if descending {
            merge(self.base, table, from, to, true, range.rev().peekable(), visit)
        } else {
            merge(self.base, table, from, to, false, range.peekable(), visit)
        }
    }
}

/// Visits the changes and the records of `base` as one ordered sequence. A change replaces the record of `base` with the same key.
fn merge<'c>(
    base: &dyn Records,
    table: Table,
    from: &[u8],
    to: &[u8],
    descending: bool,
    mut changes: Peekable<impl Iterator<Item = (&'c Arc<[u8]>, &'c Option<Bytes>)>>,
    visit: &mut Visit<'_>,
) -> Result<(), RecordsError> {
    let comes_first = |ours: &[u8], base: &[u8]| if descending { ours > base } else { ours < base };
    let mut stopped = false;
    base.scan(table, from, to, descending, &mut |key, value| {
        while let Some((ours, change)) = changes.next_if(|(ours, _)| comes_first(ours, key)) {
            if let Some(value) = change
                && visit(ours, value).is_break()
            {
                stopped = true;
                return ControlFlow::Break(());
            }
        }
        let flow = match changes.next_if(|(ours, _)| ***ours == *key) {
            Some((_, Some(value))) => visit(key, value),
            Some((_, None)) => ControlFlow::Continue(()),
            None => visit(key, value),
        };
        stopped = flow.is_break();
        flow
    })?;
    if !stopped {
        for (key, change) in changes {
            if let Some(value) = change
                && visit(key, value).is_break()
            {
                break;
            }
        }
    }
    Ok(())
}
