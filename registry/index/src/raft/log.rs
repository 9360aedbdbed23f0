//! The Raft log on disk: entries, vote and commit position, in a fjall database of their own.
//!
//! One thread writes, with group commit: everything appended during one fsync goes into the next batch and the next
//! fsync. Entries can be read from memory at once, and are acknowledged when they are durable. After a failed fsync the
//! content of the disk is unknown, so an error ends the process and nothing is retried.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use openraft::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::Instant;

use super::frame::{self, FrameError};
use super::log_cache::{DurableProgress, LogCache};
use super::log_writer::{LogJob, LogWriter};
use super::quarantine::{Halt, QuarantineReason};
use super::types::{StoredEntry, StoredVote, Types, log_id, position_of};
use crate::db::journal_repair::{self, JournalError, LaterBatches};
use crate::db::memtable;
use crate::metrics::IndexMetrics;
use roadstead_protocol::feature_level::UnsupportedLevel;
use roadstead_protocol::rpc::disk::DiskReport;
use roadstead_protocol::rpc::volume_progress::Position;

pub const VOTE_KEY: &[u8] = b"vote";
pub const COMMITTED_KEY: &[u8] = b"committed";
pub const PURGED_KEY: &[u8] = b"purged";

/// Maximum size of the journal, which holds entries until they are written to sorted tables.
const LOG_JOURNAL_MAX_BYTES: u64 = 64 << 20;

/// Maximum bytes of entries in one append message. A larger entry is sent alone.
const APPEND_MESSAGE_BYTES: usize = 8 << 20;

/// Why the log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("could not open the log in {directory}")]
    Open {
        directory: PathBuf,
        #[source]
        source: fjall::Error,
    },
    #[error("could not read the log")]
    Read(#[source] fjall::Error),
    #[error("could not prepare the log in {directory}")]
    Prepare {
        directory: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "the log cannot be used: {0}; do not start this node again: restore it from a backup, or remove its volume and let \
         it join as a new node"
    )]
    Journal(JournalError),
    #[error("could not read entry {index} of the log: {newer}")]
    Newer { index: u64, newer: UnsupportedLevel },
    #[error("could not start the thread that writes the log")]
    Thread(#[source] io::Error),
    #[error(
        "the log is damaged at entry {index}: {reason}; do not start this node again: restore it from a backup, or remove \
         its volume and let it join as a new node"
    )]
    Damaged { index: u64, reason: String },
}

/// The log store. Clones share one log.
#[derive(Clone, Debug)]
pub struct Log {
    shared: Arc<SharedLog>,
}

/// State shared by readers and the writer thread.
pub struct SharedLog {
    pub database: Database,
    pub entries: Keyspace,
    pub meta: Keyspace,
    pub recent: Mutex<LogCache>,
    /// What is durable.
    pub durable: watch::Sender<DurableProgress>,
    halt: Halt,
    writer: LogWriter,
}

impl Debug for SharedLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Log").finish_non_exhaustive()
    }
}

