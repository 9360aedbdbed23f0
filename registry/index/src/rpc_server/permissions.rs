//! The calls that a process may make, by the role in its certificate. Pure.

use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::command::Command;
use roadstead_protocol::mirror::MirrorCommand;
use roadstead_protocol::rpc::Role;
use roadstead_protocol::rpc::messages::Fault;
use roadstead_protocol::rpc::paths::{REPLACE_PATH, STATUS_PATH};
use roadstead_protocol::upkeep::UpkeepCommand;

/// Whether a role may make a call.
pub(super) fn check_role(role: Role, path: &str) -> Result<(), Fault> {
    if path == STATUS_PATH {
        return Ok(());
    }
    let needs: &[Role] = if path.starts_with("/raft/") || path == REPLACE_PATH {
        &[Role::Index]
    } else if path.starts_with("/index/") {
        &[Role::Registry, Role::Index, Role::Admin]
    } else {
        &[Role::Admin]
    };
    if needs.contains(&role) { Ok(()) } else { Err(Fault::Forbidden { needs: needs[0].uri().into() }) }
}

/// Whether a command serves a client of the registry, so that a registry process may send it. The others maintain the
/// index, and only its nodes propose them.
pub(super) fn is_allowed_for_registry(command: &Command) -> bool {
    let housekeeping = |change: &AccessChange| {
        matches!(
            change,
            AccessChange::NoteUse { .. }
                | AccessChange::PutKey { .. }
                | AccessChange::TakeFirst { .. }
                | AccessChange::PutSession(_)
                | AccessChange::RenewSession { .. }
| AccessChange::DeleteSession { .. }
                | AccessChange::SuspendPerson { .. }
                // From the configuration of the process.
                | AccessChange::PutMirror { .. }
                | AccessChange::DeleteMirror { .. }
        )
    };
    match command {
        Command::OnBehalf(on_behalf) => {
            matches!(on_behalf.command, Command::Access(_)) || is_allowed_for_registry(&on_behalf.command)
        }
        Command::Access(change) => housekeeping(change),
        Command::Mirror(command) => !matches!(**command, MirrorCommand::Evict { .. }),
        Command::Upkeep(command) => {
            matches!(**command, UpkeepCommand::RecordUseGap { .. } | UpkeepCommand::AddCacheTraffic(_))
        }
        Command::RecordUpload(_)
        | Command::CancelUpload(_)
        | Command::CommitBlob(_)
        | Command::MountBlob(_)
        | Command::RenewLink(_)
        | Command::DeleteBlob(_)
        | Command::PutManifest(_)
        | Command::DeleteTag(_)
        | Command::DeleteManifest(_)
        | Command::MarkDamaged(_)
        | Command::MoveTags(_)
        | Command::MountManifest(_)
        | Command::Promote(_)
        | Command::DeleteImages(_)
        | Command::Undo(_)
        | Command::RecordPulls(_)
        | Command::ReportUses(_)
        | Command::ForgetUses(_) => true,
        Command::Bootstrap(_)
        | Command::SetPolicy(_)
        | Command::Expire(_)
        | Command::CloseDay(_)
        | Command::ForgetObjects(_)
        | Command::ReplaceSegments(_)
        | Command::PinBackup(_)
        | Command::ForgetBackup(_)
        | Command::RaiseLevel(_) => false,
        #[cfg(feature = "next-level")]
        Command::Note(_) => false,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::{COMMANDS_PATH, QUERIES_PATH};
    use super::*;
    use roadstead_protocol::command::{BlobLink, CloseDay, Expire, ForgetObjects, RaiseLevel, RetentionSettings};
    use roadstead_protocol::rpc::paths::{CHANGE_MEMBERSHIP_PATH, JOIN_PATH};
    use roadstead_types::digest::Digest;

    #[test]
    fn maintenance_commands_are_not_accepted_from_a_registry_process() {
        let link = || BlobLink { repository: "a".parse().unwrap(), digest: Digest::of(b"") };
        assert!(
            is_allowed_for_registry(&Command::RenewLink(link()))
                && is_allowed_for_registry(&Command::DeleteBlob(link()))
        );
        for command in [
            Command::CloseDay(CloseDay { day: u32::MAX }),
            Command::SetPolicy(RetentionSettings::default()),
            Command::Expire(Expire { limit: 1 }),
            Command::ForgetObjects(ForgetObjects { keys: Vec::new() }),
            Command::RaiseLevel(RaiseLevel { level: 9 }),
        ] {
            assert!(!is_allowed_for_registry(&command), "{command:?}");
        }
    }

    #[test]
    fn a_certificate_allows_only_the_calls_that_its_role_needs() {
        for (path, index, registry, admin) in [
            ("/raft/append", true, false, false),
            ("/raft/vote", true, false, false),
            (COMMANDS_PATH, true, true, true),
            (QUERIES_PATH, true, true, true),
            (STATUS_PATH, true, true, true),
            (REPLACE_PATH, true, false, false),
            (JOIN_PATH, false, false, true),
            (CHANGE_MEMBERSHIP_PATH, false, false, true),
            ("/admin/anything", false, false, true),
            ("/", false, false, true),
        ] {
            for (role, allowed) in [(Role::Index, index), (Role::Registry, registry), (Role::Admin, admin)] {
                assert_eq!(check_role(role, path).is_ok(), allowed, "{role:?} {path}");
            }
        }
    }
}
