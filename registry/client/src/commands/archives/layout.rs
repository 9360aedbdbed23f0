//! The format of an export: an image layout (OCI image specification, `image-layout.md`) with two more files, in volumes. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::{Context, ensure};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use roadstead_config::input::text;
use roadstead_protocol::delta::{Layer, Savings};
use roadstead_protocol::replication::{Checkpoint, InventoryItem};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

pub const VERSION: u32 = 1;
/// Only an export that has deltas gets it, so that programs which cannot read them refuse it.
pub const VERSION_WITH_DELTAS: u32 = 2;
/// In the first volume.
pub const CONTENTS_FILE: &str = "roadstead.json";
pub const VOLUME_FILE: &str = "volume.json";
pub const MIN_VOLUME_BYTES: u64 = 1 << 20;
/// For the directories and the label of a volume.
pub const RESERVED_BYTES: u64 = 64 << 10;
const BLOCK_BYTES: u64 = 4096;

/// What a registry has after the import. A receipt has the same form.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    pub version: u32,
    pub checkpoint: Checkpoint,
    pub items: Vec<InventoryItem>,
    /// Repositories of `--since` that the source has deleted, or no longer shows.
    pub vanished: BTreeSet<RepositoryName>,
    /// A repository that has each blob.
    pub blobs: BTreeMap<Digest, RepositoryName>,
    /// The blobs that new manifests need and that were left out, with where the other side has them.
    pub omitted: BTreeMap<Digest, RepositoryName>,
    /// The sizes of the manifests and blobs in the volumes.
    pub files: BTreeMap<Digest, u64>,
    /// What a volume holds. Larger blobs are cut into parts of this size.
    pub part_bytes: Option<u64>,
    /// The manifests that the source has not handed out, as `repository@digest`, with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub withheld: BTreeMap<String, String>,
    /// Whether `items` marks restored tags. Old exports do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tells_restores: bool,
    /// The layers that are in the volumes as deltas.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deltas: BTreeMap<Digest, DeltaFile>,
    /// Whether the other side can import deltas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reads_deltas: bool,
}

/// A layer as its difference from layers that the other side has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeltaFile {
    /// The digest of the delta itself, which is one of [`Contents::files`].
    pub file: Digest,
    /// Of the layer.
    pub size: u64,
    /// Where both sides have the bases.
    pub repository: RepositoryName,
    pub bases: Vec<Layer>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VolumeLabel {
    /// [`Contents::digest`].
    pub export: Digest,
    pub number: usize,
    pub of: usize,
}

/// A file of a manifest or a blob.
pub struct Part {
    pub path: String,
    pub bytes: Range<u64>,
}

pub fn read_json<T: DeserializeOwned>(bytes: &[u8]) -> anyhow::Result<T> {
    // The error of the parser could quote a file that was named by mistake.
    serde_json::from_str(&text::decode(bytes)?)
        .ok()
        .context("it is damaged, or not a file of `roadstead export` or `roadstead import`")
}

impl Contents {
    pub fn read(bytes: &[u8]) -> anyhow::Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        let Versioned { version } = read_json(bytes)?;
        ensure!(
            (VERSION..=VERSION_WITH_DELTAS).contains(&version),
            "it has the format {version}, and this program reads up to {VERSION_WITH_DELTAS}; use a newer one"
        );
        read_json(bytes)
    }

    /// It does not depend on how the file was saved. It covers only the fields that every reader of its format knows, since the labels of
    /// all volumes store it.
    pub fn digest(&self) -> anyhow::Result<Digest> {
        let mut known = Self { withheld: BTreeMap::new(), tells_restores: false, reads_deltas: false, ..self.clone() };
        for item in &mut known.items {
            item.restored = false;
        }
        Ok(Digest::of(&serde_json::to_vec(&known)?))
    }

    pub fn savings(&self) -> Savings {
        let mut savings = Savings::default();
        for delta in self.deltas.values() {
            savings.add(Savings {
                sent_bytes: self.files.get(&delta.file).copied().unwrap_or(0),
                restored_bytes: delta.size,
            });
        }
        savings
    }

    /// None if the export lacks it.
    pub fn parts(&self, digest: Digest) -> impl Iterator<Item = Part> + use<> {
        let size = self.files.get(&digest).copied();
        let most = self.part_bytes.unwrap_or(u64::MAX).max(1);
        let count = size.map_or(0, |size| size.div_ceil(most).max(1));
        (0..count).map(move |number| {
            let bytes = number * most..(number + 1).saturating_mul(most).min(size.unwrap_or(0));
            let suffix = if count == 1 { String::new() } else { format!(".{}-{}", bytes.start, bytes.end) };
            Part { path: format!("blobs/{}/{}{suffix}", digest.algorithm().name(), digest.hex()), bytes }
        })
    }

    /// The files of each volume. The first one has `used` bytes already.
    pub fn volumes(&self, used: u64) -> Vec<Vec<Part>> {
        let mut parts: Vec<_> = self.files.keys().flat_map(|digest| self.parts(*digest)).collect();
        parts.sort_by_key(|part| std::cmp::Reverse(part.bytes.end - part.bytes.start));

        let mut volumes = vec![(used, Vec::new())];
        for part in parts {
            let size = (part.bytes.end - part.bytes.start).next_multiple_of(BLOCK_BYTES);
            match volumes.iter_mut().find(|(used, _)| self.part_bytes.is_none_or(|most| used + size <= most)) {
                Some((used, parts)) => {
                    *used += size;
                    parts.push(part);
                }
                None => volumes.push((size, vec![part])),
            }
        }

        volumes.into_iter().map(|(_, parts)| parts).collect()
    }
}
