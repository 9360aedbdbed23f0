//! The configuration with its defaults: one struct per section, in the order of the reference.
//!
//! A command reads it once, when it starts. Nothing reads the environment later.

mod access;
mod cache;
pub mod check;
pub mod input;
pub mod keys;
pub mod ldap_filter;
pub mod load;
mod mirrors;
#[cfg(test)]
mod reference_test;
pub mod secrets;
pub mod show;
pub mod telemetry;
pub mod value;
pub mod warnings;
mod workers;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

pub use access::{Access, AnonymousAccess, EncryptionKeys, Kubernetes, Ldap};
pub use cache::Cache;
pub use mirrors::Mirrors;
pub use workers::{Retention, Scanning, Webhooks};

/// How long a presigned URL is valid. `check` ensures that unreferenced objects are kept for longer.
pub const PRESIGNED_URL_LIFETIME: Duration = Duration::from_mins(20);

/// Whether this process runs in a Pod. The kubelet sets the variable in every container
/// (kubernetes.io/docs/tasks/run-application/access-api-from-pod).
pub fn is_in_pod() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// The complete configuration. Every key has a default, so `roadstead serve` works without any settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    pub server: Server,
    pub cluster: Cluster,
    pub tls: Tls,
    pub access: Access,
    pub storage: Storage,
    pub blobs: Blobs,
    pub cache: Cache,
    pub uploads: Uploads,
    pub manifests: Manifests,
    pub mirrors: Mirrors,
    pub delete: Delete,
    pub reclaim: Reclaim,
    pub retention: Retention,
    pub webhooks: Webhooks,
    pub scanning: Scanning,
    pub history: History,
    pub archive: Archive,
    pub log: Log,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Server {
    /// The role of this process.
    pub role: Role,
    /// The address for clients.
    pub listen: SocketAddr,
    /// The address of `/livez`, `/readyz` and `/metrics`.
    pub admin_listen: SocketAddr,
    /// The address at which an index node accepts connections of its peers.
    pub peer_listen: SocketAddr,
    /// The data directory: `index/` and, for the directory store, `blobs/`.
    pub data: PathBuf,
    /// Seconds that running requests may take to finish after SIGTERM.
    pub drain_seconds: u64,
    /// Connections served at once. A quarter as many may wait.
    pub max_connections: usize,
    /// Seconds for the TLS handshake and the headers of a request.
    pub header_seconds: u64,
    /// Seconds that a connection may be idle, or a request body may make no progress.
    pub idle_seconds: u64,
    /// The minimum rate of a request body in bytes per second, averaged over `idle_seconds`.
    pub min_body_rate: u64,
    /// Networks of trusted proxies, whose `X-Forwarded-For` identifies the client.
    #[serde(deserialize_with = "networks")]
    pub trusted_proxies: Vec<IpNet>,
    /// The URLs at which clients reach this registry, such as `https://registry.example.com`; the first is the main
    /// one. If empty, the `Host` of each request is used.
    #[serde(deserialize_with = "origins")]
    pub public_url: Vec<String>,
    /// Origins, such as `https://ui.example.com`, whose web pages may use this registry from a browser (CORS).
    #[serde(deserialize_with = "origins")]
    pub cors_origins: Vec<String>,
    /// Writes are refused when fewer bytes are free on the volume of the index or of a directory store.
    pub min_free_bytes: u64,
}

impl Default for Server {
    fn default() -> Self {
        Self {
            role: Role::All,
            listen: SocketAddr::from(([127, 0, 0, 1], 5000)),
            admin_listen: SocketAddr::from(([127, 0, 0, 1], 5002)),
            peer_listen: SocketAddr::from(([127, 0, 0, 1], 5001)),
            data: PathBuf::from("data"),
            drain_seconds: 25,
            max_connections: 10_000,
            header_seconds: 15,
            idle_seconds: 60,
            min_body_rate: 1024,
            trusted_proxies: Vec::new(),
            public_url: Vec::new(),
            cors_origins: Vec::new(),
            min_free_bytes: 256 << 20,
        }
    }
}

/// The role of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// A complete registry in one process.
    All,
    /// An index node.
    Index,
    /// Serves clients, and stores nothing.
    Registry,
}

