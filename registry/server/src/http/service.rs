//! The handler of the client listener: passes each request to the registry API.

use std::sync::{Arc, OnceLock};

use anyhow::Context;
use futures::future::Either;
use http::{Request, Response};

use super::paced_body::LargeTransfers;
use super::{Body, handle, starting_up_response};
use crate::features::deltas::sender::DeltaSender;
use crate::features::limits::clients::Clients;
use crate::features::mirrors::Mirrors;
use crate::features::replications::Replicator;
use roadstead_core::app::App;
use roadstead_core::listener::ClientConnection;
use roadstead_core::listener::accept::Handler;
use roadstead_core::listener::body::TimedRequestBody;
use roadstead_fair::Dominance;
use roadstead_store::s3::sign_for_aws;
use roadstead_upstream::transport::Network;

/// What answers the requests of a process: the core, and the features that fetch what it lacks.
#[derive(Debug)]
pub struct Services {
    pub app: Arc<App>,
    pub mirrors: Arc<Mirrors>,
    pub replications: Replicator,
    pub(super) deltas: Arc<DeltaSender>,
    pub(super) clients: Arc<Clients>,
    pub(super) dominance: Dominance,
    pub(super) transfers: LargeTransfers,
}

impl Services {
    /// Reads the mirrors and the limits from the index, and waits until it answers.
    pub async fn open(app: Arc<App>, metrics: &prometheus::Registry) -> anyhow::Result<Arc<Self>> {
        roadstead_core::admission::metrics::register(metrics).context("could not set up the metrics of gates")?;
        let network = Arc::new(Network::new(&app.config.mirrors, sign_for_aws));
        let replications =
            Replicator::new(&app, &network, metrics).context("could not set up the metrics of replications")?;
        let mirrors = Mirrors::open(Arc::clone(&app), network, metrics).await?;
        let deltas = DeltaSender::new(&app, metrics).context("could not set up the metrics of deltas")?;
        let clients = Clients::start(&app.index).await?;
        Ok(Arc::new(Self {
            app,
            mirrors,
            replications,
            deltas,
            clients,
            dominance: Dominance::default(),
            transfers: LargeTransfers::default(),
        }))
    }
}

/// The handler of the client listener. It answers 503 until the services are set. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ApiHandler {
    services: Arc<OnceLock<Arc<Services>>>,
}

impl ApiHandler {
    /// Sets the services, which answer requests from now on.
    pub fn set_services(&self, services: Arc<Services>) {
        let _ = self.services.set(services); // called once, at startup
    }
}

impl Handler for ApiHandler {
    type Body = Body;

    fn handle(
        &self,
        request: Request<TimedRequestBody>,
        connection: ClientConnection,
    ) -> impl Future<Output = Response<Body>> + Send + 'static {
        let Some(services) = self.services.get() else {
            return Either::Left(std::future::ready(starting_up_response(request.method())));
        };
        Either::Right(handle(Arc::clone(services), request, connection))
    }
}
