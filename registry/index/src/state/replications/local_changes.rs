//! Changes that are made here to a replicated repository. Pushes may be refused. Deletions are recorded, so that nothing comes back.

use std::fmt::Display;

use bytes::Bytes;

use super::{DELETION_KIND, Scope, scope_of};
use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, Transaction, exists, load, scan_prefix};
use crate::state::access::policies;
use crate::state::queue::{self, Item};
use crate::state::tags::{self, Copied, TagRecord};
use crate::state::{Entry, undo};
use roadstead_protocol::command::Refusal;
use roadstead_protocol::feature_level::DRAFT_LEVEL;
use roadstead_protocol::replication::CopyState;
use roadstead_types::digest::Digest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

const FORGOTTEN_PER_STEP: usize = if cfg!(test) { 2 } else { 1000 };

fn prefix(created: u64) -> Vec<u8> {
    [[DELETION_KIND].as_slice(), &keys::position(created)].concat()
}

impl Scope {
    /// The value is the last record of a tag, or empty for a manifest.
    fn deletion_key(&self, name: &RepositoryName, reference: &dyn Display) -> Vec<u8> {
        [prefix(self.created), keys::repository(name), reference.to_string().into_bytes()].concat()
    }

    fn refusal(self) -> Option<Refusal> {
        (!self.allows_pushes).then_some(Refusal::Replicated { replication: self.name })
    }

    fn of_entry(records: &dyn Records, entry: &Entry<'_>, name: &RepositoryName) -> Result<Option<Self>, RecordsError> {
        if entry.level < DRAFT_LEVEL { Ok(None) } else { scope_of(records, name) }
    }
}

pub fn push_refusal(
    records: &dyn Records,
    entry: &Entry<'_>,
    name: &RepositoryName,
) -> Result<Option<Refusal>, RecordsError> {
    Ok(Scope::of_entry(records, entry, name)?.and_then(Scope::refusal))
}

/// Refuses the entry if it may not set the tag. Returns the origin that the tag gets back, if its deletion is undone.
pub fn set_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    digest: &Digest,
) -> Result<Option<Copied>, RecordsError> {
    let Some(scope) = Scope::of_entry(transaction, entry, name)? else { return Ok(None) };
    let key = scope.deletion_key(name, tag);
    let deleted: Option<TagRecord> = load(transaction, Table::Replications, &key)?;
    transaction.remove_existing(Table::Replications, &key)?;
    if let Some(deleted) =
        deleted.filter(|deleted| deleted.digest == *digest && entry.cause.is_some_and(undo::is_cause))
    {
        return Ok(deleted.copied);
    }
    if let Some(refusal) = scope.refusal() {
        transaction.refuse_entry(refusal);
    }
    Ok(None)
}

pub fn remove_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    before: &TagRecord,
) -> Result<(), RecordsError> {
    if let Some(scope) = Scope::of_entry(transaction, entry, name)? {
        transaction.save(Table::Replications, &scope.deletion_key(name, tag), before);
    }
    Ok(())
}

pub fn remove_manifest(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    if let Some(scope) = Scope::of_entry(transaction, entry, name)? {
        transaction.put(Table::Replications, &scope.deletion_key(name, digest), Bytes::new());
    }
    Ok(())
}

/// Removes some records of deletions, and queues the next step.
pub fn forget(transaction: &mut Transaction<'_>, now: Time, created: u64) -> Result<(), RecordsError> {
    let found = scan_prefix(transaction, Table::Replications, &prefix(created), FORGOTTEN_PER_STEP)?;
    for (key, _) in &found {
        transaction.remove(Table::Replications, key);
    }
    if found.len() == FORGOTTEN_PER_STEP {
        queue::push(transaction, now, &Item::ForgetDeletions { created });
    }
    Ok(())
}

/// A replication continues its own tags, and imported ones.
pub(super) fn state(
    records: &dyn Records,
    scope: Option<&Scope>,
    name: &RepositoryName,
    reference: &Reference,
) -> Result<CopyState, RecordsError> {
    match reference {
        Reference::Digest(digest) if exists(records, Table::Manifests, &keys::in_repository(name, digest))? => {
            return Ok(CopyState::Copied(*digest));
        }
        Reference::Digest(_) => {}
        Reference::Tag(tag) => {
            if let Some(TagRecord { digest, copied, .. }) = tags::get(records, name, tag)? {
                let is_ours = |by: String| scope.is_some_and(|scope| scope.name == by);
                return Ok(if !copied.is_some_and(|copied| copied.replication.is_none_or(is_ours)) {
                    CopyState::Own(digest)
                } else if policies::in_force(records)?.rules.is_write_once(name.as_str(), tag.as_str()) {
                    CopyState::WriteOnce(digest)
                } else {
                    CopyState::Copied(digest)
                });
            }
        }
    }
    Ok(match scope {
        Some(scope) if exists(records, Table::Replications, &scope.deletion_key(name, reference))? => {
            CopyState::Deleted
        }
        _ => CopyState::Absent,
    })
}
