//! Manifests of a repository. A manifest is accepted only when all its parts exist, and deleted only when no image index lists it.
//! Its tags, links, parents and referrers change in the same entry.

use std::collections::BTreeSet;

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::scans::scan_queue;
use crate::features::{gates, quotas, replications, untagged};
use crate::operations::{deleted, manifest_bytes};
use crate::records::manifests::{self, MAX_TAGS_PER_DELETION, ManifestRecord};
use crate::records::mirrors::keys::{MirrorKey, mirror_of};
use crate::records::queue::{self, Item};
use crate::records::quotas::Phase;
use crate::records::{blobs, events, links, mirrors, pulls, referrers, repositories, retention, settings, tags};
use crate::tables::{Records, RecordsError, Table, Transaction, keys};
use crate::{features, operations};
use roadstead_protocol::command::{DeleteManifest, ManifestPart, Outcome, PutManifest, Refusal};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The most missing parts that a refusal names.
const MAX_REPORTED_PARTS: usize = 32;

/// Refuses a manifest with parts that are missing in the repository, or whose size differs from their descriptor. Returns the blobs that
/// it has found undamaged, so that they need not be read again.
fn check_parts(records: &dyn Records, put: &PutManifest) -> Result<BTreeSet<Digest>, CommandError> {
    let mut missing = Vec::new();
    let mut intact = BTreeSet::new();
    let differs = |part: &ManifestPart, actual: u64| {
        CommandError::Refused(Refusal::SizeMismatch { digest: part.digest, claimed: part.size, actual })
    };

    let blobs = put.blobs.iter().map(|part| (part, put.sparse));
    for (part, may_lack) in blobs.chain(put.foreign.iter().map(|part| (part, true))) {
        if links::served(records, &put.repository, &part.digest)?.is_none() {
            if !may_lack {
                missing.push(part.digest);
            }
        } else if let Some(blob) = blobs::get(records, &part.digest)? {
            if blob.size != part.size {
                return Err(differs(part, blob.size));
            }
            intact.extend((!blob.damaged).then_some(part.digest));
        }
    }

    for part in &put.children {
        match manifests::get(records, &put.repository, &part.digest)? {
            None if !put.sparse => missing.push(part.digest),
            Some(child) if child.size != part.size => return Err(differs(part, child.size)),
            None | Some(_) => {}
        }
    }

    // The refusal is stored with the replies to recent requests, and a manifest may list tens of thousands of parts.
    missing.truncate(MAX_REPORTED_PARTS);
    if missing.is_empty() { Ok(intact) } else { Err(Refusal::PartsMissing { missing }.into()) }
}

/// Refuses an image with blobs that are marked as damaged, since it could not be pulled. They count as missing, as they do for `HEAD`.
pub(super) fn check_intact(records: &dyn Records, digests: &[Digest]) -> Result<(), CommandError> {
    let mut missing = Vec::new();
    for digest in digests {
        if blobs::get(records, digest)?.is_some_and(|blob| blob.damaged) {
            missing.push(*digest);
        }
    }
    missing.truncate(MAX_REPORTED_PARTS);
    if missing.is_empty() { Ok(()) } else { Err(Refusal::PartsMissing { missing }.into()) }
}

/// The blobs of a manifest, or those of the platforms of an image index.
fn blobs_with_platforms(records: &dyn Records, put: &PutManifest) -> Result<Vec<Digest>, RecordsError> {
    let mut digests: Vec<_> = put.blobs.iter().map(|part| part.digest).collect();
    for child in &put.children {
        digests.extend(
            manifests::get(records, &put.repository, &child.digest)?.into_iter().flat_map(|platform| platform.blobs),
        );
    }
    digests.sort_unstable();
    digests.dedup();
    Ok(digests)
}

pub fn put(transaction: &mut Transaction<'_>, entry: &Entry<'_>, put: &PutManifest) -> Result<Outcome, CommandError> {
    let name = &put.repository;
    if let Some(tag) = put.tags.first() {
        operations::tags::check(transaction, name, tag, put.condition.as_ref())??;
    }
    let before = manifests::get(transaction, name, &put.digest)?;
    if let Some(stored) = &before
        && stored.media_type != put.media_type
    {
        return Err(Refusal::MediaTypeMismatch { stored: stored.media_type.clone() }.into());
    }

    let existed = before.is_some();
    let intact = if existed { BTreeSet::new() } else { check_parts(transaction, put)? };
    if entry.level >= RELEASE_0_5_LEVEL && !put.sparse {
        let mut unchecked = blobs_with_platforms(transaction, put)?;
        unchecked.retain(|blob| !intact.contains(blob));
        check_intact(transaction, &unchecked)?;
    }

    match before {
        None => add(transaction, entry, put)?,
        Some(stored) if put.tags.is_empty() && entry.level >= RELEASE_0_5_LEVEL => {
            let record = ManifestRecord { pushed_again: Some(entry.time), ..stored };
            transaction.save(Table::Manifests, &keys::in_repository(name, &put.digest), &record);
        }
        Some(_) => {}
    }

    for tag in &put.tags {
        operations::tags::set(transaction, entry, name, tag, &put.digest)?;
    }
    untagged::schedule_expiry(transaction, entry, name, &put.digest)?;
    Ok(Outcome::Manifest { existed })
}

