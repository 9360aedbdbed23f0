//! Runs a process that serves clients: a whole registry, or one whose index is in other processes.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::startup_message::{self, BeforePush};
use super::{Process, SHUTDOWN_TIMEOUT, admin_rpc, bind, systemd};
use crate::api::open_registry::has_administrator;
use crate::features::mirrors::configured::ConfiguredMirrors;
use crate::features::scans::scanner::Scanner;
use crate::http::service;
use crate::http::service::Services;
use crate::process::admin_socket::AdminSocket;
use crate::process::certificate_metrics::CertificateMetrics;
use crate::process::open::{self, OpenRegistry};
use crate::process::readiness::{Dependencies, IndexDependency};
use roadstead_client::peers;
use roadstead_config::{AnonymousAccess, Config, Role};
use roadstead_core::app::{App, activity, cache_tasks};
use roadstead_core::listener::ConnectionLimits;
use roadstead_core::listener::accept::{self, ListenerService};
use roadstead_core::listener::drain::{Drain, Signals};
use roadstead_core::listener::tls::ServerCertificate;
use roadstead_index::Index;
use roadstead_index::old_data::OldData;
use roadstead_index::rpc_server::NodeRpcServer;
use roadstead_protocol::rpc::identity::TlsIdentity;
use roadstead_protocol::rpc::server::{TlsListener, serve_peers};

/// How often to check whether the index still runs.
const INDEX_HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// How long the start waits until the index has the mirrors of the configuration.
const MIRRORS_STARTUP_TIMEOUT: Duration = Duration::from_secs(3);

/// What the startup message says about logins. An index that does not answer soon does not delay the start.
async fn before_push(app: &App) -> BeforePush<'_> {
    let everyone = tokio::time::timeout(Duration::from_secs(1), app.auth.everyone.current(&app.index)).await;
    if matches!(everyone, Ok(Ok(AnonymousAccess::Push | AnonymousAccess::Delete))) {
        return BeforePush::Nothing;
    }
    let lookup = tokio::time::timeout(Duration::from_secs(1), has_administrator(&app.index));
    if app.index.local().is_some() && lookup.await.is_ok_and(|found| found.is_ok_and(|found| !found)) {
        BeforePush::CreateAdministrator(&app.config.server.data)
    } else {
        BeforePush::LogIn
    }
}

