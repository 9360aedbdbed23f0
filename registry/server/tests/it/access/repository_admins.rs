//! What repository administrators see of quotas and of the audit log, and how they are refused.

use roadstead_protocol::command::{Command, Expire};
use serde_json::{Value, json};

use super::{Team, api};

fn policy(pattern: &str) -> Value {
    json!({ "rules": [{ "subjects": ["user:carol"], "repositories": [pattern], "role": "admin" }] })
}

/// `carol` manages `shop/**`.
async fn start() -> Team {
    let team = Team::start().await;
    api(&team.root, "PUT", "policies/owners", &policy("shop/**")).await.expect(200);
    team
}

#[tokio::test]
async fn a_refusal_tells_a_repository_admin_what_is_managed() {
    let team = start().await;
    let refused = api(&team.carol, "PUT", "policies/more", &policy("bank/**")).await.expect(403).json();
    let message = refused["errors"][0]["message"].as_str().unwrap();
    assert!(message.contains("you manage only shop/**"), "{message}");
}

#[tokio::test]
async fn a_repository_admin_sees_each_quota_that_limits_it_and_only_its_own_shares() {
    let team = start().await;
    for (name, pattern) in [("each", "*/**"), ("bank", "bank/**")] {
        api(&team.root, "PUT", &format!("quotas/{name}"), &json!({ "repositories": pattern, "tags": 9 }))
            .await
            .expect(200);
    }
    // Counts what was there before, in steps.
    for _ in 0..6 {
        team.registry.index.submit(None, Command::Expire(Expire { limit: 100 })).await.unwrap();
    }
    for name in ["shop/app", "bank/app"] {
        team.root.push_image(name, "v1", name).await;
    }
    let quotas = api(&team.carol, "GET", "quotas", &Value::Null).await.expect(200).json()["quotas"].take();
    assert_eq!((&quotas[0]["name"], &quotas[0]["shares"][0]["share"]), (&json!("each"), &json!("shop")));
    assert!(!quotas.to_string().contains("bank"), "{quotas}");
}

#[tokio::test]
async fn the_audit_of_a_repository_admin_has_the_changes_of_access_to_its_repositories_and_no_others() {
    let team = start().await;
    api(
        &team.root,
        "PUT",
        "policies/bank",
        &json!({ "rules": [{ "subjects": ["user:bob"], "repositories": ["bank/**"], "role": "pull" }] }),
    )
    .await
    .expect(200);
    team.robot("shop-ci", &[("shop/**", "push")]).await;
    team.robot("bank-ci", &[("bank/**", "push"), ("shop/**", "pull")]).await;
    let audit = api(&team.carol, "GET", "audit", &Value::Null).await.expect(200).json();
    let records = audit["records"].as_array().unwrap().iter();
    let seen: Vec<_> = records.map(|record| json!([record["action"], record["subject"]])).collect();
    assert_eq!(json!(seen), json!([["put_policy", "owners"], ["put_account", "shop-ci"], ["put_token", "shop-ci"]]));
}

#[tokio::test]
async fn the_audit_of_a_repository_admin_has_the_notes_and_definitions_of_its_repositories_and_no_others() {
    let team = start().await;
    for name in ["shop", "bank"] {
        team.root.push_image(&format!("{name}/app"), "v1", name).await;
        api(&team.root, "PATCH", &format!("notes?repository={name}/app"), &json!({ "description": name }))
            .await
            .expect(204);
        let retention = json!({ "repositories": [format!("{name}/**"), "shop/app"], "untaggedFor": "7d" });
        api(&team.root, "PUT", &format!("retentions/{name}"), &retention).await.expect(200);
    }
    let audit = api(&team.carol, "GET", "audit", &Value::Null).await.expect(200).json();
    let actions: Vec<_> = audit["records"].as_array().unwrap().iter().map(|record| record["action"].clone()).collect();
    assert_eq!(actions, ["put_policy", "put_manifest", "describe", "put_retention"]);
    assert!(!audit.to_string().contains("bank"), "{audit}");
}

#[tokio::test]
async fn a_document_with_the_name_of_a_form_has_its_page() {
    let team = start().await;
    for name in ["save", "delete"] {
        api(&team.root, "PUT", &format!("policies/{name}"), &policy("shop/**")).await.expect(200);
        let page = team.root.get(&format!("/-/policies/{name}")).await.expect(200);
        assert!(String::from_utf8_lossy(&page.body).contains("shop/**"));
    }
}

async fn deny_carol(team: &Team, verb: &str) {
    let rule = json!({ "subjects": ["user:carol"], "repositories": ["shop/secret/**"], "deny": [verb] });
    api(&team.root, "PUT", "policies/secret", &json!({ "rules": [rule] })).await.expect(200);
}

fn webhook(pattern: &str) -> Value {
    json!({ "repositories": [pattern], "url": "https://hook.invalid", "registryUrl": "https://registry.invalid" })
}

#[tokio::test]
async fn an_author_who_is_denied_a_part_later_still_sees_narrows_and_deletes_its_objects_and_no_others() {
    let team = start().await;
    let retention = |pattern: &str| json!({ "repositories": [pattern], "untaggedFor": "7d" });
    for (client, name) in [(&team.carol, "own"), (&team.root, "other")] {
        api(client, "PUT", &format!("webhooks/{name}"), &webhook("shop/**")).await.expect(200);
        api(client, "PUT", &format!("retentions/{name}"), &retention("shop/**")).await.expect(200);
        let robot = json!({ "name": name, "grants": [{ "repositories": "shop/**", "role": "pull" }] });
        api(client, "POST", "robots", &robot).await.expect(201);
    }
    deny_carol(&team, "admin").await;
    for (pattern, status) in [("shop/*/db", 403), ("shop/app", 200)] {
        api(&team.carol, "PUT", "retentions/own", &retention(pattern)).await.expect(status);
    }
    for kind in ["webhooks", "retentions", "robots"] {
        for (name, expected) in [("own", true), ("other", false)] {
            for method in ["GET", "DELETE"] {
                let answer = api(&team.carol, method, &format!("{kind}/{name}"), &Value::Null).await;
                assert_eq!(answer.status.is_success(), expected, "{method} {kind}/{name}");
            }
        }
    }
}

#[tokio::test]
async fn a_repository_admin_cannot_test_a_webhook_that_reaches_further() {
    let team = start().await;
    api(&team.root, "PUT", "webhooks/other", &webhook("shop/**")).await.expect(200);
    deny_carol(&team, "pull").await;
    api(&team.carol, "POST", "webhooks/other/test", &webhook("shop/app")).await.expect(403);
}
