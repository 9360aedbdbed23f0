//! The tasks of a replication, their reports, and when they are due. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Checkpoint, Replication};
use crate::delta::Savings;
use crate::gate::GateRefusal;
use crate::lease::{Held, Term};
use crate::permission::pattern::Pattern;
use crate::query::TagChange;
use crate::statistics::day_of;
use roadstead_types::backoff::backoff;
use roadstead_types::digest::Digest;
use roadstead_types::time::Time;

/// The most that a report names.
pub const MAX_DIFFERENCES: usize = 1000;
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(5);
/// While nothing is followed until a comparison has ended.
const MAX_COMPARING_DELAY: Duration = Duration::from_secs(30);
/// No event tells a follower that its permissions have changed.
const FOLLOWER_INTERVAL: Duration = Duration::from_hours(24);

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
    /// The time of that change, and the epoch of the cluster then.
    pub changed: Time,
    pub epoch: u64,
    /// The time of the state that was last restored. The target can have later changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Time>,
    pub finished: Option<Time>,
    pub lease: Option<Lease>,
    /// The log position of the last request for each task that no report has answered.
    pub requests: BTreeMap<Task, u64>,
    /// Of the last request to finish.
    pub accepts_missing: bool,
    /// Of the open request to sync.
    pub accepts_source: bool,
    /// `None` if it only polls, or has not begun.
    pub following: Option<Following>,
    pub reports: BTreeMap<Task, Report>,
    /// When the target last had all that the source had, and how many syncs in a row have failed.
    pub synced: Option<Time>,
    pub failed_syncs: u32,
    /// The misses that were not attempted yet.
    pub misses: u64,
    /// `None` if it follows no definitions, or has not got all of them yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definitions: Option<DefinitionsProgress>,
    /// Since its creation.
    #[serde(default, skip_serializing_if = "Savings::is_empty")]
    pub savings: Savings,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub holder: u64,
    pub until: Time,
    pub running: BTreeMap<Task, TagCounts>,
    pub backlog: Backlog,
}

impl Term for Lease {
    fn until(&self) -> Time {
        self.until
    }
}

impl Held for Lease {
    fn holder_id(&self) -> u64 {
        self.holder
    }
}

/// How far a replication has read the events of its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Following {
    pub checkpoint: Checkpoint,
    pub phase: Phase,
    /// Why it does not go on.
    pub problem: Option<String>,
    /// The problem is only that a gate waits for a scan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_waiting: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The tags are not yet those of the checkpoint.
    Comparing,
    Following,
    /// To follow could destroy something. Only an administrator ends this.
    Diverged,
}

/// How far a replication has followed the definitions of its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefinitionsProgress {
    /// The epoch and the revision of the source.
    pub epoch: u64,
    pub revision: u64,
    /// The log position here at which the conflicts were last examined.
    pub examined: u64,
    /// The repositories whose images are not copied, since a deny rule or a gate for them is in conflict.
    pub held_back: Vec<Pattern>,
    /// What the source has newly allowed waits for the images. See [`crate::followed::Narrowing`].
    pub is_narrowed: bool,
}

/// What is known to wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backlog {
    pub tags: u64,
    /// The size of the blobs that are being copied.
    pub bytes: u64,
}

/// What a task has found. An untagged image, or a repository or a pattern that cannot be seen, counts as one tag.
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

/// What the counts of a task rest on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Coverage {
    /// The repositories whose tags were compared.
    pub repositories: u64,
    /// How many of the missing could not be seen. Each can stand for any number of tags.
    pub unseen: u64,
    /// Limits of the copy that are no failures.
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The request that was open when the task began.
    pub request: Option<u64>,
    pub began: Time,
    /// For pushing: the log position up to which the task has seen all tags. A time would miss entries that were not applied yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
    pub ended: Time,
    pub counts: TagCounts,
    /// Why it has not seen all of the source.
    pub error: Option<String>,
    /// Why a gate has not admitted one of the missing images. A refusal comes before one that waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<GateRefusal>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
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
    /// It could not be compared, and counts as missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unseen: bool,
}

impl ReplicationRecord {
    pub const fn new(replication: Replication, position: u64, changed: Time, epoch: u64) -> Self {
        Self {
            replication,
            created: position,
            revision: position,
            changed,
            epoch,
            accepts_source: false,
            following: None,
            restored: None,
            finished: None,
            lease: None,
            requests: BTreeMap::new(),
            accepts_missing: false,
            reports: BTreeMap::new(),
            synced: None,
            failed_syncs: 0,
            misses: 0,
            definitions: None,
            savings: Savings { sent_bytes: 0, restored_bytes: 0 },
        }
    }

