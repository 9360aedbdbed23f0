//! Injects faults; the seed alone decides which, and when.

use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use turmoil::Sim;

use super::store::SimulatedStore;

/// The number of faults of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FaultCounts {
    pub crashes: u64,
    pub partitions: u64,
    pub outages: u64,
}

enum Repair {
    RestartHost(String),
    HealPartition(String, String),
    RestoreStore,
}

/// Injects faults one after the other, with pauses in between. At most one host is down at a time, unless all index
/// nodes crash together.
pub struct Faults {
    random: SmallRng,
    index: Vec<String>,
    registries: Vec<String>,
    store: SimulatedStore,
    next: Duration,
    running: Vec<(Duration, Repair)>,
    pub counts: FaultCounts,
}

impl Faults {
    pub fn new(seed: u64, index: Vec<String>, registries: Vec<String>, store: SimulatedStore) -> Self {
        let random = SmallRng::seed_from_u64(seed.wrapping_mul(31));
        Self {
            random,
            index,
            registries,
            store,
            next: Duration::from_secs(3),
            running: Vec::new(),
            counts: FaultCounts::default(),
        }
    }

    /// Injects and repairs what is due at this moment of the simulation. After `end` it only repairs.
    pub fn step(&mut self, sim: &mut Sim<'_>, end: Duration) {
        let now = sim.elapsed();
        let (due, rest) = std::mem::take(&mut self.running).into_iter().partition(|(at, _)| *at <= now || now > end);
        self.running = rest;
        let due: Vec<(Duration, Repair)> = due;
        for (_, until) in due {
            match until {
                Repair::RestartHost(host) => sim.bounce(host),
                Repair::HealPartition(one, other) => sim.repair(one, other),
                Repair::RestoreStore => self.store.0.down.store(false, Ordering::Relaxed),
            }
        }
        if now < self.next || now > end {
            return;
        }
        self.next = now + Duration::from_millis(self.random.random_range(500..2000));
        let until = now + Duration::from_millis(self.random.random_range(300..4000));
        let victim = self.index[self.random.random_range(0..self.index.len())].clone();
        let crashed = self.running.iter().any(|(_, until)| matches!(until, Repair::RestartHost(_)));
        // Soon enough to be back before the others hold an election.
        let soon = now + Duration::from_millis(self.random.random_range(5..300));
        match self.random.random_range(0..14) {
            10..12 | 0..3 if !crashed => {
                self.counts.crashes += 1;
                sim.crash(victim.clone());
                let until = if self.random.random_bool(0.5) { soon } else { until };
                self.running.push((until, Repair::RestartHost(victim)));
            }
            12..14 if !crashed => {
                for victim in self.index.clone() {
                    self.counts.crashes += 1;
                    sim.crash(victim.clone());
                    self.running.push((soon, Repair::RestartHost(victim)));
                }
            }
            3 if !crashed => {
                let registry = self.registries[self.random.random_range(0..self.registries.len())].clone();
                self.counts.crashes += 1;
                sim.crash(registry.clone());
                self.running.push((until, Repair::RestartHost(registry)));
            }
            4..6 => {
                // Isolates one index node from the others, and perhaps from the registry processes.
                self.counts.partitions += 1;
                let with_registries = self.random.random_bool(0.5);
                let mut others = self.index.clone();
                if with_registries {
                    others.extend(self.registries.clone());
                }
                // A deaf node still sends.
                let is_deaf = until.as_millis().is_multiple_of(3);
                for other in others.into_iter().filter(|other| *other != victim) {
                    if is_deaf {
                        sim.partition_oneway(other.clone(), victim.clone());
                    } else {
                        sim.partition(victim.clone(), other.clone());
                    }
                    self.running.push((until, Repair::HealPartition(victim.clone(), other)));
                }
            }
            6..8 => {
                let other = self.index[self.random.random_range(0..self.index.len())].clone();
                if other != victim {
                    self.counts.partitions += 1;
                    sim.partition(victim.clone(), other.clone());
                    self.running.push((until, Repair::HealPartition(victim, other)));
                }
            }
            8 => {
                self.counts.outages += 1;
                self.store.0.down.store(true, Ordering::Relaxed);
                self.running.push((until, Repair::RestoreStore));
            }
            _ => {
                let every = self.random.random_range(0..60);
                self.store.0.fails.store(every, Ordering::Relaxed);
            }
        }
    }
}
