//! Who loads the registry, and why it has refused requests.

mod cluster;
mod previous_release;
mod refusals;
mod traffic;

use serde_json::{Value, json};

use crate::access::{Team, api};
use crate::support::{Answer, Client};

/// A registry behind a proxy, so that requests can have any address. `carol` administers `shop/**`.
async fn start(change: impl FnOnce(&mut roadstead_config::Config)) -> Team {
    let team = Team::with(|config| {
        config.server.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
        change(config);
    })
    .await;
    let rule = json!({ "subjects": ["user:carol"], "repositories": ["shop/**"], "role": "admin" });
    api(&team.root, "PUT", "policies/shop", &json!({ "rules": [rule] })).await.expect(200);
    team
}

async fn get_from(client: &Client, address: &str, path: &str) -> Answer {
    client.request("GET", path).header("x-forwarded-for", address).send().await
}

async fn ask(client: &Client, path: &str) -> Value {
    client.get(&format!("/api/v1/{path}")).await.expect(200).json()
}

/// Some fields of each row.
fn columns(rows: &Value, names: &[&str]) -> Value {
    let row = |row: &Value| names.iter().map(|name| row[*name].clone()).collect::<Value>();
    rows.as_array().unwrap().iter().map(row).collect()
}
