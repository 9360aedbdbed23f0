//! Applies the work of replications and imports. Only the holder of the lease can set tags and report.

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::pushes;
use crate::features::replications::origins::PUSHING_REPLICATION;
use crate::features::replications::scopes::scope_of;
use crate::features::replications::{definitions, local_changes};
use crate::operations::replications::{imports, items};
use crate::records::manifests;
use crate::records::replications::{self, MISS_KIND, UPLOADS_KIND, differences_key, item_key};
use crate::records::tags::{self, Copied};
use crate::tables::{Records, RecordsError, Table, Transaction, exists, load};
use roadstead_protocol::changes::{Changed, MAX_TAG_MOVES};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;
use roadstead_protocol::lease::Standing;
use roadstead_protocol::replication::{
    Commit, CopiedTag, CopyState, Difference, Lease, Miss, ReplicationCommand, ReplicationRecord, Report, Task,
    subject_of,
};
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// More than run at once. The others were abandoned.
const MAX_UPLOADS: usize = 256;

pub fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &ReplicationCommand,
) -> Result<Outcome, CommandError> {
    use ReplicationCommand::{AddMiss, AddSavings, Claim, CopyTags, SetUpload, SettleMiss};
    let (name, needed_lease) = match command {
        CopyTags { holder: None, repository, tags } => return copy_tags(transaction, entry, None, repository, tags),
        CopyTags { holder: Some(holder), .. }
        | ReplicationCommand::Report { holder, .. }
        | ReplicationCommand::Commit(Commit { holder, .. })
        | SettleMiss { holder, .. } => (&holder.name, Some(holder.id)),
        ReplicationCommand::ImportExport(export) => return imports::import(transaction, entry, export),
        ReplicationCommand::PushTag { repository, tag } => return push_tag(transaction, entry, repository, tag),
        Claim { holder, .. } => (&holder.name, None),
        AddMiss { name, .. } | SetUpload { name, .. } | AddSavings { name, .. } => (name, None),
    };

    let is_allowed = |record: &ReplicationRecord| {
        let is_last_holder = |holder| Standing::of(holder, record.lease.as_ref(), entry.time).is_last_holder();
        record.finished.is_none() && needed_lease.is_none_or(is_last_holder)
    };
    let mut record = replications::get(transaction, name)?.filter(is_allowed).ok_or(Refusal::Outdated)?;

    match command {
        Claim { holder, revision, milliseconds, running, backlog } => {
            let standing = Standing::of(holder.id, record.lease.as_ref(), entry.time);
            if *revision != record.revision || !standing.is_free_or_held() {
                return Err(Refusal::Outdated.into());
            }

            let lease = Lease {
                holder: holder.id,
                until: entry.time.after(*milliseconds),
                running: running.clone(),
                backlog: *backlog,
            };
            record.lease = (*milliseconds > 0).then_some(lease);
        }
        CopyTags { repository, tags, .. } => return copy_tags(transaction, entry, Some(name), repository, tags),
        ReplicationCommand::Commit(commit) => return items::commit(transaction, entry, record, commit),
        ReplicationCommand::ImportExport(_) | ReplicationCommand::PushTag { .. } => {}
        ReplicationCommand::Report { task, report, differences, .. } => {
            return end_task(transaction, entry, (name, record), *task, report, differences);
        }
        AddMiss { repository, digest, tag, .. } => {
            if tag.is_some() && manifests::get(transaction, repository, digest)?.is_none() {
                local_changes::add_manifest(transaction, entry, repository, digest)?;
            }

            // The tag may move before it is copied.
            for reference in tag.clone().map(Reference::Tag).into_iter().chain([Reference::Digest(*digest)]) {
                let key = item_key(record.created, MISS_KIND, repository, &reference);
                if !exists(transaction, Table::Replications, &key)? {
                    transaction.save(
                        Table::Replications,
                        &key,
                        &Miss { repository: repository.clone(), reference, has_failed: false },
                    );
                    record.misses += 1;
                }
            }
        }
        SettleMiss { miss, .. } => {
            let key = item_key(record.created, MISS_KIND, &miss.repository, &miss.reference);
            let Some(before) = load::<Miss>(transaction, Table::Replications, &key)? else {
                return Ok(Outcome::Done);
            };

            record.misses -= u64::from(!before.has_failed);
            if miss.has_failed {
                transaction.save(Table::Replications, &key, miss);
            } else {
                transaction.remove(Table::Replications, &key);
            }
        }
        SetUpload { blob, id, .. } => {
            let mut uploads = replications::uploads(transaction, name)?;
            // IDs sort by the time of their start.
            let oldest = uploads.values().min().filter(|_| uploads.len() >= MAX_UPLOADS).cloned();
            uploads.retain(|other_blob, other_id| other_blob != blob && oldest.as_ref() != Some(other_id));
            uploads.extend(id.clone().map(|id| (blob.clone(), id)));
            transaction.save(Table::Replications, &replications::key(UPLOADS_KIND, name), &uploads);
        }
        AddSavings { savings, .. } => record.savings.add(*savings),
    }

    replications::save(transaction, name, &record);
    Ok(Outcome::Done)
}

