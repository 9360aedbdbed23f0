//! Quotas, issuers, retention policies, webhooks and releases.

use serde_json::{Value, json};

use roadstead_api::exceptions::Exception;
use roadstead_api::gates::Gate;
use roadstead_api::limits::Limit;
use roadstead_api::stored::Stored;

use super::super::AccessResource;
use super::world::World;
use crate::crd::document::Document;
use crate::crd::{
    RegistryIssuer, RegistryPolicy, RegistryQuota, RegistryRelease, RegistryRetention, RegistryRobot, RegistryWebhook,
};

/// A world with the object `team`, and the path of that object.
fn world<K: AccessResource>(mut spec: Value) -> (World, String) {
    let (world, plural) = (World::default(), K::plural(&()));
    spec["registry"] = json!("images");
    world.object(&plural, &K::kind(&()), "team", &spec);
    (world, format!("{plural}/team"))
}

fn calls(world: &World) -> Vec<String> {
    world
        .writes()
        .into_iter()
        .filter(|write| write.starts_with("registry ") && !write.contains(" managed-by/"))
        .collect()
}

fn retention() -> Value {
    let rule = json!({ "tags": ["*"], "idleFor": "2w", "beyondNewest": 3, "count": "Images", "orderBy": "Pushed" });
    json!({ "repositories": ["team/**"], "remove": [rule], "mode": "Remove" })
}

async fn is_kept_equal<K: AccessResource>(spec: Value, drift: Value) {
    let (world, path) = world::<K>(spec);
    let document = format!("{}/team", K::KIND);
    for (drift, expected) in [(None, 1), (None, 0), (Some(drift), 1)] {
        drift.inspect(|drift| world.change_in_registry(&document, drift));
        world.reconcile::<K>(&path).await.unwrap();
        assert_eq!(calls(&world), vec![format!("registry PUT {document}"); expected]);
    }
    world.delete_object::<K>(&path, true).await.unwrap();
    assert!(world.in_registry(&document).is_null());
}

#[tokio::test]
async fn a_document_is_put_once_corrected_and_deleted_with_its_object() {
    let other = json!({ "definition": { "repositories": ["other"] } });
    is_kept_equal::<RegistryQuota>(json!({ "repositories": "team/**", "bytes": "1Gi" }), json!({ "bytes": 1 })).await;
    let issuer = json!({ "issuer": "https://x", "audiences": ["x"], "rules": [{ "claims": {} }] });
    is_kept_equal::<RegistryIssuer>(issuer, json!({ "audiences": ["y"] })).await;
    is_kept_equal::<RegistryRetention>(retention(), other.clone()).await;
    is_kept_equal::<RegistryWebhook>(json!({ "url": "https://hook", "repositories": ["team/**"] }), other).await;
}

#[tokio::test]
async fn a_gate_is_kept_equal_and_shows_why_it_is_refused() {
    type RegistryGate = Document<Stored<Gate>>;
    let spec = json!({ "repositories": ["prod/**"], "mode": "Enforce", "signedBy": [{ "key": "a key" }] });
    is_kept_equal::<RegistryGate>(spec.clone(), json!({ "spec": { "mode": "Report" } })).await;
    let (world, path) = world::<RegistryGate>(spec);
    world.refuse("PUT gates/team", 400, "signedBy[0].key: it is not PEM");
    let error = world.reconcile::<RegistryGate>(&path).await.unwrap_err();
    assert_eq!((error.reason, error.message.as_str()), ("Refused", "signedBy[0].key: it is not PEM"));
    let signer = json!({ "key": "a key", "predicate": null });
    world.change(&path, &json!({ "spec": { "signedBy": [signer] } }));
    assert!(world.reconcile::<RegistryGate>(&path).await.unwrap_err().message.contains("predicate: there is no value"));
}