impl Log {
    /// Opens the log and checks the entries after `applied`, which will be replayed onto the state.
    ///
    /// # Errors
    /// [`LogError::Journal`] and [`LogError::Damaged`] if an entry is not what was written: the node must be rebuilt.
    /// An append that a crash interrupted was never acknowledged. It is truncated with a warning, and is no error.
    pub fn open(directory: &Path, applied: u64, metrics: &IndexMetrics) -> Result<Self, LogError> {
        journal_repair::remove_interrupted_creation(directory)
            .map_err(|source| LogError::Prepare { directory: directory.to_owned(), source })?;
        if let Some(cut) = journal_repair::repair(directory, LaterBatches::Refuse).map_err(LogError::Journal)? {
            tracing::warn!(file = %cut.file.display(), at = cut.at, "truncated an append that a crash interrupted");
        }

        let open = || {
            let database = Database::builder(directory)
                .cache_size(4 << 20)
                .worker_threads(memtable::DATABASE_WORKERS)
                .max_journaling_size(LOG_JOURNAL_MAX_BYTES)
                .open()?;
            let options = || KeyspaceCreateOptions::default().max_memtable_size(memtable::MAX_MEMTABLE_BYTES);
            let entries = database.keyspace("entries", options)?;
            let meta = database.keyspace("meta", options)?;
            Ok((database, entries, meta))
        };
        let (database, entries, meta) =
            open().map_err(|source| LogError::Open { directory: directory.to_owned(), source })?;

        let mut recent = LogCache::default();
        if let Some((position, sum)) = check(&entries, applied)? {
            recent.last = Some(log_id(position));
            recent.last_sum = sum;
        }

        let volume = directory.parent().unwrap_or(directory);
        let writer =
            LogWriter::start(database.clone(), entries.clone(), meta.clone(), metrics.clone(), volume.to_owned())
                .map_err(LogError::Thread)?;
        let halt = Halt::new(volume);

        let vote = meta.get(VOTE_KEY).map_err(LogError::Read)?;
        let vote: Option<StoredVote> = vote.and_then(|bytes| rmp_serde::from_slice(&bytes).ok());
        let end = recent.last.as_ref().map(position_of);
        let durable = watch::Sender::new(DurableProgress { end, term: vote.map_or(0, |vote| vote.term) });

        let recent = Mutex::new(recent);
        let shared = Arc::new(SharedLog { database, entries, meta, recent, durable, halt, writer });
        shared.writer.attach(&shared);
        Ok(Self { shared })
    }

    /// Stops this node when it must not continue.
    pub fn halt(&self) -> &Halt {
        &self.shared.halt
    }

    /// Follows the durable end of the log. Later entries may be lost in a crash.
    pub fn durable(&self) -> watch::Receiver<DurableProgress> {
        self.shared.durable.subscribe()
    }

    fn recent(&self) -> MutexGuard<'_, LogCache> {
        // No holder of this lock can panic in the middle of a change.
        self.shared.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn meta<T: DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>, io::Error> {
        let value = self.shared.meta.get(key).map_err(io::Error::other)?;
        value.map(|bytes| rmp_serde::from_slice(&bytes).map_err(io::Error::other)).transpose()
    }

    /// Sends a job to the writer thread and waits until it is done.
    async fn write(&self, job: impl FnOnce(tokio::sync::oneshot::Sender<()>) -> LogJob) -> Result<(), io::Error> {
        let (done, wait) = tokio::sync::oneshot::channel();
        self.shared.writer.send(job(done))?;
        wait.await.map_err(|_| io::Error::other("the thread that writes the log has ended"))
    }

    /// The position up to which the log was purged.
    pub fn purged(&self) -> Result<Option<Position>, io::Error> {
        self.meta(PURGED_KEY)
    }

    /// The stored vote.
    pub fn vote(&self) -> Result<Option<StoredVote>, io::Error> {
        self.meta(VOTE_KEY)
    }

    /// Stops the writer thread. Everything that was acknowledged is durable.
    pub async fn close(&self) -> Result<(), io::Error> {
        self.write(|done| LogJob::End { done }).await
    }

    /// The last entry of the log.
    pub fn last(&self) -> Option<Position> {
        self.recent().last.as_ref().map(position_of)
    }

    /// How long writes take.
    pub fn disk_report(&self) -> DiskReport {
        self.shared.writer.speed().report(Instant::now())
    }

    /// Measures an idle disk whose last writes were slow.
    pub fn test_doubtful_disk(&self) {
        if self.shared.writer.speed().needs_test_write(Instant::now()) {
            let _ = self.shared.writer.send(LogJob::TestWrite); // the log may be closed
        }
    }

    /// Approximate bytes on disk.
    pub fn disk_space(&self) -> u64 {
        self.shared.database.disk_space().unwrap_or_default()
    }

