//! The queries that evaluate a repository, and the command that acts on their result.

use serde::{Deserialize, Serialize};

use super::{Action, ExceededLimit, Newest, Replayed, Retention, RetentionDecision};
use roadstead_types::digest::Digest;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The most targets in one entry.
pub const MAX_RETENTION_BATCH: usize = 200;

/// Lists the retention policies, sorted by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListRetentions {
    pub now: Time,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionView {
    pub name: String,
    pub retention: Retention,
    /// What keeps it from deleting, in all of its repositories or in some.
    #[serde(rename = "holds")]
    pub pause_reasons: Vec<PauseReason>,
    /// The number of repositories in which its deletion limit is exceeded, and the first of them.
    #[serde(rename = "braked")]
    pub over_limit: u64,
    #[serde(rename = "brakes")]
    pub exceeded_limits: Vec<(RepositoryName, ExceededLimit)>,
}

/// Why retention deletes nothing for now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}", self.message())]
pub enum PauseReason {
    NoReport,
    SilentCluster { cluster: String },
    NoUndo,
}

impl PauseReason {
    pub fn message(&self) -> Message {
        match self {
            Self::NoReport => message!(
                "the registry runs in Kubernetes and has no fresh report of the images that run there; set \
                 uses.enabled=true in the chart of the operator, or ignoreRunning: true in the retention",
                "registry 在 Kubernetes 中執行，但沒有執行中映像檔的最新回報；\
                 請在 operator 的 chart 設定 uses.enabled=true，或在保留規則設定 ignoreRunning: true"
            ),
            Self::SilentCluster { cluster } => message!(
                "the cluster {cluster} has not reported for an hour, so nothing is deleted in the repositories that \
                 it uses; fix its reporter, or remove its list with DELETE /api/v1/clusters/{cluster}/uses",
                "叢集 {cluster} 已一小時沒有回報，因此不會刪除它所用儲存庫的內容；請修復它的回報程式，\
                 或以 DELETE /api/v1/clusters/{cluster}/uses 移除它的清單"
            ),
            Self::NoUndo => message!(
                "untagged images stay, because their deletion could not be undone; set reclaim.undo_seconds",
                "無標籤的映像檔會保留，因為刪除後無法復原；請設定 reclaim.undo_seconds"
            ),
        }
    }
}

/// Evaluates a part of a repository: first its tags, then its untagged images.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RetentionScan {
    pub repository: RepositoryName,
    pub now: Time,
    /// A retention policy to evaluate by, in place of the stored one of its name.
    pub proposed: Option<(String, Retention)>,
    /// From the first page. `None` computes it, which reads all tags of the repository.
    pub basis: Option<ScanBasis>,
    pub from: ScanCursor,
    /// Whether to leave out what needs no action now.
    pub only_actions: bool,
}

/// After which tag or digest a page begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanCursor {
    Tags(Option<Tag>),
    Untagged(Option<Digest>),
}

/// What an evaluation rests on, besides the facts of each target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanBasis {
    /// The log position of the last change of any retention.
    pub revision: u64,
    /// Counts the changes after which older tags may be among the newest again.
    pub deletions: u64,
    pub newest: Newest,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanPage {
    pub basis: ScanBasis,
    #[serde(rename = "hold")]
    pub pause_reason: Option<PauseReason>,
    #[serde(rename = "brake")]
    pub exceeded_limit: Option<ExceededLimit>,
    /// The tags of the repository, and for how many more a deletion may be announced today.
    pub tags: u64,
    pub room: u64,
    /// Whether deletions beyond the limit were confirmed within the last day.
    #[serde(default)]
    pub is_confirmed: bool,
    pub items: Vec<Evaluated>,
    /// How many tags or manifests the page has evaluated.
    pub examined: usize,
    /// When the first of the others needs an action.
    pub next_action: Option<Time>,
    /// `None` means that this is the last page.
    pub next: Option<ScanCursor>,
    /// What the proposed retention, or else any, does here but probably should not. Only the first page of a report has it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evaluated {
    pub target: Target,
    #[serde(rename = "verdict")]
    pub decision: RetentionDecision,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// A tag as it was pushed at this log position.
    Tag(Tag, u64),
    Untagged(Digest),
}

/// Announces, withdraws and carries out deletions. The entry evaluates each target again, and is refused if the basis has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyRetention {
    pub repository: RepositoryName,
    pub basis: ScanBasis,
    /// At most [`MAX_RETENTION_BATCH`].
    pub targets: Vec<Target>,
}

/// Replays a retention policy, as if it had deleted, over the history of a repository. The answer is `None` if that is too long.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplayRetention {
    pub repository: RepositoryName,
    pub proposed: (String, Retention),
    pub since: Time,
    pub now: Time,
}

/// Like [`ReplayRetention`], for as many of the tags after `last` as one query can take. The answer is `None` if a rule counts the newest
/// tags, and the history is too long even for that.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplayRetentionPart {
    pub replay: ReplayRetention,
    pub last: Option<Tag>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedPart {
    pub gone: Vec<Replayed>,
    /// The `last` of the next part.
    pub next: Option<Tag>,
}
