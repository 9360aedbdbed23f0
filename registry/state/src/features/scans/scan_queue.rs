//! Keeps a record for each image with a file system, and the queue of those to read.
//!
//! Nothing is stored until the first scanner enables scans. [`save`] keeps all other keys in step with the record of an image.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::entry::Entry;
use crate::features::scans::running;
use crate::features::uses::resolver::TagResolver;
use crate::features::{objects, places};
use crate::records::manifests::{self, ManifestRecord};
use crate::records::queue::{self, Item};
use crate::records::scans::{self, Priority, SUMMARY_KEY, ScanRecord, ScanTableKey, Summary};
use crate::records::uses;
use crate::tables::{RecordsError, Table, Transaction, decode, keys, scan_map};
use roadstead_protocol::scan::ScanState;
use roadstead_protocol::scan::queries::StoredSbom;
use roadstead_protocol::uses::UsedImage;
use roadstead_types::content::Content;
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

const MANIFESTS_PER_SWEEP: usize = if cfg!(test) { 3 } else { 200 };

/// Replaces or removes the record of an image. An SBOM that it no longer has is condemned.
pub(super) fn save(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    digest: &Digest,
    after: Option<&ScanRecord>,
) -> Result<(), RecordsError> {
    let before = scans::get(transaction, digest)?;
    let before = before.as_ref();
    if before == after {
        return Ok(());
    }

    let [old, new] = [before, after].map(|record| record.map(|record| record.keys(digest)).unwrap_or_default());
    old.iter().filter(|key| !new.contains(key)).for_each(|key| transaction.remove(Table::Scans, key));
    new.iter().filter(|key| !old.contains(key)).for_each(|key| transaction.put(Table::Scans, key, Bytes::new()));
    transaction.save_or_remove(Table::Scans, &ScanTableKey::Record.key(digest), after);

    let [old, new] = [before, after].map(|record| record.and_then(|record| record.read.as_ref()));
    if let Some(old) = old.filter(|old| Some(*old) != new) {
        objects::condemn(transaction, entry, &[StoredSbom::from(old.clone()).sbom])?;
    }

    let [old, new] = [before, after].map(|record| record.map(ScanRecord::state));
    let assessed = [before, after].map(|record| record.and_then(ScanRecord::completeness));
    if old != new || assessed[0] != assessed[1] {
        let mut summary = Summary::load(transaction)?.unwrap_or_default();
        if !summary.has_pending() || new.is_some_and(|state| !state.is_pending()) {
            summary.progress = entry.time;
        }
        move_count(&mut summary.images, [old, new]);
        move_count(&mut summary.assessed, assessed);
        transaction.save(Table::Settings, SUMMARY_KEY, &summary);
    }
    Ok(())
}

fn move_count<K: Ord>(counts: &mut BTreeMap<K, u64>, [from, to]: [Option<K>; 2]) {
    for (key, change) in [(from, -1), (to, 1)] {
        if let Some(count) = key.map(|key| counts.entry(key).or_default()) {
            *count = count.saturating_add_signed(change);
        }
    }
    counts.retain(|_, count| *count > 0);
}

/// Queues a manifest that a repository has got, unless it has a result or is no image.
pub fn add_manifest(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    place: (&RepositoryName, &Digest),
    manifest: &ManifestRecord,
) -> Result<(), RecordsError> {
    add_place(transaction, entry, place, manifest, false)
}

fn add_place(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, digest): (&RepositoryName, &Digest),
    manifest: &ManifestRecord,
    is_swept: bool,
) -> Result<(), RecordsError> {
    if manifest.blobs.is_empty()
        || !scans::is_enabled(transaction)?
        || Content::of(&manifests::document(transaction, digest)?) != Content::Image
    {
        return Ok(());
    }

    transaction.put(Table::Scans, &scans::place_key(digest, name), Bytes::new());
    let mut record = scans::get(transaction, digest)?.unwrap_or(ScanRecord { is_quiet: true, ..ScanRecord::default() });
    record.is_quiet &= is_swept;
    // This repository may have the layers that another one lacked.
    if record.state() == ScanState::Failed {
        record.enqueue(Priority::Pushed, manifest.time);
    }
    save(transaction, entry, digest, Some(&record))
}

