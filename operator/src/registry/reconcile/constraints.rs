//! Determines what holds a Registry back: its own age, and other Registries, with which it shares Kubernetes nodes and the rollout of a
//! release.

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};

use super::validated::Validated;
use crate::crd::Registry;
use crate::kubernetes::names::Names;
use crate::kubernetes::pod_state::is_ready;
use crate::nodes::{NodeMirror, objects};
use crate::registry::build::OperatorConfig;
use crate::registry::controller::{Reconciler, Watched};
use crate::registry::hostnames::TakenHost;
use crate::registry::observe::Observed;
use crate::registry::plan::hold::{Hold, Versions, hold};
use crate::registry::rollout_queue::Candidate;
use crate::runtime::clock::now;
use crate::runtime::operator::ControllerError;

pub(super) struct Constraints {
    /// The settings of the operator, with the image that this Registry may have now.
    pub settings: OperatorConfig,
    /// Why this is not the image of the current release yet.
    pub waits_for_turn: Option<String>,
    /// Why the Registry is too old for this release.
    pub hold: Option<Hold>,
    /// Whether its objects stay as they are, since its pods may not understand what this release builds.
    pub is_frozen: bool,
    /// What the operator may configure on the Kubernetes nodes for this registry, or why it may configure nothing.
    pub nodes: Result<AllowedMirrors, String>,
    /// What to install for fields of the spec that need other custom resources.
    pub missing_kinds: Vec<String>,
}

/// The entries of `spec.nodes.mirrors` that are allowed. One that is not does not keep nodes from pulling the registry's own images.
#[derive(Default)]
pub(super) struct AllowedMirrors {
    pub mirrors: Vec<NodeMirror>,
    /// Why the first of the others is not allowed.
    pub refusal: Option<String>,
    /// Whether nodes use a mirror that the chart no longer allows.
    pub is_withdrawn: bool,
}

impl Constraints {
    /// Whether all of `spec.nodes` is allowed, or why not.
    pub fn may_configure_nodes(&self) -> Result<(), String> {
        self.nodes.as_ref()?.refusal.clone().map_or(Ok(()), Err)
    }
}

impl Reconciler {
    pub(super) async fn constraints(
        &self,
        registry: &Registry,
        validated: &Validated,
        versions: &Versions,
    ) -> Result<Constraints, ControllerError> {
        let hold = hold(versions);
        let can_update = validated.is_valid() && hold.is_none();

        let settings_for = || self.settings_for(registry, &validated.observed, versions, can_update);
        let (mut settings, mut waits_for_turn) = settings_for();
        // The update of a Registry that was deleted never ends.
        if waits_for_turn.is_some()
            && let Some((uid, name)) = self.rollouts.updating()
            && !self.exists(&uid, &name).await
        {
            self.rollouts.finish(&uid);
            (settings, waits_for_turn) = settings_for();
        }

        // A pod without the port may be of any age, so it changes only together with its image.
        let keeps_unknown_image = waits_for_turn.is_some() && versions.lacks_peer_port;
        let is_frozen = keeps_unknown_image || hold.as_ref().is_some_and(|hold| hold.image().is_none());

        Ok(Constraints {
            settings,
            waits_for_turn,
            hold,
            is_frozen,
            nodes: self.allowed_on_nodes(registry, &validated.observed.taken_hosts).await?,
            missing_kinds: self.operator.installed_apis.missing(registry),
        })
    }

    /// The settings of the operator with the image that a Registry may have now, and what the image of this release
    /// waits for. Only Registries that can be updated take part in the rollout.
    fn settings_for(
        &self,
        registry: &Registry,
        observed: &Observed,
        versions: &Versions,
        can_update: bool,
    ) -> (OperatorConfig, Option<String>) {
        let mut settings = self.settings.clone();
        if registry.spec.image.is_some() || registry.spec.paused {
            return (settings, None);
        }

        let current_image = versions.applied_image.clone();
        if !can_update {
            settings.image = current_image.unwrap_or(settings.image);
            return (settings, None);
        }

        let candidate = Candidate {
            uid: &registry.uid().unwrap_or_default(),
            name: &registry.title(),
            image: current_image.as_deref(),
            is_ready: registry.is_condition_true("Ready"),
            is_failing: observed.pods.iter().any(|pod| is_failing(pod, &settings.image)),
        };
        let waits_for_turn = self.rollouts.admit(&settings.image, candidate, now()).err();
        if let (Some(_), Some(image)) = (&waits_for_turn, current_image) {
            settings.image = image;
        }

        (settings, waits_for_turn)
    }

