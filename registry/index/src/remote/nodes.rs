//! The index nodes that a process without one knows, and which of them it calls next.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;

use super::{QUERY_ATTEMPT_TIMEOUT, REMOTE_RETRY_DELAY, RemoteOptions};
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::query::Cluster;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::dial::{Dialer, resolve_nodes};
use roadstead_protocol::rpc::messages::{ClusterInfo, NodeStatus};
use roadstead_protocol::rpc::paths::{CLUSTER_INFO_PATH, STATUS_PATH};

/// How long a node may take to report its cluster.
const NODE_PROBE_TIMEOUT: Duration = Duration::from_millis(500);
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
}

impl IndexNodes {
    pub(super) fn new(options: &RemoteOptions) -> Self {
        Self {
            names: options.index.clone(),
            addresses: options.addresses.clone(),
            dialer: Arc::clone(&options.dialer),
            peers: Mutex::default(),
            known: Mutex::new(options.index.clone()),
            last_resolved: Mutex::default(),
            leader: Mutex::default(),
            next: AtomicUsize::new(options.first_node),
        }
    }

    fn peer(&self, address: &str) -> Peer {
        let mut peers = lock(&self.peers);
        peers.entry(address.to_owned()).or_insert_with(|| Peer::new(address, Arc::clone(&self.dialer))).clone()
    }

    pub(super) fn count(&self) -> usize {
        lock(&self.known).len()
    }

    /// The known leader if the leader is needed, otherwise the node that answered last.
    pub(super) fn pick(&self, leader: bool) -> Option<Peer> {
        if leader && let Some(address) = lock(&self.leader).clone() {
            return Some(self.peer(&address));
        }
        let known = lock(&self.known);
        let at = self.next.load(Ordering::Relaxed);
        let address = known.get(at % known.len().max(1))?.clone();
        drop(known);
        Some(self.peer(&address))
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

    /// Moves on to the next node, if this one is still the one to be called: many calls may find out at once that it
    /// does not answer.
    fn skip(&self, peer: &Peer) {
        let known = lock(&self.known);
        let at = self.next.load(Ordering::Relaxed);
        if known.get(at % known.len().max(1)).is_some_and(|address| address == peer.address()) {
            let _ = self.next.compare_exchange(at, at + 1, Ordering::Relaxed, Ordering::Relaxed);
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

    fn all(&self) -> Vec<String> {
        lock(&self.known).clone()
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        self.all().iter().map(|address| self.peer(address)).collect()
    }

    async fn cluster_at(&self, address: &str) -> Result<Cluster, CallError> {
        Ok(self.peer(address).call::<(), ClusterInfo>(CLUSTER_INFO_PATH, &(), NODE_PROBE_TIMEOUT).await?.cluster)
    }

    /// The status of each node, or why it does not answer.
    pub(super) async fn statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        let asked = self.all().into_iter().map(|address| async move {
            let status = self.peer(&address).call::<(), NodeStatus>(STATUS_PATH, &(), QUERY_ATTEMPT_TIMEOUT).await;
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
                self.peer(&address).call::<(), ClusterInfo>(CLUSTER_INFO_PATH, &(), QUERY_ATTEMPT_TIMEOUT).await
            });
            let (answers, errors): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().partition(Result::is_ok);

            let answers: Vec<ClusterInfo> = answers.into_iter().filter_map(Result::ok).collect();
            let agreeing = |info: &ClusterInfo| answers.iter().filter(|other| other.cluster == info.cluster).count();
            if let Some(info) = answers.iter().max_by_key(|info| agreeing(info)) {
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
