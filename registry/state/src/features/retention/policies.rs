//! Defines retention policies, finds those of a repository, and counts deletions against their limits.

use bytes::Bytes;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::delegation;
use crate::features::access::guard::bounds;
use crate::features::replications;
use crate::features::retention::usage;
use crate::records::content_hash::ContentHash;
use crate::records::retention::{self, DEFINITION_KIND, EXCEEDED_LIMIT_KIND, RepositoryState, Retentions};
use crate::records::revisions::Summary;
use crate::records::{followed, repositories};
use crate::tables::{Records, RecordsError, Table, Transaction, encode, scan_prefix};
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::followed::{Key, Kind};
use roadstead_protocol::retention::{Allowance, CAUSE_PREFIX, ExceededLimit, Mode, Retention, Rules};
use roadstead_types::repository_name::RepositoryName;

const MAX_RETENTIONS: usize = 3000;
const MAX_RETENTIONS_OF_0_4: usize = 500;

/// The retention policies of a repository. Beyond the reach of its author, a retention policy only reports: it deletes nothing, what it has
/// kept stays, and it has no readers.
pub fn of_repository(records: &dyn Records, repository: &RepositoryName) -> Result<Retentions, RecordsError> {
    let mut found = Retentions::new();
    if replications::scopes::follows_deletions(records, repository)? {
        return Ok(found);
    }

    for (name, retention) in retention::all(records)?.iter() {
        if matches_any(&retention.repositories, repository.as_str())
            && !followed::is_followed(records, &Key::of(Kind::Retention, name))?
        {
            let mut retention = retention.clone();
            let verbs = delegation::verbs_of(ObjectKind::Retention);
            if !bounds::have(records, ObjectKind::Retention, name, verbs, repository.as_str())? {
                (retention.mode, retention.readers) = (Mode::Report, Vec::new());
            }
            found.insert(name.clone(), retention);
        }
    }

    Ok(found)
}

fn record_change(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    value: &[u8],
) -> Result<Outcome, CommandError> {
    Summary::update(transaction, |summary| {
        let mut sum = ContentHash::default();
        for part in [&summary.retention_sum, name.as_bytes(), value] {
            sum.add(part);
        }
        (summary.retentions, summary.retention_sum) = (entry.position, Bytes::copy_from_slice(&sum.finish()));
    })?;
    Ok(Outcome::Done)
}

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    retention: &Retention,
) -> Result<Outcome, CommandError> {
    if retention.needs_report() && !usage::has_own_report(transaction, entry.time)? {
        return Err(Refusal::RunningUnknown.into());
    }
    store(transaction, entry, name, retention)
}

/// Like [`put`]. Without a report of what runs, the retention policy waits for one.
pub fn store(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    retention: &Retention,
) -> Result<Outcome, CommandError> {
    let most = if entry.level >= RELEASE_0_5_LEVEL { MAX_RETENTIONS } else { MAX_RETENTIONS_OF_0_4 };
    let is_new = retention::get(transaction, name)?.is_none();
    if is_new && scan_prefix(transaction, Table::Retention, &[DEFINITION_KIND], usize::MAX)?.len() >= most {
        return Err(invalid(format!("there can be at most {most} retentions")));
    }

    let value = encode(retention);
    transaction.put(Table::Retention, &retention::key(DEFINITION_KIND, name), value.clone());
    record_change(transaction, entry, name, &value)
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Outcome, CommandError> {
    if retention::get(transaction, name)?.is_none() {
        return Err(Refusal::RetentionUnknown { name: name.to_owned() }.into());
    }
    transaction.remove(Table::Retention, &retention::key(DEFINITION_KIND, name));
    record_change(transaction, entry, name, &[])
}

pub fn set_exceeded_limit(
    transaction: &mut Transaction<'_>,
    name: &RepositoryName,
    revision: u64,
    exceeded_limit: Option<&ExceededLimit>,
) -> Result<Outcome, CommandError> {
    if Summary::load(transaction)?.retentions != revision || !repositories::exists(transaction, name)? {
        return Err(Refusal::Outdated.into());
    }
    match exceeded_limit {
        Some(exceeded_limit) => {
            transaction.save(Table::Retention, &retention::key(EXCEEDED_LIMIT_KIND, name.as_str()), exceeded_limit);
        }
        None => transaction.remove_existing(Table::Retention, &retention::key(EXCEEDED_LIMIT_KIND, name.as_str()))?,
    }
    Ok(Outcome::Done)
}

pub fn confirm(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    only: Option<&RepositoryName>,
) -> Result<Outcome, CommandError> {
    if retention::get(transaction, name)?.is_none() {
        return Err(Refusal::RetentionUnknown { name: name.to_owned() }.into());
    }

    for (repository, exceeded_limit) in retention::exceeded_limits(transaction)? {
        if exceeded_limit.by == name && only.is_none_or(|only| *only == repository) {
            let before = retention::state(transaction, &repository)?.unwrap_or_default();
            retention::save_state(
                transaction,
                &repository,
                RepositoryState { allowance: Allowance::confirmed(&exceeded_limit, entry.time), ..before },
            );
            transaction.remove(Table::Retention, &retention::key(EXCEEDED_LIMIT_KIND, repository.as_str()));
        }
    }

    Summary::update(transaction, |summary| summary.retentions = entry.position)?;
    Ok(Outcome::Done)
}

/// Records that a tag no longer counts among the newest. Retention itself deletes none of those.
pub fn count_deletion(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
) -> Result<(), RecordsError> {
    if !entry.cause.is_some_and(|cause| cause.starts_with(CAUSE_PREFIX))
        && let Some(before) = retention::state(transaction, name)?
    {
        retention::save_state(transaction, name, RepositoryState { deletions: before.deletions + 1, ..before });
    }
    Ok(())
}

/// Whether a rule counts the images of a repository. A tag that leaves an image may then free a place among the newest.
pub fn counts_images(records: &dyn Records, name: &RepositoryName) -> Result<bool, RecordsError> {
    Ok(retention::state(records, name)?.is_some()
        && Rules::of(retention::all(records)?.iter(), name.as_str()).counts_images())
}
