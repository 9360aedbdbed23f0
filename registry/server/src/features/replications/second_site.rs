//! A second site: it goes from one state of a Roadstead to a later one. The content of some log entries is staged, and then one commit
//! makes their changes and moves the checkpoint. Nothing is skipped: what cannot be copied blocks it.

mod comparison;
mod feed;

use std::collections::BTreeMap;

use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::inventory::{WAIT_SECONDS, complete_until, count_tags};
use super::is_mutant;
use super::pass::Pass;
pub use comparison::compare;
use comparison::comparing;
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::replication::{
    Checkpoint, Commit, Following, InventoryChanges, InventoryEntry, InventoryItem, ItemKey, MAX_COMMITTED_ITEMS, Phase,
};
use roadstead_protocol::retention::attached_to;
use roadstead_types::time::Time;
use roadstead_upstream::copy::copier::Copier;
use roadstead_upstream::copy::items::{Items, merge};
use roadstead_upstream::copy::limits::MAX_TRANSFERS;

/// How far it looks for the deletion of an image that cannot be copied.
const MAX_WAITING_ITEMS: usize = 100_000;

struct SecondSite<'p> {
    pass: &'p Pass,
    /// As the index has it.
    state: Following,
    /// How far a comparison has come. Until the first one has ended, later items are left to it.
    compared: Option<ItemKey>,
}

/// With the manifest that could not be staged, if that is the cause.
struct Failure(Option<ItemKey>, CopyError);

/// Follows until a task is due.
pub async fn follow(pass: &Pass) -> CopyResult {
    loop {
        let record = pass.active.record().await?;
        let is_wanted = record.waits_for_events(pass.active.index().time());
        let Some(state) = record.following.clone().filter(|_| is_wanted) else { return Ok(()) };
        let mut site = SecondSite { pass, state, compared: None };
        site.explain(pass.check_original(&record)).await?;
        let result = Box::pin(site.advance(WAIT_SECONDS)).await;
        site.explain(result.map(drop)).await?;
    }
}

impl Pass {
    /// The next changes of the source. The definitions that they were made under are in force here first.
    async fn guarded_changes(&self, after: &Checkpoint, wait_seconds: u64) -> CopyResult<InventoryChanges> {
        let changes = self.active.source_changes(after, wait_seconds).await?;
        if matches!(changes, InventoryChanges::Entries { .. }) {
            Box::pin(self.follow_definitions()).await?;
        }
        Ok(changes)
    }

    async fn stage_manifest(&self, item: &InventoryItem) -> CopyResult {
        let repository = self
            .active
            .repository(&item.repository)
            .ok_or_else(|| CopyError::Unusable("the source has sent a repository that was not requested".into()))?;
        Copier::new(&repository.for_tag(item.tag.as_ref()), &self.target(&repository))
            .manifest(item.digest, None, 0)
            .await
    }

    /// Copies the manifests of the items with all their parts. Referrers are items of their own.
    async fn stage(&self, items: &Items) -> Result<(), Failure> {
        let wanted =
            items.values().filter(|item| !(item.deleted || (is_mutant!(LateAttachment) && item.tag.is_none())));
        // A tag comes after its manifest, and names it better.
        let mut manifests = BTreeMap::new();
        manifests.extend(wanted.map(|item| (item.manifest_key(), item)));

        let mut steps = Vec::new();
        for (key, item) in manifests {
            let named = move |error| match error {
                CopyError::Stopped(_) => Failure(None, error),
                CopyError::Lost(_) => Failure(Some(key), CopyError::Unusable(format!("{}: {error}", item.key()))),
                _ => Failure(Some(key), CopyError::Failed(format!("{}: {error}", item.key()))),
            };
            steps.push(self.stage_manifest(item).map(|result| result.map_err(named)).boxed());
        }

        stream::iter(steps).buffer_unordered(MAX_TRANSFERS).try_collect().boxed().await
    }
}

