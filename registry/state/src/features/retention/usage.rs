//! What retention knows about the use of images, and when it knows too little to delete.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use crate::entry::Entry;
use crate::features;
use crate::features::relatives::{self, MAX_RELATED_MANIFESTS};
use crate::features::uses::knowledge::Silences;
use crate::features::uses::names::names_without_host;
use crate::features::uses::resolver::TagResolver;
use crate::features::{mirrors, subjects};
use crate::records::listing::{MAX_SCANNED_RECORDS, parse_key_text};
use crate::records::retention::RAN_KIND;
use crate::records::uses::{self, ClusterRecord, IMAGE_KEY, is_listed};
use crate::records::{manifests, pulls, tags};
use crate::tables::{Records, RecordsError, Table, Transaction, exists, has_prefix, keys, load, scan_prefix};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RETENTION_LEVEL};
use roadstead_protocol::retention::{FRESH_REPORT_MS, Usage};
use roadstead_protocol::uses::UsedImage;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The subject of the operator, which calls as an administrator of the host.
const OPERATOR_SUBJECT: &str = "machine";

fn ran_key(digest: &Digest) -> Vec<u8> {
    keys::count(RAN_KIND, &keys::digest(digest))
}

/// Records that a cluster no longer uses an image.
pub fn record_end(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    resolver: &mut TagResolver,
    image: &UsedImage,
) -> Result<(), RecordsError> {
    let mut digests = Vec::new();
    match image {
        _ if entry.level < RETENTION_LEVEL => {}
        UsedImage::Digest(digest) => digests.extend(manifests::is_stored(transaction, digest)?.then_some(*digest)),
        UsedImage::Tag { repository, tag } if entry.level >= RELEASE_0_3_LEVEL => {
            digests.extend(resolver.resolve(transaction, repository, tag)?.into_iter().map(|(_, digest)| digest));
        }
        UsedImage::Tag { repository, tag } => {
            digests.extend(tags::get(transaction, repository, tag)?.map(|record| record.digest));
        }
    }

    for digest in digests {
        transaction.save(Table::Retention, &ran_key(&digest), &entry.time);
    }
    Ok(())
}

/// Called when a tag leaves an image. If a workload names the tag, the image was used until now.
pub fn record_untagging(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    tag: &Tag,
    digest: &Digest,
) -> Result<(), RecordsError> {
    if entry.level >= RELEASE_0_3_LEVEL && is_named(transaction, name, tag, entry.level)? {
        transaction.save(Table::Retention, &ran_key(digest), &entry.time);
    }
    Ok(())
}

