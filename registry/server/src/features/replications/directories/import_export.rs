//! Imports an export: checks all of it, pushes its content by digest, and only then moves tags.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, bail, ensure};
use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};

use super::super::RESTRICTED_REASON;
use super::super::cli::print_differences;
use super::super::copier::{BlobStream, Copier, CopyError, CopyResult, Source, Target};
use super::super::inventory::Items;
use super::super::limits::MAX_TRANSFERS;
use super::super::tally::Tally;
use super::layout::Contents;
use super::registry::{Registry, RemoteRepository, inventory};
use super::volumes::Export;
use super::{CONCURRENT_IMAGES, ImportArgs, Imported, parse_manifest, with_progress};
use crate::cli::api::ApiClient;
use crate::cli::terminal::{count, print_line};
use crate::display_size::display_size;
use crate::upstream::api::DownloadedManifest;
use roadstead_api::inventory::ImportExport;
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::changes::MAX_TAG_MOVES;
use roadstead_protocol::replication::{ExportedTags, InventoryItem, ItemKey, ItemName};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

const MAX_MANIFEST_BYTES: u64 = 64 << 20;
const NEEDED_VERBS: &str =
    "an import needs the verb push in all its repositories, overwrite to move a tag, and delete to follow deletions";

struct Import<'i> {
    arguments: &'i ImportArgs,
    export: &'i Export,
    client: &'i ApiClient,
    registry: Registry<'i>,
}

pub async fn run(arguments: &ImportArgs, export: &Export, client: &ApiClient) -> anyhow::Result<()> {
    let (import, mut wanted) = (Import { arguments, export, client, registry: Registry::new(client)? }, Items::new());
    for item in &export.contents.items {
        if arguments.repository.is_empty() || matches_any(&arguments.repository, item.repository.as_str()) {
            ensure!(
                arguments.allow_private || !item.restricted,
                "could not import {}: {RESTRICTED_REASON}; check the policies here and add --allow-private, or select others with --repository",
                item.repository
            );
            let item = import.local_item(item)?;
            wanted.insert(item.key(), item);
        }
    }
    ensure!(!wanted.is_empty(), "the export has no repository that matches");
    let names: BTreeSet<_> = wanted.values().map(|item| item.repository.clone()).collect();
    let before = import.present().await?;
    let is_new = |item: &&InventoryItem| before.get(&item.key()).is_none_or(|own| own.digest != item.digest);
    let (mut tags, manifests): (Vec<_>, Vec<_>) =
        wanted.values().filter(is_new).cloned().partition(|item| item.tag.is_some());
    // The exporter may only have lost its access to a repository that is absent.
    let is_gone = |own: &&InventoryItem| {
        arguments.deletions == "follow"
            && own.tag.is_some()
            && names.contains(&own.repository)
            && !wanted.contains_key(&own.key())
    };
    tags.extend(before.values().filter(is_gone).map(|own| {
        let subject = own.subject().map(|subject| ItemKey(own.repository.clone(), ItemName::Manifest(subject)));
        let subject_deleted = subject.is_some_and(|subject| !wanted.contains_key(&subject));
        InventoryItem { deleted: true, subject_deleted, ..own.clone() }
    }));

    import.commit(&names, &tags, true).await.map_err(|error| {
        if error.to_string().contains("permission denied") { anyhow!("{error} ({NEEDED_VERBS})") } else { error }
    })?;
    import.check(&manifests, &before).await?;
    import.stage(&manifests).await?;
    if tags.len() > MAX_TAG_MOVES {
        eprintln!("roadstead: {} tags change, in steps of {MAX_TAG_MOVES}", tags.len());
    }
    let committed = import.commit(&names, &tags, false).await;
    committed.context("the content is stored, but the tags are not set; import it again when this is fixed")?;

    let (after, tally) = (import.present().await?, Tally::default());
    for (key, item) in wanted.iter().filter(|(_, item)| item.tag.is_some()) {
        if after.get(key).is_some_and(|own| own.digest == item.digest) {
            tally.add(u64::from(!is_new(&item)), u64::from(is_new(&item)));
        } else {
            tally.conflict(&key.to_string(), "it was set here or is write-once, and the export has another image");
        }
    }
    for name in export.contents.vanished.iter().filter(|_| arguments.deletions == "follow") {
        let name = import.local_name(name)?;
        if after.values().any(|own| own.repository == name) {
            tally.conflict(
                name.as_str(),
                "the source has deleted this repository, or no longer shows it; delete it here if you agree",
            );
        }
    }
    let (counts, differences) = tally.take();
    let deleted = tags.iter().filter(|item| item.deleted && !after.contains_key(&item.key())).count() as u64;
    import.write_receipt(&after).await.context("the import is complete")?;
    arguments.api.print(&Imported { counts, deleted, differences }, |imported| {
        print_differences(counts, &imported.differences);
        if deleted > 0 {
            print_line(&format!("deleted {}", count(deleted, "tag")));
        }
        print_line(&format!("wrote {}, for `roadstead export --since`", arguments.receipt.display()));
    })
}

