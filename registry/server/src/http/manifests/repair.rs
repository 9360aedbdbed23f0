//! Makes a repeated push repair an image with a damaged blob.
//!
//! crane and oras begin a push with `HEAD` of the manifest, and upload nothing if it exists (`manifestExists` in
//! `pkg/v1/remote/pusher.go` of go-containerregistry, `copyGraph` in `copy.go` of oras-go). So such an image counts as missing for them.
//! Nodes send the same request, and may have the layers already: they get their answer.

use http::StatusCode;
use http::header::{AUTHORIZATION, USER_AGENT};

use crate::http::HandlerContext;
use roadstead_core::api_error::{ApiError, Code};
use roadstead_core::error_mapping::denial_error;
use roadstead_index::IndexError;
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::policy::Verb;
use roadstead_types::repository_name::RepositoryName;

/// What a client is about to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Intent {
    Pull,
    Push,
    /// It says so after a challenge.
    Unknown,
}

/// Fails a `HEAD` that may be the beginning of a push, if the image is damaged or the store is lost.
pub async fn check_head(call: &HandlerContext, repository: &RepositoryName, is_damaged: bool) -> Result<(), ApiError> {
    let intent = intent(call, repository);
    if intent == Intent::Pull {
        return Ok(());
    }

    match call.context.app.index.store_loss().await {
        None if !is_damaged => Ok(()),
        _ if intent == Intent::Unknown => Err(denial_error(Denial::Unauthenticated)),
        Some(loss) => Err(IndexError::from(loss).into()),
        None => Err(missing()),
    }
}

fn intent(call: &HandlerContext, repository: &RepositoryName) -> Intent {
    // The scope of a bearer token tells what its client is about to do. The permissions of other credentials do not.
    let scope = call.context.caller.limits.as_ref().filter(|_| !call.context.is_strict);
    if let Some(scope) = scope {
        return if scope.allows(Verb::Push, repository.as_str()) { Intent::Push } else { Intent::Pull };
    }

    let agent = call.headers.get(USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match agent.split('/').next() {
        // crane has no token only where everyone may do everything. It pulls by `GET`.
        Some("crane") => Intent::Push,
        // oras gets a token only after a challenge, and then asks for all that its command needs.
        Some("oras" | "oras-go") if !call.headers.contains_key(AUTHORIZATION) => Intent::Unknown,
        _ => Intent::Pull,
    }
}

fn missing() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, Code::ManifestBlobUnknown, "a blob of this image is damaged; push it again")
}
