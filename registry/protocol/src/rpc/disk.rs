//! What an index node reports about the speed of its disk, and what follows from the reports of all voters. Pure.

use serde::{Deserialize, Serialize};

/// A disk is slow if its writes take this long. Every push waits for at least one.
pub const SLOW_WRITE_MS: u64 = 250;
/// A disk hangs if a single write takes this long.
pub const HANGING_WRITE_MS: u64 = 3000;
/// A disk is much faster than another one if it needs this many times less.
const MUCH_FASTER: u64 = 4;

/// How long a write to the log takes, including its fsync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskReport {
    /// What most of the recent writes took at least, or what a hanging one takes. A short delay does not change it.
    pub usual_ms: u64,
    /// The longest of the latest writes.
    pub worst_ms: u64,
    /// The node has just given up the leadership because of its disk.
    pub has_handed_over: bool,
}

impl DiskReport {
    pub const fn is_slow(&self) -> bool {
        self.usual_ms >= SLOW_WRITE_MS
    }

    pub const fn hangs(&self) -> bool {
        self.usual_ms >= HANGING_WRITE_MS
    }

    /// Whether this disk is slow, and the other one much faster even at its worst. Any disk beats a hanging one, unless it is
    /// known not to.
    pub fn is_outpaced_by(&self, other: Option<&Self>) -> bool {
        other
            .map_or(self.hangs(), |other| self.is_slow() && other.worst_ms.saturating_mul(MUCH_FASTER) <= self.usual_ms)
    }

    /// Whether so many other voters have much faster disks that they can commit without this one. `others` are those that answer.
    pub fn is_outpaced_by_majority<'a>(&self, others: impl Iterator<Item = Option<&'a Self>>, voters: usize) -> bool {
        others.filter(|other| self.is_outpaced_by(*other)).count() > voters / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_outpaced(own_ms: u64, others_ms: &[Option<u64>], voters: usize) -> bool {
        let disk = |ms| DiskReport { usual_ms: ms, worst_ms: ms, has_handed_over: false };
        let others: Vec<_> = others_ms.iter().map(|ms| ms.map(disk)).collect();
        disk(own_ms).is_outpaced_by_majority(others.iter().map(Option::as_ref), voters)
    }

    #[test]
    fn a_slow_disk_is_outpaced_only_by_a_majority_of_much_faster_ones() {
        for slow in [500, 2000, 5000] {
            assert!(is_outpaced(slow, &[Some(5), Some(20)], 3));
            assert!(is_outpaced(slow, &[Some(5), Some(5), Some(5), Some(slow)], 5));
            assert!(!is_outpaced(slow, &[Some(slow), Some(slow / 2)], 3), "all are slow");
            assert!(!is_outpaced(slow, &[Some(5), Some(slow)], 3), "each commit would still wait");
            assert!(!is_outpaced(slow, &[Some(5)], 3), "one node is down");
            assert!(!is_outpaced(5, &[Some(slow), Some(slow)], 3), "the others are the slow ones");
        }
        assert!(!is_outpaced(100, &[Some(1), Some(1)], 3), "it is fast enough");
    }

    #[test]
    fn a_node_without_a_report_outpaces_only_a_hanging_disk() {
        assert!(!is_outpaced(2000, &[None, None], 3));
        assert!(is_outpaced(3000, &[None, None], 3));
    }
}
