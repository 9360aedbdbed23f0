//! Tests of the conditions for registries in many states.

#![allow(clippy::unwrap_used, reason = "a test")]

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};

mod causes;
mod health;
mod scanners;
mod storage;

use super::*;
use crate::kubernetes::object::Kind;
use crate::registry::certificates::in_use::{CertificateProblem, Validity};
use crate::registry::observe::StoreState;
use crate::registry::plan::guards::Refusal;
use crate::registry::plan::tests::BELOW_SERVED;
use crate::registry::validate::ValidationError;
use roadstead_protocol::failure::{Failure, FailureReason};

const NOW: i64 = 1_800_000_000;

fn failing(reason: FailureReason, message: &str) -> StoreState {
    StoreState::Failing(Failure::new(reason, message))
}

impl Default for Findings<'_> {
    /// A reconciliation that found nothing wrong and changed nothing.
    fn default() -> Self {
        Self {
            validation_errors: &[],
            view: None,
            plan: Plan::default(),
            failed: None,
            step_failed: None,
            certificates: Ok(None),
            unusable_trust: None,
            copies_valid_until: None,
            certificates_in_use: Vec::new(),
            has_trust: false,
            may_configure_nodes: Ok(()),
            missing_kinds: Vec::new(),
            problems: Vec::new(),
            recent_problems: Vec::new(),
            is_changed: false,
            waits_for_turn: None,
            hold: None,
            is_frozen: false,
            scanners: None,
            are_mirrors_closed: false,
        }
    }
}

