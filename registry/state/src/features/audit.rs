//! The audit log: changes that were made or denied, in the order of the log entries. Records are kept for 90 days.

use serde::{Deserialize, Serialize};

use crate::entry::Entry;
use crate::features::gates;
use crate::records::{events, settings};
use crate::tables;
use crate::tables::{RecordsError, Table, Transaction, keys, load};
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::{AccessChange, AuditEntry};
use roadstead_protocol::changes::Promote;
use roadstead_protocol::command::{Command, Refusal, Reply};
use roadstead_protocol::feature_level::AUDIT_LEVEL;
use roadstead_protocol::mirror::MirrorCommand;
use roadstead_protocol::replication::ReplicationCommand;
use roadstead_protocol::scan::ScanCommand;
use roadstead_protocol::worker::WorkerCommand;
use roadstead_types::time::Time;

/// How long records are kept, in milliseconds, and how many expired ones are removed with each new one.
const AUDIT_RETENTION_MS: u64 = 90 * 24 * 3_600_000;
const AUDIT_TRIM_RECORDS: usize = 2;
/// How many of the definitions that one entry follows its record names.
const MAX_NAMED_DEFINITIONS: usize = 10;

/// The key of the position where the table begins.
const AUDIT_BEGIN_KEY: &[u8] = b"audit";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Begins {
    /// Records before this position were removed.
    position: u64,
}

/// Records a command and its result, if the audit log covers it.
pub fn record_command(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &Command,
    reply: &Reply,
) -> Result<(), RecordsError> {
    let refusal = match reply {
        Ok(_) => None,
        Err(Refusal::Forbidden { denial }) => Some(*denial),
        // Other refusals are no access decisions, and nothing was changed.
        Err(_) => return Ok(()),
    };

    let command = if let Command::Evaluated(evaluated) = command { &evaluated.command } else { command };
    let (command, caller) = match command {
        Command::OnBehalf(on_behalf) => (&on_behalf.command, Some(&on_behalf.caller)),
        command => (command, None),
    };
    let Some(mut audited) = audited(command, caller).or_else(|| gates::definitions::audited(entry, command)) else {
        return Ok(());
    };

    // These commands do not say what they change, but their events do.
    if matches!(command, Command::Undo(_) | Command::DeleteSelected(_) | Command::Worker(_) | Command::Replication(_)) {
        for event in events::of_entry(transaction, &settings::clock(transaction)?, entry.position)? {
            audited.add_change(&event.repository, event.change.tag());
        }
        if matches!(command, Command::Worker(_)) && audited.repository.is_none() {
            return Ok(());
        }
    }

    // Members of an older version do not store this field, and all states must be equal.
    if audited.change.is_some() && settings::level(transaction)? < AUDIT_LEVEL {
        audited.change = None;
    }

    audited.position = entry.position;
    audited.time = entry.time;
    audited.who = entry.who.map(str::to_owned);
    audited.refused = refusal.or(audited.refused);

    transaction.save(Table::Audit, &keys::position(entry.position), &audited);
    trim(transaction, entry)
}

