//! `Registry`: the custom resource that describes a registry.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cache::Cache;
use super::exposure::Exposure;
use super::identities::{Kubernetes, Ldap, SecretKey};
use super::index::{Index, Volume};
use super::mirrors::Mirror;
use super::nodes::Nodes;
use super::pods::Pods;
use super::scanning::Scanning;
use super::status::RegistryStatus;
use super::storage::{Storage, fixed_location};
use super::tls::Tls;

/// A replicated OCI image registry on object storage.
#[derive(CustomResource, KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[kube(
    group = "roadstead.dev",
    version = "v1alpha1",
    kind = "Registry",
    plural = "registries",
    namespaced,
    status = "RegistryStatus",
    derive = "PartialEq",
    doc = "A replicated OCI image registry on object storage.",
    shortname = "rsd",
    category = "roadstead",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Pods", type_ = "string", json_path = ".status.pods", description = "Ready pods that serve clients, of the desired number"),
    printcolumn(name = "Index", type_ = "string", json_path = ".status.index.ready", description = "Healthy index nodes, of the desired number"),
    printcolumn(name = "Host", type_ = "string", json_path = ".spec.hostname"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Healthy')].reason"),
    printcolumn(name = "Healthy", type_ = "string", json_path = ".status.conditions[?(@.type=='Healthy')].status", description = "Whether the registry does all that its spec says"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.index.leader", priority = 1),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", priority = 1),
    printcolumn(name = "Storage", type_ = "string", json_path = ".status.storage", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 40").message("the name may have at most 40 characters: the names of pods and Secrets are derived from it"),
    validation = Rule::new("!self.metadata.name.endsWith('-index') && !self.metadata.name.endsWith('-metrics')").message("the name may not end in -index or -metrics: it could collide with the objects of another Registry"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')").message("the name must start with a letter and contain no dots: it is also the name of a Service"),
    validation = Rule::new("has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || has(self.spec.storage.claim) || (has(self.status) && has(self.status.index) && has(self.status.index.bootstrapped) && self.status.index.bootstrapped)").message("bootstrap can be removed once the registry has been restored from it: wait until status.index.bootstrapped is true"),
    validation = fixed_location("s3", "bucket"),
    validation = fixed_location("s3", "prefix"),
    validation = fixed_location("azure", "account"),
    validation = fixed_location("azure", "container"),
    validation = fixed_location("azure", "prefix"),
    validation = fixed_location("gcs", "bucket"),
    validation = fixed_location("gcs", "prefix"),
    validation = fixed_location("shared", "claimName")
)]
#[x_kube(
    // The API server fills in the defaults before it checks the rules.
    validation = Rule::new("!has(self.storage.claim) || self.replicas == 1 || self.replicas == (oldSelf.hasValue() ? oldSelf.value().replicas : 2)").optional_old_self(true).message("storage.claim supports a single pod: set replicas to 1, or use another storage").field_path(".replicas"),
    validation = Rule::new("!has(self.storage.claim) || self.index.replicas == 1 || self.index.replicas == (oldSelf.hasValue() ? oldSelf.value().index.replicas : 3)").optional_old_self(true).message("storage.claim supports a single pod: set index.replicas to 1, or use another storage").field_path(".index.replicas"),
    validation = Rule::new("!has(self.storage.claim) || !has(self.autoscaling)").message("storage.claim supports a single pod: remove autoscaling, or use another storage"),
    validation = Rule::new("!has(self.storage.claim) || !has(self.cache)").message("a registry on storage.claim has no cache: remove cache"),
    validation = Rule::new("!has(self.bootstrap) || !has(self.storage.claim) || self.bootstrap.takeOver").message("on storage.claim, a restore replaces the index on the volume: set bootstrap.takeOver"),
    validation = Rule::new("!has(self.exposure.route) || self.exposure.route.termination in ['Passthrough', 'passthrough'] || !(has(self.tls.secretName) || has(self.tls.certManager))").message("with Reencrypt, clients see the certificate of the router instead of yours: use Passthrough, or remove tls"),
    validation = Rule::new("!has(self.nodes) || !has(self.nodes.mirrors) || size(self.nodes.mirrors) == 0 || self.nodes.trust").message("nodes.mirrors needs nodes.trust: set it to true, or remove nodes.mirrors").field_path(".nodes.mirrors"),
    validation = Rule::new("has(oldSelf.bootstrap) || !has(self.bootstrap)").message("bootstrap is only read when the Registry is created: it cannot be added later"),
    validation = Rule::new("self.hostname == oldSelf.hostname || !has(self.nodes) || !has(oldSelf.nodes) || !self.nodes.trust || !oldSelf.nodes.trust").message("the Kubernetes nodes are configured for this hostname: set nodes.trust to false before changing it").field_path(".hostname"),
    validation = Rule::new("!has(self.nodes) || !has(oldSelf.nodes) || !self.nodes.trust || !oldSelf.nodes.trust || self.nodes.certsDirectory == oldSelf.nodes.certsDirectory").message("the Kubernetes nodes have files in this directory: set nodes.trust to false before changing certsDirectory").field_path(".nodes.certsDirectory")
)]
#[serde(rename_all = "camelCase")]
pub struct RegistrySpec {
    /// DNS name of the registry, without a port. Clients inside and outside of the cluster and the Kubernetes nodes use it: it is part of
    /// image names.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(
        validation = Rule::new("!self.contains('/')").message("hostname must be a DNS name only, without https:// and without a path"),
        validation = Rule::new("!self.matches(':[0-9]+$')").message("hostname must not have a port: set exposure.service.port, or the port of your load balancer or ingress controller"),
        validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*(:[0-9]+|/.*|://.*)?$')").message("hostname must be a DNS name in lower case, such as registry.example.com")
    )]
    pub hostname: String,
    /// Container image of all Pods. Defaults to the image that the operator was installed with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub image: Option<String>,
    /// Number of Pods that serve clients. They are stateless. `kubectl scale` changes this field. On `storage.claim`, there is always one.
    #[serde(default = "two")]
    #[schemars(range(min = 1, max = 500))]
    pub replicas: i32,
    /// Creates a HorizontalPodAutoscaler that changes `replicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Autoscaling>,
    /// The replicated index, which stores tags and manifests.
    #[serde(default)]
    pub index: Index,
    /// Where image layers are stored: in object storage, on a shared volume, or on a single volume. Exactly one field must be set.
    #[x_kube(validation = Rule::new("has(self.s3) == has(oldSelf.s3) && has(self.azure) == has(oldSelf.azure) && has(self.gcs) == has(oldSelf.gcs) && has(self.shared) == has(oldSelf.shared)").message("the storage type cannot be changed: to move to another storage, follow docs/how-to/change-the-storage.md"))]
    pub storage: Storage,
    /// The disk on which each Pod that serves clients caches layers from the storage. Defaults to an `emptyDir` of 10Gi. On
    /// `storage.shared`, there is no cache unless this field is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<Cache>,
    /// The TLS certificate that clients see. By default, the operator runs its own CA for the registry and renews all certificates.
    #[serde(default)]
    pub tls: Tls,
    /// How clients reach the registry: the Service, and optionally an Ingress, a Gateway route or a Route of OpenShift.
    #[serde(default)]
    pub exposure: Exposure,
    /// Who may use the registry: anonymous access, ServiceAccount tokens and LDAP. Accounts and policies are managed with RegistryUser,
    /// RegistryRobot and RegistryPolicy.
    #[serde(default)]
    pub access: Access,
    /// Mirrors of other registries, such as Docker Hub. Their images are downloaded once and then served from this registry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub mirrors: Vec<Mirror>,
    /// Secrets with the accounts at the sources of replications, in the form of `mirrors[].credentialsSecret`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 100),
        inner(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))
    )]
    pub credentials_secrets: Vec<String>,
    /// Configures the container runtimes of the Kubernetes nodes to pull from this registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Nodes>,
    /// Runs Pods that scan the images for vulnerabilities with Trivy. The condition `Scanning` reports on them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scanning: Option<Box<Scanning>>,
    /// Scheduling, resources and metadata of the Pods that serve clients.
    #[serde(default)]
    pub pods: Pods,
    /// Server settings that have no field of their own, as `section.key: "value"`. See the configuration reference. Settings that the
    /// operator manages are rejected.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    #[x_kube(merge_strategy = MapMerge::Granular)]
    pub settings: std::collections::BTreeMap<String, String>,
    /// Restricts the incoming traffic of the Pods to what they need.
    #[serde(default)]
    pub network_policy: NetworkPolicy,
    /// Restores the registry from a backup or an archive in its storage instead of starting empty. Only read when the Registry is created.
    /// On `storage.claim`, it replaces the index on the volume of an earlier Registry of this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,
    /// Stops all changes by the operator. It continues to update the status.
    #[serde(default)]
    pub paused: bool,
    /// Protects the Registry from deletion: the API server rejects requests to delete it.
    #[serde(default)]
    pub deletion_protection: bool,
}

