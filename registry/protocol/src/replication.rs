//! Replications: their definitions, their commands, and what the index knows of their work.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply, and all of them need
//! [`crate::feature_level::DRAFT_LEVEL`].

mod tasks;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::access::pattern::{Pattern, matches_glob};
use crate::mirror::MirrorSource;
use crate::retention::matches_any;
use roadstead_types::digest::Digest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;
pub use tasks::{Difference, Lease, MAX_DIFFERENCES, ReplicationRecord, Report, TagCounts, Task};

pub const MAX_REPLICATIONS: usize = 100;

/// Copies repositories of another registry into this one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    pub from: MirrorSource,
    /// By their names at the source.
    pub repositories: Vec<Pattern>,
    /// Empty means all.
    pub tags: Vec<String>,
    /// The prefix of the names here.
    pub into: Option<RepositoryName>,
    pub allows_pushes: bool,
    pub fetches_misses: bool,
    pub interval_ms: u64,
    /// In bytes a second.
    pub bandwidth: Option<u64>,
}

impl Replication {
    /// A name or a pattern of the source, as it is here.
    pub fn local_name(&self, name: &str) -> String {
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
        self.repositories.iter().map(|pattern| self.local_name(pattern.as_str()).parse().ok()).collect()
    }

    pub fn selects(&self, tag: &Tag) -> bool {
        self.tags.is_empty() || self.tags.iter().any(|pattern| matches_glob(pattern, tag.as_str()))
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
    Claim { holder: Holder, revision: u64, milliseconds: u64, running: BTreeMap<Task, TagCounts> },
    /// Sets tags whose content is here. Without a holder it is an import, which needs a caller.
    CopyTags { holder: Option<Holder>, repository: RepositoryName, tags: Vec<CopiedTag> },
    /// Ends a task. That of [`Task::Finish`] detaches the replication, if the report allows it.
    Report { holder: Holder, task: Task, report: Report, differences: Vec<Difference> },
    /// Records that a client gets a manifest from the source: by its digest, and maybe by a tag.
    AddMiss { name: String, repository: RepositoryName, digest: Digest, tag: Option<Tag> },
    /// Removes a miss, or marks that it could not be copied.
    SettleMiss { holder: Holder, miss: Miss },
    /// Records the ID of the upload that receives a large blob, or removes it.
    SetUpload { name: String, blob: String, id: Option<String> },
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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListReplications {
    pub allow_stale: bool,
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

/// Returns [`Copies`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetCopies {
    pub repository: RepositoryName,
    pub references: Vec<Reference>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copies {
    /// The unfinished replication of the repository.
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