/// How index nodes and registry processes find and trust each other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// The `host:port` at which peers connect to this index node. Its certificate must be valid for `host`.
    pub name: Option<String>,
    /// The index nodes, each as `host:port`. A host with several addresses stands for as many nodes.
    #[serde(deserialize_with = "list")]
    pub index: Vec<String>,
    /// Addresses for names that DNS does not resolve.
    pub addresses: BTreeMap<String, SocketAddr>,
    /// PEM files with the certificate, its key, and the CA of all peers. They are reloaded when they change.
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub ca: Option<PathBuf>,
    /// The election timeout in milliseconds, without a message from the leader. Each node adds up to a third at random.
    pub election_milliseconds: u64,
    /// Log entries between two snapshots, after which the log is compacted.
    pub snapshot_entries: u64,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            name: None,
            index: Vec::new(),
            addresses: BTreeMap::new(),
            certificate: None,
            key: None,
            ca: None,
            election_milliseconds: 600,
            snapshot_entries: 10_000,
        }
    }
}

/// Reads a list, or a string with commas, as in an environment variable.
fn list<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Either {
        List(Vec<String>),
        Text(String),
    }
    Ok(match Either::deserialize(deserializer)? {
        Either::List(list) => list,
        Either::Text(text) => {
            text.split(',').map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect()
        }
    })
}

/// Normalizes origins to the form that browsers send (RFC 6454 §6.2): lower case, without the default port and a
/// trailing `/`. Invalid ones are kept, so that `check` reports them.
fn origins<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Ok(list(deserializer)?.into_iter().map(|text| origin(&text).unwrap_or(text)).collect())
}

fn origin(text: &str) -> Option<String> {
    let url = reqwest::Url::parse(text).ok()?;
    let is_plain = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
    let has_no_user = url.username().is_empty() && url.password().is_none();
    (matches!(url.scheme(), "http" | "https") && is_plain && has_no_user).then(|| url.origin().ascii_serialization())
}

/// Reads networks. A single address is a network of one.
fn networks<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<IpNet>, D::Error> {
    let parse = |text: &String| text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    let network = |text: &String| {
        parse(text).map_err(|_| {
            serde::de::Error::custom(format!("{text:?} is not a network; write 10.0.0.0/8, or an address"))
        })
    };
    list(deserializer)?.iter().map(network).collect()
}

/// Certificate files for HTTPS, reloaded when they change. Set both or none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tls {
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// The CAs whose certificates authenticate clients.
    pub client_ca: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Storage {
    pub kind: StorageKind,
    /// The directory of the directory store, which several processes may share. `None` means `server.data`.
    pub directory: Option<PathBuf>,
    pub s3: S3,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StorageKind {
    /// Objects are files in a directory.
    #[default]
    Directory,
    S3,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3 {
    pub bucket: String,
    /// The prefix of all objects; empty for the whole bucket.
    pub prefix: String,
    /// `None` means the endpoint of AWS for the region.
    pub endpoint: Option<String>,
    /// `None` means the region from the standard chain of the SDK.
    pub region: Option<String>,
    pub path_style: bool,
    /// A PEM file with CA certificates for the endpoint, in addition to those of the system.
    pub ca: Option<PathBuf>,
    /// Whether the SDK adds checksums to requests. `required` suits services other than AWS.
    pub checksums: ChecksumMode,
    /// `None` means credentials from the standard chain of the SDK (environment, profile, web identity, instance).
    pub access_key_id: Option<String>,
    pub secret_access_key: Option<String>,
    /// The part size of multipart uploads in bytes.
    pub part_bytes: u64,
    /// Seconds without a response after which an attempt fails.
    pub attempt_seconds: u64,
    /// The number of attempts per call.
    pub attempts: u32,
}

impl std::fmt::Debug for S3 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        secrets::fmt_redacted("storage.s3", self, f)
    }
}

