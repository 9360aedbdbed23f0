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
async fn without_the_upstream_the_list_of_tags_has_what_is_cached_and_a_warning() {
    let (registry, upstream) = start("").await;
    let image = upstream.add_image("library/app", "a", small("a"));
    upstream.add_image("library/app", "b", small("b"));
    pull(&registry, APP, "a", &image).await;
    upstream.change(|habits| habits.status = Some(502));
    let tags = registry.get(&format!("/v2/{APP}/tags/list")).await.expect(200);
    assert!(tags.json()["tags"] == json!(["a"]) && tags.header("warning").contains("502"), "{tags:?}");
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

#[tokio::test]
async fn a_failing_upstream_does_not_make_an_image_look_unsigned() {
    let (registry, upstream) = start("fresh: 0").await;
    let image = upstream.add_image("library/app", "a", small("a"));
    pull(&registry, APP, "a", &image).await;
    let path = format!("/v2/{APP}/referrers/{}", image.digest);
    for status in [502, 404, 403] {
        upstream.change(|habits| habits.status = Some(status));
        registry.get(&path).await.expect_error(503, "UNAVAILABLE");
    }
    upstream.change(|habits| habits.status = None);
    assert_eq!(registry.get(&path).await.expect(200).json()["manifests"], json!([]));
    upstream.change(|habits| habits.status = Some(502));
    assert!(registry.get(&path).await.expect(200).header("warning").contains("502"), "it is known by now");
}

#[tokio::test]
async fn a_refused_list_of_referrers_does_not_make_an_image_look_unsigned() {
    let (registry, upstream) = start("").await;
    let image = upstream.add_image("library/app", "a", small("a"));
    pull(&registry, APP, "a", &image).await;
    let (answer, path) =
        (|status| FixedAnswer::new("/referrers/", status), format!("/v2/{APP}/referrers/{}", image.digest));
    for refusal in [
        answer(403).error("DENIED", "no permission"),
        answer(403).header("content-type", "text/html"),
        answer(412).error("DENIED", "not scanned"),
        answer(200).body(r#"{"manifests":[{"#),
        answer(200).body(r#"{"status":"maintenance"}"#),
    ] {
        upstream.answer([refusal.clone()]);
        assert_eq!(registry.get(&path).await.status, 503, "{refusal:?}");
    }
    upstream.answer([answer(405)]);
    assert_eq!(registry.get(&path).await.expect(200).json()["manifests"], json!([]), "it lacks the API");
}

#[tokio::test]
async fn only_the_last_address_says_that_an_image_has_no_referrers() {
    let (registry, origin) = start("").await;
    let accelerator = FakeUpstream::start().await;
    define(&registry, "docker.io", &format!("from: ['{}', '{}']", accelerator.url(), origin.url())).await;
    origin.change(|habits| habits.has_referrers_api = true);
    let image = origin.add_image("library/app", "a", small("a"));
    let mut signature = image.manifest.clone();
    signature["subject"] = descriptor_of(&image.manifest);
    origin.add_manifest("library/app", "", &signature);
    assert_eq!(all_pages(&registry, format!("/v2/{APP}/referrers/{}", image.digest), "manifests").await.len(), 1);
}

#[tokio::test]
async fn unknown_referrers_are_awaited_longer_than_the_check_of_a_tag() {
    let (registry, upstream) = start_with("", |config| config.mirrors.check_seconds = 0).await;
    let image = upstream.add_image("library/app", "a", small("a"));
    let mut signature = image.manifest.clone();
    signature["subject"] = descriptor_of(&image.manifest);
    upstream.add_manifest("library/app", "", &signature);
    upstream.change(|habits| (habits.has_referrers_api, habits.is_silent) = (true, true));
    let answer_late = async {
        crate::support::wait::eventually("the upstream is asked", async || upstream.count("", "") > 0).await;
        upstream.change(|habits| habits.is_silent = false);
    };
    let (listed, ()) =
        tokio::join!(all_pages(&registry, format!("/v2/{APP}/referrers/{}", image.digest), "manifests"), answer_late);
    assert_eq!(listed.len(), 1);
}

/// The tags `t0000` and so on, for the requests with these words.
fn tag_page(words: &str, numbers: std::ops::Range<usize>) -> FixedAnswer {
    let tags: Vec<_> = numbers.map(|number| format!("t{number:04}")).collect();
    FixedAnswer::new(words, 200).body(json!({ "tags": tags }).to_string())
}

#[tokio::test]
async fn a_list_of_tags_is_whole_however_the_upstream_pages() {
    let (registry, upstream) = start("fresh: 0").await;
    let rest = || tag_page("/v2/library/app/tags/list last=t0999", 1000..1201);
    let first = || tag_page("/v2/library/app/tags/list?n=1000", 0..1000);
    let linked = |path: &str| first().header("link", &format!("<{path}/tags/list?last=t0999>; rel=\"next\""));
    let whole = || tag_page("/v2/library/app/tags/list", 0..1201);
    for (how, answers) in [
        ("a link to another repository", vec![rest(), linked("/v2/app"), tag_page("/v2/app/", 0..1)]),
        ("a link to an inner path", vec![rest(), linked("/repository/hub/v2/library/app")]),
        ("no link", vec![rest(), first()]),
        ("a size of its own", vec![tag_page("last=t0099", 100..1201), tag_page("n=1000", 0..100)]),
        ("a power of two", vec![tag_page("last=t0255", 256..1201), tag_page("n=1000", 0..256)]),
        ("`last` is ignored", vec![first(), whole()]),
        ("`n` is refused", vec![FixedAnswer::new("n=", 400).error("PAGINATION_NUMBER_INVALID", "too many"), whole()]),
    ] {
        upstream.answer(answers);
        let first_page = registry.get(&format!("/v2/{APP}/tags/list")).await.expect(200);
        assert_eq!(first_page.header("warning"), "", "{how}");
        assert_eq!(all_pages(&registry, format!("/v2/{APP}/tags/list"), "tags").await.len(), 1201, "{how}");
    }
}

#[tokio::test]
async fn one_listing_downloads_the_list_once_even_if_it_is_never_fresh() {
    let (registry, upstream) = start("fresh: 0").await;
    for (listing, count) in [(1, 7), (2, 9)] {
        upstream.answer([tag_page("/tags/list", 0..count)]);
        assert_eq!(all_pages(&registry, format!("/v2/{APP}/tags/list?n=2"), "tags").await.len(), count);
        assert_eq!(upstream.count("GET", "/tags/"), listing);
    }
}
