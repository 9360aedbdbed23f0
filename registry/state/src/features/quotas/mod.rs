//! The tables of quotas and of the usage of their shares. Every entry that changes the usage updates it, and is refused here if it exceeds
//! a quota.
//!
//! The content that exists before a quota is counted in the background, in steps of the queue: links, then manifests, then tags, each in
//! the order of their keys. An entry updates the usage only if the count has passed its key. Otherwise the count will reach it later.

mod in_force;

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::limits;
use crate::records::access::counters;
use crate::records::queue::{self, Item};
use crate::records::quotas::{self, DIGEST_COUNT_KEY, Phase, QuotaRecord, SHARE_USAGE_KEY, Usage};
use crate::records::{blobs, followed, links, manifests};
use crate::tables::{Records, RecordsError, Table, Transaction, keys, load, prefix_end, scan_keys};
use roadstead_protocol::access::quota::{Quota, QuotaPattern};
use roadstead_protocol::access::unknown_names::is_account_name;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::followed::{Key, Kind};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// Records that one step counts or deletes.
const QUOTA_STEP_RECORDS: usize = if cfg!(test) { 3 } else { 500 };

/// The quotas that a record of a repository counts for now, each with its share: their count has passed the record's key. A default that
/// a team's quota replaces has no limits, but goes on counting. The same holds for a followed quota, which its source enforces.
fn counting<'n>(
    records: &dyn Records,
    phase: Phase,
    name: &'n RepositoryName,
    key: &[u8],
) -> Result<Vec<(String, QuotaRecord, Cow<'n, str>)>, RecordsError> {
    let Some(quotas) = in_force::in_force(records)? else { return Ok(Vec::new()) };
    let candidates: Vec<_> = quotas.candidates(name.as_str()).collect();

    let mut counting = Vec::new();
    for (quota, record) in &candidates {
        let Some(share) = record.share_of(name.as_str()).filter(|_| record.has_counted(phase, key)) else { continue };
        let is_replaced = candidates.iter().any(|(_, other)| other.replaces(record, &share));

        let mut record = record.clone();
        if is_replaced || followed::is_followed(records, &Key::of(Kind::Quota, quota))? {
            (record.quota.bytes, record.quota.tags) = (None, None);
        }
        counting.push((quota.clone(), record, share));
    }
    Ok(counting)
}

/// The quotas of a repository, each with its name and the usage of the repository's share.
pub fn of_repository(
    records: &dyn Records,
    name: &RepositoryName,
) -> Result<Vec<(String, Quota, Usage)>, RecordsError> {
    let mut found = Vec::new();
    for (quota, record, share) in counting(records, Phase::Links, name, &keys::repository(name))? {
        let usage = load(records, Table::Usage, &quotas::usage_key(SHARE_USAGE_KEY, record.id, &share))?;
        found.push((quota, record.quota, usage.unwrap_or_default()));
    }
    Ok(found)
}

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    quota: &Quota,
) -> Result<Outcome, CommandError> {
    if !is_account_name(name) {
        return Err(invalid(format!("{name:?} cannot be the name of a quota")));
    }
    store(transaction, entry, name, quota, Vec::new())
}

