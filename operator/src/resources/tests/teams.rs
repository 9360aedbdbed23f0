//! Which namespaces act for a team.

use serde_json::json;

use super::super::leader_lookup::AdminClientCache;
use super::super::membership::{self, RegistryRef};
use super::world::World;

/// The team `shop` of the Registry `images/images` has taken in the namespaces `shop` and `left`.
fn world() -> World {
    let world = World::default();
    world.object("registryteams", "RegistryTeam", "shop", &json!({ "registry": "images" }));
    world.change("registryteams/shop", &json!({ "status": { "namespaces": ["shop", "left"] } }));

    for (namespace, consent) in [("shop", json!("shop")), ("intruder", json!("shop")), ("left", json!(null))] {
        world.namespace(namespace, "images");
        let labels = json!({ "metadata": { "labels": { "team.roadstead.dev/images": consent } } });
        world.change(&format!("namespaces/{namespace}"), &labels);
    }
    world
}

#[tokio::test]
async fn a_namespace_acts_for_a_team_only_if_the_team_has_taken_it_in_and_it_consents() {
    let operator = world().operator();
    for (namespace, registry, expected) in [
        ("shop", "images/images", Ok("shop")),
        ("shop", "images/other", Err("NotInTeam")),
        ("shop", "other/images", Err("NotInTeam")),
        ("intruder", "images/images", Err("NotInTeam")),
        ("left", "images/images", Err("NotInTeam")),
    ] {
        let team = membership::team_of(&operator, RegistryRef::of(namespace, registry)).await;
        let team = team.map_err(|why| why.into_error().reason);
        assert_eq!(team, expected.map(str::to_owned), "{namespace} with {registry}");
    }
}

#[tokio::test]
async fn a_member_can_neither_apply_other_kinds_nor_put_a_path_into_the_name_of_a_registry() {
    let operator = world().operator();
    let clients = AdminClientCache::default();
    for (registry, serves_teams) in [("images/images", false), ("images/../secrets/key", true), ("/images", true)] {
        let connected = membership::connect(&operator, &clients, RegistryRef::of("shop", registry), serves_teams).await;
        assert_eq!(connected.unwrap_err().into_error().reason, "Refused", "{registry}");
    }
}

#[test]
fn the_looks_at_unchanged_teams_do_not_grow_with_their_number() {
    let seconds = [1, 75, 300, 750, 100_000].map(|teams| super::super::resync_interval(teams).as_secs());
    assert_eq!(seconds, [30, 30, 120, 300, 300]);
}

#[test]
fn only_what_users_change_causes_a_reconciliation() {
    let hash = |more: serde_json::Value| {
        let mut metadata = json!({ "name": "shop", "generation": 1 });
        metadata.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let metadata = serde_json::from_value(metadata).unwrap();
        super::super::what_users_change(&k8s_openapi::api::core::v1::Secret { metadata, ..Default::default() })
    };

    let plain = hash(json!({}));
    assert_eq!(hash(json!({ "resourceVersion": "2", "finalizers": ["roadstead.dev/access"] })), plain);
    for change in [
        json!({ "generation": 2 }),
        json!({ "deletionTimestamp": "2027-01-01T00:00:00Z" }),
        json!({ "annotations": { "roadstead.dev/adopt": "true" } }),
    ] {
        assert_ne!(hash(change.clone()), plain, "{change}");
    }
}
