//! Memtables of the embedded database: the writes of a keyspace that are still in memory, before they go into sorted
//! tables.

use fjall::{AbstractTree, Keyspace};

/// The size at which a memtable is flushed, without a memory limit. Until then, its content is also in the journal.
pub const MAX_MEMTABLE_BYTES: u64 = if cfg!(test) { 1 << 20 } else { 16 << 20 };

/// The worker threads of a database, which flush memtables and compact tables. With more than one, the first spins
/// without doing anything while all others compact tables (fjall 3.1.13).
pub const DATABASE_WORKERS: usize = 1;

/// Rotates the memtables that are full, so that they are flushed. Must be called after each write.
///
/// fjall (3.1.13) does this itself, but may deadlock. Each write that finds a full memtable asks a worker to rotate it.
/// While the worker compacts a table, a thousand such requests fill its queue. Then the worker rotates one memtable and
/// waits for space in the queue to request the flush, but only the worker itself empties the queue. From then on
/// nothing is flushed, and memory and journal grow without limit.
pub fn rotate_full_memtables(keyspaces: [&Keyspace; 2]) -> Result<(), fjall::Error> {
    for keyspace in keyspaces {
        if keyspace.tree.active_memtable().size() >= roadstead_config::memory::budget(MAX_MEMTABLE_BYTES) {
            keyspace.rotate_memtable()?;
        }
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::time::{Duration, Instant};

    use fjall::{Database, KeyspaceCreateOptions};

    use super::*;

    /// Without [`rotate_full_memtables`], nearly all of the data is in memory at the end.
    #[test]
    fn writes_that_are_faster_than_compaction_do_not_stay_in_memory() {
        let directory = tempfile::tempdir().unwrap();
        let database = Database::builder(directory.path()).worker_threads(DATABASE_WORKERS).open().unwrap();
        let keyspace =
            |name| database.keyspace(name, || KeyspaceCreateOptions::default().max_memtable_size(MAX_MEMTABLE_BYTES));
        let (many, few) = (keyspace("many").unwrap(), keyspace("few").unwrap());
        for number in 0..40_000_u64 {
            let mut batch = database.batch();
            // The keys are spread out, as digests are, so that tables overlap.
            batch.insert(&many, number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes(), [0; 1000]);
            batch.commit().unwrap();
            rotate_full_memtables([&many, &few]).unwrap();
        }
        assert!(many.tree.active_memtable().size() < MAX_MEMTABLE_BYTES);
        let began = Instant::now();
        while many.sealed_memtable_count() > 0 {
            assert!(began.elapsed() < Duration::from_mins(1), "they are not flushed");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
