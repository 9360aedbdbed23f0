//! Reads all manifests of an export, finds what the other side lacks, and reports what the export cannot have.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, stream};
use serde_json::{Value, json};

use super::super::layout::Contents;
use super::super::registry::Registry;
use roadstead_protocol::copy_error::{CopyResult, Reach};
use roadstead_protocol::replication::{InventoryItem, ItemKey, ItemName};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::copy::copier::Source;
use roadstead_upstream::copy::limits::MAX_TRANSFERS;
use roadstead_upstream::copy::tally::Tally;

/// The manifests that are written: where each is, and its descriptor.
pub type Manifests = BTreeMap<Digest, (RepositoryName, Value)>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// A manifest that is an item of its own.
    Listed,
    /// A blob that the other side has.
    Known,
    /// A blob with its size.
    Stored(u64),
    Absent,
}

/// Why manifests are incomplete, and the image indexes that list each manifest.
#[derive(Default)]
struct Gaps {
    reasons: BTreeMap<ItemKey, String>,
    parents: BTreeMap<ItemKey, Vec<ItemKey>>,
}

fn key_of(repository: &RepositoryName, digest: Digest) -> ItemKey {
    ItemKey(repository.clone(), ItemName::Manifest(digest))
}

async fn read(
    registry: &Registry<'_>,
    item: &InventoryItem,
    (listed, their_blobs): (&BTreeSet<ItemKey>, &BTreeMap<Digest, RepositoryName>),
) -> CopyResult<(DownloadedManifest, Vec<(Digest, Part)>)> {
    let repository = registry.repository(&item.repository);
    let mut parts = Vec::new();
    let manifest = repository.manifest(item.digest).await?;

    for digest in manifest.parsed.parts.digests() {
        let is_known = their_blobs.contains_key(&digest);
        let is_foreign = manifest.parsed.parts.foreign.contains_key(&digest);
        let part = if listed.contains(&key_of(&item.repository, digest)) {
            Part::Listed
        } else if is_known && !is_foreign {
            Part::Known
        } else {
            let size = repository.blob_size(digest).await?;
            size.map_or(Part::Absent, |size| if is_known { Part::Known } else { Part::Stored(size) })
        };
        parts.push((digest, part));
    }

    Ok((manifest, parts))
}

pub async fn plan(
    registry: &Registry<'_>,
    contents: &mut Contents,
    since: Option<&Contents>,
    (tally, done): (&Tally, &Cell<u64>),
) -> CopyResult<Manifests> {
    let (known, their_blobs): (BTreeMap<_, _>, _) = since.map_or_else(Default::default, |since| {
        let arrived = since.items.iter().filter(|item| !since.withheld.contains_key(&item.manifest_key().to_string()));
        (arrived.map(|item| (item.key(), item.digest)).collect(), since.blobs.clone())
    });
    let Contents { items, blobs, omitted, files, withheld, .. } = contents;
    let listed: BTreeSet<_> = items.iter().map(InventoryItem::manifest_key).collect();

    let reads = stream::iter(items.iter().filter(|item| item.tag.is_none()));
    let reads = reads.map(async |item| (item, read(registry, item, (&listed, &their_blobs)).await));
    let mut reads = Box::pin(reads.buffered(MAX_TRANSFERS));

    let mut manifests = Manifests::new();
    let mut gaps = Gaps::default();
    while let Some((item, result)) = reads.next().await {
        let name = &item.repository;
        let key = item.key();
        let is_new = !known.contains_key(&item.key());
        done.update(|done| done + 1);
        tally.look_at(name);

        let (manifest, parts) = match result {
            Err(error) if error.reach() < Reach::OtherSide => {
                withheld.insert(key.to_string(), error.to_string());
                gaps.reasons.insert(key, error.to_string());
                continue;
            }
            result => result?,
        };

        for (digest, part) in parts {
            match part {
                Part::Listed => gaps.parents.entry(key_of(name, digest)).or_default().push(key.clone()),
                Part::Known if is_new => drop(omitted.insert(digest, their_blobs[&digest].clone())),
                Part::Stored(size) if is_new => drop(files.insert(digest, size)),
                Part::Known | Part::Stored(_) => {}
                Part::Absent if manifest.parsed.parts.foreign.contains_key(&digest) => {
                    tally.note(&foreign_layer(name, digest));
                }
                Part::Absent if manifest.parsed.parts.children.contains_key(&digest) => {
                    tally.note(&format!("{key} is sparse: the source lacks the manifest {digest}"));
                }
                Part::Absent => {
                    let why = format!("the blob {digest} is missing or damaged; push that image again, or delete it");
                    gaps.reasons.insert(key.clone(), why);
                }
            }
            blobs.extend(matches!(part, Part::Known | Part::Stored(_)).then(|| (digest, name.clone())));
        }

        if is_new {
            let size = manifest.bytes.len() as u64;
            files.insert(item.digest, size);
            let descriptor = json!({ "mediaType": manifest.parsed.media_type, "digest": item.digest, "size": size });
            manifests.insert(item.digest, (name.clone(), descriptor));
        }
    }

    gaps.report(items, &known, tally);
    Ok(manifests)
}

pub fn foreign_layer(name: &RepositoryName, digest: Digest) -> String {
    format!(
        "the export lacks the foreign layer {digest} of {name}, which clients fetch from its URL; push it to the source with non-distributable layers allowed"
    )
}

impl Gaps {
    /// Counts the tags. A gap is named by the tags that it costs, or else by its manifest.
    fn report(&self, items: &[InventoryItem], known: &BTreeMap<ItemKey, Digest>, tally: &Tally) {
        let mut causes = BTreeMap::new();
        let mut unnamed = self.reasons.keys().collect::<BTreeSet<_>>();
        let mut left = self.reasons.keys().map(|key| (key, key)).collect::<Vec<_>>();
        while let Some((key, cause)) = left.pop() {
            if causes.insert(key, cause).is_none() {
                left.extend(self.parents.get(key).into_iter().flatten().map(|parent| (parent, cause)));
            }
        }

        for item in items.iter().filter(|item| item.tag.is_some()) {
            if let Some(cause) = causes.get(&item.manifest_key()) {
                tally.missing(&item.key().to_string(), &self.reasons[*cause]);
                unnamed.remove(cause);
            } else {
                let is_known = known.get(&item.key()) == Some(&item.digest);
                tally.add(is_known.into(), (!is_known).into());
            }
        }

        for key in unnamed {
            tally.missing(&key.to_string(), &self.reasons[key]);
        }
    }
}
