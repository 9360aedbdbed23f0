//! `blobs/uploads/`: begins, fills, finishes and cancels uploads, and mounts blobs.
//!
//! Changes run in their own tasks. If the client disconnects, they still complete, so that the client can resume from
//! what was received.

use std::ops::Range;

use http::header::{CONTENT_LENGTH, CONTENT_RANGE, LOCATION, RANGE};
use http::response::Builder;
use http::{HeaderMap, Response, StatusCode};

use super::response::{self, DOCKER_UPLOAD_UUID, HandlerResult, OCI_CHUNK_MIN_LENGTH};
use super::{HandlerContext, announced_length};
use crate::http::action::{MountSource, UploadStart};
use roadstead_core::api_error::{ApiError, Code, internal_error};
use roadstead_core::push::receive::RequestBody;
use roadstead_core::push::upload_id::{RawUploadId, SignedUploadId};
use roadstead_core::push::{PushError, mount, upload};
use roadstead_core::request_context::RequestContext;
use roadstead_types::content_range;
use roadstead_types::digest::{Algorithm, Digest};
use roadstead_types::repository_name::RepositoryName;

pub async fn start(
    call: &HandlerContext,
    body: RequestBody,
    repository: RepositoryName,
    start: UploadStart,
) -> HandlerResult {
    match start {
        UploadStart::Session { algorithm } => {
            begin_upload(&call.context, &repository, algorithm.unwrap_or(Algorithm::Sha256))
        }
        UploadStart::Whole { digest } => {
            let context = call.context.fork();
            let name = repository.clone();
            detached(async move { upload::upload_whole(&context, &name, digest, body).await }).await??;
            response::empty(blob_created(&repository, &digest))
        }
        UploadStart::Mount { digest, from } => {
            let from = match from {
                MountSource::Repository(name) => vec![name],
                MountSource::Anywhere => mount::mount_sources(&call.context, digest).await?,
                MountSource::Nowhere => Vec::new(),
            };

            let context = call.context.fork();
            let name = repository.clone();
            if detached(async move { mount::mount(&context, &name, digest, from).await }).await?? {
                return response::empty(blob_created(&repository, &digest));
            }
            begin_upload(&call.context, &repository, digest.algorithm())
        }
    }
}

pub async fn status(call: &HandlerContext, repository: &RepositoryName, text: &RawUploadId) -> HandlerResult {
    let upload = upload::verify_upload_id(&call.context, repository, text)?;
    let offset = upload::offset(&call.context, repository, &upload).await?;
    response::empty(status_response(StatusCode::NO_CONTENT, repository, &upload, offset))
}

/// Appends the body to an upload. With a digest, this finishes the upload.
pub async fn write(
    call: &HandlerContext,
    body: RequestBody,
    repository: RepositoryName,
    text: RawUploadId,
    digest: Option<Digest>,
) -> HandlerResult {
    let context = call.context.fork();
    let upload = upload::verify_upload_id(&context, &repository, &text)?;
    let claim = claim(&call.headers).map_err(|error| error.header(LOCATION, location(&repository, &upload)))?;
    check_length(&call.headers, claim.clone())?;

    let name = repository.clone();
    let target = upload.clone();
    let result = if let Some(digest) = digest {
        let done = detached(async move { upload::finish(&context, &name, &target, digest, claim, body).await }).await;
        done?.map(|()| blob_created(&repository, &digest))
    } else {
        let done = detached(async move { upload::append(&context, &name, &target, claim, body).await }).await;
        done?.map(|offset| accepted(&repository, &upload, offset))
    };
    response::empty(result.map_err(|error| convert_error(error, &repository, &upload))?)
}

pub async fn cancel(call: &HandlerContext, repository: &RepositoryName, text: &RawUploadId) -> HandlerResult {
    let upload = upload::verify_upload_id(&call.context, repository, text)?;
    upload::cancel(&call.context, repository, &upload).await?;
    response::empty(Response::builder().status(StatusCode::NO_CONTENT))
}

/// Runs `work` to its end, even if the client disconnects.
async fn detached<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Result<T, ApiError> {
    use tracing::Instrument as _;
    tokio::spawn(roadstead_fair::in_current_share(work.in_current_span()))
        .await
        .map_err(|error| internal_error().cause(error))
}

