//! Stores the tables in a fjall database, `state-<n>/` on the volume of the index.
//!
//! Only `raft::state_machine` writes here: one batch for many entries, without fsync. Durability comes from the log,
//! which is compacted only up to the position that [`StateStore::sync`] has made durable. Each batch also holds the
//! applied position, so a restart replays exactly the missing entries.

mod view;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use bytes::Bytes;
use fjall::config::{PartitioningPolicy, PinningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode, Readable, Snapshot};

use super::journal_repair::{self, JournalError, LaterBatches};
use super::memtable;
use crate::fail_points;
#[cfg(feature = "mutants")]
use crate::mutants;

use super::empty_ranges::EmptyRanges;
use crate::state::tables::{Change, OldestTimes, Table};
pub use view::StateView;

/// The key of the applied log position and the membership, in each keyspace; it belongs to no table.
const APPLIED_KEY: &[u8] = &[0];

/// The size of fjall's block cache.
const STATE_CACHE_BYTES: u64 = 32 << 20;
/// The smallest size that fjall accepts: after a crash, the next start reads all of it again, and the journal that was being written.
const STATE_JOURNAL_BYTES: u64 = 64 << 20;

/// An open state database. Clones share it.
#[derive(Clone)]
pub struct StateStore(Arc<OpenState>);

struct OpenState {
    database: Database,
    records: Keyspace,
    /// The bytes of manifests. These values are large, so they have a keyspace of their own that compaction does not rewrite.
    bytes: Keyspace,
    present: ArcSwap<CurrentState>,
    empty_ranges: Mutex<EmptyRanges>,
    /// The last field, so that the database is closed before its directory is removed.
    location: StateDirectory,
}

/// The state after the last complete write. All readers use it until the next write is complete.
///
/// Only the writer opens fjall snapshots, after each write. A snapshot that is opened during a write may contain a part of the batch:
/// in fjall 3.1.13, an SST that is finished meanwhile makes all started writes visible.
struct CurrentState {
    snapshot: Snapshot,
    /// The version of [`EmptyRanges`].
    version: u64,
    // Each entry and most queries read these, so they are kept in memory.
    applied: Option<Bytes>,
    /// The records for which [`is_in_memory`] holds. Each write copies them.
    settings: Settings,
    oldest: OldestTimes,
}

type Settings = BTreeMap<Bytes, Bytes>;

/// Whether a record is one of the few settings with a fixed key. A key with a `/` belongs to one of any number of objects, such as the
/// author of a robot. If those were in memory too, each write would cost more with each object.
fn is_in_memory(table: Table, key: &[u8]) -> bool {
    table == Table::Settings && !key.contains(&b'/')
}

impl CurrentState {
    /// Reads the present state. No write may be in progress.
    fn read(database: &Database, records: &Keyspace) -> Result<Self, fjall::Error> {
        let snapshot = database.snapshot();
        let applied = snapshot.get(records, APPLIED_KEY)?.map(Bytes::from);
        let mut settings = Settings::new();
        for record in snapshot.prefix(records, [Table::Settings as u8]) {
            let (key, value) = record.into_inner()?;
            if is_in_memory(Table::Settings, &key[1..]) {
                settings.insert(Bytes::copy_from_slice(&key[1..]), Bytes::from(value));
            }
        }
        Ok(Self { applied, settings, oldest: OldestTimes::default(), version: 0, snapshot })
    }
}

/// The directory of the database. After [`StateStore::retire`], dropping the last reader removes it.
struct StateDirectory {
    directory: PathBuf,
    is_retired: AtomicBool,
}

impl Drop for StateDirectory {
    fn drop(&mut self) {
        if *self.is_retired.get_mut()
            && let Err(error) = fs::remove_dir_all(&self.directory)
        {
            tracing::warn!(directory = %self.directory.display(), %error, "could not remove a replaced state; the next start removes it");
        }
    }
}

