//! Summaries of images for people: platforms, size and whether there is a signature. Computed from the stored manifests.

use bytes::Bytes;

use super::{blobs, manifests};
use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, decode, exists, scan_prefix};
use roadstead_protocol::browse::{ImageSummary, PlatformImage};
use roadstead_protocol::query::Referrer;
use roadstead_types::digest::Digest;
use roadstead_types::image_document::{ImageDocument, Platform};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::{Segment, SegmentLocation};

/// The maximum number of platforms that a summary reads. Further ones are omitted.
const MAX_PLATFORMS: usize = 50;

/// The most attachments that are searched for a signature.
const MAX_SEARCHED_ATTACHMENTS: usize = 20;

/// The artifact types of signatures by cosign and Notation.
const SIGNATURE_TYPES: [&str; 3] = [
    "application/vnd.dev.cosign.artifact.sig.v1+json",
    "application/vnd.dev.sigstore.bundle.v0.3+json",
    "application/vnd.cncf.notary.signature",
];

/// Reads manifests, and counts the bytes read.
pub struct ManifestReader<'r> {
    records: &'r dyn Records,
    name: &'r RepositoryName,
    pub bytes: usize,
}

impl<'r> ManifestReader<'r> {
    pub fn new(records: &'r dyn Records, name: &'r RepositoryName) -> Self {
        Self { records, name, bytes: 0 }
    }

    /// The bytes of a manifest.
    pub fn read(&mut self, digest: &Digest) -> Result<Bytes, RecordsError> {
        let bytes = self.records.get(Table::ManifestBytes, &keys::digest(digest))?.unwrap_or_default();
        self.bytes += bytes.len();
        Ok(bytes)
    }

    /// The images that an image index lists.
    pub fn platforms(&mut self, document: &ImageDocument) -> Result<Vec<PlatformImage>, RecordsError> {
        let mut images = Vec::new();
        for child in &document.manifests {
            let Some(platform) = child.image_platform() else { continue };
            if images.len() == MAX_PLATFORMS {
                break;
            }
            let is_here = exists(self.records, Table::Manifests, &keys::in_repository(self.name, &child.digest))?;
            let size =
                if is_here { Some(ImageDocument::read(&self.read(&child.digest)?).download_size()) } else { None };
            images.push(PlatformImage { platform: platform.to_string(), digest: child.digest, size });
        }
        Ok(images)
    }

    /// The configuration of an image, if the index has it: larger ones are in the store.
    pub fn config(&self, document: &ImageDocument) -> Result<Option<Bytes>, RecordsError> {
        let Some(config) = &document.config else { return Ok(None) };
        let segments = blobs::get(self.records, &config.digest)?.map(|blob| blob.segments).unwrap_or_default();
        Ok(match <[Segment; 1]>::try_from(segments) {
            Ok([Segment { place: SegmentLocation::Inline(bytes), .. }]) => Some(bytes),
            _ => None,
        })
    }

    /// Summarizes a manifest. `None` if the repository does not have it.
    pub fn summarize(&mut self, digest: &Digest) -> Result<Option<ImageSummary>, RecordsError> {
        let Some(record) = manifests::get(self.records, self.name, digest)? else { return Ok(None) };
        let document = ImageDocument::read(&self.read(digest)?);
        let images = self.platforms(&document)?;
        let (size, mut platforms) = if document.manifests.is_empty() {
            let config = self.config(&document)?;
            let platform = config.and_then(|bytes| serde_json::from_slice::<Platform>(&bytes).ok());
            let platform = platform.filter(|platform| !platform.os.is_empty());
            (document.download_size(), platform.iter().map(Platform::to_string).collect::<Vec<_>>())
        } else {
            let largest = images.iter().filter_map(|image| image.size).max().unwrap_or_default();
            (largest, images.into_iter().map(|image| image.platform).collect())
        };
        platforms.dedup();
        Ok(Some(ImageSummary {
            digest: *digest,
            media_type: record.media_type,
            artifact_type: record.artifact_type,
            size,
            platforms,
            is_signed: is_signed(self.records, self.name, digest)?,
            scan: super::scans::platforms::summary(self.records, self.name, *digest, &document)?,
        }))
    }
}

/// Whether a signature is attached to a manifest. It is not verified.
fn is_signed(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    // Older versions of cosign store signatures under a tag.
    let tag = format!("{}.sig", digest.to_string().replace(':', "-"));
    if exists(records, Table::Tags, &[keys::repository(name).as_slice(), tag.as_bytes()].concat())? {
        return Ok(true);
    }
    for (_, value) in
        scan_prefix(records, Table::Referrers, &keys::in_repository(name, digest), MAX_SEARCHED_ATTACHMENTS)?
    {
        let attachment: Referrer = decode(Table::Referrers, &value)?;
        if attachment.artifact_type.is_some_and(|kind| SIGNATURE_TYPES.contains(&kind.as_str())) {
            return Ok(true);
        }
    }
    Ok(false)
}
