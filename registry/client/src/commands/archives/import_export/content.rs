//! Checks the files of an export, and pushes its manifests by digest.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use anyhow::{Context, anyhow, bail};
use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};

use super::super::export::foreign_layer;
use super::super::layer_check::{Effort, LayerCheck};
use super::super::layout::{Contents, DeltaFile};
use super::super::registry::RemoteRepository;
use super::super::volumes::Export;
use super::super::{CONCURRENT_IMAGES, parse_manifest, with_progress};
use super::{Import, LeftOut};
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_protocol::replication::InventoryItem;
use roadstead_types::digest::Digest;
use roadstead_types::display::display_size;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::copy::copier::{BlobStream, Copier, Source, Target};
use roadstead_upstream::copy::items::Items;
use roadstead_upstream::copy::limits::MAX_TRANSFERS;

const MAX_MANIFEST_BYTES: u64 = 64 << 20;

impl Import<'_> {
    /// Those of the blobs that the registry has.
    pub(super) async fn stored(
        &self,
        blobs: &BTreeMap<Digest, RepositoryName>,
    ) -> anyhow::Result<BTreeMap<Digest, RepositoryName>> {
        let checks = stream::iter(blobs).map(async |(digest, name)| {
            match self.registry.repository(&self.local_name(name)?).blob_size(*digest).await {
                Err(error) if error.reach() < Reach::OtherSide => Ok(None),
                size => anyhow::Ok(size?.map(|_| (*digest, name.clone()))),
            }
        });
        Ok(checks.buffer_unordered(MAX_TRANSFERS).try_collect::<Vec<_>>().await?.into_iter().flatten().collect())
    }

    /// Where the bases of a delta are read: in the repository that gets its layer, or else where the export says. The error names a base
    /// that is missing.
    async fn bases_of(
        &self,
        delta: &DeltaFile,
        target: &RepositoryName,
    ) -> CopyResult<Result<RemoteRepository<'_>, String>> {
        let named = self.local_name(&delta.repository).map_err(|error| CopyError::Unusable(error.to_string()))?;
        let mut missing = String::new();

        'places: for name in [target, &named] {
            let repository = self.registry.repository(name);
            for base in &delta.bases {
                match repository.blob_size(base.digest).await {
                    Ok(Some(_)) => {}
                    Err(error) if error.reach() == Reach::OtherSide => return Err(error),
                    Ok(None) | Err(_) => {
                        missing = format!("{name}@{}", base.digest);
                        continue 'places;
                    }
                }
            }
            return Ok(Ok(repository));
        }
        Ok(Err(missing))
    }

    /// A base that a layer of a manifest needs, as `repository@digest`.
    async fn missing_base(&self, manifest: &InventoryItem, layer: Digest) -> anyhow::Result<Option<String>> {
        let Some(delta) = self.export.contents.deltas.get(&layer) else { return Ok(None) };
        let Err(base) = self.bases_of(delta, &manifest.repository).await? else { return Ok(None) };
        let has_layer = matches!(self.registry.repository(&manifest.repository).blob_size(layer).await, Ok(Some(_)));
        Ok((!has_layer).then_some(base))
    }

    /// Checks that the files are right, and that the registry has what was left out of the new manifests.
    async fn check(&self, manifests: &[&InventoryItem], present: &Items) -> anyhow::Result<()> {
        let Contents { files, omitted, blobs, .. } = &self.export.contents;
        let done = Cell::new(0);
        let total = display_size(files.values().fold(0, |sum, size| size.saturating_add(sum)));
        let checks = stream::iter(files.keys())
            .then(|digest| self.export.verify(*digest, |bytes| done.update(|done| done + bytes)));
        let checked =
            with_progress(|| format!("{} of {total} checked", display_size(done.get())), checks.try_collect::<()>())
                .await;
        checked.map_err(|error| anyhow!("{error}; copy the volumes again, or export again with the same --since"))?;
        let stored = self.stored(omitted).await?;
        let is_lacking = |digest: Digest| omitted.contains_key(&digest) && !stored.contains_key(&digest);

        let layer_check = LayerCheck::new(Effort::SmallLayers);
        for item in manifests {
            let manifest =
                if files.contains_key(&item.digest) { Some(self.export.manifest(item.digest).await?) } else { None };
            let Some(manifest) = manifest.filter(|it| !it.parsed.parts.digests().any(is_lacking)) else {
                self.write_receipt(present).await?;
                bail!(
                    "the export leaves out content of {} that this registry lacks; import the earlier exports first, or export again with --since {}",
                    item.key(),
                    self.arguments.receipt.display()
                );
            };

            for layer in manifest.parsed.parts.digests() {
                if let Some(base) = self.missing_base(item, layer).await? {
                    self.write_receipt(present).await?;
                    bail!(
                        "the export has a layer of {} as a delta against {base}, which this registry lacks or does not let you pull; import the \
                         earlier exports first, or export again with --since {}",
                        item.key(),
                        self.arguments.receipt.display()
                    );
                }
            }

            // Both registries are to have the same, also an image that cannot run.
            if let Some(mismatch) = layer_check.mismatch(self.export, &manifest.bytes) {
                self.tally.note(&mismatch.of(item.key()));
            }
            for layer in manifest.parsed.parts.foreign.into_keys().filter(|layer| !blobs.contains_key(layer)) {
                self.tally.note(&foreign_layer(&item.repository, layer));
            }
        }
        Ok(())
    }

    /// Pushes the manifests that the registry lacks, and leaves out those that it refuses.
    pub(super) async fn stage(&self, present: &Items, left_out: &mut LeftOut) -> anyhow::Result<()> {
        let is_new = |item: &&InventoryItem| {
            item.tag.is_none() && !present.contains_key(&item.key()) && left_out.reason(item).is_none()
        };
        let manifests = self.wanted.values().filter(is_new).collect::<Vec<_>>();
        self.check(&manifests, present).await?;

        let done = Cell::new(0);
        let left_out = RefCell::new(left_out);
        let copies = stream::iter(&manifests).map(async |item| {
            if left_out.borrow().reason(item).is_some() {
                return Ok(());
            }

            let target = PartialTarget { import: self, remote: self.registry.repository(&item.repository) };
            let copied = Copier::new(self.export, &target).image(item.digest, None, Reach::Attachment).await;
            done.update(|done| done + 1);

            match copied.map_err(|error| (error.reach(), error)) {
                Ok(image) => self.tally.add_gaps(&item.repository, &image),
                Err((Reach::Attachment | Reach::Tag, error)) => {
                    drop(left_out.borrow_mut().items.insert(item.key(), error.to_string()));
                }
                Err((Reach::Repository, error)) => {
                    left_out.borrow_mut().repositories.insert(item.repository.clone(), error.to_string());
                }
                Err((Reach::OtherSide, error)) => {
                    return Err(error).with_context(|| format!("could not import {}, so no tag has moved", item.key()));
                }
            }
            Ok(())
        });

        let text =
            || format!("{} of {} manifests, {} sent", done.get(), manifests.len(), display_size(self.registry.sent()));
        with_progress(text, copies.buffer_unordered(CONCURRENT_IMAGES).try_collect()).await
    }
}

