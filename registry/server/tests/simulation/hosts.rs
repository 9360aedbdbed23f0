//! What runs on a simulated host: an index node or a registry process, assembled as in `cli/serve`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use roadstead::features::Workers;
use roadstead::features::mirrors::configured::ConfiguredMirrors;
use roadstead::http::handle;
use roadstead_config::Config;
use roadstead_core::app::App;
use roadstead_core::app::request_metrics::HttpMetrics;
use roadstead_core::listener::ClientConnection;
use roadstead_core::reclaim::{self, ReclaimMetrics, Reclaimer};
use roadstead_index::clock::WallClock;
use roadstead_index::free_space::FreeSpace;
use roadstead_index::local::{self, LocalIndex};
use roadstead_index::metrics::IndexMetrics;
use roadstead_index::raft::types::Runtime;
use roadstead_index::raft::{Node, NodeOptions};
use roadstead_index::remote::{RemoteIndex, RemoteOptions};
use roadstead_index::rpc_server::NodeRpcServer;
use roadstead_index::{Index, cluster_monitor};
use roadstead_protocol::query::GetStatus;
use roadstead_protocol::rpc::{Role, server};
use roadstead_types::time::Time;
use tokio_util::sync::CancellationToken;
use turmoil::net::TcpListener;

use super::network::{CLIENT_PORT, PEER_PORT, SimulatedDial, SimulatedListener};
use super::store::SimulatedStore;
use super::world::Extra;

/// The start of the simulated time, in milliseconds since 1970.
const SIMULATION_START_MS: u64 = 1_790_000_000_000;
pub const GRACE_MS: u64 = 5_000;
pub const UNDO_MS: u64 = 4_000;
pub const LEASE_SECONDS: u64 = 2;

pub type HostResult = Result<(), Box<dyn std::error::Error>>;

pub fn true_time() -> Time {
    Time(SIMULATION_START_MS + turmoil::sim_elapsed().unwrap_or_default().as_millis() as u64)
}

/// The clock of a host, which is wrong by `skew` milliseconds.
fn wall(skew: i64) -> WallClock {
    Arc::new(move || Time(true_time().0.saturating_add_signed(skew)))
}

pub fn address(host: &str) -> String {
    format!("{host}:{PEER_PORT}")
}

/// The configuration of an index node.
fn node_config() -> Config {
    let mut config = Config::default();
    config.reclaim.grace_seconds = GRACE_MS / 1000;
    config.reclaim.undo_seconds = UNDO_MS / 1000;
    config.reclaim.reader_pause_seconds = 2;
    config.reclaim.interval_seconds = 1;
    config.blobs.scrub_days = 0;
    config.retention.interval_seconds = 1;
    config
}