    pub fn lease_at(&self, now: Time) -> Option<&Lease> {
        self.lease.as_ref().filter(|lease| lease.is_in_force(now))
    }

    pub fn phase(&self) -> Option<Phase> {
        self.following.as_ref().map(|following| following.phase)
    }

    /// The report of the task that has ended last. The state, the metrics and the condition follow from it.
    pub fn last_report(&self) -> Option<&Report> {
        self.reports.values().max_by_key(|report| report.ended)
    }

    /// By the last sync.
    pub fn missing(&self) -> u64 {
        self.reports.get(&Task::Sync).map_or(0, |report| report.counts.missing)
    }

    /// Counts from the last change of the definition at first, and stops when it finishes.
    pub fn lag_seconds(&self, now: Time) -> u64 {
        self.finished.unwrap_or(now).0.saturating_sub(self.synced.unwrap_or(self.changed).0) / 1000
    }

    pub fn is_due(&self, task: Task, now: Time) -> bool {
        let interval = Duration::from_millis(self.replication.interval_ms);
        let is_behind = self.last_report().is_some_and(|report| report.counts.missing > 0);
        let (usual, longest_retry) = match self.phase() {
            Some(Phase::Comparing) => (Duration::ZERO, MAX_COMPARING_DELAY),
            // No event brings what a diff has found missing.
            Some(Phase::Following) if !self.replication.is_outbound && !is_behind => (FOLLOWER_INTERVAL, interval),
            _ => (interval, interval),
        };
        let pause = self
            .failed_syncs
            .checked_sub(1)
            .map_or(usual, |earlier| backoff(FIRST_RETRY_DELAY, longest_retry, earlier));

        let is_old = self.reports.get(&task).is_none_or(|last| last.ended.after(pause.as_millis() as u64) <= now);
        let is_regular = task == Task::Sync && is_old && self.phase() != Some(Phase::Diverged);
        self.finished.is_none() && (self.requests.contains_key(&task) || is_regular)
    }

    /// Whether events are read outside of a task. The sync of a follower reads them itself.
    pub fn waits_for_events(&self, now: Time) -> bool {
        self.phase() == Some(Phase::Following)
            && (self.replication.is_outbound || !(self.is_due(Task::Sync, now) || self.is_due(Task::Finish, now)))
    }

    /// Why a push must leave a tag alone that has another image at the target. `history` is that of the tag here, the latest change first.
    pub fn push_conflict(&self, history: &[TagChange], at_target: Digest) -> Option<&'static str> {
        let has_had_it = history.iter().any(|change| [change.digest, change.before].contains(&Some(at_target)));
        match history.first().filter(|_| has_had_it) {
            None => Some("the target has an image that this tag never had here"),
            Some(last) if Some(last.time) <= self.restored => {
                Some("this registry was restored, and the target may have a later state of the tag")
            }
            Some(last) if last.digest.is_none() && last.position < self.revision => {
                Some("it was deleted here before the replication was last changed")
            }
            Some(_) => None,
        }
    }

    /// Whether it follows definitions now. They must come from the registry whose events it reads.
    pub fn waits_for_definitions(&self) -> bool {
        self.replication.follows_definitions
            && self.finished.is_none()
            && self.phase().is_some_and(|phase| phase != Phase::Diverged)
    }

    /// See [`DefinitionsProgress::held_back`].
    pub fn held_back(&self) -> &[Pattern] {
        self.definitions.as_ref().map_or(&[], |progress| &progress.held_back)
    }

    pub fn has_misses(&self) -> bool {
        self.misses > 0 && self.phase() != Some(Phase::Diverged)
    }

    pub fn has_work(&self, now: Time) -> bool {
        self.has_misses()
            || self.waits_for_definitions()
            || self.waits_for_events(now)
            || [Task::Sync, Task::Diff, Task::Finish].into_iter().any(|task| self.is_due(task, now))
    }

    /// Whether a task also checks the content and the attachments of unchanged tags.
    pub fn is_thorough(&self, task: Task, now: Time) -> bool {
        let last_day = self.reports.get(&Task::Sync).map(|report| day_of(report.began));
        self.requests.contains_key(&task) || self.failed_syncs > 0 || last_day != Some(day_of(now))
    }
}
