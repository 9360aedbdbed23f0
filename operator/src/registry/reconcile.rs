//! One reconciliation of a Registry, in steps that each use the result of the previous one:
//!
//! 1. [`Observed`]: the current state of the cluster.
//! 2. `Validated`: the problems of the spec, and the desired certificates. Pure.
//! 3. `Desired`: the desired objects, and the plan for the index. Pure. It needs two more inputs that depend on the
//!    previous step: the status of the `IndexNodes`, which requires a certificate, and the `Constraints`, which require a
//!    valid spec and that status.
//! 4. `Outcome`: the changes and failures.
//! 5. The status, events, metrics and the time of the next reconciliation.

mod applied;
mod constraints;
mod desired;
mod report;
mod validated;

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use roadstead_protocol::rpc::dial::Dialer;

use super::controller::{Reconciler, Watched};
use super::hostnames::{Claimant, TakenHost};
use super::observe::index_nodes::{self, NodeStatuses};
use super::observe::{self, Observed};
use super::plan::versions;
use crate::crd::Registry;
use crate::kubernetes::names::Names;
use crate::kubernetes::requests::{api, list_summaries, scopes};
use crate::nodes::objects;
use crate::runtime::operator::ControllerError;
use desired::Desired;
use validated::Validated;

/// The connection to the index nodes, and their status.
struct IndexNodes {
    dialer: Option<Arc<dyn Dialer>>,
    statuses: NodeStatuses,
}

impl Reconciler {
    pub(super) async fn reconcile(&self, watched: &Watched) -> Result<Action, ControllerError> {
        if let Some(wait) = self.quick_check(watched).await {
            return Ok(Action::requeue(wait));
        }
        let Some(registry) = self.read(watched).await? else { return Ok(Action::await_change()) };
        let observed = self.observe(&registry).await?;
        let validated = Validated::new(&registry, observed, Timestamp::now());
        let index = read_index(&registry, &validated).await;

        let own_image = &self.settings.image;
        let versions = versions::read(&registry, &validated.observed, &index.statuses, own_image, Timestamp::now());
        let constraints = self.constraints(&registry, &validated, &versions).await?;
        let desired = Desired::new(&registry, validated, index, constraints, Timestamp::now());

        let outcome = self.apply(&registry, &desired).await;
        self.report(&registry, &desired, outcome).await
    }

    /// Reads the Registry, or forgets it if it was deleted.
    async fn read(&self, watched: &Watched) -> Result<Option<Registry>, ControllerError> {
        let names = Names { name: watched.name_any(), namespace: watched.namespace().unwrap_or_default() };
        let Some(registry) = self.operator.read(watched).await? else {
            self.operator.metrics.forget(&names.namespace, &names.name);
            self.rollouts.finish(&watched.uid().unwrap_or_default());
            if let Some(namespace) = &self.settings.nodes {
                objects::remove(&self.operator.client, namespace, &names).await.map_err(ControllerError::Nodes)?;
            }
            return Ok(None);
        };

        if registry.metadata.deletion_timestamp.is_some() {
            // Kubernetes deletes the objects that a Registry owns. Other Registries do not wait for its update.
            self.rollouts.finish(&registry.uid().unwrap_or_default());
            return Ok(None);
        }

        Ok(Some(registry))
    }

    async fn observe(&self, registry: &Registry) -> Result<Observed, ControllerError> {
        let client = &self.operator.client;
        let installed_apis = &self.operator.installed_apis;
        // The Registry must not become healthy without an object whose kind was installed a moment ago.
        if installed_apis.lacks_any_for(registry) && !is_settled(registry) {
            installed_apis.refresh(client).await;
        }

        let observed = observe::registry(client, registry, installed_apis).await?;
        let agents = match &self.settings.nodes {
            Some(namespace) if registry.spec.configures_nodes() => {
                objects::agents(client, namespace, &Names::of(registry)).await.map_err(ControllerError::Nodes)?
            }
            _ => Vec::new(),
        };
        let upstreams = registry.spec.nodes.as_ref().map_or(&[][..], |nodes| &nodes.mirrors);
        let peers = registry.spec.nodes.as_ref().and_then(|nodes| nodes.peers);
        let outdated_agents = objects::count_outdated(&agents, upstreams, peers);
        let taken_hosts = self.taken_hosts(registry).await.map_err(ControllerError::Hostnames)?;
        Ok(Observed { reports: objects::reports(agents), outdated_agents, taken_hosts, ..observed })
    }

    /// The host names of a Registry that others have. The API server is only asked while the Registry lacks one.
    async fn taken_hosts(&self, registry: &Registry) -> kube::Result<Vec<TakenHost>> {
        let own = Claimant::of(registry);
        if own.holds_all() {
            return Ok(Vec::new());
        }

        let claimant = |DeserializeGuard(parsed): DeserializeGuard<Registry>| {
            parsed.ok().filter(|other| other.metadata.deletion_timestamp.is_none()).as_ref().map(Claimant::of)
        };
        let mut all = Vec::new();
        for namespace in scopes(&self.settings.watched) {
            all.extend(list_summaries(&api(&self.operator.client, namespace.as_ref()), claimant).await?);
        }
        Ok(own.taken_by(&all))
    }
}

/// Whether the last reconciliation found the current spec healthy.
fn is_settled(registry: &Registry) -> bool {
    let healthy = registry.condition("Healthy").filter(|healthy| healthy.status == "True");
    healthy.is_some_and(|healthy| healthy.observed_generation == registry.metadata.generation)
}

async fn read_index(registry: &Registry, validated: &Validated) -> IndexNodes {
    let observed = &validated.observed;
    let identity = validated.certificates.identity.clone();
    let dialer = identity.map(|identity| index_nodes::dialer(registry, &observed.pods, identity));
    let statuses = match &dialer {
        Some(dialer) => index_nodes::statuses(registry, observed, dialer).await,
        None => NodeStatuses::new(),
    };
    IndexNodes { dialer, statuses }
}
