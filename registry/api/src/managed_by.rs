//! The records of which Kubernetes object manages an account, a policy or another definition.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::limits::LIMITS;
use crate::parameters::{ParameterError, Value};
use roadstead_protocol::access::managed_by::ManagedBy;
use roadstead_protocol::access::team::TEAMS;
use roadstead_protocol::gate::{EXCEPTIONS, GATES};

endpoints! {
    /// Lists everything of a kind that a Kubernetes object manages.
    ListManagedBy { kind: ManagedKind } = GET "managed-by/{kind}" () -> ManagedNames,
        name "api_list_managed_by", needs Administrator;

    /// Returns the Kubernetes object that manages a user, a robot, a policy, a quota, an issuer, a retention policy, a webhook or a
    /// release.
    GetManagedBy { kind: ManagedKind, name: String } = GET "managed-by/{kind}/{name}" () -> ManagedBy,
        name "api_get_managed_by", needs Administrator, about name;

    /// Records the Kubernetes object that manages it, until it is deleted.
    PutManagedBy { kind: ManagedKind, name: String } = PUT "managed-by/{kind}/{name}" (ManagedBy) -> (),
        name "api_put_managed_by", needs Administrator, about name;

    /// Removes the record. What it describes stays.
    DeleteManagedBy { kind: ManagedKind, name: String } = DELETE "managed-by/{kind}/{name}" () -> (),
        name "api_delete_managed_by", needs Administrator, about name;
}

/// What Kubernetes objects manage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ManagedNames {
    /// The object for each name.
    pub managed: BTreeMap<String, ManagedBy>,
}

/// The plural of something that a Kubernetes object can make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ManagedKind(pub &'static str);

impl Value for ManagedKind {
    fn parse(text: &str) -> Result<Self, ParameterError> {
        Self::choices()
            .into_iter()
            .find(|kind| *kind == text)
            .map(Self)
            .ok_or(ParameterError::Invalid("the kind is unknown"))
    }

    fn text(&self) -> String {
        self.0.to_owned()
    }

    fn choices() -> Vec<&'static str> {
        let kinds =
            ["users", "robots", "policies", "quotas", "issuers", "retentions", "webhooks", "releases", "replications"];
        [&kinds[..], &[EXCEPTIONS, GATES, LIMITS, TEAMS]].concat()
    }
}
