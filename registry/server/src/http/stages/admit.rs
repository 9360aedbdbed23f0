//! Gives a request the share and the limits of its caller.

use futures::{StreamExt, TryStreamExt};
use http::{Response, StatusCode};
use http_body::Body as _;
use http_body_util::BodyDataStream;

use crate::features::limits::client::Admission;
use crate::http::access;
use crate::http::action::Action;
use crate::http::body::{Body, BodyError};
use crate::http::paced_body::{PacedBody, TURN_BYTES};
use crate::http::permission::{RequiredPermission, required_permission};
use crate::http::service::Services;
use roadstead_api::limits::LIMITS;
use roadstead_core::api_error::ApiError;
use roadstead_core::push::receive::RequestBody;
use roadstead_core::request_context::RequestContext;
use roadstead_protocol::access::caller::Caller;

/// A caller floods a process with so many requests in a row, as cheap ones come, or at the same time, as costly ones do.
const FLOOD_REQUESTS: u64 = 8;

/// Refuses a request beyond the limit of its caller. A caller that crowds out others waits for a turn, also for that refusal.
pub(in crate::http) async fn admit(
    services: &Services,
    caller: &Caller,
    action: &Action,
) -> Result<Admission, ApiError> {
    let client = services.clients.of(caller);
    let share = client.share();
    let floods = |repeats| repeats >= FLOOD_REQUESTS || client.running_requests() >= FLOOD_REQUESTS;
    let takes_turns = services.dominance.record(share).is_some_and(floods);
    if takes_turns {
        services.transfers.turns.take(share).await;
    }

    let mut admission = client.admit(is_counted(caller, action))?;
    admission.takes_turns = takes_turns;
    Ok(admission)
}

/// A limit must not keep anybody from logging in, or an administrator from changing it.
fn is_counted(caller: &Caller, action: &Action) -> bool {
    match action {
        Action::CheckVersion => caller.subject.is_some(),
        Action::OpenPage(page) => !page.is_for_all() && !page.is_in_section(LIMITS),
        Action::Administer(_) => !action.name().ends_with("_limit"),
        _ => true,
    }
}

/// The error for a request that was not admitted. Clients send their credentials only after a challenge, so a request that needs them gets
/// that, whatever the anonymous clients at its address do.
pub(super) async fn challenge_or(refusal: ApiError, context: &RequestContext, action: &Action) -> ApiError {
    if context.caller.subject.is_some() || context.caller.limits.is_some() {
        return refusal;
    }

    let denial = match required_permission(action) {
        RequiredPermission::On(verb, repository) => context.precheck(verb, repository).await.err().map(ApiError::from),
        _ => access::check(context, action).await.err(),
    };
    denial.filter(|denial| denial.status == StatusCode::UNAUTHORIZED).unwrap_or(refusal)
}

pub(super) fn pace_request(services: &Services, admission: &Admission, body: RequestBody) -> RequestBody {
    if !needs_pace(admission, body.size_hint().exact()) {
        return body;
    }
    RequestBody::new(PacedBody::new(body, admission.clone(), &services.transfers))
}

pub(super) fn pace_response(services: &Services, admission: Admission, response: Response<Body>) -> Response<Body> {
    let length = response.body().remaining();
    if !needs_pace(&admission, length) {
        return response;
    }

    response.map(|body| {
        let paced = PacedBody::new(body, admission, &services.transfers);
        let content = BodyDataStream::new(paced).map_err(BodyError::Read).boxed();
        match length {
            Some(length) => Body::stream(content, length),
            None => Body::endless(content),
        }
    })
}

/// A short body is over before anything could change.
fn needs_pace(admission: &Admission, length: Option<u64>) -> bool {
    length.is_none_or(|length| length > TURN_BYTES || (length > 0 && admission.is_slowed))
}