impl std::fmt::Debug for StateStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateStore").field("directory", &self.0.location.directory).finish_non_exhaustive()
    }
}

/// Why the state database could not be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("could not open the state in {directory}")]
    Open {
        directory: PathBuf,
        #[source]
        source: fjall::Error,
    },
    #[error("could not prepare the state in {directory}")]
    Prepare {
        directory: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(
        "the state cannot be used: restore this node from a backup, or remove its volume and let it join as a new node"
    )]
    Journal(#[source] JournalError),
    #[error("could not read the state")]
    Read(#[source] fjall::Error),
    #[error(
        "the state in {directory} is damaged: its records and its manifests are at different log positions; restore this \
         node from a backup, or remove its volume and let it join as a new node"
    )]
    PositionMismatch { directory: PathBuf },
    #[error("could not write to the state")]
    Write(#[source] fjall::Error),
    #[error("could not make the state durable")]
    Sync(#[source] fjall::Error),
}

impl StateStore {
    /// Opens the database in `directory`, or creates it. Truncates a write that a crash left incomplete; the log still has the entries.
    pub fn open(directory: &Path) -> Result<Self, StoreError> {
        journal_repair::remove_interrupted_creation(directory)
            .map_err(|source| StoreError::Prepare { directory: directory.to_owned(), source })?;
        if let Some(cut) = journal_repair::repair(directory, LaterBatches::Cut).map_err(StoreError::Journal)? {
            tracing::warn!(
                file = %cut.file.display(),
                at = cut.at,
                "truncated the state at an incomplete or damaged write; the log has the missing entries"
            );
        }

        let open = || {
            let database = Database::builder(directory)
                .cache_size(roadstead_config::memory::budget(STATE_CACHE_BYTES))
                .worker_threads(memtable::DATABASE_WORKERS)
                .max_journaling_size(STATE_JOURNAL_BYTES);
            // Otherwise the state would still have the entries that this mutant loses from the log.
            #[cfg(feature = "mutants")]
            let database = database.manual_journal_persist(mutants::is_active(mutants::Mutant::AckBeforeFsync));
            let database = database.open()?;

            // Filters and indexes of the upper levels stay in memory unpartitioned: each read uses them, and these levels have a bounded
            // size. Those of the lower levels grow with the state, so they are partitioned and a read loads one page of each.
            let options = || {
                KeyspaceCreateOptions::default()
                    .max_memtable_size(memtable::MAX_MEMTABLE_BYTES)
                    .filter_block_partitioning_policy(PartitioningPolicy::new([false, false, false, true]))
                    .index_block_partitioning_policy(PartitioningPolicy::new([false, false, true]))
                    .filter_block_pinning_policy(PinningPolicy::all(true))
                    .index_block_pinning_policy(PinningPolicy::all(true))
            };
            let large = || options().with_kv_separation(Some(KvSeparationOptions::default()));
            let records = database.keyspace("records", options)?;
            let bytes = database.keyspace("bytes", large)?;

            let location = StateDirectory { directory: directory.to_owned(), is_retired: AtomicBool::new(false) };
            let present = ArcSwap::from_pointee(CurrentState::read(&database, &records)?);
            let empty_ranges = Mutex::default();
            Ok(Self(Arc::new(OpenState { database, records, bytes, present, empty_ranges, location })))
        };
        let store: Self = open().map_err(|source| StoreError::Open { directory: directory.to_owned(), source })?;

        let applied_in = |keyspace: &Keyspace| keyspace.get(APPLIED_KEY).map_err(StoreError::Read);
        if applied_in(&store.0.records)? != applied_in(&store.0.bytes)? {
            return Err(StoreError::PositionMismatch { directory: directory.to_owned() });
        }
        Ok(store)
    }

    pub fn directory(&self) -> &Path {
        &self.0.location.directory
    }

    /// Removes the directory as soon as the last reader is done; another state has replaced this one.
    pub fn retire(&self) {
        self.0.location.is_retired.store(true, Ordering::Relaxed);
    }

    /// Revokes [`Self::retire`].
    pub fn cancel_retire(&self) {
        self.0.location.is_retired.store(false, Ordering::Relaxed);
    }

    fn keyspace(&self, table: Table) -> &Keyspace {
        if table == Table::ManifestBytes { &self.0.bytes } else { &self.0.records }
    }

    /// Writes changes and the applied position in one atomic batch. `oldest` is cached for the readers of the new state. There must be
    /// only one writer.
    pub fn write(
        &self,
        changes: impl IntoIterator<Item = Change>,
        applied: &[u8],
        oldest: OldestTimes,
    ) -> Result<(), StoreError> {
        fail_points::fail_disk("index::state::write_fails").map_err(StoreError::Write)?;
        self.put(changes, Some(applied), oldest)
    }

    /// Writes records of a snapshot that is still incomplete, and so has no applied position yet.
    pub fn write_incomplete(&self, changes: impl IntoIterator<Item = Change>) -> Result<(), StoreError> {
        self.put(changes, None, OldestTimes::default())
    }

    fn put(
        &self,
        changes: impl IntoIterator<Item = Change>,
        applied: Option<&[u8]>,
        oldest: OldestTimes,
    ) -> Result<(), StoreError> {
        let mut settings = self.0.present.load().settings.clone();
        let mut batch = self.0.database.batch();
        let mut written = Vec::new();

        for ((table, mut key), value) in changes {
            match &value {
                _ if !is_in_memory(table, &key) => {}
                Some(value) => drop(settings.insert(Bytes::copy_from_slice(&key), value.clone())),
                None => drop(settings.remove(key.as_slice())),
            }

            let keyspace = self.keyspace(table);
            key.insert(0, table as u8);
            match value {
                Some(value) => {
                    batch.insert(keyspace, key.as_slice(), value);
                    written.push(key);
                }
                None => batch.remove(keyspace, key),
            }
        }

        if let Some(applied) = applied {
            // In both keyspaces, so that opening can check that they are at the same position.
            batch.insert(&self.0.records, APPLIED_KEY, applied);
            batch.insert(&self.0.bytes, APPLIED_KEY, applied);
        }
        batch.commit().map_err(StoreError::Write)?;

        let applied = applied.map(Bytes::copy_from_slice);
        let version = self.empty_ranges().write(written);
        let snapshot = self.0.database.snapshot();
        self.0.present.store(Arc::new(CurrentState { snapshot, version, applied, settings, oldest }));

        memtable::rotate_full_memtables([&self.0.records, &self.0.bytes]).map_err(StoreError::Write)
    }

    fn empty_ranges(&self) -> MutexGuard<'_, EmptyRanges> {
        self.0.empty_ranges.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The applied position as given to the last [`StateStore::write`]; `None` for a new state.
    pub fn applied(&self) -> Option<Bytes> {
        self.view().applied()
    }

    /// Makes everything written so far durable.
    pub fn sync(&self) -> Result<(), StoreError> {
        fail_points::fail_disk("index::state::sync_fails").map_err(StoreError::Sync)?;
        self.0.database.persist(PersistMode::SyncAll).map_err(StoreError::Sync)
    }

    /// A consistent view of the current state. It does not block the writer.
    pub fn view(&self) -> StateView {
        StateView { store: self.clone(), current: self.0.present.load_full() }
    }

    /// The approximate size on disk, in bytes.
    pub fn disk_space(&self) -> u64 {
        self.0.database.disk_space().unwrap_or_default()
    }
}

fn database_key(table: Table, key: &[u8]) -> Vec<u8> {
    let mut prefixed = Vec::with_capacity(1 + key.len());
    prefixed.push(table as u8);
    prefixed.extend_from_slice(key);
    prefixed
}