/// An index node. It may crash at any moment, and start again with the same directory.
pub async fn run_index_node(
    id: u64,
    name: String,
    directory: PathBuf,
    store: SimulatedStore,
    (skew, has_workers): (i64, bool),
    seed: u64,
) -> HostResult {
    let metrics = prometheus::Registry::new();
    let index_metrics = IndexMetrics::register(&metrics)?;
    let options = NodeOptions {
        directory: directory.clone(),
        dialer: Some(Arc::new(SimulatedDial)),
        election: 600,
        snapshot_entries: 60,
        id: Some(id),
    };
    let node = loop {
        // The database of a crashed host is released by threads that are not simulated.
        match Runtime::scope(seed, Node::start(&options, &index_metrics)).await {
            Ok(node) => break node,
            Err(error) if error.to_string().contains("ock") => std::thread::sleep(Duration::from_millis(5)),
            Err(error) => return Err(format!("{error}: {:?}", std::error::Error::source(&error)).into()),
        }
    };
    let local = LocalIndex::new(node, index_metrics, FreeSpace::new(&directory, 0), false, wall(skew))?;
    let answers = Arc::new(NodeRpcServer::new(local.clone(), &address(&name)));
    let listener = SimulatedListener::bind(PEER_PORT, Role::Index).await?;
    tokio::spawn(server::serve_peers(listener, answers, CancellationToken::new()));
    // The address for administrators.
    let answers = Arc::new(NodeRpcServer::new(local.clone(), &address(&name)));
    let listener = SimulatedListener::bind(PEER_PORT + 1, Role::Admin).await?;
    tokio::spawn(server::serve_peers(listener, answers, CancellationToken::new()));

    let cluster = loop {
        if let Some(cluster) = local::answer_from_state(local.node(), &GetStatus)?.cluster {
            break cluster;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    tokio::spawn(cluster_monitor::monitor_cluster(local.clone()));
    let index = Index::with_node(local.clone(), cluster);
    let reclaimer = Reclaimer {
        index: index.clone(),
        store: Arc::new(store.clone()),
        metrics: ReclaimMetrics::register(&metrics)?,
        archived: None,
    };
    let config = node_config();
    let _tasks = reclaimer.start(&config, &CancellationToken::new());
    if has_workers {
        Workers::new(&metrics)?.start(index.clone(), &config, &CancellationToken::new());
    }
    let mut prepared = None;
    loop {
        let health = local.node().health();
        if let Some(reason) = health.stopped {
            return Err(format!("{name} stopped: {reason}").into());
        }
        if index.is_leader() && prepared != Some(health.term) {
            let done = async {
                reclaim::claim_store(&store, index.cluster()).await?;
                index.set_gc_settings(reclaim::gc_settings(&config)).await?;
                Ok::<_, anyhow::Error>(())
            };
            if done.await.is_ok() {
                prepared = Some(health.term);
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Connects to the index nodes, as a registry process does.
pub async fn connect(
    number: usize,
    nodes: Vec<String>,
    metrics: &prometheus::Registry,
) -> Result<Index, prometheus::Error> {
    let options = RemoteOptions {
        index: nodes.clone(),
        addresses: nodes
            .iter()
            .map(|name| (name.clone(), SocketAddr::from(([127, 0, 0, 1], 1))))
            .collect::<BTreeMap<_, _>>(),
        dialer: Arc::new(SimulatedDial),
        manifest_cache_bytes: 0, // the content of the cache would depend on threads that are not simulated
        first_node: number,
    };
    let (remote, cluster) = RemoteIndex::connect(options, IndexMetrics::register(metrics)?).await;
    Ok(Index::with_remote(remote, cluster))
}

/// A registry process; it stores nothing itself.
pub async fn run_registry_process(
    number: usize,
    nodes: Vec<String>,
    store: SimulatedStore,
    extra: Extra,
) -> HostResult {
    let mirror = if let Extra::Mirror(name) = extra { Some(name) } else { None };
    let metrics = prometheus::Registry::new();
    let index = connect(number, nodes, &metrics).await?;
    let mut config = Config::default();
    config.access.anonymous = Some(roadstead_config::AnonymousAccess::Delete);
    config.blobs.inline_limit = 0;
    config.reclaim.grace_seconds = GRACE_MS / 1000;
    config.mirrors.public.extend(mirror.map(str::to_owned));
    config.mirrors.lease_seconds = LEASE_SECONDS;
    config.mirrors.prefetch = false; // the upstream has only the layers that clients request
    let configured = ConfiguredMirrors::read(&config.mirrors, &config.server)?;
    let auth = roadstead_core::login::authenticate::Authenticator::new(&config.access)?;
    let store: Arc<dyn roadstead_store::Store> = Arc::new(store);
    let app = Arc::new(App {
        config,
        audit: roadstead_core::app::audit_log::AuditLog::default(),
        activity: roadstead_core::app::activity::Activity::default(),
        auth,
        index,
        cache: roadstead_store::cache::BlobCache::disabled(Arc::clone(&store)),
        store,
        metrics: HttpMetrics::register(&metrics)?,
        pulls: roadstead_core::app::pull_recorder::PullRecorder::default(),
        pull_counts: roadstead_core::app::pull_counter::PullCounter::default(),
        drain: roadstead_core::listener::drain::Drain::new(),
    });
    let app = roadstead::http::service::Services::open(app, &metrics).await?;
    while mirror.is_some() && app.mirrors.apply_configured(&configured).await.is_err() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    if extra == Extra::Replication {
        let app = Arc::clone(&app);
        tokio::spawn(async move { app.replications.run(&CancellationToken::new()).await });
    }
    let listener = TcpListener::bind((IpAddr::from(Ipv4Addr::UNSPECIFIED), CLIENT_PORT)).await?;
    loop {
        let (socket, peer) = listener.accept().await?;
        let app = Arc::clone(&app);
        tokio::spawn(async move {
            let service = service_fn(move |request: Request<Incoming>| {
                let app = Arc::clone(&app);
                async move {
                    Ok::<_, std::convert::Infallible>(
                        handle(
                            app,
                            request,
                            ClientConnection { peer, tls: false, certificate: None, is_known: Arc::default() },
                        )
                        .await,
                    )
                }
            });
            let _ = http1::Builder::new()
                .timer(TokioTimer::new())
                .auto_date_header(false)
                .serve_connection(TokioIo::new(socket), service)
                .await;
        });
    }
}
