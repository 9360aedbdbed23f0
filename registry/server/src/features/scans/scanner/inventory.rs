//! The work on the inventory. New SBOMs go into its small object. A round rewrites all of it: with a new database, when the small object
//! has grown, and after a loss. No layer is read here.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, stream};
use tokio::task::spawn_blocking;

use super::{Scanner, has_status, new_lease, with_lease};
use roadstead_api::scanner::{
    ChangeInventory, Content, DiscardInventory, GetInventory, InventoryState, InventoryStep, ListRunningImages,
    ListSboms, MAX_PART_BYTES, ReadImage, ReadInventoryPart, ReadSbom, RequeueScans, Requeued, RunningImages,
};
use roadstead_protocol::scan::{Database, HeldDatabase, ImageCounts, MAX_SCAN_ITEMS, NewFinding, Rematched};
use roadstead_scanner::inventory::Inventory;
use roadstead_scanner::{Package, matching, sbom};
use roadstead_types::digest::Digest;
use roadstead_types::finding::Severity;

/// With more images, the small object is merged into the large one.
const MAX_RECENT_IMAGES: usize = 2000;
const CONCURRENT_SBOMS: usize = 8;
/// With fewer findings, the loss of half of them says nothing about a database.
const MIN_GUARDED_FINDINGS: u64 = 100;
/// The most new advisories that cause events in one round.
const MAX_ANNOUNCED_ADVISORIES: usize = 100;

/// The work under one lease.
struct Update<'k> {
    scanner: &'k Scanner,
    lease: u64,
    database: Database,
}

fn needs_round(state: &InventoryState, database: Database) -> bool {
    state.database != Some(database) || state.needs_counts || state.held.is_some()
}

impl Scanner {
    /// Returns whether there was work.
    pub(super) async fn update_inventory(&self) -> anyhow::Result<bool> {
        let state = self.registry.send(GetInventory {}, ()).await?;
        let database = self.database(state.database).await?;
        // New images would look clean with a database that has lost its advisories, so they wait.
        let is_held = state.held.is_some_and(|held| held.database == database && !held.is_confirmed);
        if state.leased || is_held || !(state.has_unmatched || needs_round(&state, database)) {
            return Ok(false);
        }
        let update = Update { scanner: self, lease: new_lease()?, database };
        match update.step(InventoryStep::Claim).await {
            Err(error) if has_status(&error, 409) => return Ok(false),
            result => result?,
        }
        let result = with_lease(|| update.step(InventoryStep::Renew), Box::pin(update.work(state.revision))).await;
        // If this fails, the lease expires.
        drop(update.step(InventoryStep::Release).await);
        result.map(|()| true)
    }
}

