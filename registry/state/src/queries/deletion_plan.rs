//! The plan for the deletion of many tags and images. It makes the changes of the deletion in a trial.

use std::ops::ControlFlow;

use crate::command_error::catch_refusal;
use crate::features::retention::usage::UsageReader;
use crate::features::{mirrors, retention};
use crate::operations::selection::{self, Deleter};
use crate::queries::image_list::matches::{Match, Search, SearchEnd};
use crate::queries::query::Query;
use crate::queries::space::freed;
use crate::queries::trial;
use crate::records::{manifests, repositories, tags};
use crate::tables::{Records, RecordsError, Transaction, go_on_if};
use roadstead_protocol::command::Refusal;
use roadstead_protocol::image_list::{DeletionPlan, ImageFilter, MAX_SELECTED, PlanDeletion, Selected};
use roadstead_protocol::retention::{DAY_MS, Rules};
use roadstead_protocol::uses::end_of_day;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// After this many changed records, a plan takes nothing more. Its undo then stays well within the limit of an entry.
const MAX_PLANNED_CHANGES: usize = 60_000;

/// In a selection of all untagged images that has no age, an image stays for this long after a pull.
const DEFAULT_UNPULLED_MS: u64 = 30 * DAY_MS;

/// When an image or one of its platforms was last pushed. A running push can share a platform with an old image index.
fn last_push(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Time>, RecordsError> {
    let Some(record) = manifests::get(records, name, digest)? else { return Ok(None) };
    let mut last = record.last_push();
    for child in &record.children {
        last = manifests::get(records, name, child)?.map_or(last, |platform| last.max(platform.last_push()));
    }
    Ok(Some(last))
}

/// Finds the images that clients still pull. No cluster may report them, and a client that pins a digest needs no tag.
struct RecentPulls {
    usage: UsageReader,
    since: Time,
}

impl RecentPulls {
    /// `None` if pulls keep nothing: the images stay anyway, or the caller names tags or digests and gives no age.
    fn of(records: &dyn Records, query: &PlanDeletion, level: u32) -> Result<Option<Self>, RecordsError> {
        let is_prune = query.filter == ImageFilter::Untagged && query.digests.is_none();
        let by_default = is_prune.then(|| query.now.before(DEFAULT_UNPULLED_MS));
        let Some(since) = query.before.or(by_default).filter(|_| !query.keeps_images) else { return Ok(None) };

        let retentions = retention::policies::of_repository(records, &query.repository)?;
        let mut usage = UsageReader::new(records, query.now, level)?;
        usage.readers = Rules::of(&retentions, query.repository.as_str()).readers();
        Ok(Some(Self { usage, since }))
    }

    fn keep(&self, records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
        let pulled = self.usage.read(records, name, digest, None)?.pulled;
        Ok(pulled.is_some_and(|pulled| end_of_day(pulled) > self.since))
    }
}

/// Takes the matches one by one into a plan.
struct Planner<'p> {
    records: &'p dyn Records,
    query: &'p PlanDeletion,
    deleter: Deleter<'p>,
    pulls: Option<RecentPulls>,
    /// Platforms have no tag until their image index arrives. A push has as long for that as it has between a blob and its manifest.
    grace: u64,
    plan: DeletionPlan,
    refusal: Option<Refusal>,
}

