//! Which permissions each command needs.

use crate::features::access::guard::{ResolvedCaller, resolve_caller};
use crate::features::access::{delegation, managed, managed_resources, team_objects};
use crate::features::{relatives, scans};
use crate::operations::replications::commands::is_importable;
use crate::operations::{replications, undo};
use crate::records::manifests::MAX_TAGS_PER_DELETION;
use crate::records::{settings, tags, uses};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::caller::{Caller, Denial};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::changes::{DeleteImages, MAX_TAG_MOVES, MountManifest, MoveTags, TagMove, Undo};
use roadstead_protocol::command::{Command, MountBlob, PutManifest};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, SESSIONS_LEVEL};
use roadstead_protocol::replication::ReplicationCommand;
use roadstead_protocol::uses::{ForgetImageUsage, ReportImageUsage};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// Authorizes a command when it is applied. Returns the command, without mount sources that the caller cannot pull.
pub fn authorize_command<'c>(
    records: &dyn Records,
    caller: &Caller,
    command: &'c Command,
) -> Result<Result<std::borrow::Cow<'c, Command>, Denial>, RecordsError> {
    let resolved = match resolve_caller(records, caller)? {
        Ok(resolved) => resolved,
        Err(denial) => return Ok(Err(denial)),
    };

    let result = match command {
        Command::RecordUpload(record) => resolved.check(Verb::Push, &record.repository),
        Command::JoinSegments(join) => resolved.check(Verb::Push, &join.repository),
        Command::CancelUpload(cancel) => resolved.check(Verb::Push, &cancel.repository),
        Command::CommitBlob(commit) => resolved.check(Verb::Push, &commit.repository),
        // Sent for a HEAD request, or for a repeated push.
        Command::RenewLink(link) => resolved
            .check(Verb::Pull, &link.repository)
            .or_else(|denial| resolved.check(Verb::Push, &link.repository).map_err(|_| denial)),
        Command::DeleteBlob(link) => resolved.check(Verb::Delete, &link.repository),
        Command::DeleteTag(delete) => resolved
            .check(Verb::Delete, &delete.repository)
            .and_then(|()| resolved.may_change(&delete.repository, [&delete.tag])),
        Command::DeleteManifest(delete) => {
            let name = &delete.repository;
            let digest = &delete.digest;
            match resolved.check(Verb::Delete, name) {
                Ok(()) if !resolved.policies.rules.has_write_once_tags() => Ok(()),
                Ok(()) => resolved.may_change(name, &tags::tags_of(records, name, digest, MAX_TAGS_PER_DELETION)?),
                Err(denial) => Err(denial),
            }
        }
        Command::PutManifest(put) => may_put(records, &resolved, put)?,
        Command::MountBlob(mount) => {
            let readable = |name: &&RepositoryName| resolved.check(Verb::Pull, name).is_ok();
            let from = mount.from.iter().filter(readable).cloned().collect();
            let mount = MountBlob { from, ..mount.clone() };
            let result = resolved.check(Verb::Push, &mount.repository);
            return Ok(result.map(|()| std::borrow::Cow::Owned(Command::MountBlob(mount))));
        }
        Command::Access(change) => {
            let result = may_change(records, &resolved, change)?;
            let is_checked = result.is_ok() && settings::level(records)? >= RELEASE_0_3_LEVEL;
            if is_checked && !delegation::allows(records, &resolved, change)? { Err(Denial::Denied) } else { result }
        }
        Command::MoveTags(moves) => may_move(records, &resolved, moves)?,
        Command::MountManifest(mount) => may_mount(&resolved, mount),
        Command::Promote(promote) => {
            let mounts = promote.mounts.iter().try_for_each(|mount| may_mount(&resolved, mount));
            mounts.and(may_move(records, &resolved, &promote.moves)?)
        }
        Command::DeleteImages(delete) => may_delete_images(records, &resolved, delete)?,
        Command::DeleteSelected(delete) => resolved.check(Verb::Delete, &delete.repository),
        Command::Replication(command) => may_import(records, &resolved, command)?,
        Command::Scan(command) => scans::commands::authorize(&resolved, command),
        Command::Undo(undo) => may_undo(records, &resolved, undo)?,
        Command::ReportImageUsage(ReportImageUsage { cluster, .. })
        | Command::ForgetImageUsage(ForgetImageUsage { cluster }) => may_report(records, &resolved, cluster)?,
        // All other commands are internal and never have a caller.
        Command::Bootstrap(_)
        | Command::SetGcSettings(_)
        | Command::Expire(_)
        | Command::CloseDay(_)
        | Command::ForgetObjects(_)
        | Command::MarkDamaged(_)
        | Command::MarkIntact(_)
        | Command::ReplaceSegments(_)
        | Command::PinBackup(_)
        | Command::ForgetBackup(_)
        | Command::RaiseLevel(_)
        | Command::OnBehalf(_)
        | Command::Gate(_)
        | Command::Evaluated(_)
        | Command::FollowDefinitions(_)
        | Command::RecordPulls(_)
        | Command::Mirror(_)
        | Command::Worker(_) => Err(Denial::Denied),
        #[cfg(feature = "next-level")]
        Command::UpgradeProbe(_) => Err(Denial::Denied),
    };

    Ok(result.map(|()| std::borrow::Cow::Borrowed(command)))
}

