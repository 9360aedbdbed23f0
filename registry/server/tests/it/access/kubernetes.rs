//! Tokens of a Kubernetes cluster: their holders have the permissions that policies and the RBAC rules of the cluster
//! grant.

use http::StatusCode;
use serde_json::json;

use super::{Team, api, bearer};
use crate::support::Client;
use crate::support::issuer::Issuer;
use crate::support::kubernetes_api::{AUDIENCE, KubernetesApi};
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

const PULLER: &str = "system:serviceaccount:apps:puller";

/// A team with a mock of the Kubernetes API server, and an issuer that signs tokens like those of the cluster.
async fn with_cluster(rbac: bool) -> (Team, KubernetesApi, Issuer) {
    let (kubernetes, issuer) = (KubernetesApi::start().await, Issuer::start().await);
    let team = Team::with(|config| kubernetes.configure(config, rbac)).await;
    for repository in ["team/app", "team/lib", "team/secret/app"] {
        team.root.push_image(repository, "v1", repository).await;
    }
    (team, kubernetes, issuer)
}

fn token(kubernetes: &KubernetesApi, issuer: &Issuer, user: &str) -> String {
    let token = issuer.sign(&json!({ "aud": AUDIENCE, "sub": user }));
    kubernetes.add_token(&token, user);
    token
}

fn holder(team: &Team, token: &str) -> Client {
    team.registry.authorized(&format!("Bearer {token}"))
}

#[tokio::test]
async fn a_service_account_logs_in_with_its_token_and_has_permissions_from_policies() {
    let (team, kubernetes, issuer) = with_cluster(false).await;
    let rules = json!({ "rules": [
        { "subjects": ["kubernetes:system:serviceaccount:apps:*"], "repositories": ["team/app"], "role": "pull" },
        { "subjects": ["group:kubernetes:system:serviceaccounts"], "repositories": ["team/lib"], "role": "pull" },
    ]});
    api(&team.root, "PUT", "policies/cluster", &rules).await.expect(200);
    let puller = token(&kubernetes, &issuer, PULLER);
    let exchanged = bearer(&team.registry.as_user("oidc", &puller), &["repository:team/app:pull"]).await;
    for pod in [holder(&team, &puller), team.registry.as_user("any name", &puller), holder(&team, &exchanged)] {
        pod.get("/v2/team/app/manifests/v1").await.expect(200);
        pod.get("/v2/team/secret/app/manifests/v1").await;
    }
    let pod = holder(&team, &puller);
    pod.get("/v2/team/lib/manifests/v1").await.expect(200);
    pod.get("/v2/team/secret/app/manifests/v1").await.expect_error(404, "NAME_UNKNOWN");
    pod.request("POST", "/v2/team/app/blobs/uploads/").send().await.expect_error(403, "DENIED");
    // Another service account has only the group in common.
    let other = holder(&team, &token(&kubernetes, &issuer, "system:serviceaccount:web:other"));
    other.get("/v2/team/app/manifests/v1").await.expect_error(404, "NAME_UNKNOWN");
    other.get("/v2/team/lib/manifests/v1").await.expect(200);
    assert_eq!(
        kubernetes.requests("TokenReview").len(),
        2,
        "each token is reviewed once, however many requests use it"
    );
    assert_eq!(kubernetes.requests("TokenReview")[0]["spec"]["audiences"], json!([AUDIENCE]));
    assert!(kubernetes.requests("SubjectAccessReview").is_empty(), "RBAC is not enabled");
}

#[tokio::test]
async fn a_token_that_is_unknown_or_for_another_audience_is_rejected() {
    let (team, kubernetes, issuer) = with_cluster(true).await;
    let unknown = issuer.sign(&json!({ "aud": AUDIENCE, "sub": PULLER }));
    holder(&team, &unknown).get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    assert_eq!(kubernetes.requests("TokenReview").len(), 1);
    let elsewhere = issuer.sign(&json!({ "aud": "https://kubernetes.default.svc", "sub": PULLER }));
    kubernetes.add_token(&elsewhere, PULLER);
    holder(&team, &elsewhere).get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    assert_eq!(kubernetes.requests("TokenReview").len(), 1, "a token for another audience is not sent to the cluster");
}