impl SecondSite<'_> {
    /// Changes that are too many for one entry show as a comparison meanwhile.
    async fn commit(&mut self, mut items: Vec<InventoryItem>, after: Following, synced: Option<Time>) -> CopyResult {
        let is_change = |item: &InventoryItem| item.tag.is_some() || item.admitted_by.is_some();
        items.retain(|item| if item.deleted { !is_mutant!(IgnoredDeletion) } else { is_change(item) });
        // Signatures come before the tags that need them to pass a gate.
        items.sort_by_key(|item| item.tag.as_ref().map_or(2, |tag| u8::from(attached_to(tag).is_none())));

        let most = if is_mutant!(TornRelease) { 1 } else { MAX_COMMITTED_ITEMS };
        loop {
            let part = items.drain(..most.min(items.len())).collect();
            let next = if items.is_empty() {
                after.clone()
            } else {
                Following { phase: Phase::Comparing, ..self.state.clone() }
            };

            self.pass
                .commit(Commit { items: part, synced, ..self.pass.step(Some(self.state.clone()), Some(next.clone())) })
                .await?;
            self.state = next;
            if items.is_empty() {
                return Ok(());
            }
        }
    }

    /// Records why it does not go on.
    async fn explain(&mut self, result: CopyResult) -> CopyResult {
        let problem = result.as_ref().err().map(ToString::to_string);
        let synced = is_mutant!(HiddenLag).then(|| self.pass.active.index().time());
        if problem.is_some() && problem != self.state.problem {
            let is_waiting = matches!(&result, Err(CopyError::Gated(refusal)) if refusal.is_waiting);
            // The first error tells more.
            drop(self.commit(Vec::new(), Following { problem, is_waiting, ..self.state.clone() }, synced).await);
        }
        result
    }

    /// Makes the next changes of the source, and returns them. `None` if they are lost, so that a comparison must begin.
    async fn advance(&mut self, wait_seconds: u64) -> CopyResult<Option<Items>> {
        let active = &self.pass.active;
        let requested = active.index().time();
        match self.pass.guarded_changes(&self.state.checkpoint, wait_seconds).await? {
            InventoryChanges::Entries { entries, more } => {
                let synced = (!more).then(|| complete_until(&entries, requested, wait_seconds));
                if let Some(items) = self.replay(entries, synced).await? {
                    return Ok(Some(items));
                }
            }
            InventoryChanges::Expired => {}
            InventoryChanges::Diverged { reason } => {
                let after = self.pass.diverged(self.state.checkpoint.clone(), &reason);
                self.commit(Vec::new(), after.clone(), None).await?;
                return Err(CopyError::Stopped(after.problem.unwrap_or_default()));
            }
        }

        let checkpoint = active.source_page(None).await?.checkpoint;
        self.check_registry(&checkpoint)?;
        self.commit(Vec::new(), comparing(checkpoint), None).await?;
        Ok(None)
    }

    /// Commits all entries, or else the first ones. A state is skipped if the source has deleted an image of it.
    async fn replay(
        &mut self,
        mut entries: Vec<InventoryEntry>,
        mut synced: Option<Time>,
    ) -> CopyResult<Option<Items>> {
        let active = &self.pass.active;
        // `tried` is the most entries that were attempted at once.
        let mut taken = entries.len();
        let mut tried = entries.len();
        let mut is_skipping = false;

        loop {
            active.limits.set_waiting_tags(count_tags(&entries));
            let items = merge(&entries[..taken]);
            let checkpoint = entries[..taken].last().map_or(&self.state.checkpoint, |last| &last.checkpoint).clone();

            let mut due = items.clone();
            due.retain(|key, item| {
                item.deleted || self.state.phase == Phase::Following || Some(key) <= self.compared.as_ref()
            });
            due.retain(|_, item| !self.pass.withholds(item));
            Box::pin(self.pass.spare_served(&mut due, &entries[..taken])).await?;

            // What blocks a comparison is not among its events.
            let problem = self.state.problem.clone().filter(|_| self.state.phase == Phase::Comparing);
            let after = Following { checkpoint, problem, ..self.state.clone() };
            let Failure(manifest, error) = match self.pass.stage(&due).await {
                Ok(()) => match self.commit(due.into_values().collect(), after, synced).await {
                    Ok(()) => {
                        active.limits.set_waiting_tags(count_tags(&entries[taken..]));
                        return Ok(Some(items));
                    }
                    Err(error) => Failure(None, error),
                },
                Err(failure) => failure,
            };

            synced = None;
            if matches!(error, CopyError::Stopped(_)) || Box::pin(active.remote.check()).await.is_err() {
                return Err(error);
            }
            if taken > 1 && !is_skipping {
                taken /= 2;
                continue;
            }

            let deletes =
                |entry: &InventoryEntry| entry.items.iter().any(|item| item.deleted && Some(item.key()) == manifest);
            let mut has_more = true;
            taken += loop {
                if let Some(deletion) = entries[taken..].iter().position(deletes) {
                    break deletion + 1;
                }
                if entries.iter().map(|entry| entry.items.len()).sum::<usize>() > MAX_WAITING_ITEMS {
                    return if error.is_permanent() { Ok(None) } else { Err(error) };
                }

                // A later entry may bring the signature that a gate misses, or move the tag on.
                if !has_more && matches!(error, CopyError::Gated(_)) && tried < entries.len() {
                    tried = entries.len();
                    break tried - taken;
                }

                let Some(last) = entries.last().filter(|_| has_more) else { return Err(error) };
                let InventoryChanges::Entries { entries: later, more } =
                    self.pass.guarded_changes(&last.checkpoint, 0).await?
                else {
                    return Err(error);
                };
                has_more = more;
                entries.extend(later);
                active.limits.set_waiting_tags(count_tags(&entries));
            };

            is_skipping = true;
        }
    }
}
