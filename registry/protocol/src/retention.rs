//! Retention: rules that say which tags and untagged images may be deleted, and the facts by which they are evaluated.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply. Durations are in milliseconds.

mod deletion_limit;
mod evaluate;
mod ranking;
mod replay;
mod scan;
mod version;

use serde::{Deserialize, Serialize};

use crate::permission::pattern::Pattern;
pub use deletion_limit::{Allowance, ExceededLimit};
pub use evaluate::{
    Action, KeepReason, PushOrder, Removal, RetentionDecision, Rules, TagFacts, TagPush, Usage, attached_to,
    is_attachment,
};
pub use ranking::{Newest, Ranking};
pub use replay::{Replayed, TagLife, replay};
use roadstead_types::time::{self, Time};
pub use scan::{
    ApplyRetention, Evaluated, ListRetentions, MAX_RETENTION_BATCH, PauseReason, ReplayRetention, ReplayRetentionPart,
    ReplayedPart, RetentionScan, RetentionView, ScanBasis, ScanCursor, ScanPage, Target,
};
pub use version::{NO_VERSION, Series, Version, is_release, version_key};

pub const DAY_MS: u64 = 24 * 3_600_000;

/// The cause of a deletion by retention is this, and the name of the policy.
pub const CAUSE_PREFIX: &str = "retention:";

/// Who has made the changes of retention, in events and histories.
pub const RETENTION_SUBJECT: &str = "retention";

/// How long the report of a cluster counts as fresh. Reporters repeat it every 15 minutes.
pub const FRESH_REPORT_MS: u64 = 3_600_000;

/// The retention of some repositories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    pub repositories: Vec<Pattern>,
    /// Patterns of tags that stay, whatever any retention says.
    pub keep: Vec<String>,
    pub remove: Vec<RemoveRule>,
    /// How long an image stays without a tag and without use. `None` means forever.
    pub untagged_for: Option<u64>,
    /// How long clients are warned before a tag is deleted.
    pub warn_for: u64,
    /// Subjects whose pulls do not count as use.
    pub readers: Vec<String>,
    pub mode: Mode,
    #[serde(rename = "has_brake")]
    pub has_limit: bool,
    pub ignore_running: bool,
    /// Whether the registry ran in Kubernetes when this was applied.
    pub is_in_kubernetes: bool,
}

/// Names tags that may be deleted when all of its conditions hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveRule {
    pub tags: Vec<String>,
    /// For how long the tag was neither pushed, pulled nor running.
    pub idle_for: Option<u64>,
    /// How many tags of each pattern were pushed after it.
    pub beyond_newest: Option<u32>,
    /// Whether write-once tags may be deleted, too.
    pub write_once: bool,
    /// How `beyond_newest` counts.
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub count: Count,
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    pub order_by: OrderBy,
}

/// What `beyondNewest` counts. With `Images`, the tags of one image take one place, and stay together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum Count {
    #[default]
    #[serde(alias = "tags")]
    Tags,
    #[serde(alias = "images")]
    Images,
}

/// Which tags are the newest: those that were pushed last, or those with the highest version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum OrderBy {
    #[default]
    #[serde(alias = "pushed")]
    Pushed,
    #[serde(alias = "version")]
    Version,
}

/// `Report` only shows what would be deleted. `Remove` deletes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum Mode {
    #[default]
    #[serde(alias = "report")]
    Report,
    #[serde(alias = "remove")]
    Remove,
}

impl Retention {
    /// Whether it deletes only while the operator reports what runs.
    pub fn needs_report(&self) -> bool {
        self.mode == Mode::Remove && self.is_in_kubernetes && !self.ignore_running
    }
}

/// The announcement that retention will delete a tag. Every deletion is announced first, and a push of the tag ends it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The name of the retention.
    pub by: String,
    pub since: Time,
    pub at: Time,
    /// Whether a use of the tag would keep it.
    pub is_for_idleness: bool,
}

impl Notice {
    /// The warning for clients.
    pub fn text(&self) -> String {
        let unless =
            if self.is_for_idleness { "it is pulled, run or pushed again" } else { "it runs or is pushed again" };
        format!("retention {} deletes this tag after {}, unless {unless}", self.by, time::rfc3339(self.at))
    }
}
