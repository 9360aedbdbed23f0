//! [`Client`]: what a process knows about one account, or about the anonymous callers at one address.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::StatusCode;
use http::header::RETRY_AFTER;
use tokio::time::Instant;

use super::rules::Rules;
use roadstead_core::api_error::{ApiError, Code};
use roadstead_fair::Share;
use roadstead_fair::rate::{Rate, Ticket};
use roadstead_types::message;

/// The requests that a limited client may make at once, if its rate is lower. A pull or a push of an image needs about as many, and Docker
/// does not retry after 429 (`retryOnError` in moby's `distribution/errors.go`).
const MIN_REQUEST_BURST: u64 = 50;

/// What a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Requests,
    Bytes,
}

#[derive(Debug)]
pub struct Client {
    /// Identifies it in all processes.
    pub(super) key: Share,
    /// Its name in the index, if it has a record there.
    pub(super) account: Option<String>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// `None` means anonymous.
    pub subject: Option<String>,
    /// The repository administrator whose share it uses. That one's limits apply in addition to its own.
    pub delegator: Option<Arc<Client>>,
    /// How often the account was found to be disabled.
    pub disablings: u64,
    /// The rounds of the worker since the last request, and since the index was asked about the account.
    pub idle_rounds: u32,
    pub unchecked_rounds: Option<u32>,
    /// By their [`Unit`].
    rates: [Option<Rate>; 2],
}

/// Bytes that a transfer has asked for. They may flow once each limit allows them.
#[derive(Debug, Default)]
pub struct ByteTickets(Vec<(Arc<Client>, Ticket)>);

/// What a request may do.
#[derive(Clone, Debug)]
pub struct Admission {
    pub share: Share,
    /// Whether its bytes are limited at this moment.
    pub is_slowed: bool,
    /// Whether it belongs to a flood that others suffer from, and so has waited for a turn.
    pub takes_turns: bool,
    client: Arc<Client>,
    /// [`State::disablings`] at the beginning of the request.
    disablings: u64,
}

impl State {
    pub fn rate(&mut self, unit: Unit) -> Option<&mut Rate> {
        self.rates[unit as usize].as_mut()
    }

    /// Adopts the limits of its subject.
    pub fn apply(&mut self, rules: &Rules) {
        let allowance = rules.allowance(self.subject.as_deref());
        let now = Instant::now();

        let limits = [(allowance.requests, MIN_REQUEST_BURST), (allowance.bytes, 0)];
        for (rate, (limit, min_burst)) in self.rates.iter_mut().zip(limits) {
            match (rate.as_mut(), limit) {
                (Some(rate), Some(limit)) => rate.set_limit(limit, limit.max(min_burst), now),
                (_, limit) => *rate = limit.map(|limit| Rate::new(limit, limit.max(min_burst), now)),
            }
        }
    }

    /// Counts a request against its own limit.
    fn take_request(&mut self, is_counted: bool) -> Result<(), ApiError> {
        self.idle_rounds = 0;
        let Some(rate) = self.rate(Unit::Requests).filter(|_| is_counted) else { return Ok(()) };
        let Err(wait) = rate.try_take(Instant::now()) else { return Ok(()) };

        let limit = rate.per_second();
        let subject = self.subject.as_deref().unwrap_or("anonymous");
        let text = message!(
            "too many requests: {subject} is limited to {limit} a second; slow down, or ask a registry administrator to raise the limit",
            "請求過多：{subject} 每秒最多 {limit} 個；請放慢速度，或請管理員提高上限"
        );
        let seconds = wait.as_secs().saturating_add(1);
        Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, Code::TooManyRequests, text).header(RETRY_AFTER, seconds))
    }
}

impl Client {
    pub(super) fn new(key: Share, account: Option<String>, subject: Option<String>, rules: &Rules) -> Self {
        let mut state = State { subject, ..State::default() };
        state.apply(rules);
        Self { key, account, state: Mutex::new(state) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The share in which its requests run.
    pub fn share(&self) -> Share {
        self.state().delegator.as_ref().map_or(self.key, |delegator| delegator.key)
    }

    /// About how many requests and transfers of the client run or wait, since each has a reference.
    pub fn running_requests(self: &Arc<Self>) -> u64 {
        Arc::strong_count(self) as u64 - 1
    }

    /// Admits a request. One that `is_counted` counts against the limits of the client and of its delegator, and may get 429.
    pub fn admit(self: Arc<Self>, is_counted: bool) -> Result<Admission, ApiError> {
        let mut state = self.state();
        state.take_request(is_counted)?;
        let disablings = state.disablings;
        let delegator = state.delegator.clone();
        let mut is_slowed = state.rate(Unit::Bytes).is_some();
        drop(state);

        if let Some(delegator) = &delegator {
            let mut state = delegator.state();
            state.take_request(is_counted)?;
            is_slowed |= state.rate(Unit::Bytes).is_some();
        }

        let share = delegator.map_or(self.key, |delegator| delegator.key);
        Ok(Admission { share, is_slowed, takes_turns: false, client: self, disablings })
    }

    fn with_delegator(self: &Arc<Self>) -> impl Iterator<Item = Arc<Self>> + use<> {
        std::iter::once(Arc::clone(self)).chain(self.state().delegator.clone())
    }
}

impl Admission {
    /// Whether the account was disabled or deleted after the request began.
    pub fn is_revoked(&self) -> bool {
        self.client.state().disablings != self.disablings
    }

    /// The lowest limit of its bytes per second, now.
    pub fn bytes_per_second(&self) -> Option<u64> {
        let limit = |client: Arc<Client>| client.state().rate(Unit::Bytes).map(|rate| rate.per_second());
        self.client.with_delegator().filter_map(limit).min()
    }

    /// Counts bytes against each limit.
    pub fn take_bytes(&self, bytes: u64) -> ByteTickets {
        let take = |client: Arc<Client>| {
            let ticket = client.state().rate(Unit::Bytes)?.take(bytes, Instant::now());
            Some((client, ticket))
        };
        ByteTickets(self.client.with_delegator().filter_map(take).collect())
    }
}

impl ByteTickets {
    /// How long the bytes must still wait, at the present limits.
    pub fn wait(&self) -> Option<Duration> {
        let wait =
            |(client, ticket): &(Arc<Client>, Ticket)| client.state().rate(Unit::Bytes)?.wait(*ticket, Instant::now());
        self.0.iter().filter_map(wait).max()
    }
}