fn audited(command: &Command, caller: Option<&Caller>) -> Option<AuditEntry> {
    let mut audited = AuditEntry {
        action: command.traits().name.to_owned(),
        from: caller.and_then(|caller| caller.from),
        ..AuditEntry::default()
    };

    match command {
        Command::PutManifest(put) if caller.is_some() => {
            audited.repository = Some(put.repository.clone());
            audited.tags.clone_from(&put.tags);
            audited.digest = Some(put.digest);
        }
        Command::DeleteTag(delete) if caller.is_some() => {
            audited.repository = Some(delete.repository.clone());
            audited.tags = vec![delete.tag.clone()];
        }
        Command::DeleteManifest(delete) if caller.is_some() => {
            audited.repository = Some(delete.repository.clone());
            audited.digest = Some(delete.digest);
        }
        Command::DeleteBlob(link) if caller.is_some() => {
            audited.repository = Some(link.repository.clone());
            audited.digest = Some(link.digest);
        }
        Command::MoveTags(moves) | Command::Promote(Promote { moves, .. }) => {
            if moves.moves.iter().all(|tag_move| tag_move.to.is_none()) {
                "delete_tag".clone_into(&mut audited.action);
            }
            for tag_move in &moves.moves {
                audited.add_change(&tag_move.repository, Some(&tag_move.tag));
            }
        }
        Command::MountManifest(mount) => {
            audited.repository = Some(mount.repository.clone());
            audited.digest = Some(mount.digest);
        }
        Command::DeleteImages(delete) => {
            audited.repository = Some(delete.repository.clone());
            audited.digest = delete.digest;
        }
        Command::DeleteSelected(delete) => audited.repository = Some(delete.repository.clone()),
        Command::Undo(undo) => {
            audited.repository.clone_from(&undo.repository);
            audited.subject = Some(undo.position.to_string());
        }
        Command::Mirror(command) => {
            let MirrorCommand::PutManifest(fetched) = &**command else { return None };
            audited.repository = Some(fetched.manifest.repository.clone());
            audited.tags = fetched.tag.iter().map(|asked| asked.tag.clone()).collect();
            audited.digest = Some(fetched.manifest.digest);
        }
        Command::Replication(command) => match &**command {
            ReplicationCommand::CopyTags { repository, .. } | ReplicationCommand::PushTag { repository, .. } => {
                audited.repository = Some(repository.clone());
            }
            ReplicationCommand::Commit(commit) if !commit.items.is_empty() => {}
            ReplicationCommand::ImportExport(export) if !export.dry_run && !export.tags.is_empty() => {}
            _ => return None,
        },
        Command::FollowDefinitions(follow) if !follow.changes.is_empty() => {
            let named: Vec<_> =
                follow.changes.iter().take(MAX_NAMED_DEFINITIONS).map(|(key, _)| key.to_string()).collect();
            let rest = follow.changes.len() - named.len();
            audited.subject =
                Some(named.join(", ") + &if rest > 0 { format!(" and {rest} more") } else { String::new() });
        }
        Command::Worker(command) if matches!(**command, WorkerCommand::ApplyRetention(_)) => {}
        Command::Scan(command) if **command == ScanCommand::ConfirmDatabase => {}
        Command::Access(change) => {
            match &**change {
                AccessChange::RecordTokenUse { .. }
                | AccessChange::PutKey { .. }
                | AccessChange::RenewSession { .. }
                | AccessChange::DeleteSession { .. } => {
                    return None;
                }
                AccessChange::PutSession(put) if !put.is_new => return None,
                AccessChange::PutSession(put) => audited.from = put.from,
                AccessChange::CreateFirstAdmin { from, .. } => audited.from = *from,
                AccessChange::Resource(change) => audited.repository = change.repository().cloned(),
                AccessChange::PutAccount(_)
                | AccessChange::DeleteAccount { .. }
                | AccessChange::SetPassword { .. }
                | AccessChange::PutToken(_)
                | AccessChange::DeleteToken { .. }
                | AccessChange::ChangeGroup { .. }
                | AccessChange::PutPolicy { .. }
                | AccessChange::DeletePolicy { .. }
                | AccessChange::EditPolicy(_)
                | AccessChange::PutQuota { .. }
                | AccessChange::DeleteQuota { .. }
                | AccessChange::PutIssuer { .. }
                | AccessChange::DeleteIssuer { .. }
                | AccessChange::SetManagedBy(_)
                | AccessChange::PutTeam { .. }
                | AccessChange::DeleteTeam { .. }
                | AccessChange::CreateSetupToken { .. }
                | AccessChange::SuspendExternalUser { .. }
                | AccessChange::DeleteExternalUser { .. }
                | AccessChange::PutMirror { .. }
                | AccessChange::DeleteMirror { .. } => {}
            }

            audited.subject = names(change).first().map(|name| (*name).clone());
            audited.change = Some(Box::new(change.without_secrets()));
        }
        Command::Bootstrap(_)
        | Command::SetGcSettings(_)
        | Command::RecordUpload(_)
        | Command::JoinSegments(_)
        | Command::CancelUpload(_)
        | Command::CommitBlob(_)
        | Command::MountBlob(_)
        | Command::RenewLink(_)
        | Command::DeleteBlob(_)
        | Command::PutManifest(_)
        | Command::DeleteTag(_)
        | Command::DeleteManifest(_)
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
        | Command::Scan(_)
        | Command::Gate(_)
        | Command::Evaluated(_)
        | Command::RecordPulls(_)
        | Command::ReportImageUsage(_)
        | Command::ForgetImageUsage(_)
        | Command::FollowDefinitions(_)
        | Command::Worker(_) => return None,
        #[cfg(feature = "next-level")]
        Command::UpgradeProbe(_) => return None,
    }

    Some(audited)
}