/// Like [`put`], under any name. See [`QuotaRecord::team`].
pub fn store(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    quota: &Quota,
    team: Vec<QuotaPattern>,
) -> Result<Outcome, CommandError> {
    if quota.bytes.is_none() && quota.tags.is_none() {
        return Err(invalid("a quota limits bytes, tags or both"));
    }

    let before: Option<QuotaRecord> = load(transaction, Table::Quotas, name.as_bytes())?;
    let record = match before {
        // The usage does not depend on the limits.
        Some(record) if record.quota.repositories == quota.repositories && record.team == team => {
            QuotaRecord { quota: quota.clone(), ..record }
        }
        other => {
            let mut access = counters::load(transaction)?;
            match other {
                Some(old) => queue::push(transaction, entry.time, &Item::ForgetQuota { id: old.id }),
                None => access.quotas += 1,
            }
            let most = limits::in_force(transaction)?.quotas;
            if access.quotas > most {
                return Err(invalid(format!("there are {most} quotas already")));
            }
            counters::save(transaction, &access);

            queue::push(transaction, entry.time, &Item::CountQuota { name: name.to_owned(), id: entry.id });
            QuotaRecord { quota: quota.clone(), id: entry.id, phase: Phase::Links, after: Bytes::new(), team }
        }
    };

    transaction.save(Table::Quotas, name.as_bytes(), &record);
    in_force::update_sum(transaction, name)?;
    Ok(Outcome::Done)
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Outcome, CommandError> {
    let record = load::<QuotaRecord>(transaction, Table::Quotas, name.as_bytes())?
        .ok_or_else(|| Refusal::QuotaUnknown { name: name.to_owned() })?;
    transaction.remove(Table::Quotas, name.as_bytes());
    let mut access = counters::load(transaction)?;
    access.quotas = access.quotas.saturating_sub(1);
    counters::save(transaction, &access);
    in_force::update_sum(transaction, name)?;
    queue::push(transaction, entry.time, &Item::ForgetQuota { id: record.id });
    Ok(Outcome::Done)
}

/// Counts a digest that was added to a repository, as a linked blob or as a manifest.
pub fn add_digest_usage(
    transaction: &mut Transaction<'_>,
    phase: Phase,
    name: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    for (quota, record, share) in counting(transaction, phase, name, &keys::in_repository(name, digest))? {
        let usage = count_digest(transaction, &record, &share, digest, size)?;
        if let (Some(usage), Some(most)) = (usage, record.quota.bytes)
            && usage.bytes > most
        {
            transaction.refuse_entry(exceeded(&quota, &share, "bytes", usage.bytes, most));
        }
    }
    Ok(())
}

/// Why a repository cannot link one more blob, if that would exceed a quota.
pub fn refusal_of_blob(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<Option<Refusal>, RecordsError> {
    for (quota, record, share) in counting(records, Phase::Links, name, &keys::in_repository(name, digest))? {
        let usage: Usage =
            load(records, Table::Usage, &quotas::usage_key(SHARE_USAGE_KEY, record.id, &share))?.unwrap_or_default();
        let needed = usage.bytes.saturating_add(size);
        if let Some(most) = record.quota.bytes.filter(|most| needed > *most)
            && records.get(Table::Usage, &quotas::digest_count_key(record.id, &share, digest))?.is_none()
        {
            return Ok(Some(exceeded(&quota, &share, "bytes", needed, most)));
        }
    }
    Ok(None)
}

/// Subtracts a digest that was removed from a repository.
pub fn remove_digest_usage(
    transaction: &mut Transaction<'_>,
    phase: Phase,
    name: &RepositoryName,
    digest: &Digest,
    size: u64,
) -> Result<(), RecordsError> {
    for (_, record, share) in counting(transaction, phase, name, &keys::in_repository(name, digest))? {
        let key = quotas::digest_count_key(record.id, &share, digest);
        let references: u64 = load(transaction, Table::Usage, &key)?.unwrap_or_default();
        if references > 1 {
            transaction.save(Table::Usage, &key, &(references - 1));
            continue;
        }

        transaction.remove(Table::Usage, &key);
        if references == 1 {
            change(transaction, &record, &share, |usage| usage.bytes = usage.bytes.saturating_sub(size))?;
        }
    }

    Ok(())
}

/// Counts a new tag.
pub fn add_tag_usage(transaction: &mut Transaction<'_>, name: &RepositoryName, tag: &Tag) -> Result<(), RecordsError> {
    for (quota, record, share) in counting(transaction, Phase::Tags, name, &keys::tag(name, tag))? {
        let usage = change(transaction, &record, &share, |usage| usage.tags += 1)?;
        if let Some(most) = record.quota.tags
            && usage.tags > most
        {
            transaction.refuse_entry(exceeded(&quota, &share, "tags", usage.tags, most));
        }
    }
    Ok(())
}

/// Which repositories would exceed a quota if they all grew by these numbers of tags, with the reason. The smallest get the room first.
pub fn without_room_for_tags(
    records: &dyn Records,
    growth: &BTreeMap<RepositoryName, i64>,
) -> Result<BTreeMap<RepositoryName, String>, RecordsError> {
    let mut growth = Vec::from_iter(growth);
    let mut planned = BTreeMap::new();
    let mut refused = BTreeMap::new();
    growth.sort_by_key(|(_, tags)| **tags);

    for (name, tags) in growth {
        let mut after = Vec::new();
        for (quota, record, share) in counting(records, Phase::Tags, name, &keys::repository(name))? {
            let key = quotas::usage_key(SHARE_USAGE_KEY, record.id, &share);
            let stored: Usage = load(records, Table::Usage, &key)?.unwrap_or_default();
            let needed = planned.get(&key).copied().unwrap_or(stored.tags).saturating_add_signed(*tags);
            if let Some(most) = record.quota.tags.filter(|most| *tags > 0 && needed > *most) {
                refused.insert(name.clone(), exceeded(&quota, &share, "tags", needed, most).to_string());
            }
            after.push((key, needed));
        }
        planned.extend(after.into_iter().filter(|_| !refused.contains_key(name)));
    }

    Ok(refused)
}

/// Subtracts a deleted tag.
pub fn remove_tag_usage(
    transaction: &mut Transaction<'_>,
    name: &RepositoryName,
    tag: &Tag,
) -> Result<(), RecordsError> {
    for (_, record, share) in counting(transaction, Phase::Tags, name, &keys::tag(name, tag))? {
        change(transaction, &record, &share, |usage| usage.tags = usage.tags.saturating_sub(1))?;
    }
    Ok(())
}

fn exceeded(quota: &str, share: &str, what: &str, needed: u64, most: u64) -> Refusal {
    Refusal::QuotaExceeded { quota: quota.to_owned(), share: share.to_owned(), what: what.to_owned(), needed, most }
}

/// Counts a digest in a share. Returns the new usage if the share did not contain the digest before.
fn count_digest(
    transaction: &mut Transaction<'_>,
    record: &QuotaRecord,
    share: &str,
    digest: &Digest,
    size: u64,
) -> Result<Option<Usage>, RecordsError> {
    let key = quotas::digest_count_key(record.id, share, digest);
    if transaction.add_to_counter(Table::Usage, &key, 1)? > 1 {
        return Ok(None);
    }
    change(transaction, record, share, |usage| usage.bytes += size).map(Some)
}

fn change(
    transaction: &mut Transaction<'_>,
    record: &QuotaRecord,
    share: &str,
    change: impl FnOnce(&mut Usage),
) -> Result<Usage, RecordsError> {
    let key = quotas::usage_key(SHARE_USAGE_KEY, record.id, share);
    let mut usage: Usage = load(transaction, Table::Usage, &key)?.unwrap_or_default();
    change(&mut usage);
    transaction.save_or_remove(Table::Usage, &key, (usage != Usage::default()).then_some(&usage));
    Ok(usage)
}

/// The keys that the next step of a count reads: those that begin like one of the quota's patterns.
fn next_keys(records: &dyn Records, table: Table, record: &QuotaRecord) -> Result<Vec<Vec<u8>>, RecordsError> {
    let mut prefixes: Vec<_> = record.patterns().iter().map(|pattern| pattern.prefix().into_bytes()).collect();
    prefixes.sort();
    prefixes.dedup_by(|next, previous| next.starts_with(previous));
    let after = if record.after.is_empty() { Vec::new() } else { keys::successor(&record.after) };

    let mut found = Vec::new();
    for prefix in prefixes {
        let end = prefix_end(&prefix);
        let from = prefix.max(after.clone());
        if found.len() < QUOTA_STEP_RECORDS && (end.is_empty() || from < end) {
            found.extend(scan_keys(records, table, (&from, &end), QUOTA_STEP_RECORDS - found.len())?);
        }
    }
    Ok(found)
}

/// One step of the count of existing content.
pub fn count_step(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    id: u64,
) -> Result<(), RecordsError> {
    let Some(mut record) =
        load::<QuotaRecord>(transaction, Table::Quotas, name.as_bytes())?.filter(|record| record.id == id)
    else {
        return Ok(());
    };

    let (table, next) = match record.phase {
        Phase::Links => (Table::Links, Phase::Manifests),
        Phase::Manifests => (Table::Manifests, Phase::Tags),
        Phase::Tags => (Table::Tags, Phase::Done),
        Phase::Done => return Ok(()),
    };

    let mut seen = next_keys(transaction, table, &record)?;
    for key in &seen {
        let Some((repository, rest)) = keys::after_repository(key) else { continue };
        let Some(share) = record.share_of(repository.as_str()) else { continue };
        let share = share.as_ref();
        if record.phase == Phase::Tags {
            change(transaction, &record, share, |usage| usage.tags += 1)?;
            continue;
        }

        let Some(digest) = keys::digest_at(rest) else { continue };
        if record.phase == Phase::Links
            && links::get(transaction, &repository, &digest)?.is_some_and(|link| link.is_set_aside)
        {
            continue;
        }

        let size = if record.phase == Phase::Links {
            blobs::get(transaction, &digest)?.map(|blob| blob.size)
        } else {
            manifests::get(transaction, &repository, &digest)?.map(|manifest| manifest.size)
        };
        count_digest(transaction, &record, share, &digest, size.unwrap_or_default())?;
    }

    match seen.pop() {
        Some(last) if seen.len() + 1 == QUOTA_STEP_RECORDS => record.after = last.into(),
        _ => (record.phase, record.after) = (next, Bytes::new()),
    }
    if record.phase != Phase::Done {
        queue::push(transaction, entry.time, &Item::CountQuota { name: name.to_owned(), id });
    }

    transaction.save(Table::Quotas, name.as_bytes(), &record);
    in_force::update_sum(transaction, name)
}

/// Deletes some of the usage records of a deleted quota.
pub fn delete_usage_step(transaction: &mut Transaction<'_>, entry: &Entry<'_>, id: u64) -> Result<(), RecordsError> {
    for kind in [DIGEST_COUNT_KEY, SHARE_USAGE_KEY] {
        let removed = transaction.remove_prefix(Table::Usage, &quotas::usage_key(kind, id, ""), QUOTA_STEP_RECORDS)?;
        if removed == QUOTA_STEP_RECORDS {
            queue::push(transaction, entry.time, &Item::ForgetQuota { id });
            return Ok(());
        }
    }
    Ok(())
}
