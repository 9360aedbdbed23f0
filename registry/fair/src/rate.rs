//! Limits of requests or bytes per second, and their division among processes. Pure.

use std::time::Duration;

use tokio::time::Instant;

/// A token bucket. It counts all that was ever taken and allowed, so a new limit applies at once to those that wait.
#[derive(Debug)]
pub struct Rate {
    /// For all processes together.
    per_second: f64,
    /// The part of it that this process may use, from 0 to 1.
    portion: f64,
    /// What may be taken at once after a pause.
    burst: f64,
    taken: f64,
    allowed: f64,
    refilled: Instant,
    demand: Demand,
}

/// What was asked for since the last report.
#[derive(Debug)]
struct Demand {
    since: Instant,
    amount: f64,
    was_held_back: bool,
}

/// A place in the queue of a [`Rate`].
#[derive(Clone, Copy, Debug)]
pub struct Ticket(f64);

impl Rate {
    pub fn new(per_second: u64, burst: u64, now: Instant) -> Self {
        let burst = burst as f64;
        let demand = Demand { since: now, amount: 0.0, was_held_back: false };
        Self { per_second: per_second as f64, portion: 1.0, burst, taken: 0.0, allowed: burst, refilled: now, demand }
    }

    pub const fn per_second(&self) -> u64 {
        self.per_second as u64
    }

    pub fn set_limit(&mut self, per_second: u64, burst: u64, now: Instant) {
        self.refill(now);
        self.per_second = per_second as f64;
        self.burst = burst as f64;
    }

    pub fn set_portion(&mut self, portion: f64, now: Instant) {
        self.refill(now);
        self.portion = portion;
    }

    /// Takes one, or returns how long it is until one is allowed.
    pub fn try_take(&mut self, now: Instant) -> Result<(), Duration> {
        self.demand.amount += 1.0;
        if let Some(wait) = self.wait(Ticket(self.taken + 1.0), now) {
            return Err(wait);
        }
        self.taken += 1.0;
        Ok(())
    }

    /// Takes an amount. It may be used once [`Self::wait`] returns `None`.
    pub fn take(&mut self, amount: u64, now: Instant) -> Ticket {
        self.refill(now);
        self.demand.amount += amount as f64;
        self.taken += amount as f64;
        Ticket(self.taken)
    }

    /// How long a ticket must still wait at the present rate.
    pub fn wait(&mut self, Ticket(needed): Ticket, now: Instant) -> Option<Duration> {
        self.refill(now);
        // A ticket beyond that is from a limit that was deleted since.
        let missing = needed.min(self.taken + 1.0) - self.allowed;
        if missing <= 0.0 {
            return None;
        }
        self.demand.was_held_back = true;
        Some(Duration::try_from_secs_f64(missing / (self.per_second * self.portion)).unwrap_or(Duration::MAX))
    }

    /// The part of the whole limit that this process has wanted since the last call. `None` means that it had no use for it.
    pub fn report_demand(&mut self, now: Instant) -> Option<f64> {
        let Demand { since, amount, was_held_back } =
            std::mem::replace(&mut self.demand, Demand { since: now, amount: 0.0, was_held_back: false });
        if was_held_back {
            return Some(1.0);
        }
        (amount > 0.0).then(|| (amount / (self.per_second * (now - since).as_secs_f64())).min(1.0))
    }

    fn refill(&mut self, now: Instant) {
        let earned = now.saturating_duration_since(self.refilled).as_secs_f64() * self.per_second * self.portion;
        self.allowed = (self.allowed + earned).min(self.taken + self.burst);
        self.refilled = self.refilled.max(now);
    }
}

/// The part of a limit that a process may use, if the other processes want these parts of it. Those that want less than an equal part get
/// what they want, and the others divide the rest.
pub fn portion(mut others: Vec<f64>) -> f64 {
    others.sort_by(f64::total_cmp);

    let mut rest = 1.0;
    let mut dividing = others.len() + 1;
    for wanted in others {
        if wanted >= rest / dividing as f64 {
            break;
        }
        rest -= wanted;
        dividing -= 1;
    }
    rest / dividing as f64
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_refusal_says_when_the_next_one_is_allowed() {
        let now = Instant::now();
        let mut rate = Rate::new(2, 3, now);
        assert_eq!([(); 4].map(|()| rate.try_take(now)), [Ok(()), Ok(()), Ok(()), Err(SECOND / 2)]);
        assert_eq!(rate.try_take(now + SECOND / 2), Ok(()));
    }

    #[test]
    fn a_new_limit_applies_to_those_that_wait() {
        let now = Instant::now();
        let mut rate = Rate::new(10, 10, now);
        let ticket = rate.take(1010, now);
        assert_eq!(rate.wait(ticket, now), Some(100 * SECOND));

        rate.set_limit(1000, 1000, now);
        assert_eq!(rate.wait(ticket, now), Some(SECOND));
        assert_eq!(rate.wait(ticket, now + SECOND), None);
    }

    #[test]
    fn a_process_wants_what_it_has_used_or_everything_if_that_was_not_enough() {
        let now = Instant::now();
        let mut rate = Rate::new(100, 100, now);
        rate.take(25, now);
        assert_eq!(rate.report_demand(now + SECOND), Some(0.25));
        assert_eq!(rate.report_demand(now + 2 * SECOND), None);

        rate.set_portion(0.1, now + 2 * SECOND);
        let ticket = rate.take(101, now + 2 * SECOND);
        rate.wait(ticket, now + 2 * SECOND);
        assert_eq!(rate.report_demand(now + 4 * SECOND), Some(1.0));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(111), ..ProptestConfig::default() })]

        #[test]
        fn no_period_gets_more_than_the_burst_and_the_rate(
            per_second in 1..100_u64,
            burst in 1..50_u64,
            pauses in prop::collection::vec(prop_oneof![9 => 0..20_u64, 1 => 0..5000_u64], 1..200),
        ) {
            let mut now = Instant::now();
            let mut rate = Rate::new(per_second, burst, now);
            let mut admitted = Vec::new();
            for pause in pauses {
                now += Duration::from_millis(pause);
                admitted.extend(rate.try_take(now).ok().map(|()| now));
            }

            prop_assert!(!admitted.is_empty());
            for (first, began) in admitted.iter().enumerate() {
                for (count, ended) in (1..).zip(&admitted[first..]) {
                    let most = burst as f64 + per_second as f64 * (*ended - *began).as_secs_f64();
                    prop_assert!(f64::from(count) <= most + 1e-6);
                }
            }
        }

        #[test]
        fn processes_together_use_what_they_want_up_to_the_whole_limit(wanted in prop::collection::vec(0.0..=1.0_f64, 1..8)) {
            let used = |process: usize| {
                let mut others = wanted.clone();
                others.remove(process).min(portion(others))
            };
            let together: f64 = (0..wanted.len()).map(used).sum();
            prop_assert!((together - wanted.iter().sum::<f64>().min(1.0)).abs() < 1e-9);
        }
    }
}
