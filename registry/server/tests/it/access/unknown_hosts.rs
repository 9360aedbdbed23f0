//! A registry on loopback without `access.anonymous` allows everything to everyone, but only under one of its own host
//! names.

use roadstead_config::{AnonymousAccess, Config};
use roadstead_protocol::access::messages::{AccessChange, AccountKind, PutAccount};
use roadstead_protocol::access::secret::PasswordHash;
use roadstead_protocol::command::Command;
use serde_json::json;

use crate::support::{Answer, Client, Registry};

const ALICE: &str = "the password of alice";

/// A registry with an account, and a policy that lets everyone pull `public/**`.
async fn registry(change: impl FnOnce(&mut Config)) -> Registry {
    let registry = Registry::with(|config| {
        config.access.anonymous = None;
        change(config);
    })
    .await;
    let put = PutAccount {
        password: Some(PasswordHash::new(ALICE).unwrap()),
        ..PutAccount::of("alice", AccountKind::User, true)
    };
    let rules = json!({ "rules": [{ "subjects": ["anonymous"], "repositories": ["public/**"], "role": "pull" }] });
    let policy = serde_json::from_value(rules).unwrap();
    for change in [AccessChange::PutAccount(put), AccessChange::PutPolicy { name: "public".into(), policy }] {
        registry.index.submit(None, Command::Access(Box::new(change))).await.unwrap();
    }
    registry
}

async fn push(registry: &Registry) {
    registry.push_image("team/app", "v1", "one").await;
    registry.push_image("public/app", "v1", "one").await;
}

async fn get_with_host(client: &Client, host: &str, path: &str) -> Answer {
    client.request("GET", path).header("host", host).send().await
}

#[tokio::test]
async fn accounts_work_behind_a_proxy_that_sends_an_unknown_host() {
    let registry = registry(|_| {}).await;
    push(&registry).await;
    let host = "registry.example.com";
    // Clients log in only after a challenge.
    let answer = get_with_host(&registry, host, "/v2/").await.expect_error(401, "UNAUTHORIZED");
    assert!(answer.header("www-authenticate").starts_with("Bearer realm=\"http://registry.example.com/token\""));
    let alice = registry.as_user("alice", ALICE);
    get_with_host(&alice, host, "/v2/team/app/manifests/v1").await.expect(200);
    let token = get_with_host(&alice, host, "/token?scope=repository:team/app:pull,push").await.expect(200).json();
    let holder = registry.authorized(&format!("Bearer {}", token["token"].as_str().unwrap()));
    get_with_host(&holder, host, "/v2/").await.expect(200);
    get_with_host(&holder, host, "/v2/team/app/manifests/v1").await.expect(200);
    holder.request("POST", "/v2/team/app/blobs/uploads/").header("host", host).send().await.expect(202);
    // Wrong credentials are rejected as such.
    for wrong in [registry.as_user("alice", "not her password"), registry.authorized("Bearer QQ==")] {
        get_with_host(&wrong, host, "/v2/team/app/manifests/v1").await.expect_error(401, "UNAUTHORIZED");
    }
}

#[tokio::test]
async fn the_api_and_the_pages_name_the_setting_instead_of_showing_nothing() {
    let registry = registry(|_| {}).await;
    push(&registry).await;
    for path in ["/api/v1/repositories", "/api/v1/tags?repository=team%2Fapp", "/api/v1/events"] {
        let refused = get_with_host(&registry, "evil.example", path).await.expect_error(421, "DENIED");
        assert!(String::from_utf8_lossy(&refused.body).contains("set access.anonymous"), "{path}");
        get_with_host(&registry, "localhost", path).await.expect(200);
    }
    let open = async |path: &str| {
        let request = registry.request("GET", path).header("accept", "text/html");
        request.header("host", "evil.example").send().await
    };
    let page = open("/").await.expect(421);
    assert!(String::from_utf8_lossy(&page.body).contains("server.public_url"));
    open("/-/login").await.expect(200);
}

#[tokio::test]
async fn policies_and_access_anonymous_apply_under_every_host_name() {
    let unset = registry(|_| {}).await;
    push(&unset).await;
    get_with_host(&unset, "other.example", "/v2/public/app/manifests/v1").await.expect(200);
    get_with_host(&unset, "other.example", "/v2/team/app/manifests/v1").await.expect_error(421, "DENIED");
    let token =
        get_with_host(&unset, "other.example", "/token?scope=repository:public/app:pull,push").await.expect(200).json();
    assert_eq!(token["scope"], "repository:public/app:pull");
    let set = registry(|config| config.access.anonymous = Some(AnonymousAccess::Push)).await;
    push(&set).await;
    get_with_host(&set, "other.example", "/v2/team/app/manifests/v1").await.expect(200);
}
