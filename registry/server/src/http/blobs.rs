//! `blobs/<digest>`: download, existence check, deletion.
//!
//! Downloads are verified chunk by chunk. If a chunk is damaged, the connection is closed before any byte of it is
//! sent, and the blob is marked as damaged, so that the next push replaces it.

pub mod damaged;
mod multipart;
mod ranges;

use std::ops::Range;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, LOCATION};
use http::response::Builder;
use http::{Response, StatusCode};

use super::body::{Body, BodyError, ContentStream};
use super::response::{self, DOCKER_CONTENT_DIGEST, HandlerResult};
use super::{HandlerContext, conditions, tags};
use roadstead_api::unreferenced::RUNNING_PUSH_MS;
use roadstead_config::PRESIGNED_URL_LIFETIME;
use roadstead_core::api_error::{ApiError, Code, internal_error};
use roadstead_core::app::App;
use roadstead_core::error_mapping;
use roadstead_core::request_context::RequestContext;
use roadstead_index::IndexError;
use roadstead_protocol::command::{BlobLink, Command};
use roadstead_protocol::query::{Blob, GetBlob, Lookup};
use roadstead_protocol::scan::SCANNER_SUBJECT;
use roadstead_store::blob_reader::ReadError;
use roadstead_types::byte_range::{self, ByteRange};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::{Segment, SegmentLocation};
use roadstead_types::time::Time;

pub async fn get(call: &HandlerContext, repository: RepositoryName, digest: Digest) -> HandlerResult {
    let (blob, stale) = find(&call.context, &repository, digest, false).await?;
    respond(call, repository, blob, stale).await
}

/// Sends a blob, or the requested ranges of it.
pub async fn respond(call: &HandlerContext, repository: RepositoryName, blob: Blob, stale: bool) -> HandlerResult {
    let digest = blob.digest;
    if conditions::not_modified(&call.headers, &digest) {
        return response::empty(response_with_digest(StatusCode::NOT_MODIFIED, &digest));
    }

    let header = conditions::range(&call.headers, &digest).and_then(|value| value.to_str().ok());
    let (range, part) = match header.map_or(ByteRange::Whole, |header| byte_range::parse(header, blob.size)) {
        ByteRange::Whole => (0..blob.size, None),
        ByteRange::Part(range) => (range.clone(), Some((range, blob.size))),
        ByteRange::Parts(ranges) => return ranges::respond_multipart(call, repository, blob, ranges, stale).await,
        ByteRange::Unsatisfiable => return Err(unsatisfiable_range(blob.size)),
        ByteRange::TooMany => return Err(ranges::too_many_ranges()),
    };
    let length = range.end - range.start;

    // A scanner can reach only the registry, and the store would not keep to a limit.
    if call.context.subject() != Some(SCANNER_SUBJECT)
        && !call.admission.is_slowed
        && let Some(address) = redirect(&call.context.app, &blob, length).await?
    {
        let builder = response_with_digest(StatusCode::TEMPORARY_REDIRECT, &digest).header(LOCATION, address);
        let builder = response::mark_stale(builder, stale);
        return response::empty(builder.header(CONTENT_LENGTH, 0));
    }

    let builder = response::mark_stale(content(&digest, part), stale);
    let stream = open_stream(&call.context, &repository, blob, range).await?;
    response::send(builder, Body::stream(stream, length))
}

/// Answers from a linearizable read, because a client that sees the blob does not push it. For the same reason a link
/// whose grace is running out is renewed, a damaged blob is reported as missing, and a process without its store confirms nothing.
pub async fn head(call: &HandlerContext, repository: RepositoryName, digest: Digest) -> HandlerResult {
    let (blob, _) = find(&call.context, &repository, digest, true).await?;
    if let Some(loss) = call.context.app.index.store_loss().await {
        return Err(IndexError::from(loss).into());
    }
    if blob.damaged {
        return Err(unknown());
    }

    if needs_renewal(&blob, call.context.app.index.time()) {
        call.context.submit(Command::RenewLink(BlobLink { repository, digest })).await?;
    }
    respond_to_head(call, &digest, blob.size)
}

pub fn respond_to_head(call: &HandlerContext, digest: &Digest, size: u64) -> HandlerResult {
    if conditions::not_modified(&call.headers, digest) {
        return response::empty(response_with_digest(StatusCode::NOT_MODIFIED, digest));
    }
    response::empty(content(digest, None).header(CONTENT_LENGTH, size))
}

pub async fn delete(call: &HandlerContext, repository: RepositoryName, digest: Digest) -> HandlerResult {
    check_deletion_enabled(&call.context.app)?;
    call.context.submit(Command::DeleteBlob(BlobLink { repository, digest })).await?;
    response::deleted()
}

/// Rejects all deletions if deletion is disabled.
pub fn check_deletion_enabled(app: &App) -> Result<(), ApiError> {
    if app.config.delete.enabled {
        return Ok(());
    }
    Err(error_mapping::deletion_not_allowed("deletion is disabled in this registry (delete.enabled)"))
}

/// Whether an unreferenced link has used half of its grace, or half of the time for which `image prune --layers` spares it. Uses the deadline from the index, because the
/// configuration of this process may differ.
fn needs_renewal(blob: &Blob, now: Time) -> bool {
    let Some(since) = blob.unreferenced_since else { return false };
    let age = now.0.saturating_sub(since.0);
    blob.due.is_none_or(|due| age > due.0.saturating_sub(since.0).min(RUNNING_PUSH_MS) / 2)
}

