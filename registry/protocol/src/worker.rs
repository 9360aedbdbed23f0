//! The commands and queries of background work.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

use serde::{Deserialize, Serialize};

use crate::delivery::RecordDeliveries;
use crate::preload::PreloadReport;
use crate::retention::{ApplyRetention, ExceededLimit};
use crate::statistics::PullCount;
use crate::webhook::StoredSecrets;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// Work of the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkerCommand {
    ApplyRetention(ApplyRetention),
    /// Records that a repository exceeds the deletion limit, or clears that, unless a retention policy has changed since `revision`.
    #[serde(rename = "SetBrake")]
    SetExceededLimit {
        repository: RepositoryName,
        revision: u64,
        #[serde(rename = "brake")]
        exceeded_limit: Option<ExceededLimit>,
    },
    /// Records that uses are known again from now on, after a restore has lost some.
    #[serde(rename = "ResumeUses")]
    ResumeImageUsage,
    /// Records that uses up to this time may be lost. A registry process can send it, too.
    RecordUseGap {
        until: Time,
    },
    RecordDeliveries(RecordDeliveries),
    /// Adds what the cache of a registry process has done since its last report. That process sends it.
    AddCacheTraffic(CacheTraffic),
    /// The same for its pulls.
    AddPullCounts(Vec<PullCount>),
    /// Replaces the plain secrets of a webhook by their encrypted form, unless the webhook has changed since `revision`.
    EncryptWebhook {
        name: String,
        revision: u64,
        secrets: StoredSecrets,
    },
    /// Replaces the report of the preload that has this robot.
    ReportPreload {
        robot: String,
        report: PreloadReport,
    },
}

/// The bytes that downloads got through caches, and those that were read from the store for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheTraffic {
    pub sent: u64,
    pub fetched: u64,
}

impl CacheTraffic {
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self { sent: self.sent.saturating_add(other.sent), fetched: self.fetched.saturating_add(other.fetched) }
    }
}

/// Returns the traffic of all caches on the day of `now` and the day before, in UTC.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetCacheTraffic {
    pub now: Time,
}

/// Returns when the definitions of background work were changed, from the local state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetRevisions;

/// Returns the log position of the latest entry that has events.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetLatestEvents;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revisions {
    pub level: u32,
    /// Log positions. 0 means never.
    pub retentions: u64,
    pub webhooks: u64,
    /// The log position of the last change of a [`crate::resource::StoredResource`].
    #[serde(default)]
    pub stored: u64,
    /// Since when uses are recorded without a gap. `None` for old data and after a restore until
    /// [`WorkerCommand::ResumeImageUsage`].
    pub uses_known_since: Option<Time>,
}
