//! Raises the feature level, and builds the records that the new level needs from those that exist.
//!
//! Large tables are filled in steps of the expiry queue, so a raise is quick and goes on after a restart.

use bytes::Bytes;

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features;
use crate::features::access::accounts;
use crate::features::uses::knowledge::{KNOWLEDGE_KEY, Knowledge};
use crate::features::{image_ranks, replications};
use crate::records::access::counters::{self, AccessCounters};
use crate::records::image_ranks::RANKED_KEY;
use crate::records::latest::{self, SORTED_KEY};
use crate::records::pulls::{self, PULLS_SINCE_KEY};
use crate::records::queue::{self, Item};
use crate::records::settings::{self, DRAFT_KEY, LEVEL_KEY};
use crate::records::statistics::FIRST_DAY_KEY;
use crate::records::tags::TagRecord;
use crate::records::{mirrors, uses};
use crate::tables::{RecordsError, Table, Transaction, decode, keys, scan_keys, scan_map, scan_prefix};
use roadstead_protocol::command::{Outcome, RaiseLevel};
use roadstead_protocol::feature_level::{self, CHANGES_LEVEL, RELEASE_0_3_LEVEL, RETENTION_LEVEL, SESSIONS_LEVEL};
use roadstead_protocol::statistics::day_of;
use roadstead_types::time::Time;

/// The tags that one step adds.
const TAGS_PER_STEP: usize = 500;
const RECORDS_PER_STEP: usize = if cfg!(test) { 3 } else { 200 };

/// Puts a feature level in force. The level never decreases. `raft::state_machine` has already checked that this member
/// knows it.
pub fn raise_level(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    raise: &RaiseLevel,
) -> Result<Outcome, CommandError> {
    if raise.level > entry.level {
        transaction.save(Table::Settings, LEVEL_KEY, &raise.level);
        if let Some(draft) = feature_level::draft_of(raise.level) {
            transaction.save(Table::Settings, DRAFT_KEY, &draft);
        }
    }

    if entry.level < CHANGES_LEVEL && raise.level >= CHANGES_LEVEL {
        let mut clock = settings::clock(transaction)?;
        clock.events_counted_since = entry.position;
        settings::save_clock(transaction, &clock);
        begin_pulls(transaction, entry.time);
    }
    if entry.level < SESSIONS_LEVEL && raise.level >= SESSIONS_LEVEL {
        begin_sorting_by_push(transaction, entry.time)?;
    }
    if entry.level < RETENTION_LEVEL && raise.level >= RETENTION_LEVEL {
        begin_knowledge_of_uses(transaction, entry.time)?;
    }
    if entry.level < RELEASE_0_3_LEVEL && raise.level >= RELEASE_0_3_LEVEL {
        begin_pins_of_mirrors(transaction, entry)?;
        begin_ranking(transaction, entry.time)?;
        begin_statistics(transaction, entry.time);
        replications::definitions::record_restore(transaction)?;
    }
    if entry.level < feature_level::RELEASE_0_5_LEVEL && raise.level >= feature_level::RELEASE_0_5_LEVEL {
        record_temporary_administrator(transaction, entry)?;
    }

    Ok(Outcome::Done)
}

/// Starts to sort the existing tags.
fn begin_sorting_by_push(transaction: &mut Transaction<'_>, now: Time) -> Result<(), RecordsError> {
    if scan_prefix(transaction, Table::Tags, &[], 1)?.is_empty() {
        transaction.put(Table::Settings, SORTED_KEY, Bytes::new());
    } else {
        queue::push(transaction, now, &Item::SortTags { after: Bytes::new() });
    }
    Ok(())
}

