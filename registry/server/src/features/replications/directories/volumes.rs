//! Finds the volumes of an export, and reads their files.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};

use super::super::copier::{BlobStream, CopyError, CopyResult};
use super::layout::{CONTENTS_FILE, Contents, VOLUME_FILE, VolumeLabel, read_json};
use super::{open_within, stream_file, unreadable};
use crate::push::resumable_hash::Hasher;
use roadstead_types::digest::Digest;

/// Where an export collects its files until all are there.
pub const UNFINISHED_DIRECTORY: &str = "unfinished-export";

pub struct Export {
    pub contents: Contents,
    /// Canonical paths.
    pub volumes: Arc<[PathBuf]>,
}

fn read<T>(volume: &Path, name: &str, parse: fn(&[u8]) -> anyhow::Result<T>) -> anyhow::Result<T> {
    let (path, mut bytes) = (volume.join(name), Vec::new());
    let read = open_within(volume, &path).and_then(|mut file| file.read_to_end(&mut bytes));
    read.map_err(Into::into).and_then(|_| parse(&bytes)).with_context(|| format!("could not read {}", path.display()))
}

impl Export {
    /// Takes volumes, and directories that have some. `None` if there is none.
    pub fn open(directories: &[PathBuf]) -> anyhow::Result<Option<Self>> {
        let mut found = Vec::new();
        for directory in directories {
            let entries = fs::read_dir(directory).with_context(|| format!("could not read {}", directory.display()))?;
            ensure!(
                !directory.join(UNFINISHED_DIRECTORY).exists(),
                "the export in {} was interrupted; run `roadstead export` again to finish it",
                directory.display()
            );
            let inner = entries.flatten().map(|entry| entry.path()).filter(|path| !path.is_symlink());
            for volume in inner.chain([directory.clone()]).filter(|volume| volume.join(VOLUME_FILE).exists()) {
                let volume = volume.canonicalize()?;
                found.push((read(&volume, VOLUME_FILE, read_json::<VolumeLabel>)?, volume));
            }
        }
        let Some((VolumeLabel { export, of, .. }, first)) = found.first().cloned() else { return Ok(None) };
        if let Some((_, other)) = found.iter().find(|(label, _)| label.export != export) {
            bail!("{} and {} are from different exports; import one after the other", first.display(), other.display());
        }
        let volumes: BTreeMap<_, _> = found.into_iter().map(|(label, volume)| (label.number, volume)).collect();
        if let Some(missing) = (1..=of.max(1)).find(|number| !volumes.contains_key(number)) {
            bail!("volume {missing} of {of} is missing; name all volumes, or export again with the same --since");
        }
        let contents = read(&volumes[&1], CONTENTS_FILE, Contents::read)?;
        ensure!(
            contents.digest()? == export,
            "{CONTENTS_FILE} is damaged; copy volume 1 again, or export again with the same --since"
        );
        Ok(Some(Self { contents, volumes: volumes.into_values().collect() }))
    }

    pub fn read(&self, digest: Digest) -> BlobStream {
        let volumes = Arc::clone(&self.volumes);
        let files = stream::iter(self.contents.parts(digest)).map(move |part| {
            let volume = volumes.iter().find(|volume| volume.join(&part.path).exists());
            let volume = volume.ok_or_else(|| CopyError::Unusable(format!("no volume has {}", part.path)))?;
            let path = volume.join(part.path);
            let file = open_within(volume, &path).map_err(|error| unreadable(&path, &error))?;
            CopyResult::Ok(stream_file(file, path))
        });
        files.try_flatten().boxed()
    }

    pub async fn verify(&self, digest: Digest, on_bytes: impl Fn(u64)) -> anyhow::Result<()> {
        let (mut hasher, mut content) = (Hasher::new(digest.algorithm()), self.read(digest));
        while let Some(bytes) = content.try_next().await? {
            hasher.update(&bytes);
            on_bytes(bytes.len() as u64);
        }
        let has_part = |volume: &&PathBuf| self.contents.parts(digest).any(|part| volume.join(part.path).exists());
        let places =
            || self.volumes.iter().filter(has_part).map(|volume| volume.display().to_string()).collect::<Vec<_>>();
        ensure!(hasher.digest()? == digest, "{digest} is damaged in {}", places().join(" or "));
        Ok(())
    }
}
