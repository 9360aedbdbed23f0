//! [`SingleFlight`]: concurrent callers with the same key share one task. The task continues when they stop waiting.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use roadstead_fair::in_current_share;

type Running<K, T, E> = Arc<Mutex<HashMap<K, Flight<T, E>>>>;

#[derive(Debug)]
pub struct SingleFlight<K, T, E> {
    running: Running<K, T, E>,
    /// The longest task. A server that sends a byte now and then must not hold its callers forever.
    timeout: Duration,
}

#[derive(Clone, Debug)]
pub struct Flight<T, E> {
    began: Instant,
    result: watch::Receiver<Option<Result<T, E>>>,
}

/// Removes the key of a task, even if that panics.
struct Landing<K: Eq + Hash, T, E>(Running<K, T, E>, K);

impl<K: Eq + Hash, T, E> Drop for Landing<K, T, E> {
    fn drop(&mut self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.1);
    }
}

/// A task, or the wait for it, has taken too long.
#[derive(Clone, Copy, Debug)]
pub struct TimedOut;

impl<K, T, E> SingleFlight<K, T, E>
where
    K: Clone + Eq + Hash + Send + 'static,
    T: Clone + Send + Sync + 'static,
    E: Clone + From<TimedOut> + Send + Sync + 'static,
{
    pub fn new(timeout: Duration) -> Self {
        Self { running: Arc::default(), timeout }
    }

    /// The running task with this key, or else a new one that does `work`.
    pub fn join(&self, key: K, work: impl Future<Output = Result<T, E>> + Send + 'static) -> Flight<T, E> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(flight) = running.get(&key) {
            return flight.clone();
        }

        let (done, result) = watch::channel(None);
        let flight = Flight { began: Instant::now(), result };
        running.insert(key.clone(), flight.clone());
        drop(running);

        let landing = Landing(Arc::clone(&self.running), key);
        let timeout = self.timeout;
        tokio::spawn(in_current_share(async move {
            let result = tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| Err(TimedOut.into()));
            // First, so that a request that follows the answer does not get the same result.
            drop(landing);
            done.send_replace(Some(result));
        }));

        flight
    }
}

impl<T: Clone, E: Clone + From<TimedOut>> Flight<T, E> {
    /// Waits for the result. With a `limit`, only until the task is that old.
    pub async fn wait(mut self, limit: Option<Duration>) -> Result<T, E> {
        let left = limit.map_or(Duration::MAX, |limit| limit.saturating_sub(self.began.elapsed()));
        let result = tokio::time::timeout(left, self.result.wait_for(Option::is_some)).await;
        result.ok().and_then(|result| result.ok()?.clone()).unwrap_or_else(|| Err(TimedOut.into()))
    }
}
