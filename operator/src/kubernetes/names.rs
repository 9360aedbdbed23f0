//! The names and labels of a registry's objects. They are frozen: selectors and volume claims cannot be changed, and
//! the operator finds objects by name.

use std::collections::BTreeMap;

use kube::ResourceExt;

use crate::crd::Registry;

/// The label on every object with the name of its Registry.
pub const REGISTRY_LABEL: &str = "roadstead.dev/registry";
/// The label on objects outside of the Registry's namespace with that namespace.
pub const REGISTRY_NAMESPACE_LABEL: &str = "roadstead.dev/registry-namespace";
/// The label of the Service for metrics.
pub const METRICS_LABEL: &str = "roadstead.dev/metrics";
/// The annotation on the claim of an index node with the member that left with this volume.
pub const MEMBER_LEFT_ANNOTATION: &str = "roadstead.dev/member-left";
/// The annotation on pods with the hash of their template, to detect outdated ones.
pub const TEMPLATE_ANNOTATION: &str = "roadstead.dev/template";
/// The annotation on pods with a checksum of the credentials that they were started with.
pub const KEYS_ANNOTATION: &str = "roadstead.dev/keys";
/// The annotation on pods with a checksum of the generated encryption key that they were started with.
pub const ENCRYPTION_KEY_ANNOTATION: &str = "roadstead.dev/encryption-key";
/// The key in the Secret with the generated encryption key.
pub const ENCRYPTION_KEY_FILE: &str = "key";
/// The label on a pull secret with its RegistryRobot. An annotation identifies the robot exactly.
pub const ROBOT_LABEL: &str = "roadstead.dev/robot";
/// The label on the Pods and the pull secret of a RegistryPreload, with its UID.
pub const PRELOAD_LABEL: &str = "roadstead.dev/preload";
/// The label with which the owner of a pull secret allows Registries to use it for their upstreams.
pub const UPSTREAM_CREDENTIALS_LABEL: &str = "roadstead.dev/upstream-credentials";
/// The finalizer on users, robots and policies, which holds them until the registry is updated.
pub const ACCESS_FINALIZER: &str = "roadstead.dev/access";
/// The name of the container in each pod.
pub const CONTAINER: &str = "roadstead";
pub const FIELD_MANAGER: &str = "roadstead-operator";
/// The maximum number of index nodes. All have a certificate in advance, so that a new node needs no new Secret.
pub const MAX_INDEX_NODES: u32 = 5;
pub const CLIENT_PORT: u16 = 5000;
pub const PEER_PORT: u16 = 5001;
pub const ADMIN_PORT: u16 = 5002;
pub const PLAIN_HTTP_PORT: u16 = 5080;

/// The role of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// Serves clients, and is stateless.
    Registry,
    /// A node of the index.
    Index,
    /// Both in one pod with a volume.
    All,
    /// Scans images, as a client of the registry.
    Scanner,
}

impl Component {
    /// The component that serves clients.
    pub fn for_clients(registry: &Registry) -> Self {
        if registry.spec.is_single() { Self::All } else { Self::Registry }
    }

    /// The component whose pods have the index and the volumes.
    pub fn for_index(registry: &Registry) -> Self {
        if registry.spec.is_single() { Self::All } else { Self::Index }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Registry => "registry",
            Self::Index => "index",
            Self::All => "all",
            Self::Scanner => "scanner",
        }
    }
}

/// The names of a registry's objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    pub name: String,
    pub namespace: String,
}

impl Names {
    pub fn of(registry: &Registry) -> Self {
        Self { name: registry.name_any(), namespace: registry.namespace().unwrap_or_default() }
    }

    /// The name of the objects that serve clients: the Deployment, Service, Ingress and others.
    pub fn registry(&self) -> String {
        self.name.clone()
    }

    /// The name of the objects of the index: the StatefulSet, the headless Service and others.
    pub fn index(&self) -> String {
        format!("{}-index", self.name)
    }

    /// The name of the Service for the metrics of all pods.
    pub fn metrics(&self) -> String {
        format!("{}-metrics", self.name)
    }

    /// The name of the Service with plain HTTP.
    pub fn plain_http(&self) -> String {
        format!("{}-http", self.name)
    }

    /// The name of all objects of the scanners.
    pub fn scanner(&self) -> String {
        format!("{}-scanner", self.name)
    }

