//! Queries of the distribution API: manifests, blobs, uploads, tags, referrers and repositories.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::features::{damaged_blobs, gates, notes};
use crate::queries::any_query::ManifestCache;
use crate::queries::query::Query;
use crate::records::{blobs, links, listing, manifests, mirrors, referrers, repositories, tag_history, tags, uploads};
use crate::tables::{Records, RecordsError, Table, exists, keys};
use roadstead_protocol::query::{
    Blob, BlobRepositories, FindParts, GetBlob, GetManifest, GetUpload, ListReferrers, ListRepositories, ListTags,
    Lookup, Manifest, Page, Referrer, TagChange, TagHistory, Upload,
};
use roadstead_types::digest::Digest;
use roadstead_types::manifest::StoredSizes;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;

/// The most manifests of an image that are examined.
const MAX_EXAMINED_MANIFESTS: usize = 1000;

/// The answer for a missing item: tells whether the item or its repository does not exist.
pub(super) fn not_found<T>(records: &dyn Records, name: &RepositoryName) -> Result<Lookup<T>, RecordsError> {
    Ok(if repositories::exists(records, name)? { Lookup::Nothing } else { Lookup::NoRepository })
}

impl Query for GetManifest {
    type Answer = Lookup<Manifest>;
    const NAME: &'static str = "get_manifest";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let (digest, check, tag) = match &self.reference {
            Reference::Digest(digest) => (*digest, None, None),
            Reference::Tag(tag) => match tags::get(records, &self.repository, tag)? {
                Some(record) => (record.digest, record.check, Some((tag, record.notice))),
                None => return not_found(records, &self.repository),
            },
        };
        let Some(record) = manifests::get(records, &self.repository, &digest)? else {
            return not_found(records, &self.repository);
        };

        let bytes = if self.bytes && self.cached_digest != Some(digest) {
            records.get(Table::ManifestBytes, &keys::digest(&digest))?
        } else {
            None
        };

        let image = (&self.repository, &digest);
        let asked = tag.as_ref().map(|(tag, _)| *tag);
        Ok(Lookup::Here(Manifest {
            is_unadmitted: self.bytes
                && gates::admissions::is_unadmitted(records, image, &record, asked)? != Some(false),
            is_damaged: !self.bytes && needs_damaged_blob(records, &self.repository, &digest)?,
            digest,
            media_type: record.media_type,
            size: record.size,
            subject: record.subject,
            time: record.time,
            bytes,
            fetched: mirrors::fetched::state(records, &self.repository, &digest, check)?,
            warnings: notes::warnings(records, &self.repository, tag)?,
        }))
    }

    fn can_be_final(&self) -> bool {
        matches!(self.reference, Reference::Digest(_))
    }

    fn prefers_fresh(&self) -> bool {
        !self.bytes
    }

    fn accepts_stale(&self) -> bool {
        self.allow_stale
    }

    fn is_final(&self, answer: &Self::Answer) -> bool {
        self.can_be_final() && matches!(answer, Lookup::Here(manifest) if !manifest.is_unadmitted)
    }

    fn omit_cached(&mut self, cache: &dyn ManifestCache) -> Option<Bytes> {
        let guess = if self.bytes { cache.last_digest(&self.repository, &self.reference) } else { None };
        let bytes = cache.get(&guess?)?;
        self.cached_digest = guess;
        Some(bytes)
    }

    fn restore_cached(&self, answer: &mut Self::Answer, omitted: Option<Bytes>, cache: &dyn ManifestCache) {
        let Lookup::Here(manifest) = answer else { return };
        match &manifest.bytes {
            Some(bytes) => cache.insert(&self.repository, &self.reference, manifest.digest, bytes.clone()),
            None if self.bytes => manifest.bytes = omitted,
            None => {}
        }
    }
}

impl Query for GetBlob {
    type Answer = Lookup<Blob>;
    const NAME: &'static str = "get_blob";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Some(link) = links::served(records, &self.repository, &self.digest)? else {
            return not_found(records, &self.repository);
        };
        let Some(blob) = blobs::get(records, &self.digest)? else {
            return not_found(records, &self.repository);
        };

        Ok(Lookup::Here(Blob {
            digest: self.digest,
            size: blob.size,
            segments: blob.segments,
            damaged: blob.damaged,
            unreferenced_since: link.unreferenced_since,
            due: link.due,
        }))
    }

    fn can_be_final(&self) -> bool {
        !self.linearizable
    }

    fn is_final(&self, answer: &Self::Answer) -> bool {
        self.can_be_final() && matches!(answer, Lookup::Here(_))
    }
}

