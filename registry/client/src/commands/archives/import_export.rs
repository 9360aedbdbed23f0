//! Imports an export: checks all of it, tries its whole result, pushes its content by digest, and only then moves tags. What the registry
//! refuses is left out, and the report is read from the registry afterward.

mod changes;
mod content;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, ensure};

use super::layout::{Contents, VERSION};
use super::registry::{Registry, inventory};
use super::volumes::Export;
use super::{ImportArgs, Imported, begin_report, conflicts};
use crate::api::ApiClient;
use crate::terminal::{count, print_line};
use roadstead_protocol::replication::{InventoryItem, ItemKey};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::copy::RESTRICTED_REASON;
use roadstead_upstream::copy::items::Items;
use roadstead_upstream::copy::tally::Tally;

struct Import<'i> {
    arguments: &'i ImportArgs,
    export: &'i Export,
    client: &'i ApiClient,
    registry: Registry<'i>,
    tally: Tally,
    /// The selected items of the export, with their names here.
    wanted: Items,
    /// The digests of all its manifests.
    listed: BTreeSet<Digest>,
}

/// What is left out, with the reasons.
#[derive(Default)]
struct LeftOut {
    repositories: BTreeMap<RepositoryName, String>,
    items: BTreeMap<ItemKey, String>,
}

impl LeftOut {
    /// A tag is also left out with its manifest.
    fn reason(&self, item: &InventoryItem) -> Option<&String> {
        let of_manifest = || self.items.get(&item.manifest_key()).filter(|_| !item.deleted);
        self.repositories.get(&item.repository).or_else(|| self.items.get(&item.key())).or_else(of_manifest)
    }
}

pub async fn run(arguments: &ImportArgs, export: &Export, client: &ApiClient) -> anyhow::Result<()> {
    let Contents { items, withheld, .. } = &export.contents;
    let names = Vec::from_iter(items.iter().map(|item| item.repository.as_str()).collect::<BTreeSet<_>>());
    let tally = begin_report(&arguments.repository, &names, "the export has no repository that matches")?;
    let registry = Registry::new(client)?;
    let listed = items.iter().map(|item| item.digest).collect();
    let mut import = Import { arguments, export, client, registry, tally, wanted: Items::new(), listed };
    let before = import.present().await?;
    let mut left_out = LeftOut::default();
    for item in items.iter().filter(|item| arguments.selects(item.repository.as_str())) {
        ensure!(
            arguments.allow_private || !item.restricted,
            "could not import {}: {RESTRICTED_REASON}; check the policies here and add --allow-private, or select others with --repository",
            item.repository
        );
        let local = import.local_item(item)?;
        if let Some(why) = withheld.get(&item.key().to_string()).filter(|_| !before.contains_key(&local.key())) {
            left_out.items.insert(local.key(), format!("the source has kept it out of the export: {why}"));
        }
        import.wanted.insert(local.key(), local);
    }

    let changes = import.plan_changes(&before).await?;
    import.try_changes(&changes, &mut left_out).await?;
    import.stage(&before, &mut left_out).await?;
    let committed = import.make_changes(&changes, &mut left_out).await;

    let after =
        import.present().await.map_err(|error| committed.clone().err().map_or(error, |first| anyhow!(first)))?;
    let unfinished = committed.as_ref().err().map(|error| format!("the import has stopped before it: {error}"));
    let unmoved = import.report((&before, &after), &changes, (&left_out, unfinished))?;
    let is_deleted = |item: &&InventoryItem| item.deleted && item.tag.is_some() && !after.contains_key(&item.key());
    let deleted = changes.iter().filter(is_deleted).count() as u64;
    let imported = Imported { deleted, savings: export.contents.savings(), summary: import.tally.take() };
    let receipt = import.write_receipt(&after).await;
    arguments.api.print(&imported, |Imported { summary, deleted, savings }| {
        super::print_summary(summary);
        super::print_savings(*savings);
        if *deleted > 0 {
            print_line(&format!("deleted {}", count(*deleted, "tag")));
        }
        if receipt.is_ok() {
            print_line(&format!("wrote {}, for `roadstead export --since`", arguments.receipt.display()));
        }
    })?;
    committed.context("the content is stored, but not all tags are set; import it again when this is fixed")?;
    conflicts::check(&imported.summary, unmoved)?;
    receipt.context("the import is complete")
}

