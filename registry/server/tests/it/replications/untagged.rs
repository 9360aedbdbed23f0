//! Untagged images in a move from a registry that lists them.

use serde_json::json;

use super::completeness::proxy;
use super::*;
use crate::support::upstream::FixedAnswer;

const ARTIFACTS: &str = "/api/v2.0/projects/shop/repositories/web/artifacts";

fn harbor_info() -> FixedAnswer {
    FixedAnswer::new("/api/v2.0/systeminfo", 200).body(json!({ "auth_mode": "db_auth" }).to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_from_a_roadstead_copies_untagged_images_with_their_signatures() {
    let (old, new) = tokio::join!(site(&[]), site(&[]));
    let pinned = old.client().push_image("app", "latest", "monday").await;
    let signature = sign(&old, "app", "monday").await;
    let displaced = old.client().push_image("app", "latest", "tuesday").await;
    let alone = old.client().push_image("pinned", "1", "alone").await;
    old.client().delete("/v2/pinned/manifests/1").await.expect(202);
    new.client().push_image("app", "latest", "wednesday").await;

    apply(&new, old.url(), MOVING).unwrap();
    let said = task(&new, "finish").unwrap();

    assert!(!said.contains("untagged"), "{said}");
    for (repository, image) in [("app", pinned), ("app", signature), ("app", displaced), ("pinned", alone)] {
        assert_eq!(digest(&new, repository, image).await, Some(image));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn untagged_images_stay_out_if_they_were_deleted_here_or_the_replication_selects_tags() {
    let (old, new, selecting) = tokio::join!(site(&[]), site(&[]), site(&[]));
    let pinned = old.client().push_image("app", "latest", "monday").await;
    old.client().push_image("app", "latest", "tuesday").await;
    copy(&new, old.url(), "pushes: allow").await;
    copy(&selecting, old.url(), "pushes: allow, tags: [latest]").await;

    new.client().delete(&format!("/v2/app/manifests/{pinned}")).await.expect(202);

    for server in [&new, &selecting] {
        task(server, "finish").unwrap();
        assert_eq!(digest(server, "app", pinned).await, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_from_a_roadstead_does_not_finish_without_its_inventory() {
    let (old, new) = tokio::join!(site(&[]), site(&[]));
    let has_api = tokio::sync::watch::Sender::new(false);
    old.client().push_image("app", "latest", "monday").await;
    copy(&new, &proxy(&old, has_api.subscribe()).await, MOVING).await;

    assert_has(&task(&new, "finish").unwrap_err(), &["untagged images", "unseen", "/api/v1/inventory"]);
    has_api.send_replace(true);
    task(&new, "finish").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_from_harbor_copies_untagged_images_from_all_pages_and_from_repositories_that_its_catalog_lacks() {
    let (server, source) = start(&[]).await;
    let tagged = add(&source, "shop/web:1", "tagged");
    let pinned = add(&source, "shop/web:", "pinned");
    let alone = add(&source, "shop/job:", "alone");
    let full_page = vec![json!({ "digest": tagged.digest, "tags": [{ "name": "1", "push_time": "" }] }); 100];
    let list = |words: &str, body: Value| FixedAnswer::new(words, 200).body(body.to_string());
    source.answer([
        list("/v2/_catalog", json!({ "repositories": ["shop/web"] })),
        list(
            "/api/v2.0/repositories",
            json!([{ "name": "shop/web" }, { "name": "shop/job" }, { "name": "other/app" }]),
        ),
        list(&format!("{ARTIFACTS}?page=1&"), json!(full_page)),
        list(&format!("{ARTIFACTS}?page=2&"), json!([{ "digest": pinned.digest, "tags": null }])),
        list("/repositories/job/artifacts", json!([{ "digest": alone.digest, "tags": null }])),
    ]);

    apply(&server, &source.url(), &format!("{MOVING}, repositories: ['shop/**']")).unwrap();
    assert_has(&task(&server, "finish").unwrap(), &["looked at 2 repositories"]);

    pull(&server, "shop/web", &pinned.digest.to_string(), &pinned).await;
    pull(&server, "shop/job", &alone.digest.to_string(), &alone).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_from_harbor_does_not_finish_while_untagged_images_are_unlisted_or_missing() {
    let (server, source) = start(&[]).await;
    add(&source, "shop/web:1", "tagged");
    let pinned = add(&source, "shop/web:", "pinned");
    copy(&server, &source.url(), MOVING).await;

    source.answer([harbor_info(), FixedAnswer::new(ARTIFACTS, 403)]);
    assert_has(&task(&server, "finish").unwrap_err(), &["untagged images", "unseen", "list artifacts"]);

    source.answer([harbor_info(), FixedAnswer::new(ARTIFACTS, 500)]);
    assert_has(&task(&server, "finish").unwrap_err(), &["shop/web", "could not list the untagged images"]);

    let listed = FixedAnswer::new(ARTIFACTS, 200).body(json!([{ "digest": pinned.digest }]).to_string());
    source.answer([harbor_info(), listed.clone(), FixedAnswer::new(&pinned.layer_digest.to_string(), 404)]);
    assert_has(&task(&server, "finish").unwrap_err(), &[&pinned.digest.to_string(), "1 missing"]);

    source.answer([harbor_info(), listed]);
    task(&server, "finish").unwrap();
    pull(&server, "shop/web", &pinned.digest.to_string(), &pinned).await;
}
