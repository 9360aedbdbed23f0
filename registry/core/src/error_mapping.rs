//! Maps errors of the lower layers to HTTP statuses and error codes. Pure.
//!
//! The specification has no code for "try again later" and "out of space". A `503` has the code `TOOMANYREQUESTS`, the
//! only one that makes clients retry, and always a `Retry-After` header. A `507` has the code `DENIED`.

use crate::api_error::{forbidden, permission_denied};
use crate::login::authenticate::AuthError;
use crate::login::external_token::ExternalError;
use crate::login::kubernetes::KubernetesError;
use crate::login::ldap::LdapError;
use crate::login::page_login::PageLoginError;
use http::StatusCode;
use http::header::{ALLOW, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use serde_json::json;

use crate::api_error::{ActionError, ApiError, Code, internal_error};
use crate::push::PushError;
use roadstead_api::images::WRITE_ONCE_REFUSAL;
use roadstead_api::parameters::ParameterError;
use roadstead_index::{IndexError, StoreProblem, read_only_message};
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::failure::FailureReason;
use roadstead_store::StoreError;
use roadstead_store::upload_memory::PartEvicted;
use roadstead_types::message;
use roadstead_types::message::Message;

pub const DOCKER_CONTENT_DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");
/// The value of `Retry-After` for temporary failures, in seconds.
const RETRY_AFTER_SECONDS: &str = "2";

fn new(status: StatusCode, code: Code, error: &impl std::fmt::Display) -> ApiError {
    ApiError::new(status, code, error.to_string())
}

/// The error for a temporary failure.
pub fn unavailable(error: impl Into<anyhow::Error>) -> ApiError {
    temporary_failure(
        message!("the registry is temporarily unavailable; try again", "registry 暫時無法使用；請再試一次"),
        error,
    )
}

pub fn temporary_failure(text: impl Into<Message>, error: impl Into<anyhow::Error>) -> ApiError {
    try_again(text).cause(error)
}

/// Status 503, because Docker does not retry after 429 (`retryOnError` in moby's `distribution/errors.go`).
pub fn try_again(text: impl Into<Message>) -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, Code::TooManyRequests, text).header(RETRY_AFTER, RETRY_AFTER_SECONDS)
}

/// The error if another registry has failed. Users would take `TOOMANYREQUESTS` for its pull limit.
pub fn upstream_failure(text: String) -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, text).header(RETRY_AFTER, "5")
}

fn out_of_space(error: impl Into<anyhow::Error>) -> ApiError {
    let text = message!(
        "the registry is out of storage space; delete images or, if that is refused too, ask an administrator for \
         space",
        "registry 的儲存空間已滿；請刪除映像檔，若刪除也遭拒絕，請向管理員申請空間"
    );
    ApiError::new(StatusCode::INSUFFICIENT_STORAGE, Code::Denied, text).cause(error)
}

/// The error if deletion is disabled, or if something else still needs the content.
pub fn deletion_not_allowed(message: impl Into<Message>) -> ApiError {
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, Code::Unsupported, message).header(ALLOW, "GET, HEAD")
}

/// Marks an error until the handler of HTTP replaces it by the complete challenge.
pub const INSUFFICIENT_SCOPE: HeaderValue = HeaderValue::from_static("insufficient_scope");

/// The error for a caller without permission.
pub fn denial_error(denial: Denial) -> ApiError {
    match denial {
        Denial::Unauthenticated => {
            let text = "authentication required; log in. If you have, the token was revoked, or the account is disabled or deleted";
            ApiError::new(StatusCode::UNAUTHORIZED, Code::Unauthorized, text)
        }
        Denial::InsufficientScope => ApiError::new(
            StatusCode::UNAUTHORIZED,
            Code::Unauthorized,
            "the token is limited and does not allow this; use one with more permissions, or request the scope that the challenge names",
        )
        .header(WWW_AUTHENTICATE, INSUFFICIENT_SCOPE),
        // Clients that know no reasons search these two messages for their first words.
        Denial::Denied => permission_denied(message!("permission denied; ask a registry administrator for access", "權限不足；請向管理員申請存取權")),
        Denial::WriteOnce => forbidden(format!(
            "{WRITE_ONCE_REFUSAL}: it cannot be moved or deleted; push another tag. With the role admin, override that by \
             `roadstead … --yes`, or by overrideWriteOnce=true in /api/v1/"
        )).reason(FailureReason::WriteOnce),
        // The same text as for a repository that does not exist.
        Denial::Absent => ApiError { hides: true, ..Refusal::RepositoryUnknown.into() },
    }
}