impl Update<'_> {
    async fn step(&self, step: InventoryStep) -> anyhow::Result<()> {
        self.scanner.registry.send(ChangeInventory { lease: self.lease }, step).await
    }

    async fn work(&self, revision: u64) -> anyhow::Result<()> {
        let state = self.scanner.registry.send(GetInventory {}, ()).await?;
        // Another scanner came first, and its database may be newer.
        if state.revision != revision {
            return Ok(());
        }
        let mut recent = self.load(&state, &state.recent).await?;
        if needs_round(&state, self.database) || recent.len() >= MAX_RECENT_IMAGES {
            return self.round(&state, recent).await;
        }
        let images = self.scanner.registry.send(ListSboms { unmatched: Some(true), last: None }, ()).await?.images;
        self.add(&mut recent, images.iter().map(|image| image.digest).collect()).await?;
        matching::match_new(&self.scanner.trivy, &mut recent).await?;
        let (_, counts) = self.stage(recent, images).await?;
        self.step(InventoryStep::SwitchRecent).await?;
        self.count(counts).await
    }

    async fn round(&self, state: &InventoryState, recent: Inventory) -> anyhow::Result<()> {
        let (registry, trivy) = (&self.scanner.registry, &self.scanner.trivy);
        let (mut old, mut images, mut last) = (self.load(state, &state.base).await?, Vec::new(), None);
        loop {
            let page = registry.send(ListSboms { unmatched: None, last }, ()).await?;
            images.extend(page.images);
            last = page.next;
            if last.is_none() {
                break;
            }
        }
        let kept: BTreeSet<_> = images.iter().map(|image| image.digest).collect();
        old = spawn_blocking(move || {
            old.merge(recent);
            old.retain(|digest| kept.contains(digest));
            old
        })
        .await?;
        let new = images
            .iter()
            .filter(|image| image.unmatched || !old.contains(&image.digest))
            .map(|image| image.digest)
            .collect();
        let running = registry.send(ListRunningImages {}, ()).await?;
        let (mut old, running, known) = spawn_blocking(move || {
            let known: BTreeMap<_, _> =
                running.images.iter().filter_map(|(digest, _)| Some((*digest, serious(&old, digest)?))).collect();
            (old, running, known)
        })
        .await?;
        self.add(&mut old, new).await?;
        let mut rematched =
            Rematched { database: self.database, disagreements: state.disagreements, found: Vec::new() };
        let inventory = if state.database == Some(self.database) {
            matching::match_new(trivy, &mut old).await?;
            old
        } else {
            let new = matching::match_all(trivy, &old, matching::SAMPLES).await?;
            let (before, after) = (old.total_findings(), new.inventory.total_findings());
            let is_confirmed = state.held.is_some_and(|held| held.database == self.database && held.is_confirmed);
            if before >= MIN_GUARDED_FINDINGS && after <= before / 2 && !is_confirmed {
                tracing::warn!(before, after, "the new database lacks half of all findings; see `roadstead scan`");
                return self
                    .step(InventoryStep::Hold(HeldDatabase { database: self.database, before, after, is_confirmed }))
                    .await;
            }
            rematched.disagreements = new.disagreements;
            new.inventory
        };
        let is_outdated = |image: &&ReadImage| image.engine != trivy.version() && state.database != Some(self.database);
        let outdated: Vec<_> =
            images.iter().filter(is_outdated).take(MAX_SCAN_ITEMS).map(|image| image.digest).collect();
        let (inventory, counts) = self.stage(inventory, images).await?;
        let (images, packages) = (inventory.len(), inventory.package_count());
        rematched.found = spawn_blocking(move || new_findings(&known, &inventory, &running)).await?;
        self.step(InventoryStep::SwitchBase(rematched)).await?;
        self.count(counts).await?;
        tracing::info!(images, packages, "matched all packages");
        self.requeue(outdated, false).await
    }

    /// Discards an inventory that cannot be read.
    async fn load(&self, state: &InventoryState, keys: &[String]) -> anyhow::Result<Inventory> {
        let (registry, mut bytes) = (&self.scanner.registry, Vec::new());
        for key in keys {
            match registry.send(ReadInventoryPart { key: key.clone() }, ()).await {
                Err(error) if has_status(&error, 404) => break,
                part => STANDARD.decode_vec(part?.base64, &mut bytes)?,
            }
        }
        match spawn_blocking(move || Inventory::decode(&bytes)).await? {
            Err(_) if keys.is_empty() => Ok(Inventory::default()),
            Err(error) => {
                registry.send(DiscardInventory { revision: state.revision }, ()).await?;
                Err(anyhow::Error::from(error).context("the inventory is built again"))
            }
            Ok(inventory) => Ok(inventory),
        }
    }

    /// Adds the packages of images. Those whose SBOMs are lost are read again.
    async fn add(&self, inventory: &mut Inventory, digests: Vec<Digest>) -> anyhow::Result<()> {
        let mut read = stream::iter(digests).map(|digest| self.packages(digest)).buffer_unordered(CONCURRENT_SBOMS);
        let mut lost = BTreeSet::new();
        while let Some(result) = read.next().await {
            match result? {
                (digest, Some(packages)) => inventory.insert(digest, packages),
                (digest, None) => drop(lost.insert(digest)),
            }
        }
        if !lost.is_empty() {
            inventory.retain(|digest| !lost.contains(digest));
        }
        self.requeue(lost.into_iter().collect(), true).await
    }

    async fn packages(&self, digest: Digest) -> anyhow::Result<(Digest, Option<Vec<Package>>)> {
        match self.scanner.registry.send(ReadSbom { digest }, ()).await {
            Err(error) if has_status(&error, 404) => Ok((digest, None)),
            content => {
                let gzip = STANDARD.decode(content?.base64)?;
                Ok((digest, spawn_blocking(move || sbom::packages(&gzip)).await?.ok()))
            }
        }
    }

    async fn requeue(&self, digests: Vec<Digest>, lost: bool) -> anyhow::Result<()> {
        for some in digests.chunks(MAX_SCAN_ITEMS) {
            self.scanner.registry.send(RequeueScans {}, Requeued { digests: some.to_vec(), lost }).await?;
        }
        Ok(())
    }

    /// Uploads an inventory. Returns it with the counts that the index lacks.
    async fn stage(
        &self,
        inventory: Inventory,
        images: Vec<ReadImage>,
    ) -> anyhow::Result<(Inventory, Vec<ImageCounts>)> {
        let (bytes, counts, inventory) = spawn_blocking(move || {
            let changed = |ReadImage { digest, read, counts: before, unmatched, .. }| {
                let counts = inventory.counts(&digest);
                (inventory.contains(&digest) && (unmatched || counts != before)).then_some(ImageCounts {
                    digest,
                    read,
                    counts,
                })
            };
            (inventory.encode(), images.into_iter().filter_map(changed).collect(), inventory)
        })
        .await?;
        for part in bytes.chunks(MAX_PART_BYTES) {
            self.step(InventoryStep::Stage(Content { base64: STANDARD.encode(part) })).await?;
        }
        Ok((inventory, counts))
    }

    async fn count(&self, mut counts: Vec<ImageCounts>) -> anyhow::Result<()> {
        loop {
            let some = counts.split_off(counts.len().saturating_sub(MAX_SCAN_ITEMS));
            self.step(InventoryStep::Count { counts: some, last: counts.is_empty() }).await?;
            if counts.is_empty() {
                return Ok(());
            }
        }
    }
}

