//! The status of a Registry. It only reports what index nodes, pods and Kubernetes nodes say themselves; if they do not answer, it says so.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The observed state of a Registry.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RegistryStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the registry: `Ready`, `Progressing`, `Degraded`, `QuorumAvailable`, `Spread`, `StorageReachable`,
    /// `CertificatesValid`, `NodesTrust`, `Scanning`, `Restored`, `Paused`, `Healthy`, `Reconciling`, `Stalled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// Number of Pods that serve clients, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// Label selector of these Pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Ready Pods that serve clients, of the desired number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<String>,
    /// State of the index. Absent for a registry on `storage.claim`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<IndexStatus>,
    /// Version of the index nodes; on `storage.claim`, the tag of the image. While an upgrade is rolled out, all versions in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Where image layers are stored: `s3://bucket/prefix`, `azure://account/container/prefix`, `gs://bucket/prefix`,
    /// `shared://claimName`, or `claim`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// Whether no Pod has served clients from the storage yet. Until then, you can correct the name of its bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_unused: Option<bool>,
    /// The host names that this Registry holds. No other Registry is exposed under them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hostnames: Vec<String>,
    /// On `storage.claim`, the ID under which the restore of `spec.bootstrap` is recorded on the volume, so that it happens once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_id: Option<String>,
    /// URLs of the registry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["purpose".into()]))]
    pub endpoints: Vec<Endpoint>,
    /// State of the Kubernetes nodes, if `spec.nodes.trust` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<NodesStatus>,
}

/// The observed state of the index.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IndexStatus {
    /// ID of the index cluster, which is chosen before the cluster is bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Whether the index has been bootstrapped. An index is bootstrapped only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrapped: Option<bool>,
    /// Healthy index nodes, of the desired number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<String>,
    /// Pod of the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The enabled feature level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<i64>,
    /// State of each index node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<MemberStatus>,
}

/// The observed state of an index node.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the Pod.
    pub name: String,
    /// `Voter` or `Learner`: a member of the cluster. `Empty`: a node without data. `Stranger`: a node that is not a member. `Unknown`: the
    /// node does not answer.
    pub role: String,
    /// Member ID of the node. A node with an empty volume gets a new ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Version of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Why the state of the node is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// A URL of the registry.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// `Clients`: for clients that use `spec.hostname`. `Pods`: for Pods in the cluster.
    pub purpose: String,
    /// The URL.
    pub url: String,
    /// Name of the ConfigMap with the CA certificates to trust, in the key `ca.crt`. Absent if the certificate is publicly trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_config_map: Option<String>,
}

/// The observed state of the Kubernetes nodes.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NodesStatus {
    /// Kubernetes nodes that are configured for this registry, of all nodes.
    pub trusting: String,
    /// Kubernetes nodes that are not configured for this registry, at most 20.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub failing: Vec<NodeStatus>,
}

/// A Kubernetes node that is not configured for the registry.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// Name of the node.
    pub name: String,
    /// What is wrong.
    pub message: String,
    /// When the problem was first seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}
