//! The commands with which processes store what they have fetched from an upstream. They have no caller: the permission to pull is enough
//! to cause them. Definitions are changed by [`crate::access::messages::AccessChange`].

use serde::{Deserialize, Serialize};

use super::{MirrorTraffic, PullLimit};
use crate::content::{HashState, PutManifest};
use crate::delta::Savings;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::Segment;
use roadstead_types::time::Time;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorCommand {
    PutManifest(Box<FetchedManifest>),
    CheckTag(CheckTag),
    /// Records that a manifest is pulled.
    RecordUse {
        repository: RepositoryName,
        digest: Digest,
    },
    /// Records that the repository has all signatures and other attachments that the upstream had for a manifest.
    RecordAttachments {
        repository: RepositoryName,
        digest: Digest,
    },
    /// Allows anonymous callers again, because the upstream shows them the manifest that caused the restriction.
    LiftRestriction {
        repository: RepositoryName,
        digest: Digest,
    },
    ClaimFill(ClaimFill),
    RecordFill(RecordFill),
    FinishFill(FinishFill),
    /// Gives up a lease. With `discard`, the recorded segments are condemned. Otherwise another process can continue.
    ReleaseFill {
        lease: CacheFillLease,
        discard: bool,
    },
    /// Evicts images that are unused or exceed the size of the mirror, a bounded number.
    Evict {
        mirror: String,
    },
    AddTraffic {
        mirror: String,
        traffic: MirrorTraffic,
    },
    AddSavings {
        mirror: String,
        savings: Savings,
    },
    /// Records the pull limit of the upstream at `url`.
    SetLimit {
        mirror: String,
        url: String,
        limit: PullLimit,
    },
}

/// Stores a manifest from an upstream, whose parts may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchedManifest {
    /// Its tags and its condition are ignored. A blob with the size 0 has an unknown size, and is never stored.
    pub manifest: PutManifest,
    /// The tag under which it was fetched.
    pub tag: Option<TagAtUpstream>,
    /// Whether the upstream hides it from anonymous clients.
    pub is_restricted: bool,
}

/// A tag for which the upstream was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagAtUpstream {
    pub tag: Tag,
    /// The [`super::TagCheck::revision`] of the tag before the request; 0 if there was none. If it has another one by now, the command is
    /// refused. So a late answer never replaces a newer one.
    pub revision: u64,
    /// When the request began.
    pub time: Time,
}

/// Records the result of a check that needs no new manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckTag {
    pub repository: RepositoryName,
    pub tag: TagAtUpstream,
    /// A manifest of the repository. `None` means that the upstream no longer has the tag.
    pub digest: Option<Digest>,
}

/// Names a fill, the download of a blob into a mirror, and the holder of its lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheFillLease {
    pub repository: RepositoryName,
    pub digest: Digest,
    /// A random number for each attempt.
    pub holder: u64,
}

/// Takes the lease of a cache fill if it is free or has expired, and starts the fill if there is none. A blob that another public
/// repository of the mirror has is linked instead. [`super::GetCacheFill`] tells the result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimFill {
    pub lease: CacheFillLease,
    pub duration: u64,
}

/// Renews a lease, and appends a segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordFill {
    pub lease: CacheFillLease,
    pub duration: u64,
    /// The segment, and the state of the hash after it. The fill must be at the offset where the segment begins.
    pub segment: Option<(Segment, HashState)>,
}

/// Turns a fill into a blob of the repository. The holder has verified the digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishFill {
    pub lease: CacheFillLease,
    /// The rest of the blob after the recorded segments.
    pub segment: Segment,
}
