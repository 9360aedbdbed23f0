//! Builds the desired state of all objects of a registry from the Registry and the observed state. Each kind of object
//! has a file of its own. Pure: the same input gives the same objects.

mod accounts;
mod autoscaler;
mod backend;
mod ca_config_map;
mod cache;
mod disruption;
mod environment;
mod exposure;
mod hashes;
mod index;
mod ingress;
mod mirrors;
mod monitoring;
mod network_policy;
mod observed_state;
mod placement;
mod pods;
mod registry;
mod restore;
mod revision;
mod route;
pub mod scanner;
mod secret_volumes;
mod services;
mod storage;
mod target_registration;
#[cfg(test)]
mod tests;
mod variable;

use std::collections::BTreeMap;

pub use environment::{is_managed_key, ldap_keys};
pub use hashes::template_hash;
pub use observed_state::ObservedState;
pub use storage::{AZURE_IDENTITY_LABEL, storage_keys};

use serde_json::{Value, json};

use crate::crd::index::Volume;
use crate::crd::{API_VERSION, Registry};
use crate::kubernetes::names::{Component, Names};
use crate::kubernetes::object::{Kind, Object};
use crate::registry::hostnames::TakenHost;
use crate::registry::secret_refs::CredentialChecksums;

/// The configuration of the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatorConfig {
    /// The container image of this release.
    pub image: String,
    /// The namespace of the operator.
    pub namespace: String,
    /// The namespaces whose Registries it reconciles. Empty means all.
    pub watched: Vec<String>,
    /// The namespace for the agents that configure Kubernetes nodes. `None` means that nodes are not configured.
    pub nodes: Option<String>,
    /// Host names that Registries may configure on Kubernetes nodes. `.example.com` allows all subdomains; with a
    /// prefix `namespace/`, only Registries in that namespace may use it.
    pub hostnames: Vec<String>,
    /// Upstreams for which Registries may answer Kubernetes nodes, in the format of `hostnames`.
    pub mirrors: Vec<String>,
    /// Directories on Kubernetes nodes that Registries may configure.
    pub certs_directories: Vec<String>,
    /// Whether the cluster uses IPv6.
    pub is_ipv6: bool,
    /// Whether the cluster assigns the user and group IDs of Pods, and refuses others.
    pub is_openshift: bool,
}

impl OperatorConfig {
    /// Checks whether the Kubernetes nodes may be configured for a registry, and returns the namespace of the agents.
    /// Nodes then pull all images of its host name from it, so the administrator of the chart must allow the host name,
    /// not the author of the Registry.
    pub fn check_node_configuration(&self, registry: &Registry) -> Result<&str, String> {
        let Some(namespace) = &self.nodes else {
            return Err(
                "spec.nodes.trust is set, but the operator cannot configure Kubernetes nodes: install the chart with nodes.enabled"
                    .into(),
            );
        };

        // The files belong to root, so another program that reads the directory could trust them, too.
        let directory = registry.spec.nodes.as_ref().map_or("", |nodes| nodes.certs_directory.as_str());
        if !self.certs_directories.iter().any(|allowed| allowed == directory) {
            return Err(format!(
                "spec.nodes.certsDirectory: {directory} is not allowed: add it to nodes.certsDirectories of the \
                 chart"
            ));
        }

        let host = registry.spec.hostname.as_str();
        if is_allowed(&self.hostnames, registry, host) {
            return Ok(namespace);
        }
        Err(format!(
            "spec.nodes.trust: the host name {host} is not allowed for Registries of this namespace: add it to nodes.hostnames \
             of the chart"
        ))
    }

    /// Checks whether a Registry may answer the Kubernetes nodes for an upstream. It then decides what all Pods with such images run.
    pub fn check_node_mirror(&self, registry: &Registry, upstream: &str) -> Result<(), String> {
        if is_allowed(&self.mirrors, registry, upstream) {
            return Ok(());
        }
        let namespace = registry.metadata.namespace.as_deref().unwrap_or_default();
        Err(format!(
            "spec.nodes.mirrors: {upstream} is not allowed for Registries of this namespace: add {namespace}/{upstream} to \
             nodes.mirrors of the chart"
        ))
    }
}

fn is_allowed(entries: &[String], registry: &Registry, host: &str) -> bool {
    entries.iter().any(|entry| {
        let (only, allowed) = entry.split_once('/').map_or((None, entry.as_str()), |(only, host)| (Some(only), host));
        (only.is_none() || only == registry.metadata.namespace.as_deref())
            && (host == allowed || (allowed.starts_with('.') && host.ends_with(allowed)))
    })
}

