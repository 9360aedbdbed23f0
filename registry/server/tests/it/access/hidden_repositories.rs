//! A repository that the caller cannot see gets the same responses as one that does not exist: status, headers and body
//! of every request.

use std::collections::BTreeMap;

use roadstead_types::digest::Digest;
use serde_json::json;

use super::{Team, bearer};
use crate::support::{Answer, Client};

/// A response without the name of the repository, and without headers that differ for every request.
fn neutral(answer: &Answer, repository: &str) -> (u16, BTreeMap<String, String>, String) {
    let text = |text: &str| text.replace(repository, "<repository>");
    let headers = answer.headers.iter().filter(|(name, _)| !["date", "x-request-id"].contains(&name.as_str()));
    let headers = headers.map(|(name, value)| (name.to_string(), text(value.to_str().unwrap()))).collect();
    (answer.status.as_u16(), headers, text(&String::from_utf8_lossy(&answer.body)))
}

async fn assert_alike(client: &Client, hidden: &str, missing: &str, method: &str, rest: &str, body: &'static [u8]) {
    let request = |repository: &str| {
        let request = client.request(method, &format!("/v2/{repository}/{rest}"));
        if body.is_empty() {
            request
        } else {
            request.header("content-type", "application/vnd.oci.image.manifest.v1+json").body(body)
        }
    };
    let (hidden_answer, missing_answer) = (request(hidden).send().await, request(missing).send().await);
    assert_eq!(neutral(&hidden_answer, hidden), neutral(&missing_answer, missing), "{method} {rest}");
}

#[tokio::test]
async fn a_hidden_repository_looks_like_one_that_does_not_exist() {
    let team = Team::start().await;
    let manifest = team.root.push_image("hidden/aa", "v1", "secret layer").await;
    let layer = Digest::of(b"secret layer");
    let referrer = json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": crate::support::descriptor("application/vnd.oci.empty.v1+json", b"{}"), "layers": [],
        "subject": { "mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": manifest.to_string(), "size": 1 } });
    team.root.put_manifest("hidden/aa", "ref", &referrer).await.expect(201);
    team.root.push_blob("hidden/source", b"secret layer").await;
    let upload = team.root.start_upload("hidden/aa").await;
    let upload = upload.rsplit('/').next().unwrap();
    let none = Digest::of(b"nowhere");
    let pull = bearer(&team.carol, &["repository:hidden/aa:pull", "repository:hidden/zz:pull"]).await;
    for client in [team.carol.clone(), team.registry.authorized(&format!("Bearer {pull}")), (*team.registry).clone()] {
        for method in ["GET", "HEAD"] {
            for rest in [
                "manifests/v1".to_owned(),
                format!("manifests/{manifest}"),
                format!("blobs/{layer}"),
                "tags/list".into(),
                "tags/list?n=1&last=a".into(),
                format!("referrers/{manifest}"),
                format!("referrers/{manifest}?artifactType=a/b"),
                "_roadstead/tags/history?tag=v1".into(),
                format!("blobs/uploads/{upload}"),
            ] {
                assert_alike(&client, "hidden/aa", "hidden/zz", method, &rest, b"").await;
            }
        }
        for (method, rest) in [
            ("DELETE", "manifests/v1".to_owned()),
            ("DELETE", format!("manifests/{manifest}")),
            ("DELETE", format!("blobs/{layer}")),
            ("DELETE", format!("blobs/uploads/{upload}")),
            ("POST", "blobs/uploads/".into()),
            ("POST", format!("blobs/uploads/?mount={layer}&from=hidden/source")),
            ("POST", format!("blobs/uploads/?mount={layer}")),
        ] {
            assert_alike(&client, "hidden/aa", "hidden/zz", method, &rest, b"").await;
        }
        for (method, rest) in [
            ("PUT", "manifests/v1".to_owned()),
            ("PATCH", format!("blobs/uploads/{upload}")),
            ("PUT", format!("blobs/uploads/{upload}?digest={layer}")),
            ("POST", format!("blobs/uploads/?digest={layer}")),
        ] {
            assert_alike(&client, "hidden/aa", "hidden/zz", method, &rest, b"{}").await;
        }
    }
    // Mounts do not reveal it either, and none of these requests changed anything.
    for (digest, from) in [(layer, "&from=hidden/aa"), (none, "&from=hidden/aa"), (layer, ""), (none, "")] {
        let answer = team.bob.request("POST", &format!("/v2/team/x/blobs/uploads/?mount={digest}{from}")).send().await;
        answer.expect(202);
    }
    team.root.get("/v2/hidden/aa/manifests/v1").await.expect(200);
}