impl Planner<'_> {
    /// What is old enough of a match. Counts as recent what only the default age keeps.
    fn candidates(&mut self, digest: Digest, names: Vec<Tag>) -> Result<Vec<Selected>, RecordsError> {
        let PlanDeletion { repository: name, before, now, .. } = self.query;
        let is_old = |time| before.is_none_or(|before| time < before);
        let may_be_running = |time: Time| before.is_none() && self.grace > 0 && time.after(self.grace) > *now;

        let mut found = Vec::new();
        if names.is_empty() {
            match last_push(self.records, name, &digest)? {
                Some(time) if may_be_running(time) => self.plan.recent += 1,
                Some(time) if is_old(time) => found.push(Selected { digest, tag: None }),
                Some(_) | None => {}
            }
        }
        for tag in names {
            let record = tags::get(self.records, name, &tag)?.filter(|record| is_old(record.pushed()));
            found.extend(record.map(|record| Selected { digest, tag: Some((tag, record.position)) }));
        }
        Ok(found)
    }

    fn add(&mut self, transaction: &mut Transaction<'_>, found: Match) -> Result<ControlFlow<()>, RecordsError> {
        let Match { digest, tags, place } = found;
        let is_full =
            self.plan.selected.len() == MAX_SELECTED || transaction.changes_since_savepoint() > MAX_PLANNED_CHANGES;

        if is_full && !tags.is_empty() && self.query.before.is_none() {
            self.plan.remaining += tags.len() as u64;
        } else {
            let image = self.candidates(digest, tags)?;
            if is_full {
                self.plan.remaining += image.len() as u64;
            } else if !image.is_empty() {
                self.select(transaction, &image)?;
            }
        }

        let ends_step = self.query.step_start.is_some() && self.plan.remaining > 0;
        if ends_step {
            self.plan.next_start = place;
        }
        Ok(go_on_if(!ends_step && self.refusal.is_none()))
    }

    /// Deletes in the trial what need not stay of one image.
    fn select(&mut self, transaction: &mut Transaction<'_>, image: &[Selected]) -> Result<(), RecordsError> {
        let plan = &mut self.plan;
        let reasons = self.deleter.spare_reasons(transaction, image)?;
        if let Some(pulls) = &self.pulls
            && reasons.contains(&None)
            && pulls.keep(self.records, &self.query.repository, &image[0].digest)?
        {
            plan.recent += 1;
            return Ok(());
        }

        let planned = plan.selected.len();
        for (selected, spared) in image.iter().cloned().zip(reasons) {
            if let Some(reason) = spared {
                plan.spared_count += 1;
                plan.spared.extend((plan.spared.len() < MAX_SELECTED).then_some((selected, reason)));
            } else if plan.selected.len() == MAX_SELECTED {
                plan.remaining += 1;
            } else {
                plan.selected.push(selected);
            }
        }

        let deleted = catch_refusal(self.deleter.delete(transaction, &plan.selected[planned..]))?;
        self.refusal = deleted.err().or_else(|| transaction.take_refusal());
        Ok(())
    }
}

impl Query for PlanDeletion {
    type Answer = Result<DeletionPlan, Refusal>;
    const NAME: &'static str = "plan_deletion";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        if !repositories::exists(records, name)? {
            return Ok(Err(Refusal::RepositoryUnknown));
        }

        trial::run(records, |transaction, entry| {
            let mut planner = Planner {
                records,
                query: self,
                deleter: Deleter::new(records, entry, name, self.keeps_images)?,
                pulls: RecentPulls::of(records, self, entry.level)?,
                grace: entry.gc.grace,
                plan: DeletionPlan::default(),
                refusal: None,
            };

            let search = Search { records, name, filter: &self.filter };
            let add = |found| planner.add(transaction, found);
            let end = match &self.digests {
                Some(digests) => search.among(digests, add)?,
                None => search.all(self.step_start.as_deref().unwrap_or_default(), add)?,
            };

            let Planner { deleter, mut plan, refusal, .. } = planner;
            if let Some(refusal) = refusal {
                return Ok(Err(refusal));
            }
            if let SearchEnd::Partial(place) = end {
                plan.is_partial = true;
                plan.next_start = place;
            }

            for image in selection::by_image(&plan.selected) {
                plan.images += u64::from(manifests::get(transaction, name, &image[0].digest)?.is_none());
            }
            let released = freed::released(records, transaction, self.caller.as_ref())?;
            plan.freed_bytes = released.freed;
            plan.shared = released.shared;

            // Only a mirror sets its own tags.
            let is_mirror = mirrors::definitions::push_refusal(records, name)?.is_some();
            plan.can_undo = !is_mirror && (entry.gc.undo > 0 || deleter.changed.manifests == 0);

            for cluster in retention::usage::silent_clusters(records, self.now)? {
                if retention::usage::is_used_by(records, name, &cluster, entry.level)? {
                    plan.silent_clusters.push(cluster);
                }
            }

            Ok(Ok(plan))
        })
    }
}
