//! The targets that keep tags after they are deleted here, and what they may lack. Retention waits for them.

use std::collections::BTreeSet;

use super::{all, awaits_sync};
use crate::db::records::{Records, RecordsError};
use crate::state::query::Query;
use roadstead_protocol::replication::{
    ATTACHMENT_PREFIX, ListDifferences, MAX_DIFFERENCES, Replication, ReplicationRecord, Task,
};
use roadstead_protocol::retention::matches_any;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// What a target has of one repository.
#[derive(Debug)]
pub struct KeepingTarget {
    replication: Replication,
    /// It has the tags up to this log position, except the differing ones. `None` if that is unknown.
    synced: Option<u64>,
    differing: BTreeSet<String>,
    is_behind: bool,
}

fn keeping(
    records: &dyn Records,
    repository: &RepositoryName,
) -> Result<Vec<(String, ReplicationRecord)>, RecordsError> {
    let mut found = all(records)?;
    found.retain(|(_, ReplicationRecord { replication, finished, .. })| {
        let keeps = replication.is_outbound && !replication.follows_deletions && finished.is_none();
        keeps && matches_any(&replication.repositories, repository.as_str())
    });
    Ok(found)
}

fn is_blocked(record: &ReplicationRecord) -> bool {
    record.following.as_ref().is_some_and(|following| following.problem.is_some())
}

fn is_behind(record: &ReplicationRecord) -> bool {
    is_blocked(record) || awaits_sync(record)
}

/// A target can have the subject of a referrer, even if this registry no longer has it.
pub fn may_lack_referrers(records: &dyn Records, repository: &RepositoryName) -> Result<bool, RecordsError> {
    Ok(keeping(records, repository)?.iter().any(|(_, record)| is_behind(record)))
}

impl KeepingTarget {
    pub fn all(records: &dyn Records, repository: &RepositoryName) -> Result<Vec<Self>, RecordsError> {
        let (mut targets, prefix) = (Vec::new(), format!("{repository}:"));
        for (name, record) in keeping(records, repository)? {
            let differences = ListDifferences { name, task: Task::Sync }.answer(records)?;
            let is_known = !is_blocked(&record)
                && differences.len() < MAX_DIFFERENCES
                && differences.iter().all(|found| found.image != repository.as_str());
            let synced = record.reports.get(&Task::Sync).and_then(|report| report.position).filter(|_| is_known);
            let differing = differences.iter().filter_map(|found| Some(found.image.strip_prefix(&prefix)?.to_owned()));
            let is_behind = is_behind(&record);
            targets.push(Self { replication: record.replication, synced, differing: differing.collect(), is_behind });
        }
        Ok(targets)
    }

    /// `position` is that of the push.
    pub fn may_lack(&self, tag: &Tag, position: u64) -> bool {
        self.replication.selects(tag) && (self.synced < Some(position) || self.differing.contains(tag.as_str()))
    }

    /// An image that is untagged here can have a tag there, and its attachments would be deleted with it.
    pub fn may_lack_attachments(&self) -> bool {
        self.synced.is_none() || self.is_behind || self.differing.iter().any(|tag| tag.starts_with(ATTACHMENT_PREFIX))
    }
}
