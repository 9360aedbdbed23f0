//! The tables of links: which repository has which blob, how many of its manifests reference it, and how many deleted ones hold it.

use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use crate::records::{blobs, listing};
use crate::tables::{
    Records, RecordsError, Table, Transaction, decode, exists, go_on_if, keys, load, scan_prefix_decoded,
    try_scan_prefix,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The kind of key in [`Table::Counts`] that counts the manifests of a repository that reference a blob without a link there.
/// The sparse option allows such manifests. A link that is added later starts with this reference count.
const UNLINKED_REFERENCES_KIND: u8 = b'w';

/// The kind of key in [`Table::Counts`] that counts the deleted manifests of a repository that hold a blob, whether it is linked or not.
const HOLDS_KIND: u8 = b'a';

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The manifests of the repository that reference the blob.
    pub references: u64,
    /// Since when no manifest references the blob.
    pub unreferenced_since: Option<Time>,
    /// When the link expires, which is also when its queue item is due.
    pub due: Option<Time>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_set_aside: bool,
    /// The primary of this second site has deleted the last image that needs the blob, perhaps for a secret in it. Clients do not see this link.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withheld: bool,
    /// The id of the fill by which a mirror has got the blob.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fill: Option<u64>,
}

pub fn get(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Link>, RecordsError> {
    load(records, Table::Links, &keys::in_repository(name, digest))
}

/// The link, if clients see it.
pub fn served(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Link>, RecordsError> {
    Ok(get(records, name, digest)?.filter(|link| !link.is_withheld))
}

pub fn save(transaction: &mut Transaction<'_>, name: &RepositoryName, digest: &Digest, link: &Link) {
    transaction.save(Table::Links, &keys::in_repository(name, digest), link);
}

pub fn size_of(records: &dyn Records, digest: &Digest) -> Result<u64, RecordsError> {
    Ok(blobs::get(records, digest)?.map_or(0, |blob| blob.size))
}

pub fn unlinked_key(name: &RepositoryName, digest: &Digest) -> Vec<u8> {
    keys::count(UNLINKED_REFERENCES_KIND, &keys::in_repository(name, digest))
}

pub fn holds_key(name: &RepositoryName, digest: &Digest) -> Vec<u8> {
    keys::count(HOLDS_KIND, &keys::in_repository(name, digest))
}

/// Whether a deleted manifest of the repository holds a blob.
pub fn is_held(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    exists(records, Table::Counts, &holds_key(name, digest))
}

/// The blobs of a repository that are not set aside, at most `limit`.
pub fn counted(records: &dyn Records, name: &RepositoryName, limit: usize) -> Result<Vec<Digest>, RecordsError> {
    let mut digests = Vec::new();
    try_scan_prefix(records, Table::Links, &keys::repository(name), false, |key, value| {
        if !decode::<Link>(Table::Links, value)?.is_set_aside {
            digests.extend(keys::digest_at(key));
        }
        Ok(go_on_if(digests.len() < limit))
    })?;
    Ok(digests)
}

/// The blobs of a repository that wait for their manifest, among its first [`listing::MAX_SCANNED_RECORDS`] links.
pub fn unreferenced(records: &dyn Records, name: &RepositoryName) -> Result<Vec<Digest>, RecordsError> {
    let prefix = keys::repository(name);
    let all = scan_prefix_decoded::<Link>(records, Table::Links, &prefix, listing::MAX_SCANNED_RECORDS)?;
    let waiting = all.into_iter().filter(|(_, link)| link.references == 0 && !link.is_set_aside);
    Ok(waiting.filter_map(|(key, _)| keys::digest_at(&key[prefix.len()..])).collect())
}

/// The manifests of the repository that reference a blob, whether it is linked or not.
pub fn references(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<u64, RecordsError> {
    if let Some(link) = get(records, name, digest)? {
        return Ok(link.references);
    }
    Ok(load(records, Table::Counts, &unlinked_key(name, digest))?.unwrap_or_default())
}

/// Visits the repositories that link a blob, in byte order, until `visit` breaks.
pub fn visit_repositories_of_blob(
    records: &dyn Records,
    digest: &Digest,
    visit: &mut dyn FnMut(RepositoryName) -> ControlFlow<()>,
) -> Result<(), RecordsError> {
    try_scan_prefix(records, Table::LinksByDigest, &keys::digest(digest), false, |key, _| {
        Ok(visit(listing::parse_key_text(Table::LinksByDigest, key)?))
    })
}
