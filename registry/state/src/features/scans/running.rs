//! From what clusters use to the platforms that are scanned.

use std::collections::BTreeMap;

use crate::features::places::MAX_RELATED;
use crate::features::uses::resolver::TagResolver;
use crate::records::{manifests, scans};
use crate::tables::{Records, RecordsError, Table, exists, keys};
use roadstead_protocol::scan::queries::{RunningImage, RunningPage};
use roadstead_protocol::uses::UsedImage;
use roadstead_types::digest::Digest;

/// The platforms that a workload may run, without their counts.
pub fn running_platforms(
    records: &dyn Records,
    resolver: &mut TagResolver,
    image: &UsedImage,
) -> Result<BTreeMap<Digest, RunningImage>, RecordsError> {
    let mut left = Vec::new();
    match image {
        UsedImage::Digest(digest) => left.push((*digest, None, None)),
        UsedImage::Tag { repository, tag } => {
            let meant = resolver.resolve(records, repository, tag)?;
            left.extend(meant.into_iter().map(|(name, digest)| (digest, Some(name), None)));
        }
    }

    let mut found = RunningPage::default();
    let mut visits = 0;
    // With each the only repository that counts, and the image index that lists it.
    while let Some((digest, only, parent)) = left.pop().filter(|_| visits < MAX_RELATED) {
        visits += 1;
        let names = scans::places(records, &digest, MAX_RELATED)?;
        if names.is_empty() {
            let children = manifests::document(records, &digest)?.manifests;
            left.extend(children.into_iter().map(|child| (child.digest, only.clone(), Some(digest))));
        }

        for name in names.into_iter().filter(|name| only.as_ref().is_none_or(|only| only == name)) {
            let is_listed = |parent| exists(records, Table::Parents, &keys::pair(&name, &digest, &parent));
            if parent.map_or(Ok(true), is_listed)? {
                found.add(
                    digest,
                    RunningImage {
                        repositories: vec![name],
                        indexes: Vec::from_iter(parent),
                        counts: None,
                        completeness: None,
                    },
                );
            }
        }
    }

    Ok(found.images)
}
