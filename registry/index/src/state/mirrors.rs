//! Mirrors: their definitions, and what processes have fetched from upstreams. Fetched manifests, tags and links are ordinary ones. The
//! records here add what a cache needs: when they were used, and how much space they take.
//!
//! Other modules call this one for each push and deletion. That changes nothing until a mirror is defined, which needs
//! [`roadstead_protocol::feature_level::MIRRORS_LEVEL`].

pub mod definitions;
pub mod eviction;
pub mod fetched;
pub mod fills;
pub mod pins;
mod queries;
pub mod restore;
pub mod restrictions;
pub mod usage;

use super::{CommandError, Entry};
use crate::db::records::Transaction;
use roadstead_protocol::command::Outcome;
use roadstead_protocol::mirror::{MirrorCommand, split_mirror};
use roadstead_types::repository_name::RepositoryName;

/// The first byte of the keys in [`crate::db::records::Table::Mirrors`], and what follows it.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
enum MirrorKey {
    /// A mirror: its definition.
    Definition = b'd',
    /// A mirror: its usage.
    Usage = b's',
    /// A mirror and a digest: the number of links that the mirror has to the blob.
    BlobLinks = b'c',
    /// A repository: the number of its fetched manifests.
    Repository = b'r',
    /// A repository: the manifest because of which it is restricted.
    Restriction = b'p',
    /// A repository and a manifest: its last use.
    Used = b'm',
    /// A mirror, a time, a repository and a manifest: the order of eviction.
    EvictionOrder = b'u',
    /// A repository and a blob: its size in a fetched manifest.
    ListedSize = b'z',
    /// A repository and a manifest: when all its attachments were last fetched.
    Attachments = b'a',
    /// A repository and a manifest or blob: it belongs to a tag that the upstream has deleted.
    Vanished = b'v',
}

impl MirrorKey {
    fn key(self, rest: &[u8]) -> Vec<u8> {
        [&[self as u8], rest].concat()
    }
}

/// The name of the mirror of a fetched repository.
fn mirror_of(repository: &RepositoryName) -> &str {
    split_mirror(repository).map_or("", |(mirror, _)| mirror)
}

pub fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &MirrorCommand,
) -> Result<Outcome, CommandError> {
    match command {
        MirrorCommand::PutManifest(fetched) => fetched::put(transaction, entry, fetched),
        MirrorCommand::CheckTag(check) => fetched::check_tag(transaction, entry, check),
        MirrorCommand::RecordUse { repository, digest } => eviction::record_use(transaction, entry, repository, digest),
        MirrorCommand::RecordAttachments { repository, digest } => {
            fetched::record_attachments(transaction, entry, repository, digest)
        }
        MirrorCommand::LiftRestriction { repository, digest } => restrictions::lift(transaction, repository, digest),
        MirrorCommand::ClaimFill(claim) => fills::claim(transaction, entry, claim),
        MirrorCommand::RecordFill(record) => fills::record(transaction, entry, record),
        MirrorCommand::FinishFill(finish) => fills::finish(transaction, entry, finish),
        MirrorCommand::ReleaseFill { lease, discard } => fills::release(transaction, entry, lease, *discard),
        MirrorCommand::Evict { mirror } => eviction::evict(transaction, entry, mirror),
        MirrorCommand::AddTraffic { mirror, traffic } => usage::add_traffic(transaction, mirror, traffic),
        MirrorCommand::SetLimit { mirror, url, limit } => definitions::set_limit(transaction, mirror, url, *limit),
    }
}
