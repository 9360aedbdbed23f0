//! What a deletion keeps by default, and what a permanent one does not.

use super::{cli, json, push, start};
use roadstead_types::digest::Digest;

#[tokio::test]
async fn a_grace_period_does_not_turn_undo_off() {
    let server = start(&["reclaim.grace_seconds=7d"]).await;
    push(&server, "app:1").await;

    let deleted = json(&server, "image delete app:1");
    cli(&server, &format!("undo {}", deleted["positions"][0]), "").unwrap();
    server.client().get("/v2/app/manifests/1").await.expect(200);
}

#[tokio::test]
async fn a_layer_is_gone_when_its_permanent_deletion_is_acknowledged() {
    let server = start(&[]).await;
    push(&server, "app:leak app:1").await;
    let layer = format!("/v2/app/blobs/{}", Digest::of(b"app:leak"));
    server.client().head(&layer).await.expect(200);

    cli(&server, "image delete app:leak --now --yes", "").unwrap();
    server.client().head(&layer).await.expect(404);
    server.client().get(&layer).await.expect(404);
}
