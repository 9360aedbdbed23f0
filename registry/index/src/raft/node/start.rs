//! The start of a node: it opens and checks the volume, and then starts openraft on it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{BasicNode, Config, SnapshotPolicy};
use tokio::time::Instant;

use super::{Node, NodeError, Shared};
use crate::db::store::StateStore;
use crate::metrics::IndexMetrics;
use crate::raft::compaction::{CompactionPolicy, Compactor};
use crate::raft::log::Log;
use crate::raft::rejoin_check::check_rejoin;
use crate::raft::rollback_detection::{self, ObservedProgress};
use crate::raft::rpc_client::RaftNetwork;
use crate::raft::snapshot_receiver::SnapshotLock;
use crate::raft::state_dirs::StateDirs;
use crate::raft::state_machine::{StateMachine, read_applied};
use crate::raft::types::{NodeId, Raft};
use crate::raft::volume::{lock_volume, read_or_create_identity, sync_directories};
use crate::raft::{quarantine, read_index};
use crate::{atomic_file, state};
use roadstead_protocol::feature_level;
use roadstead_protocol::rpc::dial::Dialer;
use roadstead_protocol::rpc::volume_progress::VolumeProgress;

/// Log entries between two snapshots, and entries that stay in the log after a snapshot.
pub const DEFAULT_SNAPSHOT_ENTRIES: u64 = 10_000;
const RETAINED_LOG_ENTRIES: u64 = 1_000;
/// The default election timeout in milliseconds.
pub const DEFAULT_ELECTION_TIMEOUT_MS: u64 = 300;

/// The options for starting a node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub directory: PathBuf,
    /// Connects to other members. `None` for a standalone node, which forms a cluster of its own.
    pub dialer: Option<Arc<dyn Dialer>>,
    /// The election timeout in milliseconds; each node adds up to a third at random.
    pub election: u64,
    /// Log entries between two snapshots.
    pub snapshot_entries: u64,
    /// The id for a new volume; `None` for a random one.
    pub id: Option<NodeId>,
}

impl NodeOptions {
    /// A standalone node with the default options.
    pub fn standalone(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            dialer: None,
            election: DEFAULT_ELECTION_TIMEOUT_MS,
            snapshot_entries: DEFAULT_SNAPSHOT_ENTRIES,
            id: None,
        }
    }
}

impl Node {
    /// Opens the volume and starts the node. A standalone node is the leader when this returns. A node with peers may
    /// still be waiting for them, or for the call that adds it to a cluster.
    pub fn start<'a>(options: &'a NodeOptions, metrics: &'a IndexMetrics) -> BoxFuture<'a, Result<Self, NodeError>> {
        // An `async fn` is compiled in each crate that awaits it, and this one instantiates all of openraft.
        Box::pin(Self::open_and_start(options, metrics))
    }