    /// The name of the workload of a component.
    pub fn workload(&self, component: Component) -> String {
        match component {
            Component::Index => self.index(),
            Component::Scanner => self.scanner(),
            Component::Registry | Component::All => self.registry(),
        }
    }

    /// The name of the Secret with the CA of the peers and its key.
    pub fn peers_ca(&self) -> String {
        format!("{}-peers-ca", self.name)
    }

    /// The name of the Secret with the CA of the clients and its key.
    pub fn clients_ca(&self) -> String {
        format!("{}-clients-ca", self.name)
    }

    /// The name of the Secret with the peer certificates of a component.
    pub fn peers(&self, component: Component) -> String {
        format!("{}-{}-peers", self.name, component.name())
    }

    /// The name of the Secret with the certificate that clients see, if the Registry does not specify one.
    pub fn tls(&self) -> String {
        format!("{}-tls", self.name)
    }

    /// The name of the Secret with the certificate that clients see.
    pub fn tls_of(&self, registry: &Registry) -> String {
        registry.spec.tls.secret_name.clone().unwrap_or_else(|| self.tls())
    }

    /// The name of the Secret with the generated key that encrypts secrets in the index.
    pub fn encryption_key(&self) -> String {
        format!("{}-encryption-key", self.name)
    }

    /// The name of the Secret with the token that creates the first administrator.
    pub fn first_administrator(&self) -> String {
        format!("{}-first-administrator", self.name)
    }

    /// The name of the ConfigMap with the CA certificates for clients.
    pub fn ca_config_map(&self) -> String {
        format!("{}-ca", self.name)
    }

    /// The name of the ConfigMap with the definitions of mirrors.
    pub fn mirrors_config_map(&self) -> String {
        format!("{}-mirrors", self.name)
    }

    /// The name of the StatefulSet: that of the index, or of the single pod.
    pub fn stateful_set(&self, registry: &Registry) -> String {
        if registry.spec.is_single() { self.registry() } else { self.index() }
    }

    /// The name of a pod in the StatefulSet.
    pub fn pod(&self, registry: &Registry, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.stateful_set(registry))
    }

    /// The name of the claim of that pod.
    pub fn claim(&self, registry: &Registry, ordinal: u32) -> String {
        format!("data-{}", self.pod(registry, ordinal))
    }

    /// The host name of that pod, for which its certificate is valid.
    pub fn host(&self, registry: &Registry, ordinal: u32) -> String {
        format!("{}.{}.{}.svc", self.pod(registry, ordinal), self.index(), self.namespace)
    }

    /// The address at which peers connect to that pod.
    pub fn node(&self, registry: &Registry, ordinal: u32) -> String {
        format!("{}:{PEER_PORT}", self.host(registry, ordinal))
    }

    /// The addresses of all possible index nodes.
    pub fn all_nodes(&self, registry: &Registry) -> Vec<String> {
        (0..MAX_INDEX_NODES).map(|ordinal| self.node(registry, ordinal)).collect()
    }

    /// The host name of the Service for clients within the cluster.
    pub fn service_host(&self) -> String {
        format!("{}.{}.svc", self.registry(), self.namespace)
    }

    /// All host names of the Service for clients. The first one works in every cluster.
    pub fn service_hosts(&self) -> [String; 4] {
        let host = self.service_host();
        let within_domain = format!("{host}.cluster.local");
        [host, format!("{}.{}", self.registry(), self.namespace), self.registry(), within_domain]
    }

    /// The labels that select the pods of a component.
    pub fn selector(&self, component: Component) -> BTreeMap<String, String> {
        BTreeMap::from([
            ("app.kubernetes.io/name".into(), "roadstead".into()),
            ("app.kubernetes.io/instance".into(), self.name.clone()),
            ("app.kubernetes.io/component".into(), component.name().into()),
        ])
    }

    /// The same as a label selector of the API server.
    pub fn selector_text(&self, component: Component) -> String {
        let labels: Vec<_> = self.selector(component).iter().map(|(name, value)| format!("{name}={value}")).collect();
        labels.join(",")
    }

    /// The labels of every object.
    pub fn labels(&self) -> BTreeMap<String, String> {
        BTreeMap::from([
            ("app.kubernetes.io/name".into(), "roadstead".into()),
            ("app.kubernetes.io/instance".into(), self.name.clone()),
            ("app.kubernetes.io/managed-by".into(), FIELD_MANAGER.into()),
            (REGISTRY_LABEL.into(), self.name.clone()),
        ])
    }
}
