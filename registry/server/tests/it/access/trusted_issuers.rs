//! Tokens of trusted issuers: what their holders are allowed to do, which tokens are rejected, and how changes of an
//! issuer take effect.

use std::sync::atomic::Ordering;

use jsonwebtoken::Algorithm;
use serde_json::{Value, json};

use super::{Team, api, bearer};
use crate::support::issuer::{Issuer, text};
use crate::support::wait::eventually;
use crate::support::{Answer, Client};

/// A team with the trusted issuer `ci`: jobs of the branch main of acme/app can push to `team/app`, and all jobs of
/// acme can pull it.
async fn with_issuer() -> (Team, Issuer) {
    let (team, issuer) = (Team::start().await, Issuer::start().await);
    let rules = json!({ "rules": [
        { "subjects": ["group:release"], "repositories": ["team/app"], "role": "push" },
        { "subjects": ["ci:repo:acme/*"], "repositories": ["team/app"], "role": "pull" },
    ]});
    api(&team.root, "PUT", "policies/ci", &rules).await.expect(200);
    put(&team, &issuer, json!({})).await.expect(200);
    (team, issuer)
}

async fn put(team: &Team, issuer: &Issuer, change: Value) -> Answer {
    let mut body = json!({
        "issuer": issuer.url, "audiences": ["registry"],
        "rules": [
            { "claims": { "repository": "acme/app", "ref": "refs/heads/main" }, "groups": ["release"] },
            { "claims": { "repository": "acme/*" } },
        ],
    });
    body.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    api(&team.root, "PUT", "issuers/ci", &body).await
}

fn main_of(issuer: &Issuer, repository: &str) -> String {
    issuer.sign(&json!({ "sub": format!("repo:{repository}"), "repository": repository, "ref": "refs/heads/main" }))
}

fn holder(team: &Team, token: &str) -> Client {
    team.registry.authorized(&format!("Bearer {token}"))
}

#[tokio::test]
async fn a_job_can_push_with_its_token_only_where_a_policy_allows_it() {
    let (team, issuer) = with_issuer().await;
    let token = main_of(&issuer, "acme/app");
    // The token is sent as a password, as a bearer token, and exchanged for a token of the registry.
    let exchanged = bearer(&team.registry.as_user("any name", &token), &["repository:team/app:pull,push"]).await;
    for (n, job) in
        [team.registry.as_user("oidc", &token), holder(&team, &token), holder(&team, &exchanged)].iter().enumerate()
    {
        job.push_image("team/app", &format!("v{n}"), &format!("built {n}")).await;
        job.get(&format!("/v2/team/app/manifests/v{n}")).await.expect(200);
        job.delete(&format!("/v2/team/app/manifests/v{n}")).await;
        job.request("POST", "/v2/team/other/blobs/uploads/").send().await;
    }
    let job = holder(&team, &token);
    job.delete("/v2/team/app/manifests/v0").await.expect_error(403, "DENIED");
    job.request("POST", "/v2/team/other/blobs/uploads/").send().await.expect_error(403, "DENIED");
    job.get("/v2/team/secret/manifests/v0").await.expect_error(404, "NAME_UNKNOWN");
    // A job of another repository in the same organization can only pull.
    let other = holder(&team, &main_of(&issuer, "acme/docs"));
    other.get("/v2/team/app/manifests/v1").await.expect(200);
    other.request("POST", "/v2/team/app/blobs/uploads/").send().await.expect_error(403, "DENIED");
    holder(&team, &main_of(&issuer, "evil/app")).get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    // The history of the tag and the audit log name the subject.
    let history = job.get("/v2/team/app/_roadstead/tags/history?tag=v1").await.expect(200).json();
    assert_eq!(history["changes"][0]["who"], "ci:repo:acme/app", "{history}");
    let audit = team.root.get("/api/v1/audit?who=ci:repo:acme/app").await.expect(200).json();
    assert_eq!(audit["records"].as_array().map(|records| records.len() >= 3), Some(true), "{audit}");
}

