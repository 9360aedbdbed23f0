//! Collects the facts about the tags and images of a repository, and asks [`Rules`] for the decision. Queries and entries share it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::rc::Rc;

use crate::features::relatives::MAX_RELATED_MANIFESTS;
use crate::features::replications::targets::{KeepingTarget, may_lack_attachments};
use crate::features::retention::usage::{self, UsageReader};
use crate::features::write_once;
use crate::records::access::policies::{self, PoliciesInForce};
use crate::records::listing::parse_key_text;
use crate::records::manifests::{self, ManifestRecord};
use crate::records::retention::{self, RepositoryState, Retentions};
use crate::records::tags::{self, TagRecord};
use crate::records::{repositories, settings};
use crate::tables::{Records, RecordsError, Table, decode, keys, try_scan_prefix};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::retention::{
    Action, Newest, PauseReason, Ranking, Retention, RetentionDecision, Rules, TagFacts, TagPush, Usage, is_attachment,
};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

#[derive(Debug)]
pub struct Evaluator<'j> {
    pub rules: Rules<'j>,
    pub usage: UsageReader,
    name: &'j RepositoryName,
    now: Time,
    policies: PoliciesInForce,
    can_undo: bool,
    targets: Vec<KeepingTarget>,
    /// The tags of the images that were evaluated, if a rule counts images.
    siblings: RefCell<BTreeMap<Digest, Rc<[TagPush]>>>,
}

impl<'j> Evaluator<'j> {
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
        let rules = Rules::of(retentions, name.as_str());

        let mut usage = UsageReader::new(records, now, settings::level(records)?)?;
        usage.readers = rules.readers();

        Ok(Self {
            targets: if rules.is_empty() { Vec::new() } else { KeepingTarget::all(records, name)? },
            rules,
            usage,
            siblings: RefCell::default(),
            policies: policies::in_force(records)?,
            can_undo: settings::gc(records)?.undo > 0,
            name,
            now,
        })
    }

    /// What keeps retention from deleting anything in the repository.
    pub fn pause_reason(&self, records: &dyn Records) -> Result<Option<PauseReason>, RecordsError> {
        if self.rules.retentions().any(Retention::needs_report) && !usage::has_own_report(records, self.now)? {
            return Ok(Some(PauseReason::NoReport));
        }
        for cluster in usage::silent_clusters(records, self.now)? {
            if usage::is_used_by(records, self.name, &cluster, self.usage.level)? {
                return Ok(Some(PauseReason::SilentCluster { cluster }));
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

    pub fn push(&self, tag: Tag, record: &TagRecord) -> TagPush {
        let is_attachment = is_attachment(&tag, &record.digest, self.usage.level);
        TagPush {
            tag,
            digest: record.digest,
            position: record.position,
            order: record.order(self.usage.level),
            is_restored: record.is_restored,
            is_attachment,
        }
    }

    /// Reads all tags of the repository, if a rule counts them.
    pub fn ranking(&self, records: &dyn Records) -> Result<Ranking<'_>, RecordsError> {
        let mut ranking = Ranking::new(&self.rules);
        if ranking.is_needed() {
            try_scan_prefix(records, Table::Tags, &keys::repository(self.name), false, |key, value| {
                let record: TagRecord = decode(Table::Tags, value)?;
                ranking.add(&self.push(parse_key_text(Table::Tags, key)?, &record));
                Ok(ControlFlow::Continue(()))
            })?;
        }
        Ok(ranking)
    }

    /// What the rules of one retention, or of all, do in the repository, but probably should not.
    pub fn warnings(
        &self,
        records: &dyn Records,
        ranking: &Ranking<'_>,
        by: Option<&str>,
    ) -> Result<Vec<String>, RecordsError> {
        let name = self.name;
        let newest = ranking.newest();
        let mut warnings = Vec::new();
        for (pattern, tag) in ranking.highest_versions(by) {
            if let Some(record) = tags::get(records, name, tag)?
                && let (RetentionDecision::Expires(_), _) = self.tag(records, &newest, tag, &record)?
            {
                warnings.push(format!(
                    "{name}:{tag} would go, although it is the highest version of {pattern}; to keep the highest versions, add \
                     orderBy: Version to the rule"
                ));
            }
        }

        warnings.extend(ranking.with_one_image(by).map(|(pattern, count)| {
            format!(
                "all but one image of {pattern} in {name} would go, because the newest {count} tags are of one image; to keep {count} \
                 images, add count: Images to the rule"
            )
        }));
        Ok(warnings)
    }

    /// The tags of an image, at most [`MAX_RELATED_MANIFESTS`].
    fn siblings(&self, records: &dyn Records, digest: &Digest) -> Result<Rc<[TagPush]>, RecordsError> {
        if let Some(known) = self.siblings.borrow().get(digest) {
            return Ok(Rc::clone(known));
        }
        let mut all = Vec::new();
        for tag in tags::tags_of(records, self.name, digest, MAX_RELATED_MANIFESTS)? {
            all.extend(tags::get(records, self.name, &tag)?.map(|record| self.push(tag, &record)));
        }
        Ok(Rc::clone(self.siblings.borrow_mut().entry(*digest).or_insert(all.into())))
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
    ) -> Result<(RetentionDecision, Action), RecordsError> {
        let push = &self.push(tag.clone(), record);
        let is_named = self.rules.kept_by_name(push).is_none();
        let siblings =
            (is_named && self.rules.counts_images()).then(|| self.siblings(records, &record.digest)).transpose()?;
        let siblings = siblings.as_deref().unwrap_or_default();

        let pushed = record.time;
        let notice = record.notice.as_ref();
        let is_write_once = self.is_write_once(tag);

        let mut usage =
            if is_named { self.usage.read(records, self.name, &record.digest, Some(tag))? } else { Usage::default() };
        usage.is_unknown |= siblings.len() >= MAX_RELATED_MANIFESTS;
        usage.is_unreplicated = self.targets.iter().any(|target| target.may_lack(tag, record.position));
        Ok(self.rules.evaluate(newest, &TagFacts { push, siblings, pushed, is_write_once, usage, notice }, self.now))
    }

    /// Whether untagged images are evaluated. They stay if their deletion could not be undone.
    pub fn evaluates_untagged(&self) -> bool {
        self.can_undo && self.rules.retentions().any(|retention| retention.untagged_for.is_some())
    }

    /// `None` for a manifest that has a tag or is a part of another image, and for one whose signature has a write-once tag.
    pub fn untagged(
        &self,
        records: &dyn Records,
        digest: &Digest,
        record: &ManifestRecord,
    ) -> Result<Option<(RetentionDecision, Action)>, RecordsError> {
        if !self.evaluates_untagged() || manifests::is_in_use(records, self.name, digest, record)? {
            return Ok(None);
        }
        if settings::level(records)? >= RELEASE_0_5_LEVEL && write_once::protects_image(records, self.name, digest)? {
            return Ok(None);
        }

        let since = retention::untagged_since(records, self.name, digest)?;
        let mut usage = self.usage.read(records, self.name, digest, None)?;
        usage.is_unreplicated = may_lack_attachments(records, &self.targets, self.name, *digest)?;
        Ok(Some(self.rules.evaluate_untagged(&usage, since, self.now)))
    }
}