/// Whether a workload names a tag.
fn is_named(records: &dyn Records, name: &RepositoryName, tag: &Tag, level: u32) -> Result<bool, RecordsError> {
    for repository in names_without_host(records, name, level)? {
        if is_listed(records, &UsedImage::Tag { repository, tag: tag.clone() })? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The manifests of a repository that workloads name by any of their tags. `None` if there are too many to tell.
pub fn named_manifests(records: &dyn Records, name: &RepositoryName) -> Result<Option<BTreeSet<Digest>>, RecordsError> {
    let mut named = BTreeSet::new();
    for known in names_without_host(records, name, RELEASE_0_3_LEVEL)? {
        let prefix = uses::key(IMAGE_KEY, &[b"t", &keys::repository(&known)]);
        let listed = scan_prefix(records, Table::Uses, &prefix, MAX_SCANNED_RECORDS)?;
        if listed.len() == MAX_SCANNED_RECORDS {
            return Ok(None);
        }

        for (key, _) in listed {
            // The tag ends with a zero byte, and the cluster follows.
            let tag = key[prefix.len()..].split(|byte| *byte == 0).next().unwrap_or_default();
            named.extend(tags::get(records, name, &parse_key_text(Table::Uses, tag)?)?.map(|record| record.digest));
        }
    }

    Ok(Some(named))
}

/// Whether `reclaim.untagged_seconds` must leave a manifest alone for now. `age` is that setting.
pub fn postpones_expiry(
    records: &dyn Records,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
    age: u64,
) -> Result<bool, RecordsError> {
    if entry.level < RELEASE_0_3_LEVEL {
        return features::uses::workloads::is_used_by_clusters(records, name, digest);
    }
    let reader = UsageReader::new(records, entry.time, entry.level)?;
    let usage = reader.read(records, name, digest, None)?;
    // It does not ask for pulls, so nothing is unknown while no cluster uses anything.
    let usage = Usage { is_unknown: usage.is_unknown && reader.has_uses, ..usage };
    Ok(usage.protection().is_some() || (usage.restarted > Time::default() && entry.time < usage.restarted.after(age)))
}

/// Called when no repository has a manifest any more.
pub fn forget(transaction: &mut Transaction<'_>, digest: &Digest) -> Result<(), RecordsError> {
    transaction.remove_existing(Table::Retention, &ran_key(digest))
}

pub fn is_fresh(cluster: &ClusterRecord, now: Time) -> bool {
    cluster.reported.is_some_and(|reported| now <= reported.after(FRESH_REPORT_MS))
}

/// Whether the operator reports what runs in the cluster of the registry. Any account can report for other clusters.
pub fn has_own_report(records: &dyn Records, now: Time) -> Result<bool, RecordsError> {
    let is_own = |cluster: &ClusterRecord| cluster.owner.as_deref() == Some(OPERATOR_SUBJECT);
    Ok(uses::clusters(records)?.iter().any(|(_, cluster)| is_own(cluster) && is_fresh(cluster, now)))
}

/// The clusters that use something and no longer report.
pub fn silent_clusters(records: &dyn Records, now: Time) -> Result<Vec<String>, RecordsError> {
    let silent =
        uses::clusters(records)?.into_iter().filter(|(_, cluster)| cluster.images > 0 && !is_fresh(cluster, now));
    Ok(silent.map(|(name, _)| name).collect())
}

/// Whether the list of a cluster has anything of a repository. Assumed if the repository is too large to tell.
pub fn is_used_by(
    records: &dyn Records,
    name: &RepositoryName,
    cluster: &str,
    level: u32,
) -> Result<bool, RecordsError> {
    let list = uses::list_prefix(cluster);
    for known in names_without_host(records, name, level)? {
        if has_prefix(records, Table::Uses, &[&list, b"t".as_slice(), &keys::repository(&known)].concat())? {
            return Ok(true);
        }
    }

    let digests = manifests::digests(records, name, MAX_SCANNED_RECORDS)?;
    for digest in &digests {
        if exists(records, Table::Uses, &[list.as_slice(), &keys::used_image(&UsedImage::Digest(*digest))].concat())? {
            return Ok(true);
        }
    }
    Ok(digests.len() == MAX_SCANNED_RECORDS)
}

/// Reads the use of the images of one repository, by the rules of a feature level.
#[derive(Debug)]
pub struct UsageReader {
    pub level: u32,
    /// The subjects whose pulls do not count as use.
    pub readers: Vec<String>,
    known_since: Time,
    restarted: Time,
    silences: Silences,
    pub has_uses: bool,
    /// See [`named_manifests`]. It is read only for an image with a tag: one entry can expire thousands of untagged ones.
    named: OnceLock<Option<BTreeSet<Digest>>>,
}

impl UsageReader {
    pub fn new(records: &dyn Records, now: Time, level: u32) -> Result<Self, RecordsError> {
        let has_uses = uses::exist(records)?;
        let restarted = features::uses::knowledge::restarted(records, level, now)?;
        let silences = Silences::load(records)?;
        // Any image may have been pulled just before the restart.
        let unreported = silences.unreported_run(restarted).unwrap_or_default();
        let known_since = features::uses::knowledge::known_since(records)?.unwrap_or(now).max(unreported);
        Ok(Self { level, readers: Vec::new(), known_since, restarted, silences, has_uses, named: OnceLock::new() })
    }

    /// Whether a workload names a manifest by any of its tags. `None` if there are too many uses to tell.
    fn is_named(
        &self,
        records: &dyn Records,
        name: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<bool>, RecordsError> {
        if !self.has_uses || self.level < RELEASE_0_3_LEVEL {
            return Ok(Some(false));
        }
        if self.named.get().is_none() {
            if tags::tags_of(records, name, digest, 1)?.is_empty() {
                return Ok(Some(false));
            }
            let _ = self.named.set(named_manifests(records, name)?);
        }
        Ok(self.named.get().and_then(Option::as_ref).map(|named| named.contains(digest)))
    }

    /// The use of an image with its platforms and attachments, and of one of its tags.
    pub fn read(
        &self,
        records: &dyn Records,
        name: &RepositoryName,
        digest: &Digest,
        tag: Option<&Tag>,
    ) -> Result<Usage, RecordsError> {
        let mut parts = relatives::related(records, name, digest)?;
        let has_more_parts = parts.len() >= MAX_RELATED_MANIFESTS;
        let tells_unknown_from_running = self.level >= RELEASE_0_3_LEVEL;
        let keeps_foreign_attachments = self.level >= RELEASE_0_3_LEVEL;
        let mut usage = Usage {
            known_since: self.known_since,
            restarted: self.restarted,
            is_running: has_more_parts && !tells_unknown_from_running,
            is_unknown: has_more_parts,
            is_attached_elsewhere: keeps_foreign_attachments
                && tag.is_none()
                && subjects::is_foreign(records, name, digest)?,
            is_mirrored: mirrors::copies::is_copy(records, name, digest)?,
            ..Usage::default()
        };

        if tag.is_none() {
            relatives::add_attachments(records, name, &mut parts, self.level)?;
        }

        for part in &parts {
            let pulled = pulls::last(records, name, part, &self.readers)?;
            let unreported = pulled.and_then(|pulled| self.silences.unreported_run(pulled));
            usage.pulled = usage.pulled.max(pulled);
            usage.ran = usage.ran.max(load(records, Table::Retention, &ran_key(part))?).max(unreported);
            let is_named = self.is_named(records, name, part)?;
            usage.is_unknown |= is_named.is_none();
            usage.is_running |=
                is_named == Some(true) || (self.has_uses && is_listed(records, &UsedImage::Digest(*part))?);
        }

        if let Some(tag) = tag.filter(|_| self.has_uses) {
            usage.is_running |= is_named(records, name, tag, self.level)?;
        }
        Ok(usage)
    }
}