impl From<ActionError> for ApiError {
    fn from(error: ActionError) -> Self {
        let bad = StatusCode::BAD_REQUEST;
        match error {
            ActionError::Route | ActionError::Operation => new(StatusCode::NOT_FOUND, Code::Unsupported, &error),
            ActionError::Method { allow } => {
                new(StatusCode::METHOD_NOT_ALLOWED, Code::Unsupported, &error).header(ALLOW, allow)
            }
            ActionError::Name(_) => new(bad, Code::NameInvalid, &error),
            ActionError::Digest(_) | ActionError::DigestMissing => new(bad, Code::DigestInvalid, &error),
            ActionError::Tag(_) => new(bad, Code::ManifestInvalid, &error),
            ActionError::TagUnknown(_) => new(StatusCode::NOT_FOUND, Code::ManifestUnknown, &error),
            ActionError::Parameter(ParameterError::Name(error)) => ActionError::Name(error).into(),
            ActionError::Parameter(ParameterError::Digest(error)) => ActionError::Digest(error).into(),
            ActionError::Parameter(ParameterError::Tag(error)) => ActionError::TagUnknown(error).into(),
            ActionError::PageSize
            | ActionError::TagMissing
            | ActionError::Delta
            | ActionError::Probe
            | ActionError::Parameter(_) => new(bad, Code::Unsupported, &error),
            ActionError::TooManyTags => new(StatusCode::URI_TOO_LONG, Code::ManifestInvalid, &error),
        }
    }
}

