//! The spellings of a mirrored repository.

use roadstead_config::AnonymousAccess;

use super::*;
use crate::access::{Team, bearer};

#[tokio::test]
async fn all_spellings_share_one_cached_copy() {
    let (registry, upstream) = start("hosts: [hub.example.com, ':5003']").await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    for (host, prefix, query) in [
        ("localhost", "/v2/docker.io/library/app", ""),
        ("localhost", "/v2/docker.io/app", ""),
        ("localhost", "/v2/library/app", "?ns=docker.io"),
        ("localhost", "/v2/app", "?ns=Registry-1.docker.io"),
        ("localhost", "/v2/docker.io/library/app", "?ns=docker.io"),
        ("localhost", "/docker.io/v2/library/app", ""),
        ("localhost", "/docker.io/v2/library/app", "?ns=docker.io"),
        ("hub.example.com", "/v2/library/app", ""),
        ("HUB.example.com:8443", "/v2/app", "?ns=docker.io"),
        ("localhost", "/v2/app", "?ns=hub.example.com"),
        ("localhost:5003", "/v2/library/app", ""),
    ] {
        let get =
            |rest: String| registry.request("GET", &format!("{prefix}/{rest}{query}")).header("host", host).send();
        let manifest = get("manifests/v1".into()).await;
        assert_eq!(manifest.header("oci-namespace"), query.trim_start_matches("?ns="), "{host}{prefix}{query}");
        assert_eq!(digest_in(manifest), image.digest, "{host}{prefix}{query}");
        assert_eq!(get(format!("blobs/{}", image.layer_digest)).await.expect(200).body, b"layer");
    }
    assert_eq!((upstream.count("GET", "/manifests/"), upstream.count("GET", "/blobs/")), (1, 1));
    assert_eq!(registry.get("/v2/_catalog").await.json()["repositories"], serde_json::json!([APP]));
}

#[tokio::test]
async fn a_local_repository_never_answers_for_another_registry_once_there_is_a_mirror() {
    let registry = Registry::with(|config| {
        allow_loopback(config);
        config.server.public_url = vec!["https://registry.example.com".into()];
    });
    let (registry, upstream) = (registry.await, FakeUpstream::start().await);
    let local = registry.push_image("library/app", "v1", "local").await;
    let get = async |ns: &str| registry.get(&format!("/v2/library/app/manifests/v1?ns={ns}")).await;
    assert_eq!(digest_in(get("quay.io").await), local, "without mirrors, ns is ignored as before");

    define(&registry, "docker.io", &format!("from: {}\naliases: ['hub.corp:5000']", upstream.url())).await;
    let mirrored = upstream.add_image("library/app", "v1", small("upstream")).digest;
    for (ns, expected) in [
        ("docker.io", mirrored),
        ("hub.corp%3A5000", mirrored),
        ("registry.example.com", local),
        ("registry.example.com:8443", local),
        ("localhost:5000", local),
        ("", local),
    ] {
        assert_eq!(digest_in(get(ns).await), expected, "{ns}");
    }
    for ns in ["quay.io", "hub.corp", "docker.io.example.com", "%22"] {
        get(ns).await.expect_error(404, "NAME_UNKNOWN");
    }
    registry.get("/docker.io/v2/library/app/manifests/v1?ns=quay.io").await.expect_error(404, "NAME_UNKNOWN");
    let push = registry.request("POST", "/v2/library/app/blobs/uploads/?ns=docker.io").send().await.expect(202);
    assert!(push.header("location").contains("/v2/library/app/"), "pushes ignore ns");
}

