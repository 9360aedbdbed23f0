//! Completes a pulled image in the background, so that it can be pulled and verified while the upstream is down. It fetches the layers that
//! the client had already, and the attachments: referrers, and what cosign stores under tags.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::manifests::Fetched;
use super::{MirrorError, MirroredRepository, freshness};
use roadstead_fair::{FairSemaphore, SMALL_BYTES};
use roadstead_memory_cache::Cache;
use roadstead_protocol::mirror::{CacheFillState, MirrorCommand};
use roadstead_protocol::query::Manifest;
use roadstead_types::digest::Digest;
use roadstead_types::manifest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;
use roadstead_upstream::UpstreamError;

/// What follows `sha256-<hex>` in the tags of signatures, attestations and SBOMs (cosign, `specs/`).
const ATTACHMENT_SUFFIXES: [&str; 3] = [".sig", ".att", ".sbom"];
/// The most attachments that one attempt downloads, and that it looks at. The next attempt goes on with the rest.
const MAX_NEW_ATTACHMENTS: usize = 64;
const MAX_ATTACHMENTS: usize = 1000;
/// After this time, a pull looks for new attachments.
const ATTACHMENTS_INTERVAL_MS: u64 = 24 * 3_600_000;
/// How often an image that a gate refuses makes the mirror look for new signatures, and how long its client waits for that.
const SIGNATURES_INTERVAL_MS: u64 = 60_000;
const SIGNATURES_TIMEOUT: Duration = Duration::from_secs(10);
/// How soon a pull starts the work for an image again after a success.
const PREFETCH_INTERVAL: Duration = Duration::from_hours(1);
/// The pause after each failed attempt. After the last one, it takes another pull.
const PREFETCH_RETRY_DELAYS: [Duration; 3] = [Duration::from_secs(10), Duration::from_mins(1), Duration::from_secs(10)];
const BUSY_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_REMEMBERED_IMAGES: u64 = 10_000;
const MAX_PENDING_IMAGES: usize = 1000;
/// The large blobs that are downloaded at once. Smaller ones, such as signatures, do not wait behind them.
const MAX_LARGE_DOWNLOADS: u64 = 4;

/// A manifest, and when it was stored: after a deletion, nothing is known about it.
type ImageKey = (RepositoryName, Digest, u64);

#[derive(Debug)]
pub(super) struct Prefetches {
    started: Cache<ImageKey, ()>,
    /// When all attachments were fetched. A request may hold a manifest that it has read before the index had that.
    attachments: Cache<ImageKey, Time>,
    pending: Semaphore,
    large_downloads: FairSemaphore,
}

impl Default for Prefetches {
    fn default() -> Self {
        let started = Cache::builder().max_capacity(MAX_REMEMBERED_IMAGES).lru();
        Self {
            started: started.time_to_live(PREFETCH_INTERVAL).build(),
            attachments: Cache::new(MAX_REMEMBERED_IMAGES),
            pending: Semaphore::new(MAX_PENDING_IMAGES),
            large_downloads: FairSemaphore::new(MAX_LARGE_DOWNLOADS),
        }
    }
}

/// The manifest that a tag such as `sha256-<hex>.sig` belongs to.
pub fn subject_of(reference: &Reference) -> Option<Digest> {
    let Reference::Tag(tag) = reference else { return None };
    let stem = ATTACHMENT_SUFFIXES.iter().find_map(|suffix| tag.as_str().strip_suffix(suffix))?;
    stem.replacen('-', ":", 1).parse().ok()
}

fn not_stored() -> MirrorError {
    MirrorError::Unavailable("the mirror could not store a part of it".into())
}

impl MirroredRepository {
    fn image_key(&self, manifest: &Manifest) -> ImageKey {
        (self.name.clone(), manifest.digest, manifest.time.0)
    }

    fn attachments_time(&self, manifest: &Manifest) -> Option<Time> {
        let here = self.mirrors.prefetches.attachments.get(&self.image_key(manifest));
        manifest.fetched.and_then(|fetched| fetched.attachments).max(here)
    }

