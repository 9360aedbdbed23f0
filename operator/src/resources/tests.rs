//! Tests of the access controllers against simulated servers: the Kubernetes API and the registry are maps.

#![allow(clippy::unwrap_used, reason = "a test")]

mod applied_again;
mod documents;
mod left_behind;
mod scanners;
mod teams;
mod world;

use serde_json::{Value, json};

use super::leader_lookup::Unavailable;
use super::{Ownership, ReconcileError, ownership};
use crate::crd::access::Applied;
use crate::crd::{RegistryPolicy, RegistryRobot, RegistryUser};
use world::World;

const USER: &str = "registryusers/alice";
const ROBOT: &str = "registryrobots/nodes";

fn world() -> World {
    let world = World::default();
    world.secret("images", "alice", "1", "c2VjcmV0LW9uZQ==");
    world.object(
        "registryusers",
        "RegistryUser",
        "alice",
        &json!({
            "registry": "images", "passwordSecret": { "name": "alice" }, "groups": ["dev"],
        }),
    );
    world.object(
        "registryrobots",
        "RegistryRobot",
        "nodes",
        &json!({
            "registry": "images", "grants": [{ "repositories": "team/**", "role": "pull" }],
            "pullSecret": { "name": "pull", "namespaces": ["images", "team"], "rotate": "24h" },
        }),
    );
    world.object(
        "registrypolicies",
        "RegistryPolicy",
        "team",
        &json!({
            "registry": "images", "rules": [{ "subjects": ["group:dev"], "repositories": ["team/**"], "role": "push" }],
        }),
    );
    world.namespace("team", "");
    world
}

#[test]
fn an_object_manages_what_it_created_or_adopted() {
    let applied = |name: &str, sum: Option<&str>| Applied { name: name.into(), sum: sum.map(str::to_owned) };
    for (what, is_there, applied, looks_ours, adopts, expected) in [
        ("it does not exist", false, None, false, false, Ownership::Absent),
        ("it was deleted", false, Some(applied("a", Some("x"))), false, true, Ownership::Absent),
        ("the object created it", true, Some(applied("a", Some("x"))), false, false, Ownership::Managed),
        (
            "the object was about to create it, and it matches",
            true,
            Some(applied("a", None)),
            true,
            false,
            Ownership::Managed,
        ),
        (
            "the object was about to create it, but it differs",
            true,
            Some(applied("a", None)),
            false,
            false,
            Ownership::Unmanaged,
        ),
        ("it only matches", true, None, true, false, Ownership::Unmanaged),
        ("the object created another one", true, Some(applied("b", Some("x"))), true, false, Ownership::Unmanaged),
        ("the object adopts it", true, None, false, true, Ownership::Managed),
    ] {
        assert_eq!(ownership(is_there, "a", applied.as_ref(), looks_ours, adopts), expected, "{what}");
    }
}

#[tokio::test]
async fn a_user_is_created_once_and_then_nothing_is_written() {
    let world = world();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    let account = world.in_registry("users/alice");
    assert_eq!((&account["groups"], &account["password"]), (&json!(["dev"]), &json!("secret-one")));
    assert_eq!(account["description"], "RegistryUser images/alice");
    assert_eq!(world.get(USER)["metadata"]["finalizers"], json!(["roadstead.dev/access"]));
    world.writes();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    assert_eq!(world.writes(), Vec::<String>::new());
}

#[tokio::test]
async fn changes_of_the_secret_are_applied_and_changes_in_the_registry_are_reverted() {
    let world = world();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    world.secret("images", "alice", "2", "c2VjcmV0LXR3bw==");
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    assert_eq!(world.in_registry("users/alice")["password"], "secret-two");
    world.change_in_registry("users/alice", &json!({ "groups": ["dev", "release"] }));
    world.writes();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    assert_eq!(world.in_registry("users/alice")["groups"], json!(["dev"]));
    assert_eq!(world.writes(), ["registry PATCH users/alice", "event Corrected"]);
}

