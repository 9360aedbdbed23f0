//! Images and layers that not everyone may see.

use roadstead_config::AnonymousAccess;
use serde_json::json;

use super::logins::write_password;
use super::*;
use crate::access::Team;
use crate::support::upstream::{Login, content};
use crate::support::wait::eventually;

const PRIVATE: &str = "docker.io/corp/app";

/// A registry where everyone may pull, with an account at an upstream whose repository `corp/app` is private.
async fn with_private_repository() -> (Team, FakeUpstream, tempfile::NamedTempFile) {
    let (file, upstream) = (tempfile::NamedTempFile::new().unwrap(), FakeUpstream::start().await);
    let team = Team::with(|config| {
        allow_loopback(config);
        config.access.anonymous = Some(AnonymousAccess::Pull);
        config.mirrors.credentials = vec![file.path().display().to_string()];
    });
    let team = team.await;
    upstream.change(|habits| {
        (habits.login, habits.password) = (Login::Bearer, "secret".into());
        habits.private.insert("corp/app".into());
    });
    write_password(file.path(), &upstream, "secret");
    define(&team.registry, "docker.io", &format!("from: {}", upstream.url())).await;
    (team, upstream, file)
}

fn limited(words: &str) -> FixedAnswer {
    FixedAnswer::new(words, 429).header("retry-after", "60")
}

#[tokio::test]
async fn what_only_the_account_sees_is_not_for_anonymous_callers() {
    let (team, upstream, _file) = with_private_repository().await;
    let image = upstream.add_image("corp/app", "v1", small("private"));
    let paths = [
        manifest_path(PRIVATE, "v1"),
        manifest_path(PRIVATE, image.digest),
        blob_path(PRIVATE, image.layer_digest),
        format!("/v2/{PRIVATE}/tags/list"),
    ];
    for path in &paths {
        assert!(matches!(team.registry.get(path).await.status.as_u16(), 401 | 404), "{path}");
    }
    team.registry.get("/v2/corp/app/manifests/v1?ns=docker.io").await.expect(404);
    let uses_account = |value: &String| value.starts_with("Basic") || value.contains("account");
    assert!(!upstream.requests().iter().flat_map(|seen| &seen.authorization).any(uses_account));

    pull(&team.carol, PRIVATE, "v1", &image).await;
    assert_eq!(team.carol.get(&paths[3]).await.expect(200).json()["tags"], json!(["v1"]));
    let api = [format!("/api/v1/tags?repository={PRIVATE}"), format!("/v2/{PRIVATE}/_roadstead/tags/history?tag=v1")];
    for path in paths.iter().chain(&api) {
        team.registry.get(path).await.expect(401);
    }
    for path in ["/v2/_catalog", "/api/v1/repositories", "/api/v1/search?q=corp"] {
        let shows = async |client: &Client| client.get(path).await.expect(200).json().to_string().contains(PRIVATE);
        assert!(!shows(&team.registry).await && shows(&team.carol).await, "{path}");
    }
    pull(&team.registry, APP, "v1", &upstream.add_image("library/app", "v1", small("public"))).await;
}

#[tokio::test]
async fn a_repository_that_has_become_public_opens_for_anonymous_callers() {
    let (team, upstream, _file) = with_private_repository().await;
    pull(&team.carol, PRIVATE, "v1", &upstream.add_image("corp/app", "v1", small("private"))).await;
    upstream.change(|habits| habits.private.clear());
    eventually("it is open", async || team.registry.get(&manifest_path(PRIVATE, "v1")).await.status == 200).await;
}

