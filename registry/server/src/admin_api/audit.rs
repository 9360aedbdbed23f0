//! The API operation that lists the audit log.

use http::StatusCode;
use serde_json::json;

use super::operation::{AuditOrder, AuditQuery};
use super::{ApiContext, ApiResult, json as reply};
use crate::api_error::ApiError;
use roadstead_protocol::access::messages::{AccountKind, GetAccount, ListAudit, ListLatestAudit};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::admin_api::AuditRecord;

/// The subject of an account that is named without its kind. A deleted one was probably a user.
async fn subject(context: ApiContext<'_>, who: String) -> Result<String, ApiError> {
    if who.contains(':') || matches!(who.as_str(), "anonymous" | "machine") {
        return Ok(who);
    }
    let account = context.index.query(GetAccount { name: who.clone() }).await?;
    Ok(format!("{}:{who}", account.map_or(AccountKind::User, |account| account.kind).as_str()))
}

/// Lists audit records.
#[utoipa::path(get, path = "/api/v1/audit", params(("order" = Option<String>, Query, description = "`asc` for the oldest first, which is the default, or `desc` for the newest first"), ("after" = Option<u64>, Query, description = "With the oldest first: only records after this position"), ("before" = Option<u64>, Query, description = "Only records before this position, the newest first"), ("since" = Option<String>, Query, description = "Only records from this time on, the newest first"), ("until" = Option<String>, Query, description = "Only records up to this time, the newest first"), ("n" = Option<usize>, Query), ("repository" = Option<String>, Query), ("who" = Option<String>, Query, description = "Only records of this subject, or of `anonymous`")), responses((status = 200, description = "Records, and in `next` the position for `after` or `before` with which the next page continues")))]
pub async fn list(context: ApiContext<'_>, query: AuditQuery) -> ApiResult {
    let AuditQuery { order, limit, repository, who } = query;
    let who = match who {
        Some(who) => Some(subject(context, who).await?),
        None => None,
    };
    let page = match order {
        AuditOrder::OldestFirst { after } => context.index.query(ListAudit { after, limit, repository, who }).await?,
        AuditOrder::NewestFirst { before, since, until } => {
            context.index.query(ListLatestAudit { before, since, until, limit, repository, who }).await?
        }
    };
    let shown = page.items.into_iter().filter_map(|audited| match context.area {
        Some(_) => audited.restricted_to(|name| context.shows(&Pattern::exactly(name))),
        None => Some(audited),
    });
    let records: Vec<_> = shown.map(AuditRecord::from).collect();
    reply(StatusCode::OK, &json!({ "records": records, "next": page.next }))
}
