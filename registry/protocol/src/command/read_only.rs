//! Which commands a process still submits with `storage.read_only`, or without its store. Pure.

use super::Command;
use crate::access::messages::AccessChange;
use crate::mirror::MirrorCommand;
use crate::replication::ReplicationCommand;
use crate::scan::ScanCommand;
use crate::worker::WorkerCommand;

/// The content that a command gives a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushed {
    /// A blob, or a part of one.
    Blob,
    /// A manifest, whose sender then expects that it can be pulled.
    Image,
}

impl Command {
    #[cfg_attr(feature = "next-level", allow(clippy::match_same_arms))]
    pub fn pushed(&self) -> Option<Pushed> {
        match self {
            Self::OnBehalf(on_behalf) => on_behalf.command.pushed(),
            Self::Evaluated(evaluated) => evaluated.command.pushed(),
            Self::RecordUpload(_) | Self::JoinSegments(_) | Self::CommitBlob(_) | Self::MountBlob(_) => {
                Some(Pushed::Blob)
            }
            Self::PutManifest(_) | Self::MountManifest(_) | Self::Promote(_) => Some(Pushed::Image),
            #[cfg(feature = "next-level")]
            Self::UpgradeProbe(_) => None,
            Self::Access(_)
            | Self::Mirror(_)
            | Self::Scan(_)
            | Self::Replication(_)
            | Self::Worker(_)
            | Self::Gate(_)
            | Self::FollowDefinitions(_)
            | Self::Bootstrap(_)
            | Self::SetGcSettings(_)
            | Self::RaiseLevel(_)
            | Self::PinBackup(_)
            | Self::ForgetBackup(_)
            | Self::RenewLink(_)
            | Self::MarkDamaged(_)
            | Self::MarkIntact(_)
            | Self::RecordPulls(_)
            | Self::ReportImageUsage(_)
            | Self::ForgetImageUsage(_)
            | Self::CancelUpload(_)
            | Self::DeleteBlob(_)
            | Self::DeleteManifest(_)
            | Self::DeleteTag(_)
            | Self::MoveTags(_)
            | Self::DeleteImages(_)
            | Self::DeleteSelected(_)
            | Self::Undo(_)
            | Self::Expire(_)
            | Self::CloseDay(_)
            | Self::ForgetObjects(_)
            | Self::ReplaceSegments(_) => None,
        }
    }

    /// Whether pulls, logins or backups need the command. What it records after the last backup is lost with the old storage, so it must
    /// be something that the registry can learn again, or do without.
    #[cfg_attr(feature = "next-level", allow(clippy::match_same_arms))]
    pub fn is_allowed_when_read_only(&self) -> bool {
        match self {
            Self::OnBehalf(on_behalf) => on_behalf.command.is_allowed_when_read_only(),
            Self::Evaluated(evaluated) => evaluated.command.is_allowed_when_read_only(),
            Self::Access(change) => matches!(
                **change,
                AccessChange::PutKey { .. }
                    | AccessChange::RecordTokenUse { .. }
                    | AccessChange::PutSession(_)
                    | AccessChange::RenewSession { .. }
                    | AccessChange::DeleteSession { .. }
                    | AccessChange::SuspendExternalUser { .. }
            ),
            // A gate on pulls waits for the scan of an image, and a mirror must store the image for that.
            Self::Mirror(command) => !matches!(**command, MirrorCommand::Evict { .. }),
            Self::Scan(command) => !matches!(**command, ScanCommand::Request { .. } | ScanCommand::ConfirmDatabase),
            // Without its lease, a replication copies nothing. It still passes pulls through.
            Self::Replication(command) => matches!(**command, ReplicationCommand::AddMiss { .. }),
            Self::Worker(command) => !matches!(**command, WorkerCommand::ApplyRetention(_)),
            Self::Bootstrap(_)
            | Self::SetGcSettings(_)
            | Self::RaiseLevel(_)
            | Self::PinBackup(_)
            | Self::ForgetBackup(_)
            | Self::RenewLink(_)
            | Self::MarkDamaged(_)
            | Self::MarkIntact(_)
            | Self::RecordPulls(_)
            | Self::ReportImageUsage(_)
            | Self::Gate(_) => true,
            #[cfg(feature = "next-level")]
            Self::UpgradeProbe(_) => true,
            Self::RecordUpload(_)
            | Self::FollowDefinitions(_)
            | Self::JoinSegments(_)
            | Self::CancelUpload(_)
            | Self::CommitBlob(_)
            | Self::MountBlob(_)
            | Self::DeleteBlob(_)
            | Self::PutManifest(_)
            | Self::MountManifest(_)
            | Self::DeleteManifest(_)
            | Self::DeleteTag(_)
            | Self::MoveTags(_)
            | Self::Promote(_)
            | Self::DeleteImages(_)
            | Self::DeleteSelected(_)
            | Self::Undo(_)
            | Self::ForgetImageUsage(_)
            | Self::Expire(_)
            | Self::CloseDay(_)
            | Self::ForgetObjects(_)
            | Self::ReplaceSegments(_) => false,
        }
    }
}
