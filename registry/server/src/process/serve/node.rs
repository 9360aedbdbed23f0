//! Runs a process that is an index node.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{Process, SHUTDOWN_TIMEOUT, admin_rpc, bind, startup_message, systemd};
use crate::features::backups::restore::recommended_command::restore_command;
use crate::features::encryption::key_file;
use crate::process::admin_socket::AdminSocket;
use crate::process::certificate_metrics::CertificateMetrics;
use crate::process::open;
use crate::process::open::store_owner::ensure_store_owner;
use crate::process::readiness::{Dependencies, IndexDependency, Readiness};
use crate::process::shared_directory::{SharingCheck, WithProbes};
use roadstead_client::peers;
use roadstead_config::Config;
use roadstead_config::telemetry::LogDedup;
use roadstead_core::data_dir;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_core::reclaim::gc_settings;
use roadstead_index::archive::owner::OwnerError;
use roadstead_index::local::{self, LocalIndex};
use roadstead_index::metrics::IndexMetrics;
use roadstead_index::raft::{Node, NodeOptions, quarantine};
use roadstead_index::rebuild::{self, ReplacedMember};
use roadstead_index::rpc_server::NodeRpcServer;
use roadstead_index::{Index, cluster_monitor, old_data, raft};
use roadstead_protocol::query::GetStatus;
use roadstead_protocol::rpc::messages::ReplaceNodeId;
use roadstead_protocol::rpc::server::{self, TlsListener};

/// How often to check the state of the node.
const NODE_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The pause between two attempts of a new leader to prepare the store.
const LEADER_SETUP_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the node until a signal stops it or it fails permanently.
pub(crate) async fn serve(mut process: Process, mut config: Config) -> anyhow::Result<()> {
    let _claim = data_dir::lock_data_dir(&config.server.data)?;
    key_file::load(&mut config)?;
    let identity = peers::identity(&config)?;
    let name = config.cluster.name.clone().context("cluster.name is not set")?;

    let metrics = IndexMetrics::register(&process.registry).context("could not set up the metrics of the index")?;
    CertificateMetrics::register(&process.registry, Some(Arc::clone(&identity)), None)
        .context("could not set up the metrics of certificates")?;

    let dialer = peers::dialer(&config, Arc::clone(&identity));
    open::refuse_old_members(&config, &dialer).await?;

    let parts = open::StoreParts::open(&config, &process.registry).await?;
    if let Some(sharing) = SharingCheck::new(&config, parts.store.as_ref(), &dialer, &process.readiness) {
        tokio::spawn(async move {
            sharing.check().await;
            sharing.repeat().await;
        });
    }

    let options = NodeOptions {
        directory: config.server.data.join("index"),
        dialer: Some(dialer),
        election: config.cluster.election_milliseconds,
        snapshot_entries: config.cluster.snapshot_entries,
        id: None,
    };
    let node = start(&config, &name, &options, &metrics).await?;
    let space = roadstead_index::free_space::FreeSpace::new(&options.directory, config.server.min_free_bytes);
    let local = LocalIndex::new(node, metrics, space, false, roadstead_index::clock::host_clock())
        .context("could not read the index")?;
    local.report_encryption_keys(SecretCipher::new(&config.access.encryption_keys).key_ids());

    if local.node().cluster().is_none() {
        tracing::info!(
            name,
            "this volume is empty; waiting for `roadstead index init` (a new cluster) or `roadstead index add` (an existing one)"
        );
        if let Ok(Some(owner)) = roadstead_index::archive::owner::read_owner(parts.store.as_ref()).await {
            tracing::warn!(
                "the store belongs to a cluster already ({}). To add this node to it, run `roadstead index add`. If all index volumes of that \
                 cluster are lost, restore its index here and do not run `roadstead index init`: {}",
                owner.cluster,
                restore_command(false)
            );
        }
    }

    process.readiness.set_started(Dependencies {
        index: IndexDependency::Local(local.clone()),
        store: Arc::clone(&parts.store),
        volume: Some((config.server.data.clone(), config.server.min_free_bytes)),
    });

    let answers = Arc::new(NodeRpcServer::new(local.clone(), &name).with_read_only(config.storage.read_only));
    // Bind the address only when the node can answer: a refused connection tells peers immediately not to wait.
    let listener = bind(config.server.peer_listen, "server.peer_listen")?;
    let address = listener.local_addr().context("could not get the address of server.peer_listen")?;
    let stop_listening = CancellationToken::new();
    let listening = tokio::spawn(server::serve_peers(
        TlsListener { listener, identity },
        Arc::new(WithProbes { node: Arc::clone(&answers), store: Arc::clone(&parts.store) }),
        stop_listening.clone(),
    ));
    if let Some(socket) = AdminSocket::new(&config.server.data, Arc::clone(&answers)) {
        tokio::spawn(socket.serve(stop_listening.clone()));
    }

    startup_message::print_node(&name, address, process.admin_address);
    systemd::notify_ready();

    let stop = CancellationToken::new();
    let mut background: JoinHandle<anyhow::Result<()>> = tokio::spawn(lead(
        local.clone(),
        Arc::clone(&answers),
        parts,
        config,
        Arc::clone(&process.readiness),
        stop.clone(),
    ));

    let ended = tokio::select! {
        signal = process.signals.next() => {
            tracing::info!(signal, "shutting down: another node takes over if this one is the leader");
            Ok(())
        }
        reason = unusable(&local) => Err(anyhow::anyhow!(reason)),
        result = &mut background => result.context("background work failed").and_then(|result| result),
    };

    systemd::notify_stopping();
    process.drain.begin();
    stop.cancel();
    if !background.is_finished() {
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, background).await;
    }

    let ended = ended.and(local.close().await.context("could not close the index"));
    stop_listening.cancel();
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, listening).await;
    process.stop(local).await;
    ended
}

