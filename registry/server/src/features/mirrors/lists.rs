//! The tags and referrers that an upstream lists. They are cached in this process for as long as tags are fresh.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::single_flight::SingleFlight;
use super::{MirrorError, MirroredRepository};
use roadstead_memory_cache::Cache;
use roadstead_protocol::query::Referrer;
use roadstead_types::digest::Digest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::{Identity, Upstream, UpstreamError};

/// The most memory for each kind of list. The longest list must fit, or each of its pages would download it again.
const LIST_CACHE_BYTES: u64 = 64 << 20;
/// How long a list is used for the pages after the first one, even if tags are fresh for less.
const PAGING_TIME: Duration = Duration::from_mins(2);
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

/// Requests a list from one upstream. `S` is what the list is about within its repository.
type ListFn<S, T> = for<'u> fn(&'u Upstream, &'u str, &'u S, Identity) -> BoxFuture<'u, Result<Vec<T>, UpstreamError>>;
const TAGS: ListFn<(), Tag> = |upstream, path, (), identity| upstream.list_tags(path, identity).boxed();
const REFERRERS: ListFn<Digest, Referrer> =
    |upstream, path, subject, identity| upstream.list_referrers(path, subject, identity).boxed();

/// A repository, a subject, and whether the caller is anonymous.
type ListKey<S> = (RepositoryName, S, bool);

#[derive(Debug)]
struct ListCache<S: Eq + Hash + Send + Sync + 'static, T: Send + Sync + 'static> {
    list: ListFn<S, T>,
    lists: Cache<ListKey<S>, (Instant, Arc<[T]>)>,
    fetches: SingleFlight<ListKey<S>, Arc<[T]>>,
}

#[derive(Debug)]
pub(super) struct UpstreamLists {
    tags: ListCache<(), Tag>,
    referrers: ListCache<Digest, Referrer>,
}

/// What the caller of a list can accept.
#[derive(Clone, Copy, Debug)]
struct ListRequest {
    /// It asks for a page after the first one.
    is_continued: bool,
    /// It has an answer without the upstream.
    has_fallback: bool,
    /// How long it waits for the upstream then, or if there is an older list.
    timeout: Duration,
}

impl UpstreamLists {
    pub fn new(timeout: Duration) -> Self {
        let annotations = |referrer: &Referrer| -> usize {
            referrer.annotations.iter().map(|(key, value)| 64 + key.len() + value.len()).sum()
        };
        Self {
            tags: ListCache::new(TAGS, timeout, |tag: &Tag| 32 + tag.as_str().len()),
            referrers: ListCache::new(REFERRERS, timeout, move |referrer| 400 + annotations(referrer)),
        }
    }
}

impl<S: Copy + Eq + Hash + Send + Sync + 'static, T: Clone + Send + Sync + 'static> ListCache<S, T> {
    fn new(list: ListFn<S, T>, timeout: Duration, bytes: impl Fn(&T) -> usize + Send + Sync + 'static) -> Self {
        let weigh = move |(_, items): &(Instant, Arc<[T]>)| 512 + items.iter().map(&bytes).sum::<usize>();
        let lists =
            Cache::builder().max_capacity(roadstead_config::memory::budget(LIST_CACHE_BYTES)).weigher(weigh).lru();
        Self { list, lists: lists.build(), fetches: SingleFlight::new(timeout) }
    }

    async fn get(&self, repository: &MirroredRepository, subject: S, request: ListRequest) -> UpstreamList<T> {
        let key = (repository.name.clone(), subject, repository.is_anonymous());
        let fresh = repository.mirror.defined.mirror.fresh.map_or(MAX_LIST_AGE, Duration::from_millis);
        let fresh = if request.is_continued { fresh.max(PAGING_TIME) } else { fresh };

        let cached = self.lists.get(&key);
        let timeout = (request.has_fallback || cached.is_some()).then_some(request.timeout);
        if let Some((_, items)) = cached.clone().filter(|(at, _)| at.elapsed() < fresh) {
            return UpstreamList { items: Some(items), error: None };
        }

        let repository = repository.clone();
        let list = self.list;
        let lists = self.lists.clone();
        let stored_key = key.clone();
        let fetch = async move {
            let began = Instant::now();
            let items: Arc<[T]> = repository.request_list(list, &subject).await?.into();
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
    /// Asks the upstreams for a list. Only the last one can say that it is empty. A wrong password must not hide the lists of public repositories.
    async fn request_list<S: Sync, T: Send>(&self, list: ListFn<S, T>, subject: &S) -> Result<Vec<T>, MirrorError> {
        let path = self.path();
        let listed = self.mirror.sources.first(path, None, |source| {
            async move {
                let items = match list(&source.upstream, path, subject, source.identity(self.is_anonymous())).await {
                    Err(error @ UpstreamError::Login(_)) => {
                        list(&source.upstream, path, subject, Identity::Anonymous).await.map_err(|_| error)?
                    }
                    listed => listed?,
                };
                if items.is_empty() && !self.mirror.sources.is_last(source) {
                    return Err(UpstreamError::NotFound { is_certain: false }.into());
                }
                Ok(items)
            }
            .boxed()
        });
        listed.await
    }

    /// `is_cached` tells that the caller has an answer without the upstream, and `is_continued` that it wants a page after the first.
    pub async fn upstream_tags(&self, is_cached: bool, is_continued: bool) -> UpstreamList<Tag> {
        let timeout = self.check_timeout() * TAG_LIST_TIMEOUT_FACTOR;
        let request = ListRequest { is_continued, has_fallback: is_cached, timeout };
        self.mirrors.lists.tags.get(self, (), request).await
    }

    /// Tells an anonymous caller that the account of the registry may see what the upstream has denied.
    pub async fn explain_denial(&self, error: &MirrorError) -> MirrorError {
        match error {
            MirrorError::Upstream(UpstreamError::Denied(reason))
                if self.is_anonymous() && self.mirror.sources.have_account(self.path()).await =>
            {
                MirrorError::NeedsLogin(reason.clone())
            }
            error => error.clone(),
        }
    }

    /// The referrers that the upstream has now. They are not remembered, so that a signature that comes a moment later is found.
    pub(super) async fn current_referrers(&self, subject: Digest) -> Result<Vec<Referrer>, MirrorError> {
        self.request_list(REFERRERS, &subject).await
    }

    /// The items are `None` only if nothing is known. Clients ask for referrers during a pull, so in all other cases this waits no longer
    /// than the check of a tag.
    pub async fn upstream_referrers(&self, subject: Digest, is_continued: bool) -> UpstreamList<Referrer> {
        let has_fallback = self.has_attachments(subject).await;
        let request = ListRequest { is_continued, has_fallback, timeout: self.check_timeout() };
        let mut list = self.mirrors.lists.referrers.get(self, subject, request).await;

        let is_hidden = matches!(
            list.error,
            Some(MirrorError::Upstream(UpstreamError::NotFound { .. } | UpstreamError::Denied(_)))
        );
        // The same answer as for a repository that does not exist.
        if is_hidden && matches!(self.cached(Reference::Digest(subject)).await, Ok(None)) {
            return UpstreamList { items: Some(Arc::from([])), error: None };
        }

        if has_fallback {
            list.items.get_or_insert_with(|| Arc::from([]));
        }
        list
    }
}
