//! Finds out why a request was refused, for the list of refusals and the log of requests. The client may have been told less.

use std::time::Duration;

use http::StatusCode;
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};

use super::resolve::ResolvedRequest;
use crate::http::action::Action;
use crate::http::permission::{RequiredPermission, required_permission};
use roadstead_core::api_error::{ActionError, ApiError, Code};
use roadstead_core::app::App;
use roadstead_core::app::activity::{Attribution, host_time};
use roadstead_core::app::audit_log::AuditedCaller;
use roadstead_protocol::access::denial::{DenialCause, DenialExplanation, ExplainDenial};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::activity::refusals::{Attempt, RefusalKey, RefusalReason, Repeats};
use roadstead_protocol::failure::FailureReason;
use roadstead_types::reference::Reference;

/// How long a denied request waits for the index to explain it. After that, it is listed without its rule.
const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(1);
/// The most bytes that are kept of a message.
const MAX_REFUSAL_MESSAGE_BYTES: usize = 600;

/// Returns the reason of a refusal, and lists it if it can tell an administrator something.
pub(super) async fn record(
    app: &App,
    request: &ResolvedRequest,
    audited: &AuditedCaller,
    error: &ApiError,
) -> RefusalReason {
    let action = request.action.as_ref().ok();
    let has_credentials =
        request.headers.contains_key(AUTHORIZATION) || matches!(action, Some(Action::IssueToken { .. }));
    let mut reason = classify(action, audited, has_credentials, error);

    let denial = explain(app, action, audited, reason).await;
    match denial.as_ref().map(|denial| &denial.cause) {
        Some(DenialCause::TokenScope) => reason = RefusalReason::TokenScope,
        Some(DenialCause::Revoked) => reason = RefusalReason::WrongCredentials,
        _ => {}
    }
    if !is_listed(&request.action, reason) {
        return reason;
    }

    let address = request.source.connection.peer.ip();
    let key = RefusalKey {
        account: Attribution { subject: audited.known.as_deref(), address, repository: None }.account(),
        address,
        attempt: action.map_or(Attempt::Other, attempt),
        repository: action.and_then(Action::repository).or(audited.scope.as_ref()).cloned(),
        reference: action.filter(|action| names_image(action, reason)).and_then(Action::reference),
        reason,
    };

    let now = host_time();
    let message = error.message[..error.message.floor_char_boundary(MAX_REFUSAL_MESSAGE_BYTES)].to_owned();
    let repeats = Repeats { first: now, last: now, count: 1, status: error.status.as_u16(), message, denial };
    app.activity.record_refusal(key, repeats);
    reason
}

fn classify(
    action: Option<&Action>,
    audited: &AuditedCaller,
    has_credentials: bool,
    error: &ApiError,
) -> RefusalReason {
    match (error.status, error.reason) {
        _ if error.hides => RefusalReason::Denied,
        (StatusCode::TOO_MANY_REQUESTS, _) => RefusalReason::RateLimit,
        (_, FailureReason::PermissionDenied) => RefusalReason::Denied,
        (_, FailureReason::GateRefused) => RefusalReason::Gate,
        (_, FailureReason::QuotaExceeded) => RefusalReason::Quota,
        (_, FailureReason::WriteOnce) => RefusalReason::WriteOnce,
        (StatusCode::MISDIRECTED_REQUEST, _) => RefusalReason::NoCredentials,
        (StatusCode::UNAUTHORIZED, _) => {
            let lacks_scope = error.headers.iter().any(|(name, _)| *name == WWW_AUTHENTICATE);
            match audited.known {
                Some(_) if lacks_scope => RefusalReason::TokenScope,
                None if !has_credentials => RefusalReason::Challenge,
                // A client without credentials answers the challenge with the token of an anonymous caller.
                None if audited.is_identified => RefusalReason::NoCredentials,
                _ => RefusalReason::WrongCredentials,
            }
        }
        (StatusCode::NOT_FOUND, _) => {
            action.map_or(RefusalReason::Other, |action| what_is_missing(action, audited, error.code))
        }
        (status, _) if status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED => RefusalReason::Unavailable,
        _ => RefusalReason::Other,
    }
}