fn end_task(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, mut record): (&str, ReplicationRecord),
    task: Task,
    report: &Report,
    differences: &[Difference],
) -> Result<Outcome, CommandError> {
    // A request that came while the task ran is still open.
    let is_answer = record.requests.get(&task) == report.request.as_ref() && record.requests.remove(&task).is_some();
    let is_accepted = report.is_complete() || (report.error.is_none() && record.accepts_missing);
    record.accepts_source &= record.requests.contains_key(&Task::Sync);

    match task {
        Task::Sync if report.is_complete() => {
            record.synced = record.synced.max(Some(report.began).filter(|_| record.held_back().is_empty()));
            record.failed_syncs = 0;
        }
        Task::Sync => record.failed_syncs = record.failed_syncs.saturating_add(1),
        Task::Finish if is_answer && is_accepted => {
            // A client has just got something from the source.
            let has_misses = !replications::misses(transaction, name, None)?.is_empty();
            if record.misses > 0 || (has_misses && !record.accepts_missing) {
                return Err(Refusal::Outdated.into());
            }
            definitions::finish(transaction, entry, name, &mut record)?;
        }
        Task::Finish | Task::Diff => {}
    }

    if let Some(lease) = &mut record.lease {
        lease.running.remove(&task);
    }
    record.reports.insert(task, report.clone());
    transaction.save(Table::Replications, &differences_key(name, task), &differences);
    replications::save(transaction, name, &record);
    Ok(Outcome::Done)
}

/// An import sets new tags, and replaces only what an import of an earlier state has set.
pub fn is_importable(records: &dyn Records, name: &RepositoryName, copy: &CopiedTag) -> Result<bool, RecordsError> {
    Ok(
        match local_changes::state(records, scope_of(records, name)?.as_ref(), name, &Reference::Tag(copy.tag.clone()))?
        {
            CopyState::Absent => true,
            CopyState::Copied(digest) => {
                let before = tags::get(records, name, &copy.tag)?.and_then(|record| record.copied);
                digest != copy.digest
                    && before.is_some_and(|before| before.replication.is_none() && before.pushed < copy.pushed)
            }
            CopyState::Deleted(_) | CopyState::Own(_) | CopyState::WriteOnce(_) => false,
        },
    )
}

/// Leaves out the tags that were changed here.
fn copy_tags(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    replication: Option<&String>,
    name: &RepositoryName,
    copies: &[CopiedTag],
) -> Result<Outcome, CommandError> {
    if copies.len() > MAX_TAG_MOVES {
        return Err(Refusal::TooManyChanges { what: "tags".into(), most: MAX_TAG_MOVES as u64 }.into());
    }
    if let Some(refusal) = pushes::refusal(transaction, entry, name)? {
        return Err(refusal.into());
    }

    let scope = scope_of(transaction, name)?;
    let cause = replication.map_or_else(|| "import".to_owned(), |name| subject_of(name));
    if entry.level >= RELEASE_0_4_LEVEL
        && replication.is_some()
        && scope.as_ref().map(|scope| &scope.name) != replication
    {
        return Err(invalid(format!("{name} belongs to another replication")));
    }

    let entry = Entry { cause: Some(&cause), ..*entry };
    let mut changed = Changed { position: entry.position, ..Changed::default() };
    for copy @ CopiedTag { tag, digest, pushed, restored, before } in copies {
        let is_wanted = match replication {
            None => is_importable(transaction, name, copy)?,
            Some(_) => {
                local_changes::state(transaction, scope.as_ref(), name, &Reference::Tag(tag.clone()))?
                    == before.map_or(CopyState::Absent, CopyState::Copied)
            }
        };
        if !is_wanted {
            continue;
        }

        items::set_copy(
            transaction,
            &entry,
            (name, tag),
            digest,
            Copied { replication: replication.cloned(), pushed: *pushed, export: None, restored: *restored },
        )?;
        changed.tags += 1;
    }

    Ok(Outcome::Changed(changed))
}

/// Sets a tag as a push does, but with its place in the order of the source.
fn push_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    CopiedTag { tag, digest, pushed, restored, .. }: &CopiedTag,
) -> Result<Outcome, CommandError> {
    if let Some(refusal) = pushes::refusal(transaction, entry, name)? {
        return Err(refusal.into());
    }
    local_changes::set_tag(transaction, entry, name, tag, digest)?;
    let replication = Some(PUSHING_REPLICATION.to_owned());
    let origin = Copied { replication, pushed: *pushed, export: None, restored: *restored };
    items::set_copy(transaction, entry, (name, tag), digest, origin)?;
    Ok(Outcome::Done)
}
