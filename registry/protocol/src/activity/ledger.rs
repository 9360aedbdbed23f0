//! [`Ledger`]: the traffic of the last minutes, and the recent refusals.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::refusals::{MAX_REFUSAL_MINUTES, Refusals};
use super::tally::{Counts, Tally};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// How far back the counts of traffic reach.
pub const MAX_TRAFFIC_MINUTES: u64 = 15;
pub const MINUTE_MS: u64 = 60_000;

/// To whom traffic is attributed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Client {
    /// A subject such as `robot:ci`.
    Account(String),
    /// A client that has not logged in, or has failed to.
    Anonymous(IpAddr),
}

/// Requests and bytes. A client that spreads over many repositories is heavy only in the first tally, so each has its own.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// Always exact.
    pub total: Counts,
    pub clients: Tally<Client>,
    pub repositories: Tally<RepositoryName>,
    pub pairs: Tally<(Client, RepositoryName)>,
}

impl Traffic {
    pub fn add(&mut self, client: Client, repository: Option<RepositoryName>, counts: Counts) {
        self.total.add(counts);
        if let Some(repository) = repository {
            self.repositories.add(repository.clone(), counts);
            self.pairs.add((client.clone(), repository), counts);
        }
        self.clients.add(client, counts);
    }

    pub const fn is_pruned(&self) -> bool {
        self.clients.is_pruned() || self.repositories.is_pruned() || self.pairs.is_pruned()
    }

    fn merge(&mut self, other: &Self) {
        self.total.add(other.total);
        self.clients.merge(&other.clients);
        self.repositories.merge(&other.repositories);
        self.pairs.merge(&other.pairs);
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ledger {
    /// By the number of the minute since the Unix epoch.
    minutes: BTreeMap<u64, Traffic>,
    pub refusals: Refusals,
}

impl Ledger {
    pub fn new(now: Time, traffic: Traffic, refusals: Refusals) -> Self {
        let minute = (traffic.total != Counts::default()).then_some((now.0 / MINUTE_MS, traffic));
        Self { minutes: minute.into_iter().collect(), refusals }
    }

    /// Adds another ledger, and forgets what is too old to be asked for.
    pub fn merge(&mut self, other: &Self, now: Time) {
        let current = now.0 / MINUTE_MS;
        for (minute, traffic) in &other.minutes {
            self.minutes.entry(current.min(*minute)).or_default().merge(traffic);
        }
        self.minutes.retain(|minute, _| (current.saturating_sub(MAX_TRAFFIC_MINUTES)..=current).contains(minute));

        self.refusals.merge(&other.refusals);
        self.refusals.forget_before(window_start(now, MAX_REFUSAL_MINUTES));
    }

    /// Converts the times to a clock that is ahead by this many milliseconds.
    pub fn shift(&mut self, milliseconds: i64) {
        let minutes = milliseconds.saturating_add(MINUTE_MS.cast_signed() / 2).div_euclid(MINUTE_MS.cast_signed());
        let shifted = std::mem::take(&mut self.minutes).into_iter();
        self.minutes = shifted.map(|(minute, traffic)| (minute.saturating_add_signed(minutes), traffic)).collect();
        self.refusals.shift(milliseconds);
    }

    /// The sum from the minute of `since` on.
    pub fn traffic_since(&self, since: Time) -> Traffic {
        let mut sum = Traffic::default();
        for (_, traffic) in self.minutes.range(since.0 / MINUTE_MS..) {
            sum.total.add(traffic.total);
            sum.clients.merge_all(&traffic.clients);
            sum.repositories.merge_all(&traffic.repositories);
            sum.pairs.merge_all(&traffic.pairs);
        }
        sum
    }
}

/// The start of the last minutes. Counts are kept by the minute, so it is that of a whole one.
pub const fn window_start(now: Time, minutes: u64) -> Time {
    Time((now.0 / MINUTE_MS).saturating_sub(minutes) * MINUTE_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_has_only_its_minutes_and_older_ones_are_forgotten() {
        let mut ledger = Ledger::default();
        let mut now = Time(0);
        for minute in 100..200 {
            now = Time(minute * MINUTE_MS + 5);
            let mut traffic = Traffic::default();
            traffic.add(Client::Account("user:a".into()), None, Counts { requests: 1, ..Counts::default() });
            ledger.merge(&Ledger::new(now, traffic, Refusals::default()), now);
        }

        assert_eq!(ledger.traffic_since(window_start(now, 5)).total.requests, 6, "five whole minutes, and this one");
        assert_eq!(ledger.traffic_since(Time(0)).total.requests, MAX_TRAFFIC_MINUTES + 1);
    }
}
