//! One pass over the repositories of a replication, which copies them or only compares them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use tokio::sync::{OnceCell, Semaphore};

use super::tags::RepositoryPass;
use super::target::IndexTarget;
use super::{ActiveReplication, CEDED_REASON, ReplicatedRepository, source};
use roadstead_protocol::copy_error::{CopyError, CopyResult, Reach};
use roadstead_protocol::replication::{
    Commit, CopyState, Following, Holder, InventoryItem, ListMisses, Miss, ReplicationCommand, ReplicationRecord,
};
use roadstead_protocol::uses::{ListClusters, ListUsedImages, UsedImage};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::{PRELOAD_SUFFIX, RepositoryName};
use roadstead_upstream::copy::RESTRICTED_REASON;
use roadstead_upstream::copy::copier::CopiedImage;
use roadstead_upstream::copy::limits::MAX_TRANSFERS;
use roadstead_upstream::copy::tally::Tally;

const RESERVED_REASON: &str = "this name is reserved for preloads; delete the repository at the source";
const HELD_BACK_REASON: &str = "a deny rule or a gate for it is in conflict here; see `roadstead overview`";
const CONCURRENT_REPOSITORIES: usize = 8;
/// Clusters report digests without their repositories, so each is looked for in all.
const MAX_SEARCHES: usize = 1_000_000;

pub struct Pass {
    pub active: Arc<ActiveReplication>,
    pub holder: Holder,
    pub tally: Arc<Tally>,
    pub is_dry: bool,
    /// Whether the content and the attachments of unchanged tags are checked.
    pub is_thorough: bool,
    /// Whether a command has asked for this pass.
    pub is_requested: bool,
    pub accepts_source: bool,
    pub skips_new_misses: bool,
    /// Whether an image goes on without an attachment that may work next time. It waits for one sync.
    pub is_retry: bool,
    pub images: Semaphore,
    /// The patterns in `tags` that no tag has matched so far.
    pub unmatched_tags: Mutex<Vec<String>>,
    /// Whether the untagged images of a repository were not listed.
    pub has_unlisted_images: AtomicBool,
    /// For pushes: whether the target has the API of Roadstead.
    pub has_own_api: OnceCell<bool>,
}

/// Runs a number of steps at once, until one fails.
pub fn for_each<'s, T: Send + 's>(
    items: Vec<T>,
    at_once: usize,
    step: impl FnMut(T) -> BoxFuture<'s, CopyResult> + Send + 's,
) -> BoxFuture<'s, CopyResult> {
    stream::iter(items).map(step).buffer_unordered(at_once).try_collect().boxed()
}

impl Pass {
    pub fn new(active: &Arc<ActiveReplication>, holder: &Holder, is_thorough: bool) -> Self {
        Self {
            active: Arc::clone(active),
            holder: holder.clone(),
            tally: Arc::default(),
            is_dry: false,
            is_requested: false,
            accepts_source: false,
            skips_new_misses: false,
            is_thorough,
            is_retry: false,
            images: Semaphore::new(MAX_TRANSFERS),
            unmatched_tags: Mutex::new(active.replication.tags.clone()),
            has_unlisted_images: AtomicBool::new(false),
            has_own_api: OnceCell::new(),
        }
    }

    /// How far the failure of an attachment may reach without holding back its image.
    pub const fn tolerated(&self) -> Reach {
        if self.is_retry || self.is_dry { Reach::Tag } else { Reach::Attachment }
    }

    /// A commit that changes no content.
    pub fn step(&self, before: Option<Following>, after: Option<Following>) -> Commit {
        Commit { holder: self.holder.clone(), before, after, items: Vec::new(), synced: None, needs_sync: false }
    }

    pub async fn commit(&self, commit: Commit) -> CopyResult {
        Ok(self.active.submit(ReplicationCommand::Commit(commit)).await?)
    }

    /// A copy that was restored beside its original would undo the pushes of that, or delete what it was restored for.
    pub fn check_original(&self, record: &ReplicationRecord) -> CopyResult {
        let cluster = self.active.index().cluster();
        if self.is_dry || cluster.claim.is_none() || cluster.epoch == record.epoch {
            return Ok(());
        }
        Err(CopyError::Stopped("this registry is a restored copy; to go on here, apply the replication again".into()))
    }

