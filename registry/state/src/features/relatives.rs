//! The relatives of a manifest: the manifests that it lists, its attachments and their tags.
//!
//! Attachments are the referrers of a manifest, and what older clients store under tags that are made of its digest: signatures at
//! `sha256-<hex>.sig`, and lists of referrers at `sha256-<hex>`.

use std::collections::BTreeSet;

use crate::records::manifests::{self, ManifestRecord};
use crate::records::tags;
use crate::tables::{Records, RecordsError, Table, decode, keys, scan_prefix};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// After this many changed records, an entry mounts or deletes no further image, so that pushes do not wait long.
pub const MAX_IMAGE_CHANGES: usize = if cfg!(test) { 200 } else { 20_000 };
/// The records that the mount of one image may change. An image comes whole or not at all, and each referrer takes about ten.
pub const MAX_MOUNT_CHANGES: usize = if cfg!(test) { 1500 } else { 150_000 };
/// The manifests that are examined for the uses of one image.
pub const MAX_RELATED_MANIFESTS: usize = 1000;

/// The tags under which older clients store the attachments of a manifest.
pub fn attached_tags(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<Vec<(Tag, Digest)>, RecordsError> {
    let stem = digest.to_string().replace(':', "-");
    let prefix = [keys::repository(name).as_slice(), stem.as_bytes()].concat();
    let mut found = Vec::new();
    for (key, value) in scan_prefix(records, Table::Tags, &prefix, usize::MAX)? {
        let suffix = &key[prefix.len()..];
        let tag = std::str::from_utf8(suffix).ok().and_then(|suffix| format!("{stem}{suffix}").parse().ok());
        if let Some(tag) = tag.filter(|_| suffix.is_empty() || suffix.starts_with(b".")) {
            found.push((tag, decode::<tags::TagRecord>(Table::Tags, &value)?.digest));
        }
    }
    Ok(found)
}

/// All tags that the deletion of an image deletes, at most a little more than `limit`: its own, and those of attachments.
pub fn deleted_tags(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
    limit: usize,
) -> Result<Vec<Tag>, RecordsError> {
    let mut all = tags::tags_of(records, name, digest, limit)?;
    let mut left = vec![*digest];
    let mut seen = BTreeSet::new();
    while let Some(next) = left.pop() {
        if all.len() >= limit || !seen.insert(next) {
            continue;
        }

        left.extend(manifests::get(records, name, &next)?.into_iter().flat_map(|manifest| manifest.children));
        left.extend(attached(records, Table::Referrers, name, &next)?);
        for (tag, attached) in attached_tags(records, name, &next)? {
            all.push(tag);
            left.push(attached);
        }
    }

    Ok(all)
}

/// The manifests whose subject is this one, in a table of referrers.
pub fn attached(
    records: &dyn Records,
    table: Table,
    name: &RepositoryName,
    subject: &Digest,
) -> Result<Vec<Digest>, RecordsError> {
    manifests::digests_in(records, table, &keys::in_repository(name, subject), usize::MAX)
}

/// What is mounted with a manifest: the manifests that it lists, and its attachments.
pub fn parts(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
    manifest: &ManifestRecord,
) -> Result<Vec<Digest>, RecordsError> {
    let tagged = attached_tags(records, name, digest)?.into_iter().map(|(_, attached)| attached);
    let referrers = attached(records, Table::Referrers, name, digest)?;
    Ok(manifest.children.iter().copied().chain(referrers).chain(tagged).collect())
}

/// A manifest with those that are used together with it: the image indexes that list it, the subjects that it is attached to, and all that
/// these list.
pub fn related(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<BTreeSet<Digest>, RecordsError> {
    let mut above = BTreeSet::new();
    let mut upward = vec![*digest];
    while let Some(next) = upward.pop() {
        if above.len() == MAX_RELATED_MANIFESTS || !above.insert(next) {
            continue;
        }
        upward.extend(manifests::get(records, name, &next)?.and_then(|manifest| manifest.subject));
        let prefix = keys::in_repository(name, &next);
        let parents = scan_prefix(records, Table::Parents, &prefix, MAX_RELATED_MANIFESTS)?;
        upward.extend(parents.iter().filter_map(|(key, _)| keys::digest_at(&key[prefix.len()..])));
    }

    let mut all = BTreeSet::new();
    let mut downward = Vec::from_iter(above);
    while let Some(next) = downward.pop() {
        if all.len() < MAX_RELATED_MANIFESTS && all.insert(next) {
            downward.extend(manifests::get(records, name, &next)?.into_iter().flat_map(|manifest| manifest.children));
        }
    }
    Ok(all)
}

/// Adds all that is deleted with some manifests, by the rules of a feature level: their attachments, and what those and they list. An
/// attachment can be an image that runs, such as one converted for lazy loading.
pub fn add_attachments(
    records: &dyn Records,
    name: &RepositoryName,
    parts: &mut BTreeSet<Digest>,
    level: u32,
) -> Result<(), RecordsError> {
    let mut left: Vec<Digest> = parts.iter().copied().collect();
    while let Some(next) = left.pop() {
        let mut below = attached(records, Table::Referrers, name, &next)?;
        if level >= RELEASE_0_3_LEVEL {
            below.extend(attached_tags(records, name, &next)?.into_iter().map(|(_, attached)| attached));
        }
        below.extend(manifests::get(records, name, &next)?.into_iter().flat_map(|manifest| manifest.children));
        left.extend(below.into_iter().filter(|part| parts.insert(*part)));
    }
    Ok(())
}