#[tokio::test]
async fn rbac_grants_permissions_but_a_deny_rule_wins() {
    let (team, kubernetes, issuer) = with_cluster(true).await;
    for (verb, repository) in [("pull", "team/app"), ("push", "team/lib"), ("pull", "team/secret/app")] {
        kubernetes.grant(PULLER, verb, Some(repository));
    }
    let puller = token(&kubernetes, &issuer, PULLER);
    let pod = holder(&team, &puller);
    pod.get("/v2/team/app/manifests/v1").await.expect(200);
    pod.delete("/v2/team/app/manifests/v1").await.expect_error(403, "DENIED");
    // `push` includes neither `pull` nor `overwrite`.
    pod.get("/v2/team/lib/tags/list").await.expect_error(404, "NAME_UNKNOWN");
    pod.push_image("team/lib", "v2", "new").await;
    let manifest = crate::support::image("new").to_string();
    let moved = pod.request("PUT", "/v2/team/lib/manifests/v1").header("content-type", crate::support::OCI_IMAGE);
    moved.body(manifest).send().await.expect_error(403, "DENIED");
    pod.get("/v2/team/secret/app/manifests/v1").await.expect_error(404, "NAME_UNKNOWN");
    // A token of the registry is limited to the requested scopes, and valid for a minute.
    let answer =
        team.registry.as_user("x", &puller).get("/token?scope=repository:team/app:pull,push").await.expect(200).json();
    assert_eq!(answer["expires_in"], 60, "{answer}");
    let limited = holder(&team, answer["token"].as_str().unwrap());
    limited.get("/v2/team/app/manifests/v1").await.expect(200);
    limited.request("POST", "/v2/team/app/blobs/uploads/").send().await.expect_error(403, "DENIED");
    // Lists show only what RBAC grants on all repositories.
    assert_eq!(pod.get("/v2/_catalog").await.expect(200).json(), json!({ "repositories": [] }));
    let all = "system:serviceaccount:apps:all";
    kubernetes.grant(all, "pull", None);
    let all = holder(&team, &token(&kubernetes, &issuer, all));
    let seen = json!({ "repositories": ["team/app", "team/lib"] });
    assert_eq!(all.get("/v2/_catalog").await.expect(200).json(), seen);
    // The cluster is not asked about users of the registry.
    let before = kubernetes.requests("SubjectAccessReview").len();
    team.bob.get("/v2/team/app/manifests/v1").await.expect(200);
    assert_eq!(kubernetes.requests("SubjectAccessReview").len(), before);
    // The audit log names the service account.
    let audit = team.root.get(&format!("/api/v1/audit?who=kubernetes:{PULLER}")).await.expect(200).json();
    assert!(audit["records"].as_array().is_some_and(|records| !records.is_empty()), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_permission_to_review_tokens_is_named_before_and_at_a_login() {
    let kubernetes = KubernetesApi::start().await;
    kubernetes.fail_with(Some(StatusCode::FORBIDDEN));
    let server = Server::with(Options { set: kubernetes.settings(), ..Options::default() }).await;
    let report = async || server.admin("/readyz").await.1;
    eventually("the report names the role", async || report().await.contains("system:auth-delegator")).await;

    let token = token(&kubernetes, &Issuer::start().await, PULLER);
    let pod = server.client().authorized(&format!("Bearer {token}"));
    let refusal = pod.get("/v2/").await.expect(503).json();
    assert!(refusal.to_string().contains("system:auth-delegator"), "{refusal}");

    kubernetes.fail_with(None);
    eventually("the problem ends", async || !report().await.contains("logins")).await;
}

#[tokio::test]
async fn an_unavailable_api_server_causes_503_for_its_own_subjects() {
    let (team, kubernetes, issuer) = with_cluster(true).await;
    kubernetes.grant(PULLER, "pull", Some("team/app"));
    let pod = holder(&team, &token(&kubernetes, &issuer, PULLER));
    for status in [StatusCode::FORBIDDEN, StatusCode::INTERNAL_SERVER_ERROR] {
        kubernetes.fail_with(Some(status));
        pod.get("/v2/team/app/manifests/v1").await.expect(503);
    }
    kubernetes.fail_with(None);
    pod.get("/v2/team/app/manifests/v1").await.expect(200);
    // Cached answers stay in use for a while. Other questions get 503.
    kubernetes.fail_with(Some(StatusCode::BAD_GATEWAY));
    pod.get("/v2/team/app/manifests/v1").await.expect(200);
    pod.get("/v2/team/lib/manifests/v1").await.expect(503);
    team.bob.get("/v2/team/app/manifests/v1").await.expect(200);
}
