//! One run: its hosts, clients and faults, and the checks at its end.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roadstead_protocol::rpc::client::Peer;
use roadstead_protocol::rpc::messages::{BootstrapCluster, JoinCluster, JoinReply};
use roadstead_protocol::rpc::paths::{BOOTSTRAP_PATH, JOIN_PATH};

use super::check::{Operation, is_linearizable};
use super::client::{Client, ClientLog, SharedClientLog};
use super::faults::{FaultCounts, Faults};
use super::hosts::{self, HostResult, address};
use super::network::{PEER_PORT, SimulatedDial};
use super::store::SimulatedStore;

const INDEX_NODE_COUNT: u64 = 3;
const REGISTRY_COUNT: usize = 2;
const CLIENT_COUNT: u64 = 4;
const SIMULATED_TAG_COUNT: u64 = 4;
/// When faults end, when the clients end, and the maximum length of a run.
const FAULTS_END: Duration = Duration::from_secs(25);
const CLIENTS_END: Duration = Duration::from_secs(30);
const MAX_SIMULATED_TIME: Duration = Duration::from_secs(100);
const YEAR_MS: i64 = 365 * 24 * 3_600_000;

/// The statistics of a run.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Report {
    pub trace: Vec<String>,
    operations: u64,
    unknown: u64,
    images: u64,
    restored: u64,
    reads: u64,
    faults: FaultCounts,
    store_failures: u64,
    wall: Duration,
}

impl Report {
    pub fn summary(&self) -> String {
        format!(
            "{} operations ({} without an answer), {} images ({} after a deletion and undo) read back by {} reads, {} crashes, {} partitions, {} outages, {} failures of the store, {:.1} s",
            self.operations,
            self.unknown,
            self.images,
            self.restored,
            self.reads,
            self.faults.crashes,
            self.faults.partitions,
            self.faults.outages,
            self.store_failures,
            self.wall.as_secs_f64()
        )
    }

    pub fn add(&mut self, other: &Self) {
        self.operations += other.operations;
        self.unknown += other.unknown;
        self.images += other.images;
        self.restored += other.restored;
        self.reads += other.reads;
        self.store_failures += other.store_failures;
        self.wall += other.wall;
        self.faults.crashes += other.faults.crashes;
        self.faults.partitions += other.faults.partitions;
        self.faults.outages += other.faults.outages;
    }

    /// Fails if there were too few operations or faults to prove anything.
    pub fn assert_coverage(&self) {
        assert!(self.operations > 500, "INVALID: too few operations: {}", self.summary());
        assert!(self.images > 50 && self.restored > 10, "INVALID: too few images: {}", self.summary());
        assert!(self.faults.crashes > 3 && self.faults.partitions > 3, "INVALID: too few faults: {}", self.summary());
        assert!(
            self.unknown * 2 < self.operations,
            "INVALID: too many operations without an answer: {}",
            self.summary()
        );
    }
}

/// The hosts of a cluster, without clients.
pub struct Cluster {
    pub sim: turmoil::Sim<'static>,
    pub store: SimulatedStore,
    pub index: Vec<String>,
    pub registries: Vec<String>,
    pub directory: tempfile::TempDir,
}

/// What a cluster does besides pushes and pulls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Extra {
    Nothing,
    /// The registry processes define a mirror of this name.
    Mirror(&'static str),
    /// The leader runs retention and webhooks.
    Worker,
    Replication,
}

pub fn cluster(seed: u64, extra: Extra) -> Cluster {
    roadstead_types::random::seed(seed);
    let mut random = SmallRng::seed_from_u64(seed);
    let sim = turmoil::Builder::new()
        .simulation_duration(MAX_SIMULATED_TIME)
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(Duration::from_micros(200))
        .max_message_latency(Duration::from_millis(random.random_range(2..15)))
        .rng_seed(seed)
        .build();
    add_cluster(sim, "", (seed, random), extra)
}