fn two() -> i32 {
    2
}

/// Scales the Pods that serve clients by their CPU utilization.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[x_kube(validation = Rule::new("self.minReplicas <= self.maxReplicas").message("minReplicas must not be larger than maxReplicas"))]
#[serde(rename_all = "camelCase")]
pub struct Autoscaling {
    /// Minimum number of Pods.
    #[serde(default = "two")]
    #[schemars(range(min = 1, max = 500))]
    pub min_replicas: i32,
    /// Maximum number of Pods.
    #[schemars(range(min = 1, max = 500))]
    pub max_replicas: i32,
    /// Target CPU utilization, in percent of the requested CPU (`pods.resources.requests.cpu`).
    #[serde(default = "eighty")]
    #[schemars(range(min = 1, max = 400))]
    pub target_cpu_percent: i32,
}

fn eighty() -> i32 {
    80
}

/// Who may use the registry.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Access {
    /// Permissions of clients without an account. Each value includes the ones before it: `Nothing`, `Pull`, `Push`, `Delete`. The operator
    /// fills in `Nothing` for a new Registry. If you remove the field later, clients that could pull still can, but they can do no more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anonymous: Option<Anonymous>,
    /// Accepts tokens of the ServiceAccounts of this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<Kubernetes>,
    /// Authenticates users against an LDAP directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ldap: Option<Box<Ldap>>,
    /// A Secret with your own keys to encrypt the secrets in the index and its archive, instead of the key that the operator generates in
    /// the Secret `NAME-encryption-key`: 32 random bytes in base64, as from `openssl rand -base64 32`. To replace the key, put a new one in
    /// front of it, separated by a comma. Keep a copy outside of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_keys: Option<SecretKey>,
    /// A Secret with the OAuth client ID and client secret that the web pages use at each OpenID provider. For the issuer `google`, its key
    /// `google.id` has the client ID, and `google.secret` the client secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_clients_secret_name: Option<String>,
}

