//! The API operation that lists the audit log.

use std::collections::BTreeMap;

use crate::api::{ApiContext, ApiResult, Handler};
use roadstead_api::audit::{self as api, AuditOrder, AuditRecord};
use roadstead_api::parameters::Limit;
use roadstead_core::api_error::ApiError;
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::{AccessChange, AccountKind, GetAccount, ListAudit, ListLatestAudit};
use roadstead_protocol::resource::ResourceChange;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The subject of an account that is named without its kind. A deleted one was probably a user.
pub async fn subject(context: ApiContext<'_>, who: String) -> Result<String, ApiError> {
    if who.contains(':') || matches!(who.as_str(), "anonymous" | "machine") {
        return Ok(who);
    }
    let account = context.index.query(GetAccount { name: who.clone() }).await?;
    Ok(format!("{}:{who}", account.map_or(AccountKind::User, |account| account.kind).into_str()))
}

/// Whether a change of access is about nothing but the repositories of a repository administrator, as far as the record and the present
/// robots tell. `robots` remembers since when each managed one exists: earlier records are about another robot of its name.
async fn is_managed(
    context: ApiContext<'_>,
    area: &ManagedArea,
    (change, time): (&AccessChange, Time),
    robots: &mut BTreeMap<String, Option<Time>>,
) -> Result<bool, ApiError> {
    let robot = match change {
        AccessChange::PutPolicy { policy, .. } => return Ok(area.contains_policy(policy)),
        AccessChange::EditPolicy(edit) => {
            return Ok(edit.before.iter().chain(&edit.after).all(|policy| area.contains_policy(policy)));
        }
        AccessChange::PutAccount(put)
            if put.grants.iter().flatten().all(|grant| area.contains(&grant.repositories)) =>
        {
            &put.name
        }
        AccessChange::PutToken(put) if put.limits.iter().flatten().all(|limit| area.overlaps(&limit.repositories)) => {
            &put.account
        }
        AccessChange::DeleteToken { account, .. } => account,
        AccessChange::PutTeam { team, .. } => {
            return Ok(team.repositories.iter().all(|pattern| area.contains(pattern)));
        }
        AccessChange::PutAccount(_)
        | AccessChange::DeleteAccount { .. }
        | AccessChange::SetPassword { .. }
        | AccessChange::PutToken(_)
        | AccessChange::RecordTokenUse { .. }
        | AccessChange::ChangeGroup { .. }
        | AccessChange::DeletePolicy { .. }
        | AccessChange::PutQuota { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::PutIssuer { .. }
        | AccessChange::DeleteIssuer { .. }
        | AccessChange::SetManagedBy(_)
        | AccessChange::DeleteTeam { .. }
        | AccessChange::PutKey { .. }
        | AccessChange::CreateSetupToken { .. }
        | AccessChange::CreateFirstAdmin { .. }
        | AccessChange::PutSession(_)
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. }
        | AccessChange::SuspendExternalUser { .. }
        | AccessChange::DeleteExternalUser { .. }
        | AccessChange::PutMirror { .. }
        | AccessChange::DeleteMirror { .. } => return Ok(false),
        AccessChange::Resource(change) => return Ok(is_managed_resource(context, change)),
    };

    if !robots.contains_key(robot) {
        let account = context.index.query(GetAccount { name: robot.clone() }).await?;
        robots.insert(
            robot.clone(),
            account.filter(|account| context.shows_account(account)).map(|account| account.created),
        );
    }
    Ok(robots[robot].is_some_and(|created| created <= time))
}

/// Only notes and definitions say what they are about.
fn is_managed_resource(context: ApiContext<'_>, change: &ResourceChange) -> bool {
    let patterns: Vec<_> = match change {
        ResourceChange::Describe { repository, .. } | ResourceChange::Deprecate { repository, .. } => {
            return context.shows_repository(repository);
        }
        ResourceChange::PutRetention { retention, .. } => retention.repositories.iter().collect(),
        ResourceChange::PutWebhook { webhook, .. } => webhook.repositories.iter().collect(),
        ResourceChange::PutResource { resource, .. } => {
            resource.grants.iter().map(|grant| &grant.repositories).collect()
        }
        ResourceChange::DeleteRetention { .. }
        | ResourceChange::ConfirmRetention { .. }
        | ResourceChange::DeleteWebhook { .. }
        | ResourceChange::ResendWebhook { .. }
        | ResourceChange::Replication { .. }
        | ResourceChange::DeleteResource { .. } => Vec::new(),
    };

    !patterns.is_empty() && patterns.into_iter().all(|pattern| context.shows(pattern))
}

impl Handler for api::ListAudit {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::AuditPage> {
        let Self { order, limit: Limit(limit), repository, who } = self;
        let is_shown = |name: &RepositoryName| context.shows_repository(name);
        // The filter would also match the hidden part of a record, and so confirm the name.
        if repository.as_ref().is_some_and(|name| !is_shown(name)) {
            return Ok(api::AuditPage { records: Vec::new(), next: None });
        }

        let who = match who {
            Some(who) => Some(subject(context, who).await?),
            None => None,
        };
        let page = match order {
            AuditOrder::OldestFirst { after } => {
                context.check_position(after).await?;
                context.index.query(ListAudit { after, limit, repository, who }).await?
            }
            AuditOrder::NewestFirst { before, since, until } => {
                context.index.query(ListLatestAudit { before, since, until, limit, repository, who }).await?
            }
        };

        let mut records = Vec::new();
        let mut robots = BTreeMap::new();
        for audited in page.items {
            let shown = match (context.area, audited.change.as_deref()) {
                (None, _) => Some(audited),
                (Some(area), Some(change)) => {
                    is_managed(context, area, (change, audited.time), &mut robots).await?.then_some(audited)
                }
                (Some(_), None) => audited.restricted_to(is_shown),
            };
            records.extend(shown.map(AuditRecord::from));
        }
        Ok(api::AuditPage { records, next: page.next })
    }
}
