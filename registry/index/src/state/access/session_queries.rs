//! Queries of sessions, of people from issuers, and of what a caller administers.

use super::super::{queries, settings};
use super::guard::{self, ResolvedCaller};
use super::people::ExternalUser;
use super::sessions;
use crate::db::records::{Records, RecordsError, Table, decode};
use crate::state::query::Query;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::delegation::Reach;
use roadstead_protocol::access::managed_area::RepositoryAdmin;
use roadstead_protocol::access::messages::{
    AuthorizedAnswer, ExternalUserView, GetRepositoryAdmin, GetSession, ListExternalUsers, ListSessions, SessionView,
};
use roadstead_protocol::feature_level::SESSIONS_LEVEL;
use roadstead_protocol::query::Page;

impl Query for GetSession {
    type Answer = Option<SessionView>;
    const NAME: &'static str = "get_session";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let caller =
            Caller { session: Some(self.id.clone()), ..Caller::anonymous(AnonymousAccess::Nothing, None, self.at) };
        // The session also ends with what its person has logged in with.
        if guard::resolve_caller(records, &caller)?.is_err() {
            return Ok(None);
        }
        sessions::view(records, &self.id, settings::clock(records)?.time.max(self.at))
    }
}

impl Query for ListSessions {
    type Answer = Vec<SessionView>;
    const NAME: &'static str = "list_sessions";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        sessions::of_person(records, &self.subject, settings::clock(records)?.time.max(self.at))
    }
}

impl Query for ListExternalUsers {
    type Answer = Page<ExternalUserView>;
    const NAME: &'static str = "list_people";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let last = self.last.as_ref().map(String::as_bytes);
        queries::list_page(records, Table::People, &[], last, self.limit, |key, value| {
            let ExternalUser { groups, seen, tokens, is_suspended, .. } = decode(Table::People, value)?;
            let subject = queries::parse_key_text(Table::People, key)?;
            Ok(ExternalUserView { subject, groups: (*groups).clone(), seen, tokens: tokens.len(), is_suspended })
        })
    }
}

impl Query for GetRepositoryAdmin {
    type Answer = AuthorizedAnswer<RepositoryAdmin>;
    const NAME: &'static str = "get_manager";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let has_repository_admins = settings::level(records)? >= SESSIONS_LEVEL;
        let repository_admin = |resolved: ResolvedCaller| match resolved.check_administrator() {
            Ok(()) => RepositoryAdmin::administrator(),
            Err(_) if has_repository_admins => {
                let area = resolved.managed_area();
                let reach = (!area.is_empty()).then(|| Reach::of(|verb| resolved.area(verb)));
                RepositoryAdmin { is_administrator: false, area, reach }
            }
            Err(_) => RepositoryAdmin::default(),
        };
        Ok(guard::resolve_caller(records, &self.caller)?.map(repository_admin))
    }
}
