//! The last stage of a request: completes its response, and records it in the metrics and the logs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use http::header::{
    CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, HeaderValue, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, Response, StatusCode};

use super::resolve::ResolvedRequest;
use super::{meter, refusal};
use crate::http::action::Action;
use crate::http::body::Body;
use crate::http::response::{self, HandlerResult};
use crate::http::{access, cors, download, location};
use roadstead_core::api_error::ApiError;
use roadstead_core::app::App;
use roadstead_core::app::audit_log::{AuditLine, AuditedCaller, Concealed};
use roadstead_protocol::activity::refusals::RefusalReason;

const API_VERSION: HeaderName = HeaderName::from_static("docker-distribution-api-version");
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

pub(super) async fn finish(
    app: &Arc<App>,
    request: &ResolvedRequest,
    mut reply: HandlerResult,
    audited: &AuditedCaller,
    began: Instant,
) -> Response<Body> {
    let ResolvedRequest { parts, span, .. } = request;
    let mut reason = None;
    if let Err(error) = &mut reply {
        // Boxed, like all that only some requests wait for, so that the others do not pay for its size.
        reason = Some(Box::pin(refusal::record(app, request, audited, error)).await);
        if error.status == StatusCode::UNAUTHORIZED {
            add_challenge(app, request, error);
        }
    }

    let mut response = span.in_scope(|| complete_response(reply, &parts.method, &request.id));
    add_headers(app, request, &mut response);

    let status = response.status();
    response.body_mut().count(app.metrics.sent.clone());
    app.metrics.answered(request.action_name(), status, began.elapsed());

    let mut line = None;
    if app.audit.is_on() {
        let is_concealed = response.extensions().get::<Concealed>().is_some();
        line = Some(Box::pin(audit_line(app, request, audited, status, reason, is_concealed)).await);
    }
    meter::count_sent(app, request, audited, response.body_mut(), line, began).await;

    span.in_scope(|| {
        tracing::debug!(status = status.as_u16(), method = %parts.method, path = parts.uri.path(), "answered");
    });
    response
}

/// Tells the client how to log in.
fn add_challenge(app: &App, request: &ResolvedRequest, error: &mut ApiError) {
    let action = request.action.as_ref().ok();
    if let Some(Action::IssueToken { .. }) = action {
        error.headers.push((WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"roadstead\"")));
    } else {
        let service = &app.index.cluster().id;
        access::challenge(error, &request.client_origin(app), service, action, &request.headers);
    }
}

/// Adds the headers that depend on how the request has arrived.
fn add_headers(app: &App, request: &ResolvedRequest, response: &mut Response<Body>) {
    let server = &app.config.server;
    let action = request.action.as_ref().ok();

    if request.source.is_download {
        download::add_headers(response.headers_mut());
    }
    request.source.target.add_headers(response.headers_mut());
    location::complete(response, (&request.parts.uri, &request.headers, action), server, || request.client_origin(app));
    if !server.cors_origins.is_empty() {
        cors::add_headers(response.headers_mut(), request.page_origin.clone());
    }
}

/// `is_concealed` says that the request was denied, although its status says "not found".
async fn audit_line(
    app: &App,
    request: &ResolvedRequest,
    audited: &AuditedCaller,
    status: StatusCode,
    reason: Option<RefusalReason>,
    is_concealed: bool,
) -> Box<AuditLine> {
    let tried = audited.rejected_account(&app.index, status).await;
    let status = status.as_u16();
    let action = request.action.as_ref().ok();

    Box::new(AuditLine {
        time: roadstead_types::time::rfc3339(app.index.time()),
        id: request.id.clone(),
        who: audited.known.clone(),
        tried: tried.map(str::to_owned),
        from: request.source.connection.peer.ip(),
        action: request.action_name(),
        repository: action.and_then(Action::repository).cloned(),
        reference: action.and_then(Action::reference),
        source: action.and_then(Action::source).cloned(),
        subject: action.and_then(Action::subject).map(str::to_owned),
        status,
        allowed: !matches!(status, 401 | 403 | 421) && !is_concealed,
        reason: reason.or(is_concealed.then_some(RefusalReason::Denied)),
        received: audited.upload.as_ref().map_or(0, |upload| upload.bytes.load(Ordering::Relaxed)),
    })
}

/// Completes a response: adds the JSON of an error and the common headers, and removes the body for HEAD.
pub(super) fn complete_response(reply: HandlerResult, method: &Method, id: &str) -> Response<Body> {
    let mut response = reply.inspect_err(log).unwrap_or_else(|error| response::error(&error));

    let headers = response.headers_mut();
    headers.insert(API_VERSION, HeaderValue::from_static("registry/2.0"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // Browsers must never render pushed content as a page of this site. The web UI has a policy of its own.
    let no_page = HeaderValue::from_static("default-src 'none'; sandbox");
    headers.entry(CONTENT_SECURITY_POLICY).or_insert(no_page);
    if let Ok(id) = HeaderValue::try_from(id) {
        headers.insert(REQUEST_ID, id);
    }

    let head = *method == Method::HEAD;
    let status = response.status();
    // Errors have no body for HEAD, and these two statuses never have one (RFC 9110 §8.6).
    let bodiless = matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    if head && !status.is_success() {
        response.headers_mut().remove(CONTENT_TYPE);
    } else if !bodiless
        && !response.headers().contains_key(CONTENT_LENGTH)
        && let Some(length) = response.body().remaining()
    {
        // Set here, because over HTTP/2 no other layer sets it for an empty body.
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
    }

    if head {
        *response.body_mut() = Body::empty();
    }
    response
}

fn log(error: &ApiError) {
    let status = error.status.as_u16();
    match &error.cause {
        Some(cause) if error.status == StatusCode::INTERNAL_SERVER_ERROR => {
            tracing::error!(status, error = format!("{cause:#}"), "request failed: internal error");
        }
        Some(cause) if error.status.is_server_error() => {
            tracing::warn!(status, error = format!("{cause:#}"), "request failed: temporarily unavailable");
        }
        Some(cause) => tracing::info!(status, error = format!("{cause:#}"), "request failed"),
        None => tracing::debug!(status, code = error.code.into_str(), message = &*error.message, "request refused"),
    }
}
