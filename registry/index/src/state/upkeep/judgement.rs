//! Collects the facts about the tags and images of a repository, and asks [`Rules`] for the verdict. Queries and entries share it.

use std::ops::ControlFlow;

use super::super::access::policies::{self, PoliciesInForce};
use super::super::manifests::{self, ManifestRecord};
use super::super::queries::parse_key_text;
use super::super::records::{Records, RecordsError, Table, decode, prefix_end};
use super::super::tags::TagRecord;
use super::super::{keys, repositories, settings};
use super::retention::{self, RepositoryState, Retentions};
use super::usage::{self, UsageReader};
use roadstead_protocol::retention::{Action, Hold, Newest, Retention, Rules, TagFacts, Usage, Verdict};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

#[derive(Debug)]
pub struct Judge<'j> {
    pub rules: Rules<'j>,
    pub usage: UsageReader,
    name: &'j RepositoryName,
    now: Time,
    policies: PoliciesInForce,
    can_undo: bool,
}

impl<'j> Judge<'j> {
    /// `proposed` takes the place of the retention of its name.
    pub fn new(
        records: &dyn Records,
        (all, proposed): (&'j Retentions, Option<&'j (String, Retention)>),
        name: &'j RepositoryName,
        now: Time,
    ) -> Result<Self, RecordsError> {
        let mut retentions: Vec<_> =
            all.iter().filter(|(stored, _)| proposed.is_none_or(|(name, _)| name != *stored)).collect();
        retentions.extend(proposed.map(|(name, retention)| (name, retention)));
        Ok(Self {
            rules: Rules::of(retentions, name.as_str()),
            usage: UsageReader::new(records, now)?,
            policies: policies::in_force(records)?,
            can_undo: settings::policy(records)?.undo > 0,
            name,
            now,
        })
    }

    /// What keeps retention from deleting anything in the repository.
    pub fn hold(&self, records: &dyn Records) -> Result<Option<Hold>, RecordsError> {
        if self.rules.retentions().any(Retention::needs_report) && !usage::has_own_report(records, self.now)? {
            return Ok(Some(Hold::NoReport));
        }
        for cluster in usage::silent_clusters(records, self.now)? {
            if usage::is_used_by(records, self.name, &cluster)? {
                return Ok(Some(Hold::SilentCluster { cluster }));
            }
        }
        Ok(None)
    }

    /// The state of the repository with the allowance of today, and the number of its tags.
    pub fn state(&self, records: &dyn Records) -> Result<(RepositoryState, u64), RecordsError> {
        let tags = repositories::get(records, self.name)?.map_or(0, |repository| repository.tags);
        let stored = retention::state(records, self.name)?.unwrap_or_default();
        Ok((RepositoryState { allowance: stored.allowance.at(self.now, tags), ..stored }, tags))
    }

    /// Reads all tags of the repository, if a rule counts them.
    pub fn newest(&self, records: &dyn Records) -> Result<Newest, RecordsError> {
        let (mut ranking, prefix, mut result) = (self.rules.ranking(), keys::repository(self.name), Ok(()));
        if ranking.is_needed() {
            records.scan(Table::Tags, &prefix, &prefix_end(&prefix), false, &mut |key, value| {
                result = decode(Table::Tags, value).and_then(|record: TagRecord| {
                    if !record.is_restored {
                        ranking.add(&parse_key_text(Table::Tags, &key[prefix.len()..])?, record.position);
                    }
                    Ok(())
                });
                if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        result.map(|()| ranking.finish())
    }

    pub fn is_write_once(&self, tag: &Tag) -> bool {
        self.policies.rules.is_write_once(self.name.as_str(), tag.as_str())
    }

    pub fn tag(
        &self,
        records: &dyn Records,
        newest: &Newest,
        tag: &Tag,
        record: &TagRecord,
    ) -> Result<(Verdict, Action), RecordsError> {
        let usage = match self.rules.stay_by_name(tag) {
            Some(_) => Usage::default(),
            None => self.usage.read(records, self.name, &record.digest, Some(tag))?,
        };
        let (position, pushed, notice) = (record.position, record.time, record.notice.as_ref());
        let facts = TagFacts { tag, position, pushed, is_write_once: self.is_write_once(tag), usage, notice };
        Ok(self.rules.judge(newest, &facts, self.now))
    }

    /// Whether untagged images are judged. They stay if their deletion could not be undone.
    pub fn judges_untagged(&self) -> bool {
        self.can_undo && self.rules.retentions().any(|retention| retention.untagged_for.is_some())
    }

    /// `None` for a manifest that has a tag or is a part of another image.
    pub fn untagged(
        &self,
        records: &dyn Records,
        digest: &Digest,
        record: &ManifestRecord,
    ) -> Result<Option<(Verdict, Action)>, RecordsError> {
        if !self.judges_untagged() || manifests::is_in_use(records, self.name, digest, record)? {
            return Ok(None);
        }
        let usage = self.usage.read(records, self.name, digest, None)?;
        Ok(Some(self.rules.judge_untagged(&usage, retention::untagged_since(records, self.name, digest)?, self.now)))
    }
}
