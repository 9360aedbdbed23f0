//! Access that must end, although no finalizer ends it: after a restore, after the deletion of a Registry, and with a pull secret.

use serde_json::{Value, json};

use super::super::AccessResource;
use super::super::orphans::delete_orphans;
use super::world::World;
use super::{ROBOT, USER, world};
use crate::crd::{Registry, RegistryPolicy, RegistryRetention, RegistryRobot, RegistryUser, RegistryWebhook};

const POLICY: &str = "registrypolicies/team";

/// Whether a reconciliation in this epoch sends a call to the registry.
async fn sends<K: AccessResource>(world: &World, path: &str, epoch: Option<u64>, call: &str) -> bool {
    world.writes();
    world.reconcile_with::<K>(path, Ok(world.admin_client().with_epoch(epoch))).await.unwrap();
    world.writes().contains(&format!("registry {call}"))
}

#[tokio::test]
async fn secrets_are_applied_again_once_in_each_new_epoch() {
    let world = world();
    let spec = json!({ "registry": "images", "url": "https://hook", "repositories": ["team/**"] });
    world.object("registrywebhooks", "RegistryWebhook", "hook", &spec);
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    world.reconcile::<RegistryWebhook>("registrywebhooks/hook").await.unwrap();

    // The first epoch that an object records is no restore.
    for (epoch, is_sent) in [(1, false), (1, false), (2, true), (2, false)] {
        assert_eq!(sends::<RegistryUser>(&world, USER, Some(epoch), "PUT users/alice/password").await, is_sent);
        assert_eq!(
            sends::<RegistryWebhook>(&world, "registrywebhooks/hook", Some(epoch), "PUT webhooks/hook").await,
            is_sent
        );
    }
}

/// A user, a robot and a policy that objects manage, and a user that none does.
async fn managed_world() -> World {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    world.reconcile::<RegistryPolicy>(POLICY).await.unwrap();
    world.create_in_registry("users/by-hand", &json!({}));
    world
}

/// What the registry still has after its orphans were deleted.
async fn survivors(world: &World, bootstrap: Value) -> Vec<&'static str> {
    let spec = json!({ "hostname": "r.example.com", "storage": { "claim": {} }, "bootstrap": bootstrap });
    let metadata = json!({ "name": "images", "namespace": "images" });
    let registry =
        json!({ "apiVersion": "roadstead.dev/v1alpha1", "kind": "Registry", "metadata": metadata, "spec": spec });
    let registry: Registry = serde_json::from_value(registry).unwrap();

    delete_orphans(&world.operator(), &registry, &world.admin_client()).await.unwrap();
    let all = ["users/alice", "robots/nodes", "policies/team", "users/by-hand"];
    all.into_iter().filter(|path| !world.in_registry(path).is_null()).collect()
}

#[tokio::test]
async fn what_a_deleted_object_has_made_is_deleted_when_its_registry_is_back() {
    let world = managed_world().await;
    assert_eq!(survivors(&world, Value::Null).await.len(), 4);

    world.delete(&format!("images/{ROBOT}"));
    world.change(POLICY, &json!({ "spec": { "registry": "another" } }));
    assert_eq!(survivors(&world, json!({ "backup": "b", "takeOver": true })).await, ["users/alice", "users/by-hand"]);

    world.delete(&format!("images/{USER}"));
    assert_eq!(survivors(&world, Value::Null).await, ["users/by-hand"]);
}

#[tokio::test]
async fn an_orphan_loses_what_it_grants_or_deletes_and_keeps_what_it_protects() {
    let world = managed_world().await;
    let denial = json!({ "subjects": ["everyone"], "repositories": ["secret/**"], "deny": ["pull"] });
    let grant = json!({ "subjects": ["everyone"], "repositories": ["team/**"], "role": "pull" });
    world.change(POLICY, &json!({ "spec": { "rules": [grant, denial] } }));
    world.reconcile::<RegistryPolicy>(POLICY).await.unwrap();
    let removal = json!([{ "tags": ["*"], "idleFor": "2w" }]);
    let spec = json!({ "registry": "images", "repositories": ["team/**"], "keep": ["v*"], "remove": removal, "mode": "Remove" });
    world.object("registryretentions", "RegistryRetention", "old", &spec);
    world.reconcile::<RegistryRetention>("registryretentions/old").await.unwrap();

    world.delete(&format!("images/{POLICY}"));
    world.delete("images/registryretentions/old");
    survivors(&world, Value::Null).await;

    assert_eq!(world.in_registry("policies/team")["rules"], json!([denial]));
    let retention = &world.in_registry("retentions/old")["definition"];
    assert!(retention["keep"] == json!(["v*"]) && retention["mode"] == "Report", "{retention}");
    assert!(world.writes().contains(&"event GuardStays".to_owned()));
}

#[tokio::test]
async fn a_copy_and_a_restore_whose_objects_are_still_to_come_keep_everything() {
    let world = managed_world().await;
    world.delete(&format!("images/{ROBOT}"));
    assert_eq!(survivors(&world, json!({ "backup": "b" })).await.len(), 4);

    world.delete(&format!("images/{USER}"));
    world.delete(&format!("images/{POLICY}"));
    assert_eq!(survivors(&world, json!({ "backup": "b", "takeOver": true })).await.len(), 4);
}

#[tokio::test]
async fn a_namespace_that_loses_its_pull_secret_loses_its_token_at_once() {
    let world = world();
    world.change(ROBOT, &json!({ "spec": { "pullSecret": { "namespaces": ["leaver", "stayer"] } } }));
    for namespace in ["leaver", "stayer"] {
        world.namespace(namespace, "images");
    }
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    let known = world.token("leaver").unwrap();

    world.namespace("leaver", "elsewhere");
    assert_eq!(world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err().reason, "NoConsent");
    assert!(!world.is_valid_token(&known));
    assert!(world.is_valid_token(&world.token("stayer").unwrap()));

    world.namespace("stayer", "elsewhere");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err();
    assert_eq!(world.token_count(), 0);
}
