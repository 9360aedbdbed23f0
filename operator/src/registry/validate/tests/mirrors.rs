//! Invalid mirrors, their Secrets, and the addresses that they may connect to.

use super::*;

#[test]
fn a_definition_that_the_server_would_refuse_is_rejected() {
    for (mirror, named) in [
        (json!({ "name": "https://docker.io" }), "spec.mirrors[0]: the name"),
        (json!({ "name": "hub" }), "from"),
        (json!({ "name": "docker.io", "fresh": "soon" }), "fresh"),
        (json!({ "name": "docker.io", "hosts": ["R.example.com"] }), "spec.hostname"),
    ] {
        assert_rejected(&registry(json!({ "mirrors": [mirror] })), &[], "InvalidSettings", named);
    }
}

#[test]
fn nodes_only_use_mirrors_that_exist() {
    let mirrors = json!([{ "name": "docker.io" }, { "name": "corp", "from": [], "aliases": ["a.example.com:5000"] }]);
    let with =
        |upstream: &str| registry(json!({ "mirrors": mirrors, "nodes": { "trust": true, "mirrors": [upstream] } }));
    assert_valid(&with("docker.io"), &[]);
    assert_valid(&with("a.example.com:5000"), &[]);
    assert_rejected(&with("quay.io"), &[], "InvalidSettings", "quay.io is not mirrored");
    assert_rejected(&with("r.example.com"), &[], "InvalidSettings", "host name of this registry");
}

#[test]
fn a_pull_secret_is_only_used_for_upstreams_if_its_label_allows_it() {
    let registry = registry(json!({ "mirrors": [{ "name": "docker.io", "credentialsSecret": "hub" }] }));
    let (label, keys) = ([(UPSTREAM_CREDENTIALS_LABEL, "true")], [".dockerconfigjson"]);
    assert_valid(&registry, &[("hub", secret(PULL_SECRET_TYPE, &label, &keys))]);
    assert_valid(&registry, &[("hub", secret("Opaque", &[], &keys))]);
    assert_rejected(&registry, &[("hub", secret(PULL_SECRET_TYPE, &[], &keys))], "ForeignSecret", "label secret hub");
    let token = secret("kubernetes.io/service-account-token", &label, &keys);
    assert_rejected(&registry, &[("hub", token)], "ForeignSecret", "another purpose");
    assert_rejected(&registry, &[("hub", secret("Opaque", &[], &["a"]))], "SecretMissing", ".dockerconfigjson");
}

#[test]
fn upstreams_cannot_be_the_node_or_the_cluster_itself() {
    let with = |key: &str, value: &str| registry(json!({ "settings": { key: value } }));
    assert_valid(&with("mirrors.private", "hub.other.svc:5000, 10.0.0.0/8, fd12::/16"), &[]);
    assert_valid(&with("mirrors.proxy", "http://user:password@proxy.example.com:3128/"), &[]);
    for entry in ["a.example.com,localhost", "kubernetes.default.svc", "169.254.0.0/16", "128.0.0.0/1", "fc00::/7"] {
        assert_rejected(&with("mirrors.private", entry), &[], "ForbiddenEndpoint", "mirrors.private");
    }
    assert_rejected(&with("mirrors.proxy", "http://localhost:8080"), &[], "ForbiddenEndpoint", "mirrors.proxy");
}
