//! Opens what `serve` and `scrub` need: the data directory, the store, the index and its retention settings.

pub(crate) mod damaged_index;
pub(crate) mod store_owner;

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::readiness::Readiness;
use super::shared_directory::SharingCheck;
use crate::features::Workers;
use crate::features::encryption::{agreement, key_file};
use crate::process::admin_socket::AdminSocket;
use roadstead_client::peers;
use roadstead_config::Config;
use roadstead_core::app::App;
use roadstead_core::app::activity::Activity;
use roadstead_core::app::audit_log::AuditLog;
use roadstead_core::app::pull_counter::PullCounter;
use roadstead_core::app::pull_recorder::PullRecorder;
use roadstead_core::app::request_metrics::HttpMetrics;
use roadstead_core::data_dir;
use roadstead_core::listener::drain::Drain;
use roadstead_core::login::authenticate::Authenticator;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_core::reclaim::{ReclaimMetrics, Reclaimer, gc_settings};
use roadstead_index::Index;
use roadstead_index::archive::{self, ArchiveMetrics, Archiver};
use roadstead_index::client::IndexOptions;
use roadstead_index::level_raise::LevelRaise;
use roadstead_index::metrics::IndexMetrics;
use roadstead_index::old_data::{self, OldData, OldMember};
use roadstead_index::remote::{RemoteIndex, RemoteOptions};
use roadstead_index::rpc_server::NodeRpcServer;
use roadstead_protocol::access::messages::ListKeys;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::rpc::dial::{Dialer, resolve_nodes};
use roadstead_protocol::rpc::identity::TlsIdentity;
use roadstead_store::Store;
use roadstead_store::cache::CacheMetrics;
use roadstead_store::instrumented::StoreMetrics;

/// How long the start waits for the raise of the feature level.
const RAISE_STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the start of a process without an encryption key waits to learn whether its cluster has one.
const KEY_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Everything that a command needs to run the registry.
pub(super) struct OpenRegistry {
    pub app: Arc<App>,
    /// `None` if the index is in other processes.
    pub work: Option<IndexWork>,
    /// The socket for administrators on this host.
    pub socket: Option<AdminSocket>,
    /// The lock on the data directory.
    _claim: Option<File>,
}

/// The background work of a process that has the index.
pub(super) struct IndexWork {
    pub reclaimer: Reclaimer,
    workers: Workers,
    /// `None` if the index is not archived.
    archiver: Option<Archiver>,
    /// `None` if something else raises the feature level.
    level_raise: Option<LevelRaise>,
}

impl IndexWork {
    /// Raises the feature level before the first client is served. The backup of a large index goes on in the background.
    pub async fn raise_level(&self) {
        if let Some(raise) = self.level_raise.clone() {
            let attempt = tokio::spawn(async move { raise.attempt().await });
            let _ = tokio::time::timeout(RAISE_STARTUP_TIMEOUT, attempt).await;
        }
    }

    /// Returns the task of the archiver, and the other tasks.
    pub fn start(self, config: &Config, stop: &CancellationToken) -> (Option<JoinHandle<()>>, Vec<JoinHandle<()>>) {
        let archiving = self.archiver.map(|archiver| archiver.start(stop));
        let index = self.reclaimer.index.clone();
        let mut tasks = self.reclaimer.start(config, stop);
        tasks.push(self.workers.start(index, config, stop));
        if let Some(raise) = self.level_raise {
            let stop = stop.clone();
            tasks.push(tokio::spawn(async move {
                stop.run_until_cancelled(raise.run()).await;
            }));
        }
        (archiving, tasks)
    }
}

/// The store, and the metrics of the work on it.
pub(super) struct StoreParts {
    pub store: Arc<dyn Store>,
    pub reclaim_metrics: ReclaimMetrics,
    pub archive_metrics: ArchiveMetrics,
    pub workers: Workers,
}

impl StoreParts {
    pub async fn open(config: &Config, registry: &Registry) -> anyhow::Result<Self> {
        let store_metrics = StoreMetrics::register(registry).context("could not set up the metrics of the store")?;
        let reclaim_metrics =
            ReclaimMetrics::register(registry).context("could not set up the metrics of the garbage collector")?;
        let archive_metrics =
            ArchiveMetrics::register(registry).context("could not set up the metrics of the archive")?;
        let workers = Workers::new(registry).context("could not set up the metrics of background work")?;
        let store = roadstead_store::open::open(config, store_metrics).await.context("could not open the store")?;
        Ok(Self { store, reclaim_metrics, archive_metrics, workers })
    }

    pub fn into_work(self, config: &Config, index: &Index) -> IndexWork {
        let archive = &config.archive;
        let options = archive::ArchiveOptions {
            close_after: Duration::from_secs(archive.seconds),
            snapshot_entries: archive.snapshot_entries,
            snapshot_bytes: archive.snapshot_bytes,
            snapshot_age: Duration::from_secs(archive.snapshot_seconds),
            keep: usize::try_from(archive.snapshots).unwrap_or(usize::MAX),
        };
        let archiver = || Archiver::new(index.clone(), Arc::clone(&self.store), options, self.archive_metrics);
        let archiver = archive.enabled.then(archiver);
        let archived = archiver.as_ref().map(Archiver::archived);

        let level_raise =
            config.raises_feature_level().then(|| LevelRaise::new(index.clone(), Arc::clone(&self.store)));

        let reclaimer = Reclaimer { index: index.clone(), store: self.store, metrics: self.reclaim_metrics, archived };
        IndexWork { reclaimer, workers: self.workers, archiver, level_raise }
    }
}

