//! Tags: a register for each (repository, tag). Conditions of requests are evaluated here, when the entry is applied, so they are atomic
//! with the change.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::{gates, latest, quotas, replications, retention, untagged, write_once};
use crate::records::queue::{self, Item};
use crate::records::tags::{self, Copied, TagRecord};
use crate::records::{repositories, settings, tag_history};
use crate::tables::{Records, RecordsError, Table, Transaction, keys};
use crate::{features, operations};
use roadstead_protocol::command::{Condition, DeleteTag, Outcome, Refusal};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RETENTION_LEVEL};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// Whether the tag, which points at `current`, satisfies the condition (RFC 9110 §13.1.1, §13.1.2).
fn is_satisfied(condition: &Condition, current: Option<&Digest>) -> bool {
    match condition {
        Condition::Matches(wanted) => current.is_some_and(|digest| wanted.contains(digest)),
        Condition::Exists => current.is_some(),
        Condition::Absent => current.is_none(),
        Condition::MatchesNot(unwanted) => current.is_none_or(|digest| !unwanted.contains(digest)),
    }
}

/// Evaluates an optional condition on a tag.
pub(super) fn check(
    records: &dyn Records,
    name: &RepositoryName,
    tag: &Tag,
    condition: Option<&Condition>,
) -> Result<Result<(), Refusal>, RecordsError> {
    let Some(condition) = condition else { return Ok(Ok(())) };
    let current = tags::get(records, name, tag)?.map(|record| record.digest);
    Ok(if is_satisfied(condition, current.as_ref()) { Ok(()) } else { Err(Refusal::ConditionFailed { current }) })
}

/// Whether a change gives a tag back an image that it had, whichever command does it. Below [`RELEASE_0_3_LEVEL`], only an undo counts.
pub(super) fn is_restoring(
    records: &dyn Records,
    entry: &Entry<'_>,
    (name, tag): (&RepositoryName, &Tag),
    digest: &Digest,
    before: Option<&TagRecord>,
) -> Result<bool, RecordsError> {
    let is_undo = entry.level >= RETENTION_LEVEL && entry.cause.is_some_and(tag_history::is_undo);
    match before {
        _ if is_undo || entry.level < RELEASE_0_3_LEVEL => Ok(is_undo),
        Some(before) if before.digest == *digest => Ok(before.is_restored),
        _ => tag_history::has_pointed_at(records, name, tag, digest),
    }
}

/// Points a tag at a manifest of the repository.
pub(super) fn set(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let copied = replications::local_changes::set_tag(transaction, entry, name, tag, digest)?;
    let copied = replications::origins::regain(transaction, entry, (name, tag), digest, copied)?;
    set_with_origin(transaction, entry, (name, tag), digest, copied)
}

pub(super) fn set_with_origin(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, tag): (&RepositoryName, &Tag),
    digest: &Digest,
    copied: Option<Copied>,
) -> Result<(), RecordsError> {
    let before = tags::get(transaction, name, tag)?;
    let is_restored = is_restoring(transaction, entry, (name, tag), digest, before.as_ref())?;
    if before.as_ref().is_none_or(|before| before.digest != *digest) {
        gates::admissions::guard_tag(transaction, entry, (name, tag), digest, is_restored)?;
    }

    // What another registry says counts only for retention.
    let is_restored = is_restored || copied.as_ref().is_some_and(|copied| copied.restored);
    let left = before.as_ref().map(|before| before.digest).filter(|before| before != digest);
    let may_lose_its_place = before.is_some() && (is_restored || copied.is_some());
    if may_lose_its_place || (left.is_some() && retention::policies::counts_images(transaction, name)?) {
        retention::policies::count_deletion(transaction, entry, name)?;
    }

    if let Some(left) = &left {
        write_once::guard_tag(transaction, entry, name, tag)?;
        retention::usage::record_untagging(transaction, entry, name, tag, left)?;
    }

    let new = TagRecord {
        digest: *digest,
        position: entry.position,
        time: entry.time,
        who: entry.who.map(str::to_owned),
        check: None,
        notice: None,
        is_restored,
        copied,
    };
    transaction.save(Table::Tags, &keys::tag(name, tag), &new);
    latest::add_tag(transaction, entry, name, tag, before.as_ref(), &new)?;

    let old = before.as_ref().map(|record| record.digest);
    match old {
        Some(old) if old == *digest => return Ok(()), // the tag already points at this manifest
        Some(old) => {
            transaction.remove(Table::TagsByDigest, &keys::tag_of(name, &old, tag));
            transaction.put(Table::TagsByDigest, &keys::tag_of(name, digest, tag), bytes::Bytes::new());
            untagged::schedule_expiry(transaction, entry, name, &old)?;
        }
        None => {
            transaction.put(Table::TagsByDigest, &keys::tag_of(name, digest, tag), bytes::Bytes::new());
            operations::repositories::update_counters(transaction, entry.time, name, |repository| {
                repository.tags += 1;
            })?;
            quotas::add_tag_usage(transaction, name, tag)?;
            settings::update_counts(transaction, |counts| counts.tags += 1)?;
        }
    }

    features::tag_history::append(transaction, entry, name, tag, Some(digest), old, before)
}

pub fn remove(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    digest: &Digest,
) -> Result<(), RecordsError> {
    write_once::guard_tag(transaction, entry, name, tag)?;

    let before = tags::get(transaction, name, tag)?;
    if let Some(before) = &before {
        latest::remove_tag(transaction, entry, name, tag, before);
        replications::local_changes::remove_tag(transaction, entry, name, tag, before)?;
    }

    retention::policies::count_deletion(transaction, entry, name)?;
    retention::usage::record_untagging(transaction, entry, name, tag, digest)?;

    transaction.remove(Table::Tags, &keys::tag(name, tag));
    transaction.remove(Table::TagsByDigest, &keys::tag_of(name, digest, tag));
    operations::repositories::update_counters(transaction, entry.time, name, |repository| repository.tags -= 1)?;
    quotas::remove_tag_usage(transaction, name, tag)?;
    settings::update_counts(transaction, |counts| counts.tags -= 1)?;

    let due = entry.time.after(entry.gc.history_age);
    queue::push(transaction, due, &Item::History { repository: name.clone(), tag: tag.clone() });
    features::tag_history::append(transaction, entry, name, tag, None, Some(*digest), before)
}

pub fn delete(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    delete: &DeleteTag,
) -> Result<Outcome, CommandError> {
    check(transaction, &delete.repository, &delete.tag, delete.condition.as_ref())??;
    let Some(record) = tags::get(transaction, &delete.repository, &delete.tag)? else {
        let has_repository = repositories::exists(transaction, &delete.repository)?;
        let refusal = if has_repository { Refusal::TagUnknown } else { Refusal::RepositoryUnknown };
        return Err(refusal.into());
    };
    remove(transaction, entry, &delete.repository, &delete.tag, &record.digest)?;
    untagged::schedule_expiry(transaction, entry, &delete.repository, &record.digest)?;
    Ok(Outcome::TagDeleted { digest: record.digest })
}