/// Serves clients until a signal stops the process.
pub(crate) async fn serve(mut process: Process, config: Config) -> anyhow::Result<()> {
    let certificates = certificates(&config)?;

    // Bind the address first, so that a problem with it shows before a long replay of the log.
    let listener = bind(config.server.listen, "server.listen")?;
    let address = listener.local_addr().context("could not get the address of server.listen")?;
    let mut listeners = vec![(listener, certificates.clone())];
    for address in &config.mirrors.listen {
        listeners.push((bind(*address, "mirrors.listen")?, certificates.clone()));
    }
    if let Some(address) = config.server.plain_listen {
        let listener = bind(address, "server.plain_listen")?;
        tracing::info!(address = %listener.local_addr()?, "accepting plain HTTP");
        listeners.push((listener, None));
    }

    let configured = ConfiguredMirrors::read(&config.mirrors, &config.server)?;
    let identity = config.has_peers().then(|| peers::identity(&config)).transpose()?;
    CertificateMetrics::register(&process.registry, identity.clone(), certificates.clone())
        .context("could not set up the metrics of certificates")?;

    let handler = service::ApiHandler::default();
    let scheme = if certificates.is_some() { "https" } else { "http" };
    // The listeners share the open files of the process.
    let limits =
        ConnectionLimits { connections: (process.limits.connections / listeners.len()).max(1), ..process.limits };
    let service = |certificates| ListenerService {
        handler: handler.clone(),
        limits,
        certificates,
        metrics: process.server_metrics.clone(),
        drain: process.drain.clone(),
        requests: TaskTracker::new(),
    };
    let accepting: Vec<_> =
        listeners.into_iter().map(|(listener, certificates)| accept::run(listener, service(certificates))).collect();

    // Role `registry` accepts clients immediately and reports that the index is unavailable. A registry that only reads
    // its own volume lets clients wait.
    let accepts_early = config.server.role == Role::Registry;
    let (opened_now, is_open) = tokio::sync::oneshot::channel::<()>();
    let clients = tokio::spawn(async move {
        if accepts_early || is_open.await.is_ok() {
            futures::future::join_all(accepting).await;
        }
    });

    let opening = async {
        let opened = match identity.clone().filter(|_| config.server.role == Role::Registry) {
            Some(identity) => {
                let drain = process.drain.clone();
                Box::pin(open::open_remote(config, &process.registry, identity, &process.readiness, drain)).await?
            }
            None => {
                Box::pin(open::open_local(config, &process.registry, process.drain.clone(), OldData::Raise)).await?
            }
        };
        if let Some(work) = &opened.work {
            work.raise_level().await;
        }

        let services = Services::open(Arc::clone(&opened.app), &process.registry).await?;
        services.replications.load().await;
        // If this fails, it is repeated in the background.
        let applying = tokio::time::timeout(MIRRORS_STARTUP_TIMEOUT, services.mirrors.apply_configured(&configured));
        let applied = matches!(applying.await, Ok(Ok(()))).then_some(configured);
        anyhow::Ok((opened, services, applied))
    };

    let (opened, services, applied): (OpenRegistry, _, _) = tokio::select! {
        opened = opening => opened?,
        signal = process.signals.next() => {
            tracing::info!(signal, "stopped during startup");
            return Ok(());
        }
    };

    let app = Arc::clone(&opened.app);
    let is_index_local = app.index.local().is_some();
    process.readiness.set_started(Dependencies {
        index: IndexDependency::Index(app.index.clone()),
        store: Arc::clone(&app.store),
        volume: is_index_local.then(|| (app.config.server.data.clone(), app.config.server.min_free_bytes)),
    });

    // Only now, since its directory is in the data directory, which this process has locked.
    let scanner = Scanner::in_process(&app, address).await.context("could not start to scan images")?;
    let stop_background = CancellationToken::new();
    let started = opened.work.map(|work| work.start(&app.config, &stop_background));
    let (archiving, mut background) = started.unwrap_or_default();
    background.extend(archiving);
    background.extend(serve_administrators(&app, opened.socket, identity, &stop_background)?);

    if let Some(certificates) = certificates {
        let stop = stop_background.clone();
        background.push(tokio::spawn(async move {
            stop.run_until_cancelled(certificates.reload_on_change()).await;
        }));
    }

    let recording = Arc::clone(&app);
    let stop = stop_background.clone();
    background.push(tokio::spawn(async move {
        tokio::join!(recording.pulls.run(&recording.index, &stop), recording.pull_counts.run(&recording.index, &stop));
    }));

    background.push(tokio::spawn(activity::reporter::run(Arc::clone(&app), address.port(), stop_background.clone())));

    let caching = Arc::clone(&app);
    let stop = stop_background.clone();
    background.push(tokio::spawn(async move {
        let keys = caching.auth.maintain_signing_keys(&caching.index);
        stop.run_until_cancelled(Box::pin(futures::future::join(cache_tasks::run(&caching), keys))).await;
    }));

    background.push(tokio::spawn({
        let app = Arc::clone(&app);
        let readiness = Arc::clone(&process.readiness);
        let stop = stop_background.clone();
        async move {
            let watching = app.auth.watch_services(|problem| readiness.set_logins_problem(problem));
            stop.run_until_cancelled(watching).await;
        }
    }));

    let running = Arc::clone(&services);
    let stop = stop_background.clone();
    let readiness = Arc::clone(&process.readiness);
    background.push(tokio::spawn(async move {
        let following = running.mirrors.follow_configuration(applied, |problem| readiness.set_mirrors_problem(problem));
        tokio::join!(running.mirrors.run(&stop), stop.run_until_cancelled(following), running.replications.run(&stop));
    }));

    if let Some(scanner) = scanner {
        let stop = stop_background.clone();
        background.push(tokio::spawn(async move {
            if let Some(error) = stop.run_until_cancelled(Box::pin(scanner.run())).await {
                tracing::error!(error = format!("{error:#}"), "stopped to scan images");
            }
        }));
    }

    handler.set_services(services);
    let _ = opened_now.send(()); // fails if the process accepts clients already
    startup_message::print_addresses(scheme, address, process.admin_address);
    app.audit.start_stdout();
    systemd::notify_ready();
    // With TLS, clients must use the name in the certificate and trust its CA. Both are unknown here, so there are no
    // examples.
    if scheme == "http" && !app.config.log.audit_stdout {
        startup_message::print(&startup_message::examples(address, &before_push(&app).await));
    }

    let ended = tokio::select! {
        signal = process.signals.next() => {
            tracing::info!(signal, "shutting down: waiting for running requests; a second signal stops immediately");
            Ok(())
        }
        reason = stopped(&app.index) => Err(open::damaged_index::explain_stop(&reason, &app).await),
    };

    systemd::notify_stopping();
    finish(clients, &process.drain, Duration::from_secs(app.config.server.drain_seconds), &mut process.signals).await;
    stop_background.cancel();
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, futures::future::join_all(background)).await;

    // If both fail, return the first error.
    let ended = ended.and(app.index.close().await.context("could not close the index"));
    process.stop(app).await;
    ended
}

