//! What the registry shows of charts, models, SBOMs and provenance.

use std::io::Read;

use serde_json::{Value, json};

use super::{assert_has, cli, json, start};
use crate::access::{BOB, Team};
use crate::support::client::Client;
use crate::support::{OCI_IMAGE, descriptor, descriptor_of, digest_of};
use crate::web::{Browser, text};

const CHART: &str = "application/vnd.cncf.helm.config.v1+json";
const CHART_LAYER: &str = "application/vnd.cncf.helm.chart.content.v1.tar+gzip";
const SPDX: &str = "application/spdx+json";

fn archive(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        builder.append_data(&mut header, path, *content).unwrap();
    }
    builder.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    flate2::read::GzEncoder::new(bytes, flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
    packed
}

/// Uploads the parts of an artifact of `app` with one file, and returns its manifest.
async fn artifact(client: &Client, kind: &str, file_type: &str, file: &[u8]) -> Value {
    let config = br#"{"appVersion": "2.1", "config": {"quantization": "q4"}}"#;
    for blob in [config, file] {
        client.push_blob("app", blob).await;
    }
    json!({ "schemaVersion": 2, "mediaType": OCI_IMAGE, "config": descriptor(kind, config), "layers": [descriptor(file_type, file)] })
}

async fn put(client: &Client, tag: &str, manifest: &Value) {
    let reference = if tag.is_empty() { digest_of(manifest).to_string() } else { tag.to_owned() };
    client.put_manifest("app", &reference, manifest).await.expect(201);
}

async fn attach(client: &Client, subject: &Value, sbom: &[u8]) {
    let mut manifest = artifact(client, SPDX, "application/vnd.oci.image.layer.v1.tar", sbom).await;
    manifest["subject"] = descriptor_of(subject);
    put(client, "", &manifest).await;
}

fn sbom(name: &str, version: &str) -> Value {
    json!({ "spdxVersion": "SPDX-2.3", "packages": [{ "name": name, "versionInfo": version }] })
}

#[tokio::test]
async fn a_chart_shows_its_own_files_as_text() {
    let server = start(&[]).await;
    let chart = archive(&[
        ("app/Readme.md", b"\xef\xbb\xbf**Own**\r\n<b>"),
        ("app/values.yaml", b"a: <b>\n"),
        ("app/charts/db/README.md", b"of a dependency"),
    ]);
    let manifest = artifact(server.client(), CHART, CHART_LAYER, &gzip(&chart)).await;
    put(server.client(), "1.0.0_build.7", &manifest).await;
    assert_eq!(cli(&server, "image readme app:1.0.0_build.7", "").unwrap(), "**Own**\n<b>");
    assert_eq!(cli(&server, "image values app:1.0.0_build.7", "").unwrap(), "a: <b>\n");
    assert_eq!(cli(&server, "image manifest app:1.0.0_build.7", "").unwrap(), manifest.to_string());
    let browser = Browser::new(server.client());
    let pages = browser.read("/app:1.0.0_build.7").await + &browser.read("/app:1.0.0_build.7?tab=values").await;
    assert_has(
        &pages,
        &["<strong>Own</strong>", "helm install app oci://", "--version 1.0.0+build.7", "appVersion", "<pre>a: "],
    );
    assert!(!pages.contains("<b>"));
}

#[tokio::test]
async fn the_card_of_a_model_is_read_however_it_is_packed() {
    let (server, card) = (start(&[]).await, b"--- \r\nlicense: hidden\n--- \n# Card");
    let packed = archive(&[("README.md", card)]);
    for file in [card.to_vec(), gzip(&packed), zstd::encode_all(&*packed, 1).unwrap(), packed] {
        let mut model =
            artifact(server.client(), "application/vnd.cncf.model.config.v1+json", "application/x", &file).await;
        model["layers"][0]["annotations"] = json!({ "org.cncf.model.filepath": "README.md" });
        put(server.client(), "1", &model).await;
        let page = Browser::new(server.client()).read("/app:1").await;
        assert_has(&page, &["<h2>Card</h2>", "q4", "download=\"README.md\""]);
        assert!(!page.contains("license: hidden"));
    }
}

#[tokio::test]
async fn a_chart_past_a_limit_has_a_page_that_names_the_cause() {
    let server = start(&[]).await;
    let mut header = tar::Header::new_gnu();
    header.set_size(1 << 30);
    header.set_entry_type(tar::EntryType::GNULongName);
    header.set_cksum();
    for (file, cause) in [
        ([gzip(header.as_bytes()), gzip(&vec![b'a'; 1 << 20]).repeat(1024)].concat(), "unpacks to more than 32 MiB"),
        (archive(&[("app/README.md", &vec![b'a'; 2 << 20])]), "README.md: it is larger than 1 MiB"),
        (b"no archive".to_vec(), "not a valid tar archive"),
    ] {
        put(server.client(), "1", &artifact(server.client(), CHART, CHART_LAYER, &file).await).await;
        assert_has(&Browser::new(server.client()).read("/app:1").await, &[cause, "helm install"]);
    }
}