#[tokio::test]
async fn a_token_of_an_issuer_can_be_exchanged() {
    let (team, issuer) = with_issuer().await;
    let form = |token: &str| {
        format!(
            "grant_type=urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Atoken-exchange&subject_token={token}\
             &subject_token_type=urn%3Aietf%3Aparams%3Aoauth%3Atoken-type%3Ajwt&scope=repository:team/app:push"
        )
    };
    let request = |body: String| {
        team.registry
            .request("POST", "/token")
            .header("content-type", "application/x-www-form-urlencoded")
            .body(body)
            .send()
    };
    let answer = request(form(&main_of(&issuer, "acme/app"))).await.expect(200).json();
    let ours = answer["access_token"].as_str().unwrap();
    assert_eq!(answer["issued_token_type"], "urn:ietf:params:oauth:token-type:access_token");
    assert_eq!((&answer["refresh_token"], &answer["expires_in"]), (&Value::Null, &json!(300)));
    holder(&team, ours).request("POST", "/v2/team/app/blobs/uploads/").send().await.expect(202);
    request(form(ours)).await.expect_error(401, "UNAUTHORIZED");
    // It expires no later than the token of the issuer.
    let now = issuer.claims(&json!({}))["iat"].as_u64().unwrap();
    let job = json!({ "sub": "repo:acme/app", "repository": "acme/app", "ref": "refs/heads/main", "exp": now + 60 });
    let short = request(form(&issuer.sign(&job))).await.expect(200).json();
    assert!(short["expires_in"].as_u64().is_some_and(|seconds| seconds <= 60), "{short}");
    request(form(&main_of(&issuer, "evil/app"))).await.expect_error(401, "UNAUTHORIZED");
    request("grant_type=urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Atoken-exchange".into())
        .await
        .expect_error(400, "UNSUPPORTED");
}

#[tokio::test]
async fn an_invalid_token_is_rejected() {
    let (team, issuer) = with_issuer().await;
    let stranger = Issuer::start().await;
    let good = json!({ "sub": "repo:acme/app", "repository": "acme/app", "ref": "refs/heads/main" });
    let with = |change: Value| {
        let mut all = good.clone();
        all.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        all
    };
    let now = issuer.claims(&json!({}))["iat"].as_u64().unwrap();
    let signed = |change: Value| issuer.sign(&with(change));
    let unsigned = |header: Value| {
        let part = |value: &Value| text(value.to_string().as_bytes());
        format!("{}.{}.", part(&header), part(&issuer.claims(&good)))
    };
    let tampered = {
        let token = signed(json!({}));
        let [head, _, sum] = token.split('.').collect::<Vec<_>>().try_into().unwrap();
        format!("{head}.{}.{sum}", text(issuer.claims(&with(json!({ "exp": now + 601 }))).to_string().as_bytes()))
    };
    holder(&team, &signed(json!({}))).get("/v2/").await.expect(200);
    for (what, token) in [
        ("for another audience", signed(json!({ "aud": "https://other.example.com" }))),
        ("without an audience", signed(json!({ "aud": null }))),
        ("expired", signed(json!({ "exp": now - 1 }))),
        ("without an expiry", signed(json!({ "exp": null }))),
        ("valid for a year", signed(json!({ "exp": now + 365 * 24 * 3600 }))),
        ("not valid yet", signed(json!({ "nbf": now + 3600 }))),
        ("with a string as nbf", signed(json!({ "nbf": (now + 3600).to_string() }))),
        ("of an unknown issuer", signed(json!({ "iss": "https://evil.example.com" }))),
        ("of an issuer with a similar address", signed(json!({ "iss": format!("{}/", issuer.url) }))),
        ("signed by another issuer", stranger.sign(&with(json!({ "iss": issuer.url })))),
        (
            "signed with another key under a known ID",
            stranger.sign_with(&with(json!({ "iss": issuer.url })), Algorithm::ES256, Some("first")),
        ),
        ("with an unknown key ID", issuer.sign_with(&with(json!({})), Algorithm::ES256, Some("none"))),
        ("signed with a symmetric algorithm", issuer.sign_with(&with(json!({})), Algorithm::HS256, None)),
        ("not signed", unsigned(json!({ "alg": "none", "typ": "JWT" }))),
        ("not signed, in another spelling", unsigned(json!({ "alg": "nOnE", "kid": "first" }))),
        ("tampered with", tampered),
        ("without a name", signed(json!({ "sub": null }))),
        ("that matches no rule", signed(json!({ "repository": "other/app" }))),
    ] {
        for client in [holder(&team, &token), team.registry.as_user("oidc", &token)] {
            let answer = client.get("/v2/").await;
            assert_eq!(answer.status, 401, "{what}");
        }
    }
}

