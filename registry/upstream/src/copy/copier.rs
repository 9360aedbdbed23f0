//! Copies an image by digest, with its platforms and its referrers. No byte changes, each step can be repeated, and no tag is set.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, stream};

use crate::api::DownloadedManifest;
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_types::digest::Digest;
use roadstead_types::manifest::ManifestParts;

const MAX_DEPTH: usize = 8;
/// Of one image with all that is attached to it.
const MAX_MANIFESTS: usize = 10_000;
const CONCURRENT_PARTS: usize = 8;

pub type BlobStream = BoxStream<'static, CopyResult<Bytes>>;

/// A repository that is read.
#[async_trait]
pub trait Source: Sync {
    async fn manifest(&self, digest: Digest) -> CopyResult<DownloadedManifest>;
    /// None for a source that lists all its manifests.
    async fn referrers(&self, _subject: Digest) -> CopyResult<Vec<Digest>> {
        Ok(Vec::new())
    }
    /// The bytes from an offset on. The target verifies them.
    async fn blob(&self, digest: Digest, size: Option<u64>, offset: u64) -> CopyResult<BlobStream>;
    /// This source for the blobs of one manifest, if their place in it matters, as for deltas.
    fn for_manifest(&self, _manifest: &Bytes) -> Option<Box<dyn Source + Send + '_>> {
        None
    }
    /// Succeeds if the repository has the blob.
    async fn confirm_blob(&self, digest: Digest) -> CopyResult {
        self.blob(digest, None, 0).await.map(drop)
    }
}

/// A repository that is written.
#[async_trait]
pub trait Target: Sync {
    /// The manifest, if it need not be put.
    async fn stored(&self, digest: Digest) -> CopyResult<Option<DownloadedManifest>>;
    async fn was_deleted(&self, _digest: Digest) -> CopyResult<bool> {
        Ok(false)
    }
    /// Whether it may take a manifest without all its parts. Another registry tells that only by its answer.
    fn may_be_sparse(&self) -> bool {
        true
    }
    /// Copies a blob, unless it is there. `size` is what a manifest claims.
    async fn put_blob(&self, source: &dyn Source, digest: Digest, size: Option<u64>) -> CopyResult;
    async fn put_manifest(&self, manifest: DownloadedManifest) -> CopyResult;
}

/// The copy of one image.
#[allow(missing_debug_implementations, reason = "its ends are trait objects")]
pub struct Copier<'c> {
    source: &'c dyn Source,
    target: &'c dyn Target,
    visits: AtomicUsize,
    /// The manifests whose referrers were not asked for yet, and whether each is new in the target.
    copied: Mutex<BTreeMap<Digest, bool>>,
    sparse: Mutex<Vec<(Digest, CopyError)>>,
}

#[derive(Debug, Default)]
pub struct CopiedImage {
    pub manifests: BTreeSet<Digest>,
    /// Referrers that were not copied, and subjects whose referrers could not be listed. They must not cost the image.
    pub broken: Vec<(Digest, CopyError)>,
    pub unlisted: Vec<(Digest, CopyError)>,
    /// Manifests that were copied as the source has them, each with a part that it lacks.
    pub sparse: Vec<(Digest, CopyError)>,
}

impl<'c> Copier<'c> {
    pub fn new(source: &'c dyn Source, target: &'c dyn Target) -> Self {
        Self { source, target, visits: AtomicUsize::new(0), copied: Mutex::default(), sparse: Mutex::default() }
    }

