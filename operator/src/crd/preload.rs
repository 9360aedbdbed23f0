//! `RegistryPreload`: images that Kubernetes nodes pull before a Pod needs them.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::access::same_registry;
use super::no_value::Nullable;

/// Makes Kubernetes nodes pull the newest image of some repositories as soon as its tag is set.
#[derive(CustomResource, KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[kube(
    group = "roadstead.dev",
    version = "v1alpha1",
    kind = "RegistryPreload",
    plural = "registrypreloads",
    namespaced,
    status = "RegistryPreloadStatus",
    derive = "PartialEq",
    doc = "Makes Kubernetes nodes pull the newest image of some repositories as soon as its tag is set.",
    shortname = "rsdpre",
    category = "roadstead",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message"),
    validation = Rule::new("size(self.metadata.name) <= 40").message("the name may have at most 40 characters: it is a part of the name of the preload's robot")
)]
#[x_kube(validation = same_registry())]
#[serde(rename_all = "camelCase")]
pub struct RegistryPreloadSpec {
    /// Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
    #[schemars(length(min = 1, max = 104))]
    pub registry: String,
    /// Patterns of repositories, such as `shop/**`. Of these, the 50 whose tags were set last are preloaded.
    #[schemars(length(min = 1, max = 20))]
    pub repositories: Vec<String>,
    /// Patterns of tags, in which `*` matches any characters. In each repository, the one that was set last counts. Defaults to all.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub tags: Nullable<Vec<String>>,
    /// Labels of the Kubernetes nodes that get the images; `{}` selects all. Without it, an image goes to the nodes that run its repository.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub node_selector: Nullable<BTreeMap<String, String>>,
    /// Tolerations. `nodeSelector` leaves out nodes with other taints. Without it, only taints with the effect `NoExecute` need one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tolerations: Vec<Toleration>,
    /// How many nodes pull at once.
    #[serde(default = "default_parallel_nodes")]
    #[schemars(range(min = 1, max = 500))]
    pub max_parallel_nodes: i32,
    /// The most that the current images may take together on one node, by their compressed sizes. The newest image comes first.
    #[serde(default = "default_bytes")]
    pub max_bytes: Quantity,
}

const fn default_parallel_nodes() -> i32 {
    10
}

fn default_bytes() -> Quantity {
    Quantity("10Gi".into())
}

/// The observed state of a preload.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RegistryPreloadStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the preload: `Ready`, `Reconciling`, `Stalled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The current image of each repository, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<ImageStatus>,
    /// Why nodes lack an image, by reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Missing>,
}

/// How far the preload of an image is.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ImageStatus {
    /// The repository and the digest, such as `shop/cart@sha256:…`.
    pub image: String,
    /// The tag that points at it.
    pub tag: String,
    /// `Preloaded` if all nodes have it, except those that are full or cannot run it. Otherwise `Pending`.
    pub state: String,
    /// How many nodes should have it.
    pub desired_nodes: i32,
    /// How many of them have pulled it.
    pub preloaded_nodes: i32,
    /// Checksums by which a restarted operator recognizes these nodes.
    pub checksums: String,
}

/// The nodes that lack an image for the same reason.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Missing {
    /// Such as `Pulling`, `PullFailed` or `DiskPressure`.
    pub reason: String,
    /// The cause on the first of these nodes.
    pub message: String,
    /// How many nodes. A node counts for each image that it lacks.
    pub count: i32,
    /// Up to three of their names.
    pub nodes: Vec<String>,
}