    /// Goes through all that the source lists, and all misses. For a command, it also searches for the untagged images that clusters use.
    pub async fn all(&self) -> CopyResult {
        let ActiveReplication { replication, network, .. } = &*self.active;
        let listed = source::list_repositories(replication, network, self.active.index(), self.is_thorough).await;
        let mut listed = listed.map_err(|why| CopyError::Stopped(why.into()))?;
        Box::pin(self.add_untagged_repositories(&mut listed)).await;

        let mut used = if self.is_requested { self.used_digests().await? } else { BTreeSet::new() };
        if used.len() * listed.len() > MAX_SEARCHES {
            self.tally.unseen(
                "untagged images in use",
                &"there are too many to search all repositories; split the replication",
            );
            used.clear();
        }
        let mut misses = self.misses().await?;
        misses.retain(|miss| miss.has_failed || !self.skips_new_misses);
        let mut names = by_repository(&misses);
        for name in &listed {
            names.entry(replication.target_name(name)).or_default();
        }
        self.repositories(names, Some(&used)).await?;
        self.report_polled(&listed.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        if self.is_dry { Ok(()) } else { self.settle(misses).await }
    }

    /// Copies only what clients have just got from the source.
    pub async fn new_misses(&self) -> CopyResult {
        let mut misses = self.misses().await?;
        misses.retain(|miss| !miss.has_failed);
        self.repositories(by_repository(&misses), None).await?;
        self.settle(misses).await
    }

    pub async fn misses(&self) -> CopyResult<Vec<Miss>> {
        let mut all = Vec::new();
        loop {
            let page = self
                .active
                .index()
                .query(ListMisses { name: self.active.name.clone(), last: all.last().cloned() })
                .await?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    /// Each name has its misses. Without `used`, nothing else is copied.
    async fn repositories(
        &self,
        names: BTreeMap<String, Vec<Reference>>,
        used: Option<&BTreeSet<Digest>>,
    ) -> CopyResult {
        for_each(names.into_iter().collect(), CONCURRENT_REPOSITORIES, |(name, misses): (String, Vec<Reference>)| {
            Box::pin(async move {
                let result = match name.parse().map(|name| (self.active.repository(&name), self.active.cedes(&name))) {
                    Ok((Some(repository), _)) => {
                        RepositoryPass::run(self, self.target(&repository), misses, used).await
                    }
                    Ok((None, true)) => Err(CopyError::Unusable(CEDED_REASON.into())),
                    Ok((None, false)) => Ok(()),
                    Err(error) => Err(CopyError::Unusable(format!("{error}"))),
                };
                self.record(Reach::Repository, &name, result).await
            })
        })
        .await
    }

    pub const fn target<'t>(&self, repository: &'t ReplicatedRepository) -> IndexTarget<'t> {
        IndexTarget { repository, is_dry: self.is_dry }
    }

    /// Whether an item must not be copied: the copy would lose its restriction or its guard, or its place is taken or reserved. Reports its repository.
    pub fn withholds(&self, InventoryItem { repository, restricted, deleted, .. }: &InventoryItem) -> bool {
        let reason = match restricted {
            true => RESTRICTED_REASON,
            false if self.active.cedes(repository) => CEDED_REASON,
            false if repository.as_str().ends_with(PRELOAD_SUFFIX) => RESERVED_REASON,
            false if !deleted && self.active.definitions.holds_back(repository) => HELD_BACK_REASON,
            false => return false,
        };

        // So `diff` and `finish` fail, but the lag of all other repositories stays true.
        if self.is_dry {
            self.tally.missing(repository.as_str(), &reason);
        } else {
            self.tally.conflict(repository.as_str(), reason);
        }
        true
    }

    /// A failed request stops everything only if the other registry is down, or refuses the login at `/v2/`.
    pub async fn classify(&self, error: CopyError) -> CopyError {
        match error {
            CopyError::Failed(why) | CopyError::Rejected(why)
                if Box::pin(self.active.remote.check_login()).await.is_err() =>
            {
                CopyError::Stopped(why)
            }
            error => error,
        }
    }

    /// Counts an item as missing if its failure reaches no further than `reach`.
    pub async fn record(&self, reach: Reach, item: &str, result: CopyResult) -> CopyResult {
        let Err(error) = result else { return Ok(()) };
        self.tally.contain(reach, item, Err(self.classify(error).await))
    }

    /// Reports what an image was copied without, unless the other registry has gone down meanwhile.
    pub async fn add_gaps(&self, name: &RepositoryName, image: &CopiedImage) -> CopyResult {
        if let Some((_, error)) = image.broken.iter().chain(&image.unlisted).next()
            && let stopped @ CopyError::Stopped(_) = self.classify(error.clone()).await
        {
            return Err(stopped);
        }
        self.tally.add_gaps(name, image);
        Ok(())
    }

    /// Counts as unseen something that could not be compared.
    pub async fn record_unseen(&self, name: &str, error: CopyError) -> CopyResult {
        match self.classify(error).await {
            error if error.reach() == Reach::OtherSide => return Err(error),
            error => self.tally.unseen(name, &error),
        }
        Ok(())
    }

    /// No list has an untagged image, so its miss stays until it is here or the source has lost it. If the pass has left
    /// anything missing, that may be its signature.
    pub async fn settle(&self, misses: Vec<Miss>) -> CopyResult {
        for_each(misses, MAX_TRANSFERS, |miss: Miss| {
            Box::pin(async move {
                let has_failed = match (self.active.repository(&miss.repository), &miss.reference) {
                    (Some(repository), Reference::Digest(_)) => {
                        let is_absent =
                            self.target(&repository).state(miss.reference.clone()).await? == CopyState::Absent;
                        (is_absent || self.tally.counts().missing > 0)
                            && !matches!(repository.source_digest(&miss.reference).await, Err(CopyError::Lost(_)))
                    }
                    _ => false,
                };

                let miss = Miss { has_failed, ..miss };
                Ok(self.active.submit(ReplicationCommand::SettleMiss { holder: self.holder.clone(), miss }).await?)
            })
        })
        .await
    }

    async fn used_digests(&self) -> CopyResult<BTreeSet<Digest>> {
        let index = self.active.index();
        let mut digests = BTreeSet::new();
        for listed in index.query(ListClusters).await? {
            let mut last = None;
            loop {
                let page = index.query(ListUsedImages { cluster: listed.cluster.clone(), last, limit: 1000 }).await?;
                digests.extend(
                    page.items.iter().filter_map(|used| {
                        if let UsedImage::Digest(digest) = used.image { Some(digest) } else { None }
                    }),
                );

                last = page.items.last().filter(|_| page.more).map(|used| used.image.clone());
                if last.is_none() {
                    break;
                }
            }
        }

        Ok(digests)
    }
}

fn by_repository(misses: &[Miss]) -> BTreeMap<String, Vec<Reference>> {
    let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for miss in misses {
        names.entry(miss.repository.to_string()).or_default().push(miss.reference.clone());
    }
    names
}
