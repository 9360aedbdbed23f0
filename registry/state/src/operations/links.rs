//! Links: which repository has which blob, and how many of its manifests reference it.
//!
//! An unreferenced link expires after the grace period. Removing the last link to a blob removes the blob.
//!
//! Deleted manifests that undo can restore hold the links of their blobs. A link that only they need is set aside: it stays, but counts
//! neither for the repository nor for its quotas.
//!
//! A second site withholds the links of an image whose deletion it follows: no client gets those blobs until the image is restored, or
//! they are pushed or copied again. A manifest that merely names one lacks it.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features;
use crate::features::{mirrors, quotas};
use crate::operations::repositories;
use crate::records::links::{self, Link};
use crate::records::queue::{self, Item};
use crate::records::quotas::Phase;
use crate::records::{blobs, settings};
use crate::tables::{RecordsError, Table, Transaction, keys, load};
use roadstead_protocol::command::{BlobLink, Outcome, Refusal};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

fn item(name: &RepositoryName, digest: &Digest) -> Item {
    Item::Link(BlobLink { repository: name.clone(), digest: *digest })
}

/// Links an existing blob to the repository, or restarts the grace period of its link.
pub(super) fn add_or_renew(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    if let Some(mut link) = links::get(transaction, name, digest)? {
        serve_again(transaction, name, digest, &mut link);
        take_back(transaction, entry.time, name, digest, &mut link)?;
        restart_grace(transaction, entry, name, digest, link);
        return Ok(());
    }
    mirrors::pins::pin_blob(transaction, digest)?;
    add(transaction, entry, name, digest, size)
}

/// Links a blob that a mirror has got by a fill, or records the fill that has repaired it.
pub(super) fn add_fetched(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    size: u64,
    fill: u64,
) -> Result<(), RecordsError> {
    if links::get(transaction, name, digest)?.is_none() {
        add(transaction, entry, name, digest, size)?;
    }

    let mut link = links::get(transaction, name, digest)?.unwrap_or_default();
    link.is_withheld = false;
    take_back(transaction, entry.time, name, digest, &mut link)?;
    if link.fill.replace(fill).is_none() {
        mirrors::usage::add_link(transaction, name, digest, size)?;
    }

    if mirrors::pins::is_marked(transaction, name, digest)? {
        mirrors::pins::pin_blob(transaction, digest)?;
    }
    links::save(transaction, name, digest, &link);
    Ok(())
}

fn add(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    transaction.put(Table::LinksByDigest, &keys::by_digest(digest, name), bytes::Bytes::new());
    quotas::add_digest_usage(transaction, Phase::Links, name, digest, size)?;
    settings::add_to_counter(transaction, &keys::count(blobs::BLOB_LINKS_KIND, &keys::digest(digest)), 1)?;
    repositories::update_counters(transaction, entry.time, name, |repository| {
        repository.links += 1;
        repository.bytes += size;
    })?;

    let wanted = links::unlinked_key(name, digest);
    let references = load(transaction, Table::Counts, &wanted)?.unwrap_or_default();
    if references > 0 {
        transaction.remove(Table::Counts, &wanted);
        links::save(transaction, name, digest, &Link { references, ..Link::default() });
    } else {
        restart_grace(transaction, entry, name, digest, Link::default());
    }
    Ok(())
}

fn restart_grace(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    mut link: Link,
) {
    if link.references > 0 {
        return;
    }
    if let Some(due) = link.due {
        queue::remove(transaction, due, &item(name, digest));
    }
    let due = entry.time.after(entry.gc.grace);
    link.unreferenced_since = Some(entry.time);
    link.due = Some(due);
    queue::push(transaction, due, &item(name, digest));
    links::save(transaction, name, digest, &link);
}

/// Sets a link aside, if it is not yet. The caller saves it.
fn set_aside(
    transaction: &mut Transaction<'_>,
    now: Time,
    name: &RepositoryName,
    digest: &Digest,
    link: &mut Link,
) -> Result<(), RecordsError> {
    if std::mem::replace(&mut link.is_set_aside, true) {
        return Ok(());
    }
    let size = links::size_of(transaction, digest)?;
    quotas::remove_digest_usage(transaction, Phase::Links, name, digest, size)?;
    repositories::update_counters(transaction, now, name, |repository| {
        repository.links -= 1;
        repository.bytes = repository.bytes.saturating_sub(size);
    })?;
    settings::update_counts(transaction, |counts| counts.deleted_bytes += size)
}

