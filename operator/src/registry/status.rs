//! Builds the status of a Registry. Pure. Conditions whose state is not known are `Unknown`; they never keep an old
//! value.

mod advice;
pub mod conditions;
mod exposure;
mod health;
pub mod problems;
mod restore;
pub mod scanning;
pub mod spread;
mod storage;
mod workloads;

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::crd::Registry;
use crate::crd::exposure::{ServiceType, Termination};
use crate::crd::status::{Endpoint, IndexStatus, MemberStatus, NodesStatus, RegistryStatus};
use crate::kubernetes::names::{Component, Names};
use crate::kubernetes::pod_state::{image_of, is_ready, tag_of};
use crate::kubernetes::redact::Redact;
use crate::nodes::objects;
use crate::registry::certificates::in_use::CertificateState;
use crate::registry::observe::Observed;
use crate::registry::plan::hold::Hold;
use crate::registry::plan::{IndexState, NodeReply, Plan};
use crate::registry::scanning::ScannersApplied;
use crate::registry::validate::ValidationError;
use crate::runtime::condition::{ConditionDraft, condition_text};
use crate::runtime::problem::Problem;
use crate::runtime::progress;
use crate::runtime::reconcile_error::ReconcileError;

/// The results of a reconciliation, as input for the status.
#[derive(Clone, Debug)]
pub struct Findings<'a> {
    /// The problems of the spec.
    pub validation_errors: &'a [ValidationError],
    /// `None` means that the registry is a single pod, without index nodes.
    pub view: Option<&'a IndexState>,
    pub plan: Plan,
    /// Why objects could not be applied.
    pub failed: Option<String>,
    /// The step that failed, and why.
    pub step_failed: Option<(String, String)>,
    /// What a rotation of certificates waits for, or why it failed.
    pub certificates: Result<Option<String>, String>,
    /// Why the CA certificates of the user are not published: clients keep the previous ones.
    pub unusable_trust: Option<String>,
    /// Until when the copies of the operator's current CA work, in seconds since the Unix epoch.
    pub copies_valid_until: Option<i64>,
    /// The certificates in use.
    pub certificates_in_use: Vec<CertificateState>,
    /// Whether clients need the CA certificates in the ConfigMap.
    pub has_trust: bool,
    /// Whether the operator may configure the Kubernetes nodes for this registry, or why not.
    pub may_configure_nodes: Result<(), String>,
    /// Whether the Kubernetes nodes are directed to mirrors from which they may not pull.
    pub are_mirrors_closed: bool,
    /// What to install for fields of the spec that need other custom resources.
    pub missing_kinds: Vec<String>,
    /// The problems, the most severe first.
    pub problems: Vec<Problem>,
    /// Problems that may still resolve themselves.
    pub recent_problems: Vec<Problem>,
    /// Whether objects were changed after they were observed.
    pub is_changed: bool,
    /// What the update to the image of this release waits for.
    pub waits_for_turn: Option<String>,
    /// Why the Registry is too old for this release.
    pub hold: Option<Hold>,
    /// Whether its objects were left as they are, because of its age.
    pub is_frozen: bool,
    /// `None` means that there are no scanners, or that they were not reconciled.
    pub scanners: Option<Result<ScannersApplied, ReconcileError>>,
}

impl Findings<'_> {
    /// Whether the objects of the registry were built from its current spec.
    fn is_applied(&self, registry: &Registry) -> bool {
        let is_blocked = registry.spec.paused || self.is_frozen || !self.validation_errors.is_empty();
        !is_blocked && self.certificates.is_ok() && self.failed.is_none()
    }
}

/// Builds the status of a Registry. The facts about its bootstrap stay as they were read: see
/// [`RegistryStatus::without_bootstrap_facts`].
pub fn status(registry: &Registry, observed: &Observed, found: &Findings<'_>, now: &Time) -> RegistryStatus {
    let names = Names::of(registry);
    let before = registry.status.clone().unwrap_or_default();

    let single = found.view.is_none();
    let component = if single { Component::All } else { Component::Registry };
    let pods: Vec<_> =
        observed.pods_of(&names, component).filter(|pod| pod.metadata.deletion_timestamp.is_none()).collect();
    let ready = pods.iter().filter(|pod| is_ready(pod)).count() as i32;
    let wanted = if single { 1 } else { registry.spec.replicas };
    let index = found.view.map(|view| index(registry, view));

    let mut conditions =
        conditions::all(registry, observed, found, &conditions::ConditionContext { ready, wanted, now });
    let unfinished = health::unfinished(&conditions, found);
    conditions.push(health::condition(unfinished.as_ref()));

    let generation = registry.metadata.generation;
    RegistryStatus {
        observed_generation: generation,
        conditions: conditions
            .into_iter()
            .map(|condition| condition.since(&before.conditions, generation, now))
            .chain(progress::conditions(unfinished.as_ref(), &before.conditions, generation, now))
            .collect(),
        replicas: Some(pods.len() as i32),
        selector: Some(names.selector_text(component)),
        pods: Some(format!("{ready}/{wanted}")),
        version: found.view.map_or_else(|| in_use(pods.iter().copied().filter_map(image_tag)), version),
        index,
        storage: Some(registry.spec.storage.location()),
        storage_unused: storage::is_unused(registry, observed, found).then_some(true),
        hostnames: exposure::held_hosts(registry, observed, found),
        restore_id: registry.restore_id(),
        endpoints: endpoints(registry, observed, &names, found.has_trust),
        nodes: registry.spec.configures_nodes().then(|| nodes(observed, before.nodes.as_ref(), now)),
    }
}

