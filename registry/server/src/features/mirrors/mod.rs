//! Mirrors: fetches what a mirrored repository lacks from its upstream, and stores it as ordinary content.
//!
//! The handlers in `http` first ask the index, which also authorizes the caller. Only for what is missing or outdated they come here:
//! [`manifests`], [`blobs`] and [`lists`]. `sources` chooses the upstream, and `prefetch` completes images in the background.
//! `docs/explanation/mirrors.md` has the rules.

mod api;
mod blob_request;
pub mod blobs;
mod breaker;
pub mod configured;
mod confirmations;
pub mod definitions;
mod download;
mod form;
mod freshness;
pub mod lists;
mod locate;
pub mod manifests;
pub mod metrics;
mod pass_through;
mod prefetch;
mod progress;
mod pull_limit;
mod queue;
mod recent;
mod single_flight;
mod sources;
mod transfer;
mod unlisted;
mod upstream_body;
mod web;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;

use definitions::{ActiveMirror, Definitions};
use roadstead_core::app::App;
use roadstead_fair::Share;
use roadstead_index::IndexError;
use roadstead_protocol::command::{Command, Outcome};
use roadstead_protocol::mirror::{MirrorCommand, split_mirror};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::transport::Network;
use roadstead_upstream::{Reason, UpstreamError};

/// How often a process reports its traffic to the index.
const TRAFFIC_INTERVAL: Duration = Duration::from_secs(5);
/// How many silences of an upstream the fetch of a manifest or a list may take. It has several requests.
const TIMEOUTS_PER_FLIGHT: u32 = 3;
/// Limits how many manifests are in memory on their way from upstreams.
const MAX_MANIFEST_DOWNLOADS: u64 = 32;

/// Why a mirror cannot answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MirrorError {
    #[error("could not use the upstream: {0}")]
    Upstream(#[from] UpstreamError),
    /// The caller is anonymous, and the upstream shows the repository at most to the account of the registry.
    #[error(
        "the upstream shows no such repository to anonymous clients; if it is private, put this registry before the name of the image, and log in{0}"
    )]
    NeedsLogin(Reason),
    /// The upstream did not have it when it last answered. It has the error of this attempt.
    #[error("{0}")]
    WasMissing(Box<Self>),
    /// The rest of the pull limit is for images that are not cached.
    #[error("the pull limit of the upstream is nearly reached")]
    LimitReserved,
    #[error("{0}")]
    Unavailable(String),
}

impl From<IndexError> for MirrorError {
    fn from(error: IndexError) -> Self {
        tracing::debug!(%error, "a mirror could not use the index");
        Self::Unavailable(error.public_reason().into())
    }
}

/// The mirrors of a process, on top of its [`App`].
#[derive(Debug)]
pub struct Mirrors {
    app: Arc<App>,
    pub definitions: Arc<Definitions>,
    manifests: manifests::ManifestFetches,
    lists: lists::UpstreamLists,
    prefetches: prefetch::Prefetches,
    transfers: transfer::Transfers,
    manifest_downloads: queue::DownloadQueue,
    metrics: metrics::MirrorMetrics,
}

/// A repository of a mirror with an upstream, and who asks for it.
#[derive(Clone, Debug)]
pub struct MirroredRepository {
    mirrors: Arc<Mirrors>,
    pub mirror: Arc<ActiveMirror>,
    pub name: RepositoryName,
    /// The subject of the caller. `None` means anonymous.
    caller: Option<String>,
    /// The share of the request, also for the work that outlasts it.
    share: Share,
}

impl MirroredRepository {
    pub fn new(mirrors: Arc<Mirrors>, mirror: Arc<ActiveMirror>, name: RepositoryName, caller: Option<String>) -> Self {
        Self { mirrors, mirror, name, caller, share: Share::current() }
    }

    fn app(&self) -> &Arc<App> {
        &self.mirrors.app
    }

    /// The name of the repository in the upstream.
    fn path(&self) -> &str {
        split_mirror(&self.name).map_or("", |(_, path)| path)
    }

    const fn is_anonymous(&self) -> bool {
        self.caller.is_none()
    }

    async fn submit(&self, command: MirrorCommand) -> Result<Outcome, IndexError> {
        self.app().index.submit(self.caller.as_deref(), Command::Mirror(Box::new(command))).await
    }

    /// A report that fails is lost, like that of the traffic.
    async fn report_savings(&self) {
        if let Some(savings) = self.mirror.counters.savings.take_unreported() {
            drop(self.submit(MirrorCommand::AddSavings { mirror: self.mirror.defined.name.clone(), savings }).await);
        }
    }
}

impl Mirrors {
    /// Reads the definitions from the index, and waits until it answers.
    pub async fn open(app: Arc<App>, network: Arc<Network>, registry: &Registry) -> anyhow::Result<Arc<Self>> {
        let metrics = metrics::MirrorMetrics::register(registry).context("could not set up the metrics of mirrors")?;
        let flight_timeout =
            Duration::from_secs(app.config.mirrors.timeout_seconds).saturating_mul(TIMEOUTS_PER_FLIGHT);
        let flight_timeout = flight_timeout.clamp(Duration::from_mins(1), Duration::from_hours(24));

        Ok(Arc::new(Self {
            definitions: Definitions::load(app.index.clone(), network, metrics.clone()).await,
            manifests: manifests::ManifestFetches::new(flight_timeout),
            lists: lists::UpstreamLists::new(flight_timeout),
            prefetches: prefetch::Prefetches::default(),
            transfers: transfer::Transfers::new(&app.config.mirrors),
            manifest_downloads: queue::DownloadQueue::new(MAX_MANIFEST_DOWNLOADS),
            metrics,
            app,
        }))
    }

    /// Reports the traffic and confirms tags until `stop`. Then gives the leases of running downloads back, so that other processes continue at once.
    pub async fn run(self: &Arc<Self>, stop: &CancellationToken) {
        let reporting = async {
            loop {
                tokio::time::sleep(TRAFFIC_INTERVAL).await;
                self.report_traffic().await;
            }
        };
        let confirming = Box::pin(self.keep_confirming_tags());
        tokio::join!(stop.run_until_cancelled(reporting), stop.run_until_cancelled(confirming));
        tokio::join!(self.transfers.stop(), self.report_traffic());
    }

    /// A report that fails is lost: statistics are no reason to write more when the index is in trouble.
    async fn report_traffic(&self) {
        for (mirror, traffic) in self.metrics.take_traffic() {
            let command = Command::Mirror(Box::new(MirrorCommand::AddTraffic { mirror, traffic }));
            if let Err(error) = self.app.index.submit(None, command).await {
                tracing::debug!(%error, "could not report the traffic of a mirror");
            }
        }
    }
}