#[tokio::test]
async fn changes_of_an_issuer_apply_at_once() {
    let (team, issuer) = with_issuer().await;
    team.root.push_image("team/app", "v1", "one").await;
    let token = main_of(&issuer, "acme/app");
    let exchanged = bearer(&team.registry.as_user("oidc", &token), &["repository:team/app:pull,push"]).await;
    let (job, ours) = (holder(&team, &token), holder(&team, &exchanged));
    let all = || async {
        [
            job.get("/v2/team/app/manifests/v1").await.status.as_u16(),
            ours.get("/v2/team/app/manifests/v1").await.status.as_u16(),
        ]
    };
    assert_eq!(all().await, [200, 200]);
    // Applying the same settings again changes nothing.
    put(&team, &issuer, json!({})).await.expect(200);
    assert_eq!(all().await, [200, 200]);
    // New rules apply at once, and tokens of the registry that were issued under the old rules are invalid.
    put(&team, &issuer, json!({ "rules": [{ "claims": { "repository": "acme/docs" } }] })).await.expect(200);
    assert_eq!(all().await, [401, 401]);
    put(&team, &issuer, json!({})).await.expect(200);
    assert_eq!(all().await, [200, 401], "the exchanged token stays invalid");
    team.root.delete("/api/v1/issuers/ci").await.expect(204);
    assert_eq!(all().await, [401, 401]);
    team.root.delete("/api/v1/issuers/ci").await.expect_error(404, "NAME_UNKNOWN");
}

#[tokio::test]
async fn keys_are_fetched_for_a_new_key_id_and_stay_valid_while_the_issuer_is_down() {
    let (team, issuer) = with_issuer().await;
    let pulls = |token: String| {
        let job = holder(&team, &token);
        async move { job.get("/v2/").await.status.as_u16() }
    };
    assert_eq!(pulls(main_of(&issuer, "acme/app")).await, 200);
    issuer.is_down.store(true, Ordering::SeqCst);
    assert_eq!(pulls(main_of(&issuer, "acme/docs")).await, 200, "its keys are cached");
    assert_eq!(issuer.fetched.load(Ordering::SeqCst), 1, "keys are not fetched for each token");
    // Without the issuer's keys the token may still be valid, so the answer is 503, not 401.
    put(&team, &issuer, json!({ "description": "again" })).await.expect(200);
    let answer = holder(&team, &main_of(&issuer, "acme/app")).get("/v2/").await;
    answer.expect_error(503, "TOOMANYREQUESTS");
    issuer.is_down.store(false, Ordering::SeqCst);
    // After a failure, the keys are not fetched again for a moment.
    eventually("its keys are fetched", async || pulls(main_of(&issuer, "acme/app")).await == 200).await;
    // Keys in the issuer's settings are not fetched.
    issuer.new_key("second");
    let keys = issuer.published();
    issuer.is_down.store(true, Ordering::SeqCst);
    put(&team, &issuer, json!({ "keys": keys })).await.expect(200);
    assert_eq!(pulls(main_of(&issuer, "acme/app")).await, 200);
}

