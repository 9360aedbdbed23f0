//! Makes the changes of another registry in one entry: those that a replication commits, and those of an export.

use super::attachments::without_kept_attachments;
use super::commands::set_copy;
use super::{EXPORT_KIND, awaits_sync, key, local_changes, scope_of};
use crate::db::records::{Records, RecordsError, Table, Transaction, load};
use crate::state::access::{invalid, policies};
use crate::state::tags::{self, Copied};
use crate::state::{Entry, manifests, push_refusal, repositories};
use roadstead_protocol::changes::{Changed, MAX_TAG_MOVES};
use roadstead_protocol::command::{Outcome, Refusal, Reply};
use roadstead_protocol::replication::{
    Checkpoint, Commit, CopyState, ExportedTags, InventoryItem, MAX_COMMITTED_ITEMS, Phase, ReplicationRecord, Task,
    subject_of,
};

pub fn commit(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    mut record: ReplicationRecord,
    commit: &Commit,
) -> Result<Reply, RecordsError> {
    let (name, cause) = (&commit.holder.name, subject_of(&commit.holder.name));
    if record.following != commit.before {
        return Ok(Err(Refusal::Outdated));
    }
    if commit.items.len() > MAX_COMMITTED_ITEMS {
        return Ok(Err(Refusal::TooManyChanges { what: "tags".into(), most: MAX_COMMITTED_ITEMS as u64 }));
    }
    let (policies, mut items) = (policies::in_force(transaction)?, Vec::new());
    let (mut repository, mut scope) = (None, None);
    for item in &commit.items {
        if repository.replace(&item.repository) != Some(&item.repository) {
            scope = scope_of(transaction, &item.repository)?.filter(|scope| scope.name == *name);
        }
        if scope.is_none() {
            return Ok(invalid(format!("{} belongs to a mirror here", item.repository)));
        }
        if let Some(tag) = &item.tag {
            let state = local_changes::state(transaction, scope.as_ref(), &item.repository, &item.reference())?;
            // Where the source is polled, local changes win.
            if record.following.is_none() && state != CopyState::Copied(item.digest) {
                continue;
            }
            if !record.accepts_source
                && state.digest().is_some_and(|digest| item.deleted || digest != item.digest)
                && policies.rules.is_write_once(item.repository.as_str(), tag.as_str())
            {
                return Ok(invalid(format!(
                    "{} is write-once here, and the source has changed it; to follow that, run `roadstead replication sync {name} --accept-source`",
                    item.key()
                )));
            }
        }
        items.push(item);
    }
    record.following.clone_from(&commit.after);
    if commit.needs_sync && record.failed_syncs == 0 {
        record.requests.insert(Task::Sync, entry.position);
    }
    let is_behind = record.replication.is_outbound && awaits_sync(&record);
    if record.phase() == Some(Phase::Following) && record.missing() == 0 && !is_behind {
        record.synced = record.synced.max(commit.synced);
    }
    super::save(transaction, name, &record);
    apply(
        transaction,
        &Entry { cause: Some(&cause), ..*entry },
        items,
        &Copied { replication: Some(name.clone()), ..Copied::default() },
    )
}

/// An export sets new tags and replaces imported ones. It deletes only those that came from the same registry.
pub fn is_importable(records: &dyn Records, export: &ExportedTags, item: &InventoryItem) -> Result<bool, RecordsError> {
    let (name, Some(tag)) = (&item.repository, &item.tag) else { return Ok(false) };
    let origin = tags::get(records, name, tag)?.and_then(|record| record.copied);
    Ok(match local_changes::state(records, None, name, &item.reference())? {
        CopyState::Absent => !item.deleted,
        CopyState::Copied(_) if item.deleted => {
            origin.and_then(|origin| origin.export).as_ref() == Some(&export.checkpoint.registry)
        }
        CopyState::Copied(digest) => digest != item.digest,
        CopyState::Deleted(_) | CopyState::Own(_) | CopyState::WriteOnce(_) => false,
    })
}

pub fn import(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    export: &ExportedTags,
) -> Result<Reply, RecordsError> {
    if export.tags.len().max(export.repositories.len()) > MAX_TAG_MOVES {
        return Ok(Err(Refusal::TooManyChanges { what: "tags".into(), most: MAX_TAG_MOVES as u64 }));
    }
    for name in export.all_repositories() {
        if let Some(refusal) =
            push_refusal(transaction, entry, name)?.or(local_changes::push_refusal(transaction, entry, name)?)
        {
            return Ok(Err(refusal));
        }
        let key = key(EXPORT_KIND, name.as_str());
        let (last, new) = (load::<Checkpoint>(transaction, Table::Replications, &key)?, &export.checkpoint);
        match last.filter(|last| !export.force && last.registry == new.registry) {
            // Nothing tells which of two epochs has the later state.
            Some(last) if last.epoch != new.epoch => {
                return Ok(invalid(format!(
                    "this export or the last one of {name} is from a restored registry, so tags could go back; add --force to accept that"
                )));
            }
            Some(last) if new.is_before(&last) => {
                return Ok(invalid(format!(
                    "{name} has a newer export of this registry already; make a new export, or add --force to go back"
                )));
            }
            _ => {}
        }
        if !export.dry_run && repositories::exists(transaction, name)? {
            transaction.save(Table::Replications, &key, &export.checkpoint);
        }
    }
    let mut items = Vec::new();
    for item in export.tags.iter().filter(|_| !export.dry_run) {
        items.extend(is_importable(transaction, export, item)?.then_some(item));
    }
    let origin = Copied { export: Some(export.checkpoint.registry.clone()), ..Copied::default() };
    apply(transaction, &Entry { cause: Some("import"), ..*entry }, items, &origin)
}

fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    mut items: Vec<&InventoryItem>,
    origin: &Copied,
) -> Result<Reply, RecordsError> {
    let mut changed = Changed { position: entry.position, ..Changed::default() };
    // An entry has one event for each tag.
    items.sort_by_cached_key(|item| item.key());
    items.dedup_by_key(|item| item.key());
    let items_by_repository = items.chunk_by(|one, next| one.repository == next.repository);
    let applicable = items_by_repository.map(|items| without_kept_attachments(transaction, items));
    let mut items = applicable.collect::<Result<Vec<_>, _>>()?.concat();
    // Deletions make room in a quota.
    items.sort_by_key(|item| !item.deleted);
    for InventoryItem { repository, tag, digest, pushed, deleted, .. } in &items {
        let Some(tag) = tag else { continue };
        if !deleted {
            set_copy(transaction, entry, (repository, tag), digest, Copied { pushed: *pushed, ..origin.clone() })?;
            changed.tags += 1;
        } else if let Some(before) = tags::get(transaction, repository, tag)? {
            tags::remove(transaction, entry, repository, tag, &before.digest)?;
            manifests::schedule_untagged_expiry(transaction, entry, repository, &before.digest)?;
        }
    }
    items.retain(|item| item.deleted && item.tag.is_none());
    // An image index goes before the manifests that it lists. What a tag still needs stays.
    loop {
        let before = items.len();
        for item @ InventoryItem { repository, digest, .. } in std::mem::take(&mut items) {
            if tags::is_tagged(transaction, repository, digest)?
                || manifests::parent(transaction, repository, digest)?.is_some()
            {
                items.push(item);
            } else {
                manifests::remove(transaction, entry, repository, digest, entry.time)?;
            }
        }
        if items.len() == before {
            return Ok(Ok(Outcome::Changed(changed)));
        }
    }
}
