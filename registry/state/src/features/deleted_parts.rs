//! The parts of images that are deleted but can be restored: which ones a permanent deletion must keep, and the tags of signatures that
//! come back with an image. All of it applies from [`RESTORE_LEVEL`] on.

use std::collections::BTreeSet;

use crate::features::relatives;
use crate::records::deleted::{self, DeletedManifest};
use crate::records::manifests::{self, ManifestRecord};
use crate::records::{settings, tag_history};
use crate::tables::{Records, RecordsError, Table, decode, go_on_if, keys, try_scan_prefix};
use roadstead_protocol::feature_level::{RELEASE_0_5_LEVEL, RESTORE_LEVEL};
use roadstead_protocol::retention::attached_to;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The most deleted manifests of a repository that one deletion examines below [`RELEASE_0_5_LEVEL`].
const MAX_EXAMINED_MANIFESTS: usize = if cfg!(test) { 200 } else { 20_000 };

/// The tags of attachments (`sha256-<hex>.sig`) that were deleted with a deleted manifest or after it, and where they pointed.
pub fn deleted_tags(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<Vec<(Tag, Digest)>, RecordsError> {
    if settings::level(records)? < RESTORE_LEVEL {
        return Ok(Vec::new());
    }
    let Some(deleted) = deleted::get(records, name, digest)? else { return Ok(Vec::new()) };
    let mut found = tag_history::deleted_since(records, name, &digest.to_string().replace(':', "-"), deleted.position)?;
    found.retain(|(tag, _)| attached_to(tag) == Some(*digest));
    Ok(found)
}

/// A manifest that the repository has, or can restore.
fn manifest_of(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<Option<ManifestRecord>, RecordsError> {
    Ok(match manifests::get(records, name, digest)? {
        None => deleted::get(records, name, digest)?.map(|deleted| deleted.manifest),
        stored => stored,
    })
}

/// These manifests with all that they list and all that is attached to them, whether it is deleted or not. Does not enter `except`.
fn with_parts(
    records: &dyn Records,
    name: &RepositoryName,
    mut left: Vec<Digest>,
    except: Option<&Digest>,
) -> Result<BTreeSet<Digest>, RecordsError> {
    let mut all = BTreeSet::new();
    while let Some(next) = left.pop() {
        if except == Some(&next) || !all.insert(next) {
            continue;
        }

        left.extend(manifest_of(records, name, &next)?.into_iter().flat_map(|manifest| manifest.children));
        left.extend(relatives::attached(records, Table::Referrers, name, &next)?);
        left.extend(relatives::attached(records, Table::DeletedReferrers, name, &next)?);
        let tagged =
            relatives::attached_tags(records, name, &next)?.into_iter().chain(deleted_tags(records, name, &next)?);
        left.extend(tagged.map(|(_, attached)| attached));
    }

    Ok(all)
}

/// The blobs of an image with its platforms and attachments, whether these are deleted or not.
pub fn blobs_of(
    records: &dyn Records,
    name: &RepositoryName,
    image: &Digest,
) -> Result<BTreeSet<Digest>, RecordsError> {
    let mut blobs = BTreeSet::new();
    for part in with_parts(records, name, vec![*image], None)? {
        blobs.extend(manifest_of(records, name, &part)?.into_iter().flat_map(|manifest| manifest.blobs));
    }
    Ok(blobs)
}

/// The parts of an image that other deleted image indexes list. Without them, those could not be restored.
pub fn shared_with_deleted(
    records: &dyn Records,
    name: &RepositoryName,
    image: &Digest,
) -> Result<BTreeSet<Digest>, RecordsError> {
    let level = settings::level(records)?;
    if level < RESTORE_LEVEL {
        return Ok(BTreeSet::new());
    }

    let own = with_parts(records, name, vec![*image], None)?;
    let has_parts = own.len() > 1;
    if !has_parts {
        return Ok(BTreeSet::new());
    }

    // The undo window bounds the scan. A limit would cost an image beyond it a platform, and a refusal would keep a leaked secret.
    let mut shared = Vec::new();
    let mut examined = 0;
    try_scan_prefix(records, Table::DeletedManifests, &keys::repository(name), false, |key, value| {
        if keys::digest_at(key).is_some_and(|digest| !own.contains(&digest)) {
            let other: DeletedManifest = decode(Table::DeletedManifests, value)?;
            shared.extend(other.manifest.children.into_iter().filter(|child| own.contains(child)));
        }
        examined += 1;
        Ok(go_on_if(level >= RELEASE_0_5_LEVEL || examined < MAX_EXAMINED_MANIFESTS))
    })?;

    with_parts(records, name, shared, Some(image))
}
