//! What each mirror stores, and its traffic.

use super::{MirrorKey, definitions, mirror_of};
use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, Transaction, load};
use crate::state::CommandError;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::mirror::{MirrorTraffic, MirrorUsage};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

pub fn get(records: &dyn Records, mirror: &str) -> Result<MirrorUsage, RecordsError> {
    Ok(load(records, Table::Mirrors, &MirrorKey::Usage.key(mirror.as_bytes()))?.unwrap_or_default())
}

/// Whether the mirror has no content and no download.
pub const fn is_empty(usage: &MirrorUsage) -> bool {
    usage.manifests == 0 && usage.reserved_bytes == 0
}

pub fn update(
    transaction: &mut Transaction<'_>,
    mirror: &str,
    change: impl FnOnce(&mut MirrorUsage),
) -> Result<(), RecordsError> {
    let mut usage = get(transaction, mirror)?;
    change(&mut usage);
    transaction.save(Table::Mirrors, &MirrorKey::Usage.key(mirror.as_bytes()), &usage);
    Ok(())
}

fn links_key(repository: &RepositoryName, digest: &Digest) -> Vec<u8> {
    MirrorKey::BlobLinks.key(&[mirror_of(repository).as_bytes(), &[0], &keys::digest(digest)].concat())
}

/// Counts a link that a mirror has added.
pub fn add_link(
    transaction: &mut Transaction<'_>,
    repository: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    if transaction.add_to_counter(Table::Mirrors, &links_key(repository, digest), 1)? > 1 {
        return Ok(());
    }
    update(transaction, mirror_of(repository), |usage| usage.bytes += size)
}

pub fn remove_link(
    transaction: &mut Transaction<'_>,
    repository: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    if transaction.add_to_counter(Table::Mirrors, &links_key(repository, digest), -1)? > 0 {
        return Ok(());
    }
    update(transaction, mirror_of(repository), |usage| usage.bytes = usage.bytes.saturating_sub(size))
}

pub fn add_traffic(
    transaction: &mut Transaction<'_>,
    mirror: &str,
    traffic: &MirrorTraffic,
) -> Result<Outcome, CommandError> {
    if definitions::get(transaction, mirror)?.is_none() {
        return Err(Refusal::MirrorUnknown { name: mirror.to_owned() }.into());
    }
    update(transaction, mirror, |usage| usage.traffic.add(traffic))?;
    Ok(Outcome::Done)
}