#[tokio::test]
async fn lists_and_their_pages_have_only_visible_repositories() {
    let team = Team::start().await;
    for n in 0..12 {
        let name = if n % 3 == 0 { format!("team/r{n:02}") } else { format!("hidden/r{n:02}") };
        team.root.push_blob(&name, b"x").await;
    }
    team.root.push_blob("team/secret/x", b"x").await;
    let (mut path, mut seen) = ("/v2/_catalog?n=3".to_owned(), Vec::new());
    loop {
        let answer = team.bob.get(&path).await.expect(200);
        seen.extend(
            answer.json()["repositories"].as_array().unwrap().iter().map(|name| name.as_str().unwrap().to_owned()),
        );
        let link = answer.header("link").to_owned();
        if link.is_empty() {
            break;
        }
        path = link.split(['<', '>']).nth(1).unwrap().to_owned();
    }
    assert_eq!(seen, ["team/r00", "team/r03", "team/r06", "team/r09"]);
    assert_eq!(team.carol.get("/v2/_catalog").await.expect(200).json(), json!({ "repositories": [] }));
    let whole = bearer(&team.bob, &["registry:catalog:*"]).await;
    let listed = team.registry.authorized(&format!("Bearer {whole}")).get("/v2/_catalog").await.expect(200).json();
    assert_eq!(listed["repositories"].as_array().unwrap().len(), 4);
    team.registry.get("/v2/_catalog").await.expect_error(401, "UNAUTHORIZED");
}

#[tokio::test]
async fn an_upload_is_visible_only_to_the_user_who_started_it() {
    let team = Team::start().await;
    let upload = team.bob.start_upload("team/x").await;
    let request = |client: &Client, method: &str| client.request(method, &upload).send();
    for other in [&team.root, &team.registry.as_user("ci", &team.robot("ci", &[("team/**", "push")]).await)] {
        for method in ["GET", "PATCH", "DELETE"] {
            request(other, method).await.expect_error(404, "BLOB_UPLOAD_UNKNOWN");
        }
    }
    // The same user can continue with other credentials.
    let token = bearer(&team.bob, &["repository:team/x:pull,push"]).await;
    let upload = team.registry.authorized(&format!("Bearer {token}")).append(&upload, b"one").await;
    team.bob.finish(&upload, &Digest::of(b"one two"), b" two").await.expect(201);
}

#[tokio::test]
async fn figures_of_space_do_not_tell_that_a_hidden_repository_has_a_layer() {
    let team = Team::start().await;
    team.bob.push_image("home/bob/app", "v1", "the layer").await;
    let figures = async |client: &crate::support::Client| {
        let space = client.get("/api/v1/space?repository=home/bob/**").await.expect(200).json();
        let selection = serde_json::json!({ "tags": "*" });
        let path = "selection/preview?repository=home/bob/app";
        let preview = super::api(client, "POST", path, &selection).await.expect(200).json();
        (space, preview["freedBytes"].as_u64().unwrap())
    };
    let alone = figures(&team.bob).await;

    team.root.push_image("hidden/app", "v1", "the layer").await;
    assert_eq!(figures(&team.bob).await, alone);
    assert_eq!(figures(&team.root).await.1, 0);

    team.root.push_image("read/app", "v1", "the layer").await;
    let (space, freed) = figures(&team.bob).await;
    assert_eq!((&space["total"]["shared"], freed), (&alone.0["total"]["own"], 0));
}
