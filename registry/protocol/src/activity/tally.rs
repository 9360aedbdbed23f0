//! [`Tally`]: counts by key in bounded memory, which keeps the heavy hitters whatever else arrives.
//!
//! It is the mergeable form of the Misra-Gries summary (Agarwal et al., "Mergeable Summaries", PODS 2012), once for each measure. A
//! count is never too high, and too low by at most 1 % of the total of its measure.

use std::collections::HashMap;
use std::hash::Hash;

use serde::{Deserialize, Serialize};

/// Up to this number of keys, a tally is exact.
pub const MAX_TALLIED_NAMES: usize = 512;
/// The keys of each measure that a full tally keeps.
const HEAVY_HITTERS: usize = 100;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub requests: u64,
    /// Bytes of request bodies.
    pub received: u64,
    /// Bytes of response bodies.
    pub sent: u64,
}

impl Counts {
    pub const fn add(&mut self, more: Self) {
        self.requests = self.requests.saturating_add(more.requests);
        self.received = self.received.saturating_add(more.received);
        self.sent = self.sent.saturating_add(more.sent);
    }

    const fn measures(self) -> [u64; 3] {
        [self.requests, self.received, self.sent]
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Entry {
    /// Since the key last entered the tally.
    counts: Counts,
    /// The measures, less what each pruning has taken from all keys. So early keys cannot keep a later heavy hitter out.
    credit: [u64; 3],
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tally<K: Eq + Hash> {
    entries: HashMap<K, Entry>,
    is_pruned: bool,
}

impl<K: Eq + Hash> Default for Tally<K> {
    fn default() -> Self {
        Self { entries: HashMap::new(), is_pruned: false }
    }
}

impl<K: Clone + Eq + Hash> Tally<K> {
    pub fn add(&mut self, key: K, counts: Counts) {
        self.add_entry(key, Entry { counts, credit: counts.measures() });
        self.prune_if_full();
    }

    pub fn merge(&mut self, other: &Self) {
        self.is_pruned |= other.is_pruned;
        for (key, entry) in &other.entries {
            self.add_entry(key.clone(), *entry);
            self.prune_if_full();
        }
    }

    /// Merges without a bound, for a sum that is shown and not kept.
    pub fn merge_all(&mut self, other: &Self) {
        self.is_pruned |= other.is_pruned;
        for (key, entry) in &other.entries {
            self.add_entry(key.clone(), *entry);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, Counts)> {
        self.entries.iter().map(|(key, entry)| (key, entry.counts))
    }

    /// Whether small counts are missing.
    pub const fn is_pruned(&self) -> bool {
        self.is_pruned
    }

    fn add_entry(&mut self, key: K, more: Entry) {
        let entry = self.entries.entry(key).or_default();
        entry.counts.add(more.counts);
        for (credit, more) in entry.credit.iter_mut().zip(more.credit) {
            *credit = credit.saturating_add(more);
        }
    }

    fn prune_if_full(&mut self) {
        if self.entries.len() <= MAX_TALLIED_NAMES {
            return;
        }

        let thresholds: [u64; 3] = std::array::from_fn(|measure| {
            let mut credits: Vec<u64> = self.entries.values().map(|entry| entry.credit[measure]).collect();
            *credits.select_nth_unstable_by(HEAVY_HITTERS, |one, other| other.cmp(one)).1
        });

        self.entries.retain(|_, entry| {
            for (credit, threshold) in entry.credit.iter_mut().zip(thresholds) {
                *credit = credit.saturating_sub(threshold);
            }
            entry.credit != [0; 3]
        });
        self.is_pruned = true;
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn requests(requests: u64) -> Counts {
        Counts { requests, ..Counts::default() }
    }

    fn count_of(tally: &Tally<u32>, key: u32) -> Counts {
        tally.entries.get(&key).map(|entry| entry.counts).unwrap_or_default()
    }

    #[test]
    fn a_tally_is_exact_until_it_is_full() {
        let mut tally = Tally::default();
        for key in (0..MAX_TALLIED_NAMES as u32).cycle().take(3 * MAX_TALLIED_NAMES) {
            tally.add(key, requests(1));
        }
        assert!(!tally.is_pruned() && tally.iter().all(|(_, counts)| counts == requests(3)));

        tally.add(u32::MAX, requests(1));
        assert!(tally.is_pruned());
    }

    #[test]
    fn keys_that_came_first_do_not_keep_a_later_heavy_hitter_out_during_a_flood() {
        let mut tally = Tally::default();
        for early in 1..=300 {
            tally.add(early, requests(100));
        }
        for flood in 1000..201_000 {
            tally.add(flood, requests(1));
            if flood % 20 == 0 {
                tally.add(0, requests(1));
            }
        }
        assert!(count_of(&tally, 0).requests > 7500, "{:?}", count_of(&tally, 0));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 16, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn merged_counts_are_bounded_never_too_high_and_at_most_a_hundredth_of_the_total_too_low(
            processes in vec(vec((prop_oneof![1 => 0..5_u32, 4 => any::<u32>()], 0..4_u64, 0..1000_u64, 0..1000_u64), 0..3000), 1..4),
        ) {
            let mut sum = Tally::default();
            let mut exact: HashMap<u32, Counts> = HashMap::new();
            let mut total = Counts::default();
            for events in processes {
                let mut tally = Tally::default();
                for (key, requests, received, sent) in events {
                    let counts = Counts { requests, received, sent };
                    tally.add(key, counts);
                    exact.entry(key).or_default().add(counts);
                    total.add(counts);
                }
                sum.merge(&tally);
                prop_assert!(sum.entries.len() <= MAX_TALLIED_NAMES);
            }

            for (key, exact) in exact {
                let counted = count_of(&sum, key).measures();
                for ((counted, exact), total) in counted.into_iter().zip(exact.measures()).zip(total.measures()) {
                    prop_assert!(counted <= exact && exact - counted <= total / 100);
                }
            }
        }
    }
}
