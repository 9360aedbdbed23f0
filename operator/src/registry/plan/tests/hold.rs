//! A Registry whose image or feature level is too old is left running, and has a way forward.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, from_value, json};

use super::*;
use crate::crd::Registry;
use crate::kubernetes::names::{CONTAINER, Component, Names, TEMPLATE_ANNOTATION};
use crate::kubernetes::object::Kind;
use crate::registry::observe::Observed;
use crate::registry::plan::hold::{Hold, IMAGE_TOO_OLD, LEVEL_TOO_LOW, PREVIOUS_RELEASE, hold};

const OWN_IMAGE: &str = "roadstead:own";
/// Images whose tags tell no version.
const OLD_IMAGE: &str = "roadstead:old";
const PREVIOUS_IMAGE: &str = "roadstead:previous";

/// The image that is this many minor versions after the previous release.
fn tagged(offset: i32) -> String {
    let (major, minor) = PREVIOUS_RELEASE;
    format!("example.com:5000/roadstead:{major}.{}.1", minor.saturating_add_signed(offset))
}

/// A Registry with its StatefulSet and its index pods.
#[derive(Clone)]
struct Seen {
    registry: Value,
    /// The container in the StatefulSet.
    applied: Option<Value>,
    /// The image of each pod, and the status of its node if that answers.
    pods: Vec<(String, Option<NodeStatus>)>,
    are_pods_ready: bool,
}

fn member(supported: u32, in_force: u32) -> NodeStatus {
    let members = vec![Member { id: id(0), name: address(0), voter: true }];
    NodeStatus { epoch: Some(1), members, level: supported, level_in_force: in_force, ..empty_node(id(0), 0) }
}

fn new_registry() -> Seen {
    let spec = json!({ "hostname": "r.example.com", "storage": { "s3": { "bucket": "b" } } });
    let registry = json!({ "metadata": { "name": "r", "namespace": "ns", "generation": 1 }, "spec": spec });
    Seen { registry, applied: None, pods: Vec::new(), are_pods_ready: true }
}

/// Three members that run an image.
fn running(image: &str, supported: u32, in_force: u32) -> Seen {
    let pods = vec![(image.to_owned(), Some(member(supported, in_force))); 3];
    Seen { pods, ..new_registry() }.applied(image)
}

fn old_cluster() -> Seen {
    running(OLD_IMAGE, BELOW_SERVED, BELOW_SERVED)
}

fn low_cluster() -> Seen {
    running(PREVIOUS_IMAGE, OLDEST_SERVED_LEVEL, BELOW_SERVED)
}

impl Seen {
    fn applied(self, image: &str) -> Self {
        let container = json!({ "image": image, "ports": [{ "name": "peers" }] });
        Self { applied: Some(container), ..self }
    }

    fn pinned(mut self, image: &str) -> Self {
        self.registry["spec"]["image"] = json!(image);
        self
    }

    fn manual(mut self) -> Self {
        self.registry["spec"]["index"] = json!({ "featureLevel": "Manual" });
        self
    }

    fn on_claim(mut self) -> Self {
        self.registry["spec"]["storage"] = json!({ "claim": {} });
        self.pods.truncate(1);
        self
    }

    fn without_peer_port(mut self) -> Self {
        self.applied.as_mut().unwrap()["ports"] = json!([{ "name": "clients" }]);
        self.silent()
    }

    fn first_pod(mut self, image: &str, status: Option<NodeStatus>) -> Self {
        self.pods[0] = (image.to_owned(), status);
        self
    }

    fn silent(mut self) -> Self {
        for (_, status) in &mut self.pods {
            *status = None;
        }
        self
    }

    fn with_status(mut self, status: Value) -> Self {
        self.registry["status"] = status;
        self
    }

    /// No node answers. The status is that of a Registry that was held back, and has not been ready for some minutes.
    fn down_after(self, reason: &str, minutes: i64) -> Self {
        let since = Timestamp::UNIX_EPOCH - SignedDuration::from_mins(minutes);
        let condition = |kind: &str, status: &str| json!({ "type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": since });
        let conditions = [condition("Ready", "False"), condition("Degraded", "True")];

        let seen = self.silent().with_status(json!({ "observedGeneration": 1, "conditions": conditions }));
        Self { are_pods_ready: false, ..seen }
    }

