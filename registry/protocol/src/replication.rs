//! Replications: their definitions, their commands, and what the index knows of their work.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

mod inventory;
mod served;
mod tasks;
mod uncopied;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::delta::{Deltas, Savings};
use crate::mirror::MirrorSource;
use crate::permission::caller::Caller;
use crate::permission::pattern::{Pattern, matches_any, matches_glob};
use crate::retention::attached_to;
pub use inventory::{
    ATTACHMENT_PREFIX, Checkpoint, InventoryChanges, InventoryEntry, InventoryItem, InventoryPage, InventoryScope,
    ItemKey, ItemName, ListInventory, ListInventoryChanges,
};
use roadstead_types::digest::Digest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;
pub use served::{Expiry, GetExpiry, ListServed, ServedItem};
pub use tasks::{
    Backlog, Coverage, DefinitionsProgress, Difference, Following, Lease, MAX_DIFFERENCES, Phase, ReplicationRecord,
    Report, TagCounts, Task,
};
pub use uncopied::{ListUncopiedTags, UncopiedTag, UncopiedTags};

pub const MAX_REPLICATIONS: usize = 100;
/// More than a release has tags.
pub const MAX_COMMITTED_ITEMS: usize = 4000;

/// Copies repositories of another registry into this one, or the other way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    pub remote: MirrorSource,
    /// This registry is the source.
    pub is_outbound: bool,
    /// By their names at the source.
    pub repositories: Vec<Pattern>,
    /// Empty means all.
    pub tags: Vec<String>,
    /// The prefix of the names at the target.
    pub into: Option<RepositoryName>,
    pub follows_deletions: bool,
    pub allows_pushes: bool,
    pub fetches_misses: bool,
    pub interval_ms: u64,
    /// In bytes a second.
    pub bandwidth: Option<u64>,
    /// See [`crate::followed`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_definitions: bool,
    #[serde(default, skip_serializing_if = "Deltas::is_auto")]
    pub deltas: Deltas,
}

impl Replication {
    /// Whether this registry is to equal the whole source, so that it can take over from that.
    pub fn is_whole(&self) -> bool {
        self.is_exact() && self.into.is_none() && self.repositories.contains(&Pattern::any())
    }

    /// Whether its repositories are to equal those of the source. Then it follows events, if the source has them.
    pub const fn is_exact(&self) -> bool {
        self.follows_deletions && !self.allows_pushes && self.tags.is_empty() && !self.is_outbound
    }

    /// A name or a pattern of the source, as it is at the target.
    pub fn target_name(&self, name: &str) -> String {
        self.into.as_ref().map_or_else(|| name.to_owned(), |prefix| format!("{prefix}/{name}"))
    }

    /// `None` if the repository is not a part of this replication.
    pub fn source_name<'n>(&self, local: &'n RepositoryName) -> Option<&'n str> {
        let name = match &self.into {
            Some(prefix) => local.as_str().strip_prefix(prefix.as_str())?.strip_prefix('/')?,
            None => local.as_str(),
        };
        matches_any(&self.repositories, name).then_some(name)
    }

    /// `None` if one is too long with the prefix.
    pub fn local_patterns(&self) -> Option<Vec<Pattern>> {
        if self.is_outbound {
            return Some(self.repositories.clone());
        }
        self.repositories.iter().map(|pattern| self.target_name(pattern.as_str()).parse().ok()).collect()
    }

    /// Where the patterns of two replications overlap, the one with the higher number has the repository.
    pub fn precedence(&self) -> usize {
        self.into.as_ref().map_or(0, |prefix| prefix.as_str().len())
    }

    /// Whether one of two replications has a longer `into`, which no pattern of the other names. Then they can overlap.
    pub fn is_nested_with(&self, other: &Self) -> bool {
        let (inner, outer) = if self.precedence() > other.precedence() { (self, other) } else { (other, self) };
        let Some(prefix) = inner.into.as_ref().filter(|_| inner.precedence() > outer.precedence()) else {
            return false;
        };
        let is_named = |pattern: &Pattern| format!("{pattern}/").starts_with(&format!("{prefix}/"));
        !outer.local_patterns().iter().flatten().any(is_named)
    }

    pub fn selects(&self, tag: &Tag) -> bool {
        self.tags.is_empty() || self.tags.iter().any(|pattern| matches_glob(pattern, tag.as_str()))
    }

    /// Whether the tag is selected, or may be attached to an image that is.
    pub fn may_copy(&self, tag: &Tag) -> bool {
        self.selects(tag) || attached_to(tag).is_some()
    }
}