#[tokio::test]
async fn a_new_gate_needs_a_mode_and_an_existing_one_keeps_what_its_object_omits() {
    type RegistryGate = Document<Stored<Gate>>;
    let (world, path) =
        world::<RegistryGate>(json!({ "repositories": ["prod/**"], "vulnerabilities": { "severity": "high" } }));
    assert!(world.reconcile::<RegistryGate>(&path).await.unwrap_err().message.contains("a new gate needs one"));

    world.change(&path, &json!({ "spec": { "mode": "Warn", "vulnerabilities": { "fixable": true } } }));
    world.reconcile::<RegistryGate>(&path).await.unwrap();
    world.writes();

    world.change(&path, &json!({ "spec": { "mode": null, "vulnerabilities": { "fixable": null } } }));
    world.reconcile::<RegistryGate>(&path).await.unwrap();
    assert_eq!(calls(&world), Vec::<String>::new());
}

#[tokio::test]
async fn a_pattern_with_the_host_name_of_the_registry_is_refused_in_each_kind() {
    async fn is_refused<K: AccessResource>(spec: Value) {
        let (world, path) = world::<K>(spec);
        let error = world.reconcile::<K>(&path).await.unwrap_err();
        assert!(error.reason == "Refused" && error.message.contains("the host of this registry"), "{error:?}");
        assert_eq!(calls(&world), Vec::<String>::new());
    }

    let pattern = "registry.example.com/team/**";
    let rule = json!({ "subjects": ["everyone"], "repositories": [pattern], "deny": ["pull"] });
    is_refused::<RegistryPolicy>(json!({ "rules": [rule] })).await;
    is_refused::<RegistryRobot>(json!({ "grants": [{ "repositories": pattern, "role": "pull" }] })).await;
    is_refused::<RegistryRetention>(json!({ "repositories": [pattern], "keep": ["v*"] })).await;
    is_refused::<RegistryQuota>(json!({ "repositories": pattern, "tags": 1 })).await;
}

#[tokio::test]
async fn an_expired_exception_is_applied_and_says_so() {
    type RegistryException = Document<Stored<Exception>>;
    let spec = json!({ "advisory": "CVE-2099-1", "repositories": ["a"], "reason": "unused", "expires": "2020-01-01" });
    let (world, path) = world::<RegistryException>(spec);
    assert!(world.reconcile::<RegistryException>(&path).await.unwrap().message.contains("expired at 2020-01-01"));
}

#[tokio::test]
async fn a_limit_is_kept_equal_to_its_object_and_an_invalid_one_is_refused() {
    type RegistryLimit = Document<Stored<Limit>>;
    let spec = json!({ "subjects": ["robot:ci"], "requestsPerSecond": 100, "bandwidth": "50Mi" });
    is_kept_equal::<RegistryLimit>(spec, json!({ "spec": { "bandwidth": "1Mi" } })).await;

    let (world, path) = world::<RegistryLimit>(json!({ "subjects": ["robot:ci"] }));
    assert!(world.reconcile::<RegistryLimit>(&path).await.unwrap_err().message.contains("bandwidth or both"));
}

#[tokio::test]
async fn a_brake_shows_in_the_condition_and_each_annotation_confirms_once() {
    let (world, path) = world::<RegistryRetention>(retention());
    world.reconcile::<RegistryRetention>(&path).await.unwrap();
    world.change_in_registry(
        "retentions/team",
        &json!({ "braked": 1, "brakes": [{ "repository": "team/a", "tags": 40, "of": 50 }] }),
    );
    let error = world.reconcile::<RegistryRetention>(&path).await.unwrap_err();
    assert!(
        error.reason == "Braked"
            && error.message.contains("40 of 50")
            && error.message.contains("roadstead.dev/confirm"),
        "{error:?}"
    );
    world.change(&path, &json!({ "metadata": { "annotations": { "roadstead.dev/confirm": "1" } } }));
    world.writes();
    world.reconcile::<RegistryRetention>(&path).await.unwrap();
    assert_eq!(world.reconcile::<RegistryRetention>(&path).await.unwrap_err().reason, "Braked");
    assert_eq!(calls(&world), ["registry POST retentions/team/confirm"]);
}

