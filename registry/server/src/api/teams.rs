//! Looks up teams, and gives the objects of their administrators the names that they have there.

use http::StatusCode;

use super::operation::Operation;
use super::{ApiContext, ApiResult, ResourceHandler, check_name};
use roadstead_api::patterns::{HasPatterns, PatternKind};
use roadstead_api::resource::{Delete, Get, Put};
use roadstead_api::retention::{ConfirmRetention, Retentions};
use roadstead_api::webhooks::{ResendWebhook, Webhooks};
use roadstead_api::{accounts, browse, events, releases, tokens};
use roadstead_core::api_error::bad_request;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::team::{self, ListTeams, TeamView};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::message;

impl ApiContext<'_> {
    /// The team of this name, or else all, whether or not the caller may see them.
    pub(crate) async fn teams(&self, name: Option<&str>) -> ApiResult<Vec<TeamView>> {
        if self.level().await? < RELEASE_0_5_LEVEL {
            return Ok(Vec::new());
        }
        Ok(self.index.query(ListTeams { name: name.map(str::to_owned) }).await?)
    }

    /// Whether a subject names a robot of a team that the caller does not administer, and so must not learn of.
    pub(crate) async fn is_of_other_team(&self, subject: &str) -> ApiResult<bool> {
        let named = subject.split_once(':').filter(|(kind, _)| matches!(*kind, "robot" | "user"));
        let Some((area, (name, _))) = self.area.zip(named.and_then(|(_, name)| team::split_name(name))) else {
            return Ok(false);
        };
        let is_own = |view: &TeamView| view.team.repositories.iter().any(|pattern| area.overlaps(pattern));
        Ok(!self.teams(Some(name)).await?.iter().any(is_own))
    }

    /// The name of a new object. If a repository administrator defines it within a team, the name of that team is put before it.
    pub(crate) async fn name_in_team(
        &self,
        name: &str,
        spec: &(impl HasPatterns + Sync + ?Sized),
    ) -> ApiResult<String> {
        let written = spec.written_patterns();
        let repositories = written.iter().filter(|pattern| pattern.kind == PatternKind::Repositories);
        let patterns: Vec<Pattern> = repositories.filter_map(|pattern| pattern.text.parse().ok()).collect();

        let Some(area) = self.area.filter(|_| team::named_in(name).is_none()) else { return Ok(name.to_owned()) };
        let is_owner = |view: &TeamView| patterns.iter().any(|own| view.team.contains(own) && area.overlaps(own));
        let owner = self.teams(None).await?.into_iter().find(is_owner);
        Ok(owner.map_or_else(|| name.to_owned(), |view| team::object_name(&view.name, name)))
    }

    /// The name under which a document is stored: that of an object which the caller sees, or else [`Self::name_in_team`].
    pub(crate) async fn stored_name<R: ResourceHandler>(self, name: &str, spec: &R::Spec) -> ApiResult<String> {
        if !R::CAN_BE_OF_TEAM || self.area.is_none() {
            return Ok(name.to_owned());
        }
        match R::find(self, name).await {
            Ok(_) => Ok(name.to_owned()),
            Err(error) if error.status == StatusCode::NOT_FOUND => self.name_in_team(name, spec).await,
            Err(error) => Err(error),
        }
    }
}

/// Whether the operator may ask for this on behalf of a team's namespace: it is what the custom resources of a team need.
pub(super) fn is_for_namespaces(operation: &Operation) -> bool {
    macro_rules! is_one_of {
        ($($endpoint:ty),* $(,)?) => { $(operation.to::<$endpoint>().is_some())||* };
    }
    is_one_of![
        accounts::GetAccount,
        accounts::CreateAccount,
        accounts::ChangeAccount,
        accounts::DeleteAccount,
        tokens::ListTokens,
        tokens::CreateToken,
        tokens::DeleteToken,
        Get<Retentions>,
        Put<Retentions>,
        Delete<Retentions>,
        ConfirmRetention,
        Get<Webhooks>,
        Put<Webhooks>,
        Delete<Webhooks>,
        ResendWebhook,
        roadstead_api::preloads::ReportPreload,
        releases::Release,
        events::ListEvents,
        browse::ListRepositories,
        browse::ListTags,
    ]
}

/// Checks the name of a robot, a policy, a webhook or a retention policy, which can be that of a team's.
pub(crate) fn check_object_name(what: &str, name: &str) -> ApiResult {
    if let Some(team) = team::of_subject(name) {
        return Err(bad_request(message!(
            "{name} follows from the team {team}; change it there",
            "{name} 來自團隊 {team}；請在該團隊中變更"
        )));
    }

    let Some((team, own)) = team::split_name(name) else { return check_name(what, name) };
    check_name("team", team).and_then(|()| check_name(what, own))
}