/// Authorizes the push of a manifest, which needs `overwrite` as well if it moves a tag.
fn may_put(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    put: &PutManifest,
) -> Result<Result<(), Denial>, RecordsError> {
    let name = &put.repository;
    if let Err(denial) = resolved.check(Verb::Push, name) {
        return Ok(Err(denial));
    }

    let may_move = resolved.check(Verb::Overwrite, name);
    if may_move.is_ok() && !resolved.policies.rules.has_write_once_tags() {
        return Ok(Ok(()));
    }

    for tag in &put.tags {
        if tags::get(records, name, tag)?.is_some_and(|record| record.digest != put.digest) {
            let result = may_move.and_then(|()| resolved.may_change(name, [tag]));
            if result.is_err() {
                return Ok(result);
            }
        }
    }

    Ok(Ok(()))
}

/// Authorizes that a tag is set or deleted. `to` is its new manifest.
fn may_point(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    name: &RepositoryName,
    tag: &Tag,
    to: Option<&Digest>,
) -> Result<Result<(), Denial>, RecordsError> {
    let verb = match (to, tags::get(records, name, tag)?) {
        (None, _) => Verb::Delete,
        (Some(to), Some(record)) if record.digest != *to => Verb::Overwrite,
        (Some(_), _) => return Ok(resolved.check(Verb::Push, name)),
    };
    let result = if verb == Verb::Overwrite { resolved.check(Verb::Push, name) } else { Ok(()) };
    Ok(result.and_then(|()| resolved.check(verb, name)).and_then(|()| resolved.may_change(name, [tag])))
}

fn may_mount(resolved: &ResolvedCaller, mount: &MountManifest) -> Result<(), Denial> {
    resolved.check(Verb::Pull, &mount.from).and_then(|()| resolved.check(Verb::Push, &mount.repository))
}

fn may_move(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    moves: &MoveTags,
) -> Result<Result<(), Denial>, RecordsError> {
    for TagMove { repository, tag, to, .. } in moves.moves.iter().take(MAX_TAG_MOVES) {
        let result = may_point(records, resolved, repository, tag, to.as_ref())?;
        if result.is_err() {
            return Ok(result);
        }
    }
    Ok(Ok(()))
}

/// Only the tags that an import would set need a permission besides `push`.
fn may_import(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    command: &ReplicationCommand,
) -> Result<Result<(), Denial>, RecordsError> {
    if let ReplicationCommand::ImportExport(export) = command {
        let mut result = export.all_repositories().into_iter().try_for_each(|name| resolved.check(Verb::Push, name));
        for item in export.tags.iter().take(MAX_TAG_MOVES) {
            if result.is_err() || !replications::imports::is_importable(records, export, item)? {
                continue;
            }

            let name = &item.repository;
            result = match &item.tag {
                // Only its place in the order changes, which decides what retention deletes.
                Some(tag)
                    if !item.deleted && tags::get(records, name, tag)?.is_some_and(|it| it.digest == item.digest) =>
                {
                    resolved.check(Verb::Delete, name)
                }
                Some(tag) => may_point(records, resolved, name, tag, Some(&item.digest).filter(|_| !item.deleted))?,
                None => resolved.check(Verb::Delete, name),
            };
        }
        return Ok(result);
    }

    if let ReplicationCommand::PushTag { repository, tag: copy } = command {
        let result = may_point(records, resolved, repository, &copy.tag, Some(&copy.digest))?;
        return Ok(result.and_then(|()| resolved.check(Verb::Delete, repository)));
    }

    let ReplicationCommand::CopyTags { holder: None, repository, tags } = command else {
        return Ok(Err(Denial::Denied));
    };
    let mut result = resolved.check(Verb::Push, repository);
    for copy in tags.iter().take(MAX_TAG_MOVES) {
        if result.is_ok() && is_importable(records, repository, copy)? {
            result = may_point(records, resolved, repository, &copy.tag, Some(&copy.digest))?;
        }
    }
    Ok(result)
}