fn what_is_missing(action: &Action, audited: &AuditedCaller, code: Code) -> RefusalReason {
    let Some(repository) = action.repository() else { return RefusalReason::Other };
    // Only a client that is about to push asks for a token with that scope.
    let limits = audited.refused.as_ref().and_then(|caller| caller.limits.as_ref());
    let is_pushing = limits.is_some_and(|limits| limits.allows(Verb::Push, repository.as_str()));

    match (action, code) {
        (Action::GetBlob { head: true, .. }, _) => RefusalReason::Probe,
        (Action::GetManifest { head: true, .. }, _) if is_pushing => RefusalReason::Probe,
        (_, Code::NameUnknown) => RefusalReason::MissingRepository,
        (
            Action::GetManifest { reference: Reference::Tag(_), .. }
            | Action::DeleteTag { .. }
            | Action::TagHistory { .. },
            Code::ManifestUnknown,
        ) => RefusalReason::MissingTag,
        (_, Code::ManifestUnknown | Code::BlobUnknown) => RefusalReason::MissingDigest,
        _ => RefusalReason::Other,
    }
}

/// Asks the index at once, since its rules may have changed by the time that an administrator looks.
async fn explain(
    app: &App,
    action: Option<&Action>,
    audited: &AuditedCaller,
    reason: RefusalReason,
) -> Option<DenialExplanation> {
    if !matches!(reason, RefusalReason::Denied | RefusalReason::NoCredentials | RefusalReason::TokenScope) {
        return None;
    }
    let action = action?;
    let RequiredPermission::On(verb, repository) = required_permission(action) else { return None };

    let mut verbs = vec![verb];
    verbs.extend(matches!(action, Action::PutManifest { .. }).then_some(Verb::Overwrite));
    let query = ExplainDenial { caller: audited.refused.as_deref()?.clone(), verbs, repository: repository.clone() };

    match tokio::time::timeout(EXPLANATION_TIMEOUT, app.index.query(query)).await.ok()? {
        Ok(explanation) => explanation,
        Err(error) => {
            tracing::debug!(%error, "could not find out why a request was denied");
            None
        }
    }
}

fn is_listed(action: &Result<Action, ActionError>, reason: RefusalReason) -> bool {
    match (action, reason) {
        (Ok(action), RefusalReason::Challenge) => action.repository().is_some(),
        // Each push has the first for each layer. The caller of the API sees its own mistakes, whose messages may quote what it has sent.
        (Ok(Action::GetBlob { .. }), RefusalReason::Probe)
        | (Ok(Action::Administer(_) | Action::OpenPage(_)), RefusalReason::Other)
        | (Err(ActionError::Route | ActionError::Operation), _) => false,
        _ => true,
    }
}

const fn attempt(action: &Action) -> Attempt {
    match (action, required_permission(action)) {
        (Action::IssueToken { .. } | Action::CheckVersion, _) => Attempt::Login,
        (_, RequiredPermission::On(Verb::Pull, _)) => Attempt::Pull,
        (_, RequiredPermission::On(Verb::Push | Verb::Overwrite, _)) => Attempt::Push,
        (_, RequiredPermission::On(Verb::Delete | Verb::Admin, _)) => Attempt::Delete,
        _ => Attempt::Other,
    }
}

/// Whether the reference of a request belongs into its refusal. Without it, the refused layers of an image are repeats.
const fn names_image(action: &Action, reason: RefusalReason) -> bool {
    match reason {
        RefusalReason::RateLimit | RefusalReason::Challenge => false,
        RefusalReason::MissingDigest => true,
        _ => matches!(
            action,
            Action::GetManifest { .. }
                | Action::PutManifest { .. }
                | Action::DeleteManifest { .. }
                | Action::DeleteTag { .. }
                | Action::TagHistory { .. }
        ),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use roadstead_core::error_mapping::try_again;

    #[test]
    fn only_status_429_is_a_rate_limit_although_503_has_its_code() {
        let action = Action::parse(&http::Method::GET, "/v2/app/manifests/v1", None).unwrap();
        let reason = |error: &ApiError| classify(Some(&action), &AuditedCaller::default(), true, error);
        let limited = ApiError::new(StatusCode::TOO_MANY_REQUESTS, Code::TooManyRequests, "slow down");

        assert_eq!(reason(&limited), RefusalReason::RateLimit);
        assert_eq!(reason(&try_again("the index is busy")), RefusalReason::Unavailable);
        assert!(is_listed(&Ok(action), RefusalReason::RateLimit));
    }
}
