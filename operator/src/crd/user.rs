//! `RegistryUser`: a user account of a registry.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema, ResourceExt};
use serde::{Deserialize, Serialize};

use super::access::Applied;
use super::identities::password;

/// A user account of a registry. The password comes from a Secret.
#[derive(CustomResource, KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[kube(
    group = "roadstead.dev",
    version = "v1alpha1",
    kind = "RegistryUser",
    plural = "registryusers",
    namespaced,
    status = "RegistryUserStatus",
    derive = "PartialEq",
    doc = "A user account of a registry. The password comes from a Secret.",
    shortname = "rsdu",
    category = "roadstead",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Account", type_ = "string", json_path = ".status.applied.name"),
    printcolumn(name = "Administrator", type_ = "boolean", json_path = ".spec.administrator"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("has(self.spec.username) || size(self.metadata.name) <= 64").message("the name of an account has at most 64 characters: set spec.username to a shorter name")
)]
#[x_kube(
    validation = Rule::new("self.registry == oldSelf.registry").message("the registry of a user cannot be changed: create another RegistryUser").field_path(".registry"),
    validation = Rule::new("has(self.username) == has(oldSelf.username) && (!has(self.username) || self.username == oldSelf.username)").message("an account cannot be renamed: create another RegistryUser")
)]
#[serde(rename_all = "camelCase")]
pub struct RegistryUserSpec {
    /// Name of the Registry, in the same namespace.
    #[schemars(length(min = 1, max = 40))]
    pub registry: String,
    /// User name for logging in. Defaults to the name of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = r"^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$"))]
    pub username: Option<String>,
    /// The Secret with the password. When the Secret changes, the password changes.
    pub password_secret: PasswordSecret,
    /// All groups of the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 1000),
        inner(length(min = 1, max = 64), regex(pattern = r"^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$"))
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub groups: Vec<String>,
    /// Grants all permissions.
    #[serde(default)]
    pub administrator: bool,
    /// Disables the account: the user cannot log in.
    #[serde(default)]
    pub disabled: bool,
}

/// A key of a Secret in the same namespace.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[x_kube(validation = Rule::new("has(self.name) != has(self.secretName)").message("name the Secret with either name or secretName"))]
#[serde(rename_all = "camelCase")]
pub struct PasswordSecret {
    /// Name of the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub name: Option<String>,
    /// The same as `name`, spelled as in a Registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub secret_name: Option<String>,
    /// Key in the Secret.
    #[serde(default = "password")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub key: String,
}

impl PasswordSecret {
    /// The name of the Secret, whichever field has it.
    pub fn secret(&self) -> &str {
        self.name.as_deref().or(self.secret_name.as_deref()).unwrap_or_default()
    }
}

/// The observed state of a RegistryUser.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RegistryUserStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the object: `Ready`, `Reconciling`, `Stalled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The account in the registry that belongs to this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<Applied>,
    /// The epoch of the index in which this object was last applied. A restore begins a new one, and Secrets are then applied again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<String>,
    /// Version of the Secret that the password was last set from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

impl RegistryUser {
    /// The user name for logging in.
    pub fn username(&self) -> String {
        self.spec.username.clone().unwrap_or_else(|| self.name_any())
    }
}
