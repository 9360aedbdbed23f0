//! Delegation never widens: a robot, token, webhook or retention can do only what its author can. Pure.
//!
//! The index records authors, and applies the rule whenever an object acts.
//! This file has the types that it shares with the API.

use std::collections::BTreeMap;
use std::fmt;
use strum::VariantArray;

use serde::{Deserialize, Serialize};

use super::groups::Groups;
use super::managed_area::ManagedArea;
use super::messages::AccessChange;
use crate::permission::caller::Caller;
use crate::permission::pattern::Pattern;
use crate::permission::policy::Verb;
use roadstead_types::repository_name::RepositoryName;

/// For each verb, the repositories on which a caller has it. A disk format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach(BTreeMap<Verb, ManagedArea>);

impl Reach {
    pub fn of(area: impl Fn(Verb) -> ManagedArea) -> Self {
        Self(Verb::VARIANTS.iter().copied().map(|verb| (verb, area(verb).storable())).collect())
    }

    pub fn area(&self, verb: Verb) -> &ManagedArea {
        static NOTHING: ManagedArea = ManagedArea::NOTHING;
        self.0.get(&verb).unwrap_or(&NOTHING)
    }

    pub fn has(&self, verb: Verb, repository: &RepositoryName) -> bool {
        self.area(verb).contains(&Pattern::exactly(repository))
    }
}

/// A subject that has defined objects. A disk format, and a wire format between sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    pub subject: String,
    /// The value of `{user}` in patterns.
    pub name: Option<String>,
    /// Its account, which has its own groups and permissions.
    pub account: Option<String>,
    /// Its groups from LDAP or an issuer, as the registry has last seen them.
    pub groups: Groups,
    /// What it could do when its account was deleted.
    pub last_reach: Option<Reach>,
}

/// What a caller administers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryAdmin {
    /// Whether the caller administers the whole registry.
    pub is_administrator: bool,
    pub area: ManagedArea,
    /// Where a repository administrator has each verb. `None` for all others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reach: Option<Reach>,
    /// The objects that its permissions bound. Listed only if a part of its area is denied: see [`ManagedArea::manages`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own: Vec<ObjectName>,
}

impl RepositoryAdmin {
    pub fn administrator() -> Self {
        Self { is_administrator: true, area: ManagedArea::everything(), ..Self::default() }
    }

    /// Whether the caller administers anything.
    pub fn is_any(&self) -> bool {
        self.is_administrator || !self.area.is_empty()
    }
}

/// The kinds of objects that have an author. The name of a `resource` begins with the plural of its own kind and a slash.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase", const_into_str)]
pub enum ObjectKind {
    Policy,
    Resource,
    Retention,
    Robot,
    Webhook,
}

/// An object that has an author.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ObjectName {
    pub kind: ObjectKind,
    pub name: String,
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ObjectKind::Resource => f.write_str(&self.name),
            kind => write!(f, "{} {}", kind.into_str(), self.name),
        }
    }
}

/// The author of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Authored {
    /// The subject that last defined it. Absent: it is older than the records of authors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// The account of the author was deleted. The object keeps the reach that it had then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub author_deleted: bool,
}

impl Authored {
    /// The author, for people.
    pub fn text(&self) -> Option<String> {
        self.author.as_ref().map(|author| format!("{author}{}", if self.author_deleted { " (deleted)" } else { "" }))
    }
}

/// Returns the authors of some objects, in the order of their names.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetAuthors {
    pub kind: ObjectKind,
    pub names: Vec<String>,
}

/// Returns the standing of some accounts, or people from issuers, in the order of their names. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetStandings {
    pub accounts: Vec<String>,
}

/// What a process must know about an account while it serves it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Such as `robot:ci`. `None` if it is disabled, suspended or deleted.
    pub subject: Option<String>,
    /// For a robot: its team, the repository administrator who has created it, or the first robot of its chain.
    pub delegator: Option<Delegator>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegator {
    pub subject: String,
    pub account: Option<String>,
}

/// Lists the objects of an author, and the robots of others that have a token from it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListAuthored {
    pub subject: String,
}

/// Lists the robots, webhooks and retention policies without an author that use a verb where a rule denies it to anyone.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListAuthorless {
    pub limit: usize,
}

/// Whether a repository administrator may make a change. Below the feature level of authors, the log entry does not check all of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckDelegation {
    pub caller: Caller,
    pub change: AccessChange,
}

/// Whether a [`crate::delivery`] may act in a repository now.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WebhookReaches {
    pub name: String,
    pub repository: RepositoryName,
    /// Whether it may also name workloads, for which its author must be able to push there.
    #[serde(default)]
    pub with_workloads: bool,
}