/// The advisories of high or critical severity in an image. `None` if it is not matched.
fn serious(inventory: &Inventory, image: &Digest) -> Option<BTreeSet<String>> {
    let findings = inventory.findings(image)?.into_iter();
    Some(findings.filter(|finding| finding.severity >= Severity::High).map(|finding| finding.advisory).collect())
}

/// The serious advisories that running images did not have before, once for each repository. The worst come first, and each advisory
/// is named once before any is named twice.
fn new_findings(
    known: &BTreeMap<Digest, BTreeSet<String>>,
    inventory: &Inventory,
    running: &RunningImages,
) -> Vec<NewFinding> {
    let mut advisories = BTreeMap::<_, BTreeMap<_, NewFinding>>::new();
    for (digest, repositories) in &running.images {
        let Some((known, findings)) = known.get(digest).zip(inventory.findings(digest)) else { continue };
        for finding in findings.iter().filter(|it| it.severity >= Severity::High && !known.contains(&it.advisory)) {
            for repository in repositories {
                let found =
                    advisories.entry(finding.advisory.clone()).or_default().entry(repository).or_insert_with(|| {
                        NewFinding {
                            advisory: finding.advisory.clone(),
                            severity: finding.severity,
                            package: finding.package.clone(),
                            repository: repository.clone(),
                            digests: Vec::new(),
                        }
                    });
                if found.digests.last() != Some(digest) && found.digests.len() < NewFinding::MAX_DIGESTS {
                    found.digests.push(*digest);
                }
            }
        }
    }
    let mut advisories: Vec<Vec<_>> = advisories.into_values().map(|found| found.into_values().collect()).collect();
    advisories.sort_by_key(|found| std::cmp::Reverse(found.iter().map(|it| it.severity).max()));
    let mut all: Vec<_> =
        advisories.into_iter().take(MAX_ANNOUNCED_ADVISORIES).flat_map(|found| found.into_iter().enumerate()).collect();
    all.sort_by_key(|(number, _)| *number);
    all.into_iter().take(MAX_SCAN_ITEMS).map(|(_, found)| found).collect()
}