/// The decisions of the plan that affect the objects.
#[derive(Clone, Debug, PartialEq)]
pub struct PlanDecisions {
    /// The number of index pods. While members leave, it is larger than the desired number.
    pub index_pods: u32,
    /// The CA certificates for clients, as PEM. `None` means the public CAs.
    pub clients_trust: Option<String>,
    /// The volume settings of the existing StatefulSet, which are immutable.
    pub set_volume: Option<Volume>,
    pub keys: CredentialChecksums,
    pub observed: ObservedState,
    /// Whether the index is bootstrapped. Before that, no pods that serve clients are needed.
    pub is_bootstrapped: bool,
    /// Whether the index is restored from the storage. If there are volumes with a cluster, their data is used instead,
    /// even if the Registry still has a `bootstrap`.
    pub restores: bool,
    /// The host names that other Registries hold.
    pub taken_hosts: Vec<TakenHost>,
}

/// Builds all objects of a registry except its Secrets.
pub fn build(registry: &Registry, config: &OperatorConfig, decisions: &PlanDecisions) -> Vec<Object> {
    let names = Names::of(registry);
    let context =
        BuildContext { registry, names: &names, config, keys: &decisions.keys, observed: &decisions.observed };

    let mut values = Vec::new();
    values.extend(accounts::build(&context));
    values.extend(network_policy::build(&context));
    values.extend(services::build(&context));
    values.extend(disruption::build(&context));
    values.extend(mirrors::config_map(&context));
    values.push(index::build(&context, decisions));
    if !context.is_single() {
        values.push(registry::build(&context, decisions.is_bootstrapped));
        values.extend(autoscaler::build(&context));
    }
    values.extend(exposure::build(&context, decisions));
    values.extend(ca_config_map::build(&context, decisions));
    values.push(monitoring::build(&context));

    values.into_iter().map(Object::new).collect()
}

/// Builds only the StatefulSet of the index. The plan needs its pod template before the other objects can be built.
pub fn index_stateful_set(registry: &Registry, config: &OperatorConfig, decisions: &PlanDecisions) -> Object {
    let context = BuildContext {
        registry,
        names: &Names::of(registry),
        config,
        keys: &decisions.keys,
        observed: &decisions.observed,
    };
    Object::new(index::build(&context, decisions))
}

/// The input of the files that build the objects.
#[derive(Clone, Copy, Debug)]
struct BuildContext<'a> {
    registry: &'a Registry,
    names: &'a Names,
    config: &'a OperatorConfig,
    keys: &'a CredentialChecksums,
    observed: &'a ObservedState,
}

impl BuildContext<'_> {
    /// Whether the registry runs as a single pod with a volume.
    fn is_single(&self) -> bool {
        self.registry.spec.is_single()
    }

    fn components(&self) -> &'static [Component] {
        if self.is_single() { &[Component::All] } else { &[Component::Index, Component::Registry] }
    }

    /// The component whose pods have the volumes.
    fn stateful(&self) -> Component {
        Component::for_index(self.registry)
    }

    /// The labels of the pods or claims of a component. They take precedence over the `own` ones of the user.
    fn labels(&self, component: Component, own: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        own.clone().into_iter().chain(self.names.labels()).chain(self.names.selector(component)).collect()
    }

    fn image(&self) -> &str {
        self.registry.spec.image.as_deref().unwrap_or(&self.config.image)
    }

    fn object(&self, kind: &str, name: &str, body: Value) -> Value {
        object(self.registry, kind, name, body)
    }
}

/// Removes the owner of an object, so that it outlives the Registry, like the volumes whose data depend on it.
pub fn outliving(mut object: Object) -> Object {
    if let Some(metadata) = object.value["metadata"].as_object_mut() {
        metadata.remove("ownerReferences");
    }
    // Argo CD prunes an object without an owner if this label names one of its Applications:
    // <https://argo-cd.readthedocs.io/en/stable/user-guide/resource_tracking/>.
    if let Some(labels) = object.value["metadata"]["labels"].as_object_mut() {
        labels.remove("app.kubernetes.io/instance");
    }
    object
}

/// Builds an object with the common metadata. Its owner reference makes Kubernetes delete it with the Registry.
pub fn object(registry: &Registry, kind: &str, name: &str, body: Value) -> Value {
    let names = Names::of(registry);
    let api_version = Kind::named(kind).map(|kind| kind.api_version());

    let owner = json!({
        "apiVersion": API_VERSION,
        "kind": "Registry",
        "name": registry.metadata.name,
        "uid": registry.metadata.uid,
        "controller": true,
        "blockOwnerDeletion": true,
    });
    let metadata = json!({
        "name": name,
        "namespace": names.namespace,
        "labels": names.labels(),
        "ownerReferences": [owner],
    });

    let mut object = json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata });
    if let (Value::Object(object), Value::Object(body)) = (&mut object, body) {
        object.extend(body);
    }
    object
}
