//! Configures the container runtimes of the Kubernetes nodes to pull from a registry. A DaemonSet writes one directory
//! `certs.d/<host>/` on each node, and one for each mirror; it runs in a namespace of its own. [`objects`] is the operator's part, [`agent`]
//! runs on the nodes, and [`snippet`] prints the configuration for systems where the DaemonSet does not work.

pub mod agent;
pub mod certs_directory;
pub mod conflicts;
pub mod containerd_config;
pub mod files;
pub mod hosts_toml;
pub mod objects;
pub mod peers;
pub mod registries_conf;
pub mod runtime;
pub mod snippet;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The annotation on the pod of an agent with its report.
pub const NODE_REPORT_ANNOTATION: &str = "roadstead.dev/node-report";

/// The report of an agent about its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeReport {
    /// Whether the node is configured and its container runtime reads the configuration.
    pub ok: bool,
    /// The problem, or the URLs that the node pulls from.
    pub message: String,
    /// The SHA-256 of the CA certificates that the node trusts.
    #[serde(default)]
    pub trust: String,
}

/// An upstream whose images nodes pull through the registry. As text, it is `upstream=name`, or the upstream if both are the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeMirror {
    /// The host in image names.
    pub upstream: String,
    /// The name of its mirror.
    pub name: String,
}

impl fmt::Display for NodeMirror {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.upstream == self.name { f.write_str(&self.name) } else { write!(f, "{}={}", self.upstream, self.name) }
    }
}

impl FromStr for NodeMirror {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (upstream, name) = text.split_once('=').unwrap_or((text, text));
        roadstead_api::mirrors::check_name(name)?;
        // The upstream is also the name of a directory.
        let is_host = upstream.starts_with(|first: char| first.is_ascii_alphanumeric())
            && upstream.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte));
        if !is_host {
            return Err("write the upstream as a host, such as docker.io".into());
        }
        Ok(Self { upstream: upstream.to_owned(), name: name.to_owned() })
    }
}
