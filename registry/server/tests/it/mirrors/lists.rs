//! Lists of tags and of referrers.

use serde_json::{Value, json};

use super::*;
use crate::support::descriptor_of;

/// Follows the links of a list, and returns the items of `field`.
async fn all_pages(client: &Client, mut path: String, field: &str) -> Vec<Value> {
    let mut all = Vec::new();
    loop {
        let answer = client.get(&path).await.expect(200);
        all.extend(answer.json()[field].as_array().unwrap().iter().cloned());
        let Some((link, _)) = answer.header("link").split_once('>') else { return all };
        link[1..].clone_into(&mut path);
    }
}

#[tokio::test]
async fn the_list_of_tags_has_those_of_the_upstream_and_the_cached_ones() {
    let (registry, upstream) = start("").await;
    let images = ["a", "b", "c", "d", "e", "f", "g"].map(|tag| upstream.add_image("library/app", tag, small(tag)));
    for (tag, image) in [("b", &images[1]), ("c", &images[2]), ("f", &images[5])] {
        pull(&registry, APP, tag, image).await;
    }
    upstream.delete_tag("library/app", "c");
    for n in [1, 2, 3, 100] {
        let tags = all_pages(&registry, format!("/v2/library/app/tags/list?ns=docker.io&n={n}"), "tags").await;
        assert_eq!(json!(tags), json!(["a", "b", "c", "d", "e", "f", "g"]), "{n}");
    }
    assert_eq!(upstream.count("GET", "/tags/"), 3, "its three pages are read once");
    registry.get("/v2/docker.io/library/typo/tags/list").await.expect_error(404, "NAME_UNKNOWN");
}

#[tokio::test]
async fn without_the_upstream_lists_have_what_is_cached_and_a_warning() {
    let (registry, upstream) = start("").await;
    let image = upstream.add_image("library/app", "a", small("a"));
    upstream.add_image("library/app", "b", small("b"));
    pull(&registry, APP, "a", &image).await;
    upstream.change(|habits| habits.status = Some(502));
    let tags = registry.get(&format!("/v2/{APP}/tags/list")).await.expect(200);
    assert!(tags.json()["tags"] == json!(["a"]) && tags.header("warning").contains("502"), "{tags:?}");
    let referrers = registry.get(&format!("/v2/{APP}/referrers/{}", image.digest)).await.expect(200);
    assert!(referrers.json()["manifests"] == json!([]) && referrers.header("warning").contains("502"));
    registry.get("/v2/docker.io/library/other/tags/list").await.expect(503);
}

#[tokio::test]
async fn referrers_come_from_the_api_of_the_upstream_or_from_its_tag() {
    let (registry, upstream) = start("fresh: 0").await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    let attach = |kind: &str| {
        let mut manifest = image.manifest.clone();
        (manifest["subject"], manifest["artifactType"]) = (descriptor_of(&image.manifest), json!(kind));
        (upstream.add_manifest("library/app", "", &manifest), manifest)
    };
    let ((signature, signature_manifest), (sbom, _)) = (attach("a/signature"), attach("a/sbom"));
    let listed = async |query: &str| -> Vec<Digest> {
        let all = all_pages(&registry, format!("/v2/{APP}/referrers/{}?{query}", image.digest), "manifests").await;
        all.iter().map(|found| found["digest"].as_str().unwrap().parse().unwrap()).collect()
    };
    assert_eq!(listed("").await, [], "the upstream answers with HTML");
    upstream.add_index("library/app", &image.digest.to_string().replace(':', "-"), &[&signature_manifest]);
    assert_eq!(listed("").await, [signature]);

    upstream.change(|habits| habits.has_referrers_api = true);
    registry.get(&manifest_path(APP, sbom)).await.expect(200);
    assert_eq!(listed("n=1").await, [signature.min(sbom), signature.max(sbom)]);
    assert_eq!(listed("artifactType=a/signature").await, [signature]);
}
