//! How the Kubernetes nodes are configured to pull from a registry.

use clap::ValueEnum;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Configures the container runtimes of the Kubernetes nodes to pull from this registry.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(self.peers) || self.trust").message("nodes.peers needs nodes.trust: set it to true, or remove nodes.peers"),
    validation = Rule::new("!has(self.peers) || self.certsDirectory != '/etc/containers/certs.d'").message("nodes.peers works only with containerd: remove it for CRI-O")
)]
pub struct Nodes {
    /// Writes the directory `certs.d/<hostname>/` on each Kubernetes node. It directs the container runtime to this registry and makes it
    /// trust the registry's CA. The chart must be installed with `nodes.enabled`.
    #[serde(default)]
    pub trust: bool,
    /// Registries whose images the Kubernetes nodes pull through this one, such as `docker.io`. Each must be in `spec.mirrors`, and in
    /// `nodes.mirrors` of the chart. If this registry fails, nodes pull from the upstream.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 100),
        inner(length(max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?(:[0-9]+)?$"))
    )]
    pub mirrors: Vec<String>,
    /// A peer-to-peer engine that you have installed on the Kubernetes nodes, with its default port. containerd asks it first for the
    /// layers of this registry and of `mirrors`. The engine serves what it has without checking this registry's policies. Remove this field
    /// before you uninstall the engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<PeerEngine>,
    /// The `certs.d` directory of the container runtime on the Kubernetes nodes. For CRI-O it is `/etc/containers/certs.d`.
    #[serde(default = "certs_d")]
    #[schemars(regex(pattern = r"^/[-._/a-zA-Z0-9]*/certs\.d$"))]
    pub certs_directory: String,
}

/// The engines that share layers between Kubernetes nodes.
#[derive(JsonSchema, ValueEnum, Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub enum PeerEngine {
    Spegel,
    Dragonfly,
}

fn certs_d() -> String {
    "/etc/containerd/certs.d".into()
}