#[tokio::test]
async fn a_user_can_be_disabled_without_a_secret() {
    let world = world();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    world.delete("images/secrets/alice");
    world.change(USER, &json!({ "spec": { "disabled": true } }));
    assert_eq!(world.reconcile::<RegistryUser>(USER).await.unwrap_err().reason, "SecretMissing");
    assert_eq!(world.in_registry("users/alice")["disabled"], true);
}

#[tokio::test]
async fn an_existing_account_is_only_changed_after_its_adoption() {
    let world = world();
    world.create_in_registry("users/alice", &json!({ "description": "ours since long", "groups": ["admins"] }));
    for _ in 0..2 {
        let error = world.reconcile::<RegistryUser>(USER).await.unwrap_err();
        assert_eq!(error.reason, "Exists");
        assert!(error.message.contains("roadstead.dev/adopt=true"), "{}", error.message);
    }
    assert_eq!(world.in_registry("users/alice")["groups"], json!(["admins"]));
    world.delete_object::<RegistryUser>(USER, true).await.unwrap();
    assert_eq!(world.in_registry("users/alice")["groups"], json!(["admins"]), "the account still exists");
    world.change(USER, &json!({ "metadata": { "annotations": { "roadstead.dev/adopt": "true" } } }));
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    let account = world.in_registry("users/alice");
    assert_eq!((&account["groups"], &account["password"]), (&json!(["dev"]), &json!("secret-one")));
}

#[tokio::test]
async fn a_user_and_a_robot_cannot_have_the_same_name() {
    let world = world();
    world.create_in_registry("robots/alice", &json!({ "kind": "robot" }));
    world.change(USER, &json!({ "metadata": { "annotations": { "roadstead.dev/adopt": "true" } } }));
    assert_eq!(world.reconcile::<RegistryUser>(USER).await.unwrap_err().reason, "Exists");
    assert!(!world.writes().contains(&"registry POST users".to_owned()));
}

#[tokio::test]
async fn errors_of_the_registry_are_reported_unchanged() {
    let world = world();
    world.refuse("POST users", 400, "a password has 8 to 1024 bytes");
    let error = world.reconcile::<RegistryUser>(USER).await.unwrap_err();
    assert_eq!((error.reason, error.message.as_str()), ("Refused", "a password has 8 to 1024 bytes"));
    world.refuse("POST users", 503, "no majority");
    assert_eq!(world.reconcile::<RegistryUser>(USER).await.unwrap_err().reason, "RegistryNotReady");
}

#[tokio::test]
async fn a_refused_object_is_stalled_unless_its_registry_is_being_changed() {
    let world = world();
    world.refuse("POST users", 400, "no");
    for is_changing in [true, false] {
        let admin_client = world.admin_client().with_changing(is_changing);
        let error = world.reconcile_with::<RegistryUser>(USER, Ok(admin_client)).await.unwrap_err();
        assert_eq!(error.unfinished().stalls_after.is_zero(), !is_changing);
    }
}

#[tokio::test]
async fn a_deleted_object_deletes_its_account() {
    let world = world();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    world.delete_object::<RegistryUser>(USER, true).await.unwrap();
    assert!(world.in_registry("users/alice").is_null());
    assert_eq!(world.get(USER)["metadata"]["finalizers"], json!([]));
}

#[tokio::test]
async fn an_object_is_deleted_without_its_registry_but_waits_for_a_paused_one() {
    let world = world();
    world.reconcile::<RegistryUser>(USER).await.unwrap();
    let paused = Unavailable::Temporary(ReconcileError::new("Paused", "it is paused"));
    assert_eq!(world.delete_object_with::<RegistryUser>(USER, Err(paused)).await.unwrap_err().reason, "Paused");
    assert_eq!(world.get(USER)["metadata"]["finalizers"], json!(["roadstead.dev/access"]));
    world.delete_object::<RegistryUser>(USER, false).await.unwrap();
    assert_eq!(world.get(USER)["metadata"]["finalizers"], json!([]));
    assert!(!world.in_registry("users/alice").is_null(), "the registry received no call");
}

