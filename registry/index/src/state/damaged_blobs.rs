//! Counts the blobs that are marked as damaged, so that an image is examined for them only while there are some.
//!
//! A mark from below [`DRAFT_LEVEL`] counts once a failed read has repeated it.

use std::collections::BTreeSet;

use super::{blobs, manifests, settings};
use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, Transaction, exists, load};
use roadstead_protocol::feature_level::DRAFT_LEVEL;
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// The kind of key in [`Table::Counts`] for each counted blob. Without a digest, it has their number.
const DAMAGED_KIND: u8 = b'D';

/// The most manifests of an image that are examined.
const MAX_EXAMINED_MANIFESTS: usize = 1000;

fn total_key() -> Vec<u8> {
    keys::count(DAMAGED_KIND, &[])
}

/// Records that a blob has got or lost its mark.
pub fn count(transaction: &mut Transaction<'_>, digest: &Digest, is_damaged: bool) -> Result<(), RecordsError> {
    let key = keys::count(DAMAGED_KIND, &keys::digest(digest));
    if settings::level(transaction)? < DRAFT_LEVEL || exists(transaction, Table::Counts, &key)? == is_damaged {
        return Ok(());
    }

    let change = if is_damaged { 1 } else { -1 };
    settings::add_to_counter(transaction, &key, change)?;
    settings::add_to_counter(transaction, &total_key(), change).map(drop)
}

pub fn total(records: &dyn Records) -> Result<u64, RecordsError> {
    Ok(load(records, Table::Counts, &total_key())?.unwrap_or_default())
}

/// Whether a manifest, or one that it lists, needs a damaged blob.
pub fn is_needed_by(records: &dyn Records, name: &RepositoryName, image: &Digest) -> Result<bool, RecordsError> {
    if !exists(records, Table::Counts, &total_key())? {
        return Ok(false);
    }

    let mut left = vec![*image];
    let mut seen = BTreeSet::new();
    while let Some(next) = left.pop() {
        if seen.len() == MAX_EXAMINED_MANIFESTS || !seen.insert(next) {
            continue;
        }
        let Some(manifest) = manifests::get(records, name, &next)? else { continue };
        for blob in &manifest.blobs {
            if blobs::get(records, blob)?.is_some_and(|blob| blob.damaged) {
                return Ok(true);
            }
        }
        left.extend(manifest.children);
    }
    Ok(false)
}