/// Counts a link again that was set aside. The caller saves it.
fn take_back(
    transaction: &mut Transaction<'_>,
    now: Time,
    name: &RepositoryName,
    digest: &Digest,
    link: &mut Link,
) -> Result<(), RecordsError> {
    if !std::mem::take(&mut link.is_set_aside) {
        return Ok(());
    }
    let size = links::size_of(transaction, digest)?;
    quotas::add_digest_usage(transaction, Phase::Links, name, digest, size)?;
    repositories::update_counters(transaction, now, name, |repository| {
        repository.links += 1;
        repository.bytes += size;
    })?;
    settings::update_counts(transaction, |counts| counts.deleted_bytes = counts.deleted_bytes.saturating_sub(size))
}

/// Replaces the reference of a manifest, which is being deleted, by a hold. Returns whether the blob is linked.
pub(super) fn hold(
    transaction: &mut Transaction<'_>,
    now: Time,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<bool, RecordsError> {
    settings::add_to_counter(transaction, &links::holds_key(name, digest), 1)?;
    let Some(mut link) = links::get(transaction, name, digest)? else {
        settings::add_to_counter(transaction, &links::unlinked_key(name, digest), -1)?;
        return Ok(false);
    };
    link.references = link.references.saturating_sub(1);
    if link.references == 0 {
        link.unreferenced_since = Some(now);
        set_aside(transaction, now, name, digest, &mut link)?;
    }
    links::save(transaction, name, digest, &link);
    Ok(true)
}

/// Hides a link from clients, unless a manifest references it. They cannot delete it then, so it is set aside.
pub(super) fn withhold(
    transaction: &mut Transaction<'_>,
    now: Time,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    if let Some(mut link) = links::served(transaction, name, digest)?.filter(|link| link.references == 0) {
        set_aside(transaction, now, name, digest, &mut link)?;
        links::save(transaction, name, digest, &Link { is_withheld: true, ..link });
    }
    Ok(())
}

/// Lets clients see a link again, if it is withheld.
pub(super) fn serve_again(transaction: &mut Transaction<'_>, name: &RepositoryName, digest: &Digest, link: &mut Link) {
    if std::mem::take(&mut link.is_withheld) {
        links::save(transaction, name, digest, link);
    }
}

/// Releases the hold of a deleted manifest. With the last one, the grace period begins.
pub(super) fn release(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    if settings::add_to_counter(transaction, &links::holds_key(name, digest), -1)? > 0 {
        return Ok(());
    }
    if let Some(link) = links::get(transaction, name, digest)?.filter(|link| link.due.is_none()) {
        restart_grace(transaction, entry, name, digest, link);
    }
    Ok(())
}

/// Sets the unreferenced link of a deleted repository aside. It still has its grace period, unless that is 0 now.
pub(super) fn abandon(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(mut link) = links::get(transaction, name, digest)?.filter(|link| link.references == 0) else {
        return Ok(());
    };
    if !link.is_set_aside {
        set_aside(transaction, entry.time, name, digest, &mut link)?;
        links::save(transaction, name, digest, &link);
    }
    if entry.gc.grace == 0 && link.due.is_some_and(|due| due > entry.time) {
        restart_grace(transaction, entry, name, digest, link);
    }
    Ok(())
}

/// Adds the reference of a manifest to a blob. The blob may have no link (sparse option, foreign layer).
pub(super) fn reference(
    transaction: &mut Transaction<'_>,
    now: Time,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(mut link) = links::get(transaction, name, digest)? else {
        settings::add_to_counter(transaction, &links::unlinked_key(name, digest), 1)?;
        return Ok(());
    };
    take_back(transaction, now, name, digest, &mut link)?;
    if let Some(due) = link.due.take() {
        queue::remove(transaction, due, &item(name, digest));
    }
    link.unreferenced_since = None;
    link.references += 1;
    links::save(transaction, name, digest, &link);
    Ok(())
}

/// Removes the reference of a manifest to a blob. Without references, the grace period begins.
pub(super) fn unreference(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(mut link) = links::get(transaction, name, digest)? else {
        settings::add_to_counter(transaction, &links::unlinked_key(name, digest), -1)?;
        return Ok(());
    };
    link.references = link.references.saturating_sub(1);
    if link.references == 0 {
        restart_grace(transaction, entry, name, digest, link);
    } else {
        links::save(transaction, name, digest, &link);
    }
    Ok(())
}

/// Removes a link, and with the last one the blob.
pub(super) fn remove(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(link) = links::get(transaction, name, digest)? else { return Ok(()) };
    if let Some(due) = link.due {
        queue::remove(transaction, due, &item(name, digest));
    }

    let size = links::size_of(transaction, digest)?;
    transaction.remove(Table::Links, &keys::in_repository(name, digest));
    // The order of changes is part of the checksum of the state, which members of older versions compute as well.
    if !link.is_set_aside {
        quotas::remove_digest_usage(transaction, Phase::Links, name, digest, size)?;
    }
    transaction.remove(Table::LinksByDigest, &keys::by_digest(digest, name));
    if link.fill.is_some() {
        mirrors::usage::remove_link(transaction, name, digest, size)?;
    }

    if link.is_set_aside {
        settings::update_counts(transaction, |counts| {
            counts.deleted_bytes = counts.deleted_bytes.saturating_sub(size);
        })?;
    } else {
        repositories::update_counters(transaction, entry.time, name, |repository| {
            repository.links -= 1;
            repository.bytes = repository.bytes.saturating_sub(size);
        })?;
    }

    if settings::add_to_counter(transaction, &keys::count(blobs::BLOB_LINKS_KIND, &keys::digest(digest)), -1)? == 0 {
        features::blobs::remove(transaction, entry, digest)?;
    }
    Ok(())
}

/// Removes a link without a grace period, unless a manifest references it or a deleted one holds it.
pub(super) fn remove_if_unneeded(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    if links::references(transaction, name, digest)? > 0 || links::is_held(transaction, name, digest)? {
        return Ok(());
    }
    remove(transaction, entry, name, digest)
}

/// Removes a link although manifests reference it. They lack the blob from then on.
pub fn remove_referenced(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(link) = links::get(transaction, name, digest)? else { return Ok(()) };
    settings::add_to_counter(transaction, &links::unlinked_key(name, digest), link.references.cast_signed())?;
    remove(transaction, entry, name, digest)
}

pub fn renew(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &BlobLink) -> Result<Outcome, CommandError> {
    let link = links::served(transaction, &name.repository, &name.digest)?
        .ok_or(Refusal::BlobUnknown { digest: name.digest })?;
    restart_grace(transaction, entry, &name.repository, &name.digest, link);
    Ok(Outcome::Done)
}

/// Deletes a blob from one repository on a client's request, without a grace period. Other repositories keep it.
pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &BlobLink) -> Result<Outcome, CommandError> {
    match links::served(transaction, &name.repository, &name.digest)? {
        None => Err(Refusal::BlobUnknown { digest: name.digest }.into()),
        Some(link) if link.references > 0 => Err(Refusal::BlobInUse { digest: name.digest }.into()),
        Some(_) => {
            remove(transaction, entry, &name.repository, &name.digest)?;
            Ok(Outcome::Done)
        }
    }
}

/// Removes a link whose grace period is over, unless it was renewed or referenced since the queue item was added. A link that a deleted
/// manifest holds is set aside.
pub fn expire(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    due: Time,
    name: &BlobLink,
) -> Result<(), RecordsError> {
    match links::get(transaction, &name.repository, &name.digest)? {
        Some(mut link) if link.references == 0 && link.due == Some(due) => {
            let BlobLink { repository, digest } = name;
            if !links::is_held(transaction, repository, digest)? {
                return remove(transaction, entry, repository, digest);
            }

            link.due = None;
            set_aside(transaction, entry.time, repository, digest, &mut link)?;
            links::save(transaction, repository, digest, &link);
            Ok(())
        }
        _ => Ok(()),
    }
}
