//! Tests of the objects that expose a registry, and of the host names that nodes may be configured for.

use super::*;
use crate::kubernetes::object::Kind;
use crate::registry::observe::Observed;

#[test]
fn an_ingress_allows_large_layers_and_users_can_override_its_annotations() {
    let mut registry = everything();
    let nginx = |name: &str| format!("nginx.ingress.kubernetes.io/{name}");
    let ingress = registry.spec.exposure.ingress.as_mut().unwrap();
    ingress.annotations = BTreeMap::from([(nginx("proxy-body-size"), "9g".into()), ("a/b".into(), "c".into())]);
    let annotations = object(&registry, "Ingress", "r")["metadata"]["annotations"].clone();
    for (name, value) in [
        (nginx("proxy-body-size"), "9g"),
        ("a/b".into(), "c"),
        (nginx("backend-protocol"), "HTTPS"),
        (nginx("proxy-request-buffering"), "off"),
        ("nginx.org/client-max-body-size".into(), "0"),
        ("nginx.org/ssl-services".into(), "r"),
        ("haproxy.org/server-ssl".into(), "true"),
        ("alb.ingress.kubernetes.io/backend-protocol".into(), "HTTPS"),
    ] {
        assert_eq!(annotations[&name], value, "{name}");
    }
    let service = object(&registry, "Service", "r")["metadata"]["annotations"].clone();
    assert_eq!(service["cloud.google.com/app-protocols"], r#"{"https":"HTTPS"}"#);
    assert_eq!(object(&s3(), "Service", "r")["metadata"].get("annotations"), None, "there is no ingress");
}

#[test]
fn a_load_balancer_restricts_the_source_ranges() {
    let mut registry = s3();
    registry.spec.exposure.service = serde_json::from_value(json!({
        "type": "LoadBalancer", "loadBalancerSourceRanges": ["203.0.113.0/24"], "externalTrafficPolicy": "Local",
    }))
    .unwrap();
    let service = object(&registry, "Service", "r");
    assert_eq!(service["spec"]["loadBalancerSourceRanges"], json!(["203.0.113.0/24"]));
    assert_eq!(service["spec"]["externalTrafficPolicy"], "Local");
    assert_eq!(read_back::<Service>(&service), service);
}

/// Builds the route of a registry for an existing route, and optionally an existing BackendTLSPolicy.
fn route(has_policy: bool, live: &Value) -> Value {
    let registry = everything();
    let mut observed = Observed::default();
    let mut add = |kind: &str, value: &Value| {
        let object = serde_json::from_value(value.clone()).unwrap();
        observed.objects.insert((Kind::named(kind).unwrap(), "r".to_owned()), object);
    };
    if has_policy {
        add("BackendTLSPolicy", &json!({ "metadata": { "name": "r" } }));
    }
    if !live.is_null() {
        add("HTTPRoute", live);
    }
    let decisions = PlanDecisions { observed: ObservedState::of(&registry, &observed), ..decisions(&registry) };
    let objects = build(&registry, &operator_config(), &decisions);
    objects.into_iter().find(|object| object.kind.kind == "HTTPRoute").unwrap().value
}

#[test]
fn the_request_timeout_is_disabled_if_the_gateway_supports_it() {
    let live = |controller: &str, accepted: &str, reason: &str, timeouts: &Value| {
        let condition = json!({ "type": "Accepted", "status": accepted, "reason": reason });
        json!({
            "metadata": { "name": "r" },
            "spec": { "rules": [{ "timeouts": timeouts }] },
            "status": { "parents": [{ "controllerName": controller, "conditions": [condition] }] },
        })
    };
    let limit = json!({ "request": "0s" });
    let (envoy, gke) = ("gateway.envoyproxy.io/gatewayclass-controller", "networking.gke.io/gateway");
    for (what, has_policy, live, has_timeouts) in [
        ("the Gateway API may be too old", false, Value::Null, false),
        ("there is no route yet", true, Value::Null, true),
        ("accepted", true, live(envoy, "True", "Accepted", &limit), true),
        ("GKE, from an earlier release", true, live(gke, "True", "Accepted", &Value::Null), false),
        ("rejected because of it", true, live("example.com/other", "False", "UnsupportedValue", &limit), false),
    ] {
        let route = route(has_policy, &live);
        assert_eq!(route["spec"]["rules"][0].get("timeouts").is_some(), has_timeouts, "{what}");
    }
    // After a rejection, the timeouts are not tried again.
    let refused = route(true, &live("example.com/other", "False", "UnsupportedValue", &limit));
    assert_eq!(route(true, &refused)["spec"], refused["spec"]);
}

#[test]
fn the_certificate_request_has_the_usage_for_servers() {
    let usages = object(&everything(), "Certificate", "r-tls")["spec"]["usages"].clone();
    assert!(usages.as_array().unwrap().contains(&json!("server auth")), "{usages}");
}

#[test]
fn nodes_are_only_configured_for_hosts_that_the_chart_allows() {
    let is_allowed = |host: &str, allowed: &[&str]| {
        let mut registry = s3();
        host.clone_into(&mut registry.spec.hostname);
        registry.spec.nodes = serde_json::from_value(json!({ "trust": true })).unwrap();
        let hostnames = allowed.iter().map(ToString::to_string).collect();
        OperatorConfig { hostnames, nodes: Some("nodes".into()), ..operator_config() }
            .check_node_configuration(&registry)
            .is_ok()
    };
    assert!(
        is_allowed("registry.example.com", &["registry.example.com"])
            && is_allowed("registry.example.com", &[".example.com"])
    );
    assert!(!is_allowed("registry.example.com", &[]) && !is_allowed("docker.io", &[".example.com"]));
    assert!(
        !is_allowed("badexample.com", &["example.com", ".example.com"])
            && !is_allowed("example.com", &[".example.com"])
    );
    assert!(is_allowed("registry.example.com", &["other/.example.com", "ns/registry.example.com"]));
    assert!(
        is_allowed("registry.example.com", &["ns/.example.com"])
            && !is_allowed("registry.example.com", &["other/.example.com"])
    );
    let check_directory = |directory: &str| {
        let mut registry = s3();
        registry.spec.nodes = serde_json::from_value(json!({ "trust": true, "certsDirectory": directory })).unwrap();
        let hostnames = vec!["r.example.com".to_owned()];
        OperatorConfig { hostnames, nodes: Some("nodes".into()), ..operator_config() }
            .check_node_configuration(&registry)
            .map(str::to_owned)
    };
    assert!(check_directory("/etc/containerd/certs.d").is_ok());
    let error = check_directory("/usr/local/share/ca-certificates/certs.d").unwrap_err();
    assert!(error.contains("nodes.certsDirectories"), "{error}");
    let disabled = OperatorConfig { nodes: None, ..operator_config() };
    assert!(disabled.check_node_configuration(&s3()).is_err());
}

#[test]
fn the_names_of_groups_are_exposed_and_in_the_certificate() {
    let mut registry = everything();
    let hosts = ["All.example.com", "all.example.com:443", ":5443", "10.0.0.1"];
    let group = json!({ "name": "all", "hosts": hosts, "routes": [{ "repositories": ["**"] }] });
    let mirror = json!({ "name": "docker.io", "hosts": ["hub.example.com"] });
    registry.spec.mirrors = serde_json::from_value(json!([group, mirror])).unwrap();
    let (expected, ingress) = (json!(["r.example.com", "all.example.com"]), object(&registry, "Ingress", "r"));
    assert_eq!(ingress["spec"]["tls"][0]["hosts"], expected);
    assert_eq!(ingress["spec"]["rules"][1]["host"], expected[1]);
    assert_eq!(object(&registry, "HTTPRoute", "r")["spec"]["hostnames"], expected);
    assert_eq!(object(&registry, "Certificate", "r-tls")["spec"]["dnsNames"], expected);
}
