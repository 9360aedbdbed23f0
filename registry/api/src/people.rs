//! People apart from their accounts: their sessions, those who log in with an issuer, and the objects that they have defined.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::parameters::Limit;
use roadstead_protocol::access::delegation::ObjectName;
use roadstead_protocol::access::messages::{ExternalUserView, SessionView};
use roadstead_types::time;

endpoints! {
    /// Lists the browsers in which a person is logged in, the newest first. Only administrators see those of others.
    ListSessions {
        /// Such as `user:alice`. Default: the caller
        subject: Option<String>,
    } = GET "sessions" () -> SessionList,
        name "api_list_sessions", needs Authenticated;

    /// Logs a browser out, on all processes.
    DeleteSession { id: String } = DELETE "sessions/{id}" () -> (),
        name "api_delete_session", needs Authenticated;

    /// Lists the people from issuers who have logged in to the web UI in the last 30 days, sorted by subject.
    ListExternalUsers {
        /// The `next` of the previous page
        last: Option<String>,
        limit: Limit,
    } = GET "people" () -> ExternalUserPage,
        name "api_list_people", needs Administrator;

    /// Revokes all tokens and sessions of a person. Whether the person can log in again is up to the issuer.
    DeleteExternalUser { subject: String } = DELETE "people/{subject}" () -> (),
        name "api_delete_person", needs Administrator, about subject;

    /// Lists the policies, retention policies, robots and webhooks of an author. They stay when its account is deleted.
    ListAuthored { subject: String } = GET "authors/{subject}" () -> AuthoredObjects,
        name "api_list_authored", needs Administrator, repository_admins true, about subject;
}

/// A browser in which somebody is logged in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionBody {
    pub id: String,
    /// When the person logged in.
    pub created: String,
    /// The address of the browser.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

impl From<SessionView> for SessionBody {
    fn from(session: SessionView) -> Self {
        let SessionView { id, created, from, .. } = session;
        Self { id, created: time::rfc3339(created), from: from.map(|from| from.to_string()) }
    }
}

/// A person from an issuer who has logged in to the web UI.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "PersonBody")]
pub struct ExternalUserBody {
    /// Such as `corp:dora@example.com`.
    pub subject: String,
    pub groups: BTreeSet<String>,
    /// When the issuer last confirmed the person.
    pub seen: String,
    /// The number of tokens.
    pub tokens: usize,
    /// The issuer has refused to confirm the person. The tokens do not work until the next login.
    pub suspended: bool,
}

impl From<ExternalUserView> for ExternalUserBody {
    fn from(person: ExternalUserView) -> Self {
        let ExternalUserView { subject, groups, seen, tokens, is_suspended } = person;
        Self { subject, groups, seen: time::rfc3339(seen), tokens, suspended: is_suspended }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionList {
    pub sessions: Vec<SessionBody>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PersonPage")]
pub struct ExternalUserPage {
    pub people: Vec<ExternalUserBody>,
    pub next: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuthoredObjects {
    pub objects: Vec<ObjectName>,
}
