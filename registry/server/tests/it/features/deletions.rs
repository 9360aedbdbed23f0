//! What a deletion keeps by default, and what a permanent one does not.

use super::{cli, json, push, start};

#[tokio::test]
async fn a_grace_period_does_not_turn_undo_off() {
    let server = start(&["reclaim.grace_seconds=7d"]).await;
    push(&server, "app:1").await;

    let deleted = json(&server, "image delete app:1");
    cli(&server, &format!("undo {}", deleted["positions"][0]), "").unwrap();
    server.client().get("/v2/app/manifests/1").await.expect(200);
}
