//! Counts the blobs that are marked as damaged, so that an image is examined for them only while there are some.
//!
//! A mark from below [`RELEASE_0_5_LEVEL`] counts once a failed read has repeated it.

use crate::records::settings;
use crate::tables::{Records, RecordsError, Table, Transaction, exists, keys, load};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::digest::Digest;

/// The kind of key in [`Table::Counts`] for each counted blob. Without a digest, it has their number.
const DAMAGED_KIND: u8 = b'D';

pub fn total_key() -> Vec<u8> {
    keys::count(DAMAGED_KIND, &[])
}

/// Records that a blob has got or lost its mark.
pub(super) fn count(transaction: &mut Transaction<'_>, digest: &Digest, is_damaged: bool) -> Result<(), RecordsError> {
    let key = keys::count(DAMAGED_KIND, &keys::digest(digest));
    if settings::level(transaction)? < RELEASE_0_5_LEVEL || exists(transaction, Table::Counts, &key)? == is_damaged {
        return Ok(());
    }

    let change = if is_damaged { 1 } else { -1 };
    settings::add_to_counter(transaction, &key, change)?;
    settings::add_to_counter(transaction, &total_key(), change).map(drop)
}

pub fn total(records: &dyn Records) -> Result<u64, RecordsError> {
    Ok(load(records, Table::Counts, &total_key())?.unwrap_or_default())
}
