//! Upkeep: the commands that manage retentions, webhooks and notes, and those with which the leader records its work on them.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply, and all of them need feature level
//! [`crate::feature_level::UPKEEP_LEVEL`] at least.

use serde::{Deserialize, Serialize};

use crate::retention::{ApplyRetention, Brake, Hold, Retention, Verdict};
use crate::webhook::{RecordDeliveries, Resend, Webhook};
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

pub const MAX_DESCRIPTION_BYTES: usize = 4000;
/// All `Warning` headers of a response may have 4096 bytes together (OCI distribution specification, "Warnings").
pub const MAX_DEPRECATION_BYTES: usize = 500;

/// A change by a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpkeepChange {
    PutRetention {
        name: String,
        retention: Retention,
    },
    DeleteRetention {
        name: String,
    },
    /// Releases the brakes of a retention, in one repository or in all.
    ConfirmRetention {
        name: String,
        repository: Option<RepositoryName>,
    },
    /// Creates a webhook, which gets the events from now on, or changes and enables it.
    PutWebhook {
        name: String,
        webhook: Webhook,
    },
    DeleteWebhook {
        name: String,
    },
    /// Enables a webhook, and sends failures again.
    ResendWebhook {
        name: String,
        resend: Resend,
    },
    /// Sets the description of a repository. An empty text removes it.
    Describe {
        repository: RepositoryName,
        text: String,
    },
    /// Deprecates the tags that match a pattern. An empty text ends that.
    Deprecate {
        repository: RepositoryName,
        tags: String,
        text: String,
    },
}

impl UpkeepChange {
    /// The repository of a note.
    pub const fn repository(&self) -> Option<&RepositoryName> {
        match self {
            Self::Describe { repository, .. } | Self::Deprecate { repository, .. } => Some(repository),
            Self::PutRetention { .. }
            | Self::DeleteRetention { .. }
            | Self::ConfirmRetention { .. }
            | Self::PutWebhook { .. }
            | Self::DeleteWebhook { .. }
            | Self::ResendWebhook { .. } => None,
        }
    }

    /// The name of the retention or the webhook.
    pub const fn subject(&self) -> Option<&String> {
        match self {
            Self::PutRetention { name, .. }
            | Self::DeleteRetention { name }
            | Self::ConfirmRetention { name, .. }
            | Self::PutWebhook { name, .. }
            | Self::DeleteWebhook { name }
            | Self::ResendWebhook { name, .. } => Some(name),
            Self::Describe { .. } | Self::Deprecate { .. } => None,
        }
    }
}

/// Work of the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpkeepCommand {
    ApplyRetention(ApplyRetention),
    /// Puts on the brake of a repository or takes it off, unless a retention has changed since `revision`.
    SetBrake {
        repository: RepositoryName,
        revision: u64,
        brake: Option<Brake>,
    },
    /// Records that uses are known again from now on, after a restore has lost some.
    ResumeUses,
    /// Records that uses up to this time may be lost. A registry process can send it, too.
    RecordUseGap {
        until: Time,
    },
    RecordDeliveries(RecordDeliveries),
    /// Adds what the cache of a registry process has done since its last report. That process sends it.
    AddCacheTraffic(CacheTraffic),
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

/// Returns when retentions and webhooks were changed, from the local state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetUpkeep;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpkeepRevisions {
    pub level: u32,
    /// Log positions. 0 means never.
    pub retentions: u64,
    pub webhooks: u64,
    /// Since when uses are recorded without a gap. `None` below the feature level, and after a restore until
    /// [`UpkeepCommand::ResumeUses`].
    pub uses_known_since: Option<Time>,
}

/// Returns the notes of a repository, and what retention does with one of its tags.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetNotes {
    pub repository: RepositoryName,
    pub tag: Option<Tag>,
    pub now: Time,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notes {
    pub description: String,
    pub deprecations: Vec<Deprecation>,
    /// `None` if there is no such tag, or no retention of the repository.
    pub verdict: Option<Verdict>,
    pub hold: Option<Hold>,
    pub is_braked: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Deprecation {
    /// A tag, in which `*` matches any characters. `*` alone is the whole repository.
    pub tags: String,
    pub text: String,
}

impl Deprecation {
    /// The most specific deprecation of a tag, or of an image that is named by its digest.
    pub fn find<'d>(all: &'d [Self], tag: Option<&str>) -> Option<&'d Self> {
        let matches = |found: &&Self| crate::access::pattern::matches_glob(&found.tags, tag.unwrap_or_default());
        all.iter().filter(matches).max_by_key(|found| (!found.tags.contains('*'), found.tags.len()))
    }
}
