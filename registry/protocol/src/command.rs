//! Commands: the changes that can be proposed to the index, and the replies to them.
//!
//! These types are both a wire format and a disk format, because log entries contain them. A field may be added with
//! `#[serde(default)]` or as an `Option`. Nothing may be renamed or removed, and a new variant needs a new feature level.
//! `testdata/` has a sample of each released form.

pub mod read_only;
mod traits;
mod uncopied;

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::traits::{LARGE_COMMAND_BYTES, Sender, Traits};
use super::access::messages::AccessChange;
use super::changes::{Changed, DeleteImages, MountManifest, MoveTags, Promote, Undo};
use super::mirror::MirrorCommand;
pub use super::refusal::Refusal;
use super::uses::{ForgetImageUsage, RecordPulls, ReportImageUsage};
use super::worker::WorkerCommand;
pub use crate::content::{
    BlobLink, CancelUpload, CommitBlob, Condition, DeleteManifest, DeleteTag, FinishedUpload, HashState, JoinSegments,
    ManifestPart, MountBlob, PutManifest, RecordUpload, UploadId,
};
use crate::followed::FollowDefinitions;
use crate::gate::{GateCommand, GateDecision};
use crate::image_list::DeleteSelected;
pub use crate::maintenance::{
    CloseDay, Expire, ForgetBackup, ForgetObjects, GcSettings, MarkDamaged, MarkIntact, PinBackup, ReplaceSegments,
    StoredSnapshot,
};
use crate::permission::caller::Caller;
use crate::replication::ReplicationCommand;
use crate::scan::ScanCommand;
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// Identifies one submission of a command. A retry has the same id, so that it gets the same reply and is not applied again.
///
/// The id begins with the index time that its sender knows, which limits how long replies must be stored. An id that is more than five
/// minutes behind is refused with [`Refusal::RequestTooOld`]. So a sender that was idle requests the index time before it creates an id.
/// On the leader, that is the running clock, not the time of the last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestId(pub u128);

impl RequestId {
    /// An id from a sender whose latest known index time is `seen`.
    pub const fn new(seen: Time, random: u128) -> Self {
        Self(((seen.0 as u128) << 80) | (random >> 48))
    }

    /// The latest index time that its sender knew.
    pub const fn seen(self) -> Time {
        Time((self.0 >> 80) as u64)
    }
}

/// A command as stored in the log, with its time and its request id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    pub time: Time,
    pub request: RequestId,
    /// The caller, for history and audit. `None` for internal commands and for anonymous clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    pub command: Command,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.command.traits().name, self.time.0)
    }
}

