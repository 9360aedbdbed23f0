//! Mirrors: pull-through caches of other registries. A mirrored repository is an ordinary one whose name begins with the name of the
//! mirror, and whose content the registry fetches from an upstream.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply. Durations are in milliseconds.

mod commands;
mod queries;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::delta::{Deltas, Savings};
use crate::feature_level::RELEASE_0_5_LEVEL;
use crate::permission::pattern::{Pattern, matches_any, matches_glob};
pub use commands::{
    CacheFillLease, CheckTag, ClaimFill, FetchedManifest, FinishFill, MirrorCommand, RecordFill, TagAtUpstream,
};
pub use queries::{
    CacheFill, CacheFillState, FetchedState, GetCacheFill, GetMirrors, GetRestriction, ListMirrors,
    ListUnconfirmedTags, MirrorSet, MirrorStatus, TagCheck, UnconfirmedTags,
};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The most mirrors of a registry.
pub const MAX_MIRRORS: usize = 100;
/// The most bytes of a definition, with its CA certificates.
pub const MAX_MIRROR_BYTES: usize = 256 << 10;
/// How long a process uses its copy of the definitions. After this time a change is in force everywhere.
pub const MAX_DEFINITIONS_AGE: std::time::Duration = std::time::Duration::from_millis(500);
/// How precisely the last use of a manifest is recorded.
pub const USE_RESOLUTION_MS: u64 = 3_600_000;
/// A manifest is not evicted for this long after its recorded use: for a day after any pull.
pub const EVICTION_PROTECTION_MS: u64 = 24 * 3_600_000 + USE_RESOLUTION_MS;
/// For how long an image counts as recent for [`Vanished::Recent`]. Publishers withdraw a hijacked tag within days, whereas production
/// depends on the old tags that they clean up.
pub const RECENT_IMAGE_MS: u64 = 14 * 24 * 3_600_000;
/// The name of Docker Hub in image names.
pub const DOCKER_HUB: &str = "docker.io";
/// Other names that clients use for Docker Hub. The first one is the host of its API.
pub const DOCKER_HUB_ALIASES: [&str; 2] = ["registry-1.docker.io", "index.docker.io"];

/// The definition of a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// The upstreams, in the order in which they are tried. Without any, clients push the content.
    pub from: Vec<MirrorSource>,
    /// Other names of the upstream in image names, which clients send as `ns`.
    pub aliases: Vec<String>,
    /// Hosts of this registry under which all names belong to this mirror: `name`, `name:port` or `:port`.
    pub hosts: Vec<String>,
    /// The repositories that are mirrored, without the name of the mirror. Empty means all.
    pub repositories: Vec<Pattern>,
    /// How long a tag is served without a check. `None` means forever.
    pub fresh: Option<u64>,
    /// Exceptions from `fresh`. The first match counts.
    pub tags: Vec<TagFreshness>,
    /// How long after that a tag is still served if the check fails. `None` means forever.
    pub stale: Option<u64>,
    pub vanished: Vanished,
    /// How long an image is retained without a pull. `None` means forever.
    pub unused: Option<u64>,
    /// The most bytes. `None` means no limit.
    pub bytes: Option<u64>,
    /// With these it is a group, which has only `hosts` besides.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<GroupRoute>,
    #[serde(default, skip_serializing_if = "Deltas::is_auto")]
    pub deltas: Deltas,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRoute {
    pub repositories: Vec<Pattern>,
    /// The prefix that the names get.
    pub into: Option<RepositoryName>,
}

impl GroupRoute {
    /// The name that clients use for a repository, if this route gives it a prefix.
    pub fn client_name(&self, repository: &RepositoryName) -> Option<RepositoryName> {
        let name = repository.as_str().strip_prefix(self.into.as_ref()?.as_str())?.strip_prefix('/')?;
        name.parse().ok().filter(|_| is_empty_or_matches(&self.repositories, name))
    }
}

/// An address of the upstream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorSource {
    /// `https://host`, with an optional path and without a slash at the end.
    pub url: String,
    /// CA certificates to trust, in PEM.
    pub ca: Option<String>,
    /// Other hosts whose token service may get the credentials.
    pub realms: Vec<String>,
    /// Whether anonymous callers may pull what only the account sees.
    pub is_public: bool,
}

/// How long some tags are served without a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagFreshness {
    /// A tag in which `*` matches any characters.
    pub pattern: String,
    /// Empty means all repositories of the mirror.
    pub repositories: Vec<Pattern>,
    /// `None` means forever.
    pub fresh: Option<u64>,
}

/// What happens to a cached tag that the upstream has deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Vanished {
    /// The tag is still served, with a warning.
    Keep,
    /// The tag is deleted.
    Follow,
    /// The tag is kept if the upstream still had it two weeks after the mirror first saw its image, and is deleted otherwise.
    Recent,
}

impl Vanished {
    /// The value for a definition that has none: that of the stored mirror, or else the default at a feature level.
    pub fn omitted(stored: Option<&DefinedMirror>, level: u32) -> Self {
        match stored.filter(|stored| !stored.is_deleted && !stored.mirror.is_group()) {
            Some(stored) => stored.mirror.vanished,
            None if level >= RELEASE_0_5_LEVEL => Self::Recent,
            None => Self::Keep,
        }
    }

