//! The upstreams of one mirror: tries them in order, leaves a failing one alone, and knows their pull limits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;

use super::MirrorError;
use super::breaker::Breaker;
use super::metrics::MirrorCounters;
use super::pull_limit::{KnownLimit, MAX_RETRY_AFTER};
use roadstead_config::telemetry::LogDedup;
use roadstead_index::Index;
use roadstead_memory_cache::Cache;
use roadstead_protocol::command::Command;
use roadstead_protocol::mirror::{DefinedMirror, MirrorCommand, MirrorSource, PullLimit};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_upstream::headers::RateLimit;
use roadstead_upstream::transport::Network;
use roadstead_upstream::{Identity, Upstream, UpstreamError};

/// How many blobs with wrong bytes are remembered for an upstream.
const MAX_WRONG_BLOBS: usize = 64;
/// How long no manifest of a repository is requested if the retries after a 429 have failed, unless `Retry-After` says otherwise.
const REPOSITORY_PAUSE: Duration = Duration::from_secs(2);
const MAX_REMEMBERED_REPOSITORIES: u64 = 10_000;
/// How long a repository counts as public after the upstream has shown it anonymously.
const SHOWN_TIME: Duration = Duration::from_mins(5);

#[derive(Debug)]
pub struct Sources(Vec<Source>);

#[derive(Debug)]
pub struct Source {
    pub upstream: Upstream,
    /// Whether anonymous callers get what the account sees.
    pub is_public: bool,
    pub url: String,
    state: Mutex<SourceState>,
    /// Until when each repository is left alone.
    pauses: Cache<String, Instant>,
    /// The repositories that it has lately shown anonymously.
    shown: Cache<String, ()>,
    index: Index,
    counters: MirrorCounters,
    log: LogDedup,
}

#[derive(Debug, Default)]
struct SourceState {
    breaker: Breaker,
    /// What requests get while the breaker is open.
    last_failure: Option<MirrorError>,
    limit: KnownLimit,
    wrong_blobs: VecDeque<Digest>,
}

fn no_upstream() -> MirrorError {
    MirrorError::Unavailable("the mirror has no valid upstream".into())
}

impl Sources {
    pub fn new(defined: &DefinedMirror, network: &Arc<Network>, counters: &MirrorCounters, index: &Index) -> Self {
        let source = |source: &MirrorSource| {
            let observing = counters.clone();
            let upstream =
                Upstream::new(source, Arc::clone(network), Box::new(move |status| observing.count_response(status)));
            let upstream =
                upstream.inspect_err(|error| tracing::error!(url = source.url, %error, "could not use an upstream"));

            Some(Source {
                upstream: upstream.ok()?,
                is_public: source.is_public,
                url: source.url.clone(),
                state: Mutex::default(),
                pauses: Cache::builder()
                    .max_capacity(MAX_REMEMBERED_REPOSITORIES)
                    .time_to_live(MAX_RETRY_AFTER)
                    .build(),
                shown: Cache::builder().max_capacity(MAX_REMEMBERED_REPOSITORIES).time_to_live(SHOWN_TIME).build(),
                index: index.clone(),
                counters: counters.clone(),
                log: LogDedup::new(),
            })
        };

        Self(defined.mirror.from.iter().filter_map(source).collect())
    }

    pub fn adopt_limits(&self, limits: &BTreeMap<String, PullLimit>) {
        for source in &self.0 {
            source.state().limit.adopt(limits.get(&source.url).copied());
        }
    }

    /// Whether all upstreams have failed repeatedly, so that it is not worth waiting for one.
    pub fn are_failing(&self) -> bool {
        self.0.iter().all(|source| source.state().breaker.is_open())
    }

    /// The upstream that a download would try first.
    pub fn first_working(&self) -> Option<&Source> {
        self.0.iter().find(|source| !source.state().breaker.is_open())
    }

    pub fn count_received(&self, url: &str, bytes: usize) {
        self.0.iter().filter(|source| source.url == url).for_each(|source| source.upstream.link.count(bytes));
    }

    pub fn is_last(&self, source: &Source) -> bool {
        self.0.last().is_some_and(|last| std::ptr::eq(last, source))
    }

    /// Whether requests that no client waits for would compete with those of clients.
    pub fn are_busy(&self) -> bool {
        self.0.iter().any(|source| source.upstream.is_busy())
    }

    pub fn are_limits_low(&self) -> bool {
        self.0.iter().all(Source::is_limit_low)
    }

    pub async fn have_account(&self, repository: &str) -> bool {
        futures::future::join_all(self.0.iter().map(|source| source.upstream.has_account(repository)))
            .await
            .contains(&true)
    }

    /// Succeeds if anonymous callers get a manifest from each upstream that may have caused the restriction of its repository.
    pub async fn check_public(&self, repository: &str, digest: Digest) -> Result<(), MirrorError> {
        let have_account = self.have_account(repository).await;
        let reference = Reference::Digest(digest);
        let mut result = Err(no_upstream());
        for source in &self.0 {
            if !have_account || source.upstream.has_account(repository).await {
                source.admit()?;
                let head = source.upstream.head_manifest(repository, &reference, source.identity(true)).await;
                source.record(repository, head.map_err(Into::into))?;
                result = Ok(());
            }
        }
        result
    }

    /// Remembers that the upstream with this URL has sent wrong bytes for a blob. Others are then tried first.
    pub fn record_wrong_blob(&self, url: &str, digest: Digest) {
        for source in self.0.iter().filter(|source| source.url == url) {
            source.upstream.link.distrust(digest);
            let mut state = source.state();
            state.wrong_blobs.push_front(digest);
            state.wrong_blobs.truncate(MAX_WRONG_BLOBS);
        }
    }