    async fn open_and_start(options: &NodeOptions, metrics: &IndexMetrics) -> Result<Self, NodeError> {
        let directory = options.directory.as_path();
        let alone = options.dialer.is_none();
        let failed = |source| NodeError::Directory { directory: directory.to_owned(), source };

        atomic_file::create_private_dir(directory).map_err(failed)?;
        let lock = lock_volume(directory)?;
        quarantine::check_quarantine(directory)?;
        let generation = rollback_detection::start_generation(directory, random_start_id()).map_err(failed)?;
        let identity = read_or_create_identity(directory, alone, options.id)?;

        let states = StateDirs::new(directory);
        let store = StateStore::open(&states.current().map_err(failed)?)?;
        let unreadable = |error| failed(io::Error::other(error));
        let level = state::level(&store.view()).map_err(unreadable)?;
        feature_level::check_supported("the state", level, state::draft(&store.view()).map_err(unreadable)?)?;

        let metadata = read_applied(&store).map_err(failed)?;
        let applied = metadata.position.map_or(0, |position| position.index);
        let log = Log::open(&directory.join("log"), applied, metrics)?;
        // The directories themselves must be durable before anything in them is.
        sync_directories(directory).map_err(failed)?;

        let purged = log.purged().map_err(failed)?.map_or(0, |position| position.index);
        let end = log.last().map_or(purged, |position| position.index);
        if end < applied && applied > metadata.installed.unwrap_or_default() {
            return Err(NodeError::LogBehindState { log: end, state: applied });
        }
        if applied < purged {
            return Err(NodeError::StateBehindLog { log: purged, state: applied });
        }
        metrics.applied_position.set(applied as i64);

        let machine = StateMachine::new(states.clone(), store, metrics.clone());
        machine.attach(&log);

        let config = Config {
            cluster_name: identity.cluster.clone(),
            heartbeat_interval: (options.election / 4).clamp(25, 250),
            // In openraft a follower becomes a candidate after its lease (the largest timeout) plus a random timeout:
            // here after 3/3 to 4/3 of the configured timeout.
            election_timeout_min: options.election / 3,
            election_timeout_max: options.election * 2 / 3,
            enable_pre_vote: Some(true),
            // Snapshots and purging are left to the `Compactor`, which knows what must be retained.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            max_payload_entries: 256,
            install_snapshot_timeout: 1_800_000,
            // A leader that restarts would campaign without a pre-vote, and could depose its successor.
            enable_leader_restore: Some(false),
            ..Config::default()
        };
        let config = config.validate().map_err(NodeError::stopped)?;

        let cluster = Some(identity.cluster.clone()).filter(|cluster| !cluster.is_empty());
        let cluster_is_known = cluster.is_some();
        let network = RaftNetwork::new(identity.node, cluster, options.dialer.clone(), options.election);

        if options.dialer.is_some() && cluster_is_known {
            let vote = log.vote().map_err(failed)?;
            let end = log.last().map_or_else(|| log.purged(), |last| Ok(Some(last))).map_err(failed)?;
            let offered = VolumeProgress { generation, term: vote.map_or(0, |vote| vote.term), end };
            if let Err(refused) = check_rejoin(&network, identity.node, &metadata.members.nodes, &offered).await {
                quarantine::quarantine(directory, &refused).map_err(failed)?;
                return Err(NodeError::Refused { file: directory.join(quarantine::QUARANTINE_FILE), refused });
            }
        }

        let raft = Raft::new(identity.node, Arc::new(config), network.clone(), log.clone(), machine.clone())
            .await
            .map_err(NodeError::stopped)?;

        let entries = options.snapshot_entries;
        let compaction_policy = CompactionPolicy {
            snapshot_interval: entries,
            retained_entries: RETAINED_LOG_ENTRIES.min(entries),
            retention: network.log_retention().clone(),
        };
        let compactor =
            Compactor::start(raft.clone(), machine.clone(), log.clone(), compaction_policy.clone(), metrics.clone());

        let shared = Arc::new(Shared {
            id: identity.node,
            directory: directory.to_owned(),
            identity: Mutex::new(identity),
            network,
            states,
            snapshot_lock: SnapshotLock::default(),
            generation,
            observed_progress: ObservedProgress::default(),
            member_shortages: ArcSwap::default(),
            succession: ArcSwapOption::empty(),
            began: Instant::now(),
            last_leader_contact: AtomicU64::new(0),
            last_majority_contact: AtomicU64::new(0),
            freshness_mark: Mutex::default(),
            conflict_reported: AtomicBool::new(false),
            compaction_policy,
            compactor,
            _lock: lock,
        });
        let node = Self { raft, machine, log, shared };

        // The closure must not hold the node, which would then never be dropped.
        let metrics = node.raft.metrics();
        let id = node.shared.id;
        node.network().set_quorum_age(move || read_index::time_since_quorum(&metrics.borrow_watched(), id));

        node.begin(alone).await?;
        Ok(node)
    }

    /// Forms the cluster of a standalone node. Waits until a single voter has elected itself, which it does at once.
    async fn begin(&self, alone: bool) -> Result<(), NodeError> {
        if self.raft.is_initialized().await.map_err(NodeError::stopped)? {
            let voters = self.members().into_iter().filter(|member| member.voter);
            if !voters.map(|member| member.id).eq([self.shared.id]) {
                return Ok(());
            }
        } else if alone {
            let members = std::collections::BTreeMap::from([(self.shared.id, BasicNode::new("self"))]);
            self.raft.initialize(members).await.map_err(NodeError::stopped)?;
        } else {
            return Ok(());
        }

        self.raft
            .wait(Some(Duration::from_secs(10)))
            .metrics(|metrics| metrics.current_leader.is_some(), "a leader is known")
            .await
            .map_err(|error| NodeError::NoLeader(error.to_string()))?;
        Ok(())
    }
}

/// A random id for this start. Without randomness it is derived from the time.
fn random_start_id() -> u64 {
    roadstead_types::random::bytes().map_or_else(|_| ulid::Ulid::new().0 as u64, u64::from_le_bytes)
}
