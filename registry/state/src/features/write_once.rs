//! Write-once tags: a request moves or deletes one only if it overrides the protection explicitly. That holds for administrators too.
//! [`crate::features::access::guard`] decides who may override it.

use crate::entry::Entry;
use crate::features::relatives;
use crate::records::access::policies;
use crate::records::manifests::MAX_TAGS_PER_DELETION;
use crate::tables::{Records, RecordsError, Table, Transaction, go_on_if, keys, try_scan_prefix};
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::pattern::matches_glob;
use roadstead_protocol::changes::Promote;
use roadstead_protocol::command::{Command, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::replication::ReplicationCommand;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

const REFUSAL: Refusal = Refusal::Forbidden { denial: Denial::WriteOnce };

/// Whether a command is refused if it moves or deletes a write-once tag.
pub fn binds(level: u32, command: &Command) -> bool {
    if level < RELEASE_0_5_LEVEL {
        return false;
    }

    match command {
        Command::MoveTags(moves) | Command::Promote(Promote { moves, .. }) => !moves.overrides_write_once,
        Command::DeleteImages(delete) => !delete.overrides_write_once,
        Command::Undo(undo) => !undo.overrides_write_once,
        // A push from another registry is a push. Copies into this one report such tags as conflicts.
        Command::Replication(command) => matches!(**command, ReplicationCommand::PushTag { .. }),
        // A retention policy says itself whether it deletes them, and the tags of a mirror are those of its upstream.
        Command::Worker(_) | Command::Mirror(_) | Command::Expire(_) => false,
        _ => true,
    }
}

pub fn is_protected(records: &dyn Records, name: &RepositoryName, tag: &Tag) -> Result<bool, RecordsError> {
    let policies = policies::in_force(records)?;
    Ok(policies.rules.has_write_once_tags() && policies.rules.is_write_once(name.as_str(), tag.as_str()))
}

/// Whether a write-once tag, such as that of a signature, would be deleted with an image.
pub fn protects_image(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    let policies = policies::in_force(records)?;
    if !policies.rules.has_write_once_tags() {
        return Ok(false);
    }

    let tags = relatives::deleted_tags(records, name, digest, MAX_TAGS_PER_DELETION)?;
    Ok(tags.len() >= MAX_TAGS_PER_DELETION
        || tags.iter().any(|tag| policies.rules.is_write_once(name.as_str(), tag.as_str())))
}

/// Refuses an entry that moves or deletes this tag, if the tag is write-once and binds the entry.
pub fn guard_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
) -> Result<(), RecordsError> {
    if entry.keeps_write_once && is_protected(transaction, name, tag)? {
        transaction.refuse_entry(REFUSAL);
    }
    Ok(())
}

/// Refuses the deletion of a repository in its first entry, if a later one would reach a write-once tag. Beyond
/// [`MAX_TAGS_PER_DELETION`] candidates, it leaves that to [`guard_tag`].
pub fn check_repository(
    records: &dyn Records,
    entry: &Entry<'_>,
    name: &RepositoryName,
) -> Result<Result<(), Refusal>, RecordsError> {
    if !entry.keeps_write_once {
        return Ok(Ok(()));
    }

    let policies = policies::in_force(records)?;
    let mut examined = 0;
    for pattern in policies.rules.write_once_tags(name.as_str()) {
        let start = pattern.split('*').next().unwrap_or_default();
        let prefix = [keys::repository(name).as_slice(), start.as_bytes()].concat();

        let mut is_found = false;
        try_scan_prefix(records, Table::Tags, &prefix, false, |rest, _| {
            is_found = matches_glob(pattern, &format!("{start}{}", String::from_utf8_lossy(rest)));
            examined += 1;
            Ok(go_on_if(!is_found && examined < MAX_TAGS_PER_DELETION))
        })?;
        if is_found {
            return Ok(Err(REFUSAL));
        }
    }
    Ok(Ok(()))
}
