//! `RegistryRobot`: a robot account of a registry, and the Secret with which pods pull as the robot.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::access::{Applied, Role, Verb};

/// A robot account of a registry, and optionally a Secret with which Pods pull images.
#[derive(CustomResource, KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[kube(
    group = "roadstead.dev",
    version = "v1alpha1",
    kind = "RegistryRobot",
    plural = "registryrobots",
    namespaced,
    status = "RegistryRobotStatus",
    derive = "PartialEq",
    doc = "A robot account of a registry, and optionally a Secret with which pods pull images.",
    shortname = "rsdr",
    category = "roadstead",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Account", type_ = "string", json_path = ".status.applied.name"),
    printcolumn(name = "Issued", type_ = "date", json_path = ".status.token.issued", description = "When the token in the pull secret was issued"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 63").message("the name may have at most 63 characters: it is used as the value of a label")
)]
#[x_kube(
    validation = Rule::new("self.registry == oldSelf.registry").message("the registry of a robot cannot be changed: create another RegistryRobot").field_path(".registry"),
    validation = Rule::new("has(self.robotName) == has(oldSelf.robotName) && (!has(self.robotName) || self.robotName == oldSelf.robotName)").message("an account cannot be renamed: create another RegistryRobot")
)]
#[serde(rename_all = "camelCase")]
pub struct RegistryRobotSpec {
    /// Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
    #[schemars(length(min = 1, max = 104))]
    pub registry: String,
    /// Account name for logging in. Defaults to the name of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = r"^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$"))]
    pub robot_name: Option<String>,
    /// The permissions of the robot itself. It also has what policies allow to it, to `authenticated` and to `everyone`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub grants: Vec<Grant>,
    /// Disables the account: its tokens are rejected.
    #[serde(default)]
    pub disabled: bool,
    /// Creates a Secret with which Pods pull images as this robot. Without it, the robot has no token: issue one with `roadstead robot
    /// rotate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_secret: Option<PullSecret>,
    /// A Secret with the label `roadstead.dev/robot-token=true`. Its key `token` has a token of Roadstead, or 32 or more random characters
    /// from which one is derived. With the same Secret, one pull secret works at two sites. The token changes only with the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub token_secret: Option<String>,
}

/// Permissions on repositories: either a role or a list of verbs.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[x_kube(
    validation = Rule::new("has(self.role) != has(self.verbs)").message("a grant must have either a role or verbs"),
    validation = Rule::new("has(self.repositories) != has(self.repositoryList)").message("a grant must have either repositories, which is one pattern, or repositoryList")
)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// Pattern for the names of repositories, such as `team/**`. For several patterns, use `repositoryList`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub repositories: Option<String>,
    /// Several patterns, instead of `repositories`. Each counts as a grant of the robot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 255)))]
    pub repository_list: Vec<String>,
    /// A role. Each role includes the ones before it: `pull`, `create`, `push`, `delete`, `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Individual verbs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 5))]
    pub verbs: Vec<Verb>,
}

impl Grant {
    /// A grant for each pattern, as the registry stores them.
    pub fn split(&self) -> impl Iterator<Item = Self> {
        let single = |pattern: &String| Self {
            repositories: Some(pattern.clone()),
            repository_list: Vec::new(),
            ..self.clone()
        };
        self.repositories.iter().chain(&self.repository_list).map(single)
    }
}

/// A Secret of type `kubernetes.io/dockerconfigjson`.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[x_kube(validation = Rule::new("!has(self.name) || !has(self.secretName)").message("name and secretName mean the same: set only one"))]
#[serde(rename_all = "camelCase")]
pub struct PullSecret {
    /// Name of the Secret. Defaults to the name of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub name: Option<String>,
    /// The same as `name`, spelled as in a Registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub secret_name: Option<String>,
    /// Namespaces that receive the Secret. Defaults to the namespace of this object. Any other namespace must consent with the label
    /// `roadstead.dev/pull-secrets-from`, whose value is the namespace of this object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 100),
        inner(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub namespaces: Vec<String>,
    /// How often a new token is issued, such as `12h` or `7d`: from `10m` to `365d`. The previous token stays valid until the next rotation.
    #[serde(default = "daily")]
    #[schemars(length(min = 2, max = 40), regex(pattern = r"^([0-9]{1,12} *[smhdwSMHDW][a-zA-Z]* *)+$"))]
    // CEL knows no days. The operator checks the other notations.
    #[x_kube(validation = Rule::new("!self.matches('^([0-9]{1,6}[hms])+$') || (duration(self) >= duration('10m') && duration(self) <= duration('8760h'))").message("rotate must be at least 10m and at most 8760h"))]
    pub rotate: String,
}

fn daily() -> String {
    "24h".into()
}

/// The observed state of a RegistryRobot.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RegistryRobotStatus {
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
    /// The token in the pull secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<RobotToken>,
    /// Where the pull secret exists. Each place is recorded before the Secret is created.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["namespace".into(), "name".into()]))]
    pub secrets: Vec<SecretLocation>,
}

/// A token, without its secret part.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RobotToken {
    /// ID of the token, as in `roadstead token list`.
    pub id: String,
    /// When the token was issued.
    pub issued: Time,
    /// Checksum of the token, to recognize it.
    pub sum: String,
    /// ID of the previous token, which is still valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// Value of the annotation `roadstead.dev/rotate` for which the token was issued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
}

/// The location of a Secret.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub struct SecretLocation {
    /// Namespace of the Secret.
    pub namespace: String,
    /// Name of the Secret.
    pub name: String,
}

impl RegistryRobot {
    /// The name of the pull secrets.
    pub fn pull_secret_name(&self, wanted: &PullSecret) -> String {
        wanted.name.as_ref().or(wanted.secret_name.as_ref()).cloned().unwrap_or_else(|| self.name_any())
    }

    /// The account name for logging in.
    pub fn robot_name(&self) -> String {
        self.spec.robot_name.clone().unwrap_or_else(|| self.name_any())
    }
}
