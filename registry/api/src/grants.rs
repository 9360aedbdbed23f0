//! Permissions of robots and limits of tokens, as users write them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use roadstead_protocol::access::policy::{Grant, Role, Verb, Verbs};

/// What is allowed on some repositories: either a role or a list of verbs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GrantBody {
    /// A pattern of repository names, such as `team/**`.
    pub repositories: String,
    /// `pull`, `create`, `push`, `delete` or `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Any of `pull`, `push`, `overwrite`, `delete` and `admin`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verbs: Vec<Verb>,
}

impl GrantBody {
    pub fn to_grant(&self) -> Result<Grant, String> {
        let repositories =
            self.repositories.parse().map_err(|error: roadstead_protocol::access::pattern::PatternError| {
                format!("{:?}: {error}", self.repositories)
            })?;
        let verbs = Verbs::of(self.verbs.iter().copied());
        match (self.role, verbs.is_empty()) {
            (Some(role), true) => Ok(Grant { repositories, verbs: role.verbs() }),
            (None, false) => Ok(Grant { repositories, verbs }),
            _ => Err(format!("the grant on {} must have either a role or verbs", self.repositories)),
        }
    }

    /// The role, or else the verbs, joined by `separator`.
    pub fn role_or_verbs(&self, separator: &str) -> String {
        match self.role {
            Some(role) => role.into_str().to_owned(),
            None => self.verbs.iter().map(Verb::into_str).collect::<Vec<_>>().join(separator),
        }
    }

    pub(crate) fn of(grant: &Grant) -> Self {
        let role = Role::VARIANTS.iter().copied().find(|role| role.verbs() == grant.verbs);
        let verbs = if role.is_some() { Vec::new() } else { grant.verbs.iter().collect() };
        Self { repositories: grant.repositories.as_str().to_owned(), role, verbs }
    }
}

pub fn grants(bodies: &[GrantBody]) -> Result<Vec<Grant>, String> {
    bodies.iter().map(GrantBody::to_grant).collect()
}

/// The grants whose patterns are not among the stored ones.
pub fn added_grants(wanted: &[GrantBody], stored: &[GrantBody]) -> Vec<GrantBody> {
    let is_added = |grant: &&GrantBody| stored.iter().all(|known| known.repositories != grant.repositories);
    wanted.iter().filter(is_added).cloned().collect()
}
