//! Nobody moves or deletes a write-once tag without saying so in the request.

use serde_json::{Value, json};

use super::{assert_has, cli, json, push, start};
use crate::access::{Team, api};
use crate::gates::definitions::serve_data_of_0_3;
use crate::support::cli::admin_in_terminal;
use crate::support::{descriptor_of, digest_of};

const POLICY: &str = "writeOnce: [{repositories: [prod/**], tags: [v*, '*.sig']}]";

#[tokio::test]
async fn an_administrator_changes_a_write_once_tag_only_by_a_request_that_overrides_it() {
    let team = Team::start().await;
    let root = &team.root;
    let policy = json!({ "writeOnce": [{ "repositories": ["prod*/**"], "tags": ["v*"] }] });
    api(root, "PUT", "policies/releases", &policy).await.expect(200);
    root.push_image("build/app", "1", "other").await;

    for number in 0..8 {
        let name = format!("prod{number}/app");
        let tag = format!("{name}:v1");
        root.push_image(&name, "next", "next").await;
        let digest = root.push_image(&name, "v1", "released").await.to_string();
        let position = root.get("/api/v1/events?n=1").await.json()["events"][0]["position"].take();
        let is_kept = async || {
            let answer = root.get(&format!("/v2/{name}/manifests/v1")).await;
            answer.status == 200 && answer.header("docker-content-digest") == digest
        };

        root.put_manifest(&name, "v1", &root.image(&name, "pushed").await).await.expect_error(403, "DENIED");
        for reference in ["v1", &digest] {
            root.delete(&format!("/v2/{name}/manifests/{reference}")).await.expect_error(403, "DENIED");
        }

        let requests = [
            ("POST", "moves?".into(), json!({ "moves": [{ "tag": tag }] })),
            ("POST", "moves?".into(), json!({ "moves": [{ "tag": tag, "to": format!("{name}:next") }] })),
            ("POST", "moves?".into(), json!({ "moves": [{ "tag": tag, "to": "build/app:1" }], "partial": true })),
            ("POST", "releases?".into(), json!({ "name": "r", "moves": [{ "from": "build/app:1", "to": tag }] })),
            ("POST", "undo?".into(), json!({ "position": position })),
            ("DELETE", format!("images?repository={name}&digest={digest}&"), Value::Null),
            ("DELETE", format!("images?repository={name}&"), Value::Null),
            ("DELETE", format!("images?repository={name}&now=true&"), Value::Null),
        ];
        let (method, path, body) = &requests[number];
        for refused in [path.clone(), format!("{path}overrideWriteOnce=false")] {
            api(root, method, &refused, body).await.expect_error(403, "DENIED");
        }
        assert!(is_kept().await, "{path} {body}");

        api(root, method, &format!("{path}overrideWriteOnce=true"), body).await.expect(200);
        assert!(!is_kept().await, "{path} {body}");
    }
}

#[tokio::test]
async fn a_script_needs_yes_for_a_write_once_tag_and_for_a_permanent_deletion() {
    let server = start(&[]).await;
    push(&server, "app:1 other:1 prod/app:v1 prod/app:v2 prod/app:v3 prod/app:v4 prod/web:v1 prod/app:v5").await;
    let undo = format!("undo {}", server.client().get("/api/v1/events?n=1").await.json()["events"][0]["position"]);
    cli(&server, "policy apply releases -", POLICY).unwrap();

    for command in [
        &undo,
        "promote app:1 prod/app:v1",
        "tag restore prod/app:v1",
        "tag move prod/app:v2 app:1",
        "release -",
        "tag delete prod/app:v1",
        "image delete prod/app:v4",
        "image delete prod/web",
        "image delete app:1 --now",
        "image delete other --now",
    ] {
        let release = "{name: r, moves: [{from: 'app:1', to: 'prod/app:v3'}]}";
        let before = json(&server, "events -n 1");
        assert_has(&cli(&server, command, release).unwrap_err(), &["add --yes"]);
        assert_eq!(json(&server, "events -n 1"), before, "{command}");

        cli(&server, &format!("{command} --yes"), release).unwrap();
        assert_ne!(json(&server, "events -n 1"), before, "{command}");
    }
}

#[tokio::test]
async fn the_question_before_a_deletion_names_the_write_once_signature_of_a_platform() {
    let server = start(&[]).await;
    let client = server.client();
    let platform = client.image("prod/app", "amd64").await;
    client.put_manifest("prod/app", &digest_of(&platform).to_string(), &platform).await.expect(201);
    let index = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [descriptor_of(&platform)],
    });
    client.put_manifest("prod/app", "latest", &index).await.expect(201);
    let signature = format!("sha256-{}.sig", digest_of(&platform).hex());
    client.push_image("prod/app", &signature, "signature").await;
    cli(&server, "policy apply releases -", POLICY).unwrap();

    let output = admin_in_terminal(&server, &["image", "delete", "prod/app:latest"], "y\n");
    assert_has(&output.text, &[&format!("{signature} is write-once"), "deleted prod/app:latest"]);
}

#[tokio::test]
async fn a_script_needs_yes_and_gets_through_with_it_before_the_level_is_raised() {
    let directory = tempfile::tempdir().unwrap();
    let server = serve_data_of_0_3(directory.path()).await;
    push(&server, "kept/app:v1").await;
    cli(&server, "policy apply releases -", "writeOnce: [{repositories: [kept/**], tags: [v*]}]").unwrap();

    assert_has(&cli(&server, "tag delete kept/app:v1", "").unwrap_err(), &["add --yes"]);
    cli(&server, "tag delete kept/app:v1 --yes", "").unwrap();
}