/// Starts the node. If its volume is damaged, the node is rebuilt from its peers under a new id, if they are available.
/// The old volume is set aside for inspection.
async fn start(config: &Config, name: &str, options: &NodeOptions, metrics: &IndexMetrics) -> anyhow::Result<Node> {
    let data = &config.server.data;
    let others: Vec<String> = config.cluster.index.iter().filter(|other| *other != name).cloned().collect();
    let dialer = options.dialer.clone().context("the node has no connection to peers")?;

    let node = match Node::start(options, metrics).await {
        Err(error) if error.is_damage() => {
            let error = anyhow::Error::from(error);
            let identity =
                raft::volume::read_identity(&options.directory).context("could not read the identity of the volume")?;
            let before = rebuild::read(data).context("could not read which node this one replaces")?;
            let candidates = ReplacedMember::candidates(before, &identity.cluster, identity.node);
            let Some(replaces) = rebuild::first_replaceable(&dialer, &others, candidates).await else {
                bail!(
                    "could not open the index, and no leader is available to rebuild this node from: {error:#}. Start the other index \
                     nodes. If most of their volumes are damaged or lost too, restore the index from the archive: {}",
                    restore_command(true)
                );
            };

            rebuild::write(data, &replaces).context("could not record which node this one replaces")?;
            let aside = quarantine::set_aside(&options.directory).context("could not set the volume aside")?;
            tracing::error!(
                error = format!("{error:#}"),
                aside = %aside.display(),
                "this volume is damaged: it was set aside, and the node is rebuilt from its peers"
            );
            Node::start(options, metrics).await
        }
        result => result,
    };
    let node = node.context("could not open the index")?;

    if let Some(replaces) = rebuild::read(data).context("could not read which node this one replaces")?
        && replaces.node != node.id()
    {
        node.join_cluster(&replaces.cluster, None)
            .map_err(|fault| anyhow::anyhow!("could not join the cluster again: {fault}"))?;
        let ReplacedMember { cluster, node: old, between } = replaces;
        let replace = ReplaceNodeId { cluster, old, new: node.id(), name: name.to_owned(), between };
        let data = data.clone();
        tokio::spawn(async move { rebuild::replace_member(dialer, others, replace, &data).await });
    }
    Ok(node)
}