    fn are_attachments_due(&self, manifest: &Manifest, interval_ms: u64) -> bool {
        self.attachments_time(manifest).is_none_or(|time| time.after(interval_ms) <= self.app().index.time())
    }

    /// Whether the cached attachments of a manifest are all that the upstream had, recently enough to answer without it.
    pub(super) async fn has_attachments(&self, subject: Digest) -> bool {
        let cached = self.cached(Reference::Digest(subject)).await.ok().flatten();
        let mirror = &self.mirror.defined.mirror;
        let now = self.app().index.time();
        let time = cached.and_then(|cached| self.attachments_time(&cached));
        time.is_some_and(|time| freshness::is_absence_usable(mirror, time, now))
    }

    /// Starts to complete a manifest that a client has pulled by `reference`, unless that was done lately.
    pub fn prefetch(&self, reference: &Reference, manifest: &Manifest) {
        let state = &self.mirrors.prefetches;
        let key = self.image_key(manifest);
        if !self.app().config.mirrors.prefetch || manifest.fetched.is_none() || state.started.contains_key(&key) {
            return;
        }
        if state.pending.available_permits() == 0 || !state.started.insert_if_absent(key.clone(), ()) {
            return;
        }

        let mut this = self.clone();
        let digest = manifest.digest;
        let is_attachment = subject_of(reference).is_some();
        let work = async move {
            for delay in PREFETCH_RETRY_DELAYS {
                let Err(error) = this.complete(digest, is_attachment).await else { return };
                tracing::debug!(repository = %this.name, %digest, %error, "could not complete an image of a mirror");
                tokio::time::sleep(delay).await;
                match this.mirrors.definitions.current().await.get(&this.mirror.defined.name) {
                    Some(mirror) if mirror.defined.is_fetching() => this.mirror = Arc::clone(mirror),
                    _ => break,
                }
            }
            this.mirrors.prefetches.started.remove(&key);
        };

        tokio::spawn(self.mirrors.transfers.stopping.clone().run_until_cancelled_owned(Box::pin(work)));
    }

    async fn complete(&self, digest: Digest, is_attachment: bool) -> Result<(), MirrorError> {
        let _pending = self.mirrors.prefetches.pending.try_acquire().map_err(|_| not_stored())?;
        let Some(manifest) = self.cached(Reference::Digest(digest)).await? else { return Ok(()) };
        let is_needed = !is_attachment && self.are_attachments_due(&manifest, ATTACHMENTS_INTERVAL_MS);
        let attachments = async { if is_needed { self.fetch_attachments(&manifest).await } else { Ok(()) } };
        let (blobs, attachments) = tokio::join!(self.fetch_blobs(Reference::Digest(digest)), attachments);
        blobs.and(attachments)
    }

    /// Fetches the attachments of an image that a gate is about to evaluate. The gate goes by what is here, also if this fails.
    pub async fn fetch_signatures(&self, manifest: &Manifest) -> Result<(), MirrorError> {
        if manifest.fetched.is_none() {
            return Err(not_stored());
        }
        if !self.are_attachments_due(manifest, SIGNATURES_INTERVAL_MS) {
            return Ok(());
        }
        let fetched = tokio::time::timeout(SIGNATURES_TIMEOUT, Box::pin(self.fetch_attachments(manifest))).await;
        fetched.map_err(|_| UpstreamError::unavailable("timed out"))?
    }

    /// Leaves an upstream that refuses requests to the clients.
    async fn wait_while_busy(&self) {
        while self.mirror.sources.are_busy() {
            tokio::time::sleep(BUSY_POLL_INTERVAL).await;
        }
    }

