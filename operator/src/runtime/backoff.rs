//! Reconciles an object less often the longer the same problem lasts.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use super::per_object::PerObject;
use super::problem::without_numbers;
use crate::kubernetes::stable_text::stable_text;

/// The maximum number of causes that are tracked for an object. Several causes may alternate.
const MAX_CAUSES: usize = 16;

/// The time since which each cause has blocked an object. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Backoff(PerObject<BTreeMap<String, Instant>>);

impl Backoff {
    /// The time until the next reconciliation of an object. Without a cause, it is `min`. Otherwise, it is half of the
    /// time for which the cause has lasted, from `min` to `max`. A random tenth is subtracted, so that objects that
    /// failed at the same time are not retried at the same time.
    pub fn delay(&self, uid: &str, cause: Option<String>, min: Duration, max: Duration, now: Instant) -> Duration {
        self.0.with(uid, now, |causes| {
            let Some(cause) = cause else {
                causes.clear();
                return min;
            };
            if causes.len() > MAX_CAUSES {
                causes.clear();
            }
            let since = *causes.entry(without_numbers(&stable_text(&cause))).or_insert(now);
            let delay = (now.saturating_duration_since(since) / 2).min(max);
            if delay <= min { min } else { min.max(delay.mul_f64(1.0 - random_fraction() / 10.0)) }
        })
    }
}

/// A random number from 0 to 1.
pub(super) fn random_fraction() -> f64 {
    RandomState::new().hash_one(0) as f64 / u64::MAX as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_grows_while_the_same_cause_lasts() {
        let (start, backoff) = (Instant::now(), Backoff::default());
        let (min, max) = (Duration::from_secs(2), Duration::from_mins(1));
        let mut now = start;
        let mut delays = Vec::new();
        for _ in 0..14 {
            let delay = backoff.delay("a", Some("quota".into()), min, max, now);
            delays.push(delay.as_secs());
            now += delay;
        }
        assert!(delays[0] == 2 && (54..=60).contains(&delays[13]), "{delays:?}");
        assert!(delays.windows(2).all(|pair| pair[0] <= pair[1] + pair[1] / 9 + 1), "{delays:?}");
        let delay = |cause: Option<&str>| backoff.delay("a", cause.map(str::to_owned), min, max, now);
        assert_eq!(delay(Some("another")), min);
        assert!(delay(Some("quota")) > min * 20, "alternating causes keep their start time");
        assert!(delay(Some("quota (request id: 17A3F)")) > min * 20, "another request id is not another cause");
        assert_eq!(delay(None), min);
        assert_eq!(delay(Some("quota")), min, "the cause was resolved in between");
    }
}
