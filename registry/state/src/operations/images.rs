//! Images as a whole: a manifest with the manifests that it lists, its attachments and their tags. They are mounted and deleted together.

use std::collections::BTreeSet;

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::relatives::{self, MAX_IMAGE_CHANGES, MAX_MOUNT_CHANGES};
use crate::features::{deleted_parts, gates, mirrors, pushes, untagged, write_once};
use crate::operations;
use crate::operations::attached_tags;
use crate::records::manifests::{self, MAX_TAGS_PER_DELETION};
use crate::records::{blobs, deleted, links, repositories, tags};
use crate::tables::{Records, RecordsError, Table, Transaction, keys};
use roadstead_protocol::changes::{Changed, DeleteImages, MountManifest};
use roadstead_protocol::command::{GcSettings, Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// An entry that would change more records is refused. One deletion of a manifest with as many tags as possible changes nearly as many.
const MAX_ENTRY_CHANGES: usize = 200_000;

/// About how many records the deletion of a tag changes.
const CHANGES_PER_TAG: usize = 12;

/// Refuses an entry that restores too much at once.
pub(super) fn check_size(transaction: &Transaction<'_>) -> Result<(), Refusal> {
    if transaction.changes_since_savepoint() <= MAX_ENTRY_CHANGES {
        return Ok(());
    }
    Err(Refusal::TooManyChanges { what: "records".into(), most: MAX_ENTRY_CHANGES as u64 })
}

/// Refuses an image whose mount has changed too many records so far.
fn check_mount_size(
    records: &dyn Records,
    entry: &Entry<'_>,
    MountManifest { from, digest, .. }: &MountManifest,
    changes: usize,
) -> Result<(), CommandError> {
    if entry.level < RELEASE_0_5_LEVEL && changes > MAX_IMAGE_CHANGES {
        return Err(Refusal::TooManyChanges { what: "records".into(), most: MAX_IMAGE_CHANGES as u64 }.into());
    }
    if changes <= MAX_MOUNT_CHANGES {
        return Ok(());
    }

    let children = manifests::get(records, from, digest)?.map(|manifest| manifest.children).unwrap_or_default();
    let mut referrers = 0;
    for subject in children.iter().chain([digest]) {
        referrers += relatives::attached(records, Table::Referrers, from, subject)?.len() as u64;
    }
    Err(Refusal::ImageTooLarge { digest: *digest, referrers, most: MAX_MOUNT_CHANGES as u64 }.into())
}

pub fn mount(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    mount: &MountManifest,
) -> Result<Outcome, CommandError> {
    mount_except(transaction, entry, mount, &|_| false)
}

/// Mounts an image without some of the tags of its attachments.
pub(super) fn mount_except(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    mount: &MountManifest,
    is_excepted: &dyn Fn(&Tag) -> bool,
) -> Result<Outcome, CommandError> {
    let MountManifest { repository, from, digest } = mount;
    if let Some(refusal) = pushes::name_refusal(entry, repository) {
        return Err(refusal.into());
    }

    // Each image of a promotion has the whole limit.
    let before = transaction.changes_since_savepoint();
    if manifests::get(transaction, from, digest)?.is_none() {
        let has_repository = repositories::exists(transaction, from)?;
        let refusal = if has_repository { Refusal::ManifestUnknown } else { Refusal::RepositoryUnknown };
        return Err(refusal.into());
    }

    let mut changed = Changed { position: entry.position, ..Changed::default() };
    let mut left = vec![*digest];
    let mut seen = BTreeSet::new();
    while let Some(next) = left.pop() {
        if !seen.insert(next) {
            continue;
        }

        // A manifest that an image index lists may be missing (sparse option).
        let Some(manifest) = manifests::get(transaction, from, &next)? else { continue };
        check_mount_size(transaction, entry, mount, transaction.changes_since_savepoint().saturating_sub(before))?;
        if let Some(digest) = mirrors::copies::missing_part(transaction, from, &next, &manifest)? {
            return Err(Refusal::NotFetched { digest }.into());
        }
        if entry.level >= RELEASE_0_5_LEVEL {
            operations::manifests::check_intact(transaction, &manifest.blobs)?;
        }
        gates::admissions::guard_copy(transaction, entry, (from, &next), &manifest)?;

        left.extend(relatives::parts(transaction, from, &next, &manifest)?);
        if manifests::get(transaction, repository, &next)?.is_some() {
            continue;
        }

        for blob in &manifest.blobs {
            if links::served(transaction, from, blob)?.is_some() {
                let size = blobs::get(transaction, blob)?.map_or(0, |blob| blob.size);
                operations::links::add_or_renew(transaction, entry, repository, blob, size)?;
            }
        }
        operations::manifests::mount(transaction, entry, repository, from, &next, manifest)?;
        changed.manifests += 1;
    }

    for manifest in &seen {
        for (tag, attached) in relatives::attached_tags(transaction, from, manifest)? {
            if !is_excepted(&tag) && attached_tags::carry(transaction, entry, mount, &tag, &attached)? {
                changed.tags += 1;
            }
        }
    }

    for manifest in &seen {
        untagged::schedule_expiry(transaction, entry, repository, manifest)?;
    }

    Ok(Outcome::Changed(changed))
}

pub fn delete(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    delete: &DeleteImages,
) -> Result<Outcome, CommandError> {
    let at_once = GcSettings { undo: 0, grace: 0, ..entry.gc.clone() };
    let usual = entry;
    let entry = Entry { gc: if delete.now { &at_once } else { entry.gc }, ..*entry };
    let name = &delete.repository;
    let shared = match &delete.digest {
        Some(digest) if delete.now => deleted_parts::shared_with_deleted(transaction, name, digest)?,
        _ => BTreeSet::new(),
    };

    // A link that is left to expire would be renewed by any HEAD, and a leaked secret would stay downloadable.
    let unlinks = delete.now && entry.level >= RELEASE_0_5_LEVEL;
    let its_blobs = match &delete.digest {
        Some(digest) if unlinks => deleted_parts::blobs_of(transaction, name, digest)?,
        _ => BTreeSet::new(),
    };

    let mut changed = Changed { position: entry.position, ..Changed::default() };
    if let Some(digest) = &delete.digest {
        let entry_for = |part: &Digest| if shared.contains(part) { *usual } else { entry };
        delete_image(transaction, entry_for, name, digest, &mut changed)?;
    } else {
        write_once::check_repository(transaction, &entry, name)??;
        delete_repository(transaction, &entry, name, &mut changed)?;
    }
    if delete.now {
        forget_deleted(transaction, &entry, delete, &shared, &mut changed)?;
    }

    for blob in &its_blobs {
        operations::links::remove_if_unneeded(transaction, &entry, name, blob)?;
    }
    if unlinks && delete.digest.is_none() && !changed.more {
        unlink_repository(transaction, &entry, name, &mut changed)?;
    }

    if transaction.changes_since_savepoint() > 0 {
        return Ok(Outcome::Changed(changed));
    }
    let is_known = delete.digest.is_some() && repositories::exists(transaction, name)?;
    Err(CommandError::Refused(if is_known { Refusal::ManifestUnknown } else { Refusal::RepositoryUnknown }))
}

/// Deletes one image, if the repository has it. `entry_for` gives the policy for each of its manifests.
pub fn delete_image<'e>(
    transaction: &mut Transaction<'_>,
    entry_for: impl Fn(&Digest) -> Entry<'e>,
    name: &RepositoryName,
    digest: &Digest,
    changed: &mut Changed,
) -> Result<(), CommandError> {
    if let Some(parent) = manifests::parent(transaction, name, digest)? {
        return Err(Refusal::ManifestInUse { parent }.into());
    }
    if tags::tags_of(transaction, name, digest, MAX_TAGS_PER_DELETION + 1)?.len() > MAX_TAGS_PER_DELETION {
        return Err(Refusal::TooManyTags { most: MAX_TAGS_PER_DELETION as u32 }.into());
    }

    let mut left = vec![*digest];
    let mut is_first = true;
    while let Some(next) = left.pop() {
        let Some(manifest) = manifests::get(transaction, name, &next)? else { continue };
        if !std::mem::take(&mut is_first) && manifests::is_in_use(transaction, name, &next, &manifest)? {
            continue;
        }

        let entry = &entry_for(&next);
        left.extend(relatives::attached(transaction, Table::Referrers, name, &next)?);
        for (tag, attached) in relatives::attached_tags(transaction, name, &next)? {
            operations::tags::remove(transaction, entry, name, &tag, &attached)?;
            changed.tags += 1;
            left.push(attached);
        }
        left.extend(&manifest.children);

        changed.tags += tags::tags_of(transaction, name, &next, usize::MAX)?.len() as u64;
        operations::manifests::remove(transaction, entry, name, &next, entry.time)?;
        changed.manifests += 1;
        check_size(transaction)?;
    }

    Ok(())
}

