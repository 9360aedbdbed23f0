//! Receivers that demand what Flux, Argo CD Image Updater, Keel and Jenkins demand, each by the source file that is named.

use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use serde_json::json;
use sha2::Sha256;

use super::{cli, hook, start};
use crate::support::OCI_IMAGE;
use crate::support::receiver::{Delivery, OK, Receiver};

const KEY: &[u8] = b"twenty-four bytes of key";

fn hmac(key: &[u8], content: &str) -> Vec<u8> {
    Hmac::<Sha256>::new_from_slice(key).unwrap().chain_update(content).finalize().into_bytes().to_vec()
}

/// The image that a receiver would deploy, as `host/repository:tag@digest`. `None` if it rejects or ignores the request.
type Reader = fn(&Delivery) -> Option<String>;

fn text(delivery: &Delivery, pointer: &str) -> Option<String> {
    delivery.json().pointer(pointer)?.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

/// argocd-image-updater, `pkg/webhook/cloudevents.go`
fn argo_cloud_events(delivery: &Delivery) -> Option<String> {
    let kind = text(delivery, "/specversion").and(text(delivery, "/type"))?;
    let is_json = ["application/json", "application/cloudevents+json"]
        .iter()
        .any(|known| delivery.header("content-type").contains(known));
    let data = |name| text(delivery, &format!("/data/{name}"));
    (is_json && (kind.contains("container") || kind.contains("image"))).then_some(())?;
    Some(format!("{}/{}:{}@{}", data("registryUrl")?, data("repository")?, data("tag")?, data("digest")?))
}

/// argocd-image-updater, `pkg/webhook/harbor.go`
fn argo_harbor(delivery: &Delivery) -> Option<String> {
    let is_valid = delivery.header("content-type").contains("application/json") && delivery.json()["occur_at"].is_i64();
    (is_valid && delivery.header("authorization") == "token" && text(delivery, "/type")? == "PUSH_ARTIFACT")
        .then_some(())?;
    let first = |name| text(delivery, &format!("/event_data/resources/0/{name}"));
    let (url, repository) = (first("resource_url")?, text(delivery, "/event_data/repository/repo_full_name")?);
    Some(format!("{}/{repository}:{}@{}", url.split('/').next()?, first("tag")?, first("digest")?))
}

/// keel, `pkg/http/registry_notifications.go`, and the plugin dockerhub-notification of Jenkins for `url`
fn keel(delivery: &Delivery) -> Option<String> {
    let event = |name| text(delivery, &format!("/events/0/{name}"));
    roadstead_types::time::parse(&event("timestamp")?)?;
    let url: reqwest::Url = event("target/url")?.parse().ok()?;
    (event("action")? == "push" && url.path_segments()?.nth_back(1)? == "manifests").then_some(())?;
    Some(format!(
        "{}/{}:{}@{}",
        event("request/host")?,
        event("target/repository")?,
        event("target/tag")?,
        event("target/digest")?
    ))
}

#[tokio::test]
async fn each_receiver_finds_every_pushed_tag_and_takes_no_deletion_for_a_push() {
    let server = start(&[]).await;
    let secret = format!("whsec_{}", BASE64_STANDARD.encode(KEY));
    let readers: [(&str, Reader); 3] =
        [("standard", argo_cloud_events), ("harbor", argo_harbor), ("distribution", keel)];
    let mut receivers = Vec::new();
    for (format, _) in readers {
        let receiver = Receiver::start(|_| OK).await;
        hook(
            &server,
            format,
            &receiver,
            &format!("format: {format}\nsecret: {secret}\nauthorization: token\nevents: [tag.set, tag.deleted]"),
        );
        receivers.push(receiver);
    }
    let image = server.client().image("team/app", "one").await;
    let digest = crate::support::digest_of(&image);
    server.client().put_manifest("team/app", &format!("{digest}?tag=1.4&tag=latest"), &image).await.expect(201);
    server.client().delete("/v2/team/app/manifests/latest").await.expect(202);
    let expected = |tag| Some(format!("registry.test/team/app:{tag}@{digest}"));
    for ((format, read), receiver) in readers.iter().zip(&receivers) {
        let deliveries = receiver.wait_for_attempts(3).await;
        assert_eq!(
            deliveries.iter().map(read).collect::<Vec<_>>(),
            [expected("1.4"), expected("latest"), None],
            "{format}"
        );
        for delivery in &deliveries {
            let signed =
                format!("{}.{}.{}", delivery.header("webhook-id"), delivery.header("webhook-timestamp"), delivery.body);
            assert_eq!(
                delivery.header("webhook-signature"),
                format!("v1,{}", BASE64_STANDARD.encode(hmac(KEY, &signed)))
            );
            // The receivers `generic-hmac` and `harbor` of Flux, `internal/server/receiver_handlers.go`.
            assert_eq!(
                delivery.header("x-signature"),
                format!("sha256={}", hex::encode(hmac(secret.as_bytes(), &delivery.body)))
            );
            assert_eq!(delivery.header("authorization"), "token");
        }
    }
    assert_eq!(receivers[0].attempts()[0].json()["data"]["mediaType"], OCI_IMAGE);
}

#[tokio::test]
async fn the_text_of_a_user_mentions_nobody_in_slack() {
    let server = start(&[]).await;
    let receiver = Receiver::start(|_| OK).await;
    server.client().push_image("build", "1", "one").await;
    hook(&server, "chat", &receiver, "format: slack");
    cli(&server, "release -", "name: <!channel>\nmoves: [{from: 'build:1', to: 'prod:1'}]").unwrap();
    let text = "machine pushed registry.test/prod:1 (release:&lt;!channel&gt;)";
    assert_eq!(receiver.wait_for_attempts(1).await[0].json()["text"], json!(text));
}
