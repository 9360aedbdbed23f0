//! The tags and referrers that an upstream lists. They are cached in this process for as long as tags are fresh.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use moka::sync::Cache;
use tokio::time::Instant;

use super::single_flight::SingleFlight;
use super::{MirrorError, MirroredRepository};
use crate::upstream::{Identity, Upstream, UpstreamError};
use roadstead_protocol::query::Referrer;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The memory for each kind of list.
const LIST_CACHE_BYTES: u64 = 16 << 20;
/// How long a list is used if tags are fresh forever. New tags must appear even then.
const MAX_LIST_AGE: Duration = Duration::from_hours(1);
/// How much longer than for a tag a caller waits for a list of tags, which may have many pages.
const TAG_LIST_TIMEOUT_FACTOR: u32 = 5;

/// A list as the upstream has sent it, and why it may be incomplete or out of date.
#[derive(Clone, Debug)]
pub struct UpstreamList<T> {
    /// Sorted. `None` if the upstream has never sent the list.
    pub items: Option<Arc<[T]>>,
    pub error: Option<MirrorError>,
}

#[derive(Debug)]
struct ListCache<K: Eq + Hash + Send + Sync + 'static, T: Send + Sync + 'static> {
    lists: Cache<K, (Instant, Arc<[T]>)>,
    fetches: SingleFlight<K, Arc<[T]>>,
}

/// The keys tell whether the caller is anonymous.
#[derive(Debug)]
pub(super) struct UpstreamLists {
    tags: ListCache<(RepositoryName, bool), Tag>,
    referrers: ListCache<(RepositoryName, Digest, bool), Referrer>,
}

impl Default for UpstreamLists {
    fn default() -> Self {
        let annotations = |referrer: &Referrer| -> usize {
            referrer.annotations.iter().map(|(key, value)| 64 + key.len() + value.len()).sum()
        };
        Self {
            tags: ListCache::new(|tag: &Tag| 32 + tag.as_str().len()),
            referrers: ListCache::new(move |referrer| 400 + annotations(referrer)),
        }
    }
}

impl<K: Clone + Eq + Hash + Send + Sync + 'static, T: Clone + Send + Sync + 'static> ListCache<K, T> {
    fn new(bytes: impl Fn(&T) -> usize + Send + Sync + 'static) -> Self {
        let weigh = move |_: &K, (_, items): &(Instant, Arc<[T]>)| {
            u32::try_from(512 + items.iter().map(&bytes).sum::<usize>()).unwrap_or(u32::MAX)
        };
        Self {
            lists: Cache::builder().max_capacity(LIST_CACHE_BYTES).weigher(weigh).build(),
            fetches: SingleFlight::default(),
        }
    }

    async fn get<F>(
        &self,
        key: K,
        repository: &MirroredRepository,
        timeout: Option<Duration>,
        list: F,
    ) -> UpstreamList<T>
    where
        F: for<'u> Fn(&'u Upstream, &'u str, Identity) -> BoxFuture<'u, Result<Vec<T>, UpstreamError>>,
        F: Send + Sync + 'static,
    {
        let fresh = repository.mirror.defined.mirror.fresh.map_or(MAX_LIST_AGE, Duration::from_millis);
        let cached = self.lists.get(&key);
        if let Some((_, items)) = cached.clone().filter(|(at, _)| at.elapsed() < fresh) {
            return UpstreamList { items: Some(items), error: None };
        }
        let (repository, lists, stored_key) = (repository.clone(), self.lists.clone(), key.clone());
        let fetch = async move {
            let (list, repository, began) = (&list, &repository, Instant::now());
            let listed = repository.mirror.sources.first(None, |source| {
                let (path, identity) = (repository.path(), source.identity(repository.is_anonymous()));
                async move {
                    match list(&source.upstream, path, identity).await {
                        Err(error @ UpstreamError::Login(_)) => {
                            Ok(list(&source.upstream, path, Identity::Anonymous).await.map_err(|_| error)?)
                        }
                        listed => Ok(listed?),
                    }
                }
                .boxed()
            });
            let items: Arc<[T]> = listed.await?.into();
            lists.insert(stored_key, (began, Arc::clone(&items)));
            Ok(items)
        };
        match self.fetches.join(key, fetch.boxed()).wait(timeout).await {
            Ok(items) => UpstreamList { items: Some(items), error: None },
            Err(error) => UpstreamList { items: cached.map(|(_, items)| items), error: Some(error) },
        }
    }
}

impl MirroredRepository {
    /// `is_cached` tells that the caller has an answer without the upstream.
    pub async fn upstream_tags(&self, is_cached: bool) -> UpstreamList<Tag> {
        let timeout = is_cached.then(|| self.check_timeout() * TAG_LIST_TIMEOUT_FACTOR);
        let key = (self.name.clone(), self.is_anonymous());
        let list = self.mirrors.lists.tags.get(key, self, timeout, |upstream, path, identity| {
            async move {
                let mut tags = upstream.list_tags(path, identity).await?;
                tags.sort();
                Ok(tags)
            }
            .boxed()
        });
        list.await
    }

    /// Tells an anonymous caller that the account of the registry may see what the upstream has denied.
    pub async fn explain_denial(&self, error: &MirrorError) -> MirrorError {
        let is_denied = self.is_anonymous() && *error == MirrorError::Upstream(UpstreamError::Denied);
        if is_denied && self.mirror.sources.have_account().await { MirrorError::NeedsLogin } else { error.clone() }
    }

    /// Clients ask for referrers during a pull, so this waits no longer than the check of a tag.
    pub async fn upstream_referrers(&self, subject: Digest) -> UpstreamList<Referrer> {
        let (key, timeout) = ((self.name.clone(), subject, self.is_anonymous()), Some(self.check_timeout()));
        let list = self.mirrors.lists.referrers.get(key, self, timeout, move |upstream, path, identity| {
            async move {
                let mut referrers = match upstream.list_referrers(path, &subject, identity).await {
                    Err(UpstreamError::NotFound | UpstreamError::Denied) => Vec::new(),
                    referrers => referrers?,
                };
                referrers.sort_by_key(|referrer| referrer.digest);
                Ok(referrers)
            }
            .boxed()
        });
        list.await
    }
}