    /// Whether a tag is deleted, if the mirror has had its image since `first_seen`. The upstream can have deleted it at any time after
    /// `last_check`, so it does not matter when the mirror notices that.
    pub fn deletes(self, first_seen: Time, last_check: Time) -> bool {
        match self {
            Self::Keep => false,
            Self::Follow => true,
            Self::Recent => last_check < first_seen.after(RECENT_IMAGE_MS),
        }
    }
}

/// What manages a definition. Changes from other places are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorManagedBy {
    Administrator,
    Configuration,
    /// A custom resource, as `namespace/name`.
    Registry(String),
}

impl fmt::Display for MirrorManagedBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Administrator => f.write_str("administrator"),
            Self::Configuration => f.write_str("configuration"),
            Self::Registry(name) => write!(f, "Registry {name}"),
        }
    }
}

impl MirrorManagedBy {
    /// Completes the sentence "the mirror is managed by …", with how to change it.
    pub fn advice(&self) -> String {
        match self {
            Self::Administrator => "an administrator; change it with `roadstead mirror apply`".into(),
            Self::Configuration => "the configuration; change mirrors.public or the file in mirrors.file".into(),
            Self::Registry(name) => format!("the Registry {name}; change its spec.mirrors"),
        }
    }
}

/// A mirror as the index stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefinedMirror {
    pub name: String,
    pub mirror: Mirror,
    #[serde(rename = "keeper")]
    pub managed_by: MirrorManagedBy,
    /// The mirror was deleted. It fetches nothing, and its record stays until all its content is evicted.
    pub is_deleted: bool,
    /// The pull limits of the upstreams, by their URLs.
    pub limits: BTreeMap<String, PullLimit>,
}

/// How many more manifests an upstream allows to download.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PullLimit {
    pub remaining: u64,
    pub limit: u64,
    /// Whether the upstream has answered 429.
    pub is_exceeded: bool,
    /// When these numbers expire.
    pub until: Time,
}

/// The requests and bytes of a mirror, as processes report them and the index adds them up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorTraffic {
    /// Requests for manifests and blobs that were answered from the cache, and that were not.
    pub hits: u64,
    pub misses: u64,
    /// Bytes of responses to clients, and of responses from upstreams.
    pub served_bytes: u64,
    pub upstream_bytes: u64,
}

impl MirrorTraffic {
    pub const fn add(&mut self, other: &Self) {
        self.hits = self.hits.saturating_add(other.hits);
        self.misses = self.misses.saturating_add(other.misses);
        self.served_bytes = self.served_bytes.saturating_add(other.served_bytes);
        self.upstream_bytes = self.upstream_bytes.saturating_add(other.upstream_bytes);
    }
}

/// What a mirror stores, and its traffic since it was defined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorUsage {
    /// The size of its manifests and blobs. A blob of several repositories counts once.
    pub bytes: u64,
    /// The size of the blobs that are being downloaded.
    pub reserved_bytes: u64,
    pub manifests: u64,
    pub evicted_bytes: u64,
    pub traffic: MirrorTraffic,
    #[serde(default, skip_serializing_if = "Savings::is_empty")]
    pub savings: Savings,
}

/// Splits a repository into the name of the mirror that it would belong to, and its name in the upstream.
pub fn split_mirror(repository: &RepositoryName) -> Option<(&str, &str)> {
    repository.as_str().split_once('/')
}

fn is_empty_or_matches(patterns: &[Pattern], repository: &str) -> bool {
    patterns.is_empty() || matches_any(patterns, repository)
}

impl Mirror {
    pub const fn is_group(&self) -> bool {
        !self.routes.is_empty()
    }

    /// The first route that matches.
    pub fn route(&self, name: &RepositoryName) -> Option<&GroupRoute> {
        self.routes.iter().find(|route| is_empty_or_matches(&route.repositories, name.as_str()))
    }

    pub const fn has_upstream(&self) -> bool {
        !self.from.is_empty()
    }

    /// Whether a repository of the upstream is mirrored.
    pub fn includes(&self, repository: &str) -> bool {
        is_empty_or_matches(&self.repositories, repository)
    }

    /// How long a tag in a repository of the upstream is served without a check. `None` means forever.
    pub fn freshness(&self, repository: &str, tag: &str) -> Option<u64> {
        let applies = |rule: &&TagFreshness| {
            matches_glob(&rule.pattern, tag) && is_empty_or_matches(&rule.repositories, repository)
        };
        self.tags.iter().find(applies).map_or(self.fresh, |rule| rule.fresh)
    }
}

impl DefinedMirror {
    /// Whether it fetches what it lacks.
    pub const fn is_fetching(&self) -> bool {
        !self.is_deleted && self.mirror.has_upstream()
    }

    /// The name and the aliases.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.name).chain(&self.mirror.aliases).map(String::as_str)
    }

    /// Whether `alpine` is short for `library/alpine`.
    pub fn is_docker_hub(&self) -> bool {
        self.names().any(|name| name == DOCKER_HUB)
    }
}
