//! Collects what gates evaluate an image by: the scans of its platforms, and what may be its signatures. Nothing is verified here.

use std::collections::BTreeSet;

use crate::features::gates::exemptions;
use crate::features::places::with_parents;
use crate::queries::query::Query;
use crate::queries::scans;
use crate::records::listing::MAX_SCANNED_RECORDS;
use crate::records::{blobs, links, manifests, tags};
use crate::tables::{Records, RecordsError, Table, keys, scan_prefix_decoded};
use roadstead_protocol::gate::{Evidence, GetEvidence, StoredSignature};
use roadstead_protocol::query::Referrer;
use roadstead_types::digest::Digest;
use roadstead_types::image_document::ImageDocument;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// For each of the three formats, so that one cannot displace another.
const MAX_SIGNATURES: usize = 100;
const MAX_SIGNATURE_BYTES: u64 = 1 << 20;
/// Real certificates, log entries and timestamps have a few kB.
const MAX_ANNOTATION_BYTES: usize = 32 << 10;
/// These only explain a refusal.
const MAX_OTHER_FORMATS: usize = 3;
const MAX_SEARCHED_PLATFORMS: usize = 4;

/// <https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md>
const SIGNATURE_ANNOTATION: &str = "dev.cosignproject.cosign/signature";
const CERTIFICATE_ANNOTATION: &str = "dev.sigstore.cosign/certificate";
const LOG_ENTRY_ANNOTATION: &str = "dev.sigstore.cosign/bundle";
const TIMESTAMP_ANNOTATION: &str = "dev.sigstore.cosign/rfc3161timestamp";
/// What `cosign sign --registry-referrers-mode oci-1-1` makes of the manifest of a `.sig` tag.
const REFERRER_TYPE: &str = "application/vnd.dev.cosign.artifact.sig.v1+json";
/// The layers under an `.att` tag.
const ENVELOPE_TYPE: &str = "application/vnd.dsse.envelope.v1+json";
/// Parts of the media types of other signatures.
const SIGNATURE_WORDS: [&str; 5] = ["signature", ".sig", ".att.", "dsse", "in-toto"];

/// A manifest that may have signatures of `subject`.
struct Attached<'n> {
    name: &'n RepositoryName,
    subject: Digest,
    digest: Digest,
    /// Only for a referrer.
    pushed: Option<Time>,
}

/// The attachments of some manifests that may be signatures, by their formats.
#[derive(Default)]
struct Attachments<'n> {
    bundles: Vec<Attached<'n>>,
    tagged: Vec<Attached<'n>>,
    referrers: Vec<Attached<'n>>,
    other_formats: BTreeSet<String>,
}

impl<'n> Attachments<'n> {
    /// `coming` are the tags that are set together with that of the image.
    fn add(
        &mut self,
        records: &dyn Records,
        (name, subject): (&'n RepositoryName, Digest),
        coming: &[(Tag, Digest)],
    ) -> Result<(), RecordsError> {
        let prefix = keys::in_repository(name, &subject);
        let room = MAX_SCANNED_RECORDS.saturating_sub(self.bundles.len() + self.referrers.len());
        for (_, referrer) in scan_prefix_decoded::<Referrer>(records, Table::Referrers, &prefix, room)? {
            let digest = referrer.digest;
            let kind = referrer.artifact_type.unwrap_or_default();
            if exemptions::is_bundle(Some(&kind)) || kind == REFERRER_TYPE {
                let pushed = manifests::get(records, name, &digest)?.map(|manifest| manifest.time);
                let list = if kind == REFERRER_TYPE { &mut self.referrers } else { &mut self.bundles };
                list.push(Attached { name, subject, digest, pushed });
            } else if SIGNATURE_WORDS.iter().any(|word| kind.contains(word)) {
                self.add_other(&kind);
            }
        }

        let tagged = |suffix: &str| -> Result<Vec<Digest>, RecordsError> {
            let Ok(tag) = format!("{subject}{suffix}").replace(':', "-").parse::<Tag>() else { return Ok(Vec::new()) };
            let coming = coming.iter().filter(|(other, _)| *other == tag).map(|(_, digest)| *digest);
            Ok(tags::get(records, name, &tag)?.map(|record| record.digest).into_iter().chain(coming).collect())
        };
        self.tagged.extend(tagged(".sig")?.into_iter().map(|digest| Attached { name, subject, digest, pushed: None }));
        if !tagged(".att")?.is_empty() {
            self.add_other(ENVELOPE_TYPE);
        }

        Ok(())
    }

    fn add_other(&mut self, format: &str) {
        if self.other_formats.len() < MAX_OTHER_FORMATS {
            self.other_formats.insert(format!("{format:.100}"));
        }
    }

    fn has_signature(&self) -> bool {
        self.bundles.len() + self.tagged.len() + self.referrers.len() > 0
    }
}

/// The layers of some manifests that may be signatures, the oldest first.
fn signatures(records: &dyn Records, mut manifests: Vec<Attached<'_>>) -> Result<Vec<StoredSignature>, RecordsError> {
    let mut found = Vec::new();
    manifests.sort_by_key(|attached| attached.pushed);
    for Attached { name, subject, digest, .. } in manifests {
        for mut layer in manifests::document(records, &digest)?.layers {
            let signature = layer.annotations.remove(SIGNATURE_ANNOTATION);
            if (signature.is_none() && !exemptions::is_bundle(Some(&layer.media_type)))
                || links::served(records, name, &layer.digest)?.is_none()
            {
                continue;
            }

            let blob = blobs::get(records, &layer.digest)?.filter(|blob| blob.size <= MAX_SIGNATURE_BYTES);
            let [certificate, log_entry, timestamp] =
                [CERTIFICATE_ANNOTATION, LOG_ENTRY_ANNOTATION, TIMESTAMP_ANNOTATION]
                    .map(|key| layer.annotations.remove(key).filter(|text| text.len() <= MAX_ANNOTATION_BYTES));
            let stored = |content| StoredSignature { subject, content, signature, certificate, log_entry, timestamp };
            found.extend(blob.map(|blob| blob.segments).map(stored));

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
            None => manifests::document(records, &self.digest)?,
        };
        let platforms = scans::platforms::of_image(records, &self.repositories, self.digest, &manifest)?;

        let mut digests = Vec::new();
        let mut own = Attachments::default();
        let mut of_platforms = Attachments::default();
        for name in &self.repositories {
            let subjects = with_parents(records, name, self.digest)?;
            digests.extend(&subjects);
            if !self.with_signatures {
                continue;
            }

            // The signature of an image index covers its platforms.
            for subject in subjects {
                own.add(records, (name, subject), &self.signature_tags)?;
            }
            for child in manifest.manifests.iter().take(MAX_SEARCHED_PLATFORMS) {
                of_platforms.add(records, (name, child.digest), &self.signature_tags)?;
            }
        }

        let Attachments { bundles, tagged, referrers, other_formats } = own;
        let signatures =
            [signatures(records, bundles)?, signatures(records, tagged)?, signatures(records, referrers)?].concat();
        Ok(Evidence {
            digests,
            platforms,
            signatures,
            other_formats,
            has_signed_platform: of_platforms.has_signature(),
        })
    }
}
