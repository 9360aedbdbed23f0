//! [`RecordCache`]: caches large records in decoded form, such as an account in a thousand groups, which is read for
//! every request of its user. An entry is used only if the record still has the same bytes, so it is never outdated.

use std::sync::Arc;

use serde::de::DeserializeOwned;

use crate::tables::{Records, RecordsError, Table, decode};
use roadstead_memory_cache::Cache;

/// Smaller records are decoded in a few microseconds.
const MIN_CACHED_RECORD_BYTES: usize = 256;
/// The size of all encoded records. Decoded, they take about five times as much.
const RECORD_CACHE_CAPACITY_BYTES: u64 = 8 << 20;

/// The bytes of a record, and what they mean.
pub(super) type Decoded<T> = (Arc<[u8]>, Arc<T>);

pub(super) struct RecordCache<T> {
    table: Table,
    records: Cache<String, Decoded<T>>,
}

impl<T: DeserializeOwned + Send + Sync + 'static> RecordCache<T> {
    pub fn new(table: Table) -> Self {
        let weigh = |(bytes, _): &Decoded<T>| bytes.len();
        Self { table, records: Cache::builder().max_capacity(RECORD_CACHE_CAPACITY_BYTES).weigher(weigh).build() }
    }

    pub fn load(&self, records: &dyn Records, key: &str) -> Result<Option<Arc<T>>, RecordsError> {
        let Some(bytes) = records.get(self.table, key.as_bytes())? else { return Ok(None) };
        if bytes.len() < MIN_CACHED_RECORD_BYTES {
            return Ok(Some(Arc::new(decode(self.table, &bytes)?)));
        }
        if let Some((_, record)) = self.records.get(key).filter(|(cached, _)| **cached == *bytes) {
            return Ok(Some(record));
        }
        let record = Arc::new(decode(self.table, &bytes)?);
        // A copy, because `bytes` may keep a whole block of the database in memory.
        self.records.insert(key.to_owned(), (Arc::from(&*bytes), Arc::clone(&record)));
        Ok(Some(record))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::tables::{Visit, encode};

    /// Has the same value under every key.
    struct OneRecord(Option<Bytes>);

    impl Records for OneRecord {
        fn get(&self, _: Table, _: &[u8]) -> Result<Option<Bytes>, RecordsError> {
            Ok(self.0.clone())
        }

        fn scan(&self, _: Table, _: &[u8], _: &[u8], _: bool, _: &mut Visit<'_>) -> Result<(), RecordsError> {
            Ok(())
        }
    }

    #[test]
    fn a_large_record_is_decoded_once_and_again_after_each_change() {
        let cache = RecordCache::<String>::new(Table::Accounts);
        let load = |text: Option<&String>| cache.load(&OneRecord(text.map(encode)), "bob").unwrap();
        let [old, new] = ["a", "b"].map(|letter| letter.repeat(MIN_CACHED_RECORD_BYTES));
        let first = load(Some(&old)).unwrap();
        assert!(Arc::ptr_eq(&first, &load(Some(&old)).unwrap()));
        assert_eq!(*load(Some(&new)).unwrap(), new);
        assert_eq!(*load(Some(&old)).unwrap(), old, "an older view of the state");
        assert_eq!(load(None), None);
    }
}