    async fn allowed_on_nodes(
        &self,
        registry: &Registry,
        taken_hosts: &[TakenHost],
    ) -> Result<Result<AllowedMirrors, String>, ControllerError> {
        let mut allowed = AllowedMirrors::default();
        if !registry.spec.configures_nodes() {
            return Ok(Ok(allowed));
        }
        let namespace = match self.settings.check_node_configuration(registry) {
            Ok(namespace) => namespace,
            Err(why) => return Ok(Err(why)),
        };
        let sets = objects::daemon_sets(&self.operator.client, namespace).await.map_err(ControllerError::Nodes)?;
        let taken = taken_hosts.iter().find(|taken| taken.host == registry.spec.hostname);
        if let Some(TakenHost { host, holder }) = taken.filter(|_| !objects::has_agents(&sets, &Names::of(registry))) {
            return Ok(Err(format!(
                "the Registry {holder} already uses the host name {host}: set another spec.hostname"
            )));
        }

        let check_owner = |host: &str| match objects::other_registry_with_host(&sets, &Names::of(registry), host) {
            None => Ok(()),
            Some(other) => Err(format!(
                "nodes already pull images of {host} from the Registry {other}: a host name can belong to one Registry only"
            )),
        };
        let configured = objects::upstreams_of(&sets, &Names::of(registry));
        allowed.is_withdrawn =
            configured.iter().any(|upstream| self.settings.check_node_mirror(registry, upstream).is_err());
        for upstream in registry.spec.nodes.iter().flat_map(|nodes| &nodes.mirrors) {
            let mirror = registry.spec.mirrors.iter().find(|mirror| mirror.answers_for(upstream));
            match self.settings.check_node_mirror(registry, upstream).and_then(|()| check_owner(upstream)) {
                Ok(()) => allowed
                    .mirrors
                    .extend(mirror.map(|mirror| NodeMirror { upstream: upstream.clone(), name: mirror.name.clone() })),
                Err(why) => allowed.refusal = allowed.refusal.or(Some(why)),
            }
        }
        Ok(check_owner(&registry.spec.hostname).map(|()| allowed))
    }

    /// Whether a Registry, given as `namespace/name`, still exists. Assumed if the API server does not answer.
    async fn exists(&self, uid: &str, title: &str) -> bool {
        let Some((namespace, name)) = title.split_once('/') else { return false };
        let api = Api::<Registry>::namespaced(self.operator.client.clone(), namespace);
        let is_same = |found: Option<Watched>| {
            found
                .is_some_and(|found| found.uid().as_deref() == Some(uid) && found.metadata.deletion_timestamp.is_none())
        };
        api.get_metadata_opt(name).await.map_or(true, is_same)
    }
}

/// Whether a pod runs this image on a node and is not ready. Pods that are not scheduled do not count.
fn is_failing(pod: &Pod, image: &str) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let has_image = spec.containers.iter().any(|container| container.image.as_deref() == Some(image));
    has_image && spec.node_name.is_some() && pod.metadata.deletion_timestamp.is_none() && !is_ready(pod)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_image_fails_if_a_scheduled_pod_runs_it_and_is_not_ready() {
        let pod = |image: &str, node: Option<&str>, ready: &str| -> Pod {
            serde_json::from_value(json!({
                "metadata": { "name": "p" },
                "spec": { "nodeName": node, "containers": [{ "name": "c", "image": image }] },
                "status": { "conditions": [{ "type": "Ready", "status": ready }] },
            }))
            .unwrap()
        };
        assert!(is_failing(&pod("new", Some("n"), "False"), "new"));
        assert!(!is_failing(&pod("new", Some("n"), "True"), "new"));
        assert!(!is_failing(&pod("old", Some("n"), "False"), "new"));
        assert!(!is_failing(&pod("new", None, "False"), "new"), "it is not scheduled");
    }
}
