//! Azure Blob Storage, Cloud Storage and a shared volume.

use std::path::Path;

use roadstead_config::{Config, StorageKind};

use super::*;

fn on(storage: &Value) -> Registry {
    registry(json!({ "hostname": "r.example.com", "storage": storage, "bootstrap": { "archive": {} } }))
}

fn shared() -> Registry {
    on(&json!({ "shared": { "claimName": "layers" } }))
}

/// The templates of the index and of the pods that serve clients, each with the configuration that it gives the server.
fn configured(registry: &Registry) -> Vec<(Value, Config)> {
    let with_config = |(workload, template): (String, PodTemplateSpec)| {
        assert_eq!(restricted::violations(&template), Vec::<String>::new(), "{workload}");
        let mut environment = variables(&template);
        // A key of Azure is in base64.
        for (_, value) in environment.iter_mut().filter(|(name, _)| name.ends_with("ACCOUNT_KEY")) {
            *value = "a2V5".into();
        }
        let config = load::load(&load::Sources { environment, ..load::Sources::default() }).unwrap();
        assert_eq!(check(&config), Vec::<String>::new(), "{workload}");
        (json!(template), config)
    };
    let all: Vec<_> = workloads(registry).into_iter().map(with_config).collect();
    assert_eq!(all.len(), 2);
    all
}

fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array().unwrap().iter().find(|item| item["name"] == name)
}

/// The volume `store` of a pod, and its mount.
fn store(template: &Value) -> (&Value, &Value) {
    let spec = &template["spec"];
    (named(&spec["volumes"], "store").unwrap(), named(&spec["containers"][0]["volumeMounts"], "store").unwrap())
}

#[test]
fn all_pods_open_the_container_in_azure_with_the_key_of_the_secret() {
    let endpoint = "http://azurite.test.svc:10000/account";
    let azure = json!({
        "account": "account", "container": "images", "prefix": "prod", "endpoint": endpoint, "credentials": { "secretName": "keys" },
    });
    for (template, config) in configured(&on(&json!({ "azure": azure }))) {
        let azure = &config.storage.azure;
        assert_eq!(config.storage.kind, StorageKind::Azure);
        assert_eq!(
            [azure.account.as_str(), azure.container.as_str(), azure.prefix.as_str()],
            ["account", "images", "prod"]
        );
        assert_eq!(azure.endpoint.as_deref(), Some(endpoint));
        let key =
            named(&template["spec"]["containers"][0]["env"], &variable::variable_name("storage.azure.account_key"));
        assert_eq!(key.unwrap()["valueFrom"]["secretKeyRef"], json!({ "name": "keys", "key": "accountKey" }));
        assert!(template["metadata"]["labels"].get(AZURE_IDENTITY_LABEL).is_none());
    }
}

#[test]
fn an_identity_in_azure_labels_the_pods_and_replaces_them_when_it_changes() {
    let with_client = |id: &str| {
        let identity = json!({ "serviceAccountAnnotations": { "azure.workload.identity/client-id": id } });
        on(&json!({ "azure": { "account": "account", "container": "images", "workloadIdentity": identity } }))
    };
    let registry = with_client("a");
    for (template, _) in configured(&registry) {
        assert_eq!(template["metadata"]["labels"][AZURE_IDENTITY_LABEL], "true");
        let account = object(&registry, "ServiceAccount", template["spec"]["serviceAccountName"].as_str().unwrap());
        assert_eq!(account["metadata"]["annotations"]["azure.workload.identity/client-id"], "a");
    }
    assert_ne!(index_template_hash(&registry), index_template_hash(&with_client("b")));
}

#[test]
fn all_pods_have_the_key_of_google_as_a_file() {
    let gcs = json!({ "bucket": "images", "credentials": { "secretName": "keys", "key": "mine" } });
    for (template, config) in configured(&on(&json!({ "gcs": gcs }))) {
        assert_eq!((config.storage.kind, config.storage.gcs.bucket.as_str()), (StorageKind::Gcs, "images"));
        let (volume, mount) = store(&template);
        assert_eq!(volume["secret"]["secretName"], "keys");
        assert_eq!(volume["secret"]["items"], json!([{ "key": "mine", "path": "key.json" }]));
        assert_eq!(config.storage.gcs.key_file, Some(Path::new(mount["mountPath"].as_str().unwrap()).join("key.json")));
    }
}

#[test]
fn all_pods_write_to_the_shared_volume_and_know_the_index_nodes() {
    for (template, config) in configured(&shared()) {
        let (volume, mount) = store(&template);
        assert_eq!(volume["persistentVolumeClaim"], json!({ "claimName": "layers" }));
        assert_eq!(*mount, json!({ "name": "store", "mountPath": config.store_directory() }));
        assert!(!config.store_directory().starts_with(&config.server.data));
        assert!(config.archive.enabled);
        assert_eq!(config.cluster.index.len(), 5);
        assert_eq!(template["spec"]["securityContext"]["fsGroupChangePolicy"], "OnRootMismatch");
    }
    assert!(objects(&shared()).iter().all(|object| object.name != "layers"));
}

#[test]
fn a_restore_reads_the_shared_volume() {
    let set =
        index_stateful_set(&shared(), &operator_config(), &PlanDecisions { restores: true, ..decisions(&shared()) });
    let template = &set.value["spec"]["template"];
    assert_eq!(named(&template["spec"]["initContainers"][0]["volumeMounts"], "store"), Some(store(template).1));
}

#[test]
fn a_shared_volume_is_cached_only_on_request() {
    for (cache, is_enabled, has_disk) in
        [(json!(null), false, false), (json!({}), true, true), (json!({ "size": 0 }), true, false)]
    {
        let mut registry = shared();
        registry.spec.cache = serde_json::from_value(cache.clone()).unwrap();
        let (template, config) = configured(&registry).pop().unwrap();
        assert_eq!(config.is_cache_enabled(), is_enabled, "{cache}");
        assert_eq!(named(&template["spec"]["volumes"], "cache").is_some(), has_disk, "{cache}");
        assert_eq!(index_template_hash(&registry), index_template_hash(&shared()), "{cache}");
    }
}

#[test]
fn a_setting_replaces_a_default_of_the_shared_volume() {
    let mut registry = shared();
    registry.spec.settings.insert("archive.enabled".into(), "false".into());
    for (_, template) in workloads(&registry) {
        let archive = variables(&template).into_iter().filter(|(name, _)| name == "ROADSTEAD_ARCHIVE_ENABLED");
        assert_eq!(archive.map(|(_, value)| value).collect::<Vec<_>>(), ["false"]);
    }
}
