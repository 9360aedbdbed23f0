//! The calls that the operator makes for the namespace of a team.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::support::cli::cli;
use crate::support::server::Server;
use crate::support::wait::WAIT_TIMEOUT;
use roadstead_client::admin::socket_path;
use roadstead_protocol::rpc::client::Peer;
use roadstead_protocol::rpc::dial::UnixSocketDialer;
use roadstead_protocol::rpc::messages::{ApiCall, ApiReply, TeamCall};
use roadstead_protocol::rpc::paths::TEAM_API_RPC_PATH;

/// The teams `shop` and `bank`, each with an image. `bank` also has a robot and a retention policy `ci`.
async fn start() -> Server {
    let server = Server::start().await;
    for team in ["shop", "bank"] {
        server.client().push_image(&format!("{team}/app"), "v1", team).await;
        cli(&server, &format!("team apply {team} -"), "description: a team").unwrap();
    }
    cli(&server, "robot create bank+ci --allow bank/**=push", "").unwrap();
    cli(&server, "retention apply bank+ci -", "{repositories: [bank/**], untaggedFor: 7d}").unwrap();
    server
}

/// `line` is a method and a path.
async fn as_shop(server: &Server, line: &str, body: &Value) -> (u16, String) {
    let (method, target) = line.split_once(' ').unwrap();
    let (path, query) = target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query.into())));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let call = ApiCall { method: method.into(), path: path.into(), query, body: body.into() };

    let peer = Peer::new("self", Arc::new(UnixSocketDialer(socket_path(server.data()))));
    let reply: ApiReply =
        peer.call(TEAM_API_RPC_PATH, &TeamCall { team: "shop".into(), call }, WAIT_TIMEOUT).await.unwrap();
    (reply.status, String::from_utf8_lossy(&reply.body).into_owned())
}

fn robot(name: &str, repositories: &str) -> Value {
    json!({ "name": name, "grants": [{ "repositories": repositories, "role": "push" }] })
}

fn retention(repositories: &str) -> Value {
    json!({ "repositories": [repositories], "untaggedFor": "7d" })
}

fn webhook(repositories: &str) -> Value {
    json!({ "repositories": [repositories], "url": "https://hook.invalid", "registryUrl": "https://registry.invalid" })
}

fn release(from: &str, to: &str) -> Value {
    json!({ "name": "one", "moves": [{ "from": from, "to": to }] })
}

#[tokio::test]
async fn a_namespace_manages_the_objects_of_its_team_until_the_team_is_deleted() {
    let server = start().await;
    let calls = [
        ("POST robots", robot("shop+ci", "shop/**")),
        ("POST robots/shop+ci/tokens", json!({})),
        ("GET robots/shop+ci/tokens", Value::Null),
        ("PUT retentions/shop+old", retention("shop/**")),
        ("GET retentions/shop+old", Value::Null),
        ("PUT webhooks/shop+hook", webhook("shop/**")),
        ("GET webhooks/shop+hook", Value::Null),
        ("POST releases", release("shop/app:v1", "shop/prod:v1")),
        ("GET tags?repository=shop/prod", Value::Null),
    ];
    for (line, body) in &calls {
        let (status, text) = as_shop(&server, line, body).await;
        assert!((200..300).contains(&status), "{line}: {status} {text}");
    }

    cli(&server, "team delete shop", "").unwrap();
    for (line, body) in &calls {
        let (status, text) = as_shop(&server, line, body).await;
        assert!((400..500).contains(&status), "{line}: {status} {text}");
    }
}

#[tokio::test]
async fn a_namespace_neither_reaches_nor_lists_anything_beyond_its_team() {
    let server = start().await;
    for (line, body) in [
        ("POST robots", robot("shop+wide", "**")),
        ("POST robots", robot("bank+spy", "shop/**")),
        ("POST users", json!({ "name": "eve", "administrator": true })),
        ("POST robots/bank+ci/tokens", json!({})),
        ("DELETE robots/bank+ci", Value::Null),
        ("PUT retentions/shop+all", retention("bank/**")),
        ("PUT webhooks/shop+spy", webhook("bank/**")),
        ("POST releases", release("bank/app:v1", "shop/app:copy")),
        ("POST releases", release("shop/app:v1", "bank/app:v1")),
        ("GET tags?repository=bank/app", Value::Null),
        ("PUT teams/shop", json!({ "repositories": ["shop/**", "more/**"] })),
        ("GET audit", Value::Null),
    ] {
        let (status, text) = as_shop(&server, line, &body).await;
        assert!((400..500).contains(&status), "{line}: {status} {text}");
    }

    for line in ["GET repositories", "GET events"] {
        let (status, text) = as_shop(&server, line, &Value::Null).await;
        assert!(status == 200 && !text.contains("bank"), "{line}: {status} {text}");
    }
}
