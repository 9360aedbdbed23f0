//! An upload is dropped as a duplicate only while nothing speaks against the stored copy.

use http::Method;
use roadstead_types::digest::Digest;
use serde_json::json;

use crate::access::bearer;
use crate::support::archive::{LARGE, options, settings};
use crate::support::cli::cli;
use crate::support::s3::{FakeS3, Fault, short_store_timeouts};
use crate::support::server::Server;
use crate::support::wait::eventually;
use crate::support::{OCI_INDEX, assert_has, descriptor_of, digest_of, image};

fn path(repository: &str) -> String {
    format!("/v2/{repository}/blobs/{}", Digest::of(LARGE.as_bytes()))
}

/// A registry with the image `a:old`, and the key of the object of its layer.
async fn start(bucket: &FakeS3) -> (Server, String) {
    let server = Server::with(options([settings(bucket), short_store_timeouts()].concat())).await;
    server.client().push_image("a", "old", LARGE).await;
    let key = bucket.keys().into_iter().find(|key| key.contains("blobs/")).unwrap();
    (server, key)
}

fn fail_reads(bucket: &FakeS3, key: &str, fault: Fault) {
    let name = key.rsplit('/').next().unwrap().to_owned();
    bucket.inject_faults(move |method, path| (method == Method::GET && path.contains(&name)).then_some(fault));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_that_the_store_refuses_to_return_counts_as_missing_from_its_first_read() {
    for (status, code) in [(403, "InvalidObjectState"), (403, "AccessDenied"), (400, "KMS.DisabledException")] {
        let bucket = FakeS3::start().await;
        let (server, key) = start(&bucket).await;
        let client = server.client();
        fail_reads(&bucket, &key, Fault::Refused(status, code));

        client.get(&path("a")).await.expect(503);
        client.head(&path("a")).await.expect(404);
        client.put_manifest("a", "new", &image(LARGE)).await.expect_error(400, "MANIFEST_BLOB_UNKNOWN");
        client.push_image("a", "new", LARGE).await;
        assert_eq!(client.get(&path("a")).await.expect(200).body, LARGE.as_bytes(), "{code}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_with_a_lost_layer_gets_into_no_image_index_and_no_other_repository() {
    let bucket = FakeS3::start().await;
    let (server, key) = start(&bucket).await;
    let client = server.client();
    bucket.edit(|objects| objects.remove(&key));
    client.get(&path("a")).await.expect(500);

    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [descriptor_of(&image(LARGE))] });
    client.put_manifest("a", "multi", &index).await.expect_error(400, "MANIFEST_BLOB_UNKNOWN");
    assert_has(&cli(&server, "promote a:old b:old", "").unwrap_err(), &["lacks blobs"]);

    client.push_blob("a", LARGE.as_bytes()).await;
    client.put_manifest("a", "multi", &index).await.expect(201);
    cli(&server, "promote a:old b:old", "").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_with_a_lost_layer_is_missing_for_clients_that_push_and_for_no_others() {
    let bucket = FakeS3::start().await;
    let (server, key) = start(&bucket).await;
    let client = server.client();
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [descriptor_of(&image(LARGE))] });
    client.put_manifest("a", "multi", &index).await.expect(201);
    client.push_image("a", "intact", "another layer").await;

    let pusher = client.authorized(&format!("Bearer {}", bearer(client, &["repository:a:pull,push"]).await));
    let puller = client.authorized(&format!("Bearer {}", bearer(client, &["repository:a:pull"]).await));
    let expect = async |reference: &str, is_damaged: bool| {
        let path = format!("/v2/a/manifests/{reference}");
        for (client, agent, if_damaged) in [
            (&pusher, "any", 404),
            (client, "crane/v0.20.6 go-containerregistry/v0.20.6", 404),
            (client, "oras/1.3.0", 401),
            (&puller, "oras/1.3.0", 200),
            (client, "containerd/v2.1.0", 200),
        ] {
            let answer = client.request("HEAD", &path).header("user-agent", agent).send().await;
            answer.expect(if is_damaged { if_damaged } else { 200 });
            client.request("GET", &path).header("user-agent", agent).send().await.expect(200);
        }
    };

    bucket.edit(|objects| objects.remove(&key));
    client.get(&path("a")).await.expect(500);
    for reference in ["old", "multi", &digest_of(&image(LARGE)).to_string()] {
        expect(reference, true).await;
    }
    expect("intact", false).await;

    client.push_blob("a", LARGE.as_bytes()).await;
    expect("multi", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_without_its_store_confirms_no_image_to_a_client_that_pushes() {
    let bucket = FakeS3::start().await;
    let (server, _) = start(&bucket).await;
    let head = async |agent| {
        server.client().request("HEAD", "/v2/a/manifests/old").header("user-agent", agent).send().await.status
    };
    assert_eq!(head("crane/v0.20.0").await, 200);

    bucket.edit(|objects| objects.retain(|_, _| false));
    crate::support::wait::eventually("the loss is noticed", async || head("crane/v0.20.0").await == 503).await;
    assert_eq!(head("containerd/v2.1.0").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_replaces_a_bad_copy_that_nothing_has_read_yet() {
    let spoilers: [fn(&FakeS3, &str); 3] = [
        |bucket, key| drop(bucket.edit(|objects| objects.remove(key))),
        |bucket, key| bucket.corrupt_one(key),
        |bucket, key| fail_reads(bucket, key, Fault::Status(500)),
    ];
    for spoil in spoilers {
        let bucket = FakeS3::start().await;
        let (server, key) = start(&bucket).await;
        spoil(&bucket, &key);

        server.client().push_blob("b", LARGE.as_bytes()).await;
        for repository in ["a", "b"] {
            assert_eq!(server.client().get(&path(repository)).await.expect(200).body, LARGE.as_bytes());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_refuses_everything_or_fails_for_a_while_marks_no_blob() {
    let bucket = FakeS3::start().await;
    let (server, key) = start(&bucket).await;
    bucket.inject_faults(|_, _| Some(Fault::Refused(403, "InvalidAccessKeyId")));
    server.client().get(&path("a")).await.expect(503);
    fail_reads(&bucket, &key, Fault::Status(500));
    server.client().get(&path("a")).await.expect(503);
    server.client().head(&path("a")).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_whose_object_is_back_loses_its_mark_and_one_with_wrong_bytes_keeps_it() {
    let bucket = FakeS3::start().await;
    let (server, key) = start(&bucket).await;
    let client = server.client();
    let intact = bucket.edit(|objects| objects[&key].clone());
    bucket.corrupt_one(&key);
    for _ in 0..10 {
        client.get(&path("a")).await.expect(500);
        client.head(&path("a")).await.expect(404);
    }

    bucket.edit(|objects| objects.insert(key, intact));
    eventually("the blob is confirmed", async || client.head(&path("a")).await.status == 200).await;
    client.put_manifest("a", "new", &image(LARGE)).await.expect(201);
}
