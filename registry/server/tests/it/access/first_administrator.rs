//! The first administrator closes a registry that is open only by default.

use serde_json::json;

use super::{ROOT, api, bearer};
use crate::support::Client;
use crate::support::cli::{cli, run};
use crate::support::server::{Options, Server};
use crate::web::Browser;

const MANIFEST: &str = "/v2/team/app/manifests/v1";

async fn start(settings: &[&str]) -> Server {
    let server = Server::with(Options { has_default_access: true, ..Options::set(settings) }).await;
    server.client().push_image("team/app", "v1", "one").await;
    server
}

async fn assert_closed(client: &Client) {
    client.get(MANIFEST).await.expect(401);
    client.delete(MANIFEST).await.expect(401);
    client.delete("/api/v1/images?repository=team/app&now=true").await.expect(401);
    client.request("POST", "/v2/team/app/blobs/uploads/").send().await.expect(401);
}

#[tokio::test]
async fn the_first_administrator_closes_the_registry_at_once() {
    let mut server = start(&[]).await;
    let token = bearer(server.client(), &["repository:team/app:pull,push,delete"]).await;
    let holder = server.client().authorized(&format!("Bearer {token}"));
    cli(&server, "user create bob", ROOT).unwrap();
    holder.get(MANIFEST).await.expect(200);

    let said = cli(&server, "user create root --administrator", ROOT).unwrap();
    assert!(said.contains("clients must log in"), "{said}");
    assert_closed(&holder).await;
    assert_closed(server.client()).await;
    server.client().get("/v2/").await.expect(401);
    Browser::new(server.client()).get("/team/app").await.expect(403);
    server.client().as_user("bob", ROOT).get(MANIFEST).await.expect(404);
    server.client().as_user("root", ROOT).get(MANIFEST).await.expect(200);

    server.terminate().await;
    server.restart().await;
    assert_closed(server.client()).await;
}

#[tokio::test]
async fn a_client_that_waits_for_events_gets_none_after_the_registry_is_closed() {
    let server = start(&[]).await;
    let request = server.client().request("GET", "/api/v1/events").header("accept", "text/event-stream");
    let mut stream = request.open().await.unwrap();

    cli(&server, "user create root --administrator", ROOT).unwrap();
    server.client().as_user("root", ROOT).push_image("secret/app", "v1", "two").await;
    // An event would end the wait early. Without one, the stream is silent until its next heartbeat.
    stream.chunk().await.unwrap();
    let next = stream.chunk().await.unwrap().unwrap();
    assert!(!String::from_utf8_lossy(&next).contains("secret"), "{next:?}");
}

#[tokio::test]
async fn deleting_an_administrator_that_expires_does_not_open_the_registry_again() {
    let mut server = start(&[]).await;
    cli(&server, "user create root --administrator --expires 2099-01-01T00:00:00Z", ROOT).unwrap();
    let root = server.client().as_user("root", ROOT);
    api(&root, "DELETE", "users/root", &json!(null)).await.expect(204);

    server.terminate().await;
    server.restart().await;
    assert_closed(server.client()).await;
}

#[tokio::test]
async fn an_explicit_setting_keeps_its_meaning() {
    let server = start(&["access.anonymous=delete"]).await;
    let said = cli(&server, "user create root --administrator", ROOT).unwrap();
    assert!(!said.contains("clients must log in"), "{said}");
    server.client().delete(MANIFEST).await.expect(202);
}

#[test]
fn a_public_url_needs_access_anonymous() {
    let check = ["config", "check", "--set", "server.public_url=https://registry.example.com"];
    let refused = run(&check, b"", &[]);
    assert!(refused.code != Some(0) && refused.text.contains("access.anonymous is not set"), "{}", refused.text);
    assert_eq!(run(&check, b"", &[("ROADSTEAD_ACCESS_ANONYMOUS", "pull")]).code, Some(0));
}
