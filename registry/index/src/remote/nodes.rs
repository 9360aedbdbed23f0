//! The index nodes that a process without one knows, and which of them it calls next.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;

use super::standings::{CallKind, Standing, Standings, View};
use super::{REMOTE_RETRY_DELAY, RemoteOptions};
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::failure::Failure;
use roadstead_protocol::query::Cluster;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::dial::{Dialer, resolve_nodes};
use roadstead_protocol::rpc::messages::{ClusterInfo, NodeStatus};
use roadstead_protocol::rpc::paths::{CLUSTER_INFO_PATH, STATUS_PATH};

/// How long a node may take to report its cluster.
const NODE_PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// A node that does not report its status within this time is silent.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1500);
/// How old the standing of a node may be: if it is well, if it is not, and while a call is overdue.
const WELL_STANDING_AGE: Duration = Duration::from_secs(3);
const UNWELL_STANDING_AGE: Duration = Duration::from_millis(400);
const OVERDUE_STANDING_AGE: Duration = Duration::from_millis(250);
/// A call is overdue after this time. From then on, it looks at the standings in this interval.
const OVERDUE_AFTER: Duration = Duration::from_millis(250);
const OVERDUE_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// How long a node stays known after its name has stopped resolving. The name of a pod that restarts is missing for some seconds, and
/// the node may be the leader before the names are resolved again.
const MISSING_NAME_GRACE: Duration = Duration::from_mins(1);

/// The known index nodes, and which of them to call next.
#[derive(Debug)]
pub(super) struct IndexNodes {
    names: Vec<String>,
    addresses: BTreeMap<String, SocketAddr>,
    dialer: Arc<dyn Dialer>,
    peers: Mutex<BTreeMap<String, Peer>>,
    known: Mutex<Vec<String>>,
    /// When each name last resolved to a single node.
    last_resolved: Mutex<BTreeMap<String, Instant>>,
    leader: Mutex<Option<String>>,
    next: AtomicUsize,
    standings: Mutex<Standings>,
    /// The ID of the cluster, once a node has reported it.
    cluster: OnceLock<String>,
}

impl IndexNodes {
    pub(super) fn new(options: &RemoteOptions) -> Arc<Self> {
        Arc::new(Self {
            names: options.index.clone(),
            addresses: options.addresses.clone(),
            dialer: Arc::clone(&options.dialer),
            peers: Mutex::default(),
            known: Mutex::new(options.index.clone()),
            last_resolved: Mutex::default(),
            leader: Mutex::default(),
            next: AtomicUsize::new(options.first_node),
            standings: Mutex::default(),
            cluster: OnceLock::new(),
        })
    }

    fn peer(&self, address: &str) -> Peer {
        let mut peers = lock(&self.peers);
        peers.entry(address.to_owned()).or_insert_with(|| Peer::new(address, Arc::clone(&self.dialer))).clone()
    }

    /// The best node that is not among those `called`: the known leader for a command, otherwise the one that has answered last, unless
    /// another one has a better standing.
    pub(super) fn pick(&self, kind: CallKind, called: &[String], accepts_silent: bool) -> Option<Peer> {
        if kind == CallKind::Command
            && let Some(leader) = lock(&self.leader).as_ref().filter(|leader| !called.contains(leader))
        {
            return Some(self.peer(leader));
        }

        let known = lock(&self.known);
        let standings = lock(&self.standings);
        let first = self.next.load(Ordering::Relaxed) % known.len().max(1);
        let in_turn = known.iter().cycle().skip(first).take(known.len());
        let best = in_turn.filter(|address| !called.contains(address)).min_by_key(|address| standings.of(address))?;
        (accepts_silent || standings.of(best) != Standing::Silent).then(|| self.peer(best))
    }

    pub(super) fn is_silent(&self, peer: &Peer) -> bool {
        lock(&self.standings).of(peer.address()) == Standing::Silent
    }

    /// What delays or stops all commands, as far as the nodes have reported it.
    pub(super) fn ailment(&self) -> Option<Failure> {
        let nodes = lock(&self.known).len();
        lock(&self.standings).ailment(nodes)
    }