#[tokio::test]
async fn a_webhook_reads_only_a_marked_secret_and_follows_its_changes() {
    let (world, path) = world::<RegistryWebhook>(json!({ "secretName": "hook", "repositories": ["team/**"] }));
    world.secret("images", "hook", "1", "");
    assert_eq!(world.reconcile::<RegistryWebhook>(&path).await.unwrap_err().reason, "ForeignSecret");
    for (version, encoded, url) in [("2", "aHR0cHM6Ly9hCg==", "https://a"), ("3", "aHR0cHM6Ly9i", "https://b")] {
        let metadata = json!({ "resourceVersion": version, "labels": { "roadstead.dev/webhook": "true" } });
        world.change("images/secrets/hook", &json!({ "metadata": metadata, "data": { "url": encoded } }));
        world.reconcile::<RegistryWebhook>(&path).await.unwrap();
        assert_eq!(world.in_registry("webhooks/team")["sent"]["url"], url);
    }
    world.change_in_registry("webhooks/team", &json!({ "error": "https://b has answered 500" }));
    assert_eq!(world.reconcile::<RegistryWebhook>(&path).await.unwrap_err().reason, "DeliveryFailing");
}

#[tokio::test]
async fn a_webhook_has_the_checksum_that_the_previous_release_has_recorded() {
    let (world, path) = world::<RegistryWebhook>(
        json!({ "url": "https://hook", "repositories": ["a"], "tags": ["v*"], "format": "slack" }),
    );
    world.reconcile::<RegistryWebhook>(&path).await.unwrap();
    let recorded = concat!(
        r#"[{"registry":"images","url":"https://hook","repositories":["a"],"tags":["v*"],"format":"slack"},"#,
        r#"{"repositories":["a"],"tags":["v*"],"events":["tag.set"],"format":"slack","registryUrl":"https://registry.example.com"},null]"#,
    );
    assert_eq!(
        world.get(&path)["status"]["applied"]["sum"],
        roadstead_types::digest::sha256_hex(recorded.as_bytes())[..16]
    );
}

#[tokio::test]
async fn a_release_is_made_once_for_each_spec() {
    let moves = |from: &str| json!({ "moves": [{ "from": from, "to": "prod:stable" }] });
    let (world, path) = world::<RegistryRelease>(moves("build:1"));
    for (from, expected) in [("build:1", 1), ("build:1", 0), ("build:2", 1)] {
        world.change(&path, &json!({ "spec": moves(from) }));
        world.reconcile::<RegistryRelease>(&path).await.unwrap();
        assert_eq!(calls(&world).len(), expected);
    }
    assert_eq!(world.get(&path)["status"]["position"], 81);
    world.delete_object::<RegistryRelease>(&path, true).await.unwrap();
    assert_eq!(calls(&world), [""; 0]);
}

#[tokio::test]
async fn an_object_whose_condition_has_no_value_changes_nothing_in_the_registry() {
    let mut spec = retention();
    spec["remove"][0]["beyondNewest"] = Value::Null;
    let (world, path) = world::<RegistryRetention>(spec);
    let error = world.reconcile::<RegistryRetention>(&path).await.unwrap_err();
    assert!(error.reason == "Refused" && error.message.starts_with("spec.remove[0].beyondNewest: "), "{error:?}");
    assert_eq!(calls(&world), [""; 0]);
}

#[tokio::test]
async fn a_quota_takes_the_sizes_of_the_command_line_and_refuses_thousandths_of_a_byte() {
    let (world, path) = world::<RegistryQuota>(json!({ "repositories": "team/**", "bytes": "500m" }));
    assert_eq!(world.reconcile::<RegistryQuota>(&path).await.unwrap_err().reason, "Refused");
    assert_eq!(calls(&world), [""; 0]);
    world.change(&path, &json!({ "spec": { "bytes": "10GiB" } }));
    world.reconcile::<RegistryQuota>(&path).await.unwrap();
    assert_eq!(world.in_registry("quotas/team")["bytes"], 10_u64 << 30);
}