#[tokio::test]
async fn a_client_that_takes_the_mirror_for_the_upstream_is_never_asked_to_log_in() {
    let (registry, upstream) =
        start_with("hosts: [hub.example.com]", |config| config.access.anonymous = Some(AnonymousAccess::Nothing)).await;
    upstream.add_image("library/app", "v1", small("layer"));
    for (host, path, status) in [
        ("localhost", "/docker.io/v2/", 200),
        ("hub.example.com", "/v2/", 200),
        ("localhost", "/v2/?ns=docker.io", 200),
        ("localhost", "/v2/library/app/manifests/v1?ns=docker.io", 403),
        ("localhost", "/docker.io/v2/library/app/manifests/v1", 403),
        ("hub.example.com", "/v2/library/app/manifests/v1", 403),
        // These clients know whom they talk to, and have its password.
        ("localhost", "/v2/", 401),
        ("localhost", "/v2/docker.io/library/app/manifests/v1", 401),
        ("localhost", "/v2/docker.io/library/app/manifests/v1?ns=docker.io", 401),
    ] {
        let answer = registry.request("GET", path).header("host", host).send().await;
        assert_eq!(
            (answer.status.as_u16(), answer.headers.contains_key("www-authenticate")),
            (status, status == 401),
            "{path}"
        );
    }
    assert_eq!(upstream.count("", ""), 0, "a caller without permission causes no request");
}

#[tokio::test]
async fn policies_and_tokens_apply_to_the_full_name() {
    let (team, upstream) = (Team::with(allow_loopback).await, FakeUpstream::start().await);
    define(&team.registry, "docker.io", &format!("from: {}", upstream.url())).await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    upstream.add_image("other/app", "v1", small("layer"));
    let robot = team.registry.as_user("ci", &team.robot("ci", &[("docker.io/library/*", "pull")]).await);
    let token = bearer(&robot, &["repository:docker.io/app:pull"]).await;
    pull(&team.registry.authorized(&format!("Bearer {token}")), "docker.io/app", "v1", &image).await;
    robot.get("/v2/other/app/manifests/v1?ns=docker.io").await.expect_error(404, "NAME_UNKNOWN");
    team.carol.get(&manifest_path(APP, "v1")).await.expect(404);
    assert_eq!(upstream.count("", "other/app"), 0);

    let audit = team.root.get(&format!("/api/v1/audit?repository={APP}")).await.expect(200).json();
    assert_eq!(
        (&audit["records"][0]["action"], &audit["records"][0]["who"]),
        (&"fetch_manifest".into(), &"robot:ci".into())
    );
    let history = team.root.get(&format!("/v2/{APP}/_roadstead/tags/history?tag=v1")).await.expect(200).json();
    assert_eq!(history["changes"][0]["cause"], "mirror:docker.io");
}

#[tokio::test]
async fn a_login_that_is_left_from_another_registry_is_named_as_the_cause() {
    let (registry, upstream) = start_with("", |config| config.access.anonymous = Some(AnonymousAccess::Pull)).await;
    upstream.add_image("library/app", "v1", small("layer"));
    let path = "/docker.io/v2/library/app/manifests/v1";
    registry.get(path).await.expect(200);
    let refusal = registry.as_user("old", "password").get(path).await.expect_error(403, "DENIED").json();
    assert!(refusal["errors"][0]["message"].as_str().unwrap().contains("log out of this host"), "{refusal}");
}

#[tokio::test]
async fn only_the_listed_repositories_are_mirrored() {
    let (registry, upstream) = start("repositories: ['library/*']").await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    upstream.add_image("other/app", "v1", small("layer"));
    pull(&registry, "docker.io/app", "v1", &image).await;
    registry.get("/v2/docker.io/other/app/manifests/v1").await.expect_error(404, "NAME_UNKNOWN");
    assert_eq!(upstream.count("", "other"), 0);
}

#[tokio::test]
async fn only_a_mirror_without_an_upstream_takes_pushes() {
    let (registry, _upstream) = start("").await;
    let refusal = registry.request("POST", "/v2/docker.io/app/blobs/uploads/").send().await.expect_error(403, "DENIED");
    assert!(refusal.json()["errors"][0]["message"].as_str().unwrap().contains("belong to a mirror"));

    define(&registry, "docker.io", "from: []").await;
    let pushed = registry.push_image("docker.io/app", "v1", "carried here").await;
    assert_eq!(digest_in(registry.get("/v2/library/app/manifests/v1?ns=docker.io").await), pushed);
    registry.get("/v2/library/app/manifests/v2?ns=docker.io").await.expect_error(404, "MANIFEST_UNKNOWN");
}
