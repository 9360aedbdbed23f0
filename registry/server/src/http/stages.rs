//! The stages of a request:
//!
//! 1. [`mod@resolve`] finds out what it asks for, and how it has arrived.
//! 2. [`authenticate`] finds out who the caller is. [`admit`] gives the request its share and its limits.
//! 3. [`mod@dispatch`] authorizes the action, and calls its handler.
//! 4. [`mod@finish`] completes the response, and records it.

pub(super) mod admit;
mod authenticate;
mod dispatch;
mod finish;
mod meter;
mod refusal;
mod resolve;

use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use tracing::Instrument;

use super::action::Action;
use super::body::Body;
use super::drain_body::UnreadBody;
use super::response::HandlerResult;
use super::service::Services;
use super::{access, cors, token};
use crate::features::mirrors::definitions::ActiveMirrors;
use authenticate::Login;
use dispatch::{RepeatableBody, dispatch};
use finish::finish;
use resolve::{ResolvedRequest, resolve};
use roadstead_core::app::audit_log::AuditedCaller;
use roadstead_core::error_mapping::{denial_error, unavailable};
use roadstead_core::listener::ClientConnection;
use roadstead_core::push::receive::RequestBody;
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::failure::FailureReason;

/// Answers one request. Failures become error responses. The caller must catch panics.
pub async fn handle<B>(services: Arc<Services>, request: Request<B>, connection: ClientConnection) -> Response<Body>
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let began = Instant::now();
    let app = &services.app;
    let _running = app.metrics.request_running();

    let mirrors = services.mirrors.definitions.current().await;
    let (parts, body) = request.into_parts();
    let mut request = resolve(app, &mirrors, parts, connection);
    let mut audited = AuditedCaller::default();
    let body = meter::count_received(app, &request, body, &mut audited);
    let (body, unread) = UnreadBody::split(body, &request.headers);

    let reply = answer(&services, &mirrors, &mut request, body, &mut audited).await;
    if reply.is_err() {
        unread.drain().await;
    }

    finish(app, &request, reply, &audited, began).await
}

/// The response to every request until the index is available.
pub fn starting_up_response(method: &Method) -> Response<Body> {
    let error = unavailable(anyhow::anyhow!("no index node has answered yet")).reason(FailureReason::Starting);
    finish::complete_response(Err(error), method, &resolve::request_id())
}

/// Answers the requests that need no caller or bring their own login, and passes the others on to the next stages.
async fn answer(
    services: &Arc<Services>,
    mirrors: &ActiveMirrors,
    request: &mut ResolvedRequest,
    body: RequestBody,
    audited: &mut AuditedCaller,
) -> HandlerResult {
    if let Some(response) = cors::preflight(&request.parts.method, &request.headers, request.page_origin.as_ref()) {
        return Ok(response);
    }
    if let Some(refusal) = request.refusal.take() {
        return Err(refusal);
    }

    let ResolvedRequest { parts, headers, source, span, .. } = &*request;
    match &request.action {
        Err(error) => dispatch::answer_unknown_path(parts, *error),
        // After a challenge here, Docker would send its password for the upstream.
        Ok(Action::CheckVersion) if source.target.is_transparent => dispatch::version(None),
        Ok(Action::IssueToken { post }) => {
            let issuing = token::issue((services, mirrors), headers, parts.uri.query(), *post, body, source, audited);
            Box::pin(issuing).instrument(span.clone()).await
        }
        Ok(action) => {
            let reply = answer_caller(services, request, action, body, audited).instrument(span.clone()).await;
            reply.map_err(|error| source.target.convert_error(error, headers))
        }
    }
}

/// Authenticates and dispatches. The cached result of a password check may be out of date: then both are repeated.
async fn answer_caller(
    services: &Arc<Services>,
    request: &ResolvedRequest,
    action: &Action,
    body: RequestBody,
    audited: &mut AuditedCaller,
) -> HandlerResult {
    let mut login = Login::read(request, action, audited)?;
    let mut body = RepeatableBody::new(body);

    let mut attempt = 1;
    loop {
        let call = login.authenticate(services, request, action, audited).await?;
        let share = call.admission.share;
        let reply = {
            let answering = pin!(share.scope(dispatch(&call, action, &mut body)));
            // The body of a request takes turns itself.
            if call.admission.takes_turns && request.source.is_safe {
                services.transfers.turns.keep_taking(share, answering).await
            } else {
                answering.await
            }
        };
        let error = match reply {
            Ok(response) => return Ok(admit::pace_response(services, call.admission, response)),
            Err(_) if call.admission.is_revoked() => return Err(denial_error(Denial::Unauthenticated)),
            Err(error) => error,
        };
        audited.refused = Some(Box::new(call.context.caller.clone()));

        // After a 401, nothing was read or changed.
        let Some(cache_key) = login.cache_key.filter(|_| error.status == StatusCode::UNAUTHORIZED) else {
            return Err(login.explain(&call.context, action, error));
        };
        services.app.auth.invalidate(cache_key);

        if !body.is_available_for(action) || attempt == access::MAX_AUTH_ATTEMPTS {
            return Err(error);
        }
        attempt += 1;
    }
}
