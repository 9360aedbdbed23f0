//! The pass over one repository. A tag is set after all its content and its attachments are here, with the time of its push.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use futures::future::BoxFuture;
use serde::Deserialize;
use tokio::sync::OnceCell;

use super::pass::{Pass, for_each};
use super::target::IndexTarget;
use crate::api::ApiContext;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_protocol::replication::{CopiedTag, CopyState, InventoryItem, IsStoredElsewhere, ReplicationCommand};
use roadstead_protocol::retention::attached_to;
use roadstead_types::digest::Digest;
use roadstead_types::image_document::ImageDocument;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::time::{self, Time};
use roadstead_upstream::PushTime;
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::copy::copier::{Copier, Target};
use roadstead_upstream::copy::items::Items;
use roadstead_upstream::copy::limits::MAX_TRANSFERS;

/// 2013, when the first images were built. Reproducible builds claim 1970, 1980 or 2000.
const EARLIEST_BUILD: Time = Time(1_356_998_400_000);
const CREATED_ANNOTATION: &str = "org.opencontainers.image.created";
const MAX_CONFIG_BYTES: u64 = 1 << 20;
/// A signature of an SBOM of an image has the depth 2.
pub const MAX_ATTACHMENT_DEPTH: usize = 4;

pub struct RepositoryPass<'p> {
    pass: &'p Pass,
    target: IndexTarget<'p>,
    /// Tags such as `sha256-<hex>.sig`, by their subjects.
    attachments: BTreeMap<Digest, Vec<Tag>>,
    /// Those of them that were counted.
    done: Mutex<BTreeSet<Tag>>,
    /// The manifests that this pass has copied or checked, with their parts and attachments.
    visited: Mutex<BTreeSet<Digest>>,
    /// `None` if the source has failed to tell them.
    push_times: OnceCell<Option<BTreeMap<String, PushTime>>>,
    /// What the repository had here when the first equal tag was found.
    copies: OnceCell<Items>,
}

enum Compared {
    Equal,
    Copied,
    Conflict(&'static str),
}

impl<'p> RepositoryPass<'p> {
    /// Copies a repository. Without `used`, it copies only the images that clients have requested.
    pub async fn run(
        pass: &'p Pass,
        target: IndexTarget<'p>,
        misses: Vec<Reference>,
        used: Option<&BTreeSet<Digest>>,
    ) -> CopyResult {
        let replication = &pass.active.replication;
        let is_named = replication.repositories.iter().any(|pattern| pattern.as_str() == target.repository.path);
        let mut tags = match target.repository.source_tags().await {
            // The catalog of distribution has repositories that never had a tag.
            Err(CopyError::Lost(_)) if !is_named => Vec::new(),
            Err(error) => return pass.record_unseen(target.repository.name.as_str(), error).await,
            Ok(tags) => tags,
        };

        pass.tally.look_at(&target.repository.name);
        for tag in &tags {
            pass.see_tag(tag);
        }

        if replication.follows_deletions && used.is_some() {
            // New tags do not wait for deletions.
            let deleted = Box::pin(pass.follow_deletions(target.repository, &tags)).await;
            pass.record(Reach::Tag, target.repository.name.as_str(), deleted).await?;
        }

        let mut attachments: BTreeMap<_, Vec<_>> = BTreeMap::new();
        tags.retain(|tag| {
            attached_to(tag).map(|subject| attachments.entry(subject).or_default().push(tag.clone())).is_none()
        });

        let this = &Self {
            pass,
            target,
            attachments,
            done: Mutex::default(),
            visited: Mutex::default(),
            push_times: OnceCell::new(),
            copies: OnceCell::new(),
        };

        let Some(used) = used else { return this.each(misses, |reference| reference).await };
        tags.retain(|tag| replication.selects(tag));
        this.each(tags, Reference::Tag).await?;

        let missed =
            misses.iter().filter_map(|miss| if let Reference::Digest(digest) = miss { Some(*digest) } else { None });
        let untagged: BTreeSet<_> = missed.chain(used.iter().copied()).collect();
        this.each(untagged.into_iter().collect(), Reference::Digest).await?;

        // Those of unchanged images, and of images that are not here.
        let mut others = Vec::new();
        for (subject, tags) in &this.attachments {
            let elsewhere = IsStoredElsewhere { repository: target.repository.name.clone(), subject: *subject };
            let is_here = !replication.tags.is_empty()
                && (target.state(Reference::Digest(*subject)).await?.digest().is_some()
                    || pass.active.index().query(elsewhere).await?);
            others
                .extend(tags.iter().filter(|tag| !this.is_done(tag) && (is_here || replication.selects(tag))).cloned());
        }
        this.each(others, Reference::Tag).await?;

        // A Roadstead also lists the platforms and the referrers that have come with their images.
        let mut listed = Box::pin(pass.untagged_at_source(target.repository)).await;
        listed.retain(|digest| !this.visited.lock().unwrap_or_else(PoisonError::into_inner).contains(digest));
        this.each(listed, Reference::Digest).await
    }

