//! Cancels a call if the store is silent, but not because a transfer takes long.
//!
//! The timeouts of HTTP clients include the time to send the body, so they cannot distinguish a slow link from a silent store. This module
//! observes two signs of progress: the connection accepts a piece of the body, and the send queue of the kernel becomes
//! shorter. The next sign, or the response, must follow within the limit.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use http_body::{Body, Frame, SizeHint};
use tokio::time::Instant;

use super::hang_watch::SignsOfLife;
use super::send_queue::{SendQueues, has_drained};

/// How often the send queue is checked within one limit.
const CHECKS_PER_LIMIT: u32 = 4;
/// The maximum extension for buffered data, as a multiple of the limit. It applies to proxies, and again to the send queue of the kernel.
const MAX_BUFFERED_LIMITS: u32 = 10;
/// The buffers on the way to a silent store are full within this time. Data that moves later is taken by the store.
const BUFFERING_TIME: Duration = Duration::from_secs(1);

/// When a call is cancelled. All times count from its beginning: `taken` is when the connection accepted the last piece of the body, and
/// `moved` is when the send queue last became shorter.
///
/// Proxies accept data faster than the link behind them transfers it, so the last bytes may still be in transit. They get as much time as
/// all bytes before them took.
fn deadline(limit: Duration, taken: Duration, moved: Duration) -> Duration {
    let moved = moved.clamp(taken, taken + limit * MAX_BUFFERED_LIMITS);
    moved + limit + taken.min(limit * MAX_BUFFERED_LIMITS)
}

/// The store neither accepted data nor responded.
#[derive(Debug, thiserror::Error)]
#[error("the store accepted no data and did not respond for {0:?}")]
pub struct Silent(Duration);

/// How much of a request its connection has accepted.
#[derive(Debug)]
pub struct Progress {
    began: Instant,
    /// The time from `began` until the connection accepted the last piece of the body, in milliseconds.
    taken: AtomicU64,
    signs: Option<Arc<SignsOfLife>>,
}

impl Progress {
    pub fn begin() -> Arc<Self> {
        Arc::new(Self { began: Instant::now(), taken: AtomicU64::new(0), signs: SignsOfLife::of_running_call() })
    }

    /// The body to send in place of this one.
    pub fn observe<B>(self: &Arc<Self>, body: B) -> ObservedBody<B> {
        ObservedBody { body, progress: Arc::clone(self) }
    }

    /// Waits for the response, until the store was silent for `limit`. `queues` returns those of the connections that may be that of
    /// the request.
    pub async fn wait<T, F>(
        &self,
        limit: Duration,
        response: impl Future<Output = T>,
        queues: impl Fn() -> F,
    ) -> Result<T, Silent>
    where
        F: Future<Output = SendQueues>,
    {
        let mut response = pin!(response);
        let mut moved = Duration::ZERO;
        let mut last_taken = None;
        let mut watched = SendQueues::new();

        loop {
            let check = Instant::now() + limit / CHECKS_PER_LIMIT;
            tokio::select! {
                biased;
                response = &mut response => return Ok(response),
                () = tokio::time::sleep_until(check.min(self.began + deadline(limit, self.taken(), moved))) => {}
            }

            let taken = self.taken();
            let now = queues().await;
            if last_taken.replace(taken) != Some(taken) {
                watched = now;
            } else if has_drained(&mut watched, &now) {
                moved = self.began.elapsed();
                self.report_movement();
            }

            if deadline(limit, self.taken(), moved) <= self.began.elapsed() {
                return Err(Silent(limit));
            }
        }
    }

    fn take(&self) {
        let milliseconds = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.taken.store(milliseconds, Ordering::Relaxed);
        self.report_movement();
    }

    fn report_movement(&self) {
        if let Some(signs) = self.signs.as_ref().filter(|_| self.began.elapsed() > BUFFERING_TIME) {
            signs.record();
        }
    }

    fn taken(&self) -> Duration {
        Duration::from_millis(self.taken.load(Ordering::Relaxed))
    }
}

/// A body that records when the connection accepts a piece of it.
pub struct ObservedBody<B> {
    body: B,
    progress: Arc<Progress>,
}

impl<B: Body + Unpin> Body for ObservedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if polled.is_ready() {
            self.progress.take();
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_cancelled_after_the_limit_without_progress() {
        let seconds = Duration::from_secs;
        let end = |taken, moved| deadline(seconds(30), seconds(taken), seconds(moved)).as_secs();
        assert_eq!(end(0, 0), 30);
        assert_eq!(end(0, 50), 80, "the kernel was still sending data");
        assert_eq!(end(40, 40), 110, "proxies get as much time for the rest as everything before it took");
        assert_eq!((end(0, 86_400), end(86_400, 0)), (330, 86_730), "every call ends at some time");
    }
}
