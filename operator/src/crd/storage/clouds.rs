//! Azure Blob Storage and Google Cloud Storage.
//!
//! The rules for names: <https://learn.microsoft.com/azure/azure-resource-manager/management/resource-name-rules#microsoftstorage> and
//! <https://cloud.google.com/storage/docs/buckets#naming>.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::WorkloadIdentity;

/// A container of Azure Blob Storage.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Azure {
    /// Name of the storage account.
    #[schemars(length(min = 3, max = 24), regex(pattern = r"^[a-z0-9]+$"))]
    pub account: String,
    /// Name of the container. Each registry needs a container, or a `prefix` in a container, of its own.
    #[schemars(length(min = 3, max = 63), regex(pattern = r"^[a-z0-9]+(-[a-z0-9]+)*$"))]
    pub container: String,
    /// Prefix of all blob names of this registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub prefix: Option<String>,
    /// URL of the account, which may have a path. Defaults to `https://ACCOUNT.blob.core.windows.net`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://[^/?#@\s]+(/[^?#@\s]*)?$"))]
    pub endpoint: Option<String>,
    /// Access key of the account. By default, the Pods use their identity in Azure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<AzureCredentials>,
    /// Microsoft Entra Workload ID, which replaces an access key. Set the annotation `azure.workload.identity/client-id`. The operator
    /// adds the label `azure.workload.identity/use` to the Pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload_identity: Option<WorkloadIdentity>,
}

/// A Secret in the namespace of the Registry with the access key of a storage account.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AzureCredentials {
    /// Name of the Secret. When the Secret changes, the Pods are restarted one by one.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub secret_name: String,
    /// Key in the Secret.
    #[serde(default = "account_key")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub key: String,
}

fn account_key() -> String {
    "accountKey".into()
}

/// A bucket of Google Cloud Storage.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Gcs {
    /// Name of the bucket. Each registry needs a bucket, or a `prefix` in a bucket, of its own.
    #[schemars(length(min = 3, max = 222), regex(pattern = r"^[a-z0-9][-._a-z0-9]*[a-z0-9]$"))]
    pub bucket: String,
    /// Prefix of all object names of this registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub prefix: Option<String>,
    /// URL of the service, `https://host` or `http://host:port`. Defaults to `https://storage.googleapis.com`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://[^/?#@\s]+$"))]
    pub endpoint: Option<String>,
    /// JSON key of a service account. By default, the Pods use their identity in Google Cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<GcsCredentials>,
    /// Annotations for Workload Identity Federation, such as `iam.gke.io/gcp-service-account`. Not needed if the ServiceAccounts of the
    /// Pods have access themselves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload_identity: Option<WorkloadIdentity>,
}

/// A Secret in the namespace of the Registry with the JSON key of a service account.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GcsCredentials {
    /// Name of the Secret. When the Secret changes, the Pods are restarted one by one.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub secret_name: String,
    /// Key in the Secret.
    #[serde(default = "key_file")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub key: String,
}

fn key_file() -> String {
    "key.json".into()
}