impl Import<'_> {
    fn local_name(&self, name: &RepositoryName) -> anyhow::Result<RepositoryName> {
        let name = self.arguments.local_name(name.as_str());
        name.parse::<RepositoryName>().context(name)
    }

    fn local_item(&self, item: &InventoryItem) -> anyhow::Result<InventoryItem> {
        Ok(InventoryItem { repository: self.local_name(&item.repository)?, deleted: false, ..item.clone() })
    }

    async fn present(&self) -> anyhow::Result<Items> {
        Ok(inventory(self.client, [self.arguments.local_name("**").parse()?].into()).await?.1)
    }

    async fn commit(
        &self,
        names: &BTreeSet<RepositoryName>,
        tags: &[InventoryItem],
        dry_run: bool,
    ) -> anyhow::Result<()> {
        let names: Vec<_> = names.iter().cloned().collect();
        let of_tags = tags.chunks(MAX_TAG_MOVES).map(|tags| (tags.to_vec(), Vec::new()));
        for (tags, repositories) in of_tags.chain(names.chunks(MAX_TAG_MOVES).map(|names| (Vec::new(), names.to_vec())))
        {
            let checkpoint = self.export.contents.checkpoint.clone();
            let step = ExportedTags { checkpoint, tags, repositories, dry_run, force: self.arguments.force };
            self.client.send(ImportExport {}, &step).await?;
        }
        Ok(())
    }

    /// Those of the blobs that the registry has.
    async fn stored(
        &self,
        blobs: &BTreeMap<Digest, RepositoryName>,
    ) -> anyhow::Result<BTreeMap<Digest, RepositoryName>> {
        let checks = stream::iter(blobs).map(async |(digest, name)| {
            let size = self.registry.repository(&self.local_name(name)?).blob_size(*digest).await?;
            anyhow::Ok(size.map(|_| (*digest, name.clone())))
        });
        Ok(checks.buffer_unordered(MAX_TRANSFERS).try_collect::<Vec<_>>().await?.into_iter().flatten().collect())
    }

    /// Checks that the files are right, and that the registry has what was left out of the new manifests.
    async fn check(&self, manifests: &[InventoryItem], present: &Items) -> anyhow::Result<()> {
        let (Contents { files, omitted, .. }, done) = (&self.export.contents, Cell::new(0));
        let total = display_size(files.values().fold(0, |sum, size| size.saturating_add(sum)));
        let checks = stream::iter(files.keys())
            .then(|digest| self.export.verify(*digest, |bytes| done.update(|done| done + bytes)));
        let checked =
            with_progress(|| format!("{} of {total} checked", display_size(done.get())), checks.try_collect::<()>())
                .await;
        checked.map_err(|error| anyhow!("{error}; copy the volumes again, or export again with the same --since"))?;
        let stored = self.stored(omitted).await?;
        let is_lacking = |digest: Digest| omitted.contains_key(&digest) && !stored.contains_key(&digest);
        for item in manifests {
            if !files.contains_key(&item.digest)
                || self.export.manifest(item.digest).await?.parsed.parts.digests().any(is_lacking)
            {
                self.write_receipt(present).await?;
                bail!(
                    "the export leaves out content of {} that this registry lacks; import the earlier exports first, or export again with --since {}",
                    item.key(),
                    self.arguments.receipt.display()
                );
            }
        }
        Ok(())
    }

    async fn stage(&self, manifests: &[InventoryItem]) -> anyhow::Result<()> {
        let done = Cell::new(0);
        let copies = stream::iter(manifests).map(async |item| {
            let target = PartialTarget { import: self, remote: self.registry.repository(&item.repository) };
            let copied = Copier::new(self.export, &target).manifest(item.digest, None, 0).await;
            done.update(|done| done + 1);
            copied.with_context(|| format!("could not import {}, so no tag has moved", item.key()))
        });
        let text =
            || format!("{} of {} manifests, {} sent", done.get(), manifests.len(), display_size(self.registry.sent()));
        with_progress(text, copies.buffer_unordered(CONCURRENT_IMAGES).try_collect()).await
    }

    async fn write_receipt(&self, present: &Items) -> anyhow::Result<()> {
        let (contents, path) = (&self.export.contents, &self.arguments.receipt);
        let mut receipt = Contents {
            blobs: self.stored(&contents.blobs).await?,
            omitted: BTreeMap::new(),
            files: BTreeMap::new(),
            ..contents.clone()
        };
        receipt.items.retain(|item| self.local_item(item).is_ok_and(|item| present.contains_key(&item.manifest_key())));
        std::fs::write(path, serde_json::to_vec(&receipt)?)
            .map_err(|error| anyhow!("could not write {}: {error}; name another file with --receipt", path.display()))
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

/// A repository that finds in its registry what the export leaves out.
struct PartialTarget<'t> {
    import: &'t Import<'t>,
    remote: RemoteRepository<'t>,
}

#[async_trait]
impl Target for PartialTarget<'_> {
    async fn stored(&self, digest: Digest) -> CopyResult<Option<DownloadedManifest>> {
        if self.import.export.contents.files.contains_key(&digest) {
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
