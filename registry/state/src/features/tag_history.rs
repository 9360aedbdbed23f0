//! Appends to the history of a tag, and lets old changes expire.

use crate::entry::Entry;
use crate::features::events;
use crate::records::queue::{self, Item};
use crate::records::settings;
use crate::records::tag_history::{Change, TAG_HISTORY_KIND};
use crate::records::tags::TagRecord;
use crate::tables::{RecordsError, Table, Transaction, decode, exists, keys, load, scan_prefix};
use roadstead_protocol::feature_level::{CHANGES_LEVEL, RELEASE_0_4_LEVEL};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// Appends a change to the history of a tag, and removes at most two changes beyond the limits of the policy. `before` is where the tag
/// pointed, and `replaced` is the record that it had.
pub fn append(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    digest: Option<&Digest>,
    before: Option<Digest>,
    replaced: Option<TagRecord>,
) -> Result<(), RecordsError> {
    let (set_at, origin) = replaced.map(|record| (record.position, record.copied)).unzip();
    let imported = origin.flatten().filter(|origin| origin.replication.is_none() && entry.level >= RELEASE_0_4_LEVEL);
    let prefix = keys::history(name, tag);
    let mut key = prefix.clone();
    key.extend_from_slice(&keys::position(entry.position));
    let who = entry.who.map(str::to_owned);
    let cause = entry.cause.map(str::to_owned);
    let recorded = before.filter(|_| entry.level >= CHANGES_LEVEL);
    let change = Change { digest: digest.copied(), time: entry.time, who, before: recorded, cause, imported };
    transaction.save(Table::History, &key, &change);
    events::add_tag(transaction, entry, name, tag, digest, before.as_ref());

    let counter = keys::count(TAG_HISTORY_KIND, &prefix);
    let mut stored = settings::add_to_counter(transaction, &counter, 1)?;
    // The first change of a tag: there are no older ones to remove.
    if stored == 1 {
        return Ok(());
    }

    // Most tags are set once. To look that change up costs a fraction of a scan.
    if let Some(set_at) = set_at.filter(|at| stored == 2 && stored <= entry.gc.history_count && *at != entry.position) {
        let only = load::<Change>(transaction, Table::History, &[&prefix[..], &keys::position(set_at)].concat())?;
        if only.is_some_and(|only| only.time.after(entry.gc.history_age) >= entry.time) {
            return Ok(());
        }
    }

    for (key, value) in scan_prefix(transaction, Table::History, &prefix, 2)? {
        let old: Change = decode(Table::History, &value)?;
        let too_many = stored > entry.gc.history_count;
        let too_old = old.time.after(entry.gc.history_age) < entry.time;
        if stored > 1 && (too_many || too_old) {
            transaction.remove(Table::History, &key);
            stored = settings::add_to_counter(transaction, &counter, -1)?;
        }
    }
    Ok(())
}

/// Removes the history of a deleted tag after the retention time of the policy. If that time was extended since the deletion, it queues
/// another check.
pub fn expire(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
) -> Result<(), RecordsError> {
    if exists(transaction, Table::Tags, &keys::tag(name, tag))? {
        return Ok(());
    }

    let prefix = keys::history(name, tag);
    let counter = keys::count(TAG_HISTORY_KIND, &prefix);
    let mut next_due = None;
    let limit = usize::try_from(entry.gc.history_count).unwrap_or(usize::MAX).saturating_add(2);
    for (key, value) in scan_prefix(transaction, Table::History, &prefix, limit)? {
        let old: Change = decode(Table::History, &value)?;
        let due = old.time.after(entry.gc.history_age);
        if due <= entry.time {
            transaction.remove(Table::History, &key);
            settings::add_to_counter(transaction, &counter, -1)?;
        } else {
            next_due = Some(due);
        }
    }

    if let Some(due) = next_due {
        queue::push(transaction, due, &Item::History { repository: name.clone(), tag: tag.clone() });
    }
    Ok(())
}
