//! Compares a second site with its source, page by page. Before each page it follows the events, so both sides are at one checkpoint.

use std::collections::BTreeMap;

use super::super::followed;
use super::super::pass::{Pass, for_each};
use super::{Failure, SecondSite};
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_protocol::replication::{
    Checkpoint, FindDeleted, Following, InventoryChanges, InventoryItem, ItemKey, ListEmptied, MAX_DIFFERENCES, Phase,
    Task,
};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::copy::items::{Items, by_key};
use roadstead_upstream::copy::limits::MAX_TRANSFERS;

/// The source may delete an image of a page while it is copied.
const MAX_PAGE_ATTEMPTS: usize = 5;
const ONLY_HERE: &str = "only this registry has it";
const DELETED_HERE: &str = "it was deleted here; unless it is to come back, delete it at the source first";

/// What only this registry has, and how many items each repository has here.
#[derive(Default)]
struct Unlisted {
    items: Items,
    totals: BTreeMap<RepositoryName, usize>,
}

/// Does the work of a task. Returns `false` if the source has no events, and must be polled.
pub async fn compare(pass: &Pass) -> CopyResult<bool> {
    let record = pass.active.record().await?;
    // What polling has left here is no sign that the source has lost something.
    let has_polled = record.synced.is_some() || record.reports.get(&Task::Sync).is_some_and(|it| it.error.is_none());
    let before = record.following;
    let state = match before.clone() {
        Some(state) if !pass.accepts_source => state,
        Some(_) => comparing(pass.active.source_page(None).await?.checkpoint),
        None => match pass.active.source_checkpoint().await? {
            Some(checkpoint) if has_polled => comparing(checkpoint),
            Some(checkpoint) => pass.first_state(checkpoint).await?,
            // Polling would copy images without the rules that hide them.
            None if pass.active.replication.follows_definitions => {
                followed::source_settings(&pass.active.remote).await.map_err(|why| CopyError::Stopped(why.into()))?;
                return Err(CopyError::Stopped(
                    "the source does not list its inventory; use its URL without a path".into(),
                ));
            }
            None => return Ok(false),
        },
    };

    if pass.accepts_source || (pass.is_dry && state.phase == Phase::Diverged) {
        let reason = if pass.is_dry { DELETED_HERE } else { "it was deleted here, and is copied again" };
        for item in pass.deleted_here().await? {
            pass.tally.conflict(&item.key().to_string(), reason);
        }
    }

    if pass.is_dry {
        pass.diff().await?;
        return pass.report_inventory().await.map(|()| true);
    }

    pass.commit(pass.step(before, Some(state.clone()))).await?;
    if state.phase == Phase::Diverged {
        return Err(CopyError::Stopped(state.problem.unwrap_or_default()));
    }

    let mut site = SecondSite { pass, state, compared: None };
    let misses = pass.misses().await?;
    let result = Box::pin(site.sync()).await;
    site.explain(result).await?;
    // It has caught up, so what the source has newly allowed can apply here too.
    Box::pin(pass.follow_definitions()).await?;

    pass.report_inventory().await?;
    pass.settle(misses).await.map(|()| true)
}

pub(super) const fn comparing(checkpoint: Checkpoint) -> Following {
    Following { checkpoint, phase: Phase::Comparing, problem: None, is_waiting: false }
}

impl Pass {
    pub(super) fn diverged(&self, checkpoint: Checkpoint, reason: &str) -> Following {
        let name = &self.active.name;
        let problem = format!(
            "{reason:.500}; see what differs with `roadstead replication diff {name}`, and discard it with `roadstead replication sync {name} --accept-source`"
        );
        Following { checkpoint, phase: Phase::Diverged, problem: Some(problem), is_waiting: false }
    }

    /// The next items of the source and of this registry. `last` becomes `None` at the end.
    async fn both_pages(&self, last: &mut Option<ItemKey>) -> CopyResult<(Items, Items)> {
        let page = self.active.source_page(last.as_ref()).await?;
        let after = std::mem::replace(last, page.end());
        Ok((by_key(page.items), self.active.local_items(self.active.local_patterns(), after, last.as_ref()).await?))
    }

