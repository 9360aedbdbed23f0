//! Matches the distinct packages of an inventory in batches, and checks the batches against single images.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use roadstead_types::digest::Digest;
use roadstead_types::finding::Finding;

use crate::inventory::Inventory;
use crate::package::{Group, Package};
use crate::trivy::{Download, Trivy, TrivyError};

/// The usual number of images that [`match_all`] also matches singly.
pub const SAMPLES: usize = 100;
const BATCH_PACKAGES: usize = 10_000;

#[derive(Debug)]
pub struct Rematch {
    pub inventory: Inventory,
    /// The number of sampled images for which the batches gave other findings than a single match. The inventory has
    /// the findings of single matches for all images in their groups.
    pub disagreements: u32,
}

/// Matches the packages that are not matched yet. After an error, the finished batches keep their findings.
pub async fn match_new(trivy: &Trivy, inventory: &mut Inventory) -> Result<(), TrivyError> {
    match_waiting(trivy, &*trivy.hold_database()?, inventory).await
}

/// Matches all packages again, and up to `samples` random images singly. An update of the database does not affect a
/// match that has begun.
pub async fn match_all(trivy: &Trivy, inventory: &Inventory, samples: usize) -> Result<Rematch, TrivyError> {
    let database = trivy.hold_database()?;
    let mut inventory = inventory.unmatched();
    match_waiting(trivy, &database, &mut inventory).await?;

    let (mut disagreements, mut groups) = (0, BTreeSet::new());
    for image in sample(&inventory, samples) {
        let differing = differing_groups(trivy, &database, &inventory, &image).await?;
        if !differing.is_empty() {
            tracing::warn!(%image, groups = ?differing, "a batch had other findings than a single image");
            disagreements += 1;
            groups.extend(differing);
        }
    }
    if !groups.is_empty() {
        separate(&mut inventory, &groups);
        match_waiting(trivy, &database, &mut inventory).await?;
    }
    Ok(Rematch { inventory, disagreements })
}

async fn match_waiting(trivy: &Trivy, database: &Download, inventory: &mut Inventory) -> Result<(), TrivyError> {
    inventory.note_database(Some(database.database.built));
    let mut batches = batches(inventory);
    while let Some(batch) = batches.pop() {
        let packages: Vec<_> = batch.iter().map(|number| inventory.package(*number)).collect();
        let results = match trivy.match_batch(database, &packages).await {
            // Trivy fails the whole list if its database lacks the content sets of one package. That must not keep
            // the other images from being matched.
            Err(error) if error.mentions("unable to find CPE indices") => {
                if let Some(middle) = border_between_builds(&packages) {
                    batches.extend([batch[..middle].to_vec(), batch[middle..].to_vec()]);
                    continue;
                }
                tracing::warn!(%error, packages = batch.len(), "Trivy refused packages");
                vec![None; batch.len()]
            }
            results => results?,
        };
        for (number, findings) in batch.into_iter().zip(results) {
            inventory.record(number, findings);
        }
    }
    Ok(())
}

/// The waiting packages, in lists that Trivy can match together. Each list is sorted by build.
fn batches(inventory: &Inventory) -> Vec<Vec<u32>> {
    let mut groups = BTreeMap::<&Group, Vec<u32>>::new();
    for number in inventory.waiting() {
        groups.entry(inventory.package(number).group()).or_default().push(number);
    }
    let mut batches = Vec::new();
    for (group, mut numbers) in groups {
        numbers.sort_by_key(|number| &inventory.package(*number).origin.build);
        let size = if group.list.is_some() { numbers.len() } else { BATCH_PACKAGES };
        batches.extend(numbers.chunks(size).map(<[u32]>::to_vec));
    }
    batches
}

/// The position near the middle at which the content sets change. `None` if all packages have the same.
fn border_between_builds(packages: &[&Package]) -> Option<usize> {
    let borders = (1..packages.len()).filter(|at| packages[at - 1].origin.build != packages[*at].origin.build);
    borders.min_by_key(|at| at.abs_diff(packages.len() / 2))
}

fn sample(inventory: &Inventory, count: usize) -> Vec<Digest> {
    let (mut images, random): (Vec<_>, _) = (inventory.images().collect(), RandomState::new());
    images.sort_by_cached_key(|image| random.hash_one(image));
    images.into_iter().filter(|image| !inventory.is_refused(image)).take(count).copied().collect()
}

/// Matches an image alone, and returns the groups of the packages that have other findings in the inventory.
async fn differing_groups(
    trivy: &Trivy,
    database: &Download,
    inventory: &Inventory,
    image: &Digest,
) -> Result<BTreeSet<Group>, TrivyError> {
    fn sorted(mut findings: Option<Vec<Finding>>) -> Option<Vec<Finding>> {
        findings.as_mut()?.sort_by(|a, b| a.advisory.cmp(&b.advisory));
        findings
    }
    let packages: Vec<_> = inventory.packages(image).collect();
    if packages.is_empty() {
        return Ok(BTreeSet::new());
    }
    let single = trivy.match_batch(database, &packages).await?;
    let differing = inventory.numbers(image).zip(single).filter_map(|(number, single)| {
        (sorted(single) != sorted(inventory.findings_of_package(number))).then_some(number)
    });
    Ok(differing.map(|number| inventory.package(number).group().clone()).collect())
}

/// Splits these groups into one for each image. Images with the same packages still share theirs.
fn separate(inventory: &mut Inventory, groups: &BTreeSet<Group>) {
    for image in inventory.images().copied().collect::<Vec<_>>() {
        let is_affected = |package: &Package| groups.contains(package.group());
        let affected = inventory.numbers(&image).filter(|number| is_affected(inventory.package(*number)));
        let affected: Vec<u8> = affected.flat_map(u32::to_be_bytes).collect();
        if !affected.is_empty() {
            let list = Digest::of(&affected);
            let packages = inventory.packages(&image).map(|it| it.with_list(is_affected(it).then_some(list))).collect();
            inventory.put(image, packages);
        }
    }
    inventory.drop_unused();
}