    fn edited(mut self) -> Self {
        self.registry["metadata"]["generation"] = json!(2);
        self
    }

    fn hold(&self) -> Option<Hold> {
        let registry: Registry = from_value(self.registry.clone()).unwrap();
        let names = Names::of(&registry);
        let mut observed = Observed::default();

        if let Some(container) = &self.applied {
            let annotations = json!({ TEMPLATE_ANNOTATION: container["image"] });
            let template = json!({ "metadata": { "annotations": annotations }, "spec": { "containers": [container] } });
            let set = from_value(json!({ "metadata": {}, "spec": { "template": template } })).unwrap();
            observed.objects.insert((Kind::named("StatefulSet").unwrap(), names.stateful_set(&registry)), set);
        }

        let mut statuses = std::collections::BTreeMap::new();
        for (ordinal, (image, status)) in (0..).zip(&self.pods) {
            let pod = json!({
                "metadata": {
                    "name": names.pod(&registry, ordinal),
                    "labels": names.selector(Component::for_index(&registry)),
                    "annotations": { TEMPLATE_ANNOTATION: image.trim_start_matches("proxy/") },
                },
                "spec": { "containers": [{ "name": CONTAINER, "image": image }] },
                "status": { "conditions": [{ "type": "Ready", "status": if self.are_pods_ready { "True" } else { "False" } }] },
            });
            observed.pods.push(from_value(pod).unwrap());
            statuses.insert(ordinal, status.clone().ok_or_else(|| "no answer".to_owned()));
        }

        hold(&versions::read(&registry, &observed, &statuses, OWN_IMAGE, Timestamp::UNIX_EPOCH))
    }
}

fn check_holds(rows: Vec<(&str, Seen, Option<Hold>)>) {
    for (what, seen, expected) in rows {
        assert_eq!(seen.hold(), expected, "{what}");
    }
}

fn old_image(image: &str) -> Hold {
    Hold::OldImage { image: image.into() }
}

fn low_level(image: &str, is_manual: bool) -> Hold {
    Hold::LowLevel { level: BELOW_SERVED, image: image.into(), is_manual }
}

#[test]
fn a_registry_at_a_served_level_is_not_held_back() {
    let previous = || running(PREVIOUS_IMAGE, OLDEST_SERVED_LEVEL, OLDEST_SERVED_LEVEL);
    let joining = NodeStatus { level_in_force: BELOW_SERVED, ..empty_node(new_id(0), 0) };
    let misnamed = running(&tagged(-1), INITIAL_LEVEL, INITIAL_LEVEL).pinned(&tagged(-1));
    check_holds(vec![
        ("it is new", new_registry(), None),
        ("it is new, with an unknown image", new_registry().pinned("roadstead@sha256:00"), None),
        ("it is upgraded", previous().manual(), None),
        ("it stays at the previous release", previous().pinned(PREVIOUS_IMAGE), None),
        ("it goes back", running(OWN_IMAGE, INITIAL_LEVEL, OLDEST_SERVED_LEVEL).pinned(&tagged(0)), None),
        ("only an empty node answers", previous().silent().first_pod(PREVIOUS_IMAGE, Some(joining)), None),
        ("its nodes are newer than their tag", misnamed, None),
    ]);
}

#[test]
fn the_previous_release_keeps_its_image_until_its_level_is_raised() {
    let kept = || Some(low_level(PREVIOUS_IMAGE, false));
    let rewritten = vec![(format!("proxy/{PREVIOUS_IMAGE}"), Some(member(OLDEST_SERVED_LEVEL, BELOW_SERVED)))];
    check_holds(vec![
        ("the operator raises it", low_cluster(), kept()),
        ("an administrator raises it", low_cluster().manual(), Some(low_level(PREVIOUS_IMAGE, true))),
        ("it is pinned", low_cluster().pinned(PREVIOUS_IMAGE), kept()),
        ("the spec asks for a newer image", low_cluster().pinned(&tagged(1)), kept()),
        ("the spec asks for an unknown image", low_cluster().pinned("roadstead:latest"), kept()),
        ("the spec asks for a patch", low_cluster().pinned(&tagged(0)), Some(low_level(&tagged(0), false))),
        ("a pod has got this release, and exits", low_cluster().applied(OWN_IMAGE).first_pod(OWN_IMAGE, None), kept()),
        ("a webhook rewrites the images of pods", Seen { pods: rewritten, ..low_cluster() }, kept()),
    ]);
}