/// The names of its hosts begin with `site`.
pub fn add_cluster(
    mut sim: turmoil::Sim<'static>,
    site: &str,
    (seed, mut random): (u64, SmallRng),
    extra: Extra,
) -> Cluster {
    let (store, directory) = (SimulatedStore::default(), tempfile::tempdir().unwrap());
    let index: Vec<String> = (1..=INDEX_NODE_COUNT).map(|id| format!("{site}index-{id}")).collect();
    let registries: Vec<String> = (1..=REGISTRY_COUNT).map(|number| format!("{site}registry-{number}")).collect();
    // In most runs the clock of one host is a year off. A majority of the clocks must agree to bootstrap a cluster.
    let wrong = random.random_range(0..=INDEX_NODE_COUNT);
    let off = if random.random_bool(0.5) { YEAR_MS } else { -YEAR_MS };
    for (id, name) in (1..=INDEX_NODE_COUNT).zip(&index) {
        let skew = if id == wrong { off } else { 0 };
        let (name, directory, store) = (name.clone(), directory.path().join(name), store.clone());
        let starts = Rc::new(RefCell::new(0_u64));
        sim.host(name.clone(), move || {
            *starts.borrow_mut() += 1;
            let seed = seed.wrapping_mul(1000) + id * 100 + *starts.borrow();
            hosts::run_index_node(
                id,
                name.clone(),
                directory.clone(),
                store.clone(),
                (skew, extra == Extra::Worker),
                seed,
            )
        });
    }
    let addresses: Vec<String> = index.iter().map(|name| address(name)).collect();
    for (number, name) in registries.iter().enumerate() {
        let (nodes, store) = (addresses.clone(), store.clone());
        sim.host(name.clone(), move || hosts::run_registry_process(number, nodes.clone(), store.clone(), extra));
    }
    sim.client(format!("{site}admin"), bootstrap(seed, index.clone()));
    Cluster { sim, store, index, registries, directory }
}

/// Steps until a time. Returns whether the clients are done.
pub fn step_until(sim: &mut turmoil::Sim<'_>, time: Duration, seed: u64) -> bool {
    while sim.elapsed() < time {
        if sim.step().unwrap_or_else(|error| panic!("seed {seed} at {:?}: {error}", sim.elapsed())) {
            return true;
        }
    }
    false
}

/// Runs one seed and checks the result.
pub fn run(seed: u64) -> Report {
    let began = Instant::now();
    let Cluster { mut sim, store, index, registries, directory: _directory } = cluster(seed, Extra::Nothing);
    let notes: SharedClientLog = Rc::new(RefCell::new(ClientLog::default()));
    for number in 0..CLIENT_COUNT {
        let client = Client {
            number,
            seed,
            registries: registries.clone(),
            keys: SIMULATED_TAG_COUNT,
            until: CLIENTS_END,
            notes: Rc::clone(&notes),
        };
        sim.client(format!("client-{number}"), client.run());
    }
    let mut faults = Faults::new(seed, index, registries, store.clone());
    loop {
        let done = sim.step().unwrap_or_else(|error| panic!("seed {seed} at {:?}: {error}", sim.elapsed()));
        faults.step(&mut sim, FAULTS_END);
        if done {
            break;
        }
    }
    let counts = faults.counts;
    drop(sim);
    let notes = notes.borrow();
    assert!(notes.wrong.is_empty(), "seed {seed}: {:#?}", notes.wrong);
    check_tags(seed, &notes.operations);
    Report {
        trace: notes.trace.clone(),
        operations: notes.operations.len() as u64,
        unknown: notes.operations.iter().filter(|operation| operation.outcome == super::check::Outcome::Unknown).count()
            as u64,
        images: notes.images,
        restored: notes.restored,
        reads: notes.reads,
        faults: counts,
        store_failures: store.0.failed.load(Ordering::Relaxed),
        wall: began.elapsed(),
    }
}

fn check_tags(seed: u64, operations: &[Operation]) {
    let mut keys: BTreeMap<u64, Vec<Operation>> = BTreeMap::new();
    for operation in operations {
        keys.entry(operation.key).or_default().push(operation.clone());
    }
    for (key, operations) in keys {
        if !is_linearizable(&operations) {
            let mut sorted = operations;
            sorted.sort_by_key(|operation| operation.began);
            panic!("seed {seed}: tag k{key} is not linearizable: {sorted:#?}");
        }
    }
}

/// Bootstraps the cluster, as `roadstead index init` does.
async fn bootstrap(seed: u64, index: Vec<String>) -> HostResult {
    let cluster = format!("simulated{seed}");
    let peer = |name: &str| Peer::new(&format!("{name}:{}", PEER_PORT + 1), std::sync::Arc::new(SimulatedDial));
    let timeout = Duration::from_secs(20);
    let mut members = Vec::new();
    for name in &index {
        let joined: JoinReply = loop {
            match peer(name).call(JOIN_PATH, &JoinCluster { cluster: cluster.clone(), epoch: None }, timeout).await {
                Ok(joined) => break joined,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        };
        members.push((joined.id, joined.name));
    }
    let request = BootstrapCluster { cluster, members };
    while peer(&index[0]).call::<_, ()>(BOOTSTRAP_PATH, &request, timeout).await.is_err() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
