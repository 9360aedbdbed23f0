//! What a promotion does with a tag such as `sha256-<hex>.sig` that its target has already. It loses nothing of either side: the tag stays,
//! or follows the source, or the promotion fails.
//!
//! Such a tag names a list that grows. cosign stores each signature or attestation as a layer, with the signature in its annotations
//! (<https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md#storage>). Clients without the referrers API list referrers in an
//! image index (OCI distribution specification, "Referrers Tag Schema").

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::access::guard;
use crate::features::write_once;
use crate::operations;
use crate::records::tags::{self, TagRecord};
use crate::tables::{Records, RecordsError, Table, Transaction, keys};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::changes::MountManifest;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The configuration of a list of signatures has one of these types. It only repeats the digests of the layers.
const IMAGE_CONFIG_TYPES: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

/// The fields of a manifest that can have content.
#[derive(Deserialize)]
struct Content {
    config: Option<Value>,
    layers: Option<Vec<Value>>,
    manifests: Option<Vec<Value>>,
    annotations: Option<Value>,
}

/// What a manifest lists, each item as JSON with sorted keys. `None` if the manifest cannot be read.
fn items(records: &dyn Records, digest: &Digest) -> Result<Option<BTreeSet<String>>, RecordsError> {
    let bytes = records.get(Table::ManifestBytes, &keys::digest(digest))?.unwrap_or_default();
    let Ok(Content { config, layers, manifests, annotations }) = serde_json::from_slice(&bytes) else {
        return Ok(None);
    };

    let config = config.filter(|config| !IMAGE_CONFIG_TYPES.iter().any(|kind| config["mediaType"] == *kind));
    let all = layers.into_iter().chain(manifests).flatten().chain(config).chain(annotations);
    let canonical = |mut item: Value| {
        item.sort_all_objects();
        item.to_string()
    };
    Ok(Some(all.map(canonical).collect()))
}

/// Whether one manifest has everything that another one has.
pub fn includes(records: &dyn Records, whole: &Digest, part: &Digest) -> Result<bool, RecordsError> {
    if whole == part {
        return Ok(true);
    }
    let both = items(records, whole)?.zip(items(records, part)?);
    Ok(both.is_some_and(|(whole, part)| whole.is_superset(&part)))
}

/// Whether the entry may move a tag that its request does not name.
fn may_move(
    records: &dyn Records,
    entry: &Entry<'_>,
    (name, tag): (&RepositoryName, &Tag),
    current: &TagRecord,
) -> Result<bool, RecordsError> {
    // An entry changes a tag once.
    if current.position == entry.position || write_once::is_protected(records, name, tag)? {
        return Ok(false);
    }
    let caller = guard::resolve_optional(records, entry.caller)?;
    Ok(caller.is_ok_and(|caller| caller.is_none_or(|caller| caller.check(Verb::Overwrite, name).is_ok())))
}

/// Gives the target of a mount what the source has under a tag. Returns whether it has set the tag.
pub(super) fn carry(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    MountManifest { repository, from, .. }: &MountManifest,
    tag: &Tag,
    attached: &Digest,
) -> Result<bool, CommandError> {
    if let Some(current) = tags::get(transaction, repository, tag)? {
        if entry.level < RELEASE_0_5_LEVEL || includes(transaction, &current.digest, attached)? {
            return Ok(false);
        }
        if !includes(transaction, attached, &current.digest)?
            || !may_move(transaction, entry, (repository, tag), &current)?
        {
            let refusal =
                Refusal::AttachmentsDiffer { repository: repository.clone(), from: from.clone(), tag: tag.clone() };
            return Err(refusal.into());
        }
    }

    operations::tags::set(transaction, entry, repository, tag, attached)?;
    Ok(true)
}
