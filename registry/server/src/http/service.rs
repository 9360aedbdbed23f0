//! The handler of the client listener: passes each request to the registry API.

use std::sync::{Arc, OnceLock};

use futures::future::Either;
use http::{Request, Response};

use super::{Body, handle, starting_up_response};
use crate::features::mirrors::Mirrors;
use crate::listener::ClientConnection;
use crate::listener::accept::Handler;
use crate::listener::body::TimedRequestBody;

/// The handler of the client listener. It answers 503 until the registry is set. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ApiHandler {
    registry: Arc<OnceLock<Arc<Mirrors>>>,
}

impl ApiHandler {
    /// Sets the app with its mirrors, which answers requests from now on.
    pub fn set_app(&self, mirrors: Arc<Mirrors>) {
        let _ = self.registry.set(mirrors); // called once, at startup
    }
}

impl Handler for ApiHandler {
    type Body = Body;

    fn handle(
        &self,
        request: Request<TimedRequestBody>,
        connection: ClientConnection,
    ) -> impl Future<Output = Response<Body>> + Send + 'static {
        let Some(mirrors) = self.registry.get() else {
            return Either::Left(std::future::ready(starting_up_response(request.method())));
        };
        Either::Right(handle(Arc::clone(mirrors), request, connection))
    }
}
