//! What a second site keeps, because its own clients use it.

use serde_json::json;
use tokio::sync::watch;

use super::completeness::proxy;
use super::second_site::FOLLOW;
use super::*;
use crate::support::digest_of;

const IDLE_TAGS: &str = "remove: [{tags: ['main-*'], idleFor: 1s}]";

/// The tags of `app`. Unlike a request for a manifest, this counts as no pull.
async fn tags(server: &Server) -> Value {
    server.client().get("/v2/app/tags/list").await.json()["tags"].take()
}

async fn has_tags(server: &Server, expected: &[&str]) {
    eventually(format!("the tags are {expected:?}"), async || tags(server).await == json!(expected)).await;
}

async fn has_manifest(server: &Server, digest: Digest) -> bool {
    server.client().head(&format!("/v2/app/manifests/{digest}")).await.status == 200
}

/// Pulls an image, and waits until that is recorded.
async fn serve(server: &Server, image: Digest) {
    digest(server, "app", image).await.unwrap();
    let path = format!("/api/v1/uses?repository=app&digest={image}");
    eventually("the pull is recorded", async || server.client().get(&path).await.json()["pulled"].is_string()).await;
}

fn retain(primary: &Server, rules: &str) {
    let policy = format!("{{repositories: [app], {rules}, warnFor: 0s, mode: Remove}}");
    cli(primary, "retention apply builds -", &policy).unwrap();
}

/// Two sites with three tags, of which the second site serves `main-1`. The sender opens and closes the API of the primary for it.
async fn serving(settings: &[&str], definition: &str) -> (Server, Server, watch::Sender<bool>) {
    let (primary, second) = tokio::join!(site(settings), site(&[]));
    let has_api = watch::Sender::new(true);
    for tag in ["main-1", "main-2", "stable"] {
        primary.client().push_image("app", tag, tag).await;
    }

    copy(&second, &proxy(&primary, has_api.subscribe()).await, definition).await;
    has_tags(&second, &["main-1", "main-2", "stable"]).await;
    serve(&second, digest_of(&image("main-1"))).await;
    (primary, second, has_api)
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_at_the_primary_takes_no_tag_that_the_second_site_serves_but_a_client_does() {
    let (primary, second, _has_api) = serving(&[], FOLLOW).await;
    let served = digest_of(&image("main-1"));

    retain(&primary, IDLE_TAGS);
    has_tags(&primary, &["stable"]).await;
    has_tags(&second, &["main-1", "stable"]).await;
    assert_has(&task(&second, "sync").unwrap(), &["app:main-1", "stays while it is used here"]);
    assert_eq!(tags(&second).await, json!(["main-1", "stable"]));

    cli(&primary, &format!("image delete app@{served} --now --yes"), "").unwrap();
    has_tags(&second, &["stable"]).await;
    assert!(!has_manifest(&second, served).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_site_keeps_what_it_has_served_while_the_link_was_down_also_if_the_events_have_expired() {
    for event_days in [7, 0] {
        let (primary, second, has_api) = serving(&[&format!("history.event_days={event_days}")], FOLLOW).await;
        primary.client().push_image("app", "main-3", "main-3").await;
        primary.client().push_image("app", "main-4", "main-4").await;
        has_tags(&second, &["main-1", "main-2", "main-3", "main-4", "stable"]).await;
        has_api.send_replace(false);
        shows(&second, "Blocked").await;

        serve(&second, digest_of(&image("main-3"))).await;
        serve(&second, digest_of(&image("main-4"))).await;
        cli(&primary, "tag delete app:main-4 --yes", "").unwrap();
        retain(&primary, IDLE_TAGS);
        has_tags(&primary, &["stable"]).await;
        if event_days == 0 {
            eventually("the events expire", async || {
                // They go with a later entry, and that of a blob has none.
                primary.client().image("other", &format!("{:?}", std::time::Instant::now())).await;
                primary.client().get("/api/v1/events").await.json()["events"] == json!([])
            })
            .await;
        }

        has_api.send_replace(true);
        has_tags(&second, &["main-1", "main-3", "stable"]).await;
        task(&second, "sync --accept-source").unwrap();
        assert_eq!(tags(&second).await, json!(["stable"]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untagged_image_that_the_second_site_serves_stays_there_with_its_signatures() {
    let (primary, second, _has_api) = serving(&[], FOLLOW).await;
    let [served, idle] = ["main-1", "main-2"].map(|content| digest_of(&image(content)));
    let referrer = sign(&primary, "app", "main-1").await;
    let signature_tag = format!("sha256-{}.sig", served.hex());
    primary.client().push_image("app", &signature_tag, "signature under a tag").await;
    for tag in ["main-1", "main-2"] {
        primary.client().delete(&format!("/v2/app/manifests/{tag}")).await.expect(202);
    }

    retain(&primary, "untaggedFor: 1s");
    eventually("the images expire", async || {
        !has_manifest(&primary, served).await && !has_manifest(&primary, idle).await
    })
    .await;
    task(&second, "sync").unwrap();

    assert_eq!(tags(&second).await, json!([signature_tag, "stable"]));
    for (manifest, is_kept) in [(served, true), (referrer, true), (idle, false)] {
        assert_eq!(has_manifest(&second, manifest).await, is_kept, "{manifest}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_expiry_of_its_image_at_the_primary_does_not_take_a_kept_tag() {
    let (primary, second, _has_api) = serving(&["reclaim.untagged_seconds=1"], FOLLOW).await;

    retain(&primary, IDLE_TAGS);
    eventually("the image expires", async || !has_manifest(&primary, digest_of(&image("main-1"))).await).await;
    task(&second, "sync").unwrap();

    assert_eq!(tags(&second).await, json!(["main-1", "stable"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_that_ignores_pulls_at_the_primary_ignores_them_at_the_second_site() {
    let (primary, second, _has_api) = serving(&[], FOLLOW).await;

    retain(&primary, "remove: [{tags: ['main-*'], beyondNewest: 1}]");

    has_tags(&second, &["main-2", "stable"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_polls_a_roadstead_keeps_what_it_serves_too() {
    let (primary, second, _has_api) = serving(&[], "deletions: follow, pushes: allow").await;

    retain(&primary, IDLE_TAGS);
    has_tags(&primary, &["stable"]).await;
    task(&second, "sync").unwrap();

    assert_eq!(tags(&second).await, json!(["main-1", "stable"]));
}
