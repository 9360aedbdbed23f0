//! Limits a job to a small share of the time, so that it does not slow down clients.

use std::time::Duration;

use tokio::time::Instant;

/// A step that takes one unit of time uses up this many: 2.5 % of the time is work.
const TIME_PER_WORK: u32 = 40;
/// The same for work that a person waits for: half of the time.
const TIME_PER_AWAITED_WORK: u32 = 2;
/// How far the work may be ahead of its share. It lets a small registry finish its pass at once.
const MAX_LEAD: Duration = Duration::from_secs(20);
/// A step that takes longer than this for its records has waited for an election, a disk or a processor, which is no work.
const MAX_WORK_PER_RECORD: Duration = Duration::from_micros(100);
/// What a step costs besides its records, counted in records.
const RECORDS_PER_STEP: u32 = 10;

#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The time at which all work so far is within its share.
    earned_at: Instant,
    time_per_work: u32,
}

impl Pace {
    pub const fn new(now: Instant) -> Self {
        Self { earned_at: now, time_per_work: TIME_PER_WORK }
    }

    /// The pace of work that a person has asked for, and waits for.
    pub const fn awaited(now: Instant) -> Self {
        Self { earned_at: now, time_per_work: TIME_PER_AWAITED_WORK }
    }

    /// Runs a step, and pauses if the work is ahead of its share. `records` says how many tags and manifests it has read or changed.
    pub async fn step<T, E>(
        &mut self,
        records: impl FnOnce(&T) -> usize,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let result = step.await?;
        let pause = self.charge(began, Instant::now(), records(&result));
        if pause > Duration::ZERO {
            tokio::time::sleep(pause).await;
        }
        Ok(result)
    }

    /// Returns the pause before the next step.
    fn charge(&mut self, began: Instant, now: Instant, records: usize) -> Duration {
        let most = MAX_WORK_PER_RECORD * u32::try_from(records).unwrap_or(u32::MAX).saturating_add(RECORDS_PER_STEP);
        self.earned_at = self.earned_at.max(began) + (now - began).min(most) * self.time_per_work;
        self.earned_at.saturating_duration_since(now + MAX_LEAD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_pass_has_no_pauses_and_a_long_one_works_for_a_fortieth_of_the_time() {
        let (start, step) = (Instant::now(), Duration::from_millis(10));
        let (mut pace, mut now, mut work) = (Pace::new(start), start, Duration::ZERO);
        while now - start < Duration::from_hours(1) {
            let pause = pace.charge(now, now + step, 1000);
            assert!(work > Duration::from_millis(500) || pause.is_zero());
            (now, work) = (now + step + pause, work + step);
        }
        assert_eq!(work.as_secs(), 3600 / 40);
    }

    #[test]
    fn awaited_work_of_twenty_seconds_has_no_pauses_and_longer_work_gets_half_of_the_time() {
        let step = Duration::from_millis(10);
        let mut now = Instant::now();
        let mut pace = Pace::awaited(now);
        let pauses: Vec<_> = (0..3000)
            .map(|_| {
                let pause = pace.charge(now, now + step, 1000);
                now += step + pause;
                pause
            })
            .collect();
        assert_eq!([pauses[1999], pauses[2999]], [Duration::ZERO, step]);
    }

    #[test]
    fn waiting_for_the_index_causes_no_pauses() {
        let (start, wait) = (Instant::now(), Duration::from_secs(5));
        let mut pace = Pace::new(start);
        assert!((0..100).all(|step| pace.charge(start + wait * step, start + wait * (step + 1), 50).is_zero()));
    }
}