/// Serves the administrators of an index in this process: those on this host, and those with a certificate of the cluster.
fn serve_administrators(
    app: &App,
    socket: Option<AdminSocket>,
    identity: Option<Arc<TlsIdentity>>,
    stop: &CancellationToken,
) -> anyhow::Result<Vec<JoinHandle<()>>> {
    let Some(local) = app.index.local() else { return Ok(Vec::new()) };
    let config = &app.config;
    let handler = admin_rpc(app.index.clone(), Arc::clone(&app.store), config);
    let mut tasks = Vec::new();

    if let Some(socket) = socket {
        socket.answers.set_admin_handler(handler.clone());
        tasks.push(tokio::spawn(socket.serve(stop.clone())));
    }

    if let (Some(identity), Some(name)) = (identity, &config.cluster.name) {
        let listener = bind(config.server.peer_listen, "server.peer_listen")?;
        tracing::info!(address = %listener.local_addr()?, "accepting administrators");
        let answers = Arc::new(NodeRpcServer::new(local.clone(), name));
        answers.set_admin_handler(handler);
        tasks.push(tokio::spawn(serve_peers(TlsListener { listener, identity }, answers, stop.clone())));
    }
    Ok(tasks)
}

fn certificates(config: &Config) -> anyhow::Result<Option<ServerCertificate>> {
    match (&config.tls.certificate, &config.tls.key) {
        (Some(certificate), Some(key)) => ServerCertificate::load(certificate, key, config.tls.client_ca.as_deref())
            .map(Some)
            .context("could not set up TLS (tls.certificate, tls.key, tls.client_ca)"),
        _ => Ok(None),
    }
}

/// Waits until the index has stopped permanently, and returns the reason. The process must then exit, since a restart
/// may help.
async fn stopped(index: &Index) -> String {
    loop {
        if let Some(reason) = index.stop_reason() {
            return reason;
        }
        tokio::time::sleep(INDEX_HEALTH_INTERVAL).await;
    }
}

/// Waits until running requests finish, at most for `time` or until another signal.
async fn finish(mut clients: JoinHandle<()>, drain: &Drain, time: Duration, signals: &mut Signals) {
    drain.begin();
    tokio::select! {
        _ = &mut clients => return,
        () = tokio::time::sleep(time) => {}
        _ = signals.next() => {}
    }
    tracing::warn!("stopping although requests are still running");
    drain.abort();
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, clients).await;
}