fn unknown() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, Code::BlobUnknown, "there is no such blob in this repository")
}

fn unsatisfiable_range(size: u64) -> ApiError {
    let text = format!("the range is outside of the blob, which has {size} bytes");
    ApiError::new(StatusCode::RANGE_NOT_SATISFIABLE, Code::SizeInvalid, text)
        .header(CONTENT_RANGE, format!("bytes */{size}"))
}

/// Finds a blob. Also returns whether the answer may be stale.
async fn find(
    context: &RequestContext,
    repository: &RepositoryName,
    digest: Digest,
    linearizable: bool,
) -> Result<(Blob, bool), ApiError> {
    let query = GetBlob { repository: repository.clone(), digest, linearizable, for_push: false };
    let answer = context.query_allow_stale(query).await?;
    match answer.answer {
        Lookup::Here(blob) => {
            damaged::look_again(&context.app, &blob);
            Ok((blob, answer.stale))
        }
        Lookup::Nothing => Err(unknown()),
        Lookup::NoRepository => Err(tags::unknown_repository()),
    }
}

fn response_with_digest(status: StatusCode, digest: &Digest) -> Builder {
    Response::builder()
        .status(status)
        .header(ETAG, conditions::etag(digest))
        .header(DOCKER_CONTENT_DIGEST, digest.to_string())
}

/// The head of a response with a blob. `part` is a range of it, and the size of the whole.
pub fn content(digest: &Digest, part: Option<(Range<u64>, u64)>) -> Builder {
    let builder = response_with_digest(StatusCode::OK, digest)
        .header(CONTENT_TYPE, "application/octet-stream")
        .header(ACCEPT_RANGES, "bytes");
    let Some((Range { start, end }, size)) = part else { return builder };
    builder.status(StatusCode::PARTIAL_CONTENT).header(CONTENT_RANGE, format!("bytes {start}-{}/{size}", end - 1))
}

/// The presigned address of these `length` bytes, if clients are redirected to the store.
///
/// Small ranges of large blobs are not redirected. Lazy snapshotters send such a request to find the address that they
/// then ask for several ranges at once (`redirect` in stargz-snapshotter's `fs/remote/resolver.go`), and S3 answers
/// those with the whole object.
async fn redirect(app: &App, blob: &Blob, length: u64) -> Result<Option<String>, ApiError> {
    let config = &app.config.blobs;
    match blob.segments.as_slice() {
        [Segment { place: SegmentLocation::Object(key), .. }]
            if config.redirect && length >= config.redirect_min_bytes && !blob.damaged =>
        {
            Ok(app.store.presign(key, PRESIGNED_URL_LIFETIME).await?)
        }
        _ => Ok(None),
    }
}

/// Opens the content and waits for its first bytes, so that an early failure gets an error response. If the object is
/// gone, it was condemned after the index was queried: the index is then asked again for the current location.
async fn open_stream(
    context: &RequestContext,
    repository: &RepositoryName,
    blob: Blob,
    range: Range<u64>,
) -> Result<ContentStream, ApiError> {
    let app = &context.app;
    let digest = blob.digest;
    let started = match start_read(app, blob, range.clone()).await {
        Err(error) if error.is_gone() => {
            let (blob, _) = find(context, repository, digest, true).await?;
            start_read(app, blob, range).await
        }
        started => started,
    };

    match started {
        Ok(stream) => Ok(stream),
        Err(error) => {
            damaged::report(app, digest, &error).await;
            Err(match (app.index.store_loss().await, error) {
                (Some(loss), _) => IndexError::from(loss).into(),
                (None, ReadError::Store(error)) => error.into(),
                (None, error) => internal_error().cause(error),
            })
        }
    }
}

async fn start_read(app: &Arc<App>, blob: Blob, range: Range<u64>) -> Result<ContentStream, ReadError> {
    let mut content = app.cache.read(blob.segments, range);
    let first = match content.next().await {
        None => return Ok(stream::empty().boxed()),
        Some(first) => first?,
    };

    let app = Arc::clone(app);
    let rest = content.or_else(move |error| {
        let app = Arc::clone(&app);
        Box::pin(async move {
            tracing::error!(digest = %blob.digest, error = format!("{error:#}"), "a download failed");
            damaged::report(&app, blob.digest, &error).await;
            Err(BodyError::Read(error.into()))
        })
    });
    Ok(stream::once(async { Ok(first) }).chain(rest).boxed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreferenced_link_is_renewed_once_half_of_its_grace_is_over() {
        let blob = |unreferenced_since, due| Blob {
            digest: Digest::of(b""),
            size: 0,
            segments: Vec::new(),
            damaged: false,
            unreferenced_since,
            due,
        };
        let unreferenced = blob(Some(Time(100)), Some(Time(110)));
        assert!(!needs_renewal(&blob(None, None), Time(u64::MAX)));
        assert!(!needs_renewal(&unreferenced, Time(105)));
        assert!(needs_renewal(&unreferenced, Time(106)));
        let with_a_day = blob(Some(Time(0)), Some(Time(24 * RUNNING_PUSH_MS)));
        assert!(needs_renewal(&with_a_day, Time(RUNNING_PUSH_MS)), "a repeated push must not lose it to a prune");
        assert!(!needs_renewal(&unreferenced, Time(50)), "a clock that is behind does not renew");
        assert!(needs_renewal(&blob(Some(Time(100)), None), Time(101)), "an older index does not return the deadline");
    }
}