impl From<IndexError> for ApiError {
    fn from(error: IndexError) -> Self {
        let reason = error.reason();
        let converted = match error {
            IndexError::Refused { refusal, .. } => return refusal.into(),
            IndexError::Full { .. } => out_of_space(error),
            // As Harbor does (`src/server/middleware/readonly`): clients show the text, and do not retry.
            IndexError::ReadOnly => forbidden(read_only_message()),
            IndexError::Store(ref problem) => {
                let advice = match problem {
                    StoreProblem::Unavailable(_) | StoreProblem::Hangs(_) => "try again",
                    StoreProblem::Missing(_) | StoreProblem::Replaced(_) => "ask an administrator",
                };
                temporary_failure(format!("{problem}; {advice}"), error)
            }
            error @ IndexError::State(_) => return internal_error().cause(error),
            error @ IndexError::Unsupported { .. } => unavailable(error),
            error @ IndexError::Unavailable { .. } => {
                temporary_failure(format!("{}; try again", error.public_reason()), error)
            }
        };
        converted.reason(reason)
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full => out_of_space(error).reason(FailureReason::StoreFull),
            StoreError::NotFound { .. } | StoreError::Truncated { .. } => internal_error().cause(error),
            StoreError::Unavailable { ref source, .. } if source.is::<PartEvicted>() => {
                temporary_failure(format!("{PartEvicted}; try again"), error)
            }
            StoreError::Unavailable { .. } if error.is_hang() => temporary_failure(
                message!(
                    "the storage of the registry does not answer; try again",
                    "registry 的儲存空間沒有回應；請再試一次"
                ),
                error,
            )
            .reason(FailureReason::StoreUnavailable),
            error @ StoreError::Unavailable { .. } => temporary_failure(
                message!(
                    "the storage of the registry is temporarily unavailable; try again",
                    "registry 的儲存空間暫時無法使用；請再試一次"
                ),
                error,
            )
            .reason(FailureReason::StoreUnavailable),
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let bad = StatusCode::BAD_REQUEST;
        let missing = StatusCode::NOT_FOUND;
        match &refusal {
            Refusal::UploadUnknown => ApiError::new(missing, Code::BlobUploadUnknown, refusal.message()),
            Refusal::OffsetMismatch { .. } => {
                ApiError::new(StatusCode::RANGE_NOT_SATISFIABLE, Code::BlobUploadInvalid, refusal.message())
            }
            Refusal::BlobUnknown { .. } | Refusal::MountSourceUnknown => {
                ApiError::new(missing, Code::BlobUnknown, refusal.message())
            }
            Refusal::BlobInUse { .. } | Refusal::TooManyTags { .. } => deletion_not_allowed(refusal.message()),
            Refusal::ManifestInUse { parent } => {
                deletion_not_allowed(refusal.message()).detail(json!({ "parent": parent }))
            }
            Refusal::PartsMissing { missing } => {
                let text = "the repository lacks blobs or manifests that this manifest references; push them first";
                ApiError::new(bad, Code::ManifestBlobUnknown, text).detail(json!({ "missing": missing }))
            }
            Refusal::SizeMismatch { .. } | Refusal::MediaTypeMismatch { .. } => {
                ApiError::new(bad, Code::ManifestInvalid, refusal.message())
            }
            Refusal::ManifestUnknown | Refusal::TagUnknown => {
                ApiError::new(missing, Code::ManifestUnknown, refusal.message())
            }
            Refusal::RepositoryUnknown
            | Refusal::AccountUnknown { .. }
            | Refusal::TokenUnknown
            | Refusal::PolicyUnknown { .. }
            | Refusal::QuotaUnknown { .. }
            | Refusal::IssuerUnknown { .. }
            | Refusal::NothingToUndo { .. }
            | Refusal::MirrorUnknown { .. }
            | Refusal::RetentionUnknown { .. }
            | Refusal::WebhookUnknown { .. }
            | Refusal::ResourceUnknown { .. }
            | Refusal::ClusterUnknown { .. } => ApiError::new(missing, Code::NameUnknown, refusal.message()),
            Refusal::ChangeFailed { skipped } => ApiError::new(StatusCode::CONFLICT, Code::Denied, refusal.message())
                .detail(json!({ "image": skipped.name() })),
            Refusal::AttachmentsDiffer { repository, tag, .. } => {
                ApiError::new(StatusCode::CONFLICT, Code::Denied, refusal.message())
                    .detail(json!({ "image": format!("{repository}:{tag}") }))
            }
            Refusal::LevelNotInForce { .. } => {
                ApiError::new(StatusCode::NOT_IMPLEMENTED, Code::Unsupported, refusal.message())
            }
            Refusal::ConditionFailed { current } => {
                let text = current.map_or_else(
                    || "the condition is not met: the tag does not exist".to_owned(),
                    |digest| format!("the condition is not met: the tag points to {digest}"),
                );
                let error = ApiError::new(StatusCode::PRECONDITION_FAILED, Code::Denied, text);
                match current {
                    Some(digest) => error.header(DOCKER_CONTENT_DIGEST, digest.to_string()),
                    None => error,
                }
            }
            Refusal::Forbidden { denial } => denial_error(*denial),
            Refusal::QuotaExceeded { quota, share, what, needed, most } => {
                let detail = json!({ "quota": quota, "share": share, "what": what, "needed": needed, "most": most });
                // No list of images shows these layers, so a team would not find what fills its quota.
                let hint = (what == "bytes").then(|| {
                    message!(
                        "the layers of unfinished pushes count too, and `roadstead du` shows them",
                        "未完成的推送所留下的映像層也會計入，可用 `roadstead du` 查看"
                    )
                });
                let message = Message::clauses([refusal.message()].into_iter().chain(hint));
                forbidden(message).detail(detail).reason(FailureReason::QuotaExceeded)
            }
            Refusal::EvidenceUnavailable { .. } | Refusal::NeedsDecisions { .. } => {
                temporary_failure(refusal.message(), refusal)
            }
            Refusal::Mirrored { .. } | Refusal::Replicated { .. } | Refusal::NameReserved => {
                ApiError::new(StatusCode::FORBIDDEN, Code::Denied, refusal.message())
            }
            Refusal::Gate(_) => {
                ApiError::new(StatusCode::FORBIDDEN, Code::Denied, refusal.message()).reason(FailureReason::GateRefused)
            }
            Refusal::AccountExists { .. }
            | Refusal::LastAdministrator
            | Refusal::AdministratorExists
            | Refusal::MirrorManaged { .. }
            | Refusal::MirrorAddressTaken { .. }
            | Refusal::MirrorHasPushed { .. }
            | Refusal::RunningUnknown
            | Refusal::NotFetched { .. } => ApiError::new(StatusCode::CONFLICT, Code::Denied, refusal.message()),
            Refusal::AccessInvalid { .. } | Refusal::TooManyChanges { .. } | Refusal::ImageTooLarge { .. } => {
                ApiError::new(bad, Code::Unsupported, refusal.message())
            }
            Refusal::Outdated
            | Refusal::BackupExists
            | Refusal::BackupUnknown
            | Refusal::DayClosed { .. }
            | Refusal::RequestTooOld
            | Refusal::NotBootstrapped
            | Refusal::LevelUnknown { .. }
            | Refusal::OtherCluster { .. } => unavailable(refusal),
        }
    }
}

