//! API operations on people from issuers. They have no accounts, but a record with their groups and tokens once they have logged in to
//! the pages.

use http::StatusCode;
use serde_json::json;

use super::{ApiContext, ApiResult, done, json as reply};
use roadstead_protocol::access::messages::{AccessChange, ListPeople};
use roadstead_protocol::admin_api::PersonBody;

/// Lists the people from issuers who have logged in to the pages in the last 30 days.
#[utoipa::path(get, path = "/api/v1/people", params(("last" = Option<String>, Query, description = "The `next` of the previous page"), ("n" = Option<usize>, Query)), responses((status = 200, description = "People sorted by subject, and in `next` where the next page starts")))]
pub async fn list(context: ApiContext<'_>, last: Option<String>, limit: usize) -> ApiResult {
    let page = context.index.query(ListPeople { last, limit }).await?;
    let next = page.items.last().filter(|_| page.more).map(|person| person.subject.clone());
    let people: Vec<_> = page.items.into_iter().map(PersonBody::from).collect();
    reply(StatusCode::OK, &json!({ "people": people, "next": next }))
}

/// Revokes all tokens and sessions of a person. Whether the person can log in again is up to the issuer.
#[utoipa::path(delete, path = "/api/v1/people/{subject}", responses((status = 204, description = "The tokens and sessions have ended on all processes")))]
pub async fn delete(context: ApiContext<'_>, subject: &str) -> ApiResult {
    context.change(AccessChange::DeletePerson { subject: subject.to_owned() }).await?;
    done()
}
