//! `roadstead serve`: assembles the process for its role, runs it, and shuts it down in order.

mod clients;
mod node;
mod startup_message;
mod systemd;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

use super::certificate_files;
use super::readiness::Readiness;
use super::readiness::endpoints::AdminHandler;
use crate::api::calls::AdminRpcServer;
use roadstead_client::{ConfigArgs, Failure};
use roadstead_config::warnings::warnings;
use roadstead_config::{Config, Role, telemetry};
use roadstead_core::listener::ConnectionLimits;
use roadstead_core::listener::accept::{self, ListenerService};
use roadstead_core::listener::drain::{Drain, Signals};
use roadstead_core::listener::metrics::ServerMetrics;
use roadstead_core::login::everyone::Everyone;
use roadstead_index::Index;
use roadstead_index::archive::admin_rpc::BackupRpcHandler;
use roadstead_index::archive::backups::Backups;
use roadstead_store::Store;

/// The most connections that the admin listener serves at once.
const MAX_ADMIN_CONNECTIONS: usize = 64;
/// Connections that the kernel queues until they are accepted, unless its own limit is lower (`net.core.somaxconn`). A
/// client that finds the queue full retries only after a second, which would happen when all nodes connect at once.
const LISTEN_BACKLOG: u32 = 4096;
/// How long connections and background work may take to stop after they were told to.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Open files that are not connections: those of the index, and objects that are read or written.
const RESERVED_FILES: u64 = 256;

#[derive(Debug, clap::Args)]
pub(crate) struct ServeArgs {
    #[command(flatten)]
    config: ConfigArgs,
    /// Scan images for vulnerabilities, with trivy from the PATH (scanning.enabled).
    #[arg(long)]
    scan: bool,
}

impl ServeArgs {
    pub fn load(mut self) -> Result<Config, Failure> {
        self.config.set.extend(self.scan.then(|| "scanning.enabled=true".to_owned()));
        self.config.load()
    }
}

/// Runs the registry until a signal stops it.
pub(crate) fn run(config: Config) -> anyhow::Result<()> {
    telemetry::init_logging(&config.log)?;
    for warning in warnings(&config).iter().chain(&certificate_files::check_files(&config).warnings) {
        tracing::warn!("{warning}");
    }
    let runtime = super::data_limit::runtime().context("could not start the runtime")?;
    let result = runtime.block_on(serve(config));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result
}

async fn serve(config: Config) -> anyhow::Result<()> {
    anyhow::ensure!(
        config.server.role != Role::All || config.cluster.index.is_empty(),
        "cluster.index names index nodes, but server.role is \"all\", a registry of its own; set server.role to \"index\" or \"registry\", \
         or remove cluster.index"
    );
    let process = Process::start(&config).await?;
    match config.server.role {
        Role::All | Role::Registry => Box::pin(clients::serve(process, config)).await,
        Role::Index => Box::pin(node::serve(process, config)).await,
    }
}

/// The parts that all roles share: signals, metrics, and the admin listener, which reports health.
struct Process {
    signals: Signals,
    registry: Registry,
    server_metrics: ServerMetrics,
    limits: ConnectionLimits,
    drain: Drain,
    readiness: Arc<Readiness>,
    admin_address: SocketAddr,
    admin_drain: Drain,
    admin: JoinHandle<()>,
}

impl Process {
    async fn start(config: &Config) -> anyhow::Result<Self> {
        let signals = Signals::new().context("could not register signal handlers")?;
        let registry = telemetry::metrics_registry().context("could not set up the metrics")?;
        telemetry::report_panics(&registry).context("could not set up the metrics of panics")?;
        let server_metrics =
            ServerMetrics::register(&registry).context("could not set up the metrics of the server")?;

        let limits = limits(config);
        let listener = bind(config.server.admin_listen, "server.admin_listen")?;
        let admin_address = listener.local_addr().context("could not get the address of server.admin_listen")?;

        let drain = Drain::new();
        let admin_drain = Drain::new();
        let readiness = Arc::new(Readiness::new(drain.clone()));

        // Start the admin listener first, so that a long startup does not look like a dead process.
        let service = ListenerService {
            handler: AdminHandler::new(Arc::clone(&readiness), registry.clone()),
            limits: ConnectionLimits { connections: MAX_ADMIN_CONNECTIONS, ..limits },
            certificates: None,
            metrics: server_metrics.clone(),
            drain: admin_drain.clone(),
            requests: TaskTracker::new(),
        };
        let admin = tokio::spawn(accept::run(listener, service));

        Ok(Self { signals, registry, server_metrics, limits, drain, readiness, admin_address, admin_drain, admin })
    }

    /// Stops the admin listener, which reports the progress of the shutdown until then.
    ///
    /// The closed `index` is durable, but dropping it waits for the compactions of its databases. A task keeps it, so that this happens
    /// while the runtime shuts down, which has a time limit.
    async fn stop(self, index: impl Send + 'static) {
        tokio::spawn(async move {
            let _index = index;
            std::future::pending::<()>().await;
        });
        self.admin_drain.begin();
        self.admin_drain.abort();
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, self.admin).await;
        tracing::info!("stopped");
    }
}

/// The handler of the calls of administrators on the host or in the cluster.
fn admin_rpc(index: Index, store: Arc<dyn Store>, config: &Config) -> Arc<AdminRpcServer> {
    let backups = BackupRpcHandler(Backups::new(index.clone(), Arc::clone(&store)));
    let everyone = Everyone::new(&config.access);
    Arc::new(AdminRpcServer { index, store, everyone, config: config.clone(), backups })
}

fn bind(address: SocketAddr, key: &str) -> anyhow::Result<TcpListener> {
    let listen = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(LISTEN_BACKLOG)
    };
    listen().with_context(|| {
        format!("could not listen on {address}; set {key} to an address of this machine with a free port")
    })
}

/// The limits in the configuration, reduced to the number of files that the process may open: each connection is one.
fn limits(config: &Config) -> ConnectionLimits {
    let mut limits = ConnectionLimits::new(&config.server);
    // One sixth each is reserved for waiting and for lingering connections: see
    // `listener::connection_limit::queue_capacity`.
    let available =
        raise_file_limit().map_or(usize::MAX, |files| (files.saturating_sub(RESERVED_FILES) * 2 / 3).max(1) as usize);

    if available < limits.connections {
        let wanted = limits.connections;
        tracing::warn!(
            wanted,
            places = available,
            "fewer connections than server.max_connections: raise the limit of open files (ulimit -n)"
        );
        limits.connections = available;
    }
    limits
}

/// Raises the soft limit of open files, which is often 1024, to the hard limit, and returns it. `None` means unlimited.
fn raise_file_limit() -> Option<u64> {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "could not raise the limit of open files");
    }
    getrlimit(Resource::Nofile).current
}
