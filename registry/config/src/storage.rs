//! The sections `storage` and `blobs`.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Storage {
    /// Where blobs are stored: `directory` (under `server.data`), `s3`, `azure` (Azure Blob Storage) or `gcs` (Google Cloud Storage).
    pub kind: StorageKind,
    /// The directory of the directory store; `server.data` if not set. Several processes can [share one](../how-to/use-a-shared-volume.md).
    pub directory: Option<PathBuf>,
    /// Refuses pushes, deletions and changes of accounts and other objects, and stops reclaiming, so that you can
    /// [change the storage](../how-to/change-the-storage.md#while-it-is-read-only). Set it for all processes of a cluster.
    pub read_only: bool,
    pub s3: S3,
    pub azure: Azure,
    pub gcs: Gcs,
}

impl Storage {
    /// Whether objects are stored by a service, and not in a directory.
    pub fn is_bucket(&self) -> bool {
        self.kind != StorageKind::Directory
    }

    /// Those of the chosen service. `None` for a directory.
    pub(crate) fn transfers(&self) -> Option<Transfers> {
        match self.kind {
            StorageKind::Directory => None,
            StorageKind::S3 => Some(self.s3.transfers()),
            StorageKind::Azure => Some(self.azure.transfers()),
            StorageKind::Gcs => Some(self.gcs.transfers()),
        }
    }
}

impl crate::Config {
    /// The name of the store in messages.
    pub fn store_name(&self) -> String {
        let Storage { kind, s3, azure, gcs, .. } = &self.storage;
        let (name, prefix) = match kind {
            StorageKind::Directory => return format!("the directory {}", self.store_directory().display()),
            StorageKind::S3 => (format!("the bucket {}", s3.bucket), &s3.prefix),
            StorageKind::Azure => (format!("the container {} of {}", azure.container, azure.account), &azure.prefix),
            StorageKind::Gcs => (format!("the bucket {}", gcs.bucket), &gcs.prefix),
        };
        if prefix.is_empty() { name } else { format!("{name} (prefix {prefix})") }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StorageKind {
    /// Objects are files in a directory.
    #[default]
    Directory,
    S3,
    Azure,
    Gcs,
}

impl StorageKind {
    /// The value of `storage.kind`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Directory => "directory",
            Self::S3 => "s3",
            Self::Azure => "azure",
            Self::Gcs => "gcs",
        }
    }
}

/// The settings for transfers, which the section of each service has.
#[derive(Clone, Copy, Debug)]
pub struct Transfers {
    /// The name of that section.
    pub section: &'static str,
    pub part_bytes: u64,
    pub attempt_seconds: u64,
    pub attempts: u32,
}

impl Transfers {
    const DEFAULT: Self = Self { section: "", part_bytes: 8 << 20, attempt_seconds: 30, attempts: 3 };

    /// How long the service may be silent.
    pub fn attempt_time(&self) -> Duration {
        Duration::from_secs(self.attempt_seconds.max(1))
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3 {
    /// The name of the bucket. Required for `s3`.
    pub bucket: String,
    /// A prefix for all objects in the bucket.
    pub prefix: String,
    /// The URL of the S3 service, such as `https://host`. If not set, that of AWS for the region.
    pub endpoint: Option<String>,
    /// The region. If not set, it comes from the standard chain of the AWS SDK (`AWS_REGION`, the profile, the instance on AWS), or is
    /// `us-east-1` for other services.
    pub region: Option<String>,
    /// Puts the bucket into the path instead of the host name. Most services other than AWS need this.
    pub path_style: bool,
    /// A PEM file with CA certificates to trust for the endpoint, in addition to those of the system. Read at the start.
    pub ca: Option<PathBuf>,
    /// Whether requests contain the additional checksums of S3: `required` (only where S3 requires one) or `supported` (wherever S3 accepts
    /// one). `required` suits services other than AWS. Object Lock needs `supported`.
    pub checksums: ChecksumMode,
    /// The [server-side encryption](../how-to/use-s3.md#encryption-and-object-lock) that each write asks for: `AES256` (SSE-S3) or
    /// `aws:kms` (SSE-KMS). If not set, the default of the bucket applies.
    pub encryption: Option<ServerSideEncryption>,
    /// The ARN or id of the key for `aws:kms`. If not set, the service chooses its own.
    pub kms_key_id: Option<String>,
    /// The access key. Set both this and the secret, or none to use the standard credential chain of the AWS SDK.
    pub access_key_id: Option<String>,
    /// The secret of the access key.
    pub secret_access_key: Option<String>,
    /// The part size of multipart uploads, from 5 MiB to 5 GiB. An object has up to 10,000 parts. Larger blobs consist of several objects.
    pub part_bytes: u64,
    /// The time without a response after which an attempt fails. Transfers that make progress continue.
    pub attempt_seconds: u64,
    /// The number of attempts per call. A [throttled](../how-to/use-s3.md#requests) call is repeated for this many times `attempt_seconds`.
    pub attempts: u32,
}

impl S3 {
    pub fn transfers(&self) -> Transfers {
        let Self { part_bytes, attempt_seconds, attempts, .. } = *self;
        Transfers { section: "storage.s3", part_bytes, attempt_seconds, attempts }
    }
}

impl std::fmt::Debug for S3 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        crate::secrets::fmt_redacted("storage.s3", self, f)
    }
}

