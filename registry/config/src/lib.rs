//! The configuration with its defaults: one struct per section, in the order of the reference.
//!
//! The comments of the fields are the text of `docs/reference/configuration.md`, and their links are relative to that page.
//!
//! A command reads it once, when it starts. Nothing reads the environment later.

mod access;
mod cache;
pub mod check;
pub mod input;
pub mod keys;
pub mod ldap_filter;
pub mod load;
pub mod memory;
mod mirrors;
pub mod secrets;
pub mod show;
mod storage;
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
pub use storage::{Azure, Blobs, ChecksumMode, Gcs, S3, ServerSideEncryption, Storage, StorageKind, Transfers};
pub use workers::{Retention, Scanning, Webhooks};

/// The name of `access.encryption_key_file` by default.
pub const ENCRYPTION_KEY_FILE: &str = "encryption.key";

/// How long a presigned URL is valid. `check` ensures that unreferenced objects are kept for longer.
pub const PRESIGNED_URL_LIFETIME: Duration = Duration::from_mins(20);

/// Whether this process runs in a Pod. The kubelet sets the variable in every container
/// (kubernetes.io/docs/tasks/run-application/access-api-from-pod).
pub fn is_in_pod() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// Where each release of the operator mounts the certificates of `cluster` in its Pods.
pub const OPERATOR_PEERS_DIR: &str = "/etc/roadstead/peers";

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
    /// The role of the process: `all` (a complete registry), `index` (an index node) or `registry` (serves clients and stores nothing).
    pub role: Role,
    /// The address and port for clients. On an address other than loopback, `access.anonymous` must be set. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// A second address and port for clients, with plain HTTP, for a proxy that ends TLS while others use `tls.certificate`. Let only the
    /// proxy reach it.
    pub plain_listen: Option<SocketAddr>,
    /// The address and port of `/livez`, `/readyz` and `/metrics`, which have no access control.
    pub admin_listen: SocketAddr,
    /// The address and port at which an index node accepts connections of peers and administrators, with mutual TLS.
    pub peer_listen: SocketAddr,
    /// The data directory. It contains the index and, for the directory store, the objects. Only one process at a time can use it.
    pub data: PathBuf,
    /// How long running requests may take to finish after SIGTERM or SIGINT. A second signal stops the process immediately.
    pub drain_seconds: u64,
    /// The maximum number of connections that are served at once. A quarter as many may wait, and are served round-robin by client address.
    /// To make room, the server closes a connection that has had no request for a second, or one of a client without a login whose address
    /// has more connections than that of the new client.
    pub max_connections: usize,
    /// The timeout for the TLS handshake, and for the headers of a request.
    pub header_seconds: u64,
    /// The timeout for idle connections, and for request bodies that make no progress.
    pub idle_seconds: u64,
    /// The minimum rate of a request body in bytes per second, averaged over `server.idle_seconds`.
    pub min_body_rate: u64,
    /// Networks (`10.0.0.0/8`) or addresses of proxies in front of this process, such as those of an Ingress controller. `X-Forwarded-For`
    /// is used only from them. The other forwarded headers also count from a proxy on the same machine, and `https` from any proxy. The
    /// client is the last address in `X-Forwarded-For` that is not one of these proxies; the audit log and the protection against password
    /// guessing use it. Without this key, all clients behind a proxy count as one.
    #[serde(deserialize_with = "networks")]
    pub trusted_proxies: Vec<IpNet>,
    /// The URLs at which clients reach this registry, such as `https://registry.example.com`, without a path. The first is the main one.
    /// Needed if TLS ends at a load balancer that adds no headers; see [behind a proxy](../how-to/behind-a-proxy.md). If set,
    /// `access.anonymous` must be set too, and `Location` headers are [absolute URLs](http-api.md#location).
    #[serde(deserialize_with = "origins")]
    pub public_url: Vec<String>,
    /// Origins, such as `https://ui.example.com`, whose web pages may use this registry from a browser, with the permissions of their
    /// users. `*` is not supported.
    #[serde(deserialize_with = "origins")]
    pub cors_origins: Vec<String>,
    /// When fewer bytes are free on the volume of the index, requests that add data return 507 and `/readyz` reports that the process is
    /// not ready. Accounts can still be changed, and their tokens rotated. Below a quarter of this setting, these and deletes return 507 as
    /// well, and [uses are not recorded](retention.md#what-is-unknown-is-kept). A directory store keeps the same number of bytes free on
    /// its volume, so that there is space for deleting.
    pub min_free_bytes: u64,
}