#[tokio::test]
async fn the_packages_of_a_platform_are_found_wherever_clients_attach_them() {
    let server = start(&[]).await;
    let (client, mut children) = (server.client(), Vec::new());
    for architecture in ["amd64", "arm64"] {
        let image = client.image("app", architecture).await;
        let digest = digest_of(&image).to_string();
        put(client, "", &image).await;
        attach(client, &image, sbom("by-subject", architecture).to_string().as_bytes()).await;
        let tagged = artifact(client, "application/x", SPDX, sbom("by-tag", architecture).to_string().as_bytes()).await;
        put(client, &format!("{}.sbom", digest.replace(':', "-")), &tagged).await;
        children.push(descriptor_of(&image));
        children.last_mut().unwrap()["platform"] = json!({ "os": "linux", "architecture": architecture });
        for (kind, predicate) in [
            ("https://spdx.dev/Document", sbom("by-buildkit", architecture)),
            ("https://slsa.dev/provenance/v0.2", json!({ "builder": { "id": architecture } })),
        ] {
            let statement = json!({ "predicateType": kind, "predicate": predicate }).to_string();
            let manifest =
                artifact(client, "application/x", "application/vnd.in-toto+json", statement.as_bytes()).await;
            put(client, "", &manifest).await;
            children.push(descriptor_of(&manifest));
            children.last_mut().unwrap()["annotations"] = json!({ "vnd.docker.reference.digest": digest });
        }
    }
    let index =
        json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": children });
    put(client, "1", &index).await;
    attach(client, &index, sbom("<b>", "all").to_string().as_bytes()).await;

    let count = |words: &str| json(&server, &format!("image packages app:1 {words}")).as_array().unwrap().len();
    assert_eq!(["amd64", "arm64", "--platform linux/arm64", "BY-TAG amd64"].map(count), [3, 0, 4, 1]);
    assert_eq!(json(&server, "image provenance app:1 --platform linux/arm64")[0]["builder"], "arm64");
    let page = Browser::new(client).read("/app:1?tab=packages").await;
    assert!(page.contains("Showing 4 of 4") && !page.contains("<b>"));
    assert!(json(&server, "image show app:1")["attachments"][0]["downloadSize"].as_u64() < Some(200));
}

#[tokio::test]
async fn a_missing_or_unreadable_sbom_is_never_taken_for_no_packages() {
    let server = start(&[]).await;
    let client = server.client();
    for version in ["1", "2"] {
        let image = client.image("app", version).await;
        put(client, version, &image).await;
        assert_has(&cli(&server, &format!("image packages app:{version}"), "").unwrap_err(), &["not known"]);
        attach(client, &image, sbom("curl", version).to_string().as_bytes()).await;
    }
    assert_eq!(
        json(&server, "image diff app:1 app:2")["packages"],
        json!([{ "name": "curl", "from": "1", "to": "2" }])
    );
    attach(client, &client.image("app", "2").await, &vec![b' '; 40_000_000]).await;
    assert_has(&cli(&server, "image packages app:2", "").unwrap_err(), &["the limit is", "may be missing"]);
    assert_eq!(json(&server, "image diff app:1 app:2")["packages"], Value::Null);
}

#[tokio::test]
async fn contents_and_downloads_need_the_permission_to_pull() {
    let team = Team::start().await;
    let bob = Browser::new(&team.registry);
    bob.log_in("bob", BOB).await;
    for (name, status) in [("team/app", 200), ("team/secret/app", 404)] {
        team.root.push_image(name, "1", "one").await;
        for path in ["contents", "packages", "provenance", "manifest"] {
            team.bob.get(&format!("/api/v1/{path}?repository={name}&tag=1")).await.expect(status);
        }
        let digest = team.root.push_blob(name, b"<script>").await;
        let path = format!("/-/download/{name}@{digest}");
        let answer = bob.get(&path).await.expect(status);
        assert_eq!(text(&answer) == "<script>", status == 200);
        assert_eq!(
            ["cache-control", "content-disposition"].map(|name| answer.header(name)),
            ["no-store", "attachment"]
        );
        Browser::new(&team.registry).get(&path).await.expect(401);
        bob.get(&format!("/v2/{name}/blobs/{digest}")).await.expect(401);
    }
}