/// Permissions of clients without an account.
#[derive(JsonSchema, Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anonymous {
    #[default]
    #[serde(alias = "nothing")]
    Nothing,
    #[serde(alias = "pull")]
    Pull,
    #[serde(alias = "push")]
    Push,
    #[serde(alias = "delete")]
    Delete,
}

impl Anonymous {
    /// The value of the server setting `access.anonymous`.
    pub fn config_value(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::Pull => "pull",
            Self::Push => "push",
            Self::Delete => "delete",
        }
    }
}

/// Restricts the incoming traffic of the Pods to what they need.
#[derive(JsonSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicy {
    /// Creates a NetworkPolicy for each group of Pods.
    #[serde(default = "yes")]
    pub enabled: bool,
    /// Namespaces whose Pods may read the port for health and metrics, which has no login. The operator and the namespace of the Registry
    /// always may. Defaults to `monitoring` and `openshift-user-workload-monitoring`. A Registry whose port is open to all namespaces stays
    /// so until you set this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 100),
        inner(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))
    )]
    pub metrics_namespaces: Option<Vec<String>>,
}

impl Default for NetworkPolicy {
    fn default() -> Self {
        Self { enabled: yes(), metrics_namespaces: None }
    }
}

pub(super) fn yes() -> bool {
    true
}