#[tokio::test]
async fn a_rule_can_map_a_token_to_an_account() {
    let (team, issuer) = with_issuer().await;
    let rules = json!([
        { "claims": { "repository": "acme/app" }, "account": "{robot}" },
    ]);
    put(&team, &issuer, json!({ "rules": rules })).await.expect(200);
    let token = |robot: Value| issuer.sign(&json!({ "repository": "acme/app", "robot": robot }));
    holder(&team, &token(json!("builder"))).get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    team.robot("builder", &[("team/**", "push")]).await;
    let job = holder(&team, &token(json!("builder")));
    job.push_image("team/x", "v1", "built").await;
    // Such a token would outlive the job.
    api(&job, "POST", "robots/builder/tokens", &json!({})).await.expect_error(403, "DENIED");
    let history = job.get("/v2/team/x/_roadstead/tags/history?tag=v1").await.expect(200).json();
    assert_eq!(history["changes"][0]["who"], "ci:somebody", "the history names the job, not the account: {history}");
    api(&team.root, "PATCH", "robots/builder", &json!({ "disabled": true })).await.expect(200);
    job.get("/v2/team/x/manifests/v1").await.expect_error(401, "UNAUTHORIZED");
    holder(&team, &token(json!(["builder", "root"]))).get("/v2/").await.expect_error(401, "UNAUTHORIZED");
}

#[tokio::test]
async fn names_of_an_issuer_are_user_names_only_with_owns_names() {
    let (team, issuer) = with_issuer().await;
    let bob = issuer.sign(&json!({ "sub": "bob", "repository": "acme/app" }));
    holder(&team, &bob).request("POST", "/v2/home/bob/x/blobs/uploads/").send().await.expect_error(403, "DENIED");
    put(&team, &issuer, json!({ "ownsNames": true, "groupsClaim": "groups" })).await.expect(200);
    holder(&team, &bob).request("POST", "/v2/home/bob/x/blobs/uploads/").send().await.expect(202);
    // Its groups have its name as a prefix, so they are not groups of the registry.
    let dev = issuer.sign(&json!({ "sub": "x", "repository": "acme/app", "groups": ["dev"] }));
    holder(&team, &dev).request("POST", "/v2/team/x/blobs/uploads/").send().await.expect_error(403, "DENIED");
    let rules = json!({ "rules": [{ "subjects": ["group:ci:dev"], "repositories": ["team/**"], "role": "push" }] });
    api(&team.root, "PUT", "policies/more", &rules).await.expect(200);
    holder(&team, &dev).request("POST", "/v2/team/x/blobs/uploads/").send().await.expect(202);
}

#[tokio::test]
async fn only_administrators_manage_issuers_but_everyone_can_list_where_to_log_in() {
    let (team, issuer) = with_issuer().await;
    team.bob.get("/api/v1/issuers").await.expect_error(403, "DENIED");
    team.bob.delete("/api/v1/issuers/ci").await.expect_error(403, "DENIED");
    for (name, change) in [
        ("user", json!({})),
        ("ci", json!({ "issuer": "http://example.com" })),
        ("ci", json!({ "audiences": [] })),
        ("ci", json!({ "rules": [] })),
    ] {
        let mut body = json!({ "issuer": issuer.url, "audiences": ["registry"], "rules": [{ "claims": {} }] });
        body.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        api(&team.root, "PUT", &format!("issuers/{name}"), &body).await.expect_error(400, "UNSUPPORTED");
    }
    assert_eq!(team.registry.get("/api/v1/login").await.expect(200).json(), json!({ "issuers": [] }));
    put(&team, &issuer, json!({ "clientId": "roadstead", "scopes": ["openid"] })).await.expect(200);
    let login = team.registry.get("/api/v1/login").await.expect(200).json();
    assert_eq!(login["issuers"][0]["clientId"], "roadstead", "{login}");
    assert_eq!(login["issuers"][0].as_object().unwrap().len(), 5, "the rules are not public: {login}");
}