fn index(registry: &Registry, view: &IndexState) -> IndexStatus {
    let ready = (0..view.wanted).filter(|ordinal| view.is_healthy_voter(*ordinal)).count();
    let leader = view.leader();
    let before = registry.status.as_ref().and_then(|status| status.index.clone()).unwrap_or_default();

    let members = view.pods.iter().map(|pod| {
        let name = pod_name(view, pod.ordinal);
        match &pod.reply {
            NodeReply::Missing(why) => {
                let message = pod.unplaced.as_ref().map_or(why, |unplaced| &unplaced.reason);
                MemberStatus {
                    name,
                    role: "Unknown".into(),
                    message: Some(condition_text(message)),
                    ..MemberStatus::default()
                }
            }
            NodeReply::Status(status) => {
                let role = match view.member_in(pod) {
                    Some(member) if member.voter => "Voter",
                    Some(_) => "Learner",
                    None if status.members.is_empty() => "Empty",
                    None => "Stranger",
                };
                let id = (role != "Empty").then(|| status.id.to_string());
                MemberStatus { name, role: role.into(), id, version: Some(status.version.clone()), message: None }
            }
        }
    });

    IndexStatus {
        cluster: view.cluster.clone(),
        bootstrapped: before.bootstrapped,
        ready: Some(format!("{ready}/{}", view.wanted)),
        leader: leader.and_then(|leader| Some(pod_name(view, view.ordinal_of(&leader.name)?))),
        feature_level: leader.map(|leader| i64::from(leader.level_in_force)),
        members: members.collect(),
    }
}

fn pod_name(view: &IndexState, ordinal: u32) -> String {
    let address = view.addresses.get(ordinal as usize).map_or("", String::as_str);
    address.split('.').next().unwrap_or_default().to_owned()
}

fn version(view: &IndexState) -> Option<String> {
    in_use(view.pods.iter().filter_map(|pod| Some(pod.node_status()?.version.clone())))
}

fn in_use(versions: impl Iterator<Item = String>) -> Option<String> {
    let versions: Vec<_> = versions.collect::<BTreeSet<_>>().into_iter().collect();
    (!versions.is_empty()).then(|| versions.join(", "))
}

/// The tag of a pod's image, which stands for the version of a pod on `storage.claim`.
fn image_tag(pod: &Pod) -> Option<String> {
    tag_of(image_of(pod)?).map(str::to_owned)
}

/// The reports of the Kubernetes nodes. Each failing node has the time since when it fails.
fn nodes(observed: &Observed, before: Option<&NodesStatus>, now: &Time) -> NodesStatus {
    let mut status = objects::status(&observed.reports);
    for node in &mut status.failing {
        let before = before.and_then(|before| before.failing.iter().find(|before| before.name == node.name));
        node.since = before.and_then(|before| before.since.clone()).or_else(|| Some(now.clone()));
    }
    status
}

fn endpoints(registry: &Registry, observed: &Observed, names: &Names, has_trust: bool) -> Vec<Endpoint> {
    let exposure = &registry.spec.exposure;
    let port = exposure.service.port;
    let port = if port == 443 { String::new() } else { format!(":{port}") };

    // Behind an Ingress, a Gateway or another proxy, clients use its port. The operator assumes 443.
    let is_direct = !exposure.has_proxy();
    let clients_port = match exposure.service.kind {
        ServiceType::LoadBalancer if is_direct => port.clone(),
        ServiceType::NodePort if is_direct => {
            node_port(observed, names).map_or(String::new(), |port| format!(":{port}"))
        }
        _ => String::new(),
    };

    let ca_config_map = has_trust.then(|| names.ca_config_map());
    let shows_router = exposure.route.as_ref().is_some_and(|route| route.termination == Termination::Reencrypt);
    vec![
        Endpoint {
            purpose: "Clients".into(),
            url: format!("https://{}{clients_port}", registry.spec.hostname),
            ca_config_map: ca_config_map.clone().filter(|_| !shows_router),
        },
        Endpoint { purpose: "Pods".into(), url: format!("https://{}{port}", names.service_host()), ca_config_map },
    ]
}

/// The node port of the Service for clients, once the API server has chosen it.
fn node_port(observed: &Observed, names: &Names) -> Option<u64> {
    observed.json("Service", &names.registry())?.pointer("/spec/ports/0/nodePort")?.as_u64()
}

impl RegistryStatus {
    /// Removes the fields that the bootstrap steps write: the ID of the cluster, and whether it is bootstrapped.
    ///
    /// These fields have another field manager. The status writer omits them, since a step may have changed them after
    /// the object was read. The API server keeps a field as long as another manager owns it.
    #[must_use]
    pub fn without_bootstrap_facts(mut self) -> Self {
        if let Some(index) = &mut self.index {
            index.cluster = None;
            index.bootstrapped = None;
        }
        self
    }

    /// Removes keys, passwords and tokens, which messages of other programs may contain.
    #[must_use]
    pub fn redacted(mut self, redact: &Redact) -> Self {
        let conditions = self.conditions.iter_mut().map(|condition| &mut condition.message);
        let members = self.index.iter_mut().flat_map(|index| &mut index.members).filter_map(|one| one.message.as_mut());
        let nodes = self.nodes.iter_mut().flat_map(|nodes| &mut nodes.failing).map(|node| &mut node.message);
        for message in conditions.chain(members).chain(nodes) {
            *message = redact.text(message);
        }
        self
    }
}

#[cfg(test)]
mod tests;
