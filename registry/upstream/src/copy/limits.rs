//! What all transfers of a replication or an import share: their number, their bandwidth, and the pause that a source has asked for.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedMutexGuard, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};

use super::locks::KeyedLocks;
use crate::UpstreamError;
use roadstead_protocol::replication::Backlog;

pub const MAX_TRANSFERS: usize = 32;
const MIN_TRANSFERS: usize = 4;
/// Each connection reads ahead into its buffers, so a low bandwidth gets few.
const BANDWIDTH_PER_TRANSFER: u64 = 1 << 20;
/// After status 429 without `Retry-After`, and at most.
const DEFAULT_PAUSE: Duration = Duration::from_mins(1);
const MAX_PAUSE: Duration = Duration::from_hours(1);
/// Unused bandwidth counts for this long, since timers are late.
const BURST: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Limits {
    transfers: Semaphore,
    waiting_tags: AtomicU64,
    waiting_bytes: AtomicU64,
    bandwidth: Option<u64>,
    /// When the received bytes will be within the bandwidth.
    paid: Mutex<Instant>,
    paused_until: Mutex<Option<Instant>>,
    locks: KeyedLocks<String>,
}

/// Counts the bytes of a blob as waiting.
#[derive(Debug)]
pub struct Transfer<'l> {
    limits: &'l Limits,
    bytes: u64,
    permit: Option<SemaphorePermit<'l>>,
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.limits.waiting_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Limits {
    pub fn new(bandwidth: Option<u64>) -> Self {
        Self {
            transfers: Semaphore::new(bandwidth.map_or(MAX_TRANSFERS, |bytes| {
                ((bytes / BANDWIDTH_PER_TRANSFER) as usize).clamp(MIN_TRANSFERS, MAX_TRANSFERS)
            })),
            bandwidth,
            waiting_tags: AtomicU64::new(0),
            waiting_bytes: AtomicU64::new(0),
            paid: Mutex::new(Instant::now()),
            paused_until: Mutex::default(),
            locks: KeyedLocks::default(),
        }
    }

    /// Waits for the turn of a blob.
    pub async fn transfer(&self, size: Option<u64>) -> Transfer<'_> {
        let mut transfer = Transfer { limits: self, bytes: size.unwrap_or(0), permit: None };
        self.waiting_bytes.fetch_add(transfer.bytes, Ordering::Relaxed);
        transfer.permit = self.transfers.acquire().await.ok();
        transfer
    }

    pub fn set_waiting_tags(&self, tags: u64) {
        self.waiting_tags.store(tags, Ordering::Relaxed);
    }

    pub fn backlog(&self) -> Backlog {
        Backlog { tags: self.waiting_tags.load(Ordering::Relaxed), bytes: self.waiting_bytes.load(Ordering::Relaxed) }
    }

    pub async fn throttle(&self, bytes: usize) {
        let Some(bandwidth) = self.bandwidth else { return };
        let until = {
            let mut paid = self.paid.lock().unwrap_or_else(PoisonError::into_inner);
            *paid = paid.max(Instant::now() - BURST) + Duration::from_secs_f64(bytes as f64 / bandwidth as f64);
            *paid
        };
        sleep_until(until).await;
    }

    /// Sends a request until the source does not limit it. All others wait as long.
    pub async fn patiently<T, F: Future<Output = Result<T, UpstreamError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, UpstreamError> {
        let paused_until = || self.paused_until.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let until = *paused_until();
            if let Some(until) = until {
                sleep_until(until).await;
            }

            match Box::pin(request()).await {
                Err(UpstreamError::Limited { retry_after, .. }) => {
                    let pause = retry_after.unwrap_or(DEFAULT_PAUSE).min(MAX_PAUSE);
                    if paused_until().replace(Instant::now() + pause) == until {
                        tracing::warn!(
                            seconds = pause.as_secs(),
                            "a replication pauses, since the other registry limits requests"
                        );
                    }
                }
                answer => return answer,
            }
        }
    }

    /// Waits until no other transfer has this key.
    pub async fn lock(&self, key: String) -> OwnedMutexGuard<()> {
        self.locks.lock(key).await
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_transfers_together_get_the_bandwidth_and_save_none_while_idle() {
        let limits = Limits::new(Some(1 << 20));
        tokio::time::sleep(Duration::from_hours(1)).await;
        let began = Instant::now();
        futures::future::join_all((0..MAX_TRANSFERS).map(|_| async {
            for _ in 0..64 {
                limits.throttle(16 << 10).await;
            }
        }))
        .await;
        assert_eq!((began.elapsed() + BURST).as_secs(), 32);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rate_limit_pauses_all_requests_and_fails_none() {
        let (limits, began) = (Limits::new(None), Instant::now());
        let refusal =
            Cell::new(Some(UpstreamError::Limited { retry_after: Some(Duration::from_mins(5)), is_used_up: true }));
        let request = || limits.patiently(|| async { refusal.take().map_or(Ok(began.elapsed().as_secs()), Err) });
        assert_eq!(tokio::join!(request(), request()), (Ok(300), Ok(300)));
    }
}