impl Import<'_> {
    fn local_name(&self, name: &RepositoryName) -> anyhow::Result<RepositoryName> {
        let name = self.arguments.local_name(name.as_str());
        name.parse::<RepositoryName>().context(name)
    }

    fn local_item(&self, item: &InventoryItem) -> anyhow::Result<InventoryItem> {
        Ok(InventoryItem { repository: self.local_name(&item.repository)?, deleted: false, ..item.clone() })
    }

    fn repositories(&self) -> BTreeSet<&RepositoryName> {
        self.wanted.keys().map(|key| &key.0).collect()
    }

    async fn present(&self) -> anyhow::Result<Items> {
        Ok(inventory(self.client, [self.arguments.local_name("**").parse()?].into()).await?.1)
    }

    /// Compares the registry with the export. `unfinished` is the reason for whatever the import has not come to. Returns the number of tags
    /// in conflict.
    fn report(
        &self,
        (before, after): (&Items, &Items),
        changes: &[InventoryItem],
        (left_out, unfinished): (&LeftOut, Option<String>),
    ) -> anyhow::Result<u64> {
        let tally = &self.tally;
        let is_in =
            |all: &Items, item: &InventoryItem| all.get(&item.key()).is_some_and(|own| own.digest == item.digest);
        let reason = |item| left_out.reason(item).or(unfinished.as_ref());
        let tagged: BTreeSet<_> =
            self.wanted.values().filter(|item| item.tag.is_some()).map(InventoryItem::manifest_key).collect();

        for name in self.repositories() {
            tally.look_at(name);
        }
        for (name, why) in &left_out.repositories {
            tally.missing(name.as_str(), why);
        }

        let is_named = |item: &&InventoryItem| !left_out.repositories.contains_key(&item.repository);
        for item in self.wanted.values().filter(is_named).filter(|item| !tagged.contains(&item.key())) {
            let key = item.key().to_string();
            let is_tag = item.tag.is_some();
            match reason(item) {
                why if is_in(after, item) => {
                    tally.add((is_tag && is_in(before, item)).into(), (is_tag && !is_in(before, item)).into());
                    if why.is_some() && is_tag && after[&item.key()].is_out_of_order(item) {
                        tally.note("some tags keep an earlier place in the order of pushes; to change that, an import needs the verb delete");
                    }
                }
                Some(why) => tally.missing(&key, why),
                None if is_tag => {
                    tally.conflict(&key, "it was set here or is write-once, and the export has another image");
                }
                None => tally.missing(&key, &"it was deleted here meanwhile"),
            }
        }
        let unmoved = tally.counts().conflicts;

        for item in changes.iter().filter(is_named).filter(|item| item.deleted && after.contains_key(&item.key())) {
            match reason(item) {
                Some(why) => tally.missing(&item.key().to_string(), why),
                None if item.tag.is_none() => {
                    tally
                        .note(&format!("{} is attached only here; delete it if the source has revoked it", item.key()));
                }
                None => {}
            }
        }

        for name in self.export.contents.vanished.iter().filter(|_| self.arguments.deletions == "follow") {
            let name = self.local_name(name)?;
            if after.values().any(|own| own.repository == name) {
                let why = "the source has deleted this repository, or no longer shows it; delete it here if you agree";
                tally.conflict(name.as_str(), why);
            }
        }

        Ok(unmoved)
    }

    async fn write_receipt(&self, present: &Items) -> anyhow::Result<()> {
        let contents = &self.export.contents;
        let path = &self.arguments.receipt;
        let mut receipt = Contents {
            blobs: self.stored(&contents.blobs).await?,
            omitted: BTreeMap::new(),
            files: BTreeMap::new(),
            withheld: BTreeMap::new(),
            version: VERSION,
            deltas: BTreeMap::new(),
            reads_deltas: true,
            ..contents.clone()
        };
        receipt.items.retain(|item| self.local_item(item).is_ok_and(|item| present.contains_key(&item.manifest_key())));
        std::fs::write(path, serde_json::to_vec(&receipt)?)
            .map_err(|error| anyhow!("could not write {}: {error}; name another file with --receipt", path.display()))
    }
}