/// Who has made the changes of a replication, in events and histories.
pub fn subject_of(name: &str) -> String {
    format!("replication:{name}")
}

/// What a registry process reports about a replication, and the last step of an import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationCommand {
    /// Takes or renews the lease, unless the definition has changed since `revision`. No `milliseconds` give it back.
    Claim {
        holder: Holder,
        revision: u64,
        milliseconds: u64,
        running: BTreeMap<Task, TagCounts>,
        backlog: Backlog,
    },
    /// Sets tags whose content is here. Without a holder it is an import, which needs a caller.
    CopyTags {
        holder: Option<Holder>,
        repository: RepositoryName,
        tags: Vec<CopiedTag>,
    },
    Commit(Commit),
    /// Sets and deletes the tags of an export. Needs a caller.
    ImportExport(ExportedTags),
    /// Sets a tag that a replication of another registry pushes, with its place in the order of pushes there. Needs a caller.
    PushTag {
        repository: RepositoryName,
        tag: CopiedTag,
    },
    /// Ends a task. That of [`Task::Finish`] detaches the replication, if the report allows it.
    Report {
        holder: Holder,
        task: Task,
        report: Report,
        differences: Vec<Difference>,
    },
    /// Records that a client gets a manifest from the source: by its digest, and maybe by a tag.
    AddMiss {
        name: String,
        repository: RepositoryName,
        digest: Digest,
        tag: Option<Tag>,
    },
    /// Removes a miss, or marks that it could not be copied.
    SettleMiss {
        holder: Holder,
        miss: Miss,
    },
    /// Records the ID of the upload that receives a large blob, or removes it.
    SetUpload {
        name: String,
        blob: String,
        id: Option<String>,
    },
    AddSavings {
        name: String,
        savings: Savings,
    },
}

/// Makes changes of the source, and records how far that is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub holder: Holder,
    /// The condition: a commit whose sender has given up on it can arrive late.
    pub before: Option<Following>,
    pub after: Option<Following>,
    /// At most [`MAX_COMMITTED_ITEMS`].
    pub items: Vec<InventoryItem>,
    /// When the source had nothing later.
    pub synced: Option<Time>,
    /// Something was left behind.
    pub needs_sync: bool,
}

/// Each list has at most 1,000 items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExportedTags {
    pub checkpoint: Checkpoint,
    /// An item without a tag is an attachment that the export has, or that its source has deleted.
    pub tags: Vec<InventoryItem>,
    /// Other repositories of the export. Like those of the tags, they refuse older exports from now on.
    #[schemars(with = "Vec<String>")]
    pub repositories: Vec<RepositoryName>,
    /// Only checks the permissions and the age.
    pub dry_run: bool,
    /// Accepts an older export.
    pub force: bool,
}

impl ExportedTags {
    pub fn all_repositories(&self) -> std::collections::BTreeSet<&RepositoryName> {
        self.repositories.iter().chain(self.tags.iter().map(|item| &item.repository)).collect()
    }
}

/// The process that works on a replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub name: String,
    /// Random, for each lease.
    pub id: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedTag {
    pub tag: Tag,
    pub digest: Digest,
    /// When it was pushed at the source, if that is known.
    pub pushed: Option<Time>,
    /// See [`InventoryItem::restored`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// Where a replication has seen the tag point before it asked the source.
    pub before: Option<Digest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    pub repository: RepositoryName,
    pub reference: Reference,
    pub has_failed: bool,
}

/// Lists the replications, sorted by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ListReplications {
    pub allow_stale: bool,
    /// Only the one with this name. A node of 0.4 lists all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<String>,
}

