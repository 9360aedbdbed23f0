//! Counts the blobs that each mirror stores, and its traffic.

use crate::command_error::CommandError;
use crate::records::mirrors::keys::mirror_of;
use crate::records::mirrors::{definitions, usage};
use crate::tables::{RecordsError, Table, Transaction};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::mirror::MirrorUsage;
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// Counts a link that a mirror has added.
pub fn add_link(
    transaction: &mut Transaction<'_>,
    repository: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    if transaction.add_to_counter(Table::Mirrors, &usage::links_key(repository, digest), 1)? > 1 {
        return Ok(());
    }
    usage::update(transaction, mirror_of(repository), |usage| usage.bytes += size)
}

pub fn remove_link(
    transaction: &mut Transaction<'_>,
    repository: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    if transaction.add_to_counter(Table::Mirrors, &usage::links_key(repository, digest), -1)? > 0 {
        return Ok(());
    }
    usage::update(transaction, mirror_of(repository), |usage| usage.bytes = usage.bytes.saturating_sub(size))
}

/// Adds to the statistics of a mirror what a process has reported.
pub fn count(
    transaction: &mut Transaction<'_>,
    mirror: &str,
    add: impl FnOnce(&mut MirrorUsage),
) -> Result<Outcome, CommandError> {
    if definitions::get(transaction, mirror)?.is_none() {
        return Err(Refusal::MirrorUnknown { name: mirror.to_owned() }.into());
    }
    usage::update(transaction, mirror, add)?;
    Ok(Outcome::Done)
}
