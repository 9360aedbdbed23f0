//! When manifests were pulled, to within a day.

use super::records::{Records, RecordsError, Table, Transaction, exists, load};
use super::{Entry, keys};
use roadstead_protocol::command::{Outcome, Refusal, Reply};
use roadstead_protocol::uses::{MAX_RECORDED_PULLS, PULL_RESOLUTION_MS, RecordPulls};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The key of the time since when pulls are recorded.
const PULLS_SINCE_KEY: &[u8] = b"pulls";

/// Records that pulls count from now on.
pub fn begin(transaction: &mut Transaction<'_>, now: Time) {
    transaction.save(Table::Settings, PULLS_SINCE_KEY, &now);
}

/// Since when pulls are recorded.
pub fn since(records: &dyn Records) -> Result<Option<Time>, RecordsError> {
    load(records, Table::Settings, PULLS_SINCE_KEY)
}

/// The last recorded pull of a manifest.
pub fn last(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Time>, RecordsError> {
    load(records, Table::Pulls, &keys::in_repository(name, digest))
}

pub fn record(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    pulls: &RecordPulls,
) -> Result<Reply, RecordsError> {
    if pulls.manifests.len() > MAX_RECORDED_PULLS {
        return Ok(Err(Refusal::TooManyChanges { what: "pulls".into(), most: MAX_RECORDED_PULLS as u64 }));
    }
    for (name, digest) in &pulls.manifests {
        let day = |time: Time| time.0 / PULL_RESOLUTION_MS;
        let is_recent = last(transaction, name, digest)?.is_some_and(|last| day(last) >= day(entry.time));
        // It may have been deleted since the pull.
        if !is_recent && exists(transaction, Table::Manifests, &keys::in_repository(name, digest))? {
            transaction.save(Table::Pulls, &keys::in_repository(name, digest), &entry.time);
        }
    }
    Ok(Ok(Outcome::Done))
}

/// Forgets the pulls of a manifest that is permanently gone.
pub fn forget(transaction: &mut Transaction<'_>, name: &RepositoryName, digest: &Digest) -> Result<(), RecordsError> {
    transaction.remove_existing(Table::Pulls, &keys::in_repository(name, digest))
}