/// Opens a registry whose index is in this process. Missing files are created.
pub(super) async fn open_local(
    mut config: Config,
    registry: &Registry,
    drain: Drain,
    old_data: OldData,
) -> anyhow::Result<OpenRegistry> {
    let claim = data_dir::lock_data_dir(&config.server.data)?;
    let metrics = HttpMetrics::register(registry).context("could not set up the metrics of requests")?;
    let index_metrics = IndexMetrics::register(registry).context("could not set up the metrics of the index")?;
    let parts = StoreParts::open(&config, registry).await?;
    store_owner::refuse_lost_index(&config, parts.store.as_ref()).await?;
    key_file::load_or_create(&mut config)?;

    let options =
        IndexOptions { directory: config.server.data.join("index"), min_free_bytes: config.server.min_free_bytes };
    let index = match Index::open_with(&options, index_metrics, old_data, 0).await {
        Ok(index) => index.with_read_only(config.storage.read_only),
        Err(error) => {
            return Err(damaged_index::explain_failed_start(error, &options.directory, parts.store.as_ref()).await);
        }
    };

    store_owner::ensure_store_owner(parts.store.as_ref(), &index, &config).await?;
    index.watch_store(Arc::clone(&parts.store));
    index.set_gc_settings(gc_settings(&config)).await.context("could not apply the retention settings")?;
    index.log_available_level().await.context("could not read the feature level")?;

    if let Some(local) = index.local() {
        local.report_encryption_keys(SecretCipher::new(&config.access.encryption_keys).key_ids());
    }
    let answers = index.local().map(|local| Arc::new(NodeRpcServer::new(local.clone(), "self")));
    let socket = answers.and_then(|answers| AdminSocket::new(&config.server.data, answers));
    let store = Arc::clone(&parts.store);
    let work = Some(parts.into_work(&config, &index));
    let app = app(config, registry, index, store, metrics, drain).await?;
    Ok(OpenRegistry { app, work, socket, _claim: Some(claim) })
}

/// Opens a registry whose index is in other processes, and waits until an index node answers.
pub(super) async fn open_remote(
    mut config: Config,
    registry: &Registry,
    identity: Arc<TlsIdentity>,
    readiness: &Arc<Readiness>,
    drain: Drain,
) -> anyhow::Result<OpenRegistry> {
    let metrics = HttpMetrics::register(registry).context("could not set up the metrics of requests")?;
    let index_metrics = IndexMetrics::register(registry).context("could not set up the metrics of the index")?;

    key_file::load(&mut config)?;
    let StoreParts { store, .. } = StoreParts::open(&config, registry).await?;

    let dialer = peers::dialer(&config, identity);
    let sharing = SharingCheck::new(&config, store.as_ref(), &dialer, readiness);
    let options = RemoteOptions {
        index: config.cluster.index.clone(),
        addresses: config.cluster.addresses.clone(),
        dialer: Arc::clone(&dialer),
        manifest_cache_bytes: config.manifests.cache_bytes,
        first_node: std::process::id() as usize,
    };
    let (remote, cluster) = RemoteIndex::connect(options, index_metrics).await;
    refuse_old_members(&config, &dialer).await?;
    let index = Index::with_remote(remote, cluster).with_read_only(config.storage.read_only);

    refuse_missing_key(&config, &index).await?;
    store_owner::wait_for_store(store.as_ref(), &index, &config, readiness).await?;
    index.watch_store(Arc::clone(&store));
    if let Some(sharing) = sharing {
        sharing.check().await;
        tokio::spawn(sharing.repeat());
    }

    let app = app(config, registry, index, store, metrics, drain).await?;
    Ok(OpenRegistry { app, work: None, socket: None, _claim: None })
}

/// Fails if an earlier release runs the cluster at a level that this version does not serve.
pub(super) async fn refuse_old_members(config: &Config, dialer: &Arc<dyn Dialer>) -> Result<(), OldMember> {
    let mut others = resolve_nodes(&config.cluster.index, &config.cluster.addresses).await;
    others.retain(|address| Some(address) != config.cluster.name.as_ref());
    old_data::refuse_old_members(dialer, &others).await
}

/// A process without a key must not be the one that stores the first plain secret of a cluster that encrypts them.
async fn refuse_missing_key(config: &Config, index: &Index) -> anyhow::Result<()> {
    if !SecretCipher::new(&config.access.encryption_keys).is_empty() {
        return Ok(());
    }

    let is_encrypted = async {
        let statuses = index.node_statuses().await;
        let with_key = agreement::keys_of_nodes(&statuses).filter(|(_, keys)| !keys.is_empty()).count();
        anyhow::Ok(
            with_key == statuses.len()
                && index.level().await? >= RELEASE_0_5_LEVEL
                && index.query(ListKeys).await?.iter().all(|key| key.encrypted_with.is_some()),
        )
    };
    // A process must also start without a quorum. The status then names the missing key.
    let is_encrypted = matches!(tokio::time::timeout(KEY_CHECK_TIMEOUT, is_encrypted).await, Ok(Ok(true)));
    anyhow::ensure!(
        !is_encrypted,
        "could not join the cluster: it encrypts secrets, and this process has no key; give it the access.encryption_key_file or the \
         access.encryption_keys of the index nodes"
    );
    Ok(())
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
    let pulls = PullRecorder::default();
    let pull_counts = PullCounter::default();
    let activity = Activity::default();
    Ok(Arc::new(App { config, index, auth, audit, activity, store, cache, metrics, pulls, pull_counts, drain }))
}

fn audit(config: &Config) -> anyhow::Result<AuditLog> {
    let file = config.log.audit.clone().unwrap_or_default();
    AuditLog::open(&config.log).with_context(|| format!("could not open {} (log.audit)", file.display()))
}
