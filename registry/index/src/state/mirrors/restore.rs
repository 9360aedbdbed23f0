//! Mirrors in a restored state. Backups and the archive do not pin blobs that only mirrors have, so their objects may be gone. Such blobs
//! are removed, and the next pull fetches them again.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use super::super::records::{Records, RecordsError, Table, Transaction, decode, scan_prefix_decoded};
use super::super::{blobs, keys, links, objects, queries, settings};
use super::definitions;
use super::fills::{self, FILL_KEY, FillRecord};
use roadstead_types::digest::Digest;
use roadstead_types::object_key::ObjectKey;

/// The blobs that only mirrors have, with their objects.
pub fn unpinned_blobs(records: &dyn Records) -> Result<Vec<(Digest, Vec<ObjectKey>)>, RecordsError> {
    let (mut found, mut result) = (Vec::new(), Ok(()));
    if !definitions::were_defined(records)? {
        return Ok(found);
    }
    records.scan(Table::Blobs, &[], &[], false, &mut |key, value| {
        match (decode::<blobs::Blob>(Table::Blobs, value), keys::digest_at(key)) {
            (Ok(blob), Some(digest)) if blob.is_mirrored => {
                found.push((digest, objects::keys(&blob.segments).cloned().collect()));
            }
            (Ok(_), _) => {}
            (Err(error), _) => result = Err(error),
        }
        if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    result.map(|()| found)
}

/// Removes these blobs, and all fills.
pub fn remove_lost(transaction: &mut Transaction<'_>, lost: &BTreeSet<Digest>) -> Result<(), RecordsError> {
    let (now, policy) = (settings::clock(transaction)?.time, settings::policy(transaction)?);
    for (key, fill) in scan_prefix_decoded::<FillRecord>(transaction, Table::Fills, &[FILL_KEY], usize::MAX)? {
        fills::discard(transaction, now, &policy, &key, &fill)?;
    }
    for digest in lost {
        let mut repositories = Vec::new();
        queries::visit_repositories_of_blob(transaction, digest, &mut |name| {
            repositories.push(name);
            ControlFlow::Continue(())
        })?;
        for name in repositories {
            links::remove_referenced(transaction, now, &policy, &name, digest)?;
        }
    }
    Ok(())
}
