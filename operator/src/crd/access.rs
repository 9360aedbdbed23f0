//! Types that the custom resources share which describe something in a registry: roles, verbs and status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use kube::core::Rule;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A set of verbs. Each role includes the ones before it.
#[derive(JsonSchema, Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    #[serde(alias = "Pull")]
    Pull,
    #[serde(alias = "Create")]
    Create,
    #[serde(alias = "Push")]
    Push,
    #[serde(alias = "Delete")]
    Delete,
    #[serde(alias = "Admin")]
    Admin,
}

/// A permission on a repository.
#[derive(JsonSchema, Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    #[serde(alias = "Pull")]
    Pull,
    #[serde(alias = "Push")]
    Push,
    #[serde(alias = "Overwrite")]
    Overwrite,
    #[serde(alias = "Delete")]
    Delete,
    #[serde(alias = "Admin")]
    Admin,
}

/// What belongs to an object in the registry.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Applied {
    /// Its name in the registry, which is recorded before it is created.
    pub name: String,
    /// Checksum of the applied settings. Absent until the registry has confirmed the creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sum: Option<String>,
}

pub fn same_registry() -> Rule {
    Rule::new("self.registry == oldSelf.registry")
        .message("the registry cannot be changed: create another object")
        .field_path(".registry")
}

/// The observed state of the object.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DocumentStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the object: `Ready`, `Reconciling`, `Stalled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// What belongs to this object in the registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<Applied>,
    /// The epoch of the index in which this object was last applied. A restore begins a new one, and Secrets are then applied again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<String>,
    /// The last value of `roadstead.dev/confirm` or `roadstead.dev/resend` that was acted on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// Of a release: the log position at which its tags moved, for `roadstead undo`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<i64>,
    /// Of a team: the namespaces that it names and that consent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// Of a quota or a team: how much its fullest share uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<QuotaUsage>,
}

/// How much a share of a quota uses.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct QuotaUsage {
    /// The repositories of the share.
    pub share: String,
    /// The bytes of its blobs and manifests.
    pub bytes: i64,
    /// Its number of tags.
    pub tags: i64,
    /// How much of the nearer limit that is.
    pub percent: i64,
}
