//! Restores deleted manifests with their parts and attachments.

use std::collections::BTreeSet;

use crate::entry::Entry;
use crate::features::{mirrors, relatives, untagged};
use crate::operations;
use crate::operations::manifests;
use crate::records::{blobs, deleted, links};
use crate::tables::{Records, RecordsError, Table, Transaction, exists, keys};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// Adds a deleted manifest and its children to the manifests to restore, recursively. Returns a part that is lost, if there is one.
fn collect(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
    known: &BTreeSet<Digest>,
    found: &mut BTreeSet<Digest>,
) -> Result<Option<Digest>, RecordsError> {
    let mut left = vec![*digest];
    while let Some(next) = left.pop() {
        let is_there = || exists(records, Table::Manifests, &keys::in_repository(name, &next));
        if known.contains(&next) || found.contains(&next) || is_there()? {
            continue;
        }

        let Some(deleted) = deleted::get(records, name, &next)? else { return Ok(Some(next)) };
        let is_needed = |part: &&Digest| !deleted.missing.contains(*part);
        for blob in deleted.manifest.blobs.iter().filter(is_needed) {
            if links::get(records, name, blob)?.is_none() || blobs::get(records, blob)?.is_none() {
                return Ok(Some(*blob));
            }
        }

        found.insert(next);
        left.extend(deleted.manifest.children.iter().filter(is_needed));
    }

    Ok(None)
}

/// The deleted manifests that come back with this one: those that it lists, and the attachments that were deleted with it or after it.
/// Instead returns a part that is lost, without which it cannot be restored.
pub(super) fn restorable(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<Result<BTreeSet<Digest>, Digest>, RecordsError> {
    let mut all = BTreeSet::new();
    if let Some(lost) = collect(records, name, digest, &BTreeSet::new(), &mut all)? {
        return Ok(Err(lost));
    }

    let mut subjects: Vec<Digest> = all.iter().copied().collect();
    while let Some(subject) = subjects.pop() {
        let position = deleted::get(records, name, &subject)?.map_or(0, |deleted| deleted.position);
        for attached in relatives::attached(records, Table::DeletedReferrers, name, &subject)? {
            let mut found = BTreeSet::new();
            if deleted::get(records, name, &attached)?.is_some_and(|deleted| deleted.position >= position)
                && collect(records, name, &attached, &all, &mut found)?.is_none()
            {
                subjects.extend(&found);
                all.append(&mut found);
            }
        }
    }

    Ok(Ok(all))
}

/// Restores deleted manifests, which [`restorable`] has found.
pub(super) fn restore(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digests: &BTreeSet<Digest>,
) -> Result<(), RecordsError> {
    mirrors::definitions::refuse_push(transaction, name)?;

    for digest in digests {
        let Some(deleted) = deleted::get(transaction, name, digest)? else { continue };
        let referrer = deleted.manifest.subject.as_ref().map(|subject| keys::pair(name, subject, digest));
        let descriptor = match &referrer {
            Some(key) => transaction.get(Table::DeletedReferrers, key)?,
            None => None,
        };

        operations::deleted::take(transaction, name, digest, &deleted)?;
        let add_referrer = |transaction: &mut Transaction<'_>| {
            if let (Some(key), Some(descriptor)) = (referrer, descriptor) {
                transaction.put(Table::Referrers, &key, descriptor);
            }
        };
        manifests::insert(transaction, entry, name, digest, &deleted.manifest, add_referrer)?;
        if let Some(blobs) = &deleted.fetched {
            mirrors::copies::track(transaction, entry, name, (digest, deleted.manifest.size), blobs)?;
        }

        // Only now, so that no blob is without a reference in between.
        for blob in &deleted.manifest.blobs {
            operations::links::release(transaction, entry, name, blob)?;
            if let Some(mut link) = links::get(transaction, name, blob)? {
                operations::links::serve_again(transaction, name, blob, &mut link);
            }
        }
    }

    for digest in digests {
        untagged::schedule_expiry(transaction, entry, name, digest)?;
    }
    Ok(())
}