impl From<PushError> for ApiError {
    fn from(error: PushError) -> Self {
        let bad = StatusCode::BAD_REQUEST;
        match error {
            PushError::UploadUnknown => new(StatusCode::NOT_FOUND, Code::BlobUploadUnknown, &error),
            PushError::Offset { .. } => new(StatusCode::RANGE_NOT_SATISFIABLE, Code::BlobUploadInvalid, &error),
            PushError::TooManyChunks => new(bad, Code::BlobUploadInvalid, &error),
            PushError::Digest { ref expected, ref actual } => {
                new(bad, Code::DigestInvalid, &error).detail(json!({ "expected": expected, "actual": actual }))
            }
            PushError::Size { .. } => new(bad, Code::SizeInvalid, &error),
            PushError::Body(_) => new(bad, Code::SizeInvalid, &error).cause(error),
            PushError::Refused(refusal) => refusal.into(),
            PushError::Index(error) => error.into(),
            PushError::Store(error) => error.into(),
            PushError::Hash(_) => internal_error().cause(error),
        }
    }
}

impl From<AuthError> for ApiError {
    fn from(error: AuthError) -> Self {
        match error {
            AuthError::Wrong => Self::new(
                StatusCode::UNAUTHORIZED,
                Code::Unauthorized,
                "the user name, password or token is wrong, expired or revoked; log in again",
            ),
            AuthError::Unconfirmed => Self::new(StatusCode::UNAUTHORIZED, Code::Unauthorized, error.to_string()),
            // Not 429: Docker does not retry after that, and a correct password must work from an address that is
            // slowed down.
            AuthError::TooMany | AuthError::Busy => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, Code::TooManyRequests, error.to_string())
                    .header(RETRY_AFTER, "5")
            }
            AuthError::Index(error) => error.into(),
            AuthError::UnreadableKey => temporary_failure(error.to_string(), error),
            AuthError::Provider(error) => error.into(),
            AuthError::Kubernetes(denied @ KubernetesError::Forbidden { .. }) => {
                temporary_failure(denied.to_string(), denied)
            }
            error @ (AuthError::Issuer(_) | AuthError::Kubernetes(_)) => unavailable(error),
            // Not 401: the password is right, and logging in again does not help.
            AuthError::Ldap(error) if matches!(*error, LdapError::Person(_)) => forbidden(error.public_reason()),
            AuthError::Ldap(error) => temporary_failure(error.public_reason(), error),
            AuthError::Random(error) => internal_error().cause(error),
            AuthError::Hash(error) => internal_error().cause(error),
        }
    }
}

