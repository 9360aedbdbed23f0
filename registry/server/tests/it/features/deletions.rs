//! What a deletion keeps by default, and what a permanent one does not.

use serde_json::json;

use super::{assert_has, cli, json, push, start};
use crate::access::api;
use crate::support::{OCI_INDEX, descriptor_of, digest_of};
use crate::web::{Browser, text};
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

#[tokio::test]
async fn no_way_to_prune_takes_the_platform_of_a_running_push_by_default() {
    let server = start(&[]).await;
    let client = server.client();
    let platform = client.image("app", &"layer".repeat(10_000)).await;
    let digest = digest_of(&platform).to_string();
    client.put_manifest("app", &digest, &platform).await.expect(201);

    assert_has(
        &cli(&server, "image prune app --yes", "").unwrap(),
        &["1 recently pushed or pulled image", "--older-than"],
    );
    for selection in [json!({ "untagged": true }), json!({ "untagged": true, "digests": [digest] })] {
        api(client, "POST", "selection/delete?repository=app", &selection).await.expect(200);
    }
    let form = [("untagged", "true"), ("all", "true")];
    let page = text(&Browser::new(client).post("/-/selection/app", &form).await.expect(200));
    assert!(page.contains("still need them: 1") && !page.contains("name=\"expect\""), "{page}");
    assert_eq!(json(&server, "du --free-space")["matching"], 0);

    let index = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [descriptor_of(&platform)],
    });
    client.put_manifest("app", "1", &index).await.expect(201);
}

#[tokio::test]
async fn a_permanent_deletion_names_the_deleted_images_that_keep_its_layer_downloadable() {
    let server = start(&[]).await;
    let client = server.client();
    let secret = format!("/v2/app/blobs/{}", Digest::of(b"a secret"));
    let mut platform = client.image("app", "a secret").await;
    client.put_manifest("app", "leak", &platform).await.expect(201);
    client.push_image("app", "kept", "another layer").await;

    platform["annotations"] = json!({ "build": "earlier" });
    client.put_manifest("app", &digest_of(&platform).to_string(), &platform).await.expect(201);
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [descriptor_of(&platform)] });
    client.put_manifest("app", "earlier", &index).await.expect(201);
    cli(&server, "image delete app:earlier", "").unwrap();

    let advice = format!("image delete app@{} --now", digest_of(&index));
    for flag in ["--dry-run", "--yes"] {
        let said = cli(&server, &format!("image delete app:leak --now {flag}"), "").unwrap();
        assert_has(
            &said,
            &["free 0 B", "1 blob (8 B) of deleted images", &advice, "1 blob (2 B) of other images in app"],
        );
    }
    client.get(&secret).await.expect(200);

    let said = cli(&server, &format!("{advice} --yes"), "").unwrap();
    assert!(said.contains("will free 8 B") && !said.contains("deleted images"), "{said}");
    client.get(&secret).await.expect(404);
}
