//! Providers that rotate refresh tokens, refuse them, fail, or send many groups.

use std::net::Ipv4Addr;

use futures::future::join_all;
use roadstead_config::{Access, AnonymousAccess};
use roadstead_core::login::authenticate::{Authenticator, Credentials};
use roadstead_protocol::access::secret::SessionSecret;
use serde_json::{Value, json};

use super::{Company, DORA, text};
use crate::access::api;

const TAGS: &str = "/v2/lib/app/tags/list";
const OF_DEX: &str = "Refresh token is invalid or has already been claimed by another client.";

#[tokio::test]
async fn one_request_renews_a_session_however_many_tabs_and_processes_there_are() {
    let company = Company::start().await;
    let browser = company.log_in(&["dev"]).await;
    let client = company.client(&browser).await;
    let cookie = browser.cookie();
    let secret = cookie.split("; ").find_map(|cookie| SessionSecret::parse(cookie.split_once('=')?.1)).unwrap();
    let (index, credentials) = (&company.team.registry.index, Credentials::Session(secret));
    // Each stands for another process of the registry.
    let access = Access { login_clients: Some(company.clients.path().to_owned()), ..Access::default() };
    let others: Vec<_> = (0..4).map(|_| Authenticator::new(&access).unwrap()).collect();
    for round in 1..=2 {
        company.let_five_minutes_pass();
        let tabs = join_all((0..4).map(async |_| browser.get("/lib/app").await.expect(200)));
        let from = Ipv4Addr::LOCALHOST.into();
        let elsewhere =
            others.iter().map(|other| other.authenticate(index, &credentials, AnonymousAccess::Nothing, from));
        let (_, elsewhere) = tokio::join!(tabs, join_all(elsewhere));
        assert!(elsewhere.iter().all(Result::is_ok), "{elsewhere:?}");
        assert_eq!(company.presented.lock().unwrap().len(), round);
    }
    client.get(TAGS).await.expect(200);
}

#[tokio::test]
async fn a_refusal_suspends_tokens_unless_it_is_an_expiry_or_a_lost_race() {
    let company = Company::start().await;
    let client = company.client(&company.log_in(&["dev"]).await).await;
    for (error, description, status) in [
        ("invalid_grant", "AADSTS70043: The refresh token has expired or is invalid due to sign-in frequency", 200),
        ("invalid_grant", "AADSTS50173: The provided grant has expired due to it being revoked", 401),
        ("invalid_grant", "The refresh token is invalid or expired.", 401),
        ("invalid_grant", "Token has been expired or revoked.", 401),
        ("invalid_grant", "Maximum allowed refresh token reuse exceeded", 200),
        ("invalid_request", "Refresh token expired.", 200),
        ("invalid_request", OF_DEX, 401),
        ("access_denied", "", 401),
    ] {
        let browser = company.log_in(&["dev"]).await;
        *company.claims.lock().unwrap() = json!({ "status": 400, "error": error, "error_description": description });
        company.let_five_minutes_pass();
        browser.get("/-/account").await.expect(403);
        assert_eq!(client.get(TAGS).await.status, status, "{error}: {description}");
    }
}

#[tokio::test]
async fn a_login_in_a_second_browser_is_no_revocation_at_dex() {
    let company = Company::start().await;
    let first = company.log_in(&["dev"]).await;
    company.let_five_minutes_pass();
    let client = company.client(&company.log_in(&["dev"]).await).await;
    *company.claims.lock().unwrap() = json!({ "status": 400, "error": "invalid_request", "error_description": OF_DEX });
    first.get("/-/account").await.expect(403);
    client.get(TAGS).await.expect(200);
}

#[tokio::test]
async fn tokens_are_suspended_when_no_rule_admits_the_person_any_more() {
    let company = Company::start().await;
    let browser = company.log_in(&["dev"]).await;
    let client = company.client(&browser).await;
    company.claims.lock().unwrap()["email"] = json!("dora@elsewhere.example");
    company.let_five_minutes_pass();
    browser.get("/-/account").await.expect(403);
    client.get(TAGS).await.expect(401);
}

#[tokio::test]
async fn a_renewal_that_leaves_the_groups_out_ends_the_session_and_suspends_the_tokens() {
    let company = Company::start().await;
    let browser = company.log_in(&["dev"]).await;
    let client = company.client(&browser).await;
    {
        let mut claims = company.claims.lock().unwrap();
        claims.as_object_mut().unwrap().remove("groups");
        claims["_claim_names"] = json!({ "groups": "src1" });
    }

    company.let_five_minutes_pass();
    browser.get("/-/account").await.expect(403);
    client.get(TAGS).await.expect(401);
}

#[tokio::test]
async fn a_session_outlasts_an_outage_of_the_provider_for_an_hour() {
    let company = Company::start().await;
    let browser = company.log_in(&["dev"]).await;
    let client = company.client(&browser).await;
    let fail = |status: u16, error: &str| {
        std::mem::replace(&mut *company.claims.lock().unwrap(), json!({ "status": status, "error": error }))
    };
    let claims = fail(503, "temporarily_unavailable");
    company.let_minutes_pass(120);
    browser.get("/lib/app").await.expect(200);
    browser.get("/lib/app").await.expect(200);
    assert_eq!(company.presented.lock().unwrap().len(), 1, "a provider that fails is not asked for each page");

    *company.claims.lock().unwrap() = claims;
    company.let_minutes_pass(1);
    browser.get("/lib/app").await.expect(200);

    for (minutes, (code, error), status) in
        [(5, (500, "invalid_request"), 200), (55, (404, "Not Found"), 200), (5, (500, "invalid_request"), 403)]
    {
        fail(code, error);
        company.let_minutes_pass(minutes);
        browser.get("/-/account").await.expect(status);
    }
    client.get(TAGS).await.expect(200);
}

