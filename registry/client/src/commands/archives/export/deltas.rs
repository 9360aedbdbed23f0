//! Replaces new layers of an export by deltas against the layers that the other side has. The registry computes each, and the export
//! applies it once, since an import has no whole layer to fall back on.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::ensure;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::io::AsyncWriteExt;

use super::super::folder::Folder;
use super::super::layout::{Contents, DeltaFile, VERSION_WITH_DELTAS};
use super::super::registry::{Registry, RemoteRepository};
use super::plan::Manifests;
use super::with_parent;
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_protocol::delta::{EarlierImage, Layer, MAX_EARLIER_IMAGES, MIN_LAYER_BYTES, choose_bases};
use roadstead_protocol::replication::InventoryItem;
use roadstead_protocol::resumable_hash::Hasher;
use roadstead_protocol::retention::attached_to;
use roadstead_types::digest::{Algorithm, Digest};
use roadstead_types::image_document::ImageDocument;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::copy::copier::{BlobStream, Source};
use roadstead_upstream::copy::tally::Tally;
use roadstead_upstream::deltas::{DeltaRequest, is_keepalive};

const CONCURRENT_DELTAS: usize = 4;
const MAX_PLATFORMS: usize = 16;

/// A new layer, and what the other side has for it.
struct Wanted {
    repository: RepositoryName,
    layer: Layer,
    bases: Vec<Layer>,
}

/// Writes the files of the deltas into `directory`, and lists them in `contents` in place of their layers. `done` counts the bytes of layers.
pub async fn write(
    registry: &Registry<'_>,
    contents: &mut Contents,
    (manifests, since): (&Manifests, &Contents),
    directory: &Path,
    (tally, done): (&Tally, &Cell<u64>),
) -> anyhow::Result<()> {
    let wanted = choose(registry, contents, manifests, since).await?;
    let downloads = stream::iter(wanted).map(async |wanted| {
        let downloaded = download(&registry.repository(&wanted.repository), &wanted, directory).await;
        done.update(|done| done + wanted.layer.size);
        (wanted, downloaded)
    });

    let mut downloads = Box::pin(downloads.buffer_unordered(CONCURRENT_DELTAS));
    while let Some((Wanted { repository, layer, bases }, downloaded)) = downloads.next().await {
        match downloaded {
            Ok(Some(file)) => {
                contents.version = VERSION_WITH_DELTAS;
                contents.files.remove(&layer.digest);
                contents.files.insert(file.digest, file.size);
                contents
                    .deltas
                    .insert(layer.digest, DeltaFile { file: file.digest, size: layer.size, repository, bases });
                cut_into_parts(&directory.join(file_name(layer)), contents, file.digest, directory)?;
            }
            Ok(None) => {}
            Err(error) => tally.note(&format!("{repository}@{} is exported whole: {error:#}", layer.digest)),
        }
    }
    Ok(())
}

async fn choose(
    registry: &Registry<'_>,
    contents: &Contents,
    manifests: &Manifests,
    since: &Contents,
) -> CopyResult<Vec<Wanted>> {
    let mut by_repository: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for item in contents.items.iter().filter(|item| item.tag.is_none() && manifests.contains_key(&item.digest)) {
        by_repository.entry(&item.repository).or_default().push(item.digest);
    }

    let mut wanted = BTreeMap::new();
    for (name, new_manifests) in by_repository {
        let repository = registry.repository(name);
        let earlier = earlier_images(&repository, &their_images(name, contents, since)).await?;
        let layers = earlier.iter().flat_map(|image| &image.layers);
        let stored: BTreeMap<_, _> = layers
            .filter(|layer| since.blobs.contains_key(&layer.digest))
            .map(|layer| (layer.digest, layer.size))
            .collect();

        for digest in new_manifests.into_iter().filter(|_| !stored.is_empty()) {
            let image = Layer::all_of(&document(&repository, digest).await?);
            for Layer { digest, .. } in &image {
                let Some(&size) = contents.files.get(digest).filter(|size| **size >= MIN_LAYER_BYTES) else { continue };
                let layer = Layer { digest: *digest, size };
                let bases = choose_bases(layer, &image, &earlier, &stored);
                if !bases.is_empty() {
                    wanted.entry(*digest).or_insert_with(|| Wanted { repository: name.clone(), layer, bases });
                }
            }
        }
    }
    Ok(wanted.into_values().collect())
}