#[tokio::test]
async fn a_rule_accepts_every_token_only_if_it_says_so() {
    let (team, issuer) = with_issuer().await;
    let stranger = holder(&team, &main_of(&issuer, "evil/app"));
    let github = "https://token.actions.githubusercontent.com";
    for change in [
        json!({ "rules": [{ "groups": ["release"] }] }),
        json!({ "rules": [{ "claims": null }] }),
        json!({ "rules": [{ "claims": {} }], "issuer": github }),
    ] {
        let refusal = put(&team, &issuer, change).await.expect(400).json().to_string();
        assert!(refusal.contains("rules[0].claims: without claims"), "{refusal}");
    }
    stranger.get("/v2/").await.expect(401);

    let applied = put(&team, &issuer, json!({ "rules": [{ "claims": {} }] })).await.expect(200).json();
    assert_eq!(applied["rules"], json!([{ "claims": {} }]), "what is shown can be applied elsewhere");
    stranger.get("/v2/").await.expect(200);

    // The file of a stored rule can be applied again, but not for another issuer.
    put(&team, &issuer, json!({ "rules": [{}] })).await.expect(200);
    put(&team, &issuer, json!({ "rules": [{}], "issuer": "https://other.example.com" })).await.expect(400);
}

#[tokio::test]
async fn a_token_that_leaves_its_groups_out_is_rejected_also_by_a_second_issuer_of_the_same_address() {
    let (team, issuer) = with_issuer().await;
    put(&team, &issuer, json!({ "groupsClaim": "groups" })).await.expect(200);
    let second = json!({ "issuer": issuer.url, "audiences": ["registry"], "rules": [{ "claims": {} }] });
    api(&team.root, "PUT", "issuers/second", &second).await.expect(200);

    for (claim, value, status) in [
        ("groups", json!(["guests"]), 200),
        ("_claim_names", json!({ "groups": "src1" }), 401),
        ("hasgroups", json!(true), 401),
    ] {
        let token = issuer.sign(&json!({ "sub": "guest", "repository": "acme/app", claim: value }));
        holder(&team, &token).get("/v2/").await.expect(status);
        team.registry.as_user("oidc", &token).get("/token").await.expect(status);
    }
}

#[tokio::test]
async fn a_token_without_its_claim_of_groups_lifts_no_deny_rule_and_gains_nothing() {
    let (team, issuer) = with_issuer().await;
    let rules = json!([{ "claims": { "groups": "temps" }, "groups": ["temps"] }, { "claims": {} }]);
    put(&team, &issuer, json!({ "groupsClaim": "groups", "rules": rules })).await.expect(200);
    let policy = json!({ "rules": [
        { "subjects": ["ci:*"], "repositories": ["all/**"], "role": "pull" },
        { "subjects": ["group:ci:guests"], "repositories": ["all/by-claim"], "deny": ["pull"] },
        { "subjects": ["group:ci:g*"], "repositories": ["all/by-pattern"], "deny": ["pull"] },
        { "subjects": ["group:temps"], "repositories": ["all/by-rule"], "deny": ["pull"] },
        { "subjects": ["group:dev", "group:ldap:guests"], "repositories": ["all/by-others"], "deny": ["pull"] },
        { "subjects": ["group:*", "group:ci:*", "group:temps"], "repositories": ["members"], "role": "pull" },
    ]});
    api(&team.root, "PUT", "policies/ci", &policy).await.expect(200);
    let repositories = ["all/by-claim", "all/by-pattern", "all/by-rule", "all/by-others", "members"];
    for repository in repositories {
        team.root.push_image(repository, "1", "a layer").await;
    }

    for (claims, statuses) in [
        (json!({ "sub": "a", "groups": ["guests", "temps"] }), [404, 404, 404, 200, 200]),
        (json!({ "sub": "a", "groups": [] }), [200, 200, 200, 200, 404]),
        (json!({ "sub": "a" }), [404, 404, 404, 200, 404]),
    ] {
        let person = holder(&team, &issuer.sign(&claims));
        for (repository, status) in repositories.into_iter().zip(statuses) {
            person.get(&format!("/v2/{repository}/manifests/1")).await.expect(status);
        }
    }
}