/// Adds a manifest that the repository lacks, whatever parts it has.
pub(super) fn add(transaction: &mut Transaction<'_>, entry: &Entry<'_>, put: &PutManifest) -> Result<(), RecordsError> {
    let name = &put.repository;
    let digest = &put.digest;
    let record = ManifestRecord {
        media_type: put.media_type.clone(),
        size: put.bytes.len() as u64,
        artifact_type: put.artifact_type.clone(),
        subject: put.subject,
        time: entry.time,
        who: entry.who.map(str::to_owned),
        blobs: put.blobs.iter().chain(&put.foreign).map(|part| part.digest).collect(),
        children: put.children.iter().map(|part| part.digest).collect(),
        admission: gates::admissions::arrive(transaction, entry, name, digest)?,
        export: None,
        pushed_again: None,
    };

    if manifest_bytes::count_repositories(transaction, digest, 1)? == 1 {
        transaction.put(Table::ManifestBytes, &keys::digest(digest), put.bytes.clone());
    }
    insert(transaction, entry, name, digest, &record, |transaction| referrers::add(transaction, put))?;

    replications::local_changes::add_manifest(transaction, entry, name, digest)?;
    // The manifest is back, so it need not be restored.
    deleted::forget(transaction, entry, name, digest).map(drop)
}