    /// `downloaded` saves a request. The image goes on without a referrer whose failure reaches no further than `tolerated`.
    pub async fn image(
        self,
        digest: Digest,
        downloaded: Option<DownloadedManifest>,
        tolerated: Reach,
    ) -> CopyResult<CopiedImage> {
        self.manifest(digest, downloaded, 0).await?;

        let mut image = CopiedImage::default();
        let next = || self.copied.lock().unwrap_or_else(PoisonError::into_inner).pop_first();
        while let Some((subject, is_new)) = next() {
            if !image.manifests.insert(subject) {
                continue;
            }

            let referrers = match self.source.referrers(subject).await {
                Err(error) if error.reach() <= tolerated => {
                    image.unlisted.push((subject, error));
                    continue;
                }
                listed => listed?,
            };

            for referrer in referrers {
                // A deleted referrer comes back only with its subject.
                if is_new || !self.target.was_deleted(referrer).await? {
                    match self.manifest(referrer, None, 0).await {
                        Err(error) if error.reach() <= tolerated => image.broken.push((referrer, error)),
                        result => result?,
                    }
                }
            }
        }

        Ok(CopiedImage { sparse: self.sparse.into_inner().unwrap_or_else(PoisonError::into_inner), ..image })
    }

    /// Without its referrers. Also completes a manifest that is there.
    pub fn manifest(
        &self,
        digest: Digest,
        downloaded: Option<DownloadedManifest>,
        depth: usize,
    ) -> BoxFuture<'_, CopyResult> {
        Box::pin(async move {
            if depth > MAX_DEPTH || self.visits.fetch_add(1, Ordering::Relaxed) >= MAX_MANIFESTS {
                return Err(CopyError::Unusable(format!(
                    "the image has more than {MAX_MANIFESTS} manifests, or {MAX_DEPTH} levels of indexes"
                )));
            }

            let stored = self.target.stored(digest).await?;
            let is_new = stored.is_none();
            let manifest = match stored.or(downloaded) {
                Some(manifest) => manifest,
                None => self.source.manifest(digest).await?,
            };

            let of_manifest = self.source.for_manifest(&manifest.bytes);
            let blobs = of_manifest.as_deref().map_or(self.source, |source| source);
            let lost = match self.parts_from(blobs, &manifest.parsed.parts, depth).await {
                // A source that has just deleted the image lacks its parts too.
                Err(lost @ CopyError::Lost(_)) if self.target.may_be_sparse() => {
                    if is_new {
                        self.source.manifest(digest).await?;
                    }
                    Some(lost)
                }
                copied => copied.map(|()| None)?,
            };

            if is_new && let Err(error) = self.target.put_manifest(manifest).await {
                return Err(lost.filter(|_| error.reach() < Reach::Repository).unwrap_or(error));
            }

            self.sparse.lock().unwrap_or_else(PoisonError::into_inner).extend(lost.map(|lost| (digest, lost)));
            self.copied.lock().unwrap_or_else(PoisonError::into_inner).insert(digest, is_new);
            Ok(())
        })
    }

    /// If the source lacks a part, and the target may take the manifest anyway, it copies the others before it fails.
    pub fn parts(&self, parts: &ManifestParts, depth: usize) -> BoxFuture<'_, CopyResult> {
        self.parts_from(self.source, parts, depth)
    }

    fn parts_from<'p>(
        &'p self,
        source: &'p dyn Source,
        parts: &ManifestParts,
        depth: usize,
    ) -> BoxFuture<'p, CopyResult> {
        let blob = move |digest, size| self.target.put_blob(source, digest, size);
        let mut steps = Vec::new();
        for (&digest, &size) in &parts.blobs {
            // An image index can list a manifest without its media type.
            let step = async move {
                match blob(digest, size).await {
                    Err(lost @ CopyError::Lost(_)) => self.manifest(digest, None, depth + 1).await.or(Err(lost)),
                    result => result,
                }
            };
            steps.push(step.boxed());
        }

        steps.extend(parts.children.keys().map(|digest| self.manifest(*digest, None, depth + 1)));
        for (&digest, &size) in &parts.foreign {
            steps.push(
                blob(digest, size)
                    .map(|result| if matches!(result, Err(CopyError::Lost(_))) { Ok(()) } else { result })
                    .boxed(),
            );
        }

        let mut results = stream::iter(steps).buffer_unordered(CONCURRENT_PARTS).boxed();
        let mut lost = Ok(());
        Box::pin(async move {
            while let Some(result) = results.next().await {
                match result {
                    Err(CopyError::Lost(_)) if self.target.may_be_sparse() => lost = result,
                    result => result?,
                }
            }
            lost
        })
    }
}