impl Default for Server {
    fn default() -> Self {
        Self {
            role: Role::All,
            listen: SocketAddr::from(([127, 0, 0, 1], 5000)),
            plain_listen: None,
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
    /// The `host:port` at which peers connect to this index node, written as in `cluster.index`. Its certificate must be valid for `host`.
    /// With this name and the three files below, a process of role `all` accepts administrators, such as the operator, at
    /// `server.peer_listen`.
    pub name: Option<String>,
    /// The index nodes, each as `host:port`. A host with several addresses stands for as many nodes.
    #[serde(deserialize_with = "list")]
    pub index: Vec<String>,
    /// A table from `host:port` to an address and port, for names that DNS does not resolve.
    pub addresses: BTreeMap<String, SocketAddr>,
    /// A PEM file with the certificate that this process presents to its peers. The URI in its subject alternative name determines its
    /// role: `roadstead://index`, `roadstead://registry` or `roadstead://admin`.
    pub certificate: Option<PathBuf>,
    /// A PEM file with the private key of the certificate.
    pub key: Option<PathBuf>,
    /// A PEM file with the CA certificates to trust. All three files are reloaded when they change.
    pub ca: Option<PathBuf>,
    /// The election timeout: how long a node waits for a message from the leader before it starts an election. Each node adds up to a third
    /// at random.
    pub election_milliseconds: u64,
    /// The number of log entries between two snapshots. After a snapshot, the log is compacted.
    pub snapshot_entries: u64,
    /// Who raises the feature level after an upgrade, also in a registry of one process. `automatic`: the leader, once all index nodes
    /// support the level, and after a backup that is kept for seven days. `manual`: an administrator, with `roadstead index raise`.
    pub feature_level: LevelRaise,
}

/// Who raises the feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LevelRaise {
    Automatic,
    Manual,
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
            feature_level: LevelRaise::Automatic,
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
    /// A [PEM file](../how-to/tls.md#pem-files) with the certificate and its chain. Set both this and `tls.key` for HTTPS, or none for
    /// HTTP.
    pub certificate: Option<PathBuf>,
    /// A PEM file with the private key. The files of this section are reloaded when they change.
    pub key: Option<PathBuf>,
    /// A PEM file with CA certificates for client certificates, which are optional. A client with a certificate of one of these CAs is
    /// `certificate:<name>` in policies, unless the request contains other credentials. The name is the first host or URI (`spiffe://…`) in
    /// the certificate.
    pub client_ca: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Uploads {
    /// The time after which an unfinished upload expires, counted from its last progress.
    pub ttl_seconds: u64,
    /// The memory for uploads on their way to the store, for all uploads together. At least 4 MiB, and on S3 at least two parts. One upload
    /// sends as many parts at once as fit, less two, and at most 32. The default shrinks under a memory limit below 1 GiB.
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
    /// The maximum size of a manifest, from 4 MiB to 8 MiB.
    pub max_bytes: u64,
    /// Accepts manifests that refer to content that is not in the repository.
    pub sparse: bool,
    /// Refuses manifests whose descriptors lack a size or media type, or have a wrong size. When `false`, they are accepted with a
    /// `Warning` header that describes the problem.
    pub strict: bool,
    /// The size of the manifest cache of a process of role `registry`. The default shrinks under a memory limit below 1 GiB.
    pub cache_bytes: u64,
    /// Without a quorum, a GET or HEAD of a tag returns the last digest that the index node knows, with a `Warning` header, instead of 503.
    /// With a quorum, this key has no effect.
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
    /// When `false`, every DELETE of a tag, manifest or blob returns 405.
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
    /// How long a blob is kept that no manifest of its repository references, and that no deleted manifest needs to be restored.
    pub grace_seconds: u64,
    /// How long deleted images can be [restored](../how-to/undo.md). Their space becomes free only after this time and
    /// `reclaim.grace_seconds`. `0` turns it off.
    pub undo_seconds: u64,
    /// How long an object is kept for running downloads after the index has removed it. With `blobs.redirect` at least 1200. The value on
    /// the index nodes counts, even if only registry processes redirect.
    pub reader_pause_seconds: u64,
    /// The time after which a manifest without tag, parent or subject is deleted; never if not set.
    pub untagged_seconds: Option<u64>,
    /// The time between two runs of the garbage collector.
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
    /// The number of changes that are kept per tag.
    pub per_tag: u64,
    /// The number of days for which they are kept.
    pub days: u64,
    /// The number of days for which events are kept in the index.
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
    /// Whether the index is archived in the store, so that `roadstead restore` can bring it back after damage or loss.
    pub enabled: bool,
    /// The maximum time until a change is archived, while the store is available. Changes of this period can be lost if all volumes of the
    /// index are.
    pub seconds: u64,
    /// A new snapshot is archived after this many log entries. A restore replays fewer entries than that.
    pub snapshot_entries: u64,
    /// A new snapshot is archived after log entries of this size.
    pub snapshot_bytes: u64,
    /// A new snapshot is archived after this time, if the index has changed.
    pub snapshot_seconds: u64,
    /// The number of snapshots that are kept, with all entries after the oldest one. Any position since then can be restored. At least 2.
    pub snapshots: u64,
}

impl Default for Archive {
    fn default() -> Self {
        Self {
            enabled: true,
            seconds: 10,
            snapshot_entries: 100_000,
            snapshot_bytes: 256 << 20,
            snapshot_seconds: 24 * 3600,
            snapshots: 2,
        }
    }
}

impl Config {
    /// Whether the leader raises the feature level by itself. In a Pod of the operator, `spec.index.featureLevel` decides instead.
    pub fn raises_feature_level(&self) -> bool {
        self.cluster.feature_level == LevelRaise::Automatic && !self.has_operator() && !self.storage.read_only
    }

    /// Whether this process runs in a Pod of the operator.
    pub fn has_operator(&self) -> bool {
        is_in_pod() && self.cluster.ca.as_ref().is_some_and(|ca| ca.starts_with(OPERATOR_PEERS_DIR))
    }

    /// Whether the process needs the certificates of `cluster`. A complete registry has them only for administrators on other machines.
    pub fn has_peers(&self) -> bool {
        self.server.role != Role::All || (self.cluster.name.is_some() && self.cluster.certificate.is_some())
    }

    /// The file with the key that encrypts secrets.
    pub fn encryption_key_file(&self) -> PathBuf {
        match (&self.access.encryption_key_file, &self.cluster.ca) {
            (Some(file), _) => file.clone(),
            (None, Some(ca)) if self.server.role != Role::All => ca.with_file_name(ENCRYPTION_KEY_FILE),
            (None, _) => self.server.data.join(ENCRYPTION_KEY_FILE),
        }
    }

    /// The directory of the directory store.
    pub fn store_directory(&self) -> &Path {
        self.storage.directory.as_ref().unwrap_or(&self.server.data)
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Log {
    /// The format of the log on stderr, with one line per event: `text` or `json`.
    pub format: LogFormat,
    /// The log levels, for everything or per module, such as `warn,roadstead=debug`.
    pub filter: String,
    /// A file to which a JSON line is appended for each answered request: the time, the subject, the client address, the action, the
    /// repository and reference (or account, group, policy, quota or issuer), the source of a mount, the status, whether it was
    /// allowed, the `reason` of a refusal, the bytes `received` and `sent`, and the `seconds` until the response ended, which is when the
    /// line is written. The name in a rejected login is in `tried`, if a user or a robot of the registry has it. The
    /// file is opened again for each batch, so it can be renamed at any time.
    pub audit: Option<PathBuf>,
    /// Writes the lines of `log.audit` to standard output, after the first two lines of `serve`. This needs no file.
    pub audit_stdout: bool,
}

impl Default for Log {
    fn default() -> Self {
        Self {
            audit: None,
            audit_stdout: false,
            format: LogFormat::Text,
            filter: "info,openraft=off,fjall=warn,lsm_tree=warn".into(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    Json,
}
