//! The list of recent refusals.

use serde_json::{Value, json};

use super::{ask, columns, get_from, start};
use crate::access::{ROOT, api, bearer};
use crate::support::wait::eventually;
use crate::support::{Answer, Client, assert_has, image};
use crate::web::{Browser, text};
use roadstead_protocol::command::{Command, Expire};
use roadstead_types::digest::Digest;

/// Resolves a tag as containerd does: it is challenged, asks for a token with its pull secret, and tries again.
async fn pull_as_kubelet(registry: &Client, with_secret: &Client, repository: &str, tag: &str) -> Answer {
    let path = format!("/v2/{repository}/manifests/{tag}");
    let challenge = registry.head(&path).await;
    assert_eq!(challenge.status, 401);

    let issued = with_secret.get(&format!("/token?scope=repository:{repository}:pull")).await;
    if issued.status != 200 {
        return issued;
    }
    registry.authorized(&format!("Bearer {}", issued.json()["token"].as_str().unwrap())).head(&path).await
}

/// The account, the reason and the detail of the only refusal that matches.
async fn only(client: &Client, filter: &str) -> Value {
    let found =
        columns(&ask(client, &format!("refusals?{filter}")).await["refusals"], &["account", "reason", "detail"]);
    assert_eq!(found.as_array().unwrap().len(), 1, "{filter}: {found}");
    found[0].clone()
}

#[tokio::test]
async fn each_failed_pull_of_a_kubelet_has_its_own_reason() {
    let team = start(|_| {}).await;
    for repository in ["team/app", "team/secret/app", "shop/app", "read/app", "kept/app"] {
        team.root.push_image(repository, "v1", "image").await;
    }
    let wrong = team.registry.as_user("bob", "an old password");

    for (secret, repository, tag, status, account, reason, detail) in [
        (&team.bob, "shop/app", "v1", 404, Some("user:bob"), "denied", "no rule or grant allows pull"),
        (&team.bob, "team/secret/app", "v1", 404, Some("user:bob"), "denied", "rule 6 of policy team denies pull"),
        (&team.bob, "tema/app", "v1", 404, Some("user:bob"), "denied", "; the repository does not exist here"),
        (&team.bob, "team/app", "v2", 404, Some("user:bob"), "missing-tag", "no such manifest"),
        (&team.bob, "team/apq", "v1", 404, Some("user:bob"), "missing-repository", "repository"),
        (&team.registry, "read/app", "v1", 401, None, "no-credentials", "no rule allows pull without a login"),
        (&wrong, "kept/app", "v1", 401, None, "wrong-credentials", "wrong, expired or revoked"),
    ] {
        pull_as_kubelet(&team.registry, secret, repository, tag).await.expect(status);
        let found = only(&team.root, &format!("repository={repository}&reference={tag}")).await;
        assert_eq!(json!([found[0], found[1]]), json!([account, reason]), "{repository}");
        assert_has(found[2].as_str().unwrap(), &[detail]);
    }
}

#[tokio::test]
async fn a_refusal_keeps_the_rule_of_its_time() {
    let team = start(|_| {}).await;
    team.bob.get("/v2/team/secret/app/manifests/v1").await.expect(404);
    api(&team.root, "DELETE", "policies/team", &Value::Null).await.expect(204);
    assert_has(only(&team.root, "").await[2].as_str().unwrap(), &["rule 6 of policy team denies pull"]);
}