fn registry(spec: &Value) -> Registry {
    let mut value = json!({
        "apiVersion": "roadstead.dev/v1alpha1",
        "kind": "Registry",
        "metadata": { "name": "r", "namespace": "ns", "uid": "1", "generation": 2 },
        "spec": { "hostname": "r.example.com", "replicas": 1, "storage": { "claim": {} } },
    });
    value["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    serde_json::from_value(value).unwrap()
}

fn now() -> Time {
    Time(Timestamp::from_second(NOW).unwrap())
}

/// A pod that serves clients: ready, or waiting for this reason.
fn pod(component: Component, waits: Option<&str>) -> Pod {
    let names = Names { name: "r".into(), namespace: "ns".into() };
    let container = waits.map_or(json!({}), |why| json!({ "waiting": { "reason": why } }));
    let ready = if waits.is_none() { "True" } else { "False" };
    serde_json::from_value(json!({
        "metadata": { "name": "r-0", "labels": names.selector(component) },
        "status": {
            "conditions": [{ "type": "Ready", "status": ready }],
            "containerStatuses": [{ "name": "r", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": container }],
        },
    }))
    .unwrap()
}

fn observed(pods: &[Pod], workload: &Value) -> Observed {
    let mut observed = Observed { pods: pods.to_vec(), ..Observed::default() };
    if let Some(kind) = workload["kind"].as_str() {
        let live: kube::api::DynamicObject = serde_json::from_value(workload.clone()).unwrap();
        observed.objects.insert((Kind::named(kind).unwrap(), live.name_any()), live);
    }
    observed
}

/// A workload with a single pod.
fn workload(kind: &str, available: i64, conditions: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": kind,
        "metadata": { "name": "r", "generation": 1 },
        "spec": { "replicas": 1 },
        "status": {
            "observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "availableReplicas": available,
            "currentRevision": "a", "updateRevision": "a", "conditions": conditions,
        },
    })
}

/// A condition as `status reason`.
fn condition(registry: &Registry, observed: &Observed, found: &Findings<'_>, kind: &str) -> String {
    // As if every problem had lasted long enough.
    let found = Findings { problems: problems::problems(registry, observed, found), ..found.clone() };
    let status = status(registry, observed, &found, &now());
    let condition = status.conditions.iter().find(|condition| condition.type_ == kind).unwrap();
    format!("{} {}", condition.status, condition.reason)
}

#[test]
fn a_single_pod_has_the_version_of_its_image() {
    let version = |images: &[&str]| {
        let pods = images.iter().map(|image| {
            let containers = json!([{ "name": "proxy", "image": "mesh:9" }, { "name": "roadstead", "image": image }]);
            Pod {
                spec: serde_json::from_value(json!({ "containers": containers })).unwrap(),
                ..pod(Component::All, None)
            }
        });
        let observed = observed(&pods.collect::<Vec<_>>(), &Value::Null);
        status(&registry(&json!({})), &observed, &Findings::default(), &now()).version
    };
    assert_eq!(version(&["example.com:5000/team/roadstead:1.1.0@sha256:00"]).as_deref(), Some("1.1.0"));
    assert_eq!(version(&["roadstead:1.2.0", "roadstead:1.1.0", "roadstead:1.1.0"]).as_deref(), Some("1.1.0, 1.2.0"));
    assert_eq!(version(&["example.com:5000/roadstead"]), None);
}

#[test]
fn a_registry_that_is_held_back_stays_ready_and_names_the_next_step() {
    let one = registry(&json!({}));
    let serves = observed(&[pod(Component::All, None)], &workload("StatefulSet", 1, &json!([])));
    let low_level = Hold::LowLevel { level: BELOW_SERVED, image: "a".into(), is_manual: true };

    for (hold, reason, step) in [
        (Hold::OldImage { image: "a".into() }, "ImageTooOld", "set spec.image to the image of Roadstead"),
        (Hold::OldMembers { image: "a".into() }, "ImageTooOld", "set spec.image to the image of Roadstead"),
        (low_level, "FeatureLevelTooLow", "run roadstead index raise"),
    ] {
        let found = Findings { hold: Some(hold), ..Findings::default() };
        let of = |kind| condition(&one, &serves, &found, kind);
        assert_eq!(of("Ready"), "True Serving");
        assert_eq!(of("Degraded"), format!("True {reason}"));
        assert_eq!(of("Healthy"), format!("False {reason}"));

        let problem = problems::problems(&one, &serves, &found).remove(0);
        assert!(problem.message.contains(step) && problem.grace_period.is_zero(), "{problem:?}");
    }
}

#[test]
fn an_invalid_spec_does_not_make_a_working_registry_unready() {
    let problems = [ValidationError { reason: "InvalidSettings", message: "a typo".into() }];
    let found = Findings { validation_errors: &problems, ..Findings::default() };
    let one = registry(&json!({}));
    let serves = observed(&[pod(Component::All, None)], &workload("StatefulSet", 1, &json!([])));
    for (what, observed, ready) in
        [("it serves", &serves, "True Serving"), ("it was never built", &Observed::default(), "False InvalidSettings")]
    {
        assert_eq!(condition(&one, observed, &found, "Ready"), ready, "{what}");
        assert_eq!(condition(&one, observed, &found, "Degraded"), "True InvalidSettings", "{what}");
        assert_eq!(condition(&one, observed, &found, "Progressing"), "False InvalidSettings", "{what}");
    }
    let broken = observed(&[pod(Component::All, Some("CrashLoopBackOff"))], &workload("StatefulSet", 0, &json!([])));
    assert_eq!(condition(&one, &broken, &Findings::default(), "Ready"), "False NoPodsReady");
}

#[test]
fn a_rollout_lasts_until_its_old_pods_are_gone_or_their_grace_period_is_over() {
    let registry = registry(&json!({ "storage": { "s3": { "bucket": "b" } } }));
    for (seconds_left, progress) in [(30, "True Working"), (-1, "False AtRest")] {
        let mut old = pod(Component::Registry, None);
        old.metadata.deletion_timestamp = Some(Time(Timestamp::from_second(NOW + seconds_left).unwrap()));
        let observed = observed(&[pod(Component::Registry, None), old], &workload("Deployment", 1, &json!([])));
        assert_eq!(condition(&registry, &observed, &Findings::default(), "Progressing"), progress);
    }
}

#[test]
fn blocked_plans_do_not_count_as_progress() {
    let plan = || Plan { waiting: vec!["node 1 to catch up".into()], ..Plan::default() };
    let problems = [ValidationError { reason: "ForbiddenPods", message: "root".into() }];
    for (what, paused, found, progress) in [
        ("in progress", false, Findings { plan: plan(), ..Findings::default() }, "True Working"),
        (
            "invalid spec",
            false,
            Findings { plan: plan(), validation_errors: &problems, ..Findings::default() },
            "False ForbiddenPods",
        ),
        (
            "certificates fail",
            false,
            Findings { plan: plan(), certificates: Err("x".into()), ..Findings::default() },
            "False CertificatesFailed",
        ),
        (
            "paused",
            true,
            Findings { plan: plan(), validation_errors: &problems, ..Findings::default() },
            "False Paused",
        ),
        ("objects were changed", false, Findings { is_changed: true, ..Findings::default() }, "True Working"),
        (
            "another Registry is updated first",
            false,
            Findings { waits_for_turn: Some("when a/b has it".into()), ..Findings::default() },
            "False WaitsForTurn",
        ),
        ("nothing to do", false, Findings::default(), "False AtRest"),
    ] {
        let registry = registry(&json!({ "paused": paused }));
        assert_eq!(condition(&registry, &Observed::default(), &found, "Progressing"), progress, "{what}");
    }
}

#[test]
fn unready_pods_are_reported_for_every_kind_of_workload() {
    let (s3, claim) = (registry(&json!({ "storage": { "s3": { "bucket": "b" } } })), registry(&json!({})));
    let late = json!([{ "type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded" }]);
    let fine = json!([{ "type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable" }]);
    let crash = Some("CrashLoopBackOff");
    for (what, registry, component, waits, workload, degraded, progress) in [
        (
            "healthy pods",
            &s3,
            Component::Registry,
            None,
            workload("Deployment", 1, &fine),
            "False Fine",
            "False AtRest",
        ),
        (
            "a late revision",
            &s3,
            Component::Registry,
            None,
            workload("Deployment", 1, &late),
            "True PodsUnwell",
            "False PodsUnwell",
        ),
        (
            "crashing pods",
            &s3,
            Component::Registry,
            crash,
            workload("Deployment", 0, &fine),
            "True PodsUnwell",
            "True Working",
        ),
        (
            "starting pods",
            &s3,
            Component::Registry,
            Some("ContainerCreating"),
            workload("Deployment", 0, &fine),
            "False Fine",
            "True Working",
        ),
        (
            "the only pod is well",
            &claim,
            Component::All,
            None,
            workload("StatefulSet", 1, &json!([])),
            "False Fine",
            "False AtRest",
        ),
        (
            "the only pod crashes",
            &claim,
            Component::All,
            crash,
            workload("StatefulSet", 0, &json!([])),
            "True PodsUnwell",
            "True Working",
        ),
    ] {
        let observed = observed(&[pod(component, waits)], &workload);
        assert_eq!(condition(registry, &observed, &Findings::default(), "Degraded"), degraded, "{what}");
        assert_eq!(condition(registry, &observed, &Findings::default(), "Progressing"), progress, "{what}");
    }
}

#[test]
fn the_condition_depends_on_the_certificates_in_use() {
    let day = 86_400;
    let in_use = |until: i64| {
        vec![CertificateState { secret: "r-tls".into(), validity: Ok(Validity { from: NOW - 90 * day, until }) }]
    };
    for (what, paused, in_use, certificates, valid) in [
        ("valid", false, in_use(NOW + 30 * day), Ok(None), "True Valid"),
        ("being renewed", false, in_use(NOW + 30 * day), Ok(Some("a pod".into())), "True Renewing"),
        ("not renewed", true, in_use(NOW + 6 * day), Ok(None), "False ExpiresSoon"),
        ("expired, with new ones issued", true, in_use(NOW - 1), Ok(Some("a pod".into())), "False Expired"),
        (
            "unreadable",
            false,
            vec![CertificateState { secret: "own".into(), validity: Err(CertificateProblem::Unreadable("?".into())) }],
            Ok(None),
            "False Unreadable",
        ),
        ("the CA cannot be read", false, in_use(NOW - 1), Err("?".into()), "False Failed"),
    ] {
        let found = Findings { certificates, certificates_in_use: in_use, ..Findings::default() };
        let registry = registry(&json!({ "paused": paused }));
        assert_eq!(condition(&registry, &Observed::default(), &found, "CertificatesValid"), valid, "{what}");
    }
}

#[test]
fn every_refusal_and_failure_is_a_problem() {
    let plan = Plan {
        refused: vec![("expand the volume".into(), Refusal { guard: "g", why: "no".into(), is_temporary: false })],
        ..Plan::default()
    };
    let nodes = registry(&json!({ "nodes": { "trust": true } }));
    for (registry, found, reason) in [
        (&registry(&json!({})), Findings { plan, ..Findings::default() }, "True Refused"),
        (&nodes, Findings { may_configure_nodes: Err("no".into()), ..Findings::default() }, "True NodesNotAllowed"),
        (
            &registry(&json!({})),
            Findings { may_configure_nodes: Err("no".into()), ..Findings::default() },
            "False Fine",
        ),
        (&nodes, Findings { missing_kinds: vec!["HTTPRoute".into()], ..Findings::default() }, "True KindMissing"),
        (&nodes, Findings { failed: Some("quota".into()), ..Findings::default() }, "True ApplyFailed"),
        (
            &nodes,
            Findings { step_failed: Some(("s".into(), "s: no".into())), ..Findings::default() },
            "True StepFailed",
        ),
    ] {
        assert_eq!(condition(registry, &Observed::default(), &found, "Degraded"), reason);
    }
}

#[test]
fn temporary_refusals_count_as_progress() {
    let refusal =
        |is_temporary| Refusal { guard: "one_pod_at_a_time", why: "node 1 is not ready".into(), is_temporary };
    let found = |is_temporary| Findings {
        plan: Plan {
            refused: vec![("restart the pod of index node 2".into(), refusal(is_temporary))],
            ..Plan::default()
        },
        ..Findings::default()
    };
    let registry = registry(&json!({}));
    let (temporary, permanent) = (found(true), found(false));
    let problems = |found| problems::problems(&registry, &Observed::default(), found);
    for (what, found, degraded, progress) in [
        (
            "a temporary refusal",
            Findings { recent_problems: problems(&temporary), ..temporary.clone() },
            "False Fine",
            "True Working",
        ),
        (
            "a permanent refusal",
            Findings { problems: problems(&permanent), ..permanent.clone() },
            "True Refused",
            "False Refused",
        ),
    ] {
        let status = status(&registry, &Observed::default(), &found, &now());
        let condition_of = |kind: &str| {
            let condition = status.conditions.iter().find(|condition| condition.type_ == kind).unwrap();
            assert!(
                condition.status == "False" && condition.reason == "Fine"
                    || condition.message.contains("(one_pod_at_a_time)")
            );
            format!("{} {}", condition.status, condition.reason)
        };
        assert_eq!(
            (condition_of("Degraded").as_str(), condition_of("Progressing").as_str()),
            (degraded, progress),
            "{what}"
        );
    }
    let history = crate::registry::history::History::default();
    let sorted = |found| history.split_by_grace_period("1", problems(found), false, std::time::Instant::now());
    assert_eq!(
        (sorted(&temporary).1.len(), sorted(&permanent).0.len()),
        (1, 1),
        "the guard determines whether it is temporary"
    );
}

#[test]
fn an_index_without_a_leader_is_a_problem() {
    let view = IndexState { is_bootstrapped: true, wanted: 3, ..IndexState::default() };
    let (s3, found) = (
        registry(&json!({ "storage": { "s3": { "bucket": "b" } } })),
        Findings { view: Some(&view), ..Findings::default() },
    );
    assert_eq!(condition(&s3, &Observed::default(), &found, "Degraded"), "True NobodyAnswers");
    assert_eq!(condition(&s3, &Observed::default(), &found, "Ready"), "False NobodyAnswers");
}

#[test]
fn a_mirror_that_the_index_refuses_is_reported() {
    let observed =
        Observed { mirror_problems: [("r-0".to_owned(), "it is taken".to_owned())].into(), ..Observed::default() };
    assert_eq!(condition(&registry(&json!({})), &observed, &Findings::default(), "Degraded"), "True MirrorsRefused");
}

#[test]
fn the_url_has_the_port_of_a_directly_exposed_service() {
    for (exposure, url) in [
        (json!({ "service": { "type": "LoadBalancer", "port": 8443 } }), "https://r.example.com:8443"),
        (json!({ "service": { "type": "LoadBalancer" } }), "https://r.example.com"),
        (json!({ "service": { "type": "LoadBalancer", "port": 8443 }, "ingress": {} }), "https://r.example.com"),
        (json!({ "service": { "port": 8443 } }), "https://r.example.com"),
        (json!({ "service": { "type": "NodePort" } }), "https://r.example.com:30443"),
        (
            json!({ "service": { "type": "NodePort" }, "gateway": { "parentRefs": [{ "name": "g" }] } }),
            "https://r.example.com",
        ),
    ] {
        let registry = registry(&json!({ "exposure": exposure }));
        let service =
            json!({ "kind": "Service", "metadata": { "name": "r" }, "spec": { "ports": [{ "nodePort": 30443 }] } });
        let endpoints = status(&registry, &observed(&[], &service), &Findings::default(), &now()).endpoints;
        assert_eq!((endpoints[0].purpose.as_str(), endpoints[0].url.as_str()), ("Clients", url));
    }
}

#[test]
fn the_start_of_a_node_failure_is_kept() {
    let mut registry = registry(&json!({ "nodes": { "trust": true } }));
    let observed = Observed {
        reports: vec![("a".into(), Err("no".into())), ("b".into(), Err("no".into()))],
        ..Observed::default()
    };
    let first = status(&registry, &observed, &Findings::default(), &now());
    registry.status = Some(first.clone());
    let later = Time(Timestamp::from_second(NOW + 60).unwrap());
    let second = status(&registry, &observed, &Findings::default(), &later);
    assert_eq!(second.nodes, first.nodes, "the status does not change");
    assert_eq!(second.nodes.unwrap().failing[0].since, Some(now()));
}

#[test]
fn the_status_writer_omits_the_bootstrap_facts() {
    let mut registry = registry(&json!({ "storage": { "s3": { "bucket": "b" } } }));
    registry.status =
        serde_json::from_value(json!({ "index": { "cluster": "01ours", "bootstrapped": true } })).unwrap();
    let view = IndexState { cluster: Some("01ours".into()), is_bootstrapped: true, ..IndexState::default() };
    let found = Findings { view: Some(&view), ..Findings::default() };
    let status = status(&registry, &Observed::default(), &found, &now());
    let facts = |status: &RegistryStatus| {
        status.index.as_ref().map(|index| (index.cluster.clone(), index.bootstrapped)).unwrap_or_default()
    };
    assert_eq!(facts(&status), (Some("01ours".into()), Some(true)), "unchanged since the status was read");
    assert_eq!(facts(&status.without_bootstrap_facts()), (None, None));
}
