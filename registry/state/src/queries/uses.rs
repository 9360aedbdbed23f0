//! Queries about uses: who pulls and runs an image, and what the clusters have reported.

use std::collections::BTreeSet;

use crate::features::relatives::{self, MAX_RELATED_MANIFESTS};
use crate::features::retention;
use crate::features::uses::knowledge;
use crate::features::uses::names::names_without_host;
use crate::queries::query::Query;
use crate::records::listing::{self, MAX_SCANNED_RECORDS};
use crate::records::uses::{self, ClusterRecord, IMAGE_KEY};
use crate::records::{deleted, manifests, pulls, repositories, settings, tags};
use crate::tables::{Records, RecordsError, Table, decode, keys, scan_named, scan_prefix};
use roadstead_protocol::feature_level::OLDEST_SERVED_LEVEL;
use roadstead_protocol::query::Page;
use roadstead_protocol::retention::{Rules, attached_to};
use roadstead_protocol::uses::{
    ClusterImageUsage, FoundUse, GetImageUsage, ImageUse, ListClusters, ListUsedImages, UsedImage, Uses,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// Like [`related`](crate::features::relatives::related), and for a signature under a tag also the image that it signs.
fn related_by_tags(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Vec<Digest>, RecordsError> {
    let mut all = relatives::related(records, name, digest)?;
    for subject in tags::tags_of(records, name, digest, MAX_RELATED_MANIFESTS)?.iter().filter_map(attached_to) {
        if all.len() < MAX_RELATED_MANIFESTS {
            all.append(&mut relatives::related(records, name, &subject)?);
        }
    }
    Ok(all.into_iter().collect())
}

/// Whether a repository has a manifest, or can restore it.
fn has_or_had(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    Ok(manifests::get(records, name, digest)?.is_some() || deleted::get(records, name, digest)?.is_some())
}

/// The digests that workloads name, and those of the tags of a repository that they name. `None` if there are too many to tell. Two scans
/// find them, where a large repository would take several for each manifest.
fn used_manifests(records: &dyn Records, name: &RepositoryName) -> Result<Option<BTreeSet<Digest>>, RecordsError> {
    let Some(mut used) = retention::usage::named_manifests(records, name)? else { return Ok(None) };
    let prefix = uses::key(IMAGE_KEY, &[b"d"]);
    let listed = scan_prefix(records, Table::Uses, &prefix, MAX_SCANNED_RECORDS)?;
    for (key, _) in &listed {
        // The cluster follows the digest.
        used.insert(keys::after_digest(&key[prefix.len()..]).ok_or_else(|| listing::no_digest(Table::Uses))?.0);
    }
    Ok((listed.len() < MAX_SCANNED_RECORDS).then_some(used))
}

/// Collects the uses of images of a repository.
struct UseCollector<'q> {
    records: &'q dyn Records,
    query: &'q GetImageUsage,
    /// See [`names_without_host`].
    names: Vec<RepositoryName>,
    readers: Vec<String>,
    found: Uses,
}

impl UseCollector<'_> {
    /// Adds the uses of an image, by its digest or by one of its tags.
    fn add(&mut self, image: &UsedImage) -> Result<(), RecordsError> {
        let prefix = uses::key(IMAGE_KEY, &[&keys::used_image(image)]);
        let room = self.query.limit.saturating_sub(self.found.uses.len());
        let uses: Vec<(String, ImageUse)> = scan_named(self.records, Table::Uses, &prefix, room + 1)?;
        self.found.more |= uses.len() > room;
        for (cluster, image) in uses.into_iter().take(room) {
            let reported = uses::cluster(self.records, &cluster)?.and_then(|record| record.reported);
            let foreign = image.foreign_workloads(&self.names);
            self.found.uses.push(FoundUse { cluster, reported, image, foreign });
        }
        Ok(())
    }

    fn add_manifest(&mut self, digest: &Digest) -> Result<(), RecordsError> {
        let records = self.records;
        let name = &self.query.repository;
        // Anyone can name a digest of another repository: in the query, as a subject, or in the tag of a signature.
        if !has_or_had(records, name, digest)? {
            return Ok(());
        }

        self.add(&UsedImage::Digest(*digest))?;
        let tags = tags::tags_of(records, name, digest, MAX_RELATED_MANIFESTS)?;
        self.found.more |= tags.len() == MAX_RELATED_MANIFESTS;
        for tag in tags {
            for repository in self.names.clone() {
                self.add(&UsedImage::Tag { repository, tag: tag.clone() })?;
            }
        }

        self.add_pulls(digest)
    }

    fn add_pulls(&mut self, digest: &Digest) -> Result<(), RecordsError> {
        let pulled = pulls::last(self.records, &self.query.repository, digest, &self.readers)?;
        self.found.pulled = self.found.pulled.max(pulled);
        Ok(())
    }

    /// The pull of a signature is no pull of its image.
    fn add_attachments_of(&mut self, image: BTreeSet<Digest>) -> Result<(), RecordsError> {
        let mut all = image.clone();
        let pulled = self.found.pulled;
        relatives::add_attachments(self.records, &self.query.repository, &mut all, OLDEST_SERVED_LEVEL)?;
        self.found.more |= all.len() - image.len() > MAX_RELATED_MANIFESTS;
        all.difference(&image).take(MAX_RELATED_MANIFESTS).try_for_each(|digest| self.add_manifest(digest))?;
        self.found.pulled = pulled;
        Ok(())
    }
}

