//! The end of the log in memory, for readers that follow the writer closely, and how much of the log is durable.

use std::collections::BTreeMap;

use openraft::alias::{EntryOf, LogIdOf};

use super::types::Types;
use roadstead_protocol::rpc::volume_progress::Position;

/// Bytes above which durable entries are dropped from memory.
const LOG_CACHE_BYTES: u64 = 16 << 20;

/// Entries in memory: those that are not durable yet, and some before them.
#[derive(Debug, Default)]
pub struct LogCache {
    pub entries: BTreeMap<u64, (EntryOf<Types>, usize)>,
    pub bytes: usize,
    /// The last entry of the log, and the checksum of its frame.
    pub last: Option<LogIdOf<Types>>,
    pub last_sum: u32,
    /// The latest known commit position; the one on disk may be older.
    pub committed: Option<Position>,
}

impl LogCache {
    /// Drops durable entries up to index `durable` while the entries in memory take too many bytes.
    pub fn trim(&mut self, durable: u64) {
        while self.bytes as u64 > roadstead_config::memory::budget(LOG_CACHE_BYTES) {
            match self.entries.first_key_value() {
                Some((index, _)) if *index <= durable => self.remove_first(),
                _ => break,
            }
        }
    }

    pub fn remove_first(&mut self) {
        if let Some((_, (_, bytes))) = self.entries.pop_first() {
            self.bytes -= bytes;
        }
    }
}

/// How much of the log and the vote is durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurableProgress {
    /// The last durable entry; `None` when the log is empty.
    pub end: Option<Position>,
    /// The term of the vote.
    pub term: u64,
}

impl DurableProgress {
    /// Whether the entry at `index` is durable.
    pub fn contains(&self, index: u64) -> bool {
        self.end.is_some_and(|end| end.index >= index)
    }

    /// Notes that everything up to `position` is durable in the state, whether the log has it or not.
    pub fn advance_to(&mut self, position: Position) {
        if !self.contains(position.index) {
            self.end = Some(position);
        }
    }

    /// Notes that the entries after `last` were removed.
    pub fn truncate_after(&mut self, last: Option<Position>) {
        if self.end.map(|end| end.index) > last.map(|last| last.index) {
            self.end = last;
        }
    }
}