    /// Tries the upstreams until one succeeds. Otherwise returns the error of the last one: only that can say that something does not exist,
    /// because an accelerator before it need not have everything. That is certain only if none has failed.
    pub async fn first<'s, T>(
        &'s self,
        repository: &str,
        blob: Option<&Digest>,
        attempt: impl Fn(&'s Source) -> BoxFuture<'s, Result<T, MirrorError>>,
    ) -> Result<T, MirrorError> {
        let mut sources: Vec<&Source> = self.0.iter().collect();
        sources.sort_by_cached_key(|source| blob.is_some_and(|blob| source.state().wrong_blobs.contains(blob)));

        let mut result = Err(no_upstream());
        let mut may_exist = false;
        for source in sources {
            result = match source.admit() {
                Ok(()) => source.record(repository, attempt(source).await),
                Err(error) => Err(error),
            };
            match &mut result {
                Ok(_) => break,
                Err(MirrorError::Upstream(UpstreamError::NotFound { is_certain })) => *is_certain &= !may_exist,
                Err(_) => may_exist = true,
            }
        }

        result
    }
}

impl Source {
    fn state(&self) -> MutexGuard<'_, SourceState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// As whom to request something that anonymous callers will or will not get.
    pub const fn identity(&self, is_for_anonymous: bool) -> Identity {
        if is_for_anonymous && !self.is_public { Identity::Anonymous } else { Identity::Account }
    }

    /// Remembers what the upstream has answered to an anonymous request for a repository.
    pub fn record_shown<T>(&self, repository: &str, answer: &Result<T, UpstreamError>) {
        match answer {
            Ok(_) => self.shown.insert(repository.to_owned(), ()),
            Err(UpstreamError::Denied(_)) => self.shown.remove(repository).unwrap_or_default(),
            Err(_) => {}
        }
    }

    /// Whether the upstream shows a repository to everyone.
    pub async fn is_shown(&self, repository: &str) -> bool {
        if !self.shown.contains_key(repository) {
            self.record_shown(repository, &Box::pin(self.upstream.check_manifests_open(repository)).await);
        }
        self.shown.contains_key(repository)
    }

    fn admit(&self) -> Result<(), MirrorError> {
        let mut state = self.state();
        if state.breaker.admit(Instant::now()) { Ok(()) } else { state.last_failure.clone().map_or(Ok(()), Err) }
    }

    fn record<T>(&self, repository: &str, result: Result<T, MirrorError>) -> Result<T, MirrorError> {
        let error = result.as_ref().err();
        // Callers of other repositories get it, who may not read what the upstream has said about this one.
        let failure = match error {
            Some(MirrorError::Upstream(UpstreamError::Unavailable(text, _))) => Some(UpstreamError::unavailable(text)),
            _ => None,
        };

        let mut state = self.state();
        state.breaker.record(failure.is_some(), Instant::now());
        state.last_failure = failure.map(Into::into);
        drop(state);

        match error {
            Some(MirrorError::Upstream(error)) => self.warn(repository, error),
            Some(MirrorError::NeedsLogin(reason)) => self.warn(repository, &UpstreamError::Denied(reason.clone())),
            _ => {}
        }
        result
    }

    /// Logs a failure that an administrator should know about.
    pub fn warn(&self, repository: &str, error: &UpstreamError) {
        let mirror = &self.counters.name;
        let upstream = &self.url;
        let text = error.to_string();
        let is_due = match error {
            UpstreamError::NotFound { .. } => return,
            UpstreamError::Denied(reason) if !reason.is_specific() => false,
            // For each repository, because clients that send HEAD never see the reason.
            UpstreamError::Denied(_) | UpstreamError::Rejected(_) => self.log.is_due(&format!("{repository} {text}")),
            _ => self.log.is_due(&text),
        };

        if is_due {
            tracing::warn!(mirror, upstream, repository, error = text, "could not use an upstream");
        }
    }

    /// Refuses a request for a manifest while the last 429 is in force.
    pub fn check_limit(&self, repository: &str) -> Result<(), UpstreamError> {
        let is_used_up = self.state().limit.is_exceeded(self.index.time());
        if is_used_up || self.pauses.get(repository).is_some_and(|end| end > Instant::now()) {
            return Err(UpstreamError::Limited { retry_after: None, is_used_up });
        }
        Ok(())
    }

    pub fn is_limit_low(&self) -> bool {
        self.state().limit.is_low(self.index.time())
    }

    /// Records what a response says about the pull limit, and tells the other processes if it is news.
    pub async fn observe_limit(&self, repository: &str, seen: Result<Option<RateLimit>, &UpstreamError>) {
        let now = self.index.time();
        let (remaining, news) = match seen {
            Ok(Some(seen)) => (seen.remaining, self.state().limit.observe(seen, now)),
            Err(UpstreamError::Limited { retry_after, is_used_up: true }) => {
                (0, self.state().limit.observe_refusal(*retry_after, now))
            }
            Err(UpstreamError::Limited { retry_after, is_used_up: false }) => {
                let pause = retry_after.unwrap_or(REPOSITORY_PAUSE).min(MAX_RETRY_AFTER);
                return self.pauses.insert(repository.to_owned(), Instant::now() + pause);
            }
            Ok(None) | Err(_) => return,
        };
        self.counters.set_remaining(&self.url, remaining);

        let Some(limit) = news else { return };
        let command = MirrorCommand::SetLimit { mirror: self.counters.name.clone(), url: self.url.clone(), limit };
        if let Err(error) = self.index.submit(None, Command::Mirror(Box::new(command))).await {
            tracing::debug!(%error, "could not share the pull limit of an upstream");
        }
    }
}
