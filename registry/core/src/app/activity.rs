//! [`Activity`]: counts the requests and bytes of clients, and keeps their refusals, until [`reporter`] sends them to the index nodes.
//!
//! Every request passes here. Each thread counts under a lock of its own, and a known client allocates nothing.

pub mod reporter;

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use roadstead_protocol::activity::ledger::{Client, Ledger, Traffic};
use roadstead_protocol::activity::refusals::{RefusalKey, Refusals, Repeats};
use roadstead_protocol::activity::tally::Counts;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

const SHARDS: usize = 16;
/// A shard with this many entries moves them into the bounded tallies.
const MAX_SHARD_ENTRIES: usize = 256;
/// The most bytes that are kept of a subject. Issuers choose theirs.
const MAX_SUBJECT_BYTES: usize = 255;

#[derive(Debug, Default)]
pub struct Activity {
    hasher: RandomState,
    shards: [Shard; SHARDS],
    traffic: Mutex<Traffic>,
    refusals: Mutex<Refusals>,
}

/// The keys are hashes, so that a lookup needs no copy of the names. Aligned, so that threads share no cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard(Mutex<ShardEntries>);

type ShardEntries = HashMap<u64, (Client, Option<RepositoryName>, Counts)>;

/// To whom and to what a request is attributed.
#[derive(Clone, Copy, Debug)]
pub struct Attribution<'a> {
    pub subject: Option<&'a str>,
    pub address: IpAddr,
    pub repository: Option<&'a RepositoryName>,
}

impl Attribution<'_> {
    pub fn account(&self) -> Option<String> {
        self.subject.map(|subject| subject[..subject.floor_char_boundary(MAX_SUBJECT_BYTES)].into())
    }
}

impl Activity {
    pub fn count(&self, to: Attribution<'_>, counts: Counts) {
        let key = self.hasher.hash_one((to.subject.ok_or(to.address), to.repository));
        let mut entries = lock(&self.shards[shard_of_thread()].0);
        let new = || {
            let client = to.account().map_or(Client::Anonymous(to.address), Client::Account);
            (client, to.repository.cloned(), Counts::default())
        };
        entries.entry(key).or_insert_with(new).2.add(counts);

        if entries.len() >= MAX_SHARD_ENTRIES {
            self.empty_shard(&mut entries);
        }
    }

    pub fn record_refusal(&self, key: RefusalKey, repeats: Repeats) {
        lock(&self.refusals).add(key, repeats);
    }

    /// Returns everything since the last call.
    fn take(&self, now: Time) -> Ledger {
        for shard in &self.shards {
            self.empty_shard(&mut lock(&shard.0));
        }
        let traffic = std::mem::take(&mut *lock(&self.traffic));
        let refusals = std::mem::take(&mut *lock(&self.refusals));
        Ledger::new(now, traffic, refusals)
    }

    fn empty_shard(&self, entries: &mut ShardEntries) {
        let mut traffic = lock(&self.traffic);
        for (_, (client, repository, counts)) in entries.drain() {
            traffic.add(client, repository, counts);
        }
    }
}

/// The time of this host. The index time will not do: it stands still on an idle follower, and then jumps.
pub fn host_time() -> Time {
    Time(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}

fn shard_of_thread() -> usize {
    static THREADS: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static SHARD: usize = THREADS.fetch_add(1, Ordering::Relaxed) % SHARDS);
    SHARD.with(|shard| *shard)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use roadstead_protocol::activity::tally::MAX_TALLIED_NAMES;

    #[test]
    fn a_client_that_spreads_over_many_repositories_stays_on_top_of_a_flood_of_addresses() {
        let activity = Activity::default();
        let one = Counts { requests: 1, ..Counts::default() };
        std::thread::scope(|scope| {
            for thread in 0..4_u32 {
                let activity = &activity;
                scope.spawn(move || {
                    for number in 0..5000 {
                        let address = Ipv4Addr::from(thread << 16 | number).into();
                        let repository = format!("app{thread}-{number}").parse().unwrap();
                        let subject = (number % 10 == 0).then_some("robot:ci");
                        activity.count(Attribution { subject, address, repository: Some(&repository) }, one);
                    }
                });
            }
        });

        let traffic = activity.take(Time(0)).traffic_since(Time(0));
        assert_eq!(traffic.total.requests, 20_000);
        assert!(traffic.clients.iter().count().max(traffic.pairs.iter().count()) <= MAX_TALLIED_NAMES);
        let (client, counts) = traffic.clients.iter().max_by_key(|(_, counts)| counts.requests).unwrap();
        assert_eq!(*client, Client::Account("robot:ci".into()));
        assert!((1800..=2000).contains(&counts.requests), "{counts:?}");
        assert_eq!(activity.take(Time(0)).traffic_since(Time(0)).total, Counts::default());
    }
}