fn begin_upload(context: &RequestContext, repository: &RepositoryName, algorithm: Algorithm) -> HandlerResult {
    let upload = upload::begin(context, repository, algorithm)?;
    let app = &context.app;
    let mut builder = accepted(repository, &upload, 0);
    if app.config.uploads.chunk_min_bytes > 0 {
        builder = builder.header(OCI_CHUNK_MIN_LENGTH, app.config.uploads.chunk_min_bytes);
    }
    response::empty(builder)
}

fn blob_created(repository: &RepositoryName, digest: &Digest) -> Builder {
    response::created(format!("/v2/{repository}/blobs/{digest}"), digest)
}

fn location(repository: &RepositoryName, upload: &SignedUploadId) -> String {
    format!("/v2/{repository}/blobs/uploads/{}", upload.text)
}

/// `0-<last byte>`. An empty upload is `0-0`, which clients expect.
fn range(offset: u64) -> String {
    format!("0-{}", offset.saturating_sub(1))
}

fn status_response(status: StatusCode, repository: &RepositoryName, upload: &SignedUploadId, offset: u64) -> Builder {
    Response::builder()
        .status(status)
        .header(LOCATION, location(repository, upload))
        .header(RANGE, range(offset))
        .header(DOCKER_UPLOAD_UUID, upload.text.as_str())
}

fn accepted(repository: &RepositoryName, upload: &SignedUploadId, offset: u64) -> Builder {
    status_response(StatusCode::ACCEPTED, repository, upload, offset).header(CONTENT_LENGTH, 0)
}

/// Converts an error. If the bytes do not continue the upload, the response contains the position to resume from.
fn convert_error(error: PushError, repository: &RepositoryName, upload: &SignedUploadId) -> ApiError {
    let PushError::Offset { offset } = error else { return error.into() };
    ApiError::from(error).header(LOCATION, location(repository, upload)).header(RANGE, range(offset))
}

/// The range that a chunk announces.
fn claim(headers: &HeaderMap) -> Result<Option<Range<u64>>, ApiError> {
    let Some(value) = headers.get(CONTENT_RANGE) else { return Ok(None) };
    value.to_str().ok().and_then(content_range::parse).map(Some).ok_or_else(|| {
        let text = "invalid Content-Range; use <first>-<last>, the positions of the chunk in the blob";
        ApiError::new(StatusCode::RANGE_NOT_SATISFIABLE, Code::BlobUploadInvalid, text)
    })
}

/// Rejects a body before it is read if its announced length contradicts its range.
fn check_length(headers: &HeaderMap, claim: Option<Range<u64>>) -> Result<(), ApiError> {
    match (announced_length(headers), claim) {
        (Some(actual), Some(claim)) if actual != claim.end - claim.start => {
            Err(PushError::Size { expected: claim.end - claim.start, actual }.into())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn a_malformed_content_range_is_rejected_as_unsatisfiable() {
        let claim_in =
            |text: &str| claim(&HeaderMap::from_iter([(CONTENT_RANGE, HeaderValue::try_from(text).unwrap())]));
        assert_eq!(claim_in("0-9").unwrap(), Some(0..10));
        assert_eq!(claim(&HeaderMap::new()).unwrap(), None);
        assert_eq!(claim_in("bytes 0-1/2").unwrap_err().status, StatusCode::RANGE_NOT_SATISFIABLE);
    }

    #[test]
    fn a_length_that_contradicts_the_range_is_rejected_before_the_body_is_read() {
        let headers = HeaderMap::from_iter([(CONTENT_LENGTH, HeaderValue::from_static("5"))]);
        assert!(check_length(&headers, Some(10..15)).is_ok());
        assert!(check_length(&headers, None).is_ok());
        let error = check_length(&headers, Some(10..16)).unwrap_err();
        assert_eq!((error.status, error.code), (StatusCode::BAD_REQUEST, Code::SizeInvalid));
    }

    #[test]
    fn an_empty_upload_is_at_0_0() {
        assert_eq!((range(0), range(1), range(10)), ("0-0".into(), "0-0".into(), "0-9".into()));
    }
}