impl From<PageLoginError> for ApiError {
    fn from(error: PageLoginError) -> Self {
        use PageLoginError as E;
        let text = error.to_string();
        match error {
            E::Unknown { .. } => Self::new(StatusCode::NOT_FOUND, Code::NameUnknown, text),
            E::State | E::Refused(_) | E::NoIdToken => forbidden(text),
            E::Token(source @ ExternalError::TooLarge { .. }) => forbidden(format!("{text}: {source}")),
            E::Token(source) if source.has_unknown_groups() => forbidden(format!("{text}: {source}")),
            E::Token(source) => forbidden(text).cause(source),
            E::Index(error) => error.into(),
            error @ E::Client { .. } => internal_error().cause(error),
            error @ E::Provider { .. } => unavailable(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_protocol::failure::Failure;
    use roadstead_types::digest::Digest;

    #[test]
    fn each_refusal_of_the_index_has_its_status_and_code() {
        let digest = Digest::of(b"");
        let table = [
            (Refusal::UploadUnknown, 404, Code::BlobUploadUnknown),
            (Refusal::OffsetMismatch { offset: 1 }, 416, Code::BlobUploadInvalid),
            (Refusal::BlobUnknown { digest }, 404, Code::BlobUnknown),
            (Refusal::BlobInUse { digest }, 405, Code::Unsupported),
            (Refusal::TooManyTags { most: 10_000 }, 405, Code::Unsupported),
            (Refusal::PartsMissing { missing: vec![digest] }, 400, Code::ManifestBlobUnknown),
            (Refusal::SizeMismatch { digest, claimed: 1, actual: 2 }, 400, Code::ManifestInvalid),
            (Refusal::MediaTypeMismatch { stored: "a/b".into() }, 400, Code::ManifestInvalid),
            (Refusal::ManifestUnknown, 404, Code::ManifestUnknown),
            (Refusal::TagUnknown, 404, Code::ManifestUnknown),
            (Refusal::ManifestInUse { parent: digest }, 405, Code::Unsupported),
            (Refusal::ConditionFailed { current: None }, 412, Code::Denied),
            (Refusal::RepositoryUnknown, 404, Code::NameUnknown),
            (Refusal::Outdated, 503, Code::TooManyRequests),
            (Refusal::DayClosed { day: 20_261_123 }, 503, Code::TooManyRequests),
            (Refusal::NotBootstrapped, 503, Code::TooManyRequests),
        ];
        for (refusal, status, code) in table {
            let text = refusal.message();
            let error = ApiError::from(refusal);
            assert_eq!((error.status.as_u16(), error.code), (status, code), "{text}");
            let later = error.headers.iter().any(|(name, _)| *name == RETRY_AFTER);
            assert_eq!(later, status == 503, "{text}");
        }
    }

    #[test]
    fn a_stalled_upload_is_not_blamed_on_the_storage() {
        let key = roadstead_types::object_key::ObjectKey("blobs/a".to_owned());
        let error = ApiError::from(StoreError::Unavailable { operation: "write", key, source: PartEvicted.into() });
        assert_eq!(error.status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(error.message.starts_with("the upload sent no data"), "{}", error.message);
    }

    #[test]
    fn only_a_lost_quorum_is_blamed_on_the_quorum() {
        for (reason, expected) in [
            (FailureReason::IndexOverloaded, "is overloaded"),
            (FailureReason::IndexUnavailable, "is busy or cannot be reached"),
            (FailureReason::Unknown, "is busy or cannot be reached"),
            (FailureReason::NoQuorum, "has no quorum"),
            (FailureReason::IndexDiskSlow, "has a slow disk"),
        ] {
            let error = ApiError::from(IndexError::Unavailable(Failure::new(reason, "there is no quorum")));
            assert_eq!(error.message, format!("the index of the registry {expected}; try again"));
            assert_eq!(error.reason, reason);
        }
    }

    #[test]
    fn no_reason_tells_a_hidden_repository_from_a_missing_one() {
        let hidden = IndexError::Refused { command: "a", refusal: Refusal::Forbidden { denial: Denial::Absent } };
        let body = |error: ApiError| crate::api_error::error_json(&error);
        assert_eq!(body(hidden.into()), body(Refusal::RepositoryUnknown.into()));
    }

    #[test]
    fn internal_details_are_not_sent_to_the_client() {
        let inside = || StoreError::Unavailable {
            operation: "write",
            key: roadstead_types::object_key::ObjectKey("blobs/secret".into()),
            source: "10.0.0.7 refused".into(),
        };
        let failures = [
            ApiError::from(PushError::Store(inside())),
            ApiError::from(IndexError::unavailable("node 10.0.0.7 is gone")),
            ApiError::from(IndexError::Full { command: "commit_blob" }),
            ApiError::from(PushError::Hash(anyhow::anyhow!("secret state"))),
            ApiError::from(PushError::Body("10.0.0.7 reset".into())),
        ];
        for error in failures {
            assert!(error.cause.is_some());
            for secret in ["secret", "10.0.0.7", "commit_blob"] {
                assert!(!error.message.contains(secret), "{}", error.message);
            }
        }
    }
}
