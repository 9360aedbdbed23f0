//! A second site keeps the layers of an image that its primary has deleted, and gives them to no client.

use super::second_site::pair;
use super::*;

fn layer() -> Digest {
    Digest::of(b"one")
}

async fn serves_layer(server: &Server, repository: &str) -> bool {
    let path = format!("/v2/{repository}/blobs/{}", layer());
    let (client, mut statuses) = (server.client(), Vec::new());
    statuses.extend([client.get(&path).await.status, client.head(&path).await.status]);
    assert!(statuses == [200, 200] || statuses == [404, 404], "{statuses:?}");
    statuses[0] == 200
}

/// Deletes `app:1` at the primary, and returns the output.
async fn delete(primary: &Server, second: &Server, option: &str) -> String {
    let image = digest(primary, "app", "1").await.unwrap();
    let output = cli(primary, format!("image delete app:1 --yes {option}").trim(), "").unwrap();
    arrives(second, "app", &image.to_string(), None).await;
    output
}

#[tokio::test]
async fn a_second_site_serves_a_permanently_deleted_layer_only_after_a_restore() {
    let (primary, second) = pair().await;
    assert!(serves_layer(&second, "app").await);

    delete(&primary, &second, "--now").await;
    assert!(!serves_layer(&second, "app").await);

    cli(&second, "tag restore app:1", "").unwrap();
    assert!(serves_layer(&second, "app").await);
}

#[tokio::test]
async fn a_permanent_deletion_names_the_command_that_ends_the_undo_at_a_second_site() {
    let (primary, second) = pair().await;
    let output = delete(&primary, &second, "--now").await;

    let (_, rest) = output.split_once("has a copy, run `roadstead ").unwrap();
    let (command, _) = rest.split_once('`').unwrap();
    cli(&second, &format!("{command} --yes"), "").unwrap();
    cli(&second, "tag restore app:1", "").unwrap_err();

    let next = primary.client().push_image("app", "2", "two").await;
    arrives(&second, "app", "2", Some(next)).await;
}

#[tokio::test]
async fn after_a_failover_only_an_upload_brings_a_withheld_layer_back() {
    let (primary, second) = pair().await;
    let manifest = primary.client().get("/v2/app/manifests/1").await.json();
    delete(&primary, &second, "--now").await;
    task(&second, "finish --force").unwrap();

    let client = second.client();
    for (repository, from) in [("app", "&from=app"), ("other", "&from=app"), ("other", "")] {
        let mount = format!("/v2/{repository}/blobs/uploads/?mount={}{from}", layer());
        client.request("POST", &mount).send().await.expect(202);
    }
    client.put_manifest("app", "again", &manifest).await.expect_error(400, "MANIFEST_BLOB_UNKNOWN");
    assert!(!serves_layer(&second, "app").await && !serves_layer(&second, "other").await);

    client.push_image("app", "again", "one").await;
    assert!(serves_layer(&second, "app").await);
}

#[tokio::test]
async fn a_layer_that_another_image_needs_is_still_served() {
    let (primary, second) = pair().await;
    let mut manifest = primary.client().get("/v2/app/manifests/1").await.json();
    manifest["annotations"] = serde_json::json!({"build": "2"});
    primary.client().put_manifest("app", "2", &manifest).await.expect(201);
    arrives(&second, "app", "2", digest(&primary, "app", "2").await).await;

    delete(&primary, &second, "").await;

    assert!(serves_layer(&second, "app").await);
}

#[tokio::test]
async fn an_image_that_the_source_restores_comes_back_without_a_download() {
    let (primary, second) = pair().await;
    let image = digest(&primary, "app", "1").await;
    let downloads = async || primary.metric(r#"roadstead_requests_total{action="get_blob",status="200"}"#).await;
    delete(&primary, &second, "").await;
    let before = downloads().await;
    assert!(before > Some(0.0));

    cli(&primary, "tag restore app:1", "").unwrap();
    arrives(&second, "app", "1", image).await;

    assert!(serves_layer(&second, "app").await);
    assert_eq!(downloads().await, before);
}

#[tokio::test]
async fn an_image_that_may_lack_a_withheld_layer_is_copied_without_it() {
    let (primary, second) = pair().await;
    delete(&primary, &second, "--now").await;

    let mut manifest = primary.client().image("app", "two").await;
    manifest["layers"].as_array_mut().unwrap().push(serde_json::json!({
        "mediaType": "application/vnd.oci.image.layer.nondistributable.v1.tar+gzip",
        "digest": layer(),
        "size": 3,
        "urls": ["https://layers.example.test/one"],
    }));
    primary.client().put_manifest("app", "2", &manifest).await.expect(201);
    arrives(&second, "app", "2", digest(&primary, "app", "2").await).await;
    assert!(!serves_layer(&second, "app").await);

    task(&second, "finish --force").unwrap();
    cli(&second, "promote app:2 other:2", "").unwrap();
    assert!(!serves_layer(&second, "other").await);

    second.client().push_blob("app", b"one").await;
    assert!(serves_layer(&second, "app").await);
}

#[tokio::test]
async fn a_layer_that_has_arrived_without_its_manifest_is_withheld_and_counts_for_no_quota() {
    let (primary, second) = pair().await;
    restrict(&second, "small/**").await;
    let mut manifest = primary.client().image("small/app", "one").await;
    manifest["annotations"] = serde_json::json!({"larger than the quota": "x".repeat(2000)});
    primary.client().put_manifest("small/app", "1", &manifest).await.expect(201);
    shows(&second, "small/app:1").await;
    assert!(serves_layer(&second, "small/app").await);
    let used_bytes = || {
        let quotas = cli(&second, "quota list --json", "").unwrap().parse::<serde_json::Value>().unwrap();
        quotas[0]["shares"].as_array().unwrap().iter().map(|share| share["bytes"].as_u64().unwrap()).sum::<u64>()
    };
    assert!(used_bytes() > 0);

    cli(&primary, "image delete small/app:1 --now --yes", "").unwrap();
    let later = primary.client().push_image("app", "2", "two").await;
    arrives(&second, "app", "2", Some(later)).await;

    assert!(!serves_layer(&second, "small/app").await);
    assert_eq!(used_bytes(), 0);
}