impl Default for S3 {
    fn default() -> Self {
        Self {
            bucket: String::new(),
            prefix: String::new(),
            endpoint: None,
            region: None,
            path_style: false,
            ca: None,
            checksums: ChecksumMode::Required,
            access_key_id: None,
            secret_access_key: None,
            part_bytes: 8 << 20,
            attempt_seconds: 30,
            attempts: 3,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChecksumMode {
    Supported,
    Required,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Blobs {
    /// Blobs up to this size in bytes are stored in the index.
    pub inline_limit: u64,
    /// Redirect clients to presigned URLs of the store for blobs of at least `redirect_min_bytes`.
    pub redirect: bool,
    pub redirect_min_bytes: u64,
    /// The endpoint of the store for clients, used in presigned URLs.
    pub public_endpoint: Option<String>,
    /// Days in which the background scrub reads every object once; 0 disables it.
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

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Uploads {
    /// Seconds after which an unfinished upload expires.
    pub ttl_seconds: u64,
    /// Memory for uploads on their way to the store, in bytes, for all uploads together.
    pub budget_bytes: u64,
    /// Sent to clients as `OCI-Chunk-Min-Length`. Smaller chunks are accepted, too.
    pub chunk_min_bytes: u64,
}

impl Default for Uploads {
    fn default() -> Self {
        Self { ttl_seconds: 24 * 3600, budget_bytes: 128 << 20, chunk_min_bytes: 0 }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Manifests {
    /// The maximum size of a manifest. The specification requires at least 4 MiB.
    pub max_bytes: u64,
    /// Accept manifests whose blobs or children are not in the repository.
    pub sparse: bool,
    /// Refuse manifests whose descriptors lack a size or media type, or have a wrong size. Otherwise they are accepted
    /// with a `Warning` header.
    pub strict: bool,
    /// The manifest cache of a process without an index, in bytes.
    pub cache_bytes: u64,
    /// Without a quorum, return the last known digest of a tag with a `Warning` header, instead of 503.
    pub stale_tags: bool,
}

impl Default for Manifests {
    fn default() -> Self {
        Self { max_bytes: 4 << 20, sparse: false, strict: false, cache_bytes: 64 << 20, stale_tags: false }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Delete {
    /// If disabled, every DELETE of a tag, manifest or blob returns 405.
    pub enabled: bool,
}

impl Default for Delete {
    fn default() -> Self {
        Self { enabled: true }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Reclaim {
    /// Seconds for which a blob is kept that no manifest of the repository references.
    pub grace_seconds: u64,
    /// Seconds for which deleted images can be restored. 0 if only `grace_seconds` is set: see [`load::load`].
    pub undo_seconds: u64,
    /// Seconds for which an unreferenced object is kept for running downloads.
    pub reader_pause_seconds: u64,
    /// Seconds after which a manifest without tag, parent or subject is deleted. `None` means never.
    pub untagged_seconds: Option<u64>,
    /// Seconds between two runs of the garbage collector.
    pub interval_seconds: u64,
}

impl Default for Reclaim {
    fn default() -> Self {
        Self {
            grace_seconds: 24 * 3600,
            undo_seconds: 3 * 24 * 3600,
            reader_pause_seconds: 3600,
            untagged_seconds: None,
            interval_seconds: 10,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct History {
    /// The history of each tag: the number of changes, and the days for which they are kept.
    pub per_tag: u64,
    pub days: u64,
    /// Days for which events are kept.
    pub event_days: u64,
}

impl Default for History {
    fn default() -> Self {
        Self { per_tag: 100, days: 90, event_days: 7 }
    }
}

/// The archive: snapshots and log of the index in the store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Archive {
    /// `None` means enabled for S3 and disabled for a directory, which is usually lost together with the index.
    pub enabled: Option<bool>,
    /// The maximum seconds until an entry is archived, while the store is available.
    pub seconds: u64,
    /// A new snapshot is archived after this many entries, bytes of entries, or seconds.
    pub snapshot_entries: u64,
    pub snapshot_bytes: u64,
    pub snapshot_seconds: u64,
    /// The number of snapshots that are kept, with all entries after the oldest one.
    pub snapshots: u64,
}

impl Default for Archive {
    fn default() -> Self {
        Self {
            enabled: None,
            seconds: 10,
            snapshot_entries: 100_000,
            snapshot_bytes: 256 << 20,
            snapshot_seconds: 24 * 3600,
            snapshots: 2,
        }
    }
}

impl Config {
    /// Whether the index is archived.
    pub fn is_archive_enabled(&self) -> bool {
        self.archive.enabled.unwrap_or(self.storage.kind == StorageKind::S3)
    }

    /// The directory of the directory store.
    pub fn store_directory(&self) -> &Path {
        self.storage.directory.as_ref().unwrap_or(&self.server.data)
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Log {
    pub format: LogFormat,
    /// The log filter in the syntax of `tracing-subscriber`'s `EnvFilter`, such as `info` or `warn,roadstead=debug`.
    pub filter: String,
    /// The audit log: a JSON line for each answered request. `None` disables it.
    pub audit: Option<PathBuf>,
}

impl Default for Log {
    fn default() -> Self {
        Self { audit: None, format: LogFormat::Text, filter: "info,openraft=off,fjall=warn,lsm_tree=warn".into() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    Json,
}
