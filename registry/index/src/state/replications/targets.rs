//! The targets that keep tags after they are deleted here, and what they may lack. Retention waits for them.

use std::collections::BTreeSet;

use super::all;
use crate::db::records::{Records, RecordsError};
use crate::state::query::Query;
use roadstead_protocol::replication::{ListDifferences, MAX_DIFFERENCES, Replication, Task};
use roadstead_protocol::retention::matches_any;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// What a target has of one repository.
#[derive(Debug)]
pub struct KeepingTarget {
    replication: Replication,
    /// It has the tags from before this time, except the differing ones. `None` if that is unknown.
    synced: Option<Time>,
    differing: BTreeSet<String>,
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
            let names_each_tag = record.reports.get(&Task::Sync).is_some_and(|report| report.error.is_none())
                && differences.len() < MAX_DIFFERENCES
                && differences.iter().all(|found| found.image != repository.as_str());
            let differing = differences.iter().filter_map(|found| Some(found.image.strip_prefix(&prefix)?.to_owned()));
            targets.push(Self {
                replication,
                synced: record.synced.filter(|_| names_each_tag),
                differing: differing.collect(),
            });
        }
        Ok(targets)
    }

    pub fn may_lack(&self, tag: &Tag, pushed: Time) -> bool {
        self.replication.selects(tag) && (self.synced <= Some(pushed) || self.differing.contains(tag.as_str()))
    }
}