    /// Stores the blobs of a cached manifest. Returns the manifests that it lists.
    async fn fetch_blobs(&self, reference: Reference) -> Result<Vec<Digest>, MirrorError> {
        let Some(cached) = self.query_manifest(reference, true).await? else { return Ok(Vec::new()) };
        let parsed = cached.bytes.and_then(|bytes| manifest::parse(Some(&cached.media_type), &bytes).ok());
        let parts = parsed.ok_or_else(not_stored)?.parts;
        let mut result = Ok(parts.children.into_keys().collect());
        for digest in parts.blobs.into_keys() {
            // The other blobs are of use even if one fails.
            if let Err(error) = self.fetch_blob(digest).await {
                result = Err(error);
            }
        }
        result
    }

    async fn fetch_blob(&self, digest: Digest) -> Result<(), MirrorError> {
        let CacheFillState::Missing { size, .. } = self.fill_state(digest).await? else { return Ok(()) };
        let transfers = &self.mirrors.transfers;
        let large = &self.mirrors.prefetches.large_downloads;
        let share = self.share.within(&self.mirror.defined.name);
        let _permit = if size > SMALL_BYTES { Some(large.acquire(share, 1).await) } else { None };
        self.wait_while_busy().await;
        if transfers.store_trial() == Some(false) {
            return Err(not_stored());
        }
        let mut progress = transfers.join(self, digest, size);
        while progress.changed().await.is_ok() {}
        if let CacheFillState::Missing { .. } = self.fill_state(digest).await? { Err(not_stored()) } else { Ok(()) }
    }

    /// Stores these manifests with all their parts, as far as the upstream has them.
    async fn fetch_whole(&self, mut left: Vec<Reference>) -> Result<(), MirrorError> {
        let mut new = 0;
        let mut denial = None;
        let mut says_missing = false;
        for _ in 0..MAX_ATTACHMENTS {
            let Some(reference) = left.pop_if(|_| new < MAX_NEW_ATTACHMENTS) else { break };

            self.wait_while_busy().await;
            if self.mirror.sources.are_limits_low() {
                return Err(MirrorError::LimitReserved);
            }

            match self.join_fetch(&reference).wait(None).await {
                Err(MirrorError::Upstream(UpstreamError::NotFound { .. })) => says_missing = true,
                // Some upstreams say so for a missing tag. If they hide the whole repository, the list of referrers fails.
                Err(error @ (MirrorError::Upstream(UpstreamError::Denied(_)) | MirrorError::NeedsLogin(_)))
                    if matches!(reference, Reference::Tag(_)) =>
                {
                    denial = Some(error);
                }
                Ok(fetched @ (Fetched::Checked | Fetched::Stored)) => {
                    new += usize::from(matches!(fetched, Fetched::Stored));
                    left.extend(self.fetch_blobs(reference).await?.into_iter().map(Reference::Digest));
                }
                Ok(Fetched::Untagged(..) | Fetched::Passed(..)) => return Err(not_stored()),
                Err(error) => return Err(error),
            }
        }

        match denial {
            // It answers 404 for what it lacks, so it may have what it denies.
            Some(error) if says_missing => Err(error),
            _ if left.is_empty() => Ok(()),
            _ => Err(not_stored()),
        }
    }

    async fn fetch_attachments(&self, manifest: &Manifest) -> Result<(), MirrorError> {
        let digest = manifest.digest;
        let index = &self.app().index;
        let stem = digest.to_string().replace(':', "-");
        let tag = |suffix: &&str| format!("{stem}{suffix}").parse().ok().map(Reference::Tag);
        let tags = ATTACHMENT_SUFFIXES.iter().rev().filter_map(tag).collect();
        let tagged = self.fetch_whole(tags).await;

        self.wait_while_busy().await;
        let referrers = self.current_referrers(digest).await?;
        let referrers = referrers.into_iter().map(|referrer| Reference::Digest(referrer.digest)).collect();
        self.fetch_whole(referrers).await.and(tagged)?;

        self.mirrors.prefetches.attachments.insert(self.image_key(manifest), index.time());
        self.submit(MirrorCommand::RecordAttachments { repository: self.name.clone(), digest }).await?;
        Ok(())
    }
}
