//! The section `mirrors`: the mirrors that the configuration defines, and how this process connects to upstreams.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer, Serialize};

use super::{Server, list, secrets};

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Mirrors {
    /// Registries that are mirrored with the default settings, such as `docker.io`. The mirror of `host:5000` is named `host-5000`.
    #[serde(deserialize_with = "list")]
    pub public: Vec<String>,
    /// A YAML file with definitions. It is reloaded when it changes, and takes precedence over `mirrors.public`.
    pub file: Option<PathBuf>,
    /// Files with the accounts of upstreams, in the format of Docker's `config.json`.
    #[serde(deserialize_with = "list")]
    pub credentials: Vec<String>,
    /// Hosts of Amazon ECR at which the process [logs in with its own identity](mirrors.md#cloud-identities).
    #[serde(deserialize_with = "list")]
    pub ecr: Vec<String>,
    /// The same for Google Artifact Registry.
    #[serde(deserialize_with = "list")]
    pub artifact_registry: Vec<String>,
    /// The same for Azure Container Registry.
    #[serde(deserialize_with = "list")]
    pub acr: Vec<String>,
    /// Hosts (`name` or `name:port`) that may have private addresses and use plain HTTP, and networks (`10.0.0.0/8`) in which upstreams may
    /// be.
    #[serde(deserialize_with = "list")]
    pub private: Vec<String>,
    /// The URL of an HTTP proxy for upstreams. Without it, `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` count.
    pub proxy: Option<String>,
    /// Hosts that are reached without `mirrors.proxy`, as in [`NO_PROXY`](mirrors.md#proxy-exceptions).
    #[serde(deserialize_with = "list")]
    pub no_proxy: Vec<String>,
    /// More addresses for clients, for mirrors with a port of their own.
    #[serde(deserialize_with = "addresses")]
    pub listen: Vec<SocketAddr>,
    /// How long the pull of an outdated tag waits for the upstream before it gets the cached image.
    pub check_seconds: u64,
    /// How long an upstream may be silent, also before its first byte. Raise it for an upstream that is a cache itself, and answers only
    /// when it has the whole layer.
    pub timeout_seconds: u64,
    /// Fetches the signatures and the missing layers of a pulled image [in the background](../explanation/mirrors.md#in-the-background).
    /// Turn it off if the line is metered, or if most clients read only manifests.
    pub prefetch: bool,
    /// After this time, another process continues the download of one that has died.
    pub lease_seconds: u64,
    /// Blobs that this process downloads at once. Others wait, except for a reserve of half as many for clients and upstreams that have few.
    pub downloads: u32,
    /// Memory for the newest bytes of all downloads, from which waiting clients are served. Beyond it, they read from the store. Resident
    /// memory can grow by more than twice as much. Lower this and `mirrors.downloads` to save memory; `make bench ONLY=P15` measures the
    /// peak.
    /// The default shrinks under a memory limit below 1 GiB.
    pub buffer_bytes: u64,
}

impl Default for Mirrors {
    fn default() -> Self {
        Self {
            public: Vec::new(),
            file: None,
            credentials: Vec::new(),
            ecr: Vec::new(),
            artifact_registry: Vec::new(),
            acr: Vec::new(),
            private: Vec::new(),
            proxy: None,
            no_proxy: Vec::new(),
            listen: Vec::new(),
            check_seconds: 2,
            // As long as containerd waits for the head of a response.
            timeout_seconds: 30,
            prefetch: true,
            lease_seconds: 15,
            downloads: 32,
            buffer_bytes: 64 << 20,
        }
    }
}

/// The URL of the proxy may have a password.
impl std::fmt::Debug for Mirrors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        secrets::fmt_redacted("mirrors", self, f)
    }
}

impl Mirrors {
    /// Whether the configuration defines mirrors.
    pub const fn has_definitions(&self) -> bool {
        !self.public.is_empty() || self.file.is_some()
    }
}

impl Server {
    /// Whether the process can tell its own names from those of upstreams, which clients send in the same parameter.
    pub const fn knows_own_names(&self) -> bool {
        !self.public_url.is_empty() || self.listen.ip().is_loopback()
    }
}

fn addresses<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<SocketAddr>, D::Error> {
    let parse = |text: &String| {
        let address = super::value::address(text, None).and_then(|address| address.parse().ok());
        address.ok_or_else(|| serde::de::Error::custom(format!("{text:?} is not an address with a port")))
    };
    list(deserializer)?.iter().map(parse).collect()
}