impl Query for GetImageUsage {
    type Answer = Uses;
    const NAME: &'static str = "get_uses";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let restarted = knowledge::restarted(records, settings::level(records)?, settings::time(records)?)?;
        let found = Uses { pulls_since: pulls::since(records)?.map(|since| since.max(restarted)), ..Uses::default() };

        if let Some(digest) = &self.digest
            && !has_or_had(records, &self.repository, digest)?
        {
            return Ok(Uses { is_repository_unknown: true, ..found });
        }

        let names = names_without_host(records, &self.repository, OLDEST_SERVED_LEVEL)?;
        let retentions = retention::policies::of_repository(records, &self.repository)?;
        let readers = Rules::of(&retentions, self.repository.as_str()).readers();
        let mut collector = UseCollector { records, query: self, names, readers, found };

        let (digests, most) = if let Some(digest) = &self.digest {
            (related_by_tags(records, &self.repository, digest)?, MAX_RELATED_MANIFESTS)
        } else {
            let mut all = manifests::digests(records, &self.repository, MAX_SCANNED_RECORDS)?;
            // Workloads go on running an image that was deleted, and it can still be restored for them.
            all.extend(deleted::digests(records, &self.repository, MAX_SCANNED_RECORDS)?);
            (all, MAX_SCANNED_RECORDS)
        };

        collector.found.is_repository_unknown = !repositories::exists(records, &self.repository)?
            && deleted::digests(records, &self.repository, 1)?.is_empty();
        collector.found.more = digests.len() >= most;
        collector.found.pulls_since.take_if(|_| digests.len() >= most);

        let used = if self.digest.is_none() { used_manifests(records, &self.repository)? } else { None };
        for digest in &digests {
            if used.as_ref().is_none_or(|used| used.contains(digest)) {
                collector.add_manifest(digest)?;
            } else {
                collector.add_pulls(digest)?;
            }
        }

        // While no cluster uses anything, the rest need not be examined.
        if !uses::exist(records)? {
            collector.found.more = false;
        } else if self.digest.is_some() {
            collector.add_attachments_of(BTreeSet::from_iter(digests))?;
        }
        Ok(collector.found)
    }
}

impl Query for ListClusters {
    type Answer = Vec<ClusterImageUsage>;
    const NAME: &'static str = "list_clusters";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let view = |(cluster, record)| {
            let ClusterRecord { owner, reported, images, revision, .. } = record;
            ClusterImageUsage { cluster, owner, reported, images, revision }
        };
        Ok(uses::clusters(records)?.into_iter().map(view).collect())
    }
}

impl Query for ListUsedImages {
    type Answer = Page<ImageUse>;
    const NAME: &'static str = "list_used_images";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let last = self.last.as_ref().map(keys::used_image);
        let image = |listed: &[u8], _: &[u8]| match records
            .get(Table::Uses, &uses::key(IMAGE_KEY, &[listed, self.cluster.as_bytes()]))?
        {
            Some(value) => decode(Table::Uses, &value),
            None => Err(RecordsError::Damaged { table: Table::Uses, reason: "a listed image is missing".into() }),
        };
        listing::list_page(records, Table::Uses, &uses::list_prefix(&self.cluster), last.as_deref(), self.limit, image)
    }
}