#[tokio::test]
async fn a_policy_is_kept_equal_to_its_object() {
    let (world, path) = (world(), "registrypolicies/team");
    world.reconcile::<RegistryPolicy>(path).await.unwrap();
    assert_eq!(world.in_registry("policies/team")["rules"][0]["role"], "push");
    world.writes();
    world.reconcile::<RegistryPolicy>(path).await.unwrap();
    assert_eq!(world.writes(), Vec::<String>::new());
    world.change_in_registry("policies/team", &json!({ "rules": [] }));
    world.reconcile::<RegistryPolicy>(path).await.unwrap();
    assert_eq!(world.writes(), ["registry PUT policies/team", "event Corrected"]);
    world.delete_object::<RegistryPolicy>(path, true).await.unwrap();
    assert!(world.in_registry("policies/team").is_null());
}

#[tokio::test]
async fn a_rule_for_an_impossible_name_is_refused_unless_it_is_already_applied() {
    let (world, path) = (world(), "registrypolicies/team");
    world.reconcile::<RegistryPolicy>(path).await.unwrap();
    let rules = json!([{ "subjects": ["group:Contractors"], "repositories": ["team/**"], "deny": ["pull"] }]);
    world.change(path, &json!({ "spec": { "rules": rules } }));
    world.writes();
    let error = world.reconcile::<RegistryPolicy>(path).await.unwrap_err();
    assert!(error.reason == "Refused" && error.message.contains("group:contractors"), "{error:?}");
    assert_eq!(world.writes(), Vec::<String>::new());
    // An issuer provides this group.
    let issuer =
        json!({ "name": "corp", "issuer": "https://x", "audiences": ["x"], "rules": [{ "groups": ["Contractors"] }] });
    world.create_in_registry("issuers", &json!({ "issuers": [issuer] }));
    world.reconcile::<RegistryPolicy>(path).await.unwrap();
    // A policy that an earlier version applied stays valid.
    world.change_in_registry("issuers", &json!({ "issuers": [] }));
    world.reconcile::<RegistryPolicy>(path).await.unwrap();
    assert_eq!(world.in_registry("policies/team")["rules"], rules);
}

#[tokio::test]
async fn other_namespaces_have_the_secret_while_they_consent() {
    let world = world();
    let error = world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err();
    assert_eq!(error.reason, "NoConsent");
    assert!(world.token("images").is_some() && world.token("team").is_none());
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert_eq!(world.token("team"), world.token("images"), "both have the same");
    world.writes();
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert_eq!(world.writes(), Vec::<String>::new());
    world.namespace("team", "other");
    assert_eq!(world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err().reason, "NoConsent");
    assert!(world.token("images").is_some() && world.token("team").is_none());
}

#[tokio::test]
async fn withdrawn_consent_also_counts_while_the_registry_is_unreachable() {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    world.namespace("team", "");
    for (reason, is_there) in [("Paused", true), ("RegistryNotReady", false)] {
        let unavailable = Unavailable::Temporary(ReconcileError::new(reason, "not now"));
        assert_eq!(world.reconcile_with::<RegistryRobot>(ROBOT, Err(unavailable)).await.unwrap_err().reason, reason);
        assert_eq!(world.token("team").is_some(), is_there, "{reason}");
    }
    assert!(world.token("images").is_some());
}

#[tokio::test]
async fn a_changed_pull_secret_is_restored_with_the_token_of_another() {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    let token = world.token("images");
    world.delete("team/secrets/pull");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert_eq!(world.token("team"), token);
    world.change("team/secrets/pull", &json!({ "data": { ".dockerconfigjson": "e30=" } }));
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert_eq!((world.token("team"), world.token_count()), (token.clone(), 1));
    for namespace in ["images", "team"] {
        world.delete(&format!("{namespace}/secrets/pull"));
    }
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert!(world.token("team").is_some() && world.token("team") != token, "no Secret has the previous token");
}

