//! The objects of a registry as they should be, and the plan for its index. Pure.

use std::borrow::Cow;
use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use roadstead_protocol::feature_level::OLDEST_SERVED_LEVEL;
use roadstead_protocol::rpc::dial::Dialer;

use super::IndexNodes;
use super::constraints::Constraints;
use super::validated::Validated;
use crate::crd::Registry;
use crate::crd::registry::Anonymous;
use crate::kubernetes::object::Object;
use crate::registry::admin_client::AdminClient;
use crate::registry::build::{ObservedState, PlanDecisions, build, index_stateful_set, template_hash};
use crate::registry::plan::hold::Hold;
use crate::registry::plan::{self, IndexState, Plan, inputs};
use crate::registry::secret_refs::{self, CredentialChecksums};

pub(super) struct Desired {
    pub validated: Validated,
    pub constraints: Constraints,
    /// Connects to the index nodes, once there is a certificate for it.
    pub dialer: Option<Arc<dyn Dialer>>,
    /// What clients without an account may do.
    pub anonymous: Anonymous,
    pub objects: Vec<Object>,
    pub view: IndexState,
    pub plan: Plan,
}

impl Desired {
    /// The objects and the input of the plan depend on each other: the plan compares pods with the pod template, and
    /// the number of index pods depends on the members.
    pub fn new(
        registry: &Registry,
        validated: Validated,
        index: IndexNodes,
        constraints: Constraints,
        now: Timestamp,
    ) -> Self {
        let registry = &*with_image(registry, constraints.hold.as_ref().and_then(Hold::image));
        let observed = &validated.observed;
        let certificates = &validated.certificates;
        let settings = &constraints.settings;
        let encryption_key = validated.encryption_key.as_ref();

        let mut decisions = PlanDecisions {
            index_pods: registry.spec.index.replicas.max(1) as u32,
            clients_trust: certificates.clients_trust.clone(),
            is_bootstrapped: false,
            restores: registry.spec.is_single(),
            set_volume: inputs::stateful_set(registry, observed).as_ref().and_then(inputs::volume_template),
            keys: CredentialChecksums {
                generated_key: encryption_key.map(|key| key.checksum.clone()),
                ..secret_refs::checksums(registry, &observed.secrets)
            },
            taken_hosts: observed.taken_hosts.clone(),
            observed: ObservedState::of(registry, observed),
        };

        let view = if registry.spec.is_single() {
            inputs::single(registry, observed, &index.statuses)
        } else {
            let set = index_stateful_set(registry, settings, &decisions);
            let template = template_hash(&set.value).unwrap_or_default();
            let view = inputs::view(registry, observed, &index.statuses, template, now);
            decisions.index_pods = plan::index_replicas(&view);
            // From then on there are pods that serve clients, also while the index does not answer.
            decisions.is_bootstrapped = view.is_bootstrapped;
            decisions.restores = !view.is_bootstrapped && !view.skips_backup;
            view
        };

        let mut objects = certificates.objects.clone();
        objects.extend(encryption_key.and_then(|key| key.new_secret.clone()));
        objects.extend(build(registry, settings, &decisions));

        let plan = if constraints.is_frozen {
            Plan::default()
        } else if registry.spec.is_single() {
            plan::plan_single(&view)
        } else {
            plan::plan(&view)
        };

        let anonymous = decisions.observed.anonymous(registry);
        Self { validated, constraints, dialer: index.dialer, anonymous, objects, view, plan }
    }

    /// A client of the leader, if there is one at a level that the operator works with.
    pub fn admin_client(&self, registry: &Registry) -> Option<AdminClient> {
        let leader = self.view.leader().filter(|leader| leader.level_in_force >= OLDEST_SERVED_LEVEL)?;
        Some(AdminClient::to_leader(leader, self.dialer.clone()?, &registry.spec.hostname))
    }
}

/// The Registry with the image that it is held at, if there is one.
fn with_image<'r>(registry: &'r Registry, image: Option<&str>) -> Cow<'r, Registry> {
    let mut registry = Cow::Borrowed(registry);
    if let Some(image) = image {
        registry.to_mut().spec.image = Some(image.to_owned());
    }
    registry
}