#[tokio::test]
async fn cached_private_images_close_when_their_address_is_no_longer_public() {
    let (team, upstream, _file) = with_private_repository().await;
    define(&team.registry, "docker.io", &format!("from: [{{url: '{}', public: true}}]", upstream.url())).await;
    let private = upstream.add_image("corp/app", "v1", small("private"));
    pull(&team.registry, PRIVATE, "v1", &private).await;
    pull(&team.registry, APP, "v1", &upstream.add_image("library/app", "v1", small("public"))).await;

    define(&team.registry, "docker.io", &format!("from: {}", upstream.url())).await;
    team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(401);
    eventually("it is open", async || team.registry.get(&manifest_path(APP, "v1")).await.status == 200).await;
    team.registry.get(&blob_path(PRIVATE, private.layer_digest)).await.expect(401);
    pull(&team.carol, PRIVATE, "v1", &private).await;
}

#[tokio::test]
async fn a_wrong_password_does_not_stop_the_pulls_of_public_images() {
    let (team, upstream, _file) = with_private_repository().await;
    upstream.change(|habits| habits.password = "other".into());
    pull(&team.carol, APP, "v1", &upstream.add_image("library/app", "v1", small("public"))).await;
    upstream.add_image("corp/app", "v1", small("private"));
    team.carol.get(&manifest_path(PRIVATE, "v1")).await.expect(503);
}

#[tokio::test]
async fn the_digest_of_a_private_layer_in_a_foreign_manifest_gives_nothing() {
    let (team, upstream, _file) = with_private_repository().await;
    let other = FakeUpstream::start().await;
    define(&team.registry, "corp.example", &format!("from: {}", other.url())).await;
    // A pushed layer, one that only the account sees, and one of another mirror.
    let pushed = FakeUpstream::start().await.add_image("unused", "", content(1, 100_000));
    team.root.push_blob("team/secret/app", &pushed.layer).await;
    let restricted = upstream.add_image("corp/app", "v1", content(2, 100_000));
    pull(&team.root, PRIVATE, "v1", &restricted).await;
    let foreign = other.add_image("app", "v1", content(3, 100_000));
    pull(&team.root, "corp.example/app", "v1", &foreign).await;
    for image in [pushed, restricted, foreign] {
        upstream.add_manifest("stranger/app", "", &image.manifest);
        // Not even a caller that may read the layer elsewhere: others would read it here afterwards.
        for client in [&team.root, &team.registry] {
            client.get(&manifest_path("docker.io/stranger/app", image.digest)).await.expect(200);
            client
                .get(&blob_path("docker.io/stranger/app", image.layer_digest))
                .await
                .expect_error(404, "BLOB_UNKNOWN");
        }
    }
}

#[tokio::test]
async fn layers_of_public_images_are_fetched_with_the_account() {
    let (team, upstream, _file) = with_private_repository().await;
    pull(&team.registry, APP, "v1", &upstream.add_image("library/app", "v1", small("public"))).await;
    let layers: Vec<_> = upstream.requests().into_iter().filter(|seen| seen.line.contains("/blobs/")).collect();
    let has_account = |authorization: &String| authorization.starts_with("Bearer account");
    assert!(
        layers.len() == 2 && layers.iter().all(|seen| seen.authorization.as_ref().is_some_and(has_account)),
        "{layers:?}"
    );
}

#[tokio::test]
async fn the_account_fetches_no_layer_for_anonymous_callers_once_the_repository_is_private() {
    let (team, upstream, _file) = with_private_repository().await;
    let image = upstream.add_image("library/app", "v1", small("public"));
    team.registry.get(&manifest_path(APP, "v1")).await.expect(200);
    upstream.change(|habits| _ = habits.private.insert("library/app".into()));
    team.registry.get(&manifest_path(APP, "v2")).await.expect(401);
    team.registry.get(&blob_path(APP, image.layer_digest)).await.expect(404);
}