#[tokio::test]
async fn the_previous_token_stays_valid_until_the_next_rotation() {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    let mut seen = vec![world.token("team")];
    for round in 1..4 {
        world.change(ROBOT, &json!({ "metadata": { "annotations": { "roadstead.dev/rotate": round.to_string() } } }));
        for _ in 0..2 {
            world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
        }
        seen.push(world.token("team"));
        let valid: Vec<bool> = seen.iter().flatten().map(|token| world.is_valid_token(token)).collect();
        assert_eq!(valid.iter().rev().take(2).collect::<Vec<_>>(), [&true, &true], "{round}");
        assert_eq!(valid.iter().filter(|is_valid| **is_valid).count(), 2, "{round}: {valid:?}");
    }
    // The operator does not delete tokens that users have issued.
    world.create_in_registry("robots/nodes/tokens/his", &json!({ "id": "his", "description": "laptop" }));
    world.change(ROBOT, &json!({ "metadata": { "annotations": { "roadstead.dev/rotate": "again" } } }));
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert!(!world.in_registry("robots/nodes/tokens/his").is_null());
}

#[tokio::test]
async fn a_secret_that_does_not_belong_to_the_robot_is_never_written() {
    let world = world();
    world.namespace("team", "images");
    world.secret("team", "pull", "1", "eA==");
    let error = world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err();
    assert_eq!(error.reason, "SecretTaken");
    assert!(error.message.contains("pull in team"), "{}", error.message);
    assert_eq!(world.get("team/secrets/pull")["data"], json!({ "password": "eA==" }));
    assert!(world.token("images").is_some());
    world.delete_object::<RegistryRobot>(ROBOT, true).await.unwrap();
    assert_eq!(world.get("team/secrets/pull")["data"], json!({ "password": "eA==" }));
    assert!(world.get("images/secrets/pull").is_null() && world.in_registry("robots/nodes").is_null());
}

#[tokio::test]
async fn a_namespace_without_permissions_does_not_affect_the_others() {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    let before = world.token("images");
    world.forbid("team/");
    let rotate = json!({ "metadata": { "annotations": { "roadstead.dev/rotate": "now" } } });
    for change in [rotate, json!({ "spec": { "pullSecret": { "namespaces": ["images"] } } })] {
        world.change(ROBOT, &change);
        let error = world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err();
        assert!(error.reason == "ApiRefused" && error.message.contains("pull in team"), "{error:?}");
    }
    assert!(world.token("images").is_some() && world.token("images") != before);
}

#[tokio::test]
async fn no_token_is_issued_without_a_namespace_that_accepts_it() {
    let world = world();
    world.change(ROBOT, &json!({ "spec": { "pullSecret": { "namespaces": ["team", "nowhere"] } } }));
    let error = world.reconcile::<RegistryRobot>(ROBOT).await.unwrap_err();
    assert!(error.message.contains("kubectl label namespace team") && error.message.contains("no namespace nowhere"));
    assert_eq!(world.token_count(), 0);
}

#[tokio::test]
async fn pull_secrets_that_are_no_longer_wanted_are_deleted() {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    world.change(ROBOT, &json!({ "spec": { "pullSecret": Value::Null } }));
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    assert!(world.get("images/secrets/pull").is_null() && world.get("team/secrets/pull").is_null());
    assert_eq!(world.token_count(), 0);
}

#[tokio::test]
async fn secrets_are_deleted_with_their_robot_even_without_its_registry() {
    let world = world();
    world.namespace("team", "images");
    world.reconcile::<RegistryRobot>(ROBOT).await.unwrap();
    world.delete_object::<RegistryRobot>(ROBOT, false).await.unwrap();
    assert!(world.get("images/secrets/pull").is_null() && world.get("team/secrets/pull").is_null());
}
