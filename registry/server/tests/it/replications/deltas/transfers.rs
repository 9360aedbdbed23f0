//! When replications and mirrors get deltas, against which bases, and how people see that.

use serde_json::json;

use super::super::second_site::FOLLOW;
use super::*;
use crate::support::digest_of;
use crate::support::line::Line;
use crate::web::Browser;

/// A source with the first build of `app`, and a site that has copied it over a line.
async fn two_sites(definition: &str) -> (Server, Line, Server) {
    let (source, copy_site) = tokio::join!(site(&[]), site(&[]));
    let line = Line::to(source.address()).await;
    push(&source, "app:1", &[&layer(1, 1)]).await;
    copy(&copy_site, &line.url, definition).await;
    eventually("the first build is copied", async || has_layer(&copy_site, "app", &layer(1, 1)).await).await;
    line.take_carried();
    (source, line, copy_site)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_build_costs_a_replication_only_its_changes_and_everyone_sees_that() {
    let (source, line, site) = two_sites(ALWAYS).await;
    let second = layer(1, 2);
    let image = push(&source, "app:2", &[&second]).await;

    assert_has(&task(&site, "sync").unwrap(), &["1 copied", "deltas: sent ", " kB for "]);
    assert_eq!(digest(&site, "app", "2").await, Some(image));
    assert!(has_layer(&site, "app", &second).await);
    let carried = line.take_carried();
    assert!(carried < LAYER_BYTES / 25, "{carried}");

    let (sent, restored) = savings(&site);
    assert!(sent > 0 && sent < carried && restored == second.len() as u64, "{sent} for {restored}");
    let metric = site.metric("roadstead_replication_delta_bytes_total{kind=\"restored\",replication=\"old\"}").await;
    assert_eq!(metric, Some(restored as f64));
    assert_has(&cli(&site, "replication list", "").unwrap(), &["deltas of old: sent "]);

    cli(&site, "user create root --administrator", "a long password").unwrap();
    let browser = Browser::new(site.client());
    browser.log_in("root", "a long password").await;
    assert_has(&browser.read("/-/replications/old").await, &["Deltas: sent "]);
}

#[tokio::test(flavor = "multi_thread")]
async fn by_default_a_slow_line_or_a_bandwidth_gets_deltas_and_never_gets_none() {
    for (definition, rate, has_deltas) in
        [("", 1 << 20, true), ("bandwidth: 1Gi", 0, true), ("bandwidth: 1Gi, deltas: never", 0, false)]
    {
        let (source, line, site) = two_sites(definition).await;
        line.limit(rate);
        push(&source, "app:1", &[&layer(1, 2)]).await;

        task(&site, "sync").unwrap();
        assert!(has_layer(&site, "app", &layer(1, 2)).await);
        let carried = line.take_carried();
        assert_eq!(savings(&site).1 > 0, has_deltas, "{definition:?}: {carried}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_site_finds_the_base_of_each_layer_among_the_images_of_other_applications() {
    let (source, line, site) = two_sites(&format!("{FOLLOW}, {ALWAYS}")).await;
    let image = push(&source, "app:wide", &[b"system", &layer(2, 1), &layer(3, 1)]).await;
    arrives(&site, "app", "wide", Some(image)).await;
    let image = push(&source, "app:other", &[b"other system", &layer(4, 1), &layer(5, 1)]).await;
    arrives(&site, "app", "other", Some(image)).await;
    line.take_carried();

    let image = push(&source, "app:wide-2", &[b"system", &layer(2, 2), &layer(3, 2)]).await;
    arrives(&site, "app", "wide-2", Some(image)).await;
    let carried = line.take_carried();
    assert!(carried < LAYER_BYTES / 10, "{carried}");
    assert!(has_layer(&site, "app", &layer(2, 2)).await && has_layer(&site, "app", &layer(3, 2)).await);
}

async fn push_untagged(source: &Server, layer: &[u8]) -> Digest {
    push(source, &format!("app:{}", digest_of(&manifest_of(&[layer]))), &[layer]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn no_platform_of_a_new_image_becomes_the_base_of_another() {
    let (source, to_site, second) = two_sites(&format!("{FOLLOW}, {ALWAYS}")).await;
    let mirror = site(&[]).await;
    let to_mirror = Line::to(source.address()).await;
    cli(&mirror, "mirror apply far -", &format!("{{from: ['{}'], fresh: 0s, {ALWAYS}}}", to_mirror.url)).unwrap();

    for build in [1, 2] {
        to_site.take_carried();
        to_mirror.take_carried();
        // The layers of one build are closer in size than those of one platform.
        let layers = [11, 12, 13].map(|platform| [noise(platform, 1_000_000), vec![0; 50_000 * build]].concat());
        let mut entries = Vec::new();
        for content in &layers {
            push_untagged(&source, content).await;
            eventually("the platform is copied", async || has_layer(&second, "app", content).await).await;
            let manifest = manifest_of(&[content]);
            entries.push(descriptor(manifest["mediaType"].as_str().unwrap(), manifest.to_string().as_bytes()));
        }

        let index =
            json!({"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": entries});
        source.client().put_manifest("app", "multi", &index).await.expect(201);
        arrives(&second, "app", "multi", Some(digest_of(&index))).await;
        arrives(&mirror, "far/app", "multi", Some(digest_of(&index))).await;
        for content in &layers {
            let platform = digest_of(&manifest_of(&[content]));
            mirror.client().get(&format!("/v2/far/app/manifests/{platform}")).await.expect(200);
            assert!(has_layer(&mirror, "far/app", content).await);
        }
    }

    let carried = [to_site.take_carried(), to_mirror.take_carried()];
    assert!(carried.iter().all(|bytes| *bytes < 300_000), "{carried:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_that_a_quota_would_refuse_is_not_downloaded() {
    let (source, line, site) = two_sites(&format!("{FOLLOW}, deltas: never")).await;
    restrict(&site, "app").await;
    let image = push(&source, "app:2", &[&layer(2, 1)]).await;
    shows(&site, "quota small").await;
    let carried = line.take_carried();
    assert!(carried < LAYER_BYTES / 10, "{carried}");

    cli(&site, "quota delete small", "").unwrap();
    arrives(&site, "app", "2", Some(image)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_gets_a_delta_against_the_image_that_the_tag_had() {
    let (source, mirror) = tokio::join!(site(&[]), site(&[]));
    let line = Line::to(source.address()).await;
    cli(&mirror, "mirror apply far -", &format!("{{from: ['{}'], fresh: 0s, {ALWAYS}}}", line.url)).unwrap();

    for (tag, application, build) in [("a", 1, 1), ("b", 2, 1), ("a", 1, 2)] {
        let content = layer(application, build);
        let image = push(&source, &format!("app:{tag}"), &[&content]).await;
        line.take_carried();
        arrives(&mirror, "far/app", tag, Some(image)).await;
        assert!(has_layer(&mirror, "far/app", &content).await);
    }

    let carried = line.take_carried();
    assert!(carried < LAYER_BYTES / 25, "{carried}");
    eventually("the list shows it", async || cli(&mirror, "mirror list", "").unwrap().contains("deltas of far: sent"))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replication_that_pushes_cannot_be_told_to_send_deltas() {
    let refusal = cli(&site(&[]).await, "replication apply out -", "{to: {url: 'https://a.example'}, deltas: always}");
    assert_has(&refusal.unwrap_err(), &["deltas", "pushes whole layers"]);
}
