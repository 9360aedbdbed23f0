//! How fast the disk of the log is, judged by its latest writes. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use roadstead_protocol::rpc::disk::{DiskReport, HANGING_WRITE_MS, SLOW_WRITE_MS};

/// How many writes are remembered, and how many of them must be slow for a slow disk.
const REMEMBERED_WRITES: usize = 5;
const USUAL_WRITES: usize = 3;
/// How many finished writes count for the worst case.
const LATEST_WRITES: usize = 2;
/// How long a doubtful disk is idle before it gets a write only to be measured.
const TEST_WRITE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct DiskSpeed {
    /// The milliseconds of each write, the newest first.
    finished: VecDeque<u64>,
    running_since: Option<Instant>,
    idle_since: Option<Instant>,
}

impl DiskSpeed {
    pub fn begin_write(&mut self, now: Instant) {
        self.running_since = Some(now);
        self.idle_since = None;
    }

    pub fn end_write(&mut self, now: Instant) {
        self.finished.push_front(self.running_ms(now));
        self.finished.truncate(REMEMBERED_WRITES);
        self.running_since = None;
        self.idle_since = Some(now);
    }

    fn running_ms(&self, now: Instant) -> u64 {
        self.running_since.map_or(0, |since| now.saturating_duration_since(since).as_millis() as u64)
    }

    pub fn report(&self, now: Instant) -> DiskReport {
        let mut writes: Vec<u64> = [self.running_ms(now)].into_iter().chain(self.finished.iter().copied()).collect();
        let longest_of = |finished: usize| writes.iter().take(1 + finished).copied().max().unwrap_or_default();
        let worst_ms = longest_of(LATEST_WRITES);
        let hanging = Some(longest_of(1)).filter(|ms| *ms >= HANGING_WRITE_MS);

        writes.sort_unstable();
        let usual = writes.iter().rev().nth(USUAL_WRITES - 1).copied();
        DiskReport { usual_ms: usual.max(hanging).unwrap_or_default(), worst_ms, has_handed_over: false }
    }

    /// Whether the disk needs a write to be judged. Without clients, it would otherwise keep its last verdict.
    pub fn needs_test_write(&self, now: Instant) -> bool {
        let is_idle = self.idle_since.is_some_and(|since| now.saturating_duration_since(since) >= TEST_WRITE_PAUSE);
        let was_slow = self.finished.front().is_some_and(|ms| *ms >= SLOW_WRITE_MS);
        is_idle && (was_slow || self.report(now).is_slow())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A disk after writes of these milliseconds, and the time at which the last one ended.
    fn after(writes: &[u64]) -> (DiskSpeed, Instant) {
        let mut disk = DiskSpeed::default();
        let mut now = Instant::now();
        for ms in writes {
            disk.begin_write(now);
            now += Duration::from_millis(*ms);
            disk.end_write(now);
        }
        (disk, now)
    }

    fn report_after(writes: &[u64]) -> DiskReport {
        let (disk, now) = after(writes);
        disk.report(now)
    }

    #[test]
    fn a_disk_is_slow_while_three_of_its_last_five_writes_are() {
        assert!(!report_after(&[1, 1, 1, 2000, 2000]).is_slow());
        assert!(report_after(&[500, 1, 500, 1, 500]).is_slow());
        assert!(report_after(&[500, 500, 500, 1, 1]).is_slow());
        assert!(!report_after(&[500, 500, 500, 1, 1, 1]).is_slow());
    }

    #[test]
    fn one_write_of_three_seconds_is_a_hang_even_before_it_ends() {
        let (mut disk, now) = after(&[1, 1, 1]);
        disk.begin_write(now);
        assert!(!disk.report(now + Duration::from_millis(2999)).is_slow());
        assert!(disk.report(now + Duration::from_secs(3)).hangs());
        assert!(report_after(&[1, 1, 5000]).hangs());
        assert!(!report_after(&[1, 5000, 1]).is_slow());
    }

    #[test]
    fn only_an_idle_disk_that_may_be_slow_gets_test_writes() {
        let needs_one = |writes: &[u64], idle| {
            let (disk, now) = after(writes);
            disk.needs_test_write(now + idle)
        };
        assert!(needs_one(&[1, 500], TEST_WRITE_PAUSE) && needs_one(&[500, 500, 500, 1], TEST_WRITE_PAUSE));
        assert!(!needs_one(&[1, 500], Duration::ZERO) && !needs_one(&[500, 1], TEST_WRITE_PAUSE));
    }

    proptest! {
        #[test]
        fn disks_that_become_slow_together_never_outpace_each_other(
            slow in 250_u64..10_000,
            writes in [1_usize..8, 1_usize..8],
            jitter in proptest::collection::vec(70_u64..130, 16),
        ) {
            let disk = |count: usize, jitter: &[u64]| {
                let slow_writes = jitter.iter().take(count).map(|percent| slow * percent / 100);
                report_after(&[1; 5].into_iter().chain(slow_writes).collect::<Vec<_>>())
            };
            let other = disk(writes[1], &jitter[8..]);
            prop_assert!(!disk(writes[0], &jitter).is_outpaced_by(Some(&other)));
        }
    }
}
