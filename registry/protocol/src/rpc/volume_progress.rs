//! The progress of an index node's volume. Members compare what a node reports with what they have seen of its volume,
//! and so detect one that was restored from an older copy.

use serde::{Deserialize, Serialize};

/// A position in the log: its index, and the term and node of the leader that wrote it. The order of the fields is
/// the order of positions in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub term: u64,
    pub node: u64,
    pub index: u64,
}

impl Position {
    /// The leader that wrote the entry. Two nodes may have led in the same term, one of them without committing
    /// anything.
    pub const fn leader(&self) -> (u64, u64) {
        (self.term, self.node)
    }
}

/// Identifies one start of a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// How often the volume was started.
    pub number: u64,
    /// A random number for this start: two copies of one volume can reach the same `number`.
    pub start: u64,
}

/// The progress of a volume, as its node reports it or as other members have seen it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeProgress {
    pub generation: Generation,
    /// The term of its vote.
    pub term: u64,
    /// In a report: the last entry of its log. As seen by others: the last *committed* entry that it acknowledged,
    /// since an uncommitted one may be replaced.
    pub end: Option<Position>,
}
