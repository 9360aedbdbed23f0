//! Errors that clients see: a status, one of the 14 codes of the distribution specification ("Error Codes"), and a
//! message that says what to do next. Causes for the log are separate, so that responses contain no internal details.

use http::StatusCode;

use roadstead_api::call::{ErrorEntry, Errors};
pub use roadstead_api::error_code::Code;
use roadstead_protocol::failure::FailureReason;
use roadstead_types::digest::DigestError;
use roadstead_types::message::Message;

/// An error response.
#[derive(Debug)]
pub struct ApiError {
    pub status: StatusCode,
    pub code: Code,
    /// The cause for programs, where the code says too little.
    pub reason: FailureReason,
    /// The message for the client.
    pub message: Message,
    /// Structured detail for the client; `null` when there is none.
    pub detail: serde_json::Value,
    /// Additional headers of the response: `Retry-After`, `Location`, `Range`, `Docker-Content-Digest` …
    pub headers: Vec<(http::HeaderName, http::HeaderValue)>,
    /// For the audit log only: the request was denied, and the response says "not found" because the caller may not
    /// know whether the resource exists.
    pub hides: bool,
    /// For the log only: the causes of an internal failure.
    pub cause: Option<anyhow::Error>,
}

/// The refusal of a request that is invalid, where the distribution specification has no code for the cause.
pub fn bad_request(message: impl Into<Message>) -> ApiError {
    ApiError::new(StatusCode::BAD_REQUEST, Code::Unsupported, message)
}

/// The refusal of a request that is not allowed.
pub fn forbidden(message: impl Into<Message>) -> ApiError {
    ApiError::new(StatusCode::FORBIDDEN, Code::Denied, message)
}

/// The refusal of a request that the caller lacks a permission for.
pub fn permission_denied(message: impl Into<Message>) -> ApiError {
    forbidden(message).reason(FailureReason::PermissionDenied)
}

/// The error for an internal failure. None of the 14 codes means that. `DENIED` is the one that makes no client draw
/// conclusions about the content or the capabilities of the registry.
pub fn internal_error() -> ApiError {
    ApiError::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        Code::Denied,
        "the registry could not process the request; an administrator can find the cause in its log by the X-Request-Id of this response",
    )
}

impl ApiError {
    pub fn new(status: StatusCode, code: Code, message: impl Into<Message>) -> Self {
        Self {
            status,
            code,
            reason: FailureReason::Unknown,
            message: message.into(),
            detail: serde_json::Value::Null,
            headers: Vec::new(),
            hides: false,
            cause: None,
        }
    }

    /// The error for an anonymous request under an unknown host name that is allowed under a known one: `http::dns_rebinding`.
    pub fn unknown_host() -> Self {
        let text = "this registry does not allow anonymous access under this host name; log in, or ask an administrator to set \
                    access.anonymous, which server.public_url needs too";
        Self::new(StatusCode::MISDIRECTED_REQUEST, Code::Denied, text)
    }

    /// Adds a header, unless the value is not valid in one.
    #[must_use]
    pub fn header(mut self, name: http::HeaderName, value: impl TryInto<http::HeaderValue>) -> Self {
        self.headers.extend(value.try_into().ok().map(|value| (name, value)));
        self
    }

    #[must_use]
    pub fn reason(mut self, reason: FailureReason) -> Self {
        self.reason = reason;
        self
    }

    #[must_use]
    pub fn detail(mut self, detail: serde_json::Value) -> Self {
        self.detail = detail;
        self
    }

    #[must_use]
    pub fn cause(mut self, cause: impl Into<anyhow::Error>) -> Self {
        self.cause = Some(cause.into());
        self
    }
}

/// An error in the format of the specification.
pub fn error_json(error: &ApiError) -> Vec<u8> {
    let code = error.code.into_str().to_owned();
    let message = error.message.to_string();
    let detail = error.detail.clone();
    serde_json::to_vec(&Errors { errors: vec![ErrorEntry { code, message, detail, reason: error.reason }] })
        .unwrap_or_default()
}

/// The maximum number of `tag` parameters in one push.
pub const MAX_TAG_PARAMETERS: usize = 100;

/// Why a request line is not an action of the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ActionError {
    #[error("not found; the API of the OCI distribution specification is under /v2/")]
    Route,
    #[error("method not allowed; use one of: {allow}")]
    Method {
        /// The value of `Allow`.
        allow: &'static str,
    },
    #[error(transparent)]
    Name(#[from] roadstead_types::repository_name::NameError),
    #[error(transparent)]
    Digest(#[from] DigestError),
    #[error("the digest parameter is missing; finish an upload with ?digest=<digest>")]
    DigestMissing,
    /// An invalid tag in a push.
    #[error(transparent)]
    Tag(roadstead_types::reference::TagError),
    /// An invalid tag in a pull or deletion: no manifest can have it.
    #[error("manifest unknown: {0}")]
    TagUnknown(roadstead_types::reference::TagError),
    #[error("the tag parameter is missing; add ?tag=<tag>")]
    TagMissing,
    #[error("not found; /api/v1/openapi.json describes the administration API")]
    Operation,
    #[error(transparent)]
    Parameter(#[from] roadstead_api::parameters::ParameterError),
    #[error("n must be a non-negative integer")]
    PageSize,
    #[error("a push may have at most {MAX_TAG_PARAMETERS} tags")]
    TooManyTags,
    #[error("a delta needs ?digest=<digest>, one to four times &base=<digest>, and optionally &offset=<bytes>")]
    Delta,
    #[error("a probe needs ?bytes=<number>, at most 4194304")]
    Probe,
}
