//! Which blobs only one repository needs, and so what a deletion frees. A blob that only deleted manifests hold counts as free already.

use super::ranks::no_digest;
use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, Transaction, decode, go_on_if, prefix_end, try_scan};
use crate::state::links::{self, Link};
use crate::state::queries::{MAX_SCANNED_RECORDS, parse_key_text};
use crate::state::query::Query;
use crate::state::repositories;
use roadstead_protocol::image_list::{GetSpace, Space};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// Each blob takes several lookups.
const BLOBS_PER_QUERY: usize = MAX_SCANNED_RECORDS / 10;

/// Whether a manifest of any repository but `except` references a blob.
fn is_needed(records: &dyn Records, blob: &Digest, except: Option<&RepositoryName>) -> Result<bool, RecordsError> {
    let (prefix, mut is_needed) = (keys::digest(blob), false);
    try_scan(records, Table::LinksByDigest, (&prefix, &prefix_end(&prefix)), false, |key, _| {
        let name = parse_key_text(Table::LinksByDigest, &key[prefix.len()..])?;
        is_needed = Some(&name) != except && links::references(records, &name, blob)? > 0;
        Ok(go_on_if(!is_needed))
    })?;
    Ok(is_needed)
}

/// The size of the blobs that have lost their last reference in a transaction, which has deleted manifests of one repository in `before`.
pub fn freed(before: &dyn Records, transaction: &Transaction<'_>) -> Result<u64, RecordsError> {
    let mut bytes = 0;
    for (table, key) in transaction.changed_keys(&[Table::Links]) {
        let blob =
            keys::after_repository(&key).and_then(|(_, rest)| keys::digest_at(rest)).ok_or_else(|| no_digest(table))?;
        if !is_needed(transaction, &blob, None)? {
            bytes += links::size_of(before, &blob)?;
        }
    }
    Ok(bytes)
}

impl Query for GetSpace {
    /// `None` if there is no such repository.
    type Answer = Option<Space>;
    const NAME: &'static str = "get_space";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let (name, mut space, mut examined) = (&self.repository, Space::default(), 0);
        let prefix = keys::repository(name);
        let from = self.last.map_or_else(|| prefix.clone(), |last| keys::successor(&keys::in_repository(name, &last)));
        try_scan(records, Table::Links, (&from, &prefix_end(&prefix)), false, |key, value| {
            let blob = keys::digest_at(&key[prefix.len()..]).ok_or_else(|| no_digest(Table::Links))?;
            if decode::<Link>(Table::Links, value)?.references > 0 {
                let sum = if is_needed(records, &blob, Some(name))? { &mut space.shared } else { &mut space.own };
                *sum += links::size_of(records, &blob)?;
            }
            examined += 1;
            space.next = (examined == BLOBS_PER_QUERY).then_some(blob);
            Ok(go_on_if(space.next.is_none()))
        })?;
        Ok(repositories::exists(records, name)?.then_some(space))
    }
}