impl Default for S3 {
    fn default() -> Self {
        let Transfers { part_bytes, attempt_seconds, attempts, .. } = Transfers::DEFAULT;
        Self {
            bucket: String::new(),
            prefix: String::new(),
            endpoint: None,
            region: None,
            path_style: false,
            ca: None,
            checksums: ChecksumMode::Required,
            encryption: None,
            kms_key_id: None,
            access_key_id: None,
            secret_access_key: None,
            part_bytes,
            attempt_seconds,
            attempts,
        }
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Azure {
    /// The name of the storage account. Required for `azure`.
    pub account: String,
    /// The name of the container. Required for `azure`.
    pub container: String,
    /// A prefix for all objects in the container.
    pub prefix: String,
    /// The URL of the blob service. If not set, `https://ACCOUNT.blob.core.windows.net`.
    pub endpoint: Option<String>,
    /// An access key of the account. If not set, the workload identity or the managed identity of the environment is used.
    pub account_key: Option<String>,
    /// The size of the blocks of large blobs, from 5 MiB to 4000 MiB. An object has up to 50,000 blocks.
    pub part_bytes: u64,
    /// As `storage.s3.attempt_seconds`.
    pub attempt_seconds: u64,
    /// As `storage.s3.attempts`.
    pub attempts: u32,
}

impl Azure {
    pub fn transfers(&self) -> Transfers {
        let Self { part_bytes, attempt_seconds, attempts, .. } = *self;
        Transfers { section: "storage.azure", part_bytes, attempt_seconds, attempts }
    }
}

impl std::fmt::Debug for Azure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        crate::secrets::fmt_redacted("storage.azure", self, f)
    }
}

impl Default for Azure {
    fn default() -> Self {
        let Transfers { part_bytes, attempt_seconds, attempts, .. } = Transfers::DEFAULT;
        let (account, container, prefix) = Default::default();
        Self { account, container, prefix, endpoint: None, account_key: None, part_bytes, attempt_seconds, attempts }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Gcs {
    /// The name of the bucket. Required for `gcs`.
    pub bucket: String,
    /// A prefix for all objects in the bucket.
    pub prefix: String,
    /// The URL of the service. If not set, `https://storage.googleapis.com`.
    pub endpoint: Option<String>,
    /// The JSON key of a service account. If not set, the file in `GOOGLE_APPLICATION_CREDENTIALS` is used, or else the identity of the
    /// Pod or the machine. Read at the start.
    pub key_file: Option<PathBuf>,
    /// As `storage.s3.part_bytes`.
    pub part_bytes: u64,
    /// As `storage.s3.attempt_seconds`.
    pub attempt_seconds: u64,
    /// As `storage.s3.attempts`.
    pub attempts: u32,
}

impl Gcs {
    pub fn transfers(&self) -> Transfers {
        let Self { part_bytes, attempt_seconds, attempts, .. } = *self;
        Transfers { section: "storage.gcs", part_bytes, attempt_seconds, attempts }
    }
}

impl Default for Gcs {
    fn default() -> Self {
        let Transfers { part_bytes, attempt_seconds, attempts, .. } = Transfers::DEFAULT;
        let (bucket, prefix) = Default::default();
        Self { bucket, prefix, endpoint: None, key_file: None, part_bytes, attempt_seconds, attempts }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChecksumMode {
    Supported,
    Required,
}

/// The values of the header `x-amz-server-side-encryption`, as bucket policies name them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServerSideEncryption {
    #[serde(rename = "AES256")]
    S3,
    #[serde(rename = "aws:kms")]
    Kms,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Blobs {
    /// Blobs up to this size are stored in the index itself, if they are smaller than 1 MiB.
    pub inline_limit: u64,
    /// Answers a GET of a blob with a redirect to a presigned URL of the store. Requires a bucket, and with `s3` also `blobs.public_endpoint`.
    pub redirect: bool,
    /// The minimum size for redirects. Smaller blobs and ranges are served by Roadstead itself.
    pub redirect_min_bytes: u64,
    /// The URL at which clients reach the store. It is used in presigned URLs. With `azure`, the default is
    /// `storage.azure.endpoint`. With `gcs` it is `https://storage.googleapis.com`, and a proxy must pass requests on with that host.
    pub public_endpoint: Option<String>,
    /// The number of days in which the background scrub reads every object once; 0 disables it.
    pub scrub_days: u32,
}

impl Default for Blobs {
    fn default() -> Self {
        Self {
            inline_limit: 32 << 10,
            redirect: false,
            redirect_min_bytes: 1 << 20,
            public_endpoint: None,
            scrub_days: 30,
        }
    }
}