    /// Watches a call that is sent to `peer` now, and returns when another node should get it.
    pub(super) async fn wait_for_reason_to_leave(self: &Arc<Self>, peer: &Peer, kind: CallKind) -> &'static str {
        let began = Instant::now();
        tokio::time::sleep(OVERDUE_AFTER).await;
        loop {
            for address in self.all().iter().map(String::as_str).chain([peer.address()]) {
                self.probe(address, OVERDUE_STANDING_AGE);
            }

            tokio::time::sleep(OVERDUE_CHECK_INTERVAL).await;
            if let Some(reason) = lock(&self.standings).reason_to_leave(peer.address(), kind, began, Instant::now()) {
                return reason;
            }
        }
    }

    /// Probes the nodes whose standings are too old.
    pub(super) fn refresh_standings(self: &Arc<Self>) {
        for address in self.all() {
            let is_well = lock(&self.standings).of(&address) == Standing::Well;
            self.probe(&address, if is_well { WELL_STANDING_AGE } else { UNWELL_STANDING_AGE });
        }
        lock(&self.standings).forget_older(2 * WELL_STANDING_AGE, Instant::now());
    }

    /// Asks a node for its status in a task of its own, unless its standing is younger than `max_age`.
    fn probe(self: &Arc<Self>, address: &str, max_age: Duration) {
        let began = Instant::now();
        if !lock(&self.standings).begin_probe(address, max_age, began) {
            return;
        }

        let nodes = Arc::clone(self);
        let peer = self.peer(address);
        tokio::spawn(async move {
            let answer = peer.call::<(), NodeStatus>(STATUS_PATH, &(), STATUS_TIMEOUT).await;
            let standing = match &answer {
                Ok(status) if status.cluster.as_ref() != nodes.cluster.get() => Standing::Refusing,
                Ok(status) if status.lacks_quorum => Standing::NoQuorum,
                Ok(status) if status.has_slow_disk() => Standing::SlowDisk,
                Ok(_) => Standing::Well,
                Err(CallError::Unreachable { reason, .. }) if reason.kind() == ErrorKind::TimedOut => Standing::Silent,
                // The connection to a silent node is closed when its pings time out, which can be early in a probe.
                Err(CallError::Unanswered { .. }) if began.elapsed() >= STATUS_TIMEOUT || nodes.is_silent(&peer) => {
                    Standing::Silent
                }
                Err(_) => Standing::Refusing,
            };

            let view = answer.as_ref().ok().map(View::from);
            lock(&nodes.standings).end_probe(peer.address(), standing, view, Instant::now());
        });
    }

    /// Records the leader that `peer` reported. If it knows none, the next node is called.
    pub(super) fn record_leader(&self, leader: Option<String>, peer: &Peer) {
        let mut now = lock(&self.leader);
        match leader {
            Some(leader) if leader != peer.address() => *now = Some(leader),
            _ => {
                *now = None;
                drop(now);
                self.skip(peer);
            }
        }
    }

    /// Makes another node the next one to be called.
    pub(super) fn skip_node(&self, peer: &Peer) {
        let mut leader = lock(&self.leader);
        if leader.as_deref() == Some(peer.address()) {
            *leader = None;
        }
        drop(leader);
        self.skip(peer);
    }

    /// Puts this node at the end of the turn.
    fn skip(&self, peer: &Peer) {
        if let Some(at) = lock(&self.known).iter().position(|address| address == peer.address()) {
            self.next.store(at + 1, Ordering::Relaxed);
        }
    }

    /// Whether any node of the cluster answers.
    pub(super) async fn check_reachable(&self, cluster: &Cluster) -> Result<(), String> {
        let mut reason = "no index node is known".to_owned();
        for address in self.all() {
            match self.cluster_at(&address).await {
                Ok(reported) if reported == *cluster => return Ok(()),
                Ok(_) => reason = format!("{address} belongs to another cluster, or to a restored copy of this one"),
                Err(error) => reason = error.to_string(),
            }
        }
        Err(reason)
    }

    /// The cluster that the nodes belong to, if all that answer belong to a different one than `cluster`.
    pub(super) async fn other_cluster(&self, cluster: &Cluster) -> Option<Cluster> {
        let mut other = None;
        for address in self.all() {
            match self.cluster_at(&address).await {
                Ok(reported) if reported == *cluster => return None,
                Ok(reported) => other = Some(reported),
                Err(_) => {} // it tells nothing
            }
        }
        other
    }

    /// The addresses of all nodes, the best first.
    fn all(&self) -> Vec<String> {
        let mut all = lock(&self.known).clone();
        let standings = lock(&self.standings);
        all.sort_by_key(|address| standings.of(address));
        all
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        self.all().iter().map(|address| self.peer(address)).collect()
    }

    async fn cluster_at(&self, address: &str) -> Result<Cluster, CallError> {
        Ok(self.peer(address).call::<(), ClusterInfo>(CLUSTER_INFO_PATH, &(), NODE_PROBE_TIMEOUT).await?.cluster)
    }

    /// The status of each node, or why it does not answer.
    pub(super) async fn statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        let known = lock(&self.known).clone();
        let asked = known.into_iter().map(|address| async move {
            let status = self.peer(&address).call::<(), NodeStatus>(STATUS_PATH, &(), STATUS_TIMEOUT).await;
            (address, status.map_err(|error| error.to_string()))
        });
        join_all(asked).await
    }

    /// Resolves the names again.
    pub(super) async fn resolve_names(&self) {
        let nodes = resolve_nodes(&self.names, &self.addresses).await;
        if !nodes.is_empty() {
            *lock(&self.known) = with_missing_names(nodes, &self.names, &mut lock(&self.last_resolved), Instant::now());
        }
    }

    /// Calls all nodes until one reports its cluster. If they disagree, one of them is misplaced, and the majority is
    /// right.
    pub(super) async fn wait_for_cluster(&self) -> ClusterInfo {
        let log = LogDedup::new();
        loop {
            self.resolve_names().await;
            let asked = self.all().into_iter().map(|address| async move {
                self.peer(&address).call::<(), ClusterInfo>(CLUSTER_INFO_PATH, &(), STATUS_TIMEOUT).await
            });
            let (answers, errors): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().partition(Result::is_ok);

            let answers: Vec<ClusterInfo> = answers.into_iter().filter_map(Result::ok).collect();
            let agreeing = |info: &ClusterInfo| answers.iter().filter(|other| other.cluster == info.cluster).count();
            if let Some(info) = answers.iter().max_by_key(|info| agreeing(info)) {
                self.cluster.get_or_init(|| info.cluster.id.clone());
                return info.clone();
            }

            if let Some(Err(error)) = errors.first()
                && log.is_due(&error.to_string())
            {
                tracing::warn!(%error, "waiting for the index");
            }
            tokio::time::sleep(REMOTE_RETRY_DELAY * 4).await;
        }
    }
}

