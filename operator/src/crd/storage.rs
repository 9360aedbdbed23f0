//! Where image layers are stored.

mod clouds;

use kube::KubeSchema;
use kube::core::Rule;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::index::Volume;
pub use clouds::{Azure, AzureCredentials, Gcs, GcsCredentials};

/// Where image layers are stored. Exactly one field must be set.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[x_kube(validation = Rule::new("[has(self.s3), has(self.azure), has(self.gcs), has(self.shared), has(self.claim)].filter(given, given).size() == 1").message("set exactly one of storage.s3, storage.azure, storage.gcs, storage.shared and storage.claim"))]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// A bucket of an S3-compatible service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3>,
    /// A container of Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<Box<Azure>>,
    /// A bucket of Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<Box<Gcs>>,
    /// A volume that all Pods mount. The index nodes keep their own volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<SharedVolume>,
    /// A single Pod that stores everything on one volume, also its backups. It serves nothing while it restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<Volume>,
}

/// The rule of a Registry for a field that says where its objects are: it can be corrected only until the storage has worked.
pub(super) fn fixed_location(kind: &str, field: &str) -> Rule {
    let has_kind = |registry: &str| format!("has({registry}.spec.storage.{kind})");
    let value = |registry: &str| {
        let path = format!("{registry}.spec.storage.{kind}.{field}");
        format!("(has({path}) ? {path} : '')")
    };
    let is_unused = "has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused";

    let rule = format!(
        "!{} || !{} || {} == {} || ({is_unused})",
        has_kind("self"),
        has_kind("oldSelf"),
        value("self"),
        value("oldSelf")
    );
    let noun = field.trim_end_matches("Name");
    let message =
        format!("the {noun} cannot be changed once the registry has used it: the index refers to the objects there");
    Rule::new(rule).message(message.as_str()).field_path(format!(".spec.storage.{kind}.{field}"))
}

/// The one field of [`Storage`] that is set.
#[derive(Clone, Copy, Debug)]
pub enum StorageType<'a> {
    S3(&'a S3),
    Azure(&'a Azure),
    Gcs(&'a Gcs),
    Shared(&'a SharedVolume),
    Claim,
}

impl Storage {
    pub fn chosen(&self) -> StorageType<'_> {
        match self {
            Self { s3: Some(s3), .. } => StorageType::S3(s3),
            Self { azure: Some(azure), .. } => StorageType::Azure(azure),
            Self { gcs: Some(gcs), .. } => StorageType::Gcs(gcs),
            Self { shared: Some(shared), .. } => StorageType::Shared(shared),
            _ => StorageType::Claim,
        }
    }

    /// The name of the field that is set.
    pub fn field(&self) -> &'static str {
        match self.chosen() {
            StorageType::S3(_) => "s3",
            StorageType::Azure(_) => "azure",
            StorageType::Gcs(_) => "gcs",
            StorageType::Shared(_) => "shared",
            StorageType::Claim => "claim",
        }
    }

    /// Where the objects are, for `status.storage`.
    pub fn location(&self) -> String {
        let (root, prefix) = match self.chosen() {
            StorageType::S3(s3) => (s3.bucket.clone(), &s3.prefix),
            StorageType::Azure(azure) => (format!("{}/{}", azure.account, azure.container), &azure.prefix),
            StorageType::Gcs(gcs) => (gcs.bucket.clone(), &gcs.prefix),
            StorageType::Shared(shared) => (shared.claim_name.clone(), &None),
            StorageType::Claim => return self.field().into(),
        };
        let prefix = prefix.as_deref().map_or(String::new(), |prefix| format!("/{prefix}"));
        let scheme = if self.gcs.is_some() { "gs" } else { self.field() };
        format!("{scheme}://{root}{prefix}")
    }

    pub fn endpoint(&self) -> Option<&str> {
        match self.chosen() {
            StorageType::S3(s3) => s3.endpoint.as_deref(),
            StorageType::Azure(azure) => azure.endpoint.as_deref(),
            StorageType::Gcs(gcs) => gcs.endpoint.as_deref(),
            StorageType::Shared(_) | StorageType::Claim => None,
        }
    }

    pub fn workload_identity(&self) -> Option<&WorkloadIdentity> {
        match self.chosen() {
            StorageType::S3(s3) => s3.workload_identity.as_ref(),
            StorageType::Azure(azure) => azure.workload_identity.as_ref(),
            StorageType::Gcs(gcs) => gcs.workload_identity.as_ref(),
            StorageType::Shared(_) | StorageType::Claim => None,
        }
    }

    pub fn secret(&self) -> Option<StorageSecret<'_>> {
        let (field, name, keys) = match self.chosen() {
            StorageType::S3(S3 { credentials: Some(secret), .. }) => {
                let keys = vec![
                    ("storage.s3.access_key_id", secret.access_key_id_key.as_str()),
                    ("storage.s3.secret_access_key", secret.secret_access_key_key.as_str()),
                ];
                ("spec.storage.s3.credentials", &secret.secret_name, keys)
            }
            StorageType::Azure(Azure { credentials: Some(secret), .. }) => {
                let keys = vec![("storage.azure.account_key", secret.key.as_str())];
                ("spec.storage.azure.credentials", &secret.secret_name, keys)
            }
            StorageType::Gcs(Gcs { credentials: Some(secret), .. }) => {
                let keys = vec![("storage.gcs.key_file", secret.key.as_str())];
                ("spec.storage.gcs.credentials", &secret.secret_name, keys)
            }
            _ => return None,
        };
        Some(StorageSecret { field, name, keys })
    }
}

/// The Secret with the credentials of a storage.
#[derive(Clone, Debug)]
pub struct StorageSecret<'a> {
    /// The field of the Registry that names it.
    pub field: &'static str,
    pub name: &'a String,
    /// The settings of the server that it provides, each with its key in the Secret.
    pub keys: Vec<(&'static str, &'a str)>,
}

/// A volume that all Pods mount.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SharedVolume {
    /// Name of a PersistentVolumeClaim with the access mode `ReadWriteMany`, in the namespace of the Registry. Each registry needs a volume
    /// of its own, whose root the user of the Pods may write to. The operator never changes or deletes the claim.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub claim_name: String,
}

/// A bucket of an S3-compatible service.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[x_kube(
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
    /// Annotations of the ServiceAccounts of the Pods, such as `eks.amazonaws.com/role-arn` on AWS.
    #[serde(default)]
    pub service_account_annotations: std::collections::BTreeMap<String, String>,
}