    /// The part of a range that the log may contain.
    fn bounds(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let first = match range.start_bound() {
            Bound::Included(first) => *first,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = self.recent().last.as_ref().map_or(0, |id| id.index + 1);
        let end = match range.end_bound() {
            Bound::Included(last) => end.min(last + 1),
            Bound::Excluded(past) => end.min(*past),
            Bound::Unbounded => end,
        };
        first..end
    }

    /// The entries of a range, without purged ones at its start.
    fn entries(&self, range: Range<u64>) -> Result<Vec<EntryOf<Types>>, io::Error> {
        let mut entries = Vec::new();
        for index in range {
            let recent = self.recent().entries.get(&index).map(|(entry, _)| entry.clone());
            match recent.map_or_else(|| self.read(index), |entry| Ok(Some(entry)))? {
                Some(entry) => entries.push(entry),
                None if entries.is_empty() => {}
                None => return Err(io::Error::other(format!("entry {index} is missing from the log"))),
            }
        }
        Ok(entries)
    }

    /// The first entries of a range, about `bytes` of them; `None` if the first one was purged.
    pub fn read_entries(&self, range: Range<u64>, bytes: usize) -> Result<Option<Vec<StoredEntry>>, io::Error> {
        let mut entries = Vec::new();
        let mut total_bytes = 0;

        for index in self.bounds(&range) {
            let recent = self.recent().entries.get(&index).map(|(entry, length)| (StoredEntry::from(entry), *length));
            let entry = match recent {
                Some(recent) => Some(recent),
                None => self.frame(index)?,
            };
            match entry {
                Some((entry, length)) => {
                    entries.push(entry);
                    total_bytes += length;
                }
                None if entries.is_empty() => return Ok(None),
                None => return Err(io::Error::other(format!("entry {index} is missing from the log"))),
            }

            if total_bytes >= bytes {
                break;
            }
        }

        Ok(Some(entries))
    }

    fn read(&self, index: u64) -> Result<Option<EntryOf<Types>>, io::Error> {
        Ok(self.frame(index)?.map(|(entry, _)| entry.into()))
    }

    /// Reads an entry from the disk, with its encoded length. A damaged entry stops this node, since every further read
    /// would find the same damage.
    fn frame(&self, index: u64) -> Result<Option<(StoredEntry, usize)>, io::Error> {
        let halt = self.halt();
        let read = self.shared.entries.get(index.to_be_bytes());
        let Some(bytes) = read.inspect_err(|error| halt.database(error)).map_err(io::Error::other)? else {
            return Ok(None);
        };
        let frame = frame::decode_frame(&bytes).inspect_err(|error| match error {
            FrameError::Newer(newer) => halt.newer(*newer),
            error => halt.quarantine(QuarantineReason::Damaged, format!("entry {index} of the log: {error}")),
        });
        Ok(Some((frame.map_err(io::Error::other)?.entry, bytes.len())))
    }
}

/// Checks the entries after `applied`: every frame is whole, there is no gap, and each names its predecessor. Older
/// entries are checked when they are read. Returns the last entry.
fn check(entries: &Keyspace, applied: u64) -> Result<Option<(Position, u32)>, LogError> {
    let mut last: Option<(Position, u32)> = None;
    let begin = match entries.last_key_value() {
        Some(guard) => applied.min(index_of(&guard.key().map_err(LogError::Read)?)),
        None => return Ok(None),
    };

    for guard in entries.range(begin.to_be_bytes()..) {
        let (key, value) = guard.into_inner().map_err(LogError::Read)?;
        let index = index_of(&key);
        let damaged = |reason: &str| LogError::Damaged { index, reason: reason.to_owned() };
        let frame = frame::decode_frame(&value).map_err(|error| match error {
            FrameError::Newer(newer) => LogError::Newer { index, newer },
            error => damaged(&error.to_string()),
        })?;

        if frame.entry.position.index != index {
            return Err(damaged("the entry has the wrong index"));
        }
        if let Some((before, sum)) = last {
            if before.index + 1 != index {
                return Err(damaged("the previous entry is missing"));
            }
            if frame.before != sum {
                return Err(damaged("the previous entry is not the one that it was written after"));
            }
        }

        last = Some((frame.entry.position, frame.sum));
    }

    Ok(last)
}

fn index_of(key: &[u8]) -> u64 {
    key.try_into().map_or(0, u64::from_be_bytes)
}

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, io::Error> {
    rmp_serde::to_vec_named(value).map_err(io::Error::other)
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<EntryOf<Types>>, io::Error> {
        self.entries(self.bounds(&range))
    }

    /// At most as many entries as fit into one message: an entry may be as large as a manifest.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<EntryOf<Types>>, io::Error> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in start..end {
            let entry = self.entries(index..index + 1)?;
            bytes += entry.iter().map(entry_bytes).sum::<usize>();
            if bytes > APPEND_MESSAGE_BYTES && !entries.is_empty() {
                break;
            }
            entries.extend(entry);
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>, io::Error> {
        Ok(self.meta::<StoredVote>(VOTE_KEY)?.map(Into::into))
    }
}

fn entry_bytes(entry: &EntryOf<Types>) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.command.traits().bytes,
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let purged: Option<LogIdOf<Types>> = self.meta::<Position>(PURGED_KEY)?.map(log_id);
        let last = self.recent().last.or(purged);
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<(), io::Error> {
        let vote = StoredVote::from(vote);
        let term = vote.term;
        let value = encode(&vote)?;
        self.write(|done| LogJob::Vote { vote: value, done }).await?;
        self.shared.durable.send_modify(|durable| durable.term = term);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<Types>>) -> Result<(), io::Error> {
        // The commit position is written with the next entries.
        if let Some(committed) = committed {
            self.recent().committed = Some(position_of(&committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogIdOf<Types>>, io::Error> {
        let recent = self.recent().committed;
        let committed = recent.map_or_else(|| self.meta::<Position>(COMMITTED_KEY), |position| Ok(Some(position)))?;
        // The commit position may be ahead of a log that lost entries which were not durable.
        let last = self.last();
        Ok(committed.filter(|position| last.is_some_and(|last| position.index <= last.index)).map(log_id))
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut frames = Vec::new();
        let mut last = None;
        {
            let mut recent = self.recent();
            for entry in entries {
                let index = entry.log_id.index;
                let (frame, sum) =
                    frame::encode_frame(&StoredEntry::from(&entry), recent.last_sum).map_err(io::Error::other)?;
                recent.last = Some(entry.log_id);
                last = Some(position_of(&entry.log_id));
                recent.last_sum = sum;
                recent.bytes += frame.len();
                recent.entries.insert(index, (entry, frame.len()));
                frames.push((index, frame));
            }
        }

        self.shared.writer.send(LogJob::Append { frames, last, flushed })
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<(), io::Error> {
        let from = last.as_ref().map_or(0, |id| id.index + 1);
        let end = self.recent().last.as_ref().map_or(0, |id| id.index + 1);
        if from >= end {
            return Ok(());
        }

        self.write(|done| LogJob::Remove { range: from..end, purged: None, done }).await?;
        self.shared.durable.send_modify(|durable| durable.truncate_after(last.as_ref().map(position_of)));

        let sum = match &last {
            Some(id) => match self.shared.entries.get(id.index.to_be_bytes()).map_err(io::Error::other)? {
                Some(bytes) => frame::checksums(&bytes).map_err(io::Error::other)?.0,
                None => 0,
            },
            None => 0,
        };

        let mut recent = self.recent();
        for (_, (_, bytes)) in recent.entries.split_off(&from) {
            recent.bytes -= bytes;
        }
        recent.last = last;
        recent.last_sum = sum;
        Ok(())
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> Result<(), io::Error> {
        let first = match self.shared.entries.first_key_value() {
            Some(guard) => index_of(&guard.key().map_err(io::Error::other)?),
            None => upto.index + 1,
        };
        let purged = Some(encode(&position_of(&upto))?);
        // After an installed snapshot, most of the purged range was never in this log.
        let end = self.recent().last.as_ref().map_or(0, |last| last.index).min(upto.index) + 1;
        self.write(|done| LogJob::Remove { range: first..end.max(first), purged, done }).await?;

        let mut recent = self.recent();
        while recent.entries.first_key_value().is_some_and(|(index, _)| *index <= upto.index) {
            recent.remove_first();
        }
        if recent.last.as_ref().is_none_or(|last| last.index <= upto.index) {
            // An installed snapshot replaces the whole log: the next entry has no predecessor here.
            if recent.last.as_ref().is_none_or(|last| last.index < upto.index) {
                recent.last_sum = 0;
            }
            recent.last = Some(upto);
        }

        self.shared.durable.send_modify(|durable| durable.advance_to(position_of(&upto)));
        Ok(())
    }
}