fn trim(transaction: &mut Transaction<'_>, entry: &Entry<'_>) -> Result<(), RecordsError> {
    let is_old = |time: Time| time.after(AUDIT_RETENTION_MS) < entry.time;
    if transaction.oldest.audited.is_some_and(|oldest| !is_old(oldest)) {
        return Ok(());
    }

    let begins: Begins = load(transaction, Table::Settings, AUDIT_BEGIN_KEY)?.unwrap_or_default();
    let from = keys::position(begins.position);
    let time = |audited: &AuditEntry| audited.time;
    let (old, oldest) =
        tables::expired_records(transaction, (Table::Audit, &from), AUDIT_TRIM_RECORDS, entry.time, is_old, time)?;
    transaction.oldest.audited = Some(oldest);

    if let Some(position) = old.last().and_then(|record| record.key.first_chunk::<8>()) {
        transaction.save(Table::Settings, AUDIT_BEGIN_KEY, &Begins { position: u64::from_be_bytes(*position) });
    }
    for record in old {
        transaction.remove(Table::Audit, &record.key);
    }
    Ok(())
}

/// All names that a change looks up. The first is the subject of the change.
pub fn names(change: &AccessChange) -> Vec<&String> {
    match change {
        AccessChange::PutAccount(put) => std::iter::once(&put.name).chain(put.groups.iter().flatten()).collect(),
        AccessChange::SetPassword { account, .. } => vec![account],
        AccessChange::PutToken(put) => vec![&put.account, &put.id],
        AccessChange::DeleteToken { account, id } => vec![account, id],
        AccessChange::RecordTokenUse { tokens } => tokens.iter().map(|(id, _)| id).collect(),
        AccessChange::ChangeGroup { group, add, remove } => std::iter::once(group).chain(add).chain(remove).collect(),
        AccessChange::DeleteAccount { name }
        | AccessChange::PutPolicy { name, .. }
        | AccessChange::DeletePolicy { name }
        | AccessChange::PutQuota { name, .. }
        | AccessChange::DeleteQuota { name }
        | AccessChange::PutIssuer { name, .. }
        | AccessChange::DeleteIssuer { name }
        | AccessChange::PutTeam { name, .. }
        | AccessChange::DeleteTeam { name }
        | AccessChange::PutMirror { name, .. }
        | AccessChange::DeleteMirror { name, .. }
        | AccessChange::CreateFirstAdmin { name, .. } => vec![name],
        AccessChange::EditPolicy(edit) => vec![&edit.name],
        AccessChange::SetManagedBy(set) => vec![&set.name],
        AccessChange::PutKey { key, .. } => vec![&key.id],
        AccessChange::PutSession(put) => vec![&put.identity.subject, &put.id],
        AccessChange::RenewSession { id, .. } | AccessChange::DeleteSession { id } => vec![id],
        AccessChange::SuspendExternalUser { subject } | AccessChange::DeleteExternalUser { subject } => vec![subject],
        AccessChange::Resource(change) => change.subject().into_iter().collect(),
        AccessChange::CreateSetupToken { .. } => Vec::new(),
    }
}
