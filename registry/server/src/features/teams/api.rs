//! API operations on teams.

use crate::api::{ApiContext, ApiResult, ResourceHandler, refuse_problems};
use crate::features::policies;
use roadstead_api::endpoint::Permission;
use roadstead_api::retention::doubts;
use roadstead_api::teams::{NamedTeam, TeamBody, Teams};
use roadstead_core::api_error::{bad_request, permission_denied};
use roadstead_protocol::access::messages::{AccessChange, ListIssuers};
use roadstead_protocol::access::team::{
    LeftByTeam, ListLeftByTeams, ListStoppedInTeams, StoppedObject, Team, TeamView,
};
use roadstead_protocol::access::unknown_names::{assigned_groups, subject_problem};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::retention::Mode;
use roadstead_types::message;

/// The teams that the caller administers: the one with a name, or else all.
async fn shown(context: ApiContext<'_>, name: Option<&str>) -> ApiResult<Vec<TeamView>> {
    let mut teams = context.teams(name).await?;
    teams.retain(|view| context.area.is_none_or(|area| area.manages(&view.team.repositories, true)));
    Ok(teams)
}

impl ResourceHandler for Teams {
    async fn all(context: ApiContext<'_>) -> ApiResult<Vec<NamedTeam>> {
        Ok(shown(context, None).await?.into_iter().map(NamedTeam::from).collect())
    }

    async fn find(context: ApiContext<'_>, name: &str) -> ApiResult<NamedTeam> {
        let view = shown(context, Some(name)).await?.pop().ok_or_else(|| Self::unknown(name))?;
        Ok(NamedTeam { warnings: advice_on_stopped(context, name).await?, ..view.into() })
    }

    async fn store(context: ApiContext<'_>, name: &str, body: TeamBody) -> ApiResult<NamedTeam> {
        let team = body.parse(name, context.config.retention.is_in_kubernetes()).map_err(bad_request)?;
        if context.area.is_some() {
            check_bounds(context, name, &team).await?;
        }
        if team.retention.as_ref().is_some_and(|retention| retention.mode == Mode::Remove) {
            context.check_deletion()?;
        }
        let mut warnings = check_members(context, name, &team).await?;

        context.change(AccessChange::PutTeam { name: name.to_owned(), team: Box::new(team) }).await?;
        warnings.extend(advice_on_stopped(context, name).await?);

        // The caller may just have left the team.
        let stored = context.teams(Some(name)).await?.pop().ok_or_else(|| Self::unknown(name))?;
        Ok(NamedTeam { warnings, ..stored.into() })
    }

    async fn remove(context: ApiContext<'_>, name: String) -> ApiResult {
        context.check(&Permission::Administrator).await?;
        context.change(AccessChange::DeleteTeam { name }).await.map(drop)
    }
}

/// Explains what the index would only deny to a team's administrator.
async fn check_bounds(context: ApiContext<'_>, name: &str, team: &Team) -> ApiResult {
    let Some(before) = shown(context, Some(name)).await?.pop() else {
        return context.check(&Permission::Administrator).await;
    };
    if before.team.has_bounds_of(team) {
        return Ok(());
    }

    Err(permission_denied(message!(
        "permission denied: only a registry administrator can change the repositories, the quota and the namespaces of a team",
        "權限不足：只有 registry 管理員可以變更團隊的儲存庫、配額和命名空間"
    )))
}

/// The objects that have stopped with a former administrator, of one team or of all.
pub async fn stopped(context: ApiContext<'_>, team: Option<&str>) -> ApiResult<Vec<StoppedObject>> {
    if context.level().await? < RELEASE_0_5_LEVEL {
        return Ok(Vec::new());
    }
    Ok(context.index.query(ListStoppedInTeams { team: team.map(str::to_owned) }).await?)
}

async fn advice_on_stopped(context: ApiContext<'_>, team: &str) -> ApiResult<Vec<String>> {
    Ok(stopped(context, Some(team)).await?.iter().map(|stopped| stopped.advice().into()).collect())
}

/// Refuses members that cannot exist. Returns warnings about likely mistakes in the team.
async fn check_members(context: ApiContext<'_>, name: &str, team: &Team) -> ApiResult<Vec<String>> {
    let issuers = context.index.query(ListIssuers).await?;
    let assigned = assigned_groups(issuers.iter().map(|view| &view.issuer));
    let mut problems = Vec::new();
    for (at, members) in team.members.iter().enumerate() {
        let found = members.subjects.iter().filter_map(|subject| subject_problem(subject.as_str(), &assigned));
        problems.extend(found.map(|why| why.in_field(format_args!("members[{at}].subjects"))));
    }
    refuse_problems(&problems)?;

    let mut warnings = policies::api::messages(policies::api::check(context, &team.policy(name)).await?);
    warnings.extend(team.retention.iter().flat_map(doubts).map(|doubt| doubt.in_field("retention").to_string()));
    Ok(warnings)
}

/// The repositories that a team has given up, and that nobody has taken since.
pub async fn left_by_teams(context: ApiContext<'_>) -> ApiResult<Vec<LeftByTeam>> {
    if context.level().await? < RELEASE_0_5_LEVEL {
        return Ok(Vec::new());
    }
    Ok(context.index.query(ListLeftByTeams).await?)
}