#[test]
fn an_older_release_is_left_as_it_is() {
    let old_members = || Some(Hold::OldMembers { image: OLD_IMAGE.into() });
    let previous = Some(member(OLDEST_SERVED_LEVEL, BELOW_SERVED));
    check_holds(vec![
        ("its tag tells", new_registry().pinned(&tagged(-1)), Some(old_image(&tagged(-1)))),
        ("its nodes tell", old_cluster().pinned(OLD_IMAGE), Some(old_image(OLD_IMAGE))),
        ("the spec goes back to it", low_cluster().pinned(&tagged(-1)), Some(old_image(&tagged(-1)))),
        ("it follows the operator", old_cluster(), old_members()),
        ("the spec skips a release", old_cluster().pinned(&tagged(1)), old_members()),
        ("its rollout was not finished", old_cluster().first_pod(PREVIOUS_IMAGE, previous), old_members()),
    ]);
}

#[test]
fn an_older_release_rolls_to_the_previous_one() {
    let previous = Some(member(OLDEST_SERVED_LEVEL, BELOW_SERVED));
    let begun = old_cluster().pinned(PREVIOUS_IMAGE).applied(PREVIOUS_IMAGE).first_pod(PREVIOUS_IMAGE, previous);
    check_holds(vec![
        ("by its tag", old_cluster().pinned(&tagged(0)), None),
        ("by a tag that tells no version", old_cluster().pinned(PREVIOUS_IMAGE), None),
        ("after the first pod", begun, None),
    ]);
}

#[test]
fn old_data_that_no_old_member_serves_starts_with_this_release() {
    check_holds(vec![
        ("all pods are down", old_cluster().silent(), None),
        ("they were held back, and stay down", old_cluster().down_after(IMAGE_TOO_OLD, 4), None),
        ("their level was low", low_cluster().manual().down_after(LEVEL_TOO_LOW, 4), None),
        ("the spec has changed since", old_cluster().down_after(IMAGE_TOO_OLD, 1).edited(), None),
        ("an old backup was restored", running(OWN_IMAGE, INITIAL_LEVEL, BELOW_SERVED).manual(), None),
    ]);
}

#[test]
fn a_hold_outlasts_a_restart_and_a_failure_of_the_network() {
    let silent = |reason| Some(Hold::Silent { reason });
    let unreachable = Seen { are_pods_ready: true, ..low_cluster().down_after(LEVEL_TOO_LOW, 60) };
    let last_level = json!({ "observedGeneration": 1, "index": { "featureLevel": BELOW_SERVED } });
    let pinned = old_cluster().pinned(OLD_IMAGE).down_after(IMAGE_TOO_OLD, 60);
    check_holds(vec![
        ("the pods restart", old_cluster().down_after(IMAGE_TOO_OLD, 1), silent(IMAGE_TOO_OLD)),
        ("the pods are ready", unreachable, silent(LEVEL_TOO_LOW)),
        (
            "this operator has not reached them yet",
            low_cluster().silent().with_status(last_level),
            silent(LEVEL_TOO_LOW),
        ),
        ("the spec still names the old image", pinned, Some(old_image(OLD_IMAGE))),
    ]);
}

#[test]
fn a_single_process_that_never_answers_is_held_back_only_while_the_spec_names_its_image() {
    let single = || old_cluster().on_claim().without_peer_port();
    let supported = running(&tagged(0), OLDEST_SERVED_LEVEL, BELOW_SERVED).on_claim().without_peer_port();
    check_holds(vec![
        ("it is pinned", single().pinned(OLD_IMAGE), Some(old_image(OLD_IMAGE))),
        ("it follows the operator", single(), None),
        ("it gets another image", single().pinned(PREVIOUS_IMAGE), None),
        ("its tag tells that it is supported", supported.pinned(&tagged(0)), None),
        ("one that answers", low_cluster().on_claim().manual(), Some(low_level(PREVIOUS_IMAGE, true))),
    ]);
}

#[test]
fn the_level_of_a_single_process_of_the_previous_release_is_raised() {
    let view = index(1).each(|status| status.level_in_force = BELOW_SERVED).view();
    assert_eq!(plan_single(&view).step, Some(Step::EnableLevel { level: OLDEST_SERVED_LEVEL }));
}
