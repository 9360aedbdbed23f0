//! Tests that conditions show the root cause, not just that pods are not ready.

use super::*;
use crate::registry::hostnames::TakenHost;
use crate::registry::observe::warning_events::IngressClassInfo;

/// The reason and message of a condition, as if every problem had lasted long enough.
pub(super) fn reason_and_message(registry: &Registry, observed: &Observed, kind: &str) -> (String, String) {
    let problems = problems::problems(registry, observed, &Findings::default());
    let status = status(registry, observed, &Findings { problems, ..Findings::default() }, &now());
    let condition = status.conditions.into_iter().find(|condition| condition.type_ == kind).unwrap();
    (condition.reason, condition.message)
}

fn with(mut observed: Observed, object: &Value) -> Observed {
    let live: kube::api::DynamicObject = serde_json::from_value(object.clone()).unwrap();
    observed.objects.insert((Kind::named(object["kind"].as_str().unwrap()).unwrap(), live.name_any()), live);
    observed
}

#[test]
fn ready_shows_why_pods_do_not_run() {
    let (s3, claim) = (registry(&json!({ "storage": { "s3": { "bucket": "b" } } })), registry(&json!({})));
    let quota = r#"pods "r-5f" is forbidden: exceeded quota: small, requested: pods=1, used: pods=3, limited: pods=3"#;
    let refused = json!([{ "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": quota }]);
    let event = |kind: &str, name: &str, message: String| Observed {
        events: [((kind.to_owned(), name.to_owned()), message)].into(),
        ..Observed::default()
    };
    let store = Observed {
        stores: [("r-0".to_owned(), failing(FailureReason::StoreUnavailable, "403 AccessDenied"))].into(),
        ..Observed::default()
    };
    let late = json!({ "metadata": { "name": "data-r-0" }, "spec": { "storageClassName": "fast" }, "status": { "phase": "Pending" } });
    let volume = Observed {
        claims: vec![serde_json::from_value(late).unwrap()],
        ..event("PersistentVolumeClaim", "data-r-0", "ProvisioningFailed: no space left in the pool".into())
    };
    for (what, registry, observed, reason, words) in [
        (
            "a quota, by the Deployment",
            &s3,
            observed(&[], &workload("Deployment", 0, &refused)),
            "FailedCreate",
            vec!["exceeded quota: small", "raise the quota"],
        ),
        (
            "a quota, by an event of the StatefulSet",
            &s3,
            event("StatefulSet", "r-index", format!("FailedCreate: create Pod r-index-0 failed error: {quota}")),
            "FailedCreate",
            vec!["r-index-0", "exceeded quota: small", "raise the quota"],
        ),
        ("the bucket", &claim, store, "StoreFails", vec!["403 AccessDenied"]),
        ("no volume", &claim, volume, "ProvisioningFailed", vec!["data-r-0", "no space left in the pool"]),
    ] {
        for kind in ["Ready", "Degraded", "Healthy", "Reconciling"] {
            let (found, message) = reason_and_message(registry, &observed, kind);
            assert_eq!(found, reason, "{what}: {kind}: {message}");
            assert!(words.iter().all(|word| message.contains(word)), "{what}: {kind}: {message}");
        }
    }
}

#[test]
fn a_pod_that_cannot_start_is_reported_with_its_event() {
    let pod = pod(Component::All, Some("ContainerCreating"));
    let mut observed = observed(&[pod], &workload("StatefulSet", 0, &json!([])));
    let why = "FailedMount: MountVolume.SetUp failed for volume \"tls\" : secret \"mine\" not found";
    observed.events.insert(("Pod".into(), "r-0".into()), why.into());
    let (reason, message) = reason_and_message(&registry(&json!({})), &observed, "Degraded");
    assert_eq!((reason.as_str(), message), ("PodsUnwell", format!("r-0: {why}")));
}