#[tokio::test]
async fn an_id_token_fits_a_thousand_groups_and_a_larger_one_is_refused_with_the_limit() {
    let company = Company::start().await;
    let names: Vec<_> = (1..1200).map(|number| format!("{number:x>255}")).collect();
    let groups: Vec<_> = std::iter::once("dev").chain(names.iter().map(String::as_str)).collect();
    let browser = company.log_in(&groups[..1000]).await;
    company.client(&browser).await.get(TAGS).await.expect(200);
    let refusal = text(&company.try_to_log_in(&groups).await.1.expect(403));
    assert!(refusal.contains("the limit is 384 KiB"), "{refusal}");
}

/// A person with a token, who has logged out of the web UI.
async fn without_a_browser() -> (Company, crate::support::Client) {
    let company = Company::start().await;
    let browser = company.log_in(&["dev"]).await;
    let client = company.client(&browser).await;
    browser.post("/-/logout", &[]).await.expect(303);
    (company, client)
}

#[tokio::test]
async fn a_person_who_is_disabled_at_the_provider_loses_tokens_without_using_a_browser() {
    let (company, client) = without_a_browser().await;
    for (round, minutes) in [(1, 5), (2, 8 * 24 * 60)] {
        company.let_minutes_pass(minutes);
        company.claims.lock().unwrap()["exp"] = json!(company.team.registry.index.time().0 / 1000 + 86_400);
        join_all((0..4).map(async |_| client.get(TAGS).await.expect(200))).await;
        assert_eq!(company.presented.lock().unwrap().len(), round);
    }

    *company.claims.lock().unwrap() = json!({ "status": 400, "error": "invalid_grant" });
    company.let_five_minutes_pass();
    client.get(TAGS).await.expect(401);
    client.get("/token?scope=repository:lib/app:pull").await.expect(401);

    company.log_in(&["dev"]).await;
    client.get(TAGS).await.expect(200);
}

#[tokio::test]
async fn the_tokens_that_a_person_has_made_for_an_account_end_with_the_login_and_no_others() {
    let company = Company::start().await;
    let provider = json!({
        "issuer": company.url, "audiences": ["registry"], "nameClaim": "email",
        "rules": [{ "claims": { "groups": "dev" }, "account": "bob" }, { "claims": {} }],
    });
    api(&company.team.root, "PUT", "issuers/google", &provider).await.expect(200);
    company.team.root.push_image("team/app", "v1", "one").await;
    let path = "/v2/team/app/tags/list";
    let of_person = company.client(&company.log_in(&["dev"]).await).await;
    let issued = company.team.token("users/bob", &json!({})).await;
    let of_account = company.team.registry.as_user("token", issued["token"].as_str().unwrap());

    for refusal in [json!({ "status": 400, "error": "invalid_grant" }), Value::Null] {
        company.let_five_minutes_pass();
        of_person.get(path).await.expect(200);

        // The person is disabled, or no longer gets the account.
        if refusal.is_null() {
            company.claims.lock().unwrap()["groups"] = json!([]);
        } else {
            *company.claims.lock().unwrap() = refusal;
        }
        company.let_five_minutes_pass();
        of_person.get(path).await.expect(401);
        of_account.get(path).await.expect(200);
        company.log_in(&["dev"]).await;
    }

    api(&company.team.root, "DELETE", &format!("people/{DORA}"), &Value::Null).await.expect(204);
    company.log_in(&["dev"]).await;
    of_person.get(path).await.expect(401);
    of_account.get(path).await.expect(200);
}

#[tokio::test]
async fn a_token_loses_the_groups_that_its_person_has_left() {
    let (company, client) = without_a_browser().await;
    company.claims.lock().unwrap()["groups"] = json!([]);
    company.let_five_minutes_pass();
    client.get(TAGS).await.expect(404);
}

#[tokio::test]
async fn tokens_work_for_a_day_if_the_login_cannot_be_renewed() {
    let expired = json!({ "status": 400, "error": "invalid_grant", "error_description": "Token is not active" });
    for answer in [expired, json!({ "status": 503, "error": "temporarily_unavailable" })] {
        let (company, client) = without_a_browser().await;
        *company.claims.lock().unwrap() = answer;
        company.let_minutes_pass(22 * 60);
        client.get(TAGS).await.expect(200);

        company.let_minutes_pass(2 * 60);
        assert!(text(&client.get(TAGS).await.expect(401)).contains("log in to the web UI"));
        company.log_in(&["dev"]).await;
        client.get(TAGS).await.expect(200);
    }
}

#[tokio::test]
async fn a_token_keeps_no_browser_logged_in() {
    let company = Company::start().await;
    let idle = company.log_in(&["dev"]).await;
    let client = company.client(&idle).await;
    for _ in 0..2 {
        company.let_minutes_pass(7 * 60);
        client.get(TAGS).await.expect(200);
    }
    idle.get("/-/account").await.expect(403);

    // A copy of the cookie stays useless after a logout.
    let browser = company.log_in(&["dev"]).await;
    let cookie = browser.cookie();
    browser.post("/-/logout", &[]).await.expect(303);
    company.let_five_minutes_pass();
    client.get(TAGS).await.expect(200);
    let request = company.team.registry.request("GET", "/-/account").header("accept", "text/html");
    request.header("cookie", cookie).send().await.expect(403);
}