/// A change proposed to the index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Bootstraps a cluster; always its first command. It is idempotent, and refused with other arguments.
    Bootstrap(Bootstrap),
    #[serde(rename = "SetPolicy")]
    SetGcSettings(GcSettings),
    /// Appends a segment to an upload, if the upload is at the expected offset.
    RecordUpload(RecordUpload),
    /// Replaces consecutive segments of an open upload with one object that has the same bytes.
    JoinSegments(JoinSegments),
    CancelUpload(CancelUpload),
    /// Turns an upload, or the body of a single POST, into a blob of the repository.
    CommitBlob(CommitBlob),
    /// Links a blob from another repository.
    MountBlob(MountBlob),
    /// Restarts the grace period of an unreferenced link.
    RenewLink(BlobLink),
    DeleteBlob(BlobLink),
    PutManifest(Box<PutManifest>),
    DeleteTag(DeleteTag),
    DeleteManifest(DeleteManifest),
    /// Processes the due items of the expiry queue, at most `limit`.
    Expire(Expire),
    /// Refuses new objects whose key has this day or an earlier one from now on.
    CloseDay(CloseDay),
    /// Removes the records of condemned objects that were deleted from the store.
    ForgetObjects(ForgetObjects),
    /// Marks a blob that a read or a scrub found damaged. The next push of the blob replaces its bytes.
    MarkDamaged(MarkDamaged),
    /// Removes that mark from a blob that was read completely since.
    MarkIntact(MarkIntact),
    /// Replaces the segments of a blob with one object that has the same bytes.
    ReplaceSegments(ReplaceSegments),
    /// Starts or completes a backup. The objects to which it refers are retained from its start on.
    PinBackup(PinBackup),
    /// Removes the pin of a backup that was deleted from the store.
    ForgetBackup(ForgetBackup),
    /// Puts a feature level in force. The present level or a lower one changes nothing.
    RaiseLevel(RaiseLevel),
    /// Changes accounts, tokens, policies or other settings of access control.
    Access(Box<AccessChange>),
    /// Another command, applied only if this caller has permission.
    OnBehalf(Box<OnBehalf>),
    MoveTags(MoveTags),
    MountManifest(MountManifest),
    Promote(Promote),
    DeleteImages(DeleteImages),
    DeleteSelected(DeleteSelected),
    Undo(Undo),
    RecordPulls(RecordPulls),
    #[serde(rename = "ReportUses")]
    ReportImageUsage(ReportImageUsage),
    #[serde(rename = "ForgetUses")]
    ForgetImageUsage(ForgetImageUsage),
    Mirror(Box<MirrorCommand>),
    #[serde(rename = "Upkeep")]
    Worker(Box<WorkerCommand>),
    Replication(Box<ReplicationCommand>),
    Scan(Box<ScanCommand>),
    Gate(Box<GateCommand>),
    /// Another command, with decisions for the guarded tags that it sets.
    Evaluated(Box<Evaluated>),
    FollowDefinitions(Box<FollowDefinitions>),
    /// A command that the previous release does not know, for tests of upgrades.
    #[cfg(feature = "next-level")]
    #[serde(rename = "Note")]
    UpgradeProbe(UpgradeProbe),
}

impl From<WorkerCommand> for Command {
    fn from(command: WorkerCommand) -> Self {
        Self::Worker(Box::new(command))
    }
}

/// A command with its caller. It is applied only if the caller has the permission at that point of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnBehalf {
    pub caller: Caller,
    pub command: Command,
}

/// Another command with the decisions that the index has demanded for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evaluated {
    /// That of the gates and exceptions which the decisions follow from. With another one, they do not count.
    pub revision: u64,
    /// Sorted by their candidates.
    pub decisions: Vec<GateDecision>,
    pub command: Command,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bootstrap {
    pub cluster: String,
    pub epoch: u64,
    /// The key of the MAC in upload ids; 32 random bytes.
    pub upload_key: Bytes,
    /// The feature level at which the cluster begins; `None` is the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<u32>,
}

/// Omits the upload key, which is a secret.
impl fmt::Debug for Bootstrap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, epoch, level, upload_key: _ } = self;
        f.debug_struct("Bootstrap")
            .field("cluster", cluster)
            .field("epoch", epoch)
            .field("level", level)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    pub level: u32,
}

#[cfg(feature = "next-level")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeProbe {
    pub text: String,
}

/// The reply of the state machine to a command.
pub type Reply = Result<Outcome, Refusal>;

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Done,
    /// The upload is at `offset` now.
    Upload {
        offset: u64,
    },
    /// The blob is linked. With `known`, its bytes were stored already, and the objects of this command are condemned.
    Blob {
        known: bool,
    },
    /// The blob was linked from this repository.
    Mounted {
        from: RepositoryName,
    },
    /// The manifest is stored. `existed` tells whether the repository had it before.
    Manifest {
        existed: bool,
    },
    /// The tag is deleted. It pointed at `digest`.
    TagDeleted {
        digest: Digest,
    },
    /// `done` items were processed. With `more`, other due items are left for the next command.
    Expired {
        done: u32,
        more: bool,
    },
    /// Tags and manifests were changed.
    Changed(Changed),
    /// The mirror or a quota has no space for a blob, even after evictions.
    NoSpace,
}
