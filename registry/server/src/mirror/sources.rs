//! The upstreams of one mirror: tries them in order, leaves a failing one alone, and knows their pull limits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::future::BoxFuture;
use tokio::time::Instant;

use super::MirrorError;
use super::breaker::Breaker;
use super::metrics::MirrorCounters;
use super::pull_limit::KnownLimit;
use crate::upstream::api::RateLimit;
use crate::upstream::transport::Network;
use crate::upstream::{Identity, Upstream, UpstreamError};
use roadstead_config::telemetry::LogDedup;
use roadstead_index::Index;
use roadstead_protocol::command::Command;
use roadstead_protocol::mirror::{DefinedMirror, MirrorCommand, MirrorSource, PullLimit};
use roadstead_types::digest::Digest;

/// How many blobs with wrong bytes are remembered for an upstream.
const MAX_WRONG_BLOBS: usize = 64;

#[derive(Debug)]
pub struct Sources(Vec<Source>);

#[derive(Debug)]
pub struct Source {
    pub upstream: Upstream,
    /// Whether anonymous callers get what the account sees.
    pub is_public: bool,
    mirror: String,
    url: String,
    state: Mutex<SourceState>,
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
                mirror: defined.name.clone(),
                url: source.url.clone(),
                state: Mutex::default(),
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

    pub async fn have_account(&self) -> bool {
        futures::future::join_all(self.0.iter().map(|source| source.upstream.has_account())).await.contains(&true)
    }

    /// Remembers that the upstream with this URL has sent wrong bytes for a blob. Others are then tried first.
    pub fn record_wrong_blob(&self, url: &str, digest: Digest) {
        for source in self.0.iter().filter(|source| source.url == url) {
            let mut state = source.state();
            state.wrong_blobs.push_front(digest);
            state.wrong_blobs.truncate(MAX_WRONG_BLOBS);
        }
    }

    /// Tries the upstreams until one succeeds. Otherwise returns the error of the last one: only that can say that something does not exist,
    /// because an accelerator before it need not have everything.
    pub async fn first<'s, T>(
        &'s self,
        blob: Option<&Digest>,
        attempt: impl Fn(&'s Source) -> BoxFuture<'s, Result<T, MirrorError>>,
    ) -> Result<T, MirrorError> {
        let mut sources: Vec<&Source> = self.0.iter().collect();
        sources.sort_by_cached_key(|source| blob.is_some_and(|blob| source.state().wrong_blobs.contains(blob)));
        let mut result = Err(MirrorError::Unavailable("the mirror has no valid upstream".into()));
        for source in sources {
            result = match source.admit() {
                Ok(()) => source.record(attempt(source).await),
                Err(error) => Err(error),
            };
            if result.is_ok() {
                break;
            }
        }
        result
    }
}

impl Source {
    fn state(&self) -> MutexGuard<'_, SourceState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// As whom to request something that anonymous callers will or will not get.
    pub const fn identity(&self, is_for_anonymous: bool) -> Identity {
        if is_for_anonymous && !self.is_public { Identity::Anonymous } else { Identity::Account }
    }

    fn admit(&self) -> Result<(), MirrorError> {
        let mut state = self.state();
        if state.breaker.admit(Instant::now()) { Ok(()) } else { state.last_failure.clone().map_or(Ok(()), Err) }
    }

    fn record<T>(&self, result: Result<T, MirrorError>) -> Result<T, MirrorError> {
        let error = result.as_ref().err();
        let has_failed = matches!(error, Some(MirrorError::Upstream(UpstreamError::Unavailable(_))));
        let mut state = self.state();
        state.breaker.record(has_failed, Instant::now());
        state.last_failure = error.filter(|_| has_failed).cloned();
        drop(state);
        if let Some(MirrorError::Upstream(error)) = error {
            self.warn(error);
        }
        result
    }

    /// Logs a failure that an administrator should know about.
    pub fn warn(&self, error: &UpstreamError) {
        let text = error.to_string();
        if !matches!(error, UpstreamError::NotFound | UpstreamError::Denied) && self.log.is_due(&text) {
            tracing::warn!(mirror = self.mirror, upstream = self.url, error = text, "could not use an upstream");
        }
    }

    /// Refuses a request for a manifest while the last 429 is in force.
    pub fn check_limit(&self) -> Result<(), UpstreamError> {
        let is_exceeded = self.state().limit.is_exceeded(self.index.time());
        if is_exceeded { Err(UpstreamError::Limited { retry_after: None }) } else { Ok(()) }
    }

    pub fn is_limit_low(&self) -> bool {
        self.state().limit.is_low(self.index.time())
    }

    /// Records what a response says about the pull limit, and tells the other processes if it is news.
    pub async fn observe_limit(&self, seen: Result<Option<RateLimit>, &UpstreamError>) {
        let now = self.index.time();
        let (remaining, news) = match seen {
            Ok(Some(seen)) => (seen.remaining, self.state().limit.observe(seen, now)),
            Err(UpstreamError::Limited { retry_after }) => (0, self.state().limit.observe_refusal(*retry_after, now)),
            Ok(None) | Err(_) => return,
        };
        self.counters.set_remaining(&self.url, remaining);
        let Some(limit) = news else { return };
        let command = MirrorCommand::SetLimit { mirror: self.mirror.clone(), url: self.url.clone(), limit };
        if let Err(error) = self.index.submit(None, Command::Mirror(Box::new(command))).await {
            tracing::debug!(%error, "could not share the pull limit of an upstream");
        }
    }
}
