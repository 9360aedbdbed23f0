//! API operations on quotas. A response has the usage of each share: each way to fill in the `*` of a quota's pattern.

use crate::api::{ApiContext, ApiResult, ResourceHandler, check_name};
use roadstead_api::quotas::{NamedQuota, QuotaBody, Quotas};
use roadstead_core::api_error::bad_request;
use roadstead_protocol::access::delegation::Reach;
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::{AccessChange, ListQuotas, QuotaView};
use roadstead_protocol::access::policy::Verb;

/// The most shares that a response lists for one quota.
const MAX_LISTED_SHARES: usize = 1000;

/// The quotas that the caller can see: the one with a name, or else all.
async fn shown(context: ApiContext<'_>, name: Option<String>) -> ApiResult<Vec<NamedQuota>> {
    let quotas = context.index.query(ListQuotas { shares: MAX_LISTED_SHARES, name }).await?;
    let shown = quotas.into_iter().filter_map(|view| match context.area {
        Some(area) => limiting(area, context.reach, view),
        None => Some(view),
    });
    Ok(shown.map(NamedQuota::from).collect())
}

impl ResourceHandler for Quotas {
    async fn all(context: ApiContext<'_>) -> ApiResult<Vec<NamedQuota>> {
        shown(context, None).await
    }

    async fn find(context: ApiContext<'_>, name: &str) -> ApiResult<NamedQuota> {
        let found = shown(context, Some(name.to_owned())).await?;
        found.into_iter().find(|quota| quota.name == name).ok_or_else(|| Self::unknown(name))
    }

    async fn store(context: ApiContext<'_>, name: &str, body: QuotaBody) -> ApiResult<NamedQuota> {
        check_name("quota", name)?;
        let quota = body.to_quota().map_err(bad_request)?;
        context.change(AccessChange::PutQuota { name: name.to_owned(), quota }).await?;
        Self::find(context, name).await
    }

    async fn remove(context: ApiContext<'_>, name: String) -> ApiResult {
        context.change(AccessChange::DeleteQuota { name }).await.map(drop)
    }
}

/// A quota if it limits some repositories of a repository administrator, with only the shares that have such repositories.
fn limiting(area: &ManagedArea, reach: Option<&Reach>, mut view: QuotaView) -> Option<QuotaView> {
    let pattern = &view.quota.repositories;
    let is_tree = pattern.as_str().ends_with("**");
    view.shares.retain(|(share, ..)| {
        let repositories = if is_tree { format!("{share}/**") } else { share.clone() };
        repositories.trim_start_matches('/').parse().is_ok_and(|repositories| {
            area.overlaps(&repositories) && reach.is_none_or(|reach| !reach.area(Verb::Pull).denies(&repositories))
        })
    });
    area.overlaps(&pattern.to_pattern()).then_some(view)
}
