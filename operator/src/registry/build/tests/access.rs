//! A new Registry is closed, and an existing one keeps what is in force.

use super::*;
use crate::crd::registry::Anonymous;
use crate::registry::observe::Observed;

/// The objects of a Registry while those in `live` exist.
fn rebuilt(registry: &Registry, live: &[Object]) -> Vec<Object> {
    let parsed =
        |object: &Object| ((object.kind, object.name.clone()), serde_json::from_value(object.value.clone()).unwrap());
    let observed = Observed { objects: live.iter().map(parsed).collect(), ..Observed::default() };
    let decisions = PlanDecisions { observed: ObservedState::of(registry, &observed), ..decisions(registry) };
    build(registry, &operator_config(), &decisions)
}

fn anonymous(objects: &[Object]) -> String {
    let variables =
        objects.iter().filter_map(|object| object.value.pointer("/spec/template/spec/containers/0/env")?.as_array());
    let variable = variables.flatten().find(|variable| variable["name"] == "ROADSTEAD_ACCESS_ANONYMOUS");
    variable.unwrap()["value"].as_str().unwrap().to_owned()
}

fn with_anonymous(mut registry: Registry, anonymous: Anonymous) -> Registry {
    registry.spec.access.anonymous = Some(anonymous);
    registry
}

#[test]
fn a_spec_without_anonymous_stops_no_pull_and_opens_nothing() {
    for registry in [s3(), claim()] {
        assert_eq!(anonymous(&objects(&registry)), "nothing");

        for (before, after) in [(Anonymous::Nothing, "nothing"), (Anonymous::Pull, "pull"), (Anonymous::Delete, "pull")]
        {
            let live = objects(&with_anonymous(registry.clone(), before));
            assert_eq!(anonymous(&rebuilt(&registry, &live)), after);
            assert_eq!(anonymous(&rebuilt(&with_anonymous(registry.clone(), Anonymous::Nothing), &live)), "nothing");
        }
    }
}

#[test]
fn a_new_registry_inherits_no_access_from_a_deleted_one_of_its_name() {
    let live = objects(&with_anonymous(s3(), Anonymous::Pull));
    let mut successor = s3();
    successor.metadata.uid = Some("another".into());
    assert_eq!(anonymous(&rebuilt(&successor, &live)), "nothing");
}

/// The namespaces that may connect to the admin port, for each NetworkPolicy. `null` means all.
fn metrics_readers(objects: &[Object]) -> Vec<Value> {
    let policies = objects.iter().filter(|object| object.kind.kind == "NetworkPolicy");
    let selector = |policy: &Object| policy.value["spec"]["ingress"][0]["from"][0]["namespaceSelector"].clone();
    policies.map(|policy| selector(policy)["matchExpressions"][0]["values"].clone()).collect()
}

#[test]
fn the_admin_port_is_open_to_all_namespaces_only_where_it_was_so_before() {
    let by_default = json!(["monitoring", "openshift-user-workload-monitoring", "ns"]);
    let mut live = objects(&s3());
    assert_eq!(metrics_readers(&rebuilt(&s3(), &live)), [by_default.clone(), by_default]);

    for policy in live.iter_mut().filter(|object| object.kind.kind == "NetworkPolicy") {
        policy.value["spec"]["ingress"][0]["from"] = json!([{ "namespaceSelector": {} }]);
    }
    assert_eq!(metrics_readers(&rebuilt(&s3(), &rebuilt(&s3(), &live))), [Value::Null, Value::Null]);

    let mut narrowed = s3();
    narrowed.spec.network_policy.metrics_namespaces = Some(vec!["metrics".into()]);
    assert_eq!(metrics_readers(&rebuilt(&narrowed, &live)), [json!(["metrics", "ns"]), json!(["metrics", "ns"])]);
}

#[test]
fn no_proxy_learns_of_a_host_name_that_another_registry_holds() {
    let proxied = |host| {
        let objects = built_with_taken(&everything(), host);
        objects.iter().filter(|object| ["Ingress", "HTTPRoute", "Route"].contains(&object.kind.kind)).count()
    };
    assert_eq!(proxied("other.example.com"), 3);
    assert_eq!(proxied("r.example.com"), 0);
}

#[test]
fn the_certificate_of_an_ingress_has_only_the_host_names_that_are_left() {
    let mut registry = everything();
    let group = json!({ "name": "all", "hosts": ["all.example.com"], "routes": [{ "repositories": ["**"] }] });
    registry.spec.mirrors = vec![serde_json::from_value(group).unwrap()];
    for (taken, left) in [("r.example.com", "all.example.com"), ("all.example.com", "r.example.com")] {
        let objects = built_with_taken(&registry, taken);
        let spec_of = |kind| &objects.iter().find(|object| object.kind.kind == kind).unwrap().value["spec"];
        assert_eq!(spec_of("Certificate")["dnsNames"], json!([left]));
        assert_eq!(spec_of("ServersTransport")["serverName"], left);
    }
}

fn built_with_taken(registry: &Registry, host: &str) -> Vec<Object> {
    let taken_hosts = vec![TakenHost { host: host.into(), holder: "other/r".into() }];
    build(registry, &operator_config(), &PlanDecisions { taken_hosts, ..decisions(registry) })
}
