//! How the Kubernetes nodes are configured to pull from a registry.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Configures the container runtimes of the Kubernetes nodes to pull from this registry.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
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
    /// The `certs.d` directory of the container runtime on the Kubernetes nodes. For CRI-O it is `/etc/containers/certs.d`.
    #[serde(default = "certs_d")]
    #[schemars(regex(pattern = r"^/[-._/a-zA-Z0-9]*/certs\.d$"))]
    pub certs_directory: String,
}

fn certs_d() -> String {
    "/etc/containerd/certs.d".into()
}