/// Where a new registry is restored from.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[x_kube(
    validation = Rule::new("self == oldSelf").message("bootstrap is only read when the Registry is created: it cannot be changed later"),
    validation = Rule::new("[has(self.backup), has(self.archive)].filter(given, given).size() == 1").message("set either bootstrap.backup or bootstrap.archive")
)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    /// Name of a backup in the storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub backup: Option<String>,
    /// Restores from the continuous archive in the storage. It lacks at most the last seconds before the old registry was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<FromArchive>,
    /// Takes ownership of the storage. Set this only if the old registry is permanently gone. Without it, the new registry is a copy, which
    /// deletes nothing that the old one owns.
    #[serde(default)]
    pub take_over: bool,
}

/// A position in the archive.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct FromArchive {
    /// Restores the state after this log entry. Defaults to the newest entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub position: Option<i64>,
}

impl RegistrySpec {
    /// The DNS names that the certificate and the Ingress or route have: `hostname`, and then those of groups.
    pub fn exposed_hosts(&self) -> Vec<String> {
        let mut names = vec![self.hostname.clone()];
        for host in self.mirrors.iter().filter(|mirror| !mirror.routes.is_empty()).flat_map(|group| &group.hosts) {
            let name = host.trim().split([':', '[']).next().unwrap_or_default().to_ascii_lowercase();
            if name.contains(char::is_alphabetic) && !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Whether the registry runs as a single Pod with a volume.
    pub fn is_single(&self) -> bool {
        self.storage.claim.is_some()
    }

    /// The volume of the single Pod, or of each index node.
    pub fn volume(&self) -> &Volume {
        self.storage.claim.as_ref().unwrap_or(&self.index.volume)
    }

    /// Whether the operator issues the certificate that clients see.
    pub fn issues_certificate(&self) -> bool {
        self.tls.secret_name.is_none() && self.tls.cert_manager.is_none()
    }

    /// Whether the Kubernetes nodes are configured to pull from the registry.
    pub fn configures_nodes(&self) -> bool {
        self.nodes.as_ref().is_some_and(|nodes| nodes.trust)
    }
}

impl Registry {
    /// Whether no operator has reported on it yet.
    pub fn is_new(&self) -> bool {
        self.status.as_ref().is_none_or(|status| status.conditions.is_empty())
    }

    /// What tells the restore of this Registry from that of an earlier one on the same volume. It is chosen when the Registry is new, since
    /// another one would repeat the restore.
    pub fn restore_id(&self) -> Option<String> {
        if self.spec.bootstrap.is_none() || !self.spec.is_single() {
            return None;
        }
        if self.is_new() { self.metadata.uid.clone() } else { self.status.as_ref()?.restore_id.clone() }
    }

    /// The namespace and the name, as `namespace/name`.
    pub fn title(&self) -> String {
        format!("{}/{}", self.namespace().unwrap_or_default(), self.name_any())
    }

    /// The condition of this type, if the status has one.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == kind)
    }

    /// Whether the condition of this type is `True` in the status.
    pub fn is_condition_true(&self, kind: &str) -> bool {
        self.condition(kind).is_some_and(|condition| condition.status == "True")
    }
}
