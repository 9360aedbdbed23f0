//! Makes the changes of another registry in one entry: those that a replication commits, and those of an export.

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::gates::admissions;
use crate::features::replications::attachments::without_kept_attachments;
use crate::features::replications::scopes::{awaits_sync, follows_events, scope_of};
use crate::features::replications::{followed_objects, local_changes};
use crate::features::untagged;
use crate::operations;
use crate::records::access::policies;
use crate::records::manifests::{self, ManifestRecord};
use crate::records::tags::{self, Copied};
use crate::records::{links, replications};
use crate::tables::{Records, RecordsError, Table, Transaction, keys};
use roadstead_protocol::changes::Changed;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::{RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_protocol::replication::{
    Commit, CopyState, InventoryItem, MAX_COMMITTED_ITEMS, Phase, ReplicationRecord, Task, subject_of,
};
use roadstead_protocol::retention::attached_to;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The lists of referrers that go with one of them. Each new referrer of a subject has made one.
const MAX_LISTS: usize = 100;

pub(super) fn commit(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    mut record: ReplicationRecord,
    commit: &Commit,
) -> Result<Outcome, CommandError> {
    let name = &commit.holder.name;
    let cause = subject_of(&commit.holder.name);

    if record.following != commit.before {
        return Err(Refusal::Outdated.into());
    }
    if commit.items.len() > MAX_COMMITTED_ITEMS {
        return Err(Refusal::TooManyChanges { what: "tags".into(), most: MAX_COMMITTED_ITEMS as u64 }.into());
    }

    let policies = policies::in_force(transaction)?;
    let mut items = Vec::new();
    let entry = &Entry { cause: Some(&cause), ..*entry };
    let mut repository = None;
    let mut scope = None;
    for item in &commit.items {
        if repository.replace(&item.repository) != Some(&item.repository) {
            scope = scope_of(transaction, &item.repository)?.filter(|scope| scope.name == *name);
        }
        if scope.is_none() {
            let owner = if entry.level >= RELEASE_0_4_LEVEL { "a mirror or another replication" } else { "a mirror" };
            return Err(invalid(format!("{} belongs to {owner} here", item.repository)));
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
                && (!record.replication.follows_definitions
                    || followed_objects::own_rules(transaction)?.is_write_once(item.repository.as_str(), tag.as_str()))
            {
                return Err(invalid(format!(
                    "{} is write-once here, and the source has changed it; to follow that, run `roadstead replication sync {name} --accept-source`",
                    item.key()
                )));
            }
        }

        // A second site gets the deletions of the lists as well.
        if entry.level >= RELEASE_0_4_LEVEL && record.following.is_none() && item.deleted && item.tag.is_none() {
            remove_lists_of(transaction, entry, &item.repository, item.digest, &commit.items)?;
        }
        if let Some(gates) = item.admitted_by.as_ref().filter(|_| record.replication.follows_definitions) {
            admissions::follow(transaction, entry, (&item.repository, &item.digest), gates)?;
        }
        items.push(item);
    }

    record.following.clone_from(&commit.after);
    if commit.needs_sync && record.failed_syncs == 0 {
        record.requests.insert(Task::Sync, entry.position);
    }
    let lacks_images = !record.held_back().is_empty() || record.requests.contains_key(&Task::Sync);
    let is_behind = (record.replication.is_outbound && awaits_sync(&record))
        || (record.replication.follows_definitions && lacks_images);
    if record.phase() == Some(Phase::Following) && record.missing() == 0 && !is_behind {
        record.synced = record.synced.max(commit.synced);
    }

    replications::save(transaction, name, &record);
    apply(transaction, entry, items, &Copied { replication: Some(name.clone()), ..Copied::default() })
}

pub(super) fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    mut items: Vec<&InventoryItem>,
    origin: &Copied,
) -> Result<Outcome, CommandError> {
    let mut changed = Changed { position: entry.position, ..Changed::default() };

    // An entry has one event for each tag.
    items.sort_by_cached_key(|item| item.key());
    items.dedup_by_key(|item| item.key());
    let items_by_repository = items.chunk_by(|one, next| one.repository == next.repository);
    let applicable = items_by_repository.map(|items| without_kept_attachments(transaction, items));
    let mut items = applicable.collect::<Result<Vec<_>, _>>()?.concat();

    // Deletions make room in a quota.
    items.sort_by_key(|item| !item.deleted);
    for InventoryItem { repository, tag, digest, pushed, restored, deleted, .. } in &items {
        let Some(tag) = tag else { continue };
        if !deleted {
            let origin = Copied { pushed: *pushed, restored: *restored, ..origin.clone() };
            set_copy(transaction, entry, (repository, tag), digest, origin)?;
            changed.tags += 1;
        } else if let Some(before) = tags::get(transaction, repository, tag)? {
            operations::tags::remove(transaction, entry, repository, tag, &before.digest)?;
            untagged::schedule_expiry(transaction, entry, repository, &before.digest)?;
        }
    }

    items.retain(|item| item.deleted && item.tag.is_none());
    let blobs = blobs_to_withhold(transaction, entry, &items)?;
    // An image index goes before the manifests that it lists. What a tag still needs stays.
    loop {
        let before = items.len();
        for item @ InventoryItem { repository, digest, .. } in std::mem::take(&mut items) {
            if tags::is_tagged(transaction, repository, digest)?
                || manifests::parent(transaction, repository, digest)?.is_some()
            {
                items.push(item);
            } else {
                operations::manifests::remove(transaction, entry, repository, digest, entry.time)?;
            }
        }
        if items.len() == before {
            break;
        }
    }

    for (name, blob) in blobs {
        operations::links::withhold(transaction, entry.time, name, &blob)?;
    }
    Ok(Outcome::Changed(changed))
}

