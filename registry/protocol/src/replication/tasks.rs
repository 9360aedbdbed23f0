//! The tasks of a replication, their reports, and when they are due. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Replication;
use crate::statistics::day_of;
use roadstead_types::backoff::backoff;
use roadstead_types::time::Time;

/// The most that a report names.
pub const MAX_DIFFERENCES: usize = 1000;
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Task {
    /// Copies what is missing.
    Sync,
    /// Compares both sides, and changes nothing.
    Diff,
    /// Does both, and then detaches the replication.
    Finish,
}

/// A replication with its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationRecord {
    pub replication: Replication,
    /// The log positions of its creation and of its last change.
    pub created: u64,
    pub revision: u64,
    pub finished: Option<Time>,
    pub lease: Option<Lease>,
    /// The log position of the last request for each task that no report has answered.
    pub requests: BTreeMap<Task, u64>,
    /// Of the last request to finish.
    pub accepts_missing: bool,
    pub reports: BTreeMap<Task, Report>,
    /// When the last sync began that has left nothing missing, and how many have ended since.
    pub synced: Option<Time>,
    pub failed_syncs: u32,
    /// The misses that were not attempted yet.
    pub misses: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub holder: u64,
    pub until: Time,
    pub running: BTreeMap<Task, TagCounts>,
}

/// What a task has found. An untagged image, or a repository that cannot be read, counts as one tag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TagCounts {
    pub equal: u64,
    pub copied: u64,
    pub missing: u64,
    /// Tags that were changed here, and stay so.
    pub conflicts: u64,
}

impl std::fmt::Display for TagCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { equal, copied, missing, conflicts } = self;
        write!(f, "{equal} equal, {copied} copied, {missing} missing, {conflicts} in conflict")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The request that was open when the task began.
    pub request: Option<u64>,
    pub began: Time,
    pub ended: Time,
    pub counts: TagCounts,
    /// Why it has not seen all of the source.
    pub error: Option<String>,
}

impl Report {
    pub const fn is_complete(&self) -> bool {
        self.error.is_none() && self.counts.missing == 0
    }
}

/// Something that the source has, and this registry lacks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    /// It was changed here, and does not count as missing.
    pub conflict: bool,
    pub image: String,
    pub reason: String,
}

impl ReplicationRecord {
    pub const fn new(replication: Replication, position: u64) -> Self {
        Self {
            replication,
            created: position,
            revision: position,
            finished: None,
            lease: None,
            requests: BTreeMap::new(),
            accepts_missing: false,
            reports: BTreeMap::new(),
            synced: None,
            failed_syncs: 0,
            misses: 0,
        }
    }

    pub fn lease_at(&self, now: Time) -> Option<&Lease> {
        self.lease.as_ref().filter(|lease| now < lease.until)
    }

    pub fn is_due(&self, task: Task, now: Time) -> bool {
        let interval = Duration::from_millis(self.replication.interval_ms);
        let pause =
            self.failed_syncs.checked_sub(1).map_or(interval, |earlier| backoff(FIRST_RETRY_DELAY, interval, earlier));
        let is_old = self.reports.get(&task).is_none_or(|last| last.ended.after(pause.as_millis() as u64) <= now);
        self.finished.is_none() && (self.requests.contains_key(&task) || (task == Task::Sync && is_old))
    }

    pub fn has_work(&self, now: Time) -> bool {
        self.misses > 0 || [Task::Sync, Task::Diff, Task::Finish].into_iter().any(|task| self.is_due(task, now))
    }

    /// Whether a task also checks the content and the attachments of unchanged tags.
    pub fn is_thorough(&self, task: Task, now: Time) -> bool {
        self.requests.contains_key(&task) || self.failed_syncs > 0 || self.synced.map(day_of) != Some(day_of(now))
    }
}