/// Adds the tags after a key of the table of tags, at most [`TAGS_PER_STEP`].
pub fn sort_by_push_step(transaction: &mut Transaction<'_>, now: Time, after: &Bytes) -> Result<(), RecordsError> {
    let from = keys::successor(after);
    let read = |key: &[u8], value: &Bytes| Ok((key.to_vec(), value.clone()));
    let mut found = scan_map(transaction, Table::Tags, (&from, &[]), false, TAGS_PER_STEP, read)?;

    for (key, value) in &found {
        let damaged = || RecordsError::Damaged { table: Table::Tags, reason: "not a tag".into() };
        let (name, tag) = keys::after_repository(key).ok_or_else(damaged)?;
        let record: TagRecord = decode(Table::Tags, value)?;
        transaction.put(Table::TagsByPush, &latest::tag_key(&name, &record, tag), Bytes::new());
        features::latest::update_repository(transaction, &name, record.position, record.time)?;
    }

    match found.pop() {
        Some((last, _)) if found.len() + 1 == TAGS_PER_STEP => {
            queue::push(transaction, now, &Item::SortTags { after: last.into() });
        }
        _ => transaction.put(Table::Settings, SORTED_KEY, Bytes::new()),
    }
    Ok(())
}

/// Starts to rank the existing images.
fn begin_ranking(transaction: &mut Transaction<'_>, now: Time) -> Result<(), RecordsError> {
    if scan_prefix(transaction, Table::Manifests, &[], 1)?.is_empty() {
        transaction.put(Table::Settings, RANKED_KEY, Bytes::new());
    } else {
        queue::push(transaction, now, &Item::RankImages { has_tags: false, from: Bytes::new() });
    }
    Ok(())
}

/// Treats some existing records as if they had just changed.
pub fn ranking_step(
    transaction: &mut Transaction<'_>,
    now: Time,
    has_tags: bool,
    from: &[u8],
) -> Result<(), RecordsError> {
    let table = if has_tags { Table::Manifests } else { Table::TagsByDigest };
    let found = scan_keys(transaction, table, (from, &[]), RECORDS_PER_STEP)?;
    image_ranks::follow(transaction, found.iter().map(|key| (table, key.as_slice())))?;
    match found.get(RECORDS_PER_STEP - 1) {
        Some(last) => queue::push(transaction, now, &Item::RankImages { has_tags, from: keys::successor(last).into() }),
        None if has_tags => transaction.put(Table::Settings, RANKED_KEY, Bytes::new()),
        None => queue::push(transaction, now, &Item::RankImages { has_tags: true, from: Bytes::new() }),
    }
    Ok(())
}

/// Records the temporary administrators that exist when `entry` raises the feature level.
fn record_temporary_administrator(transaction: &mut Transaction<'_>, entry: &Entry<'_>) -> Result<(), RecordsError> {
    if accounts::had_temporary_administrator(transaction, entry.level)? {
        let access = AccessCounters { had_temporary_administrator: true, ..counters::load(transaction)? };
        counters::save(transaction, &access);
    }
    Ok(())
}

/// Queues that for all mirrors, when the level is raised.
fn begin_pins_of_mirrors(transaction: &mut Transaction<'_>, entry: &Entry<'_>) -> Result<(), RecordsError> {
    for defined in mirrors::definitions::all(transaction)?.into_iter().filter(|defined| !defined.is_fetching()) {
        let from = format!("{}/", defined.name).into();
        queue::push(transaction, entry.time, &Item::PinMirror { mirror: defined.name, from });
    }
    Ok(())
}

/// Called when the feature level is put in force. Pulls were recorded before, but not when workloads stopped.
fn begin_knowledge_of_uses(transaction: &mut Transaction<'_>, now: Time) -> Result<(), RecordsError> {
    let epoch = settings::epoch(transaction)?;
    let is_complete = epoch <= 1 && uses::clusters(transaction)?.is_empty();
    let since = pulls::since(transaction)?.filter(|_| is_complete).unwrap_or(now);
    transaction.save(Table::Settings, KNOWLEDGE_KEY, &Knowledge { epoch, since, has_gap: false });
    Ok(())
}

/// Records that pulls count from now on.
fn begin_pulls(transaction: &mut Transaction<'_>, now: Time) {
    transaction.save(Table::Settings, PULLS_SINCE_KEY, &now);
}

fn begin_statistics(transaction: &mut Transaction<'_>, now: Time) {
    transaction.save(Table::Settings, FIRST_DAY_KEY, &day_of(now));
}