#[async_trait]
impl Source for Export {
    async fn manifest(&self, digest: Digest) -> CopyResult<DownloadedManifest> {
        self.contents
            .files
            .get(&digest)
            .filter(|size| **size <= MAX_MANIFEST_BYTES)
            .ok_or_else(|| CopyError::lost("manifest", digest))?;
        parse_manifest(digest, self.read(digest).try_collect::<Vec<_>>().await?.concat().into())
    }

    /// An import sends whole blobs.
    async fn blob(&self, digest: Digest, _: Option<u64>, _: u64) -> CopyResult<BlobStream> {
        let is_there = self.contents.files.contains_key(&digest) && self.contents.blobs.contains_key(&digest);
        is_there.then(|| self.read(digest)).ok_or_else(|| CopyError::lost("blob", digest))
    }
}

/// One layer of an export, as its delta gives it.
struct DeltaSource<'s> {
    export: &'s Export,
    delta: &'s DeltaFile,
    bases: RemoteRepository<'s>,
}

#[async_trait]
impl Source for DeltaSource<'_> {
    async fn manifest(&self, digest: Digest) -> CopyResult<DownloadedManifest> {
        self.export.manifest(digest).await
    }

    async fn blob(&self, _: Digest, _: Option<u64>, _: u64) -> CopyResult<BlobStream> {
        Ok(self.bases.restore(self.export.read(self.delta.file), self.delta.size, &self.delta.bases))
    }
}

/// A repository that finds in its registry what the export leaves out.
struct PartialTarget<'t> {
    import: &'t Import<'t>,
    remote: RemoteRepository<'t>,
}

#[async_trait]
impl Target for PartialTarget<'_> {
    async fn stored(&self, digest: Digest) -> CopyResult<Option<DownloadedManifest>> {
        // The source lacks a manifest that the export does not list.
        if self.import.export.contents.files.contains_key(&digest) || !self.import.listed.contains(&digest) {
            Ok(None)
        } else {
            self.remote.manifest(digest).await.map(Some)
        }
    }

    async fn put_blob(&self, source: &dyn Source, digest: Digest, size: Option<u64>) -> CopyResult {
        let contents = &self.import.export.contents;
        if contents.files.contains_key(&digest) {
            return self.remote.put_blob(source, digest, size).await;
        }
        if let Some(delta) = contents.deltas.get(&digest)
            && let Ok(bases) = self.import.bases_of(delta, &self.remote.repository).await?
        {
            return self.remote.put_blob(&DeltaSource { export: self.import.export, delta, bases }, digest, size).await;
        }

        let is_there = match contents.omitted.get(&digest).map(|from| self.import.local_name(from)) {
            _ if self.remote.blob_size(digest).await?.is_some() => true,
            Some(Ok(from)) => self.remote.mount(digest, &from).await?,
            _ => false,
        };
        is_there.then_some(()).ok_or_else(|| CopyError::lost("blob", digest))
    }

    async fn put_manifest(&self, manifest: DownloadedManifest) -> CopyResult {
        self.remote.put_manifest(manifest).await
    }
}
