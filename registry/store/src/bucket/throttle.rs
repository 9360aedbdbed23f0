//! Waits while the store throttles requests. Every call to the store goes through [`Throttle::call`].
//!
//! A throttled call is repeated for as long as a silent store is waited for. Meanwhile the process sends fewer requests at once, and shares
//! take turns. Otherwise new calls would take each place that becomes free, and those that pause would never get one.

mod limit;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use limit::{GROWTH_INTERVAL, Limit};
use roadstead_config::telemetry::LogDedup;
use roadstead_fair::{FairSemaphore, Share};

/// The bounds of the pause before a call is repeated. `Retry-After` is ignored: MinIO always asks for a minute.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The error of a call, as far as the throttle needs to know it.
pub trait CallFailure {
    /// Whether the response asks for fewer requests.
    fn is_throttling(&self) -> bool;

    /// Whether the connection failed, other than by a timeout.
    fn is_disconnection(&self) -> bool;
}

#[derive(Debug)]
pub struct Throttle {
    /// For how long a throttled call is repeated.
    pub patience: Duration,
    limit: Mutex<Limit>,
    /// The requests that wait for a place.
    queue: FairSemaphore,
    place_freed: Notify,
    log: LogDedup,
}

/// A running request. It counts against the limit until this is dropped.
#[derive(Debug)]
pub struct Place(Arc<Throttle>);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.limit().end();
        self.0.place_freed.notify_one();
    }
}

impl Throttle {
    pub fn new(patience: Duration) -> Arc<Self> {
        Arc::new(Self {
            patience,
            limit: Mutex::default(),
            queue: FairSemaphore::new(1),
            place_freed: Notify::new(),
            log: LogDedup::new(),
        })
    }

    /// Whether the store has throttled a request in the last seconds.
    pub fn is_active(&self) -> bool {
        self.limit().is_active(Instant::now())
    }

    /// Sends a request, and again while the store throttles it.
    pub async fn call<T, E: CallFailure, F>(self: &Arc<Self>, send: impl Fn() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        self.call_with_body(send).await.0
    }

    /// Like [`Self::call`], for a response whose body is still to be received. The caller keeps the place until then.
    pub async fn call_with_body<T, E: CallFailure, F>(self: &Arc<Self>, send: impl Fn() -> F) -> (Result<T, E>, Place)
    where
        F: Future<Output = Result<T, E>>,
    {
        let mut throttled_since = None;
        let mut pause = FIRST_PAUSE;

        loop {
            let place = self.place().await;
            let result = send().await;
            let is_repeated = match &result {
                Err(error) if error.is_throttling() => {
                    self.record_throttling();
                    true
                }
                // A store that refuses an upload may close the connection before its response is read.
                Err(error) if error.is_disconnection() => throttled_since.is_some() || self.is_active(),
                Ok(_) | Err(_) => false,
            };
            if !is_repeated || throttled_since.get_or_insert_with(Instant::now).elapsed() >= self.patience {
                return (result, place);
            }

            drop((result, place));
            tokio::time::sleep(with_jitter(pause)).await;
            pause = MAX_PAUSE.min(pause * 2);
        }
    }

    async fn place(self: &Arc<Self>) -> Place {
        let _turn = if self.is_active() { Some(self.queue.acquire(Share::current(), 1).await) } else { None };
        while !self.try_begin() {
            // The limit also grows with time.
            let _ = tokio::time::timeout(GROWTH_INTERVAL, self.place_freed.notified()).await;
        }
        Place(Arc::clone(self))
    }

    fn try_begin(&self) -> bool {
        self.limit().try_begin(Instant::now())
    }

    fn record_throttling(&self) {
        self.limit().lower(Instant::now());
        if self.log.is_due("throttled") {
            tracing::warn!("the object storage throttles requests, which slows pushes and pulls; raise its limits");
        }
    }

    fn limit(&self) -> MutexGuard<'_, Limit> {
        self.limit.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Between half of a pause and all of it, so that calls which were throttled together do not return together.
fn with_jitter(pause: Duration) -> Duration {
    let [share] = roadstead_types::random::bytes().unwrap_or([u8::MAX]);
    pause / 2 + pause * u32::from(share) / 512
}

#[cfg(test)]
mod tests;