#[tokio::test]
async fn at_the_anonymous_limit_a_digest_gets_a_blob_only_from_a_public_repository() {
    let (team, upstream, _file) = with_private_repository().await;
    let [public, private] = ["library/app", "corp/app"].map(|name| upstream.add_image(name, "v1", small(name)));
    let dangling = FixedAnswer::new("/library/app/tags/list", 200).body(r#"{"tags":["dangling","v1"]}"#);
    upstream.answer([limited("/blobs/ anonymous"), dangling]);
    assert_eq!(team.registry.get(&blob_path(APP, public.layer_digest)).await.expect(200).body, public.layer);
    team.registry.get(&blob_path(PRIVATE, private.layer_digest)).await.expect(503);
}

#[tokio::test]
async fn at_the_anonymous_limit_of_manifests_the_account_fetches_public_images() {
    let (team, upstream, _file) = with_private_repository().await;
    let [public, _] = ["library/app", "corp/app"].map(|name| upstream.add_image(name, "v1", small(name)));
    upstream.add_index("library/app", "all", &[&public.manifest]);
    // ECR Public refuses HEAD for blobs (aws/containers-roadmap#2671).
    upstream.answer([limited("/manifests/ anonymous"), FixedAnswer::new("HEAD /blobs/", 401)]);
    team.registry.get(&manifest_path(APP, "all")).await.expect(200);
    pull(&team.registry, APP, "v1", &public).await;
    team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(401);
}

#[tokio::test]
async fn a_refused_blob_at_the_anonymous_limit_does_not_close_cached_images() {
    let (team, upstream, _file) = with_private_repository().await;
    let [old, new] = ["old", "new"].map(|tag| upstream.add_image("library/app", tag, small(tag)));
    pull(&team.registry, APP, "old", &old).await;
    upstream.answer([limited("/manifests/ anonymous"), FixedAnswer::new("/blobs/ anonymous", 403)]);
    pull(&team.carol, APP, "new", &new).await;
    team.registry.get(&manifest_path(APP, "old")).await.expect(200);
}

#[tokio::test]
async fn a_public_list_of_tags_does_not_open_a_private_repository_at_any_anonymous_limit() {
    let (manifests, blobs) = ("/manifests/ anonymous", "/blobs/ anonymous");
    let hidden = FixedAnswer::new(blobs, 404).error("BLOB_UNKNOWN", "");
    let page = FixedAnswer::new(blobs, 200).header("content-type", "text/html").body("<html></html>").times(2);
    for (mut answers, statuses) in [
        (vec![limited(manifests)], [401, 404]),
        (vec![limited(blobs)], [401, 503]),
        (vec![limited(manifests), limited(blobs)], [503, 503]),
        (vec![limited(manifests), page], [503, 404]),
        (vec![limited(manifests), hidden], [503, 404]),
    ] {
        let (team, upstream, _file) = with_private_repository().await;
        let image = upstream.add_image("corp/app", "v1", small("private"));
        answers.push(FixedAnswer::new("/tags/list", 200).body(r#"{"tags":["v1"]}"#));
        upstream.answer(answers);
        team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(statuses[0]);
        team.registry.get(&manifest_path(PRIVATE, image.digest)).await.expect(statuses[0]);
        team.registry.get(&blob_path(PRIVATE, image.layer_digest)).await.expect(statuses[1]);
        // Neither does the pull of someone who has logged in.
        pull(&team.carol, PRIVATE, "v1", &image).await;
        assert_ne!(team.registry.get(&manifest_path(PRIVATE, "v1")).await.status, 200);
    }
}

#[tokio::test]
async fn a_manifest_from_one_address_does_not_open_a_private_repository_of_another() {
    let (team, origin, _file) = with_private_repository().await;
    let accelerator = FakeUpstream::start().await;
    define(&team.registry, "docker.io", &format!("from: ['{}', '{}']", accelerator.url(), origin.url())).await;
    let image = origin.add_image("corp/app", "v1", small("private"));
    accelerator.add_manifest("corp/app", "v1", &image.manifest);
    team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(200);
    team.registry.get(&blob_path(PRIVATE, image.layer_digest)).await.expect(404);
}

#[tokio::test]
async fn a_login_page_does_not_show_that_an_image_is_public() {
    for (media_type, page) in [("text/html", "<html>Sign in</html>"), ("application/json", r#"{"login":"/sso"}"#)] {
        let (team, upstream, _file) = with_private_repository().await;
        let image = upstream.add_image("corp/app", "v1", small("private"));
        let page = FixedAnswer::new("anonymous", 200).header("content-type", media_type).body(page);
        upstream.answer([limited("/blobs/ anonymous"), page]);
        team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(503);
        team.registry.get(&blob_path(PRIVATE, image.layer_digest)).await.expect(503);
        pull(&team.carol, PRIVATE, "v1", &image).await;
        stays_restricted(&team, &upstream).await;
    }
}

/// An anonymous pull makes the mirror ask the upstream whether the repository is public now.
async fn stays_restricted(team: &Team, upstream: &FakeUpstream) {
    upstream.forget_requests();
    team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(401);
    eventually("the upstream is asked", async || upstream.count("HEAD", "/manifests/sha256:") > 0).await;
    // Nothing shows the end of a check that changes nothing. This pull takes more requests and entries.
    pull(&team.carol, APP, "later", &upstream.add_image("library/app", "later", small("later"))).await;
    team.registry.get(&manifest_path(PRIVATE, "v1")).await.expect(401);
}

#[tokio::test]
async fn another_address_does_not_lift_a_restriction() {
    let ((team, private, _file), public) = (with_private_repository().await, FakeUpstream::start().await);
    define(&team.registry, "docker.io", &format!("from: ['{}', '{}']", private.url(), public.url())).await;
    let image = private.add_image("corp/app", "v1", small("private"));
    pull(&team.carol, PRIVATE, "v1", &image).await;
    public.add_manifest("corp/app", "", &image.manifest);
    stays_restricted(&team, &private).await;
}

#[tokio::test]
async fn a_cached_tag_that_only_the_account_still_finds_is_not_deleted() {
    let (team, upstream, _file) = with_private_repository().await;
    define(&team.registry, "docker.io", &format!("from: {}\nfresh: 0\nvanished: follow", upstream.url())).await;
    let [kept, gone] = ["kept", "gone"].map(|tag| upstream.add_image("library/app", tag, small(tag)));
    pull(&team.registry, APP, "kept", &kept).await;
    pull(&team.registry, APP, "gone", &gone).await;
    upstream.delete_tag("library/app", "gone");
    upstream.answer([FixedAnswer::new("anonymous", 404).error("NAME_UNKNOWN", "")]);
    team.registry.get(&manifest_path(APP, "gone")).await.expect(404);
    assert_ne!(team.registry.get(&manifest_path(APP, "kept")).await.expect(200).header("warning"), "");
    // This answer for HEAD has the form of a registry's.
    let gateway = FixedAnswer::new("/manifests/", 404).header("docker-distribution-api-version", "registry/2.0");
    upstream.answer([gateway.header("content-type", "application/json").body(r#"{"message":"no route"}"#)]);
    pull(&team.carol, APP, "kept", &kept).await;
}

#[tokio::test]
async fn a_private_tag_is_not_deleted_while_the_account_is_missing() {
    let (team, upstream, file) = with_private_repository().await;
    define(&team.registry, "docker.io", &format!("from: {}\nfresh: 0\nvanished: follow", upstream.url())).await;
    pull(&team.carol, PRIVATE, "v1", &upstream.add_image("corp/app", "v1", small("private"))).await;
    upstream.answer([FixedAnswer::new("anonymous", 404).error("NAME_UNKNOWN", "")]);
    std::fs::write(file.path(), "{}").unwrap();
    eventually("the tag cannot be checked", async || {
        !team.carol.get(&manifest_path(PRIVATE, "v1")).await.expect(200).header("warning").is_empty()
    })
    .await;
}
