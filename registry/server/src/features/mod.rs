//! The features, a folder for each. `api.rs` has its handlers, `web.rs` its pages, and `worker.rs` its
//! background work. A feature may use others, but not in a circle. This file lists their pages and workers.
//! Their commands are in `roadstead_client`, except for those that need a host of the registry (`cli.rs`).

pub(crate) mod accounts;
mod activity;
pub(crate) mod audit;
pub(crate) mod backups;
pub(crate) mod cluster;
pub mod deltas;
pub(crate) mod encryption;
pub(crate) mod events;
mod exceptions;
mod free_space;
pub(crate) mod gates;
pub(crate) mod images;
mod issuers;
pub mod limits;
mod managed_by;
pub mod mirrors;
pub(crate) mod notes;
pub(crate) mod overview;
pub(crate) mod policies;
mod preloads;
pub(crate) mod quotas;
pub mod replications;
pub(crate) mod retention;
pub mod scans;
mod settings;
pub(crate) mod statistics;
pub(crate) mod status;
pub(crate) mod stored;
mod teams;
pub(crate) mod uses;
pub mod webhooks;

use std::sync::OnceLock;

use axum::Router;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::web;
use roadstead_api::exceptions::Exception;
use roadstead_api::gates::Gate;
use roadstead_api::issuers::Issuers;
use roadstead_api::limits::Limit;
use roadstead_api::mirrors::Mirrors;
use roadstead_api::stored::Stored;
use roadstead_api::teams::Teams;
use roadstead_config::Config;
use roadstead_core::workers::{GAUGE_INTERVAL, repeat};
use roadstead_index::Index;

/// The routes of the web UI.
pub(crate) fn web_ui() -> &'static Router {
    // A static is always compiled. A `LazyLock` would take all pages with it into the unit tests.
    static ROUTER: OnceLock<Router> = OnceLock::new();
    ROUTER.get_or_init(web_routes)
}

fn web_routes() -> Router {
    let routes = [
        accounts::web::routes(),
        activity::web::routes(),
        audit::web::routes(),
        images::browse::web::routes(),
        images::comparison::web::routes(),
        events::web::routes(),
        free_space::web::routes(),
        images::changes::web::routes(),
        notes::web::routes(),
        overview::web::routes(),
        policies::web::routes(),
        quotas::web::routes(),
        replications::web::routes(),
        retention::web::routes(),
        scans::web::routes(),
        settings::web::routes(),
        images::selection::web::routes(),
        statistics::web::routes(),
        status::web::routes(),
        webhooks::web::routes(),
        web::documents::routes::<Issuers>(),
        web::documents::routes::<Mirrors>(),
        web::documents::routes::<Teams>(),
        web::documents::routes::<Stored<Exception>>(),
        web::documents::routes::<Stored<Gate>>(),
        web::documents::routes::<Stored<Limit>>(),
    ];
    web::router(routes.into_iter().fold(Router::new(), Router::merge))
}

/// The background work of the leader. Its metrics exist before it starts.
#[derive(Debug)]
pub struct Workers {
    retention: retention::metrics::Metrics,
    webhooks: webhooks::metrics::Metrics,
    scans: scans::metrics::Metrics,
}

impl Workers {
    pub fn new(registry: &prometheus::Registry) -> prometheus::Result<Self> {
        Ok(Self {
            retention: retention::metrics::Metrics::register(registry)?,
            webhooks: webhooks::metrics::Metrics::register(registry)?,
            scans: scans::metrics::Metrics::register(registry)?,
        })
    }

    /// The work ends when `stop` is cancelled.
    pub fn start(self, index: Index, config: &Config, stop: &CancellationToken) -> JoinHandle<()> {
        let config = config.clone();
        let stop = stop.clone();
        tokio::spawn(async move {
            let work = async {
                tokio::join!(
                    retention::worker::run(&index, &self.retention, &config.retention),
                    webhooks::worker::run(&index, &self.webhooks, &config),
                    webhooks::plain_secrets::encrypt(&index, &config),
                    repeat(&index, GAUGE_INTERVAL, self.retention.clone()),
                    repeat(&index, GAUGE_INTERVAL, self.webhooks.clone()),
                    repeat(&index, GAUGE_INTERVAL, self.scans.clone()),
                )
            };
            stop.run_until_cancelled(Box::pin(work)).await;
        })
    }
}