/// Waits until the node has failed permanently, and returns the reason.
async fn unusable(local: &LocalIndex) -> String {
    loop {
        if let Some(reason) = local.node().health().stopped {
            return format!("the index stopped: {reason}");
        }
        if let Some(fault) = local.node().network().refusal() {
            return format!(
                "the other members refuse this node: {fault}. To make it a member again, delete its volume, start it, and run `roadstead \
                 index add`"
            );
        }
        if local.node().is_in_wrong_cluster() {
            return "this node belongs to another cluster than most of its peers: it was started with the volume or the address of another \
                 node; give it its own volume and address"
                .into();
        }

        tokio::time::sleep(NODE_POLL_INTERVAL).await;
    }
}

/// Runs the background work of the node. Some of it only the leader may do.
async fn lead(
    local: LocalIndex,
    answers: Arc<NodeRpcServer>,
    parts: open::StoreParts,
    config: Config,
    readiness: Arc<Readiness>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut archiving: Option<JoinHandle<()>> = None;
    let work = async {
        let cluster = loop {
            if let Some(cluster) = local::answer_from_state(local.node(), &GetStatus)?.cluster {
                break cluster;
            }
            tokio::time::sleep(NODE_POLL_INTERVAL).await;
        };

        let index = Index::with_node(local.clone(), cluster).with_read_only(config.storage.read_only);
        tokio::spawn(cluster_monitor::monitor_cluster(local.clone()));
        old_data::wait_until_served(&local).await?;

        let store = Arc::clone(&parts.store);
        answers.set_admin_handler(admin_rpc(index.clone(), Arc::clone(&store), &config));
        let (archiver, tasks) = parts.into_work(&config, &index).start(&config, &stop);
        archiving = archiver;

        let mut prepared = None;
        let mut failed = None;
        let mut log = LogDedup::new();
        loop {
            let term = index.health().map(|health| health.term);
            if index.is_leader() && prepared != term {
                let outcome = prepare(&index, store.as_ref(), &config).await;
                // Not earlier, since the store of a new cluster has no owner until then.
                index.watch_store(Arc::clone(&store));
                match outcome {
                    Ok(()) => {
                        readiness.set_store_write_error(None);
                        prepared = term;
                    }
                    // A missing or unavailable store can come back, and tags and manifests are served meanwhile. A
                    // store of another cluster never becomes ours.
                    Err(error) if error.downcast_ref().is_some_and(is_other_owner) => bail!(error),
                    Err(error) => {
                        if let Some(OwnerError::Store(refused)) = error.downcast_ref() {
                            readiness.set_store_write_error(Some(refused));
                        }

                        let error = format!("{error:#}");
                        // Log the error again for each term in which this node becomes the leader.
                        if std::mem::replace(&mut failed, term) != term {
                            log = LogDedup::new();
                        }
                        if log.is_due(&error) {
                            tracing::warn!(
                                error,
                                "this node is the leader but cannot use the store yet; retrying every second"
                            );
                        }
                        tokio::time::sleep(LEADER_SETUP_RETRY_INTERVAL).await;
                    }
                }
            }

            if tasks.iter().any(JoinHandle::is_finished) {
                bail!("the background work has stopped");
            }
            tokio::time::sleep(NODE_POLL_INTERVAL).await;
        }
    };

    let ended = stop.run_until_cancelled(work).await.unwrap_or(Ok(()));
    if let Some(archiving) = archiving
        && stop.is_cancelled()
    {
        let _ = archiving.await; // it archives the remaining entries
    }
    ended
}

fn is_other_owner(error: &OwnerError) -> bool {
    !matches!(error, OwnerError::Gone { .. } | OwnerError::Store(_))
}

/// Prepares a new leader: claims the store and applies the configured retention settings.
async fn prepare(index: &Index, store: &dyn roadstead_store::Store, config: &Config) -> anyhow::Result<()> {
    ensure_store_owner(store, index, config).await?;
    index.set_gc_settings(gc_settings(config)).await?;
    index.log_available_level().await?;
    Ok(())
}