/// Deletes the manifests, tags and links of a repository, as many as one entry can.
fn delete_repository(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    changed: &mut Changed,
) -> Result<(), RecordsError> {
    let is_full = |transaction: &Transaction<'_>| transaction.changes_since_savepoint() > MAX_IMAGE_CHANGES;
    for digest in manifests::digests(transaction, name, MAX_IMAGE_CHANGES)? {
        // An image index goes before the manifests that it lists, so that no client sees a part of it.
        let mut left = vec![digest];
        while let Some(next) = left.pop() {
            let Some(manifest) = manifests::get(transaction, name, &next)? else { continue };
            if manifests::parent(transaction, name, &next)?.is_some() {
                continue;
            }

            let room = MAX_IMAGE_CHANGES.saturating_sub(transaction.changes_since_savepoint()) / CHANGES_PER_TAG;
            let tags = tags::tags_of(transaction, name, &next, room + 1)?;
            for tag in tags.iter().take(room) {
                operations::tags::remove(transaction, entry, name, tag, &next)?;
                changed.tags += 1;
            }
            if tags.len() > room || is_full(transaction) {
                changed.more = repositories::exists(transaction, name)?;
                return Ok(());
            }

            left.extend(&manifest.children);
            operations::manifests::remove(transaction, entry, name, &next, entry.time)?;
            changed.manifests += 1;
        }
    }

    // Other blobs of the repository were pushed without a manifest.
    for digest in links::counted(transaction, name, MAX_IMAGE_CHANGES)? {
        if is_full(transaction) {
            break;
        }
        operations::links::abandon(transaction, entry, name, &digest)?;
    }

    changed.more = repositories::exists(transaction, name)?;
    Ok(())
}

