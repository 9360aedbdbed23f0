//! Collects what gates evaluate an image by: the scans of its platforms, and what may be its signatures. Nothing is verified here.

use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, exists, scan_prefix_decoded};
use crate::state::queries::MAX_SCANNED_RECORDS;
use crate::state::query::Query;
use crate::state::scans::{platforms, with_parents};
use crate::state::{blobs, manifests, tags};
use roadstead_protocol::gate::{Evidence, GetEvidence, StoredSignature};
use roadstead_protocol::query::Referrer;
use roadstead_types::digest::Digest;
use roadstead_types::image_document::ImageDocument;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// For each of the two formats, so that one cannot displace the other.
const MAX_SIGNATURES: usize = 100;
const MAX_SIGNATURE_BYTES: u64 = 1 << 20;

/// <https://github.com/sigstore/cosign/blob/main/specs/BUNDLE_SPEC.md>. A version follows.
const BUNDLE_TYPE: &str = "application/vnd.dev.sigstore.bundle";
/// <https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md>
const SIGNATURE_ANNOTATION: &str = "dev.cosignproject.cosign/signature";

pub fn is_bundle(media_type: Option<&str>) -> bool {
    media_type.is_some_and(|kind| kind.starts_with(BUNDLE_TYPE))
}

/// The layers of some manifests that may be signatures. Each manifest has its repository and its subject.
fn signatures(
    records: &dyn Records,
    manifests: Vec<(&RepositoryName, Digest, Digest)>,
) -> Result<Vec<StoredSignature>, RecordsError> {
    let mut found = Vec::new();
    for (name, subject, digest) in manifests {
        for mut layer in platforms::document(records, &digest)?.layers {
            let signature = layer.annotations.remove(SIGNATURE_ANNOTATION);
            if (signature.is_none() && !is_bundle(Some(&layer.media_type)))
                || !exists(records, Table::Links, &keys::in_repository(name, &layer.digest))?
            {
                continue;
            }
            let blob = blobs::get(records, &layer.digest)?.filter(|blob| blob.size <= MAX_SIGNATURE_BYTES);
            found.extend(blob.map(|blob| StoredSignature { subject, content: blob.segments, signature }));
            if found.len() == MAX_SIGNATURES {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

impl Query for GetEvidence {
    type Answer = Evidence;
    const NAME: &'static str = "get_evidence";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let manifest = match &self.bytes {
            Some(bytes) => ImageDocument::read(bytes),
            None => platforms::document(records, &self.digest)?,
        };
        let platforms = platforms::of_image(records, &self.repositories, self.digest, &manifest)?;
        let (mut digests, mut bundles, mut tagged) = (Vec::new(), Vec::new(), Vec::new());
        for name in &self.repositories {
            let subjects = with_parents(records, name, self.digest)?;
            digests.extend(&subjects);
            // The signature of an image index covers its platforms.
            for subject in subjects.into_iter().filter(|_| self.with_signatures) {
                let (prefix, room) =
                    (keys::in_repository(name, &subject), MAX_SCANNED_RECORDS.saturating_sub(bundles.len()));
                for (_, referrer) in scan_prefix_decoded::<Referrer>(records, Table::Referrers, &prefix, room)? {
                    if is_bundle(referrer.artifact_type.as_deref()) {
                        let pushed = manifests::get(records, name, &referrer.digest)?.map(|manifest| manifest.time);
                        bundles.push((pushed, (name, subject, referrer.digest)));
                    }
                }
                let Ok(tag) = format!("{}.sig", subject.to_string().replace(':', "-")).parse::<Tag>() else { continue };
                let coming = self.signature_tags.iter().filter(|(other, _)| *other == tag).map(|(_, digest)| *digest);
                let all = tags::get(records, name, &tag)?.map(|record| record.digest).into_iter().chain(coming);
                tagged.extend(all.map(|digest| (name, subject, digest)));
            }
        }
        bundles.sort_by_key(|(pushed, _)| *pushed);
        let bundles = signatures(records, bundles.into_iter().map(|(_, bundle)| bundle).collect())?;
        Ok(Evidence { digests, platforms, signatures: [bundles, signatures(records, tagged)?].concat() })
    }
}