#[tokio::test]
async fn a_limited_token_a_disabled_account_a_moved_tag_and_a_quota_are_told_apart() {
    let team = start(|_| {}).await;
    let limited = team.token("users/bob", &json!({ "limits": [{ "repositories": "team/app", "role": "pull" }] })).await;
    let limited = team.registry.as_user("bob", limited["token"].as_str().unwrap());
    pull_as_kubelet(&team.registry, &limited, "read/app", "v1").await.expect(401);
    assert_eq!(only(&team.root, "repository=read/app").await[1], "token-scope");

    let robot = team.registry.as_user("ci", &team.robot("ci", &[("built/**", "pull")]).await);
    let issued = bearer(&robot, &["repository:built/app:pull"]).await;
    api(&team.root, "PATCH", "robots/ci", &json!({ "disabled": true })).await.expect(200);
    team.registry.authorized(&format!("Bearer {issued}")).get("/v2/built/app/manifests/v1").await.expect(401);
    let found = only(&team.root, "repository=built/app").await;
    assert_has(&found.to_string(), &["robot:ci", "wrong-credentials", "disabled"]);

    team.bob.push_image("kept/app", "v1", "first").await;
    team.bob.put_manifest("kept/app", "v1", &team.bob.image("kept/app", "second").await).await.expect(403);
    assert_eq!(
        only(&team.root, "repository=kept/app").await,
        json!(["user:bob", "denied", "no rule or grant allows overwrite"])
    );

    api(&team.root, "PUT", "quotas/few", &json!({ "repositories": "team/**", "tags": 1 })).await.expect(200);
    // A quota applies once these steps of the background work have counted its usage.
    for _ in 0..3 {
        team.registry.index.submit(None, Command::Expire(Expire { limit: 100 })).await.unwrap();
    }
    team.bob.push_image("team/app", "v1", "image").await;
    team.bob.put_manifest("team/app", "v2", &image("image")).await.expect(403);
    assert_has(&only(&team.root, "reason=quota").await.to_string(), &["user:bob", "few"]);
}

#[tokio::test]
async fn a_request_beyond_a_limit_is_listed_with_its_message_which_a_team_does_not_get_of_an_outsider() {
    let team = start(|_| {}).await;
    let limit = json!({ "subjects": ["user:bob"], "requestsPerSecond": 1 });
    api(&team.root, "PUT", "limits/bob", &limit).await.expect(200);
    eventually("a request gets 429", async || team.bob.get("/v2/shop/app/manifests/v1").await.status == 429).await;

    assert_has(&only(&team.root, "reason=rate-limit").await.to_string(), &["user:bob is limited to 1 a second"]);
    assert_eq!(only(&team.carol, "reason=rate-limit").await, json!(["user:bob", "rate-limit", ""]));
}

#[tokio::test]
async fn a_pull_and_a_push_that_succeed_list_no_refusal() {
    let team = start(|_| {}).await;
    team.registry.get("/v2/").await.expect(401);
    let token = bearer(&team.bob, &["repository:team/app:pull,push"]).await;
    let pusher = team.registry.authorized(&format!("Bearer {token}"));
    pusher.head(&format!("/v2/team/app/blobs/{}", Digest::of(b"image"))).await.expect(404);
    pusher.head("/v2/team/app/manifests/v1").await.expect(404);
    pusher.push_image("team/app", "v1", "image").await;
    pull_as_kubelet(&team.registry, &team.bob, "team/app", "v1").await.expect(200);

    let found = ask(&team.root, "refusals").await;
    assert_eq!(json!([found["refusals"], found["routine"]]), json!([[], 2]));
    let all = ask(&team.root, "refusals?all=true").await;
    assert_eq!(columns(&all["refusals"], &["reason"]), json!([["challenge"], ["probe"]]));
}

#[tokio::test]
async fn repeats_are_one_entry_and_a_noisy_client_pushes_out_no_other() {
    let team = start(|_| {}).await;
    for _ in 0..3 {
        get_from(&team.carol, "198.51.100.7", "/v2/team/app/manifests/v1").await.expect(404);
    }
    for number in 0..=roadstead_protocol::activity::refusals::MAX_KEPT_REFUSALS {
        team.bob.head(&format!("/v2/team/app/manifests/{number}")).await.expect(404);
    }

    let found = ask(&team.root, "refusals?address=198.51.100.7").await;
    assert_eq!(columns(&found["refusals"], &["account", "count"]), json!([["user:carol", 3]]));
    assert_has(&found["coverage"]["gaps"].to_string(), &["too many different refusals"]);
}

#[tokio::test]
async fn a_name_that_failed_to_log_in_is_shown_nowhere() {
    let team = start(|_| {}).await;
    for name in ["my-password", "bob"] {
        for path in ["/v2/", "/v2/team/app/manifests/v1", "/token?scope=repository:team/app:pull", "/api/v1/users"] {
            team.registry.as_user(name, "a wrong one").get(path).await.expect(401);
        }
    }

    let refusals = ask(&team.root, "refusals?all=true").await;
    assert_eq!(refusals["refusals"].as_array().unwrap().len(), 4);
    for answer in [refusals, ask(&team.root, "traffic").await] {
        let answer = answer.to_string();
        assert!(!answer.contains("my-password") && !answer.contains("bob"), "{answer}");
    }
}

