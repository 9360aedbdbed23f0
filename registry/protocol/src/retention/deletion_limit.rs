//! The deletion limit: retention stops in a repository where it would take more than a fifth, and more than ten, of the tags in one day.
//! Pure.

use serde::{Deserialize, Serialize};

use super::DAY_MS;
use roadstead_types::time::Time;

const MIN_DAILY_TAGS: u64 = 10;
const DAILY_SHARE_DIVISOR: u64 = 5;

/// Retention has stopped in a repository until this is confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExceededLimit {
    /// The name of the retention.
    pub by: String,
    /// How many tags it would take, and how many the repository has.
    pub tags: u64,
    pub of: u64,
}

/// How many deletions of tags were announced in a repository during one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allowance {
    began: Time,
    /// The tags of the repository at that time.
    tags: u64,
    confirmed: u64,
    announced: u64,
}

impl Allowance {
    /// The allowance after a confirmation. It covers the tags that were reported as over the limit.
    pub const fn confirmed(exceeded_limit: &ExceededLimit, now: Time) -> Self {
        Self { began: now, tags: exceeded_limit.of, confirmed: exceeded_limit.tags, announced: 0 }
    }

    /// This allowance, or a new one if its day is over. `tags` is the size of the repository.
    #[must_use]
    pub fn at(self, now: Time, tags: u64) -> Self {
        let is_unused = self.confirmed + self.announced == 0;
        if is_unused || self.began.after(DAY_MS) <= now { Self { began: now, tags, ..Self::default() } } else { self }
    }

    pub const fn is_confirmed(&self) -> bool {
        self.confirmed > 0
    }

    /// How many more deletions may be announced.
    pub fn room(&self) -> u64 {
        (MIN_DAILY_TAGS.max(self.tags / DAILY_SHARE_DIVISOR) + self.confirmed).saturating_sub(self.announced)
    }

    /// Counts an announcement, if there is room for it.
    pub fn take(&mut self) -> bool {
        let has_room = self.room() > 0;
        self.announced += u64::from(has_room);
        has_room
    }
}
