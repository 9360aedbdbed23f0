//! When a slow request is repeated. Pure.
//!
//! S3 advises to repeat the slowest requests on a new connection, which is likely to take another path
//! (<https://docs.aws.amazon.com/AmazonS3/latest/userguide/optimizing-performance-design-patterns.html>).

use std::collections::VecDeque;
use std::time::Duration;

const SAMPLES: usize = 31;
/// A chunk is late after this many times the median time to the first chunk of a request.
const LATE_FACTOR: f64 = 1.5;
/// Shorter delays come from the scheduler.
const MIN_DELAY: Duration = Duration::from_millis(50);
/// A request shares the CPUs with all downloads of the process. If that makes it late, repeating it only adds load on the store.
const MIN_DELAY_PER_DOWNLOAD: Duration = Duration::from_millis(3);
/// Until a request has succeeded.
const FIRST_DELAY: Duration = Duration::from_millis(250);
/// Each request earns one credit, and a repetition costs this many. So a store that is slow for all requests gets little more load.
const REPETITION_COST: u32 = 8;
const MAX_CREDIT: u32 = 4 * REPETITION_COST;

#[derive(Debug)]
pub struct Hedging {
    first_chunks: VecDeque<Duration>,
    credit: u32,
}

impl Default for Hedging {
    fn default() -> Self {
        Self { first_chunks: VecDeque::new(), credit: MAX_CREDIT }
    }
}

impl Hedging {
    /// Records how long a request took until its first chunk was complete.
    pub fn record(&mut self, took: Duration) {
        if self.first_chunks.len() == SAMPLES {
            self.first_chunks.pop_front();
        }
        self.first_chunks.push_back(took);
        self.credit = (self.credit + 1).min(MAX_CREDIT);
    }

    /// The time after which a chunk is late, while the process has this many downloads.
    pub fn delay(&self, downloads: usize) -> Duration {
        let mut sorted: Vec<_> = self.first_chunks.iter().copied().collect();
        sorted.sort_unstable();
        let usual = sorted.get(sorted.len() / 2).map_or(FIRST_DELAY, |median| median.mul_f64(LATE_FACTOR));
        usual.max(MIN_DELAY).max(MIN_DELAY_PER_DOWNLOAD * downloads as u32)
    }

    /// Whether a request may be repeated now. If so, this is counted.
    pub fn try_repeat(&mut self) -> bool {
        self.credit.checked_sub(REPETITION_COST).inspect(|rest| self.credit = *rest).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_slow_requests_do_not_change_what_is_late() {
        let mut hedging = Hedging::default();
        (0..100).for_each(|number| hedging.record(Duration::from_millis(if number % 5 == 0 { 900 } else { 40 })));
        assert_eq!(hedging.delay(1), Duration::from_millis(60));
    }

    #[test]
    fn a_process_with_many_downloads_waits_longer() {
        let mut hedging = Hedging::default();
        hedging.record(Duration::from_millis(40));
        assert_eq!([8, 60, 600].map(|downloads| hedging.delay(downloads).as_millis()), [60, 180, 1800]);
    }

    #[test]
    fn at_most_one_request_in_eight_is_repeated() {
        let mut hedging = Hedging::default();
        let repeat = |_: &u32| {
            hedging.record(Duration::ZERO);
            hedging.try_repeat()
        };
        assert_eq!((0..800).filter(repeat).count(), 103);
    }
}