/// Adds a manifest to a repository. The caller has already stored its bytes and counted the repository. `add_referrer` is called if it has
/// a subject.
pub(super) fn insert(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    record: &ManifestRecord,
    add_referrer: impl FnOnce(&mut Transaction<'_>),
) -> Result<(), RecordsError> {
    transaction.save(Table::Manifests, &keys::in_repository(name, digest), record);
    quotas::add_digest_usage(transaction, Phase::Manifests, name, digest, record.size)?;
    for blob in &record.blobs {
        operations::links::reference(transaction, entry.time, name, blob)?;
    }
    for child in &record.children {
        transaction.put(Table::Parents, &keys::pair(name, child, digest), bytes::Bytes::new());
    }
    if record.subject.is_some() {
        add_referrer(transaction);
    }
    operations::repositories::update_counters(transaction, entry.time, name, |repository| {
        repository.manifests += 1;
        repository.bytes += record.size;
    })?;
    settings::update_counts(transaction, |counts| counts.manifests += 1)?;
    features::events::add(transaction, entry, name, events::Change::ManifestPushed { digest: *digest }, None);
    scan_queue::add_manifest(transaction, entry, (name, digest), record)
}

/// Gives a manifest of the repository `from` to another one, which has its blobs already.
pub(super) fn mount(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    from: &RepositoryName,
    digest: &Digest,
    manifest: ManifestRecord,
) -> Result<(), RecordsError> {
    // Gates try the oldest signatures first.
    let is_signature = manifest.subject.is_some() && gates::exemptions::is_bundle(manifest.artifact_type.as_deref());
    let time = if is_signature && entry.level >= RELEASE_0_3_LEVEL { manifest.time } else { entry.time };
    let admission = gates::admissions::arrive(transaction, entry, name, digest)?;
    let record = ManifestRecord { time, who: entry.who.map(str::to_owned), admission, export: None, ..manifest };

    let referrer = match &record.subject {
        Some(subject) => transaction
            .get(Table::Referrers, &keys::pair(from, subject, digest))?
            .map(|referrer| (keys::pair(name, subject, digest), referrer)),
        None => None,
    };

    manifest_bytes::count_repositories(transaction, digest, 1)?;
    insert(transaction, entry, name, digest, &record, |transaction| {
        if let Some((key, referrer)) = referrer {
            transaction.put(Table::Referrers, &key, referrer);
        }
    })?;
    deleted::forget(transaction, entry, name, digest).map(drop)
}

pub fn delete(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    delete: &DeleteManifest,
) -> Result<Outcome, CommandError> {
    let name = &delete.repository;
    let digest = &delete.digest;

    if manifests::get(transaction, name, digest)?.is_none() {
        let has_repository = repositories::exists(transaction, name)?;
        let refusal = if has_repository { Refusal::ManifestUnknown } else { Refusal::RepositoryUnknown };
        return Err(refusal.into());
    }
    if let Some(parent) = manifests::parent(transaction, name, digest)? {
        return Err(Refusal::ManifestInUse { parent }.into());
    }
    if tags::tags_of(transaction, name, digest, MAX_TAGS_PER_DELETION + 1)?.len() > MAX_TAGS_PER_DELETION {
        return Err(Refusal::TooManyTags { most: MAX_TAGS_PER_DELETION as u32 }.into());
    }

    remove(transaction, entry, name, digest, entry.time.after(entry.gc.untagged.unwrap_or_default()))?;
    Ok(Outcome::Done)
}

/// Removes a manifest with its tags and releases its blobs and children. Within the undo window, it can be restored. Its referrers are
/// checked for expiry at `referrers_due`.
pub(super) fn remove(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    referrers_due: Time,
) -> Result<(), RecordsError> {
    let Some(record) = manifests::get(transaction, name, digest)? else { return Ok(()) };

    for tag in tags::tags_of(transaction, name, digest, usize::MAX)? {
        operations::tags::remove(transaction, entry, name, &tag, digest)?;
    }

    transaction.remove(Table::Manifests, &keys::in_repository(name, digest));
    replications::local_changes::remove_manifest(transaction, entry, name, digest)?;
    retention::forget_untagged(transaction, name, digest)?;
    quotas::remove_digest_usage(transaction, Phase::Manifests, name, digest, record.size)?;

    let is_fetched = mirrors::fetched::used(transaction, name, digest)?.is_some();
    let is_restorable = entry.gc.undo > 0 && !features::mirrors::copies::is_copy(transaction, name, digest)?;
    if is_restorable {
        deleted::put(transaction, entry, name, digest, &record)?;
    } else {
        for blob in &record.blobs {
            operations::links::unreference(transaction, entry, name, blob)?;
        }
    }

    for child in &record.children {
        transaction.remove(Table::Parents, &keys::pair(name, child, digest));
        untagged::schedule_expiry(transaction, entry, name, child)?;
    }
    if let Some(subject) = &record.subject {
        referrers::remove(transaction, name, subject, digest);
    }
    referrers::record_removal(transaction, entry, name, digest, record.subject.as_ref())?;
    scan_queue::remove_manifest(transaction, entry, name, digest)?;

    if !is_restorable {
        manifest_bytes::release(transaction, entry, digest)?;
        pulls::forget(transaction, name, digest)?;
    }

    operations::repositories::update_counters(transaction, entry.time, name, |repository| {
        repository.manifests -= 1;
        repository.bytes = repository.bytes.saturating_sub(record.size);
    })?;
    settings::update_counts(transaction, |counts| counts.manifests -= 1)?;

    if entry.gc.untagged.is_some() && referrers::exist(transaction, name, digest)? {
        let item = Item::Referrers { repository: name.clone(), subject: *digest, after: None };
        queue::push(transaction, referrers_due, &item);
    }

    features::events::add(transaction, entry, name, events::Change::ManifestDeleted { digest: *digest }, None);
    if is_fetched {
        forget_fetched(transaction, entry, name, digest, &record)?;
    }
    Ok(())
}

/// Removes the records of a fetched manifest that was just removed. The links that only a copy needed get no grace period: no push
/// waits for them.
fn forget_fetched(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    manifest: &ManifestRecord,
) -> Result<(), RecordsError> {
    let was_copy = features::mirrors::copies::is_copy(transaction, name, digest)?;
    for blob in &manifest.blobs {
        if !was_copy {
            // The steps of `pins` may not have come to it yet.
            features::mirrors::pins::pin_blob(transaction, blob)?;
        }

        if links::references(transaction, name, blob)? > 0 {
            continue;
        }
        transaction.remove(Table::Mirrors, &mirrors::fetched::size_key(name, blob));
        features::mirrors::pins::unmark(transaction, name, blob)?;
        if was_copy && links::get(transaction, name, blob)?.is_some_and(|link| link.fill.is_some()) {
            operations::links::remove(transaction, entry, name, blob)?;
        }
    }

    manifest
        .children
        .iter()
        .chain([digest])
        .try_for_each(|part| features::mirrors::pins::unmark(transaction, name, part))?;
    features::mirrors::eviction_order::forget(transaction, name, digest)?;
    if entry.level >= RELEASE_0_3_LEVEL {
        transaction.remove(Table::Mirrors, &mirrors::fetched::attachments_key(name, digest));
    }

    transaction.add_to_counter(Table::Mirrors, &MirrorKey::Repository.key(name.as_str().as_bytes()), -1)?;
    mirrors::usage::update(transaction, mirror_of(name), |usage| {
        usage.manifests = usage.manifests.saturating_sub(1);
        usage.bytes = usage.bytes.saturating_sub(manifest.size);
    })
}
