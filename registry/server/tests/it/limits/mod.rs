//! Limits of accounts, and the end of the transfers of a disabled one.

mod definitions;
mod requests;
mod transfers;

use serde_json::{Value, json};

use crate::access::{Team, api};
use crate::support::Client;
use crate::support::wait::eventually;

/// A cheap request that counts against the limit of any caller.
const COUNTED_PATH: &str = "/token";

/// Applies the limit `test`.
async fn limit(administrator: &Client, spec: Value) {
    api(administrator, "PUT", "limits/test", &spec).await.expect(200);
}

/// A robot that may push to `team/**`.
async fn robot(team: &Team, name: &str) -> Client {
    team.registry.as_user(name, &team.robot(name, &[("team/**", "push")]).await)
}

/// `carol` becomes the administrator of `team/**`, and creates a robot there.
async fn robot_of_carol(team: &Team, name: &str) -> Client {
    let rule = json!({ "subjects": ["user:carol"], "repositories": ["team/**"], "role": "admin" });
    api(&team.root, "PUT", "policies/owners", &json!({ "rules": [rule] })).await.expect(200);

    let grants = json!([{ "repositories": "team/app", "role": "push" }]);
    api(&team.carol, "POST", "robots", &json!({ "name": name, "grants": grants })).await.expect(201);
    let token = api(&team.carol, "POST", &format!("robots/{name}/tokens"), &json!({})).await.expect(201).json();
    team.registry.as_user(name, token["token"].as_str().unwrap())
}

/// Makes requests until one is refused as one too many.
async fn exhaust(client: &Client) {
    eventually("a request gets 429", async || {
        let answers = futures::future::join_all((0..30).map(|_| client.get(COUNTED_PATH))).await;
        answers.iter().any(|answer| answer.status == 429)
    })
    .await;
}

/// How many of these requests get 429.
async fn refused(client: &Client, requests: usize) -> usize {
    let mut refused = 0;
    for _ in 0..requests {
        refused += usize::from(client.get(COUNTED_PATH).await.status == 429);
    }
    refused
}