/// The blobs that deletions may leave without a reference at a second site. Nothing tells whether the primary has deleted an image for
/// good, or will. So they are withheld at once.
fn blobs_to_withhold<'i>(
    records: &dyn Records,
    entry: &Entry<'_>,
    deletions: &[&'i InventoryItem],
) -> Result<Vec<(&'i RepositoryName, Digest)>, RecordsError> {
    let mut found = Vec::new();
    for items in deletions.chunk_by(|one, next| one.repository == next.repository) {
        let name = &items[0].repository;
        if entry.level < RELEASE_0_5_LEVEL || !follows_events(records, name)? {
            continue;
        }

        let stored: Vec<_> =
            items.iter().map(|item| manifests::get(records, name, &item.digest)).collect::<Result<_, _>>()?;
        // Some blobs of an image may have arrived without its manifest.
        if stored.iter().any(Option::is_none) {
            found.extend(links::unreferenced(records, name)?.into_iter().map(|blob| (name, blob)));
        }
        found.extend(stored.into_iter().flatten().flat_map(|manifest| manifest.blobs).map(|blob| (name, blob)));
    }
    Ok(found)
}

/// A source without the referrers API lists them in an image index under a tag. Such a list must not keep a revoked one here.
pub(super) fn remove_lists_of(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    referrer: Digest,
    items: &[InventoryItem],
) -> Result<(), RecordsError> {
    let Some(subject) = manifests::get(transaction, name, &referrer)?.and_then(|it| it.subject) else { return Ok(()) };

    let policies = policies::in_force(transaction)?;
    // An entry changes a tag once. So a list stays if `items` set its tag, and a later revocation removes it.
    let is_set =
        |tag: &Tag| items.iter().any(|it| !it.deleted && it.repository == *name && it.tag.as_ref() == Some(tag));
    let is_removable = |tag: &Tag| {
        attached_to(tag) == Some(subject) && !is_set(tag) && !policies.rules.is_write_once(name.as_str(), tag.as_str())
    };

    for list in manifests::digests_in(transaction, Table::Parents, &keys::in_repository(name, &referrer), MAX_LISTS)? {
        let its_tags = tags::tags_of(transaction, name, &list, 2)?;
        if its_tags.len() < 2
            && its_tags.iter().all(is_removable)
            && manifests::parent(transaction, name, &list)?.is_none()
        {
            for tag in &its_tags {
                operations::tags::remove(transaction, entry, name, tag, &list)?;
            }
            operations::manifests::remove(transaction, entry, name, &list, entry.time)?;
        }
    }

    Ok(())
}

/// Refuses the entry if the manifest is not here.
pub(super) fn set_copy(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, tag): (&RepositoryName, &Tag),
    digest: &Digest,
    origin: Copied,
) -> Result<(), RecordsError> {
    let Some(manifest) = manifests::get(transaction, name, digest)? else {
        transaction.refuse_entry(Refusal::ManifestUnknown);
        return Ok(());
    };

    // Lists of images show the first push of a manifest.
    if let Some(time) = origin.pushed.filter(|time| *time < manifest.time && manifest.who.as_deref() == entry.who) {
        transaction.save(Table::Manifests, &keys::in_repository(name, digest), &ManifestRecord { time, ..manifest });
    }

    let mut origin = Copied { pushed: origin.pushed.map(|time| time.min(entry.time)), ..origin };
    // Not every source tells what it has restored.
    if entry.level >= RELEASE_0_4_LEVEL && !origin.restored {
        let before = tags::get(transaction, name, tag)?;
        origin.restored = operations::tags::is_restoring(transaction, entry, (name, tag), digest, before.as_ref())?;
    }

    operations::tags::set_with_origin(transaction, entry, (name, tag), digest, Some(origin))
}