fn may_delete_images(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    delete: &DeleteImages,
) -> Result<Result<(), Denial>, RecordsError> {
    let name = &delete.repository;
    if let Err(denial) = resolved.check(Verb::Delete, name) {
        return Ok(Err(denial));
    }

    if !resolved.policies.rules.has_write_once_tags() || resolved.check(Verb::Admin, name).is_ok() {
        return Ok(Ok(()));
    }

    let tags = match &delete.digest {
        Some(digest) => relatives::deleted_tags(records, name, digest, MAX_TAGS_PER_DELETION)?,
        None => tags::all(records, name, MAX_TAGS_PER_DELETION)?,
    };
    // With so many tags, not all of them were examined.
    if tags.len() >= MAX_TAGS_PER_DELETION {
        return Ok(Err(Denial::WriteOnce));
    }
    Ok(resolved.may_change(name, &tags))
}

fn may_undo(records: &dyn Records, resolved: &ResolvedCaller, undo: &Undo) -> Result<Result<(), Denial>, RecordsError> {
    let may_see = |name: &RepositoryName| resolved.check(Verb::Pull, name);
    // Others must not learn whether something has changed there.
    if let Some(Err(denial)) = undo.repository.as_ref().map(may_see) {
        return Ok(Err(denial));
    }

    for undo::Step { repository, action } in undo::plan(records, undo)? {
        if may_see(&repository).is_err() {
            return Ok(Err(Denial::Absent));
        }

        let result = match &action {
            undo::Action::RestoreManifest { .. } => resolved.check(Verb::Push, &repository),
            undo::Action::PointTag { tag, to } => may_point(records, resolved, &repository, tag, to.as_ref())?,
            undo::Action::Skip { .. } => Ok(()),
        };
        if result.is_err() {
            return Ok(result);
        }
    }

    Ok(Ok(()))
}

/// Authorizes a change of the images that a cluster uses. The list belongs to the caller that reported first.
fn may_report(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    cluster: &str,
) -> Result<Result<(), Denial>, RecordsError> {
    let cluster = uses::cluster(records, cluster)?;
    let is_owner = cluster.as_ref().is_none_or(|cluster| cluster.owner == resolved.subject);
    // Reports must go on when an administrator takes the robot over.
    let first_authors = cluster.map(|cluster| cluster.repository_admins).unwrap_or_default();
    let is_allowed = is_owner
        && resolved.subject.is_some()
        && resolved.limits.is_none()
        && !resolved.has_token_of_other_author(records, &first_authors)?;
    Ok(if is_allowed { Ok(()) } else { resolved.check_administrator() })
}

fn may_change(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    change: &AccessChange,
) -> Result<Result<(), Denial>, RecordsError> {
    if let Err(denial) = team_objects::authorize(records, resolved, change)? {
        return Ok(Err(denial));
    }

    let result = match change {
        AccessChange::SetPassword { account, .. } | AccessChange::DeleteToken { account, .. } => {
            resolved.check_owner(account)
        }
        AccessChange::PutToken(put) => resolved.check_owner(&put.account),
        AccessChange::PutAccount(_)
        | AccessChange::DeleteAccount { .. }
        | AccessChange::DeleteExternalUser { .. }
        | AccessChange::ChangeGroup { .. }
        | AccessChange::PutPolicy { .. }
        | AccessChange::DeletePolicy { .. }
        | AccessChange::EditPolicy(_)
        | AccessChange::PutQuota { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::PutMirror { .. }
        | AccessChange::DeleteMirror { .. }
        | AccessChange::SetManagedBy(_)
        | AccessChange::PutTeam { .. }
        | AccessChange::DeleteTeam { .. }
        | AccessChange::PutIssuer { .. }
        | AccessChange::DeleteIssuer { .. } => resolved.check_administrator(),
        AccessChange::Resource(change) => return managed_resources::authorize(records, resolved, change),
        // Only processes submit these, without a caller.
        AccessChange::RecordTokenUse { .. }
        | AccessChange::PutKey { .. }
        | AccessChange::CreateSetupToken { .. }
        | AccessChange::CreateFirstAdmin { .. }
        | AccessChange::PutSession(_)
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. }
        | AccessChange::SuspendExternalUser { .. } => Err(Denial::Denied),
    };

    let is_managed = result.is_err()
        && resolved.limits.is_none()
        && settings::level(records)? >= SESSIONS_LEVEL
        && managed::allows(records, resolved, change)?;
    Ok(if is_managed { Ok(()) } else { result })
}
