//! The files that give mirrors to the pods, and the permission of the chart for nodes.

use roadstead_api::mirrors::MirrorsFile;
use roadstead_config::input::document;

use super::*;

fn with_mirrors(mut registry: Registry, mirrors: Value) -> Registry {
    registry.spec.mirrors = serde_json::from_value(mirrors).unwrap();
    registry
}

#[test]
fn the_server_reads_every_field_of_a_mirror_as_it_was_written() {
    let written = json!({
        "name": "hub", "aliases": ["docker.io"], "hosts": ["hub.example.com"], "repositories": ["library/*"],
        "from": [{ "url": "https://a.example.com", "ca": "a\nb", "realms": ["b.example.com"], "public": true }],
        "fresh": "1m", "tags": [{ "pattern": "v*", "repositories": ["a/b"], "fresh": "forever" }],
        "stale": "7d", "vanished": "follow", "unused": "9d", "bytes": "1Gi",
    });
    let map = object(&with_mirrors(s3(), json!([written])), "ConfigMap", "r-mirrors");
    let file: MirrorsFile = document::read(map["data"]["mirrors.json"].as_str().unwrap()).unwrap();
    assert_eq!(json!(file), json!({ "registry": "ns/r", "mirrors": [written] }));
}

#[test]
fn only_pods_that_serve_clients_get_the_files_of_mirrors() {
    let mirrors =
        json!([{ "name": "docker.io", "credentialsSecret": "hub" }, { "name": "a.io", "credentialsSecret": "hub" }]);
    for registry in [s3(), claim()] {
        for (workload, template) in workloads(&with_mirrors(registry, mirrors.clone())) {
            let environment = variables(&template);
            let config = load::load(&load::Sources { environment, ..load::Sources::default() }).unwrap();
            assert_eq!(check(&config), Vec::<String>::new());
            let volumes = template.spec.unwrap().volumes.unwrap();
            let volume = volumes.iter().find(|volume| volume.name == "mirrors");
            if workload == "r-index" {
                assert!(volume.is_none() && config.mirrors.file.is_none() && config.mirrors.credentials.is_empty());
                continue;
            }
            assert_eq!(config.mirrors.file, Some("/etc/roadstead/mirrors/mirrors.json".into()));
            assert_eq!(config.mirrors.credentials, ["/etc/roadstead/mirrors/credentials/hub"]);
            let secret = json!({ "name": "hub", "items": [{ "key": ".dockerconfigjson", "path": "credentials/hub" }] });
            let sources = json!([{ "configMap": { "name": "r-mirrors" } }, { "secret": secret }]);
            assert_eq!(json!(volume)["projected"]["sources"], sources);
        }
    }
}

#[test]
fn a_changed_definition_does_not_replace_the_pods() {
    let one = with_mirrors(s3(), json!([{ "name": "docker.io" }]));
    let two = with_mirrors(s3(), json!([{ "name": "quay.io" }, { "name": "docker.io", "fresh": "1m" }]));
    assert_eq!(workloads(&one), workloads(&two));
    assert_eq!(index_template_hash(&one), index_template_hash(&s3()));
}

#[test]
fn the_chart_decides_which_namespace_may_answer_nodes_for_an_upstream() {
    let check = |upstream| operator_config().check_node_mirror(&s3(), upstream);
    assert_eq!((check("docker.io"), check("registry.k8s.io")), (Ok(()), Ok(())));
    for upstream in ["quay.io", "ghcr.io", "docker.io:5000", "r.example.com"] {
        assert!(check(upstream).unwrap_err().contains(&format!("add ns/{upstream} to nodes.mirrors")));
    }
}
