//! `_roadstead/blobs/delta` and `_roadstead/blobs/probe`: what another Roadstead requests to get only the changes of a layer.
//!
//! The target and its bases are blobs of one repository, and are looked up as the caller for each request. So a delta, cached or not,
//! tells nothing that their downloads would not.

use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt, stream};
use http::Response;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};

use super::HandlerContext;
use super::body::Body;
use super::response::{self, HandlerResult};
use roadstead_core::api_error::ApiError;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::query::{Blob, GetBlob};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::deltas::{DELTA_MEDIA_TYPE, DeltaRequest};

static PROBE_CHUNK: [u8; 16 << 10] = [0; _];

/// Without its target or one of its bases, the delta is empty.
pub async fn get(call: &HandlerContext, repository: RepositoryName, request: DeltaRequest) -> HandlerResult {
    let target = find(call, &repository, request.digest).await?.filter(|target| request.offset < target.size);
    let bases = try_join_all(request.bases.iter().map(|base| find(call, &repository, *base))).await?;

    let Some((target, bases)) = target.zip(bases.into_iter().collect()) else { return send(Body::empty()) };
    send(Body::endless(call.services.deltas.stream(target, bases, request.offset).map(Ok).boxed()))
}

/// Sends so many bytes, by which the caller measures its link.
pub async fn probe(call: &HandlerContext, repository: RepositoryName, bytes: u64) -> HandlerResult {
    call.context.precheck(Verb::Pull, &repository).await?;

    let chunk = move |start| Ok(Bytes::from_static(&PROBE_CHUNK[..PROBE_CHUNK.len().min((bytes - start) as usize)]));
    send(Body::stream(stream::iter((0..bytes).step_by(PROBE_CHUNK.len()).map(chunk)).boxed(), bytes))
}

async fn find(call: &HandlerContext, repository: &RepositoryName, digest: Digest) -> Result<Option<Blob>, ApiError> {
    let query = GetBlob { repository: repository.clone(), digest, linearizable: false, for_push: false };
    Ok(call.context.query_allow_stale(query).await?.answer.into_option().filter(|blob| !blob.damaged))
}

/// `X-Accel-Buffering` makes nginx pass the keepalives on: <https://nginx.org/en/docs/http/ngx_http_proxy_module.html#proxy_buffering>
fn send(body: Body) -> HandlerResult {
    let builder = Response::builder().header(CONTENT_TYPE, DELTA_MEDIA_TYPE);
    response::send(builder.header(CACHE_CONTROL, "no-store, no-transform").header("x-accel-buffering", "no"), body)
}