impl Query for FindParts {
    /// In the order of the requested digests.
    type Answer = Vec<StoredSizes>;
    const NAME: &'static str = "find_parts";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let find = |digest| {
            let is_linked = links::served(records, &self.repository, digest)?.is_some();
            Ok(StoredSizes {
                blob: if is_linked { blobs::get(records, digest)?.map(|blob| blob.size) } else { None },
                manifest: manifests::get(records, &self.repository, digest)?.map(|manifest| manifest.size),
            })
        };
        self.digests.iter().map(find).collect()
    }
}

impl Query for GetUpload {
    type Answer = Option<Upload>;
    const NAME: &'static str = "get_upload";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Some(upload) = uploads::get(records, &self.upload)? else { return Ok(None) };
        if upload.repository != self.repository {
            return Ok(Some(Upload::Cancelled));
        }

        Ok(Some(match (&upload.state, &upload.hash) {
            (uploads::UploadState::Open, Some(hash)) => {
                let (segments, omitted) = if self.without_segments {
                    (Vec::new(), upload.segment_count())
                } else {
                    (upload.segments(records, &self.upload)?, 0)
                };
                Upload::Open {
                    offset: upload.offset,
                    segments,
                    omitted,
                    hash: hash.clone(),
                    expires: Some(upload.expires),
                }
            }
            (uploads::UploadState::Finished(digest), _) => Upload::Finished { digest: *digest },
            (uploads::UploadState::Open | uploads::UploadState::Cancelled, _) => Upload::Cancelled,
        }))
    }
}

impl Query for ListTags {
    type Answer = Option<Page<Tag>>;
    const NAME: &'static str = "list_tags";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        if !repositories::exists(records, &self.repository)? {
            return Ok(None);
        }
        let prefix = keys::repository(&self.repository);
        let last = self.last.as_ref().map(String::as_bytes);
        listing::list_page(records, Table::Tags, &prefix, last, self.limit, |key, _| {
            listing::parse_key_text(Table::Tags, key)
        })
        .map(Some)
    }
}

impl Query for ListRepositories {
    type Answer = Page<RepositoryName>;
    const NAME: &'static str = "list_repositories";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let last = self.last.as_ref().map(String::as_bytes);
        listing::list_page(records, Table::Repositories, &[], last, self.limit, |key, _| {
            listing::parse_key_text(Table::Repositories, key)
        })
    }
}

impl Query for ListReferrers {
    type Answer = Page<Referrer>;
    const NAME: &'static str = "list_referrers";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        referrers::list(records, self)
    }
}

impl Query for TagHistory {
    type Answer = Lookup<Vec<TagChange>>;
    const NAME: &'static str = "tag_history";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let changes = tag_history::list(records, &self.repository, &self.tag, self.limit)?;
        if changes.is_empty() { not_found(records, &self.repository) } else { Ok(Lookup::Here(changes)) }
    }
}

impl Query for BlobRepositories {
    type Answer = Vec<RepositoryName>;
    const NAME: &'static str = "blob_repositories";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let prefix = keys::digest(&self.digest);
        let page = listing::list_page(records, Table::LinksByDigest, &prefix, None, self.limit, |key, _| {
            listing::parse_key_text(Table::LinksByDigest, key)
        })?;
        Ok(page.items)
    }
}

/// Whether a manifest, or one that it lists, needs a damaged blob.
fn needs_damaged_blob(records: &dyn Records, name: &RepositoryName, image: &Digest) -> Result<bool, RecordsError> {
    if !exists(records, Table::Counts, &damaged_blobs::total_key())? {
        return Ok(false);
    }

    let mut left = vec![*image];
    let mut seen = BTreeSet::new();
    while let Some(next) = left.pop() {
        if seen.len() == MAX_EXAMINED_MANIFESTS || !seen.insert(next) {
            continue;
        }
        let Some(manifest) = manifests::get(records, name, &next)? else { continue };
        for blob in &manifest.blobs {
            if blobs::get(records, blob)?.is_some_and(|blob| blob.damaged) {
                return Ok(true);
            }
        }
        left.extend(manifest.children);
    }
    Ok(false)
}
