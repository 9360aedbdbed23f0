//! Policies, and the explanation of an access decision.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::parameters::enum_value;
use crate::resource::{RepositoryAdminAccess, Resource};
use roadstead_protocol::access::policy::{Policy, Verb};
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;

#[derive(Clone, Debug)]
pub struct Policies;

impl Resource for Policies {
    const NOUN: &str = "policy";
    const PLURAL: &str = "policies";
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::Write;
    const CAN_BE_OF_TEAM: bool = true;
    const PUT: &str = "Creates or replaces a policy. The response has warnings about likely mistakes.";
    const DELETE: &str = "Deletes a policy. Its rules are no longer in force.";
    const SAMPLE: &str = "\
description: The developers push to team/
rules:
- subjects: [group:developers]  # or user:alice, robot:ci, everyone
  repositories: [team/**]
  role: push                    # pull, create, push, delete or admin
writeOnce:                      # tags that cannot be moved or deleted
- repositories: [team/**]
  tags: [v*]";

    type Spec = Policy;
    type Object = NamedPolicy;

    fn name(object: &NamedPolicy) -> &str {
        &object.name
    }

    fn spec(object: NamedPolicy) -> Policy {
        object.policy
    }
}

endpoints! {
    /// Explains whether a subject can do something in a repository, and which rule decides. A mirror, a replication, a full quota or
    /// the configuration can refuse what the rules allow.
    Explain {
        /// `user:<name>`, `robot:<name>`, `ldap:<name>`, `<issuer>:<name>`, `group:<name>`, `anonymous`, `authenticated` or `everyone`
        subject: Option<String>,
        /// Groups that the subject has from LDAP or an issuer
        group: BTreeSet<String>,
        verb: Verb,
        repository: RepositoryName,
    } = GET "explain" () -> Explanation,
        name "api_explain", needs Administrator, repository_admins true;
}

enum_value!(Verb, "verb must be pull, push, overwrite, delete or admin");

/// A policy with its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedPolicy {
    pub name: String,
    #[serde(flatten)]
    pub policy: Policy,
    /// Likely mistakes in the policy, which is in force all the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl NamedPolicy {
    /// Whether a rule has this very subject, such as `user:alice`. It also applies to a later account of that name.
    pub fn names(&self, subject: &str) -> bool {
        self.policy.rules.iter().flat_map(|rule| &rule.subjects).any(|known| known.as_str() == subject)
    }
}

/// Whether a permission is granted, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Explanation {
    pub allowed: bool,
    pub reason: Message,
}