/// Removes the links of a repository that has neither manifests nor deleted ones, as many as one entry can.
fn unlink_repository(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    changed: &mut Changed,
) -> Result<(), RecordsError> {
    for blob in manifests::digests_in(transaction, Table::Links, &keys::repository(name), MAX_IMAGE_CHANGES)? {
        if transaction.changes_since_savepoint() > MAX_IMAGE_CHANGES {
            changed.more = true;
            break;
        }
        operations::links::remove_if_unneeded(transaction, entry, name, &blob)?;
    }
    Ok(())
}

/// A deleted manifest with the deleted manifests that it lists, and their attachments.
fn deleted_image(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<BTreeSet<Digest>, RecordsError> {
    let mut all = BTreeSet::new();
    let mut left = vec![*digest];
    while let Some(next) = left.pop() {
        let Some(deleted) = deleted::get(records, name, &next)? else { continue };
        if all.insert(next) {
            left.extend(deleted.manifest.children);
            left.extend(relatives::attached(records, Table::DeletedReferrers, name, &next)?);
            left.extend(deleted_parts::deleted_tags(records, name, &next)?.into_iter().map(|(_, attached)| attached));
        }
    }
    Ok(all)
}

/// Releases what deleted manifests of the repository hold, so that they cannot be restored. Keeps those that are `shared`.
fn forget_deleted(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    DeleteImages { repository: name, digest, .. }: &DeleteImages,
    shared: &BTreeSet<Digest>,
    changed: &mut Changed,
) -> Result<(), RecordsError> {
    let all: Vec<Digest> = match digest {
        Some(digest) => deleted_image(transaction, name, digest)?.difference(shared).copied().collect(),
        None => deleted::digests(transaction, name, MAX_IMAGE_CHANGES)?,
    };

    for digest in &all {
        if transaction.changes_since_savepoint() > MAX_IMAGE_CHANGES {
            changed.more = true;
            return Ok(());
        }
        operations::deleted::forget(transaction, entry, name, digest)?;
        changed.manifests += 1;
    }

    changed.more |= all.len() == MAX_IMAGE_CHANGES;
    Ok(())
}