impl ListReplications {
    pub fn only(name: &str) -> Self {
        Self { allow_stale: false, only: Some(name.to_owned()) }
    }
}

/// Returns the differences in the last report of a task.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListDifferences {
    pub name: String,
    pub task: Task,
}

/// Returns some misses of a replication after `last`. None are left if the answer is empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListMisses {
    pub name: String,
    pub last: Option<Miss>,
}

/// Returns the IDs of the unfinished uploads of a replication, by `repository@digest`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListUploads {
    pub name: String,
}

/// Returns the deletions that a [`Commit`] would skip. All must be in one repository.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListSpared {
    /// At most [`MAX_COMMITTED_ITEMS`].
    pub deletions: Vec<InventoryItem>,
}

/// Whether the subject of an attachment was never in its repository, and another one has it or can restore it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IsStoredElsewhere {
    pub repository: RepositoryName,
    pub subject: Digest,
}

/// Returns some referrers that a replication has copied, each after its subject. None are left if the page has no end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListCopiedReferrers {
    pub replication: String,
    pub repository: RepositoryName,
    pub last: Option<(Digest, Digest)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedReferrers {
    pub pairs: Vec<(Digest, Digest)>,
    pub end: Option<(Digest, Digest)>,
}

/// Returns the referrers that were deleted without their subjects, as long as they can be restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListRevoked {
    pub repository: RepositoryName,
}

/// Whether a repository has an intact blob only for an image whose deletion it has followed. Clients do not see that blob.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IsWithheld {
    pub repository: RepositoryName,
    pub digest: Digest,
}

/// Returns how a quota would refuse a blob, so that it is not downloaded in vain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckRoom {
    pub repository: RepositoryName,
    pub digest: Digest,
    pub size: u64,
}

/// Returns those of some tags and manifests of a source that this registry has deleted, as far as it remembers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindDeleted {
    pub items: Vec<InventoryItem>,
}

/// Returns the repositories that are empty, and whose deleted tags still have a history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListEmptied {
    pub repositories: Vec<Pattern>,
}

/// Adds one step of an import to the trial of its whole result. Returns [`ImportTrial`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TryImport {
    pub caller: Option<Caller>,
    pub step: ExportedTags,
    /// From the answer for the previous step.
    pub growth: BTreeMap<RepositoryName, i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ImportTrial {
    /// By how many tags the steps so far change each repository.
    #[schemars(with = "BTreeMap<String, i64>")]
    pub growth: BTreeMap<RepositoryName, i64>,
    /// The repositories that a quota has no room for, with the reason.
    #[schemars(with = "BTreeMap<String, String>")]
    pub refused: BTreeMap<RepositoryName, String>,
}

/// Returns [`Copies`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetCopies {
    pub repository: RepositoryName,
    pub references: Vec<Reference>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copies {
    /// The unfinished replication of the repository, unless it has diverged.
    pub replication: Option<String>,
    /// One for each reference.
    pub states: Vec<CopyState>,
}

/// What a repository has under a reference, as its replication sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyState {
    Absent,
    /// Since the replication was created.
    Deleted(Digest),
    /// A manifest, or a tag that follows the source.
    Copied(Digest),
    /// A tag that was set here.
    Own(Digest),
    WriteOnce(Digest),
}

impl CopyState {
    pub const fn is_deleted(self) -> bool {
        matches!(self, Self::Deleted(_))
    }

    pub const fn digest(self) -> Option<Digest> {
        match self {
            Self::Absent | Self::Deleted(_) => None,
            Self::Copied(digest) | Self::Own(digest) | Self::WriteOnce(digest) => Some(digest),
        }
    }

    /// Why the tag does not follow the source.
    pub const fn conflict(self) -> Option<&'static str> {
        match self {
            Self::Absent | Self::Copied(_) => None,
            Self::Deleted(_) => Some("it was deleted here"),
            Self::Own(_) => Some("it was set here, and the source has another image"),
            Self::WriteOnce(_) => Some("it is write-once here, and the source has another image"),
        }
    }
}
