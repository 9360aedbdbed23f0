//! A circuit breaker: an upstream that fails is left alone for a while, and then tried by one request. Pure.

use std::time::Duration;

use tokio::time::Instant;

use roadstead_types::backoff::backoff;

const FAILURES_TO_OPEN: u32 = 3;
/// The pause doubles with each failed trial.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub struct Breaker {
    /// Consecutive failures.
    failures: u32,
    /// The length of the current pause, and its end.
    pause: Option<(Duration, Instant)>,
}

impl Breaker {
    pub const fn is_open(&self) -> bool {
        self.pause.is_some()
    }

    /// Whether a request may be sent. A trial begins the next pause, so that it is the only one even if it never ends.
    pub fn admit(&mut self, now: Instant) -> bool {
        match self.pause {
            None => true,
            Some((_, end)) if now < end => false,
            Some((length, _)) => {
                let length = backoff(length, MAX_PAUSE, 1);
                self.pause = Some((length, now + length));
                true
            }
        }
    }

    pub fn record(&mut self, has_failed: bool, now: Instant) {
        if !has_failed {
            *self = Self::default();
            return;
        }
        self.failures = self.failures.saturating_add(1);
        if self.failures >= FAILURES_TO_OPEN {
            let length = self.pause.map_or(FIRST_PAUSE, |(length, _)| length);
            self.pause = Some((length, now + length));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_three_failures_in_a_row_one_request_tries_after_each_pause() {
        let (mut breaker, start) = (Breaker::default(), Instant::now());
        for has_failed in [true, true, false, true, true] {
            breaker.record(has_failed, start);
        }
        assert!(breaker.admit(start) && breaker.admit(start));
        breaker.record(true, start);
        let at = |seconds| start + Duration::from_secs(seconds);
        let admitted: Vec<u64> =
            (0..50).flat_map(|second| [second; 2]).filter(|second| breaker.admit(at(*second))).collect();
        assert_eq!(admitted, [1, 3, 7, 15, 30, 45]);
        breaker.record(false, at(50));
        assert!(breaker.admit(at(50)) && breaker.admit(at(50)) && !breaker.is_open());
    }
}
