//! The changes that administrators make to replications.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::replications::{followed_objects, origins};
use crate::features::uses;
use crate::records::queue::{self, Item};
use crate::records::replications::{self, RECORD_KIND, SCOPES_KEY, Scope, UPLOADS_KIND};
use crate::records::settings;
use crate::tables::{RecordsError, Table, Transaction, load};
use roadstead_protocol::access::unknown_names::is_account_name;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_protocol::replication::{MAX_REPLICATIONS, Phase, Replication, ReplicationRecord, Task};
use roadstead_protocol::resource::ReplicationChange;
use roadstead_types::time::Time;

const FORGOTTEN_PER_STEP: usize = if cfg!(test) { 2 } else { 1000 };
/// The key there of [`ReplicationRecord::restored`], for replications that are applied later.
const RESTORED_KEY: &[u8] = b"restored";

/// Lower levels do not store when they were restored. For them, the time of raising the level counts.
pub fn record_restore(transaction: &mut Transaction<'_>) -> Result<(), RecordsError> {
    if settings::level(transaction)? < RELEASE_0_3_LEVEL || settings::epoch(transaction)? == settings::FIRST_EPOCH {
        return Ok(());
    }
    let time = settings::clock(transaction)?.time;
    transaction.save(Table::Settings, RESTORED_KEY, &time);
    for (name, record) in replications::all(transaction)? {
        replications::save(transaction, &name, &ReplicationRecord { restored: Some(time), ..record });
    }
    Ok(())
}

pub fn change(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    change: &ReplicationChange,
) -> Result<Outcome, CommandError> {
    match (change, replications::get(transaction, name)?) {
        (ReplicationChange::Put(new), Some(before))
            if before.replication == **new
                && (before.epoch == settings::epoch(transaction)? || before.finished.is_some()) => {}
        (ReplicationChange::Delete, Some(record)) => {
            detach(transaction, entry, name, &record)?;
            for task in [Task::Sync, Task::Diff, Task::Finish] {
                transaction.remove_existing(Table::Replications, &replications::differences_key(name, task))?;
            }
            transaction.remove(Table::Replications, &replications::key(RECORD_KIND, name));
        }
        (_, Some(ReplicationRecord { finished: Some(_), .. })) => {
            return Err(invalid(format!("the replication {name} is finished; to copy again, delete it and apply it")));
        }
        (ReplicationChange::Put(new), before) => return put(transaction, entry, name, new, before),
        (&ReplicationChange::Request { task, accepts_missing }, Some(mut record)) => {
            record.requests.insert(task, entry.position);
            if task == Task::Finish {
                record.accepts_missing = accepts_missing;
            }
            replications::save(transaction, name, &record);
        }
        (ReplicationChange::AcceptSource, Some(mut record)) => {
            if !record.replication.follows_deletions || record.replication.is_outbound {
                return Err(invalid("only a replication with `from` and `deletions: follow` can accept its source"));
            }
            record.requests.insert(Task::Sync, entry.position);
            record.accepts_source = true;
            replications::save(transaction, name, &record);
        }
        (ReplicationChange::Detach, Some(mut record)) => {
            finish(transaction, entry, name, &mut record)?;
            replications::save(transaction, name, &record);
        }
        (_, None) => return Err(Refusal::ResourceUnknown { name: format!("the replication {name}") }.into()),
    }

    Ok(Outcome::Done)
}

fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    replication: &Replication,
    before: Option<ReplicationRecord>,
) -> Result<Outcome, CommandError> {
    let Some(repositories) = replication.local_patterns().filter(|_| is_account_name(name)) else {
        return Err(invalid("the name or a pattern of the replication is not valid"));
    };

    let others: Vec<_> = replications::all(transaction)?.into_iter().filter(|(other, _)| other != name).collect();
    if others.len() >= MAX_REPLICATIONS {
        return Err(invalid(format!("there can be at most {MAX_REPLICATIONS} replications")));
    }

    for (other, ReplicationRecord { replication: theirs, .. }) in
        others.iter().filter(|(_, other)| other.finished.is_none())
    {
        let mut taken = theirs.local_patterns().into_iter().flatten();
        let Some(taken) = taken.find(|taken| repositories.iter().any(|own| own.overlaps(taken))) else { continue };
        if !theirs.is_outbound && !replication.is_outbound {
            let advice = match replication.is_nested_with(theirs) {
                true if entry.level >= RELEASE_0_4_LEVEL => continue,
                false if entry.level >= RELEASE_0_4_LEVEL && replication.into.is_some() => {
                    "choose other repositories, or another `into`"
                }
                _ => "choose other repositories, or set `into`",
            };
            return Err(invalid(format!("the replication {other} fills {taken} already; {advice}")));
        }
        if theirs.is_outbound != replication.is_outbound && theirs.remote.url == replication.remote.url {
            return Err(invalid(format!(
                "with the replication {other}, this would send {taken} back to its source; choose other repositories"
            )));
        }
    }

    // The lease and the reports were for the earlier definition.
    let mut record =
        ReplicationRecord::new(replication.clone(), entry.position, entry.time, settings::epoch(transaction)?);
    record.restored = load(transaction, Table::Settings, RESTORED_KEY)?;
    if let Some(ReplicationRecord { created, misses, savings, mut following, replication: earlier, .. }) = before {
        // Without its checkpoint, a follower would not notice that its source has gone back.
        if earlier.is_outbound != replication.is_outbound
            || (following.is_some() && earlier.is_exact() != replication.is_exact())
        {
            return Err(invalid(format!(
                "the replication {name} cannot change its direction, or stop following events; finish it, or delete it and apply it"
            )));
        }

        match &mut following {
            Some(following) if earlier.is_outbound => (following.phase, following.problem) = (Phase::Following, None),
            Some(following) if following.phase == Phase::Following => following.phase = Phase::Comparing,
            _ => {}
        }
        record = ReplicationRecord { created, following, misses, savings, ..record };
    }

    if !replication.follows_definitions {
        followed_objects::release(transaction, name)?;
    }

    let Replication { allows_pushes, follows_deletions, is_outbound, .. } = *replication;
    let scope =
        Scope { name: name.to_owned(), created: record.created, repositories, allows_pushes, follows_deletions };
    set_scope(transaction, entry, name, (!is_outbound).then_some(scope))?;
    replications::save(transaction, name, &record);
    if entry.level >= RELEASE_0_4_LEVEL {
        sort_scopes(transaction)?;
    }
    if entry.level >= RELEASE_0_5_LEVEL {
        replications::list_outbound(transaction)?;
    }

    Ok(Outcome::Done)
}

/// A repository belongs to the first scope that matches.
fn sort_scopes(transaction: &mut Transaction<'_>) -> Result<(), RecordsError> {
    let records = BTreeMap::from_iter(replications::all(transaction)?);
    let mut scopes = replications::scopes(transaction)?.to_vec();
    scopes.sort_by_key(|scope| Reverse(records.get(&scope.name).map(|record| record.replication.precedence())));
    transaction.save(Table::Settings, SCOPES_KEY.as_bytes(), &scopes);
    Ok(())
}

pub fn finish(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    record: &mut ReplicationRecord,
) -> Result<(), RecordsError> {
    (record.finished, record.lease) = (Some(entry.time), None);
    record.requests.clear();
    followed_objects::grant_ranks(transaction, name)?;
    detach(transaction, entry, name, record)
}

/// While the source decides what is retained, it gets the pulls and the reports. So uses are unknown here when that ends.
fn set_scope(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    new: Option<Scope>,
) -> Result<(), RecordsError> {
    let (before, mut others): (Vec<_>, Vec<_>) =
        replications::scopes(transaction)?.iter().cloned().partition(|scope| scope.name == name);
    let is_still_followed = |pattern| new.iter().any(|new| new.follows_deletions && new.repositories.contains(pattern));
    if before.iter().any(|before| before.follows_deletions && !before.repositories.iter().all(is_still_followed)) {
        uses::knowledge::record_gap(transaction, entry.time)?;
    }
    others.extend(new);
    transaction.save(Table::Settings, SCOPES_KEY.as_bytes(), &others);
    Ok(())
}

/// Makes its repositories ordinary ones.
fn detach(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    record: &ReplicationRecord,
) -> Result<(), RecordsError> {
    origins::record_end(transaction, entry, name, &record.replication);
    set_scope(transaction, entry, name, None)?;
    followed_objects::release(transaction, name)?;
    transaction.remove_existing(Table::Replications, &replications::key(UPLOADS_KIND, name))?;
    forget(transaction, entry.time, record.created)
}

/// Removes some deletions and misses, and queues the next step.
pub fn forget(transaction: &mut Transaction<'_>, now: Time, created: u64) -> Result<(), RecordsError> {
    if transaction.remove_prefix(Table::Replications, &replications::items(created, &[]), FORGOTTEN_PER_STEP)?
        == FORGOTTEN_PER_STEP
    {
        queue::push(transaction, now, &Item::ForgetReplication { created });
    }
    Ok(())
}
