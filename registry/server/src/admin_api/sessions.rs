//! API operations on the sessions of browsers. People see and end their own, administrators those of everybody.

use http::StatusCode;
use serde_json::json;

use super::operation::Permission;
use super::{ApiContext, ApiResult, RequestOrigin, done, json as reply, missing};
use crate::api_error::{ApiError, bad_request};
use roadstead_protocol::access::messages::{AccessChange, GetSession, ListSessions};
use roadstead_protocol::admin_api::SessionBody;
use roadstead_protocol::command::Command;

/// Checks that the caller can see the sessions of a person.
async fn authorize(context: ApiContext<'_>, subject: &str) -> Result<(), ApiError> {
    match context.by {
        RequestOrigin::Client(request) if request.subject() == Some(subject) => Ok(()),
        _ => context.check(&Permission::Administrator).await,
    }
}

/// Lists the browsers in which a person is logged in.
#[utoipa::path(get, path = "/api/v1/sessions", params(("subject" = Option<String>, Query, description = "Such as `user:alice`. Default: the caller")), responses((status = 200, description = "The sessions, the newest first")))]
pub async fn list(context: ApiContext<'_>, subject: Option<&str>) -> ApiResult {
    let own = match context.by {
        RequestOrigin::Client(request) => request.subject(),
        RequestOrigin::HostAdministrator => None,
    };
    let subject = subject.or(own).ok_or_else(|| bad_request("name a person, as in ?subject=user:alice"))?;
    authorize(context, subject).await?;
    let list = ListSessions { subject: subject.to_owned(), at: context.index.time() };
    let sessions: Vec<_> = context.index.query(list).await?.into_iter().map(SessionBody::from).collect();
    reply(StatusCode::OK, &json!({ "sessions": sessions }))
}

/// Logs a browser out.
#[utoipa::path(delete, path = "/api/v1/sessions/{id}", responses((status = 204, description = "The session has ended on all processes")))]
pub async fn delete(context: ApiContext<'_>, id: &str) -> ApiResult {
    let session = context.index.query(GetSession { id: id.to_owned(), at: context.index.time() }).await?;
    let unknown = || missing("there is no such session; it may have ended already");
    let session = session.ok_or_else(unknown)?;
    // Others do not learn which sessions there are.
    authorize(context, &session.identity.subject).await.map_err(|_| unknown())?;
    let change = AccessChange::DeleteSession { id: id.to_owned() };
    context.index.submit(None, Command::Access(Box::new(change))).await?;
    done()
}
