//! A view that has read some ranges of keys in advance. A seek in the database costs as much as ten or more steps of a scan, so this
//! is faster for a query that looks up many keys of a small range.

use bytes::Bytes;

use super::{MemoryRecords, Records, RecordsError, Table, Visit, prefix_end, scan_prefix};

/// How many records a range may have for each expected lookup.
pub const RECORDS_PER_LOOKUP: usize = 4;

pub struct ReadAhead<'r> {
    base: &'r dyn Records,
    /// The prefixes of which `records` has all keys.
    prefixes: Vec<(Table, &'r [u8])>,
    records: MemoryRecords,
}

impl<'r> ReadAhead<'r> {
    /// Reads the keys with each prefix, unless there are too many for so many `lookups`.
    pub fn new(base: &'r dyn Records, prefixes: &[(Table, &'r [u8])], lookups: usize) -> Result<Self, RecordsError> {
        let mut view = Self { base, prefixes: Vec::new(), records: MemoryRecords::default() };
        let limit = lookups * RECORDS_PER_LOOKUP;
        for &(table, prefix) in prefixes {
            let found = scan_prefix(base, table, prefix, limit)?;
            if found.len() < limit {
                view.records.write(found.into_iter().map(|(key, value)| ((table, key), Some(value))));
                view.prefixes.push((table, prefix));
            }
        }
        Ok(view)
    }

    fn prefix_of(&self, table: Table, key: &[u8]) -> Option<&[u8]> {
        let found = self.prefixes.iter().find(|(known, prefix)| *known == table && key.starts_with(prefix));
        found.map(|(_, prefix)| *prefix)
    }
}

impl Records for ReadAhead<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, RecordsError> {
        if self.prefix_of(table, key).is_some() { self.records.get(table, key) } else { self.base.get(table, key) }
    }

    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        descending: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), RecordsError> {
        let is_inside =
            self.prefix_of(table, from).is_some_and(|prefix| to.starts_with(prefix) || to == prefix_end(prefix));
        let records = if is_inside { &self.records } else { self.base };
        records.scan(table, from, to, descending, visit)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::ops::ControlFlow;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        vec(prop_oneof![Just(0), Just(1), Just(u8::MAX)], 0..4)
    }

    fn scan(records: &dyn Records, table: Table, (from, to, descending): &(Vec<u8>, Vec<u8>, bool)) -> Vec<Vec<u8>> {
        let mut found = Vec::new();
        let mut visit = |key: &[u8], _: &Bytes| {
            found.push(key.to_vec());
            ControlFlow::Continue(())
        };
        records.scan(table, from, to, *descending, &mut visit).unwrap();
        found
    }

    proptest! {
        #[test]
        fn reading_ahead_changes_no_answer(
            stored in vec(key(), 0..30),
            prefix in key(),
            lookups in 0..5_usize,
            ranges in vec((key(), key(), any::<bool>()), 50),
        ) {
            let mut base = MemoryRecords::default();
            for table in [Table::Tags, Table::Pulls] {
                base.write(stored.iter().map(|key| ((table, key.clone()), Some(Bytes::from(key.clone())))));
            }
            let view = ReadAhead::new(&base, &[(Table::Tags, &prefix)], lookups).unwrap();
            for table in [Table::Tags, Table::Pulls] {
                for range in &ranges {
                    prop_assert_eq!(view.get(table, &range.0).unwrap(), base.get(table, &range.0).unwrap());
                    prop_assert_eq!(scan(&view, table, range), scan(&base, table, range));
                }
            }
        }
    }
}