    /// Nothing tells which side is newer where they differ at the start.
    async fn first_state(&self, checkpoint: Checkpoint) -> CopyResult<Following> {
        let mut last = None;
        while !self.accepts_source
            && !self.active.local_page(self.active.local_patterns(), last.clone()).await?.items.is_empty()
        {
            let (theirs, ours) = self.both_pages(&mut last).await?;
            let differs = |(key, item): &(&ItemKey, &InventoryItem)| {
                theirs.get(key).is_none_or(|other| other.digest != item.digest)
            };
            if let Some((key, _)) = ours.iter().rfind(differs) {
                return Ok(self.diverged(checkpoint, &format!("images here differ from the source, such as {key}")));
            }

            if last.is_none() {
                break;
            }
        }

        if !self.accepts_source
            && let Some(item) = self.deleted_here().await?.pop()
        {
            return Ok(self.diverged(
                checkpoint,
                &format!("the source has images that were deleted here, such as {}", item.key()),
            ));
        }
        Ok(comparing(checkpoint))
    }

    /// What the source has, and this registry has deleted. A former primary keeps its late permissions, which must not show that.
    async fn deleted_here(&self) -> CopyResult<Vec<InventoryItem>> {
        let active = &self.active;
        let mut found = Vec::new();
        if !active.replication.follows_definitions {
            return Ok(found);
        }
        let is_empty = active.local_page(active.local_patterns(), None).await?.items.is_empty();
        if is_empty && active.index().query(ListEmptied { repositories: active.local_patterns() }).await?.is_empty() {
            return Ok(found);
        }

        let mut last = None;
        loop {
            let page = active.source_page(last.as_ref()).await?;
            last = page.end();
            found.extend(active.index().query(FindDeleted { items: page.items }).await?);
            if last.is_none() || found.len() >= MAX_DIFFERENCES {
                return Ok(found);
            }
        }
    }

    async fn diff(&self) -> CopyResult {
        let mut last = None;
        loop {
            let (theirs, mut ours) = self.both_pages(&mut last).await?;

            let mut manifests = Vec::new();
            for (key, item) in theirs {
                self.tally.look_at(&item.repository);
                match ours.remove(&key) {
                    _ if self.withholds(&item) => {}
                    _ if item.tag.is_none() => manifests.push(item),
                    Some(own) if own.digest == item.digest => self.tally.add(1, 0),
                    Some(_) => self
                        .tally
                        .missing(&key.to_string(), &format!("the source has moved the tag to {}", item.digest)),
                    None => self.tally.missing(&key.to_string(), &"the tag is not here"),
                }
            }

            for item in ours.values() {
                self.tally.conflict(&item.key().to_string(), ONLY_HERE);
            }

            for_each(manifests, MAX_TRANSFERS, |item: InventoryItem| {
                Box::pin(async move {
                    self.record(Reach::Tag, &item.key().to_string(), self.stage_manifest(&item).await).await
                })
            })
            .await?;

            if last.is_none() {
                return Ok(());
            }
        }
    }
}

