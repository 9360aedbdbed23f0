//! The API over HTTP. [`roadstead_core::listener`] passes every request of the client port to [`handle`]; there is no other way
//! in.
//!
//! A request goes through the `stages`, one of which passes it to the handler of its resource. Handlers are
//! short: they read headers, ask the index, the store or `push`, and build the response. Every error under `/v2/` is
//! OCI JSON with one of the 14 codes of the specification.

mod access;
pub mod action;
mod administration;
mod blobs;
mod body;
mod catalog;
mod client_address;
mod conditions;
mod cors;
mod deltas;
mod dns_rebinding;
mod download;
mod drain_body;
mod event_stream;
mod gated;
mod groups;
mod location;
mod manifests;
mod mirror_names;
mod mirrored;
mod paced_body;
mod pagination;
pub mod permission;
mod preload_names;
mod pull_through;
mod referrers;
mod replicated;
mod response;
pub mod service;
mod stages;
mod tags;
mod token;
mod uploads;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use http::HeaderMap;
use http::header::CONTENT_LENGTH;
use http_body_util::BodyExt;

use crate::features::limits::client::Admission;
pub use body::{Body, BodyError};
use mirror_names::MirrorTarget;
use roadstead_core::listener::{ClientConnection, ClientDisconnected};
use roadstead_core::push::receive::{self, RequestBody};
use roadstead_core::request_context::RequestContext;
use service::Services;
pub use stages::{handle, starting_up_response};

/// How a request arrived.
struct RequestSource {
    /// Its `peer` is the address of the client, also if the request came through trusted proxies.
    connection: ClientConnection,
    /// Whether the request names a host that can only mean this registry, or whether that does not matter: see
    /// [`dns_rebinding`].
    is_host_ours: bool,
    /// The `Origin` header names another site.
    has_foreign_origin: bool,
    /// The host in the target of the request, as HTTP/2 sends it.
    authority: Option<http::uri::Authority>,
    /// The method never changes anything.
    is_safe: bool,
    /// Whether the client uses HTTPS. Only found out for requests with cookies, whose names depend on it.
    is_https: bool,
    is_download: bool,
    /// Whether the request has a [name for preloads](preload_names), which anonymous callers may not use.
    needs_login: bool,
    disconnected: Option<ClientDisconnected>,
    target: MirrorTarget,
}

/// What a handler gets in addition to its action.
struct HandlerContext {
    context: RequestContext,
    headers: Arc<HeaderMap>,
    disconnected: Option<ClientDisconnected>,
    services: Arc<Services>,
    admission: Admission,
    target: MirrorTarget,
}

/// The length of the body in bytes, as the client announced it.
fn announced_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Reads a whole body. `None` means that it is longer than `limit`, and an error that it has ended early.
async fn read_body_if_it_fits(mut body: RequestBody, limit: usize) -> Result<Option<Bytes>, receive::BodyError> {
    let mut bytes = BytesMut::new();
    while let Some(frame) = body.frame().await {
        bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
        if bytes.len() > limit {
            return Ok(None);
        }
    }
    Ok(Some(bytes.freeze()))
}
