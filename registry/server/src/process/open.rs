//! Opens what `serve` and `scrub` need: the data directory, the store, the index and its retention settings.

pub(crate) mod store_owner;

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;

use super::readiness::Readiness;
use crate::app::App;
use crate::app::audit_log::AuditLog;
use crate::app::pull_counter::PullCounter;
use crate::app::pull_recorder::PullRecorder;
use crate::app::request_metrics::HttpMetrics;
use crate::cli::admin_socket::AdminSocket;
use crate::cli::{data_dir, peers};
use crate::listener::drain::Drain;
use crate::login::authenticate::Authenticator;
use crate::reclaim::{ReclaimMetrics, Reclaimer, gc_settings};
use crate::workers::{WorkerContext, WorkerMetrics};
use roadstead_config::Config;
use roadstead_index::Index;
use roadstead_index::archive::{self, ArchiveMetrics, Archiver};
use roadstead_index::client::IndexOptions;
use roadstead_index::metrics::IndexMetrics;
use roadstead_index::remote::{RemoteIndex, RemoteOptions};
use roadstead_protocol::rpc::identity::TlsIdentity;
use roadstead_store::Store;
use roadstead_store::cache::CacheMetrics;
use roadstead_store::instrumented::StoreMetrics;

/// Everything that a command needs to run the registry.
pub(super) struct OpenRegistry {
    pub app: Arc<App>,
    /// `None` if another process collects garbage.
    pub reclaimer: Option<Reclaimer>,
    pub workers: Option<WorkerContext>,
    /// `None` if the index is not archived, or another process archives it.
    pub archiver: Option<Archiver>,
    /// The socket for administrators on this host.
    pub socket: Option<AdminSocket>,
    /// The lock on the data directory.
    _claim: Option<File>,
}

/// The store, and the metrics of the work on it.
pub(super) struct StoreParts {
    pub store: Arc<dyn Store>,
    pub reclaim_metrics: ReclaimMetrics,
    pub archive_metrics: ArchiveMetrics,
    pub worker_metrics: WorkerMetrics,
}

impl StoreParts {
    pub async fn open(config: &Config, registry: &Registry) -> anyhow::Result<Self> {
        let store_metrics = StoreMetrics::register(registry).context("could not set up the metrics of the store")?;
        let reclaim_metrics =
            ReclaimMetrics::register(registry).context("could not set up the metrics of the garbage collector")?;
        let archive_metrics =
            ArchiveMetrics::register(registry).context("could not set up the metrics of the archive")?;
        let worker_metrics = WorkerMetrics::register(registry).context("could not set up the metrics of retention")?;
        let store = roadstead_store::open::open(config, store_metrics).await.context("could not open the store")?;
        Ok(Self { store, reclaim_metrics, archive_metrics, worker_metrics })
    }

    /// The archiver of the index, if the configuration enables archiving.
    pub fn archiver(&self, config: &Config, index: &Index) -> Option<Archiver> {
        let archive = &config.archive;
        let options = archive::ArchiveOptions {
            close_after: Duration::from_secs(archive.seconds),
            snapshot_entries: archive.snapshot_entries,
            snapshot_bytes: archive.snapshot_bytes,
            snapshot_age: Duration::from_secs(archive.snapshot_seconds),
            keep: usize::try_from(archive.snapshots).unwrap_or(usize::MAX),
        };
        let archiver = || Archiver::new(index.clone(), Arc::clone(&self.store), options, self.archive_metrics.clone());
        config.is_archive_enabled().then(archiver)
    }
}

/// Opens a registry whose index is in this process. Missing files are created.
pub(super) async fn open_local(config: Config, registry: &Registry, drain: Drain) -> anyhow::Result<OpenRegistry> {
    let claim = data_dir::lock_data_dir(&config.server.data)?;
    let metrics = HttpMetrics::register(registry).context("could not set up the metrics of requests")?;
    let index_metrics = IndexMetrics::register(registry).context("could not set up the metrics of the index")?;
    let parts = StoreParts::open(&config, registry).await?;
    store_owner::refuse_lost_index(&config, parts.store.as_ref()).await?;
    let options =
        IndexOptions { directory: config.server.data.join("index"), min_free_bytes: config.server.min_free_bytes };
    let index = Index::open(&options, index_metrics).await.context("could not open the index")?;
    store_owner::ensure_store_owner(parts.store.as_ref(), &index, &config).await?;
    index.set_gc_settings(gc_settings(&config)).await.context("could not apply the retention settings")?;
    index.log_available_level().await.context("could not read the feature level")?;
    let socket = index.local().and_then(|local| AdminSocket::new(&config.server.data, local.clone()));
    let archiver = parts.archiver(&config, &index);
    let StoreParts { store, reclaim_metrics, worker_metrics, .. } = parts;
    let workers = Some(WorkerContext { index: index.clone(), metrics: worker_metrics });
    let reclaimer = Some(Reclaimer {
        index: index.clone(),
        store: Arc::clone(&store),
        metrics: reclaim_metrics,
        archived: archiver.as_ref().map(Archiver::archived),
    });
    let app = app(config, registry, index, store, metrics, drain).await?;
    Ok(OpenRegistry { app, reclaimer, workers, archiver, socket, _claim: Some(claim) })
}

/// Opens a registry whose index is in other processes, and waits until an index node answers.
pub(super) async fn open_remote(
    config: Config,
    registry: &Registry,
    identity: Arc<TlsIdentity>,
    readiness: &Readiness,
    drain: Drain,
) -> anyhow::Result<OpenRegistry> {
    let metrics = HttpMetrics::register(registry).context("could not set up the metrics of requests")?;
    let index_metrics = IndexMetrics::register(registry).context("could not set up the metrics of the index")?;
    let StoreParts { store, .. } = StoreParts::open(&config, registry).await?;
    let options = RemoteOptions {
        index: config.cluster.index.clone(),
        addresses: config.cluster.addresses.clone(),
        dialer: peers::dialer(&config, identity),
        manifest_cache_bytes: config.manifests.cache_bytes,
        first_node: std::process::id() as usize,
    };
    let (remote, cluster) = RemoteIndex::connect(options, index_metrics).await;
    let index = Index::with_remote(remote, cluster);
    store_owner::wait_for_store(store.as_ref(), &index, &config, readiness).await?;
    let app = app(config, registry, index, store, metrics, drain).await?;
    Ok(OpenRegistry { app, reclaimer: None, workers: None, archiver: None, socket: None, _claim: None })
}

async fn app(
    config: Config,
    registry: &Registry,
    index: Index,
    store: Arc<dyn Store>,
    metrics: HttpMetrics,
    drain: Drain,
) -> anyhow::Result<Arc<App>> {
    let auth = Authenticator::new(&config.access).context("could not set up authentication")?;
    let audit = audit(&config)?;
    let cache_metrics = CacheMetrics::register(registry).context("could not set up the metrics of the cache")?;
    let cache = roadstead_store::open::open_cache(&config, Arc::clone(&store), cache_metrics).await;
    let (pulls, pull_counts) = (PullRecorder::default(), PullCounter::default());
    Ok(Arc::new(App { config, index, auth, audit, store, cache, metrics, pulls, pull_counts, drain }))
}

/// The audit log file, if one is configured.
fn audit(config: &Config) -> anyhow::Result<AuditLog> {
    let Some(file) = &config.log.audit else { return Ok(AuditLog::disabled()) };
    AuditLog::open(file).with_context(|| format!("could not open {} (log.audit)", file.display()))
}