#[tokio::test]
async fn a_team_sees_the_refusals_of_its_repositories_without_the_addresses_and_rules_of_outsiders() {
    let team = start(|_| {}).await;
    let own = team.registry.as_user("shop-ci", &team.robot("shop-ci", &[("shop/**", "pull")]).await);
    let deny = |repositories: &[&str]| json!({ "rules": [{ "subjects": ["user:bob"], "repositories": repositories, "deny": ["pull"] }] });
    api(&team.root, "PUT", "policies/suspects", &deny(&["shop/app", "legal/**"])).await.expect(200);
    api(&team.root, "PUT", "policies/shop-private", &deny(&["shop/private"])).await.expect(200);

    get_from(&own, "192.0.2.1", "/v2/shop/new/manifests/v1").await.expect(404);
    get_from(&own, "192.0.2.1", "/v2/team/app/manifests/v1").await.expect(404);
    for address in ["198.51.100.7", "198.51.100.8"] {
        for repository in ["shop/app", "shop/private"] {
            get_from(&team.bob, address, &format!("/v2/{repository}/manifests/v1")).await.expect(404);
        }
    }
    team.registry.as_user("bob", "a wrong one").get("/v2/").await.expect(401);

    let found = ask(&team.carol, "refusals").await;
    let mut rows = columns(&found["refusals"], &["repository", "account", "address", "count"]);
    rows.as_array_mut().unwrap().sort_by_key(Value::to_string);
    let expected = json!([
        ["shop/app", "user:bob", null, 2],
        ["shop/new", "robot:shop-ci", "192.0.2.1", 1],
        ["shop/private", "user:bob", null, 2]
    ]);
    assert_eq!(rows, expected);
    assert!(found.to_string().contains("policy shop-private") && !found.to_string().contains("suspects"), "{found}");
    assert_eq!(ask(&team.carol, "refusals?address=198.51.100.7").await["refusals"], json!([]));
    assert_has(&ask(&team.root, "refusals?address=198.51.100.7").await.to_string(), &["policy suspects"]);
}

#[tokio::test]
async fn a_team_that_takes_the_name_of_a_deleted_robot_does_not_get_its_address() {
    let team = start(|_| {}).await;
    let outsider = team.registry.as_user("bank", &team.robot("bank", &[("bank/**", "pull")]).await);
    get_from(&outsider, "192.0.2.77", "/v2/shop/app/manifests/v1").await.expect(404);
    api(&team.root, "DELETE", "robots/bank", &Value::Null).await.expect(204);

    let grants = json!([{ "repositories": "shop/**", "role": "pull" }]);
    api(&team.carol, "POST", "robots", &json!({ "name": "bank", "grants": grants })).await.expect(201);
    let refusal = only(&team.carol, "account=bank").await;
    assert_eq!(refusal["address"], Value::Null, "{refusal}");
}

#[tokio::test]
async fn the_page_explains_in_both_languages_and_keeps_text_as_text() {
    let team = start(|_| {}).await;
    team.bob.get("/v2/team/secret/app/manifests/v1").await.expect(404);
    let marked_up = json!({ "schemaVersion": "<script>alert(1)</script>" });
    team.bob.put_bytes("team/app", "v1", "a/<script>", marked_up.to_string().into_bytes()).await.expect(400);

    let browser = Browser::new(&team.registry);
    browser.log_in("root", ROOT).await;
    let page = browser.read("/-/refusals?image=team&account=bob").await;
    assert_has(
        &page,
        &["team/secret/app:v1", "Permission denied", "rule 6 of policy team denies pull", "This is not complete"],
    );
    assert!(page.contains("&#60;script") && !page.contains("<script>"), "{page}");
    browser.get("/-/refusals?address=nonsense").await.expect(400);

    let request = team.registry.request("GET", "/-/refusals").header("cookie", browser.cookie());
    let page = text(&request.header("accept-language", "zh-TW").send().await.expect(200));
    assert_has(&page, &["權限不足", "原則 team 的第 6 條規則拒絕 pull", "才開始計數"]);
}