    fn each<T: Send + 'static>(&self, items: Vec<T>, reference: fn(T) -> Reference) -> BoxFuture<'_, CopyResult> {
        for_each(items, MAX_TRANSFERS, move |item| {
            Box::pin(async move {
                let _permit = self.pass.images.acquire().await;
                let name = &self.target.repository.name;
                let (image, copied) = match reference(item) {
                    Reference::Tag(tag) => (format!("{name}:{tag}"), self.tag(&tag, &[]).await),
                    Reference::Digest(digest) => (format!("{name}@{digest}"), self.untagged(digest, &[]).await),
                };
                self.pass.record(Reach::Tag, &image, copied).await
            })
        })
    }

    fn is_done(&self, tag: &Tag) -> bool {
        self.done.lock().unwrap_or_else(PoisonError::into_inner).contains(tag)
    }

    /// Copies an image that the source may have.
    async fn untagged(&self, digest: Digest, waiting: &[Tag]) -> CopyResult {
        let state = self.target.state(Reference::Digest(digest)).await?;
        if state.is_deleted() {
            return Ok(());
        }
        match self.target.repository.source_digest(&Reference::Digest(digest)).await {
            Err(CopyError::Lost(_)) => return Ok(()),
            found => found?,
        };
        self.image(digest, None, waiting).await?;
        self.pass.tally.add(0, u64::from(state == CopyState::Absent));
        Ok(())
    }

