//! The targets that keep tags after they are deleted here, and what they may lack. Retention waits for them.

use std::collections::BTreeSet;

use crate::features::relatives;
use crate::features::replications::scopes::awaits_sync;
use crate::records::{events, manifests, replications};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::replication::{ATTACHMENT_PREFIX, MAX_DIFFERENCES, Replication, ReplicationRecord, Task};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// What a target has of one repository.
#[derive(Debug)]
pub struct KeepingTarget {
    replication: Replication,
    /// It has the tags up to this log position, except the differing ones. `None` if that is unknown.
    synced: Option<u64>,
    differing: BTreeSet<String>,
    caught_up: Option<Time>,
}

fn keeping(
    records: &dyn Records,
    repository: &RepositoryName,
) -> Result<Vec<(String, ReplicationRecord)>, RecordsError> {
    let mut found = replications::outbound(records, repository)?;
    found.retain(|(_, record)| !record.replication.follows_deletions && record.finished.is_none());
    Ok(found)
}

fn is_blocked(record: &ReplicationRecord) -> bool {
    record.following.as_ref().is_some_and(|following| following.problem.is_some())
}

/// The log position at which the last sync began.
fn sync_position(record: &ReplicationRecord) -> Option<u64> {
    record.reports.get(&Task::Sync)?.position
}

/// The target has the attachments from before this time. `None` if that is unknown.
fn caught_up(records: &dyn Records, record: &ReplicationRecord) -> Result<Option<Time>, RecordsError> {
    let Some(synced) = record.synced.filter(|_| !is_blocked(record) && !awaits_sync(record)) else { return Ok(None) };
    let followed = record.following.as_ref().map(|following| following.checkpoint.position);
    // An entry has the time of its proposal, so one that was committed after `synced` can have an earlier time.
    let unread = events::next_time(records, followed.max(sync_position(record)).unwrap_or(0))?;
    Ok(Some(unread.map_or(synced, |unread| unread.min(synced))))
}

/// A target can have the subject of a referrer, even if this registry no longer has it.
pub fn may_lack_referrer(
    records: &dyn Records,
    repository: &RepositoryName,
    pushed: Time,
) -> Result<bool, RecordsError> {
    for (_, record) in keeping(records, repository)? {
        if caught_up(records, &record)? <= Some(pushed) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl KeepingTarget {
    pub fn all(records: &dyn Records, repository: &RepositoryName) -> Result<Vec<Self>, RecordsError> {
        let mut targets = Vec::new();
        let prefix = format!("{repository}:");
        for (name, record) in keeping(records, repository)? {
            let differences = replications::differences(records, &name, Task::Sync)?;
            let is_known = !is_blocked(&record)
                && differences.len() < MAX_DIFFERENCES
                && differences.iter().all(|found| found.image != repository.as_str());
            let synced = sync_position(&record).filter(|_| is_known);
            let differing = differences.iter().filter_map(|found| Some(found.image.strip_prefix(&prefix)?.to_owned()));

            let caught_up = caught_up(records, &record)?;
            targets.push(Self { replication: record.replication, synced, differing: differing.collect(), caught_up });
        }

        Ok(targets)
    }

    /// `position` is that of the push.
    pub fn may_lack(&self, tag: &Tag, position: u64) -> bool {
        self.replication.selects(tag) && (self.synced < Some(position) || self.differing.contains(tag.as_str()))
    }
}

/// An image that is untagged here can have a tag at a target, and its attachments would be deleted with it.
pub fn may_lack_attachments(
    records: &dyn Records,
    targets: &[KeepingTarget],
    repository: &RepositoryName,
    image: Digest,
) -> Result<bool, RecordsError> {
    if targets.is_empty() {
        return Ok(false);
    }

    let mut parts = BTreeSet::from([image]);
    let mut last_push = None;
    relatives::add_attachments(records, repository, &mut parts, RELEASE_0_3_LEVEL)?;
    for part in &parts {
        last_push = last_push.max(manifests::get(records, repository, part)?.map(|manifest| manifest.time));
    }

    Ok(targets.iter().any(|target| {
        target.synced.is_none()
            || target.caught_up <= last_push
            || target.differing.iter().any(|tag| tag.starts_with(ATTACHMENT_PREFIX))
    }))
}