/// The images that the other side has in a repository: first those of the tags that have moved, then the newest, then untagged ones.
fn their_images(name: &RepositoryName, contents: &Contents, since: &Contents) -> Vec<Digest> {
    let in_repository = |item: &&InventoryItem| item.repository == *name;
    let now: BTreeMap<_, _> =
        contents.items.iter().filter(in_repository).map(|item| (&item.tag, item.digest)).collect();
    let has_moved = |item: &InventoryItem| now.get(&item.tag).is_some_and(|digest| *digest != item.digest);

    let mut items: Vec<_> = since.items.iter().filter(in_repository).collect();
    items.retain(|item| item.tag.as_ref().is_none_or(|tag| attached_to(tag).is_none()));
    items.sort_by_key(|item| Reverse((item.tag.is_some(), has_moved(item), item.pushed)));

    let mut seen = BTreeSet::new();
    items.into_iter().map(|item| item.digest).filter(|digest| seen.insert(*digest)).take(MAX_EARLIER_IMAGES).collect()
}

async fn earlier_images(repository: &RemoteRepository<'_>, images: &[Digest]) -> CopyResult<Vec<EarlierImage>> {
    let mut earlier = Vec::new();
    for (age, digest) in images.iter().enumerate() {
        let image = document(repository, *digest).await?;
        for platform in image.manifests.iter().take(MAX_PLATFORMS) {
            earlier.push(EarlierImage { age, layers: Layer::all_of(&document(repository, platform.digest).await?) });
        }
        earlier.push(EarlierImage { age, layers: Layer::all_of(&image) });
    }
    Ok(earlier)
}

/// Empty if the registry has deleted the manifest, or refuses it.
async fn document(repository: &RemoteRepository<'_>, digest: Digest) -> CopyResult<ImageDocument> {
    match repository.manifest(digest).await {
        Err(error) if error.reach() < Reach::OtherSide => Ok(ImageDocument::default()),
        manifest => Ok(ImageDocument::read(&manifest?.bytes)),
    }
}

/// Where the delta of a layer is until its own digest is known.
fn file_name(layer: Layer) -> String {
    format!("deltas/{}", layer.digest.hex())
}

/// Returns the digest and the size of the delta, or `None` if the registry has none that saves a tenth.
async fn download(
    repository: &RemoteRepository<'_>,
    wanted: &Wanted,
    directory: &Path,
) -> anyhow::Result<Option<Layer>> {
    let Wanted { layer, bases, .. } = wanted;
    let request =
        DeltaRequest { digest: layer.digest, bases: bases.iter().map(|base| base.digest).collect(), offset: 0 };
    let mut delta = match repository.delta(&request).await {
        // Older versions do not know the request.
        Err(CopyError::Unusable(_)) => return Ok(None),
        delta => delta?,
    };

    let mut file = tokio::fs::File::create(with_parent(directory.join(file_name(*layer)))?).await?;
    let mut hasher = Hasher::new(Algorithm::Sha256);
    while let Some(bytes) = delta.try_next().await? {
        if hasher.length() > 0 || !is_keepalive(&bytes) {
            hasher.update(&bytes);
            file.write_all(&bytes).await?;
        }
        if hasher.length() > layer.size / 10 * 9 {
            return Ok(None);
        }
    }
    file.flush().await?;
    if hasher.length() == 0 {
        return Ok(None);
    }

    let written = Folder::open(directory)?.file(&file_name(*layer))?.stream();
    verify(repository.restore(written, layer.size, bases), layer.digest).await?;
    Ok(Some(Layer { size: hasher.length(), digest: hasher.digest()? }))
}

async fn verify(mut layer: BlobStream, digest: Digest) -> anyhow::Result<()> {
    let mut hasher = Hasher::new(digest.algorithm());
    while let Some(bytes) = layer.try_next().await? {
        hasher.update(&bytes);
    }
    ensure!(hasher.digest()? == digest, "its delta gives other bytes");
    Ok(())
}

/// Puts a file where the export has the parts of its digest.
fn cut_into_parts(path: &Path, contents: &Contents, digest: Digest, directory: &Path) -> std::io::Result<()> {
    let mut whole = std::fs::File::open(path)?;
    for part in contents.parts(digest) {
        let mut file = std::fs::File::create(with_parent(directory.join(&part.path))?)?;
        std::io::copy(&mut std::io::Read::take(&mut whole, part.bytes.end - part.bytes.start), &mut file)?;
        file.sync_all()?;
    }
    drop(whole);
    std::fs::remove_file(path)
}