    /// `waiting` are the tags to whose images this one is attached.
    fn tag<'t>(&'t self, tag: &'t Tag, waiting: &'t [Tag]) -> BoxFuture<'t, CopyResult> {
        Box::pin(async move {
            let compared = self.compare(tag, &[waiting, std::slice::from_ref(tag)].concat()).await?;
            if attached_to(tag).is_none()
                || self.done.lock().unwrap_or_else(PoisonError::into_inner).insert(tag.clone())
            {
                match compared {
                    Compared::Equal => self.pass.tally.add(1, 0),
                    Compared::Copied => self.pass.tally.add(0, 1),
                    Compared::Conflict(why) => {
                        self.pass.tally.conflict(&format!("{}:{tag}", self.target.repository.name), why);
                    }
                }
            }
            Ok(())
        })
    }

    async fn compare(&self, tag: &Tag, waiting: &[Tag]) -> CopyResult<Compared> {
        let Pass { active, is_dry, is_thorough, .. } = self.pass;
        let repository = self.target.repository;
        let reference = Reference::Tag(tag.clone());

        // Before the source is asked, so that no older answer can replace a newer one.
        let state = self.target.state(reference.clone()).await?;
        let known = match state {
            CopyState::Absent if *is_dry => return Err(CopyError::Unusable("the tag is not here".into())),
            CopyState::Absent => None,
            _ => repository.source_digest(&reference).await?,
        };
        let (digest, downloaded) = match known {
            Some(digest) => (digest, None),
            None => repository.download(reference).await.map(|manifest| (manifest.digest, Some(manifest)))?,
        };

        if state.digest() == Some(digest) {
            if *is_thorough {
                self.image(digest, None, waiting).await?;
                if !is_dry && state == CopyState::Copied(digest) {
                    Box::pin(self.align_order(tag, digest)).await?;
                }
            }
            return Ok(Compared::Equal);
        }

        if state.is_deleted() && state != CopyState::Deleted(digest) {
            return Ok(Compared::Conflict("it was deleted here, and the source has a new image"));
        }
        if let Some(why) = state.conflict() {
            // The referrers that the source lists under this tag need no tag here.
            if attached_to(tag).is_some() && !state.is_deleted() {
                self.listed_referrers(digest, waiting).await?;
            } else if self.pass.copies_untagged() && !state.is_deleted() {
                // The image of the source has lost its tag here, but workloads may pin its digest.
                self.untagged(digest, waiting).await?;
            }
            return Ok(Compared::Conflict(why));
        }

        if *is_dry {
            return Err(CopyError::Unusable(format!("the source has moved the tag to {digest}")));
        }

        if let Err(error) = self.image(digest, downloaded, waiting).await {
            // One stale entry in such a list must not cost the others.
            if attached_to(tag).is_some() && error.is_permanent() {
                self.listed_referrers(digest, waiting).await?;
            }
            return Err(error);
        }

        let time = match self.push_time(tag, digest).await {
            Some(Some(time)) => time,
            // It was moved since the last pass.
            _ if state != CopyState::Absent => PushTime { pushed: Some(active.index().time()), ..PushTime::default() },
            Some(None) => {
                let built = self.created(digest).await;
                let pushed = built.filter(|time| (EARLIEST_BUILD..active.index().time()).contains(time));
                PushTime { pushed, ..PushTime::default() }
            }
            None => PushTime::default(),
        };
        self.set(tag, (state.digest(), digest), time).await.map(|()| Compared::Copied)
    }

    async fn set(&self, tag: &Tag, (before, digest): (Option<Digest>, Digest), time: PushTime) -> CopyResult {
        let tags = vec![CopiedTag { tag: tag.clone(), digest, pushed: time.pushed, restored: time.restored, before }];
        let holder = Some(self.pass.holder.clone());
        let repository = self.target.repository.name.clone();
        Ok(self.pass.active.submit(ReplicationCommand::CopyTags { holder, repository, tags }).await?)
    }

    /// What the source tells about the push of a tag. The outer `None` means that it has failed to answer.
    #[allow(clippy::option_option)] // three answers
    async fn push_time(&self, tag: &Tag, digest: Digest) -> Option<Option<PushTime>> {
        let active = &self.pass.active;
        let path = &self.target.repository.path;
        let times = || async { active.limits.patiently(|| active.remote.push_times(path)).await.ok() };
        let time = self.push_times.get_or_init(times).await.as_ref()?.get(tag.as_str());
        Some(time.filter(|time| time.digest.is_none_or(|told| told == digest)).copied())
    }

    /// The source may have pushed the same image again, or have deleted and restored the tag between two passes.
    async fn align_order(&self, tag: &Tag, digest: Digest) -> CopyResult {
        let Some(Some(time)) = self.push_time(tag, digest).await else { return Ok(()) };

        let name = &self.target.repository.name;
        let copies =
            self.copies.get_or_try_init(|| self.pass.active.local_items(vec![Pattern::exactly(name)], None, None));
        let item = InventoryItem::new(name.clone(), Some(tag.clone()), digest);
        let original = InventoryItem { pushed: time.pushed, restored: time.restored, ..item };
        if copies.await?.get(&original.key()).is_some_and(|copy| copy.is_out_of_order(&original)) {
            self.set(tag, (Some(digest), digest), time).await?;
        }
        Ok(())
    }

    /// Copies those of the referrers in an image index that the source has.
    async fn listed_referrers(&self, list: Digest, waiting: &[Tag]) -> CopyResult {
        let repository = self.target.repository;
        for referrer in repository.download(Reference::Digest(list)).await?.parsed.parts.children.into_keys() {
            let copied = self.untagged(referrer, waiting).await;
            self.pass.record(self.pass.tolerated(), &format!("{}@{referrer}", repository.name), copied).await?;
        }
        Ok(())
    }

    /// Copies an image with its attachments of both kinds.
    async fn image(&self, digest: Digest, downloaded: Option<DownloadedManifest>, waiting: &[Tag]) -> CopyResult {
        let repository = self.target.repository;
        let tolerated = self.pass.tolerated();
        let image =
            Copier::new(&repository.for_tag(waiting.last()), &self.target).image(digest, downloaded, tolerated).await?;
        self.pass.add_gaps(&repository.name, &image).await?;
        self.visited.lock().unwrap_or_else(PoisonError::into_inner).extend(&image.manifests);

        let attached: Vec<_> =
            image.manifests.iter().filter_map(|digest| self.attachments.get(digest)).flatten().collect();
        for tag in attached {
            if waiting.len() <= MAX_ATTACHMENT_DEPTH && !waiting.contains(tag) && !self.is_done(tag) {
                self.pass
                    .record(tolerated, &format!("{}:{tag}", repository.name), self.tag(tag, waiting).await)
                    .await?;
            }
        }
        Ok(())
    }

    /// When a stored image says that it was built (OCI image specification, `config.md` and `annotations.md`).
    async fn created(&self, digest: Digest) -> Option<Time> {
        #[derive(Deserialize)]
        struct Config {
            created: String,
        }

        let manifest = self.target.stored(digest).await.ok()??;
        let mut document = ImageDocument::read(&manifest.bytes);
        if let Some(platform) = document.manifests.first() {
            document = ImageDocument::read(&self.target.stored(platform.digest).await.ok()??.bytes);
        }

        let context = ApiContext::of(&self.pass.active.context);
        let config = context
            .read_blob(&self.target.repository.name, document.config?.digest, MAX_CONFIG_BYTES)
            .await
            .ok()?
            .ok()?;

        // Charts and other artifacts have only the annotation. An image may have inherited it from its base.
        match serde_json::from_slice(&config) {
            Ok(Config { created }) => time::parse(&created),
            Err(_) => time::parse(manifest.parsed.annotations.get(CREATED_ANNOTATION)?),
        }
    }
}
