//! The targets that keep tags after they are deleted here, and what they may lack. Retention waits for them.

use std::collections::BTreeSet;

use super::all;
use crate::db::records::{Records, RecordsError};
use crate::state::query::Query;
use roadstead_protocol::replication::{ATTACHMENT_PREFIX, ListDifferences, MAX_DIFFERENCES, Replication, Task};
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
    /// A push may have failed since, which the next sync will name.
    needs_sync: bool,
}

impl KeepingTarget {
    pub fn all(records: &dyn Records, repository: &RepositoryName) -> Result<Vec<Self>, RecordsError> {
        let (mut targets, prefix) = (Vec::new(), format!("{repository}:"));
        for (name, record) in all(records)? {
            let replication = record.replication;
            let keeps = replication.is_outbound && !replication.follows_deletions && record.finished.is_none();
            if !keeps || !matches_any(&replication.repositories, repository.as_str()) {
                continue;
            }
            let differences = ListDifferences { name, task: Task::Sync }.answer(records)?;
            let is_known = record.following.is_none_or(|following| following.problem.is_none())
                && differences.len() < MAX_DIFFERENCES
                && differences.iter().all(|found| found.image != repository.as_str());
            let synced = record.reports.get(&Task::Sync).and_then(|report| report.position).filter(|_| is_known);
            let differing = differences.iter().filter_map(|found| Some(found.image.strip_prefix(&prefix)?.to_owned()));
            let needs_sync = record.requests.contains_key(&Task::Sync);
            targets.push(Self { replication, synced, differing: differing.collect(), needs_sync });
        }
        Ok(targets)
    }

    /// `position` is that of the push.
    pub fn may_lack(&self, tag: &Tag, position: u64) -> bool {
        self.replication.selects(tag) && (self.synced < Some(position) || self.differing.contains(tag.as_str()))
    }

    /// An image that is untagged here can have a tag there, and its attachments would be deleted with it.
    pub fn may_lack_attachments(&self) -> bool {
        self.synced.is_none() || self.needs_sync || self.differing.iter().any(|tag| tag.starts_with(ATTACHMENT_PREFIX))
    }
}
