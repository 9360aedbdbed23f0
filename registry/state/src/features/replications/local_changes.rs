//! Changes that are made here to a replicated repository. Pushes may be refused. Deletions are recorded, so that nothing comes back.

use bytes::Bytes;

use crate::entry::Entry;
use crate::features::replications::origins;
use crate::features::replications::scopes::{follows_events, scope_of};
use crate::records::access::policies;
use crate::records::replications::{DELETION_KIND, Scope, item_key};
use crate::records::tag_history;
use crate::records::tags::{self, TagRecord};
use crate::tables::{Records, RecordsError, Table, Transaction, exists, keys, load};
use roadstead_protocol::changes::MAX_TAG_MOVES;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::replication::{CopyState, subject_of};
use roadstead_types::digest::Digest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;

impl Scope {
    fn refusal(self) -> Option<Refusal> {
        (!self.allows_pushes).then_some(Refusal::Replicated { replication: self.name })
    }

    fn of_entry(records: &dyn Records, entry: &Entry<'_>, name: &RepositoryName) -> Result<Option<Self>, RecordsError> {
        if entry.level < RELEASE_0_3_LEVEL { Ok(None) } else { scope_of(records, name) }
    }
}

/// Whether the entry comes from the replication that copies to the repository.
pub fn is_by_replication(
    records: &dyn Records,
    entry: &Entry<'_>,
    name: &RepositoryName,
) -> Result<bool, RecordsError> {
    Ok(Scope::of_entry(records, entry, name)?.is_some_and(|scope| entry.who == Some(&subject_of(&scope.name))))
}

pub fn push_refusal(
    records: &dyn Records,
    entry: &Entry<'_>,
    name: &RepositoryName,
) -> Result<Option<Refusal>, RecordsError> {
    Ok(Scope::of_entry(records, entry, name)?.and_then(Scope::refusal))
}

/// The refusal that a push would get now, for queries.
pub fn current_push_refusal(records: &dyn Records, name: &RepositoryName) -> Result<Option<Refusal>, RecordsError> {
    Ok(scope_of(records, name)?.and_then(Scope::refusal))
}

/// Refuses the entry if it may not set the tag. Returns the last record of the tag, if its deletion is undone.
pub fn set_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    digest: &Digest,
) -> Result<Option<TagRecord>, RecordsError> {
    let Some(scope) = Scope::of_entry(transaction, entry, name)? else { return Ok(None) };
    let key = item_key(scope.created, DELETION_KIND, name, tag);
    let deleted: Option<TagRecord> = load(transaction, Table::Replications, &key)?;
    transaction.remove_existing(Table::Replications, &key)?;

    if origins::is_reverting(entry) {
        if let Some(deleted) = deleted.filter(|deleted| deleted.digest == *digest) {
            return Ok(Some(deleted));
        }
        // What the source has deleted comes back as a tag of this registry.
        if scope.follows_deletions
            && tags::get(transaction, name, tag)?.is_none()
            && tag_history::has_pointed_at(transaction, name, tag, digest)?
        {
            return Ok(None);
        }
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
    let scope = Scope::of_entry(transaction, entry, name)?;
    let Some(scope) = scope.filter(|scope| entry.who != Some(&subject_of(&scope.name))) else { return Ok(()) };
    if !follows_events(transaction, name)? {
        transaction.save(Table::Replications, &item_key(scope.created, DELETION_KIND, name, tag), before);
    } else if before.copied.is_some() {
        transaction.refuse_entry(Refusal::Replicated { replication: scope.name });
    }
    Ok(())
}

/// A second site does not know which of its untagged images are used.
pub fn prune_refusal(records: &dyn Records, name: &RepositoryName) -> Result<Option<Refusal>, RecordsError> {
    Ok(if follows_events(records, name)? { current_push_refusal(records, name)? } else { None })
}

/// What only expires may come again: it can be a part of an image whose copy takes long.
pub fn remove_manifest(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let is_by_person = entry.caller.is_some() || entry.who == Some("machine");
    if is_by_person && let Some(scope) = Scope::of_entry(transaction, entry, name)? {
        transaction.put(Table::Replications, &item_key(scope.created, DELETION_KIND, name, digest), Bytes::new());
    }
    Ok(())
}

/// A deleted manifest can come back under a new tag. Then the tags of its signatures follow the source again.
pub fn add_manifest(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let Some(Scope { created, .. }) = Scope::of_entry(transaction, entry, name)? else { return Ok(()) };
    let attached = item_key(created, DELETION_KIND, name, &digest.to_string().replace(':', "-"));
    transaction.remove_prefix(Table::Replications, &attached, MAX_TAG_MOVES)?;
    transaction.remove_existing(Table::Replications, &item_key(created, DELETION_KIND, name, digest))
}

/// A replication continues its own tags, and imported ones.
pub fn state(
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
            if let Some(record @ TagRecord { digest, .. }) = tags::get(records, name, tag)? {
                let is_imported = record.copied.as_ref().is_some_and(|copied| copied.replication.is_none());
                let is_ours = scope.map(|scope| origins::is_copied_for(records, scope, &record)).transpose()?;
                return Ok(if !is_imported && is_ours != Some(true) {
                    CopyState::Own(digest)
                } else if policies::in_force(records)?.rules.is_write_once(name.as_str(), tag.as_str()) {
                    CopyState::WriteOnce(digest)
                } else {
                    CopyState::Copied(digest)
                });
            }
        }
    }

    let Some(key) = scope.map(|scope| item_key(scope.created, DELETION_KIND, name, reference)) else {
        return Ok(CopyState::Absent);
    };
    let deleted = match reference {
        Reference::Digest(digest) => exists(records, Table::Replications, &key)?.then_some(*digest),
        Reference::Tag(_) => load::<TagRecord>(records, Table::Replications, &key)?.map(|record| record.digest),
    };
    Ok(deleted.map_or(CopyState::Absent, CopyState::Deleted))
}