impl SecondSite<'_> {
    /// One host name can lead to both sites during a failover.
    pub(super) fn check_registry(&self, other: &Checkpoint) -> CopyResult {
        let own = &self.state.checkpoint;
        let is_same = (&own.registry, own.epoch) == (&other.registry, other.epoch);
        is_same
            .then_some(())
            .ok_or_else(|| CopyError::Stopped("two registries answer at the address of the source".into()))
    }

    async fn sync(&mut self) -> CopyResult {
        let mut unlisted = Unlisted::default();
        let mut attempts = 1;
        loop {
            match Box::pin(self.next_page(&mut unlisted)).await {
                Ok(true) => attempts = 1,
                Ok(false) => break,
                Err(error) if error.is_permanent() && attempts < MAX_PAGE_ATTEMPTS => attempts += 1,
                Err(error @ CopyError::Stopped(_)) => return Err(error),
                // Events go on between the attempts, and must not make it look complete.
                Err(error) => {
                    self.pass.tally.unseen("the rest of the comparison", &error);
                    return Err(error);
                }
            }
        }

        let items: Vec<_> = unlisted.items.into_values().collect();
        let mut deletions = Vec::new();
        for items in items.chunk_by(|one, next| one.repository == next.repository) {
            let name = &items[0].repository;
            if self.pass.accepts_source {
                // The source does not tell a deleted repository from one that it hides.
                let why = format!(
                    "tags and manifests were deleted here, since the source does not show them ({})",
                    items.len()
                );
                self.pass.tally.conflict(name.as_str(), &why);
                deletions.extend(items.iter().map(|item| InventoryItem { deleted: true, ..item.clone() }));
            } else if let Some(repository) = self.pass.active.repository(name) {
                deletions
                    .extend(self.pass.confirm_deletions(&repository, items.to_vec(), unlisted.totals[name]).await?);
            }
        }

        // A source that has gone back meanwhile confirms any deletion.
        if matches!(
            self.pass.active.source_changes(&self.state.checkpoint, 0).await?,
            InventoryChanges::Diverged { .. }
        ) {
            return self.advance(0).await.map(drop);
        }

        self.commit(deletions, Following { phase: Phase::Following, problem: None, ..self.state.clone() }, None).await
    }

    /// Returns whether more is to do.
    async fn next_page(&mut self, unlisted: &mut Unlisted) -> CopyResult<bool> {
        let pass @ Pass { active, tally, .. } = self.pass;
        let page = active.source_page(self.compared.as_ref()).await?;
        let end = page.end();
        let mut theirs = by_key(page.items);

        loop {
            let Some(mut changes) = Box::pin(self.advance(0)).await? else {
                (self.compared, *unlisted, _) = (None, Unlisted::default(), tally.take());
                return Ok(true);
            };

            self.check_registry(&page.checkpoint)?;
            changes.retain(|key, _| {
                unlisted.items.remove(key);
                Some(key) > self.compared.as_ref() && end.as_ref().is_none_or(|end| key <= end)
            });
            theirs.extend(changes);

            if !self.state.checkpoint.is_before(&page.checkpoint) {
                break;
            }
        }

        theirs.retain(|_, item| !item.deleted);
        let ours = active.local_items(active.local_patterns(), self.compared.clone(), end.as_ref()).await?;

        let mut wanted = Items::new();
        let mut equal = 0;
        let mut copied = 0;
        for (key, item) in &theirs {
            tally.look_at(&item.repository);
            let is_wanted = match ours.get(key) {
                _ if pass.withholds(item) => false,
                own if item.tag.is_none() => {
                    own.is_none_or(|own| own.admitted_by != item.admitted_by) || pass.is_thorough
                }
                // An equal tag of this registry follows from now on.
                Some(own) if own.digest == item.digest => {
                    equal += 1;
                    own.is_own || own.is_out_of_order(item)
                }
                Some(own) if own.is_own && !pass.accepts_source => {
                    tally.conflict(&key.to_string(), "it was set here, and the source has another image");
                    false
                }
                _ => {
                    copied += 1;
                    true
                }
            };
            wanted.extend(is_wanted.then(|| (key.clone(), item.clone())));
        }

        pass.stage(&wanted).await.map_err(|Failure(_, error)| error)?;
        let manifests = wanted.iter().filter(|(key, item)| item.tag.is_none() && !ours.contains_key(key)).count();
        let problem = self.state.problem.clone().filter(|_| copied == 0);
        self.commit(wanted.into_values().collect(), Following { problem, ..self.state.clone() }, None).await?;
        tally.add_ahead(manifests as u64);
        tally.add(equal, copied);

        for (key, item) in ours {
            *unlisted.totals.entry(item.repository.clone()).or_default() += 1;
            if theirs.contains_key(&key) {
                continue;
            }
            if item.is_own && !pass.accepts_source {
                tally.conflict(&key.to_string(), ONLY_HERE);
            } else {
                unlisted.items.insert(key, item);
            }
        }

        self.compared = end;
        Ok(self.compared.is_some())
    }
}