/// Adds to the resolved `nodes` those `names` that are missing now but resolved a short time ago.
fn with_missing_names(
    mut nodes: Vec<String>,
    names: &[String],
    last_resolved: &mut BTreeMap<String, Instant>,
    now: Instant,
) -> Vec<String> {
    for name in names {
        if nodes.contains(name) {
            last_resolved.insert(name.clone(), now);
        } else if last_resolved.get(name).is_some_and(|at| now.duration_since(*at) < MISSING_NAME_GRACE) {
            nodes.push(name.clone());
        }
    }
    nodes
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // No holder of these locks can panic in the middle of a change.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_stays_known_for_a_minute_after_its_name_has_stopped_resolving() {
        let names = ["a", "b", "never"].map(String::from);
        let (start, mut last_resolved) = (Instant::now(), BTreeMap::new());
        let mut known_at = |seconds, nodes: &[String]| {
            with_missing_names(nodes.to_vec(), &names, &mut last_resolved, start + Duration::from_secs(seconds))
        };
        assert_eq!(known_at(0, &names[..2]), ["a", "b"]);
        assert_eq!(known_at(59, &names[1..2]), ["b", "a"]);
        assert_eq!(known_at(60, &names[1..2]), ["b"]);
        assert_eq!(known_at(65, &names[..1]), ["a", "b"]);
    }
}
