//! `RegistryRelease`: tags that move in one step.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::access::{DocumentStatus, same_registry};
use super::no_value::Nullable;

/// Points tags at images, all in one step or none. It is made once for each change of the spec, and its deletion moves no tag.
#[derive(CustomResource, KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[kube(
    group = "roadstead.dev",
    version = "v1alpha1",
    kind = "RegistryRelease",
    plural = "registryreleases",
    namespaced,
    status = "DocumentStatus",
    derive = "PartialEq",
    doc = "Points tags at images, all in one step or none. It is made once for each change of the spec, and its deletion moves no tag.",
    shortname = "rsdrel",
    category = "roadstead",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Position", type_ = "integer", json_path = ".status.position"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 64").message("the name may have at most 64 characters: it is also the name of the release in the registry")
)]
#[x_kube(validation = same_registry())]
#[serde(rename_all = "camelCase")]
pub struct RegistryReleaseSpec {
    /// Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
    #[schemars(length(min = 1, max = 104))]
    pub registry: String,
    /// The name in events and in the history of the tags. The default is the name of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub name: Option<String>,
    /// The images and their tags.
    #[schemars(length(min = 1, max = 1000))]
    pub moves: Vec<ReleaseMove>,
}

/// An image and the tag to point at it.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseMove {
    /// The image, such as `build/api:7f3c` or `build/api@sha256:…`.
    pub from: String,
    /// The tag, such as `prod/api:stable`.
    pub to: String,
    /// The digest at which the tag must point now, or `none` if it must not exist.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub expect: Nullable<String>,
    /// The log position after which the tag must not have been pushed, moved or deleted.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    #[schemars(range(min = 0))]
    pub unchanged_since: Nullable<i64>,
}
