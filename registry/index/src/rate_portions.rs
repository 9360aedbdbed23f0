//! Divides the limits of accounts among the processes that serve them. The leader keeps in memory what each process wants, so a new leader
//! knows it again after one report.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use roadstead_fair::rate;
use roadstead_protocol::rpc::messages::RateDemand;

/// After this long without a report, a process wants nothing.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub struct RatePortions {
    /// By the process.
    reports: Mutex<HashMap<u64, Report>>,
}

#[derive(Debug)]
struct Report {
    received: Instant,
    wanted: HashMap<u64, f64>,
}

impl RatePortions {
    /// Records what a process wants. Returns the portion that it may use of each of these rates.
    pub fn divide(&self, demand: &RateDemand, now: Instant) -> Vec<f64> {
        let mut reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|process, report| *process != demand.process && now - report.received < REPORT_LIFETIME);

        let portion = |(key, _): &(u64, f64)| {
            rate::portion(reports.values().filter_map(|report| report.wanted.get(key).copied()).collect())
        };
        let portions = demand.wanted.iter().map(portion).collect();

        reports.insert(demand.process, Report { received: now, wanted: demand.wanted.iter().copied().collect() });
        portions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_divided_among_the_processes_that_have_lately_wanted_it() {
        let portions = RatePortions::default();
        let now = Instant::now();
        let divide =
            |process, wanted: &[_], now| portions.divide(&RateDemand { process, wanted: wanted.to_vec() }, now);

        assert_eq!(divide(1, &[(7, 1.0), (8, 0.25)], now), [1.0, 1.0]);
        assert_eq!(divide(2, &[(7, 1.0), (8, 1.0), (9, 1.0)], now), [0.5, 0.75, 1.0]);
        assert_eq!(divide(2, &[(7, 1.0)], now + REPORT_LIFETIME), [1.0]);
    }
}