/// An SBOM stays as long as the manifest can be restored.
pub fn remove_manifest(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(record) = scans::get(transaction, digest)? else { return Ok(()) };
    transaction.remove_existing(Table::Scans, &scans::place_key(digest, name))?;
    if !scans::places(transaction, digest, 1)?.is_empty() {
        return Ok(());
    }
    let left = Some(ScanRecord { pending: None, ..record }).filter(|record| record.read.is_some());
    save(transaction, entry, digest, left.as_ref())
}

/// Removes the record of a manifest that no repository has or can restore.
pub fn forget(transaction: &mut Transaction<'_>, entry: &Entry<'_>, digest: &Digest) -> Result<(), RecordsError> {
    save(transaction, entry, digest, None)
}

/// Queues an image again whose scan has failed, since the cause may have ended.
pub fn retry(transaction: &mut Transaction<'_>, entry: &Entry<'_>, digest: &Digest) -> Result<(), RecordsError> {
    let Some(mut record) = scans::get(transaction, digest)?.filter(|record| record.state() == ScanState::Failed) else {
        return Ok(());
    };
    record.enqueue(Priority::Outdated, entry.time);
    save(transaction, entry, digest, Some(&record))
}

/// Moves queued images forward. Others are not read again.
pub(super) fn prioritize(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    digests: &[Digest],
    priority: Priority,
) -> Result<(), RecordsError> {
    for digest in digests {
        if let Some(mut record) = scans::get(transaction, digest)?.filter(|record| record.pending.is_some()) {
            record.enqueue(priority, entry.time);
            save(transaction, entry, digest, Some(&record))?;
        }
    }
    Ok(())
}

/// Moves the platforms of an image forward that a cluster has begun to use.
pub fn add_use(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    resolver: &mut TagResolver,
    image: &UsedImage,
) -> Result<(), RecordsError> {
    if !Summary::load(transaction)?.is_some_and(|summary| summary.has_pending()) {
        return Ok(());
    }
    let used = running::running_platforms(transaction, resolver, image)?;
    prioritize(transaction, entry, &used.into_keys().collect::<Vec<_>>(), Priority::Running)
}

/// Queues the manifests from this key on that were there before scans were enabled, and then its next step.
pub fn sweep(transaction: &mut Transaction<'_>, entry: &Entry<'_>, from: &[u8]) -> Result<(), RecordsError> {
    let read = |key: &[u8], value: &Bytes| Ok((key.to_vec(), decode::<ManifestRecord>(Table::Manifests, value)?));
    let found = scan_map(transaction, Table::Manifests, (from, &[]), false, MANIFESTS_PER_SWEEP, read)?;

    for (key, manifest) in &found {
        let Some((name, digest)) =
            keys::after_repository(key).and_then(|(name, rest)| Some((name, keys::digest_at(rest)?)))
        else {
            continue;
        };

        add_place(transaction, entry, (&name, &digest), manifest, true)?;
        if uses::exist(transaction)? && !places::describe(transaction, [(name, digest)])?[0].uses.is_empty() {
            prioritize(transaction, entry, &[digest], Priority::Running)?;
        }
    }

    let next = found.last().filter(|_| found.len() == MANIFESTS_PER_SWEEP).map(|(key, _)| keys::successor(key));
    let summary = Summary { is_sweeping: next.is_some(), ..Summary::load(transaction)?.unwrap_or_default() };
    transaction.save(Table::Settings, SUMMARY_KEY, &summary);
    if let Some(next) = next {
        queue::push(transaction, entry.time, &Item::QueueScans { from: next.into() });
    }
    Ok(())
}
