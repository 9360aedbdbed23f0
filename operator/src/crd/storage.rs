//! Where image layers are stored.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::index::Volume;

/// Where image layers are stored. Exactly one field must be set.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[x_kube(validation = Rule::new("has(self.s3) != has(self.claim)").message("set either storage.s3 or storage.claim"))]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// An S3 bucket. Use this in production.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3>,
    /// A single Pod that stores everything on one volume, also its backups. It serves nothing while it restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<Volume>,
}

/// A bucket of an S3-compatible service.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[x_kube(
    validation = Rule::new("self.bucket == oldSelf.bucket").message("the bucket cannot be changed: the index refers to the objects in it").field_path(".bucket"),
    validation = Rule::new("(has(self.prefix) ? self.prefix : '') == (has(oldSelf.prefix) ? oldSelf.prefix : '')").message("the prefix cannot be changed: the index refers to the objects under it"),
    validation = Rule::new("self.pathStyle || self.bucket.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$') || (oldSelf.hasValue() && oldSelf.value().bucket == self.bucket)").optional_old_self(true).message("the bucket name must have 3 to 63 lower case letters, digits, hyphens and dots: for any other name, set pathStyle to true").field_path(".bucket")
)]
#[serde(rename_all = "camelCase")]
pub struct S3 {
    /// Name of the bucket. Each registry needs a bucket, or a `prefix` in a bucket, of its own.
    #[schemars(length(min = 3, max = 255))]
    pub bucket: String,
    /// Prefix of all object keys of this registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub prefix: Option<String>,
    /// URL of the S3 service, `https://host` or `http://host:port`. Defaults to the AWS endpoint of the region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = r"^https?://[^/?#@\s]+$"))]
    pub endpoint: Option<String>,
    /// Region of the bucket. By default, the AWS SDK determines it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,
    /// Puts the bucket name into the path of the URL instead of the host name. Most services other than AWS need this.
    #[serde(default)]
    pub path_style: bool,
    /// Name of a Secret in the namespace of the Registry with the CA certificates (PEM) of `endpoint`. They are trusted in addition to the
    /// public CAs. When the Secret changes, the Pods are restarted one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub ca_secret_name: Option<String>,
    /// Key of the CA certificates in that Secret. Defaults to `ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub ca_secret_key: Option<String>,
    /// Access key of the bucket. By default, the Pods use the cloud identity of their ServiceAccount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// Workload identity of a cloud provider, which replaces an access key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload_identity: Option<WorkloadIdentity>,
}

impl S3 {
    /// The name of the Secret with the CA certificates of the service, and their key in it.
    pub fn ca(&self) -> Option<(&String, &str)> {
        Some((self.ca_secret_name.as_ref()?, self.ca_secret_key.as_deref().unwrap_or("ca.crt")))
    }
}

/// A Secret in the namespace of the Registry with an access key.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Credentials {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub secret_name: String,
    /// Key in the Secret that holds the access key ID.
    #[serde(default = "access_key_id")]
    #[schemars(regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub access_key_id_key: String,
    /// Key in the Secret that holds the secret access key.
    #[serde(default = "secret_access_key")]
    #[schemars(regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub secret_access_key_key: String,
}

fn access_key_id() -> String {
    "accessKeyId".into()
}

fn secret_access_key() -> String {
    "secretAccessKey".into()
}

/// Workload identity of a cloud provider.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadIdentity {
    /// Annotations of the ServiceAccounts of the Pods, such as `eks.amazonaws.com/role-arn`.
    #[serde(default)]
    pub service_account_annotations: std::collections::BTreeMap<String, String>,
}
