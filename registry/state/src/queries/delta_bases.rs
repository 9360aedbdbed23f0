//! Finds the earlier images of a repository, among whose layers the bases of a delta are chosen.

use std::collections::{BTreeMap, BTreeSet};

use crate::queries::query::Query;
use crate::records::image_ranks::{self, List};
use crate::records::{blobs, links, manifests, tag_history, tags};
use crate::tables::{Records, RecordsError, Table, go_on_if, try_scan_prefix};
use roadstead_protocol::delta::{EarlierImage, FindBases, Layer, MAX_EARLIER_IMAGES, choose_bases};
use roadstead_protocol::image_list::ImageOrder;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The most manifests that one query reads.
const MAX_MANIFESTS: usize = 256;
/// In a mirror, the newest change of the tag has brought the new image itself.
const CHANGES_OF_TAG: usize = 3;

impl Query for FindBases {
    type Answer = Vec<Layer>;
    const NAME: &'static str = "find_bases";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        let newest = newest_images(records, name)?;

        let mut image = self.image.clone();
        let mut tag = self.tag.clone();
        if image.is_empty() {
            let is_own = |earlier: &EarlierImage| earlier.layers.iter().any(|layer| layer.digest == self.layer.digest);
            if let Some(own) = platforms(records, name, &newest)?.into_iter().find(is_own) {
                tag = tags::tags_of(records, name, &newest[own.age], 1)?.pop();
                image = own.layers;
            }
        }

        let mut ordered = tag.map_or(Ok(Vec::new()), |tag| images_of_tag(records, name, &tag))?;
        ordered.extend(&newest[arriving_platforms(records, name, &newest)?..]);
        let mut earlier = platforms(records, name, &ordered)?;
        // A mirror has the new image index already. Its other platforms are close in size, and in nothing else.
        if let Some(own) = earlier.iter().find(|earlier| earlier.layers == image).map(|own| own.age) {
            earlier.retain(|earlier| earlier.age != own);
        }
        Ok(choose_bases(self.layer, &image, &earlier, &stored_sizes(records, name, &earlier)?))
    }
}

/// Where a tag has pointed lately, the newest first.
fn images_of_tag(records: &dyn Records, name: &RepositoryName, tag: &Tag) -> Result<Vec<Digest>, RecordsError> {
    let current = tags::get(records, name, tag)?.map(|record| record.digest);
    let earlier = tag_history::newest(records, name, tag, CHANGES_OF_TAG)?;
    Ok(current.into_iter().chain(earlier.into_iter().filter_map(|(_, digest)| digest)).collect())
}

/// With and without tags, the newest first.
fn newest_images(records: &dyn Records, name: &RepositoryName) -> Result<Vec<Digest>, RecordsError> {
    let mut keys = BTreeSet::new();
    for list in [List::Tagged, List::Untagged] {
        let most = keys.len() + MAX_EARLIER_IMAGES;
        try_scan_prefix(records, Table::ImageRanks, &list.prefix(name, ImageOrder::Pushed), true, |key, _| {
            keys.insert(key.to_vec());
            Ok(go_on_if(keys.len() < most))
        })?;
    }
    keys.iter().rev().take(MAX_EARLIER_IMAGES).map(|key| image_ranks::sorted_digest(key)).collect()
}

/// How many of the newest images are probably other platforms of the new one: a replication copies those before their image index.
fn arriving_platforms(records: &dyn Records, name: &RepositoryName, newest: &[Digest]) -> Result<usize, RecordsError> {
    for (count, digest) in newest.iter().enumerate() {
        if manifests::get(records, name, digest)?.is_some_and(|record| !record.children.is_empty()) {
            return Ok(count);
        }
        if !tags::tags_of(records, name, digest, 1)?.is_empty() {
            break;
        }
    }
    Ok(0)
}

/// The platforms of some images that the repository has. The age of each is the place of its image in the list.
fn platforms(
    records: &dyn Records,
    name: &RepositoryName,
    images: &[Digest],
) -> Result<Vec<EarlierImage>, RecordsError> {
    let mut found = Vec::new();
    let mut visited = BTreeSet::new();

    for (age, image) in images.iter().enumerate() {
        let mut left = vec![*image];
        while let Some(digest) = left.pop().filter(|_| visited.len() < MAX_MANIFESTS) {
            if !visited.insert(digest) {
                continue;
            }
            match manifests::get(records, name, &digest)? {
                Some(record) if record.children.is_empty() => {
                    found.push(EarlierImage { age, layers: Layer::all_of(&manifests::document(records, &digest)?) });
                }
                Some(record) => left.extend(record.children),
                None => {}
            }
        }
    }

    Ok(found)
}

fn stored_sizes(
    records: &dyn Records,
    name: &RepositoryName,
    images: &[EarlierImage],
) -> Result<BTreeMap<Digest, u64>, RecordsError> {
    let digests: BTreeSet<_> = images.iter().flat_map(|image| &image.layers).map(|layer| layer.digest).collect();
    let mut sizes = BTreeMap::new();
    for digest in digests {
        if links::served(records, name, &digest)?.is_some() {
            sizes.extend(blobs::get(records, &digest)?.filter(|blob| !blob.damaged).map(|blob| (digest, blob.size)));
        }
    }
    Ok(sizes)
}
