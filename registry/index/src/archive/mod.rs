//! The archive: continuously copies snapshots and committed log entries of the index to the object store, for point-in-time recovery
//! after the loss of all volumes. Also creates backups, and restores and verifies both.
//!
//! `serve` runs the [`Archiver`] on every index node; only the leader's one archives. Nothing here may delay a command: when the store
//! is slow or unavailable, the entries are archived later, and metrics show the lag.
//! [`layout`] has the object keys and [`listing`] evaluates a listing. An archived object is never overwritten.

pub mod admin_rpc;
pub mod archiver;
pub mod backup_expiry;
pub mod backups;
pub mod diverged;
pub mod layout;
pub mod listing;
pub mod metrics;
pub mod object_io;
pub mod owner;
pub mod restore;
pub mod segment;
pub mod snapshots;
#[cfg(test)]
mod tests;
pub mod verify;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::IndexError;
use super::raft::NodeError;
use super::raft::snapshot_transfer::TransferError;
use crate::archive::owner::OwnerError;
use listing::PlanError;
use roadstead_store::StoreError;
use roadstead_types::object_key::ObjectKey;
use segment::SegmentError;

pub use archiver::{ArchiveOptions, Archiver};
pub use metrics::ArchiveMetrics;

/// Why the archive could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("could not write the snapshot {key}")]
    Write {
        key: ObjectKey,
        #[source]
        source: Box<TransferError>,
    },
    #[error("the snapshot {key} is incomplete or damaged")]
    Read {
        key: ObjectKey,
        #[source]
        source: Box<TransferError>,
    },
    #[error("the segment {key} is incomplete or damaged")]
    Segment {
        key: ObjectKey,
        #[source]
        source: SegmentError,
    },
    #[error("could not archive an entry")]
    Encode(#[source] SegmentError),
    #[error(
        "the log of this node has diverged from the archive, which is at position {archived}: the volume is an older copy. \
         Nothing is archived; stop this process and restore the index from the archive with \
         `roadstead restore --take-over --force`"
    )]
    Ahead { archived: u64 },
    #[error("could not read or write the file that marks a log as diverged from the archive")]
    Note(#[source] std::io::Error),
    #[error("could not get random numbers: {0}")]
    Random(getrandom::Error),
    #[error("a background task ended unexpectedly")]
    Ended,
}

/// The progress of the archive. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Archived {
    position: Arc<AtomicU64>,
    lacks_space: Arc<AtomicBool>,
}

impl Archived {
    /// The log position up to which the archive is complete; 0 while it is unknown.
    pub fn position(&self) -> u64 {
        self.position.load(Ordering::Acquire)
    }

    /// Objects that were condemned after this position must stay. `None` while the store is too full for the archive: deletions
    /// and the archive would otherwise deadlock.
    pub fn holds_after(&self) -> Option<u64> {
        (!self.lacks_space.load(Ordering::Acquire)).then(|| self.position())
    }

    fn reached(&self, position: u64) {
        self.position.fetch_max(position, Ordering::AcqRel);
    }

    fn set_lacks_space(&self, lacks_space: bool) {
        self.lacks_space.store(lacks_space, Ordering::Release);
    }
}