#[test]
fn an_ingress_that_a_controller_has_taken_needs_no_class() {
    let finalizers = ["networking.gke.io/ingress-finalizer-V2"];
    let address = json!({ "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } });
    for ingress in [
        json!({ "kind": "Ingress", "metadata": { "name": "r", "finalizers": finalizers } }),
        json!({ "kind": "Ingress", "metadata": { "name": "r" }, "status": address }),
    ] {
        let observed = with(Observed { ingress_classes: Some(Vec::new()), ..Observed::default() }, &ingress);
        let all = problems::problems(&registry(&json!({})), &observed, &Findings::default());
        assert!(all.is_empty(), "{ingress}: {all:?}");
    }
}

#[test]
fn problems_of_the_exposure_are_reported_with_a_solution() {
    let service = |address: Value| json!({ "kind": "Service", "metadata": { "name": "r" }, "spec": { "type": "LoadBalancer" }, "status": { "loadBalancer": address } });
    let ingress = |class: Option<&str>, annotations: Value| json!({ "kind": "Ingress", "metadata": { "name": "r", "annotations": annotations }, "spec": { "ingressClassName": class } });
    let classes = |names: &[&str], default: &str| {
        let class =
            |name: &&str| IngressClassInfo { name: (*name).into(), is_default: *name == default, is_traefik: false };
        Observed { ingress_classes: Some(names.iter().map(class).collect()), ..Observed::default() }
    };
    let route = |status: Value| json!({ "kind": "HTTPRoute", "metadata": { "name": "r" }, "status": status });
    let accepted = |status: &str| {
        let condition = json!({ "type": "Accepted", "status": status, "reason": "NotAllowedByListeners", "message": "not from here" });
        json!({ "parents": [{ "conditions": [condition] }] })
    };
    let openshift_route = |answers: &[&str]| {
        let router =
            |status| json!({ "conditions": [{ "type": "Admitted", "status": status, "message": "already claimed" }] });
        let routers: Vec<_> = answers.iter().map(router).collect();
        json!({ "kind": "Route", "metadata": { "name": "r" }, "status": { "ingress": routers } })
    };
    let old = json!({ "kubernetes.io/ingress.class": "nginx" });
    for (what, observed, reason, word) in [
        (
            "no address",
            with(Observed::default(), &service(json!({}))),
            "LoadBalancerPending",
            "spec.exposure.service.type",
        ),
        ("an address", with(Observed::default(), &service(json!({ "ingress": [{ "ip": "192.0.2.1" }] }))), "", ""),
        (
            "no such class",
            with(classes(&["nginx"], ""), &ingress(Some("ngnix"), json!({}))),
            "IngressClassMissing",
            "(nginx)",
        ),
        (
            "no controller at all",
            with(classes(&[], ""), &ingress(None, json!({}))),
            "IngressClassMissing",
            "install an ingress",
        ),
        ("the default class", with(classes(&["nginx"], "nginx"), &ingress(None, json!({}))), "", ""),
        ("a class as an annotation", with(classes(&[], ""), &ingress(None, old)), "", ""),
        ("classes are not known", with(Observed::default(), &ingress(Some("ngnix"), json!({}))), "", ""),
        ("no Gateway", with(Observed::default(), &route(json!({}))), "RouteNotAccepted", "parentRefs"),
        (
            "a Gateway refuses",
            with(Observed::default(), &route(accepted("False"))),
            "RouteNotAccepted",
            "not from here",
        ),
        ("no router", with(Observed::default(), &openshift_route(&[])), "RouteNotAccepted", "no router has answered"),
        (
            "a router refuses",
            with(Observed::default(), &openshift_route(&["False"])),
            "RouteNotAccepted",
            "already claimed",
        ),
        ("one of two routers serves", with(Observed::default(), &openshift_route(&["False", "True"])), "", ""),
        ("a Gateway serves", with(Observed::default(), &route(accepted("True"))), "", ""),
    ] {
        let all = problems::problems(&registry(&json!({})), &observed, &Findings::default());
        let reasons: Vec<&str> = all.iter().map(|problem| problem.reason.as_str()).collect();
        assert_eq!(reasons.join(" "), reason, "{what}");
        assert!(all.iter().all(|problem| problem.message.contains(word)), "{what}: {all:?}");
    }
    let observed = Observed {
        taken_hosts: vec![TakenHost { host: "r.example.com".into(), holder: "other/r".into() }],
        ..Observed::default()
    };
    let all = problems::problems(&registry(&json!({})), &observed, &Findings::default());
    assert!(all[0].reason == "HostnameTaken" && all[0].message.contains("the Registry other/r"), "{all:?}");
}

#[test]
fn a_failing_node_configuration_is_not_complete() {
    let registry = registry(&json!({ "nodes": { "trust": true } }));
    let observed = Observed { reports: vec![("a".into(), Err("no such directory".into()))], ..Observed::default() };
    let (reason, message) = reason_and_message(&registry, &observed, "Progressing");
    assert!(reason == "NodesFail" && message.contains("no such directory"), "{reason}: {message}");
}

#[test]
fn pods_that_share_a_node_are_listed() {
    let pods = |component: Component, nodes: &[&str]| {
        let names = Names { name: "r".into(), namespace: "ns".into() };
        let pod = |(at, node): (usize, &&str)| -> Pod {
            let metadata = json!({ "name": format!("{}-{at}", component.name()), "labels": names.selector(component) });
            serde_json::from_value(json!({ "metadata": metadata, "spec": { "nodeName": node, "containers": [] } }))
                .unwrap()
        };
        nodes.iter().enumerate().map(pod).collect::<Vec<_>>()
    };
    for (what, index, clients, expected, words) in [
        ("separate nodes", vec!["a", "b", "c"], vec!["a", "b"], "True Spread", vec![]),
        (
            "two of three",
            vec!["a", "b", "a"],
            vec!["a", "b"],
            "False SharedMachine",
            vec!["index-0 and index-2", ", a:"],
        ),
        ("two of five", vec!["a", "b", "a", "b", "c"], vec!["a", "b"], "True Spread", vec![]),
        (
            "three of five",
            vec!["a", "a", "a", "b", "c"],
            vec!["a", "b"],
            "False SharedMachine",
            vec!["index-0, index-1 and index-2"],
        ),
        (
            "all that serve clients",
            vec!["a", "b", "c"],
            vec!["b", "b"],
            "False SharedMachine",
            vec!["registry-0 and registry-1", ", b:"],
        ),
        ("no scheduled pods", vec![], vec![], "Unknown NotPlaced", vec![]),
    ] {
        let index_pods = if index.len() > 3 { 5 } else { 3 };
        let registry = registry(
            &json!({ "replicas": 2, "index": { "replicas": index_pods }, "storage": { "s3": { "bucket": "b" } } }),
        );
        let all = [pods(Component::Index, &index), pods(Component::Registry, &clients)].concat();
        let observed = Observed { pods: all, ..Observed::default() };
        assert_eq!(super::condition(&registry, &observed, &Findings::default(), "Spread"), expected, "{what}");
        let (_, message) = reason_and_message(&registry, &observed, "Spread");
        assert!(words.iter().all(|word| message.contains(word)), "{what}: {message}");
    }
    let single = status(&registry(&json!({})), &Observed::default(), &Findings::default(), &now());
    assert!(
        single.conditions.iter().all(|condition| condition.type_ != "Spread"),
        "a single pod has no such condition"
    );
}

#[test]
fn the_status_contains_no_secrets() {
    let text_with_secrets = "bind_password = marked, rst_marked_1, https://a:marked@b/";
    let observed = Observed {
        stores: [("r-0".to_owned(), failing(FailureReason::StoreUnavailable, text_with_secrets))].into(),
        reports: vec![("a".into(), Err(text_with_secrets.into()))],
        ..Observed::default()
    };
    let found = Findings {
        failed: Some(text_with_secrets.into()),
        certificates: Err(text_with_secrets.into()),
        ..Findings::default()
    };
    let problems = problems::problems(&registry(&json!({})), &observed, &found);
    let found = Findings { problems, ..found };
    let status = status(&registry(&json!({ "nodes": { "trust": true } })), &observed, &found, &now());
    let text = serde_json::to_string(&status.redacted(&Redact::default())).unwrap();
    assert!(!text.contains("marked") && text.contains("(hidden)"), "{text}");
}

#[test]
fn a_feature_that_does_not_work_is_a_problem() {
    let login_problems = [("r-0".to_owned(), "bind the ClusterRole system:auth-delegator".to_owned())].into();
    let (reason, message) =
        reason_and_message(&registry(&json!({})), &Observed { login_problems, ..Observed::default() }, "Healthy");
    assert!(reason == "LoginsFail" && message.contains("system:auth-delegator"), "{reason}: {message}");

    let exposed = registry(&json!({ "exposure": { "ingress": { "className": "front" } } }));
    let ingress = json!({ "kind": "Ingress", "metadata": { "name": "r" }, "spec": { "ingressClassName": "front" } });
    for (is_traefik, expected) in [(true, "KindMissing"), (false, "Fine")] {
        let ingress_classes = Some(vec![IngressClassInfo { name: "front".into(), is_default: false, is_traefik }]);
        let observed = with(Observed { ingress_classes, ..Observed::default() }, &ingress);
        assert_eq!(reason_and_message(&exposed, &observed, "Degraded").0, expected);
    }

    let mirroring = registry(&json!({ "nodes": { "trust": true, "mirrors": ["docker.io"] } }));
    let found = Findings { are_mirrors_closed: true, ..Findings::default() };
    assert_eq!(condition(&mirroring, &Observed::default(), &found, "NodesTrust"), "False MirrorsClosed");
}

#[test]
fn a_registry_holds_its_old_host_name_until_its_objects_are_updated() {
    let hosts = |paused: bool| {
        let mut renamed = registry(&json!({ "paused": paused }));
        renamed.status =
            Some(RegistryStatus { hostnames: vec!["old.example.com".into()], ..RegistryStatus::default() });
        status(&renamed, &Observed::default(), &Findings::default(), &now()).hostnames
    };
    assert_eq!(hosts(true), ["old.example.com", "r.example.com"]);
    assert_eq!(hosts(false), ["r.example.com"]);
}
