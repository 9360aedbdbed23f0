//! Clients that request a token before a pull can do so without a quorum. The remaining index nodes answer with what
//! they know.

use roadstead_types::digest::Digest;
use serde_json::{Value, json};

use super::api;
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::wait::{WAIT_TIMEOUT, within};

const ROOT: &str = "the administrator's";

/// Requests a token for pull and push without a quorum.
async fn token(client: &Client, repository: &str) -> Value {
    let answer = client.get(&format!("/token?scope=repository:{repository}:pull,push")).await.expect(200);
    assert!(answer.header("warning").starts_with("299 - \""), "{answer:?}");
    let token = answer.json();
    assert_eq!(token["expires_in"], 60);
    token
}

/// Pulls an image of one layer by its digest, as crane and skopeo do.
async fn pull(client: &Client, repository: &str, image: &Digest) {
    let token = token(client, repository).await;
    let holder = client.authorized(&format!("Bearer {}", token["token"].as_str().unwrap()));
    holder.head(&format!("/v2/{repository}/manifests/{image}")).await.expect(200);
    holder.get(&format!("/v2/{repository}/manifests/{image}")).await.expect(200);
    holder.get(&format!("/v2/{repository}/blobs/{}", Digest::of(b"one"))).await.expect(200);
    holder.get(&format!("/v2/{repository}/manifests/v1")).await.expect(503);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn known_and_anonymous_callers_get_tokens_to_pull_by_digest() {
    let cluster = Cluster::up(3, 2, &["access.anonymous=nothing"]);
    cluster.administer_with_input(&["user", "create", "root", "--administrator"], ROOT);
    let ci = cluster.administer(&["robot", "create", "ci", "--allow", "team/**=push"]);
    let (client, other_client) = (cluster.client(0), cluster.client(1));
    let root = client.as_user("root", ROOT);
    let rules = json!({ "rules": [{ "subjects": ["anonymous"], "repositories": ["public/**"], "role": "pull" }] });
    api(&root, "PUT", "policies/public", &rules).await.expect(200);
    let image = root.push_image("public/app", "v1", "one").await;
    root.push_image("team/app", "v1", "one").await;
    let robot = client.as_user("ci", ci.trim());
    robot.get("/token?scope=repository:team/app:pull").await.expect(200);
    for name in &cluster.index {
        cluster.wait_until_caught_up(name).await;
    }
    cluster.kill("index-1");
    cluster.kill("index-2");
    within(WAIT_TIMEOUT, "tokens are issued again", async || {
        client.get("/token?scope=repository:public/app:pull").await.status == 200
    })
    .await;

    for client in [&client, &root] {
        pull(client, "public/app", &image).await;
    }
    pull(&robot, "team/app", &image).await;
    let issued = token(&robot, "team/app").await;
    assert_eq!(issued["scope"], "repository:team/app:pull", "nothing is written without a quorum");
    let holder = client.authorized(&format!("Bearer {}", issued["token"].as_str().unwrap()));
    holder.get("/v2/").await.expect(200);
    // A permission that is missing may have been granted since, so the answer is 503.
    client.get("/token?scope=repository:team/app:pull").await.expect(503);
    // A process can only authenticate callers that logged in there before the quorum was lost.
    other_client.as_user("ci", ci.trim()).get("/token?scope=repository:team/app:pull").await.expect(503);
    client.as_user("root", "not his password").get("/token?scope=repository:team/app:pull").await.expect(503);

    // A process that starts now has no signing key. Anonymous pulls work all the same.
    cluster.kill("registry-2");
    cluster.start("registry-2");
    within(WAIT_TIMEOUT, "it answers", async || {
        other_client.request("GET", "/").try_send().await.is_ok_and(|answer| answer.status == 200)
    })
    .await;
    pull(&other_client, "public/app", &image).await;
}
