//! Replications with `to`. `tests/clients/moving` pushes to distribution.

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::*;
use crate::support::upstream::FixedAnswer;

pub fn push_to(server: &Server, url: &str, more: &str) {
    cli(server, "replication apply old -", &format!("{{to: {{url: '{url}'}}, {more}}}")).unwrap();
}

async fn sent_mib(server: &Server) -> f64 {
    server.metric(r#"roadstead_replication_bytes_total{outcome="copied""#).await.unwrap_or(0.0) / f64::from(1 << 20)
}

#[tokio::test]
async fn changes_are_pushed_with_their_attachments_and_a_conflict_or_a_refusal_delays_no_other() {
    let (here, there) = tokio::join!(site(&[]), site(&[]));
    let one = here.client().push_image("app", "v1", "one").await;
    let (referrer, attached) = (sign(&here, "app", "one").await, format!("sha256-{}.sig", one.hex()));
    let signature = here.client().push_image("app", &attached, "sig").await;
    let theirs = there.client().push_image("copy/app", "v2", "theirs").await;
    restrict(&there, "copy/small").await;
    push_to(&here, there.url(), "into: copy, tags: ['v*'], deletions: follow");
    arrives(&there, "copy/app", "v1", Some(one)).await;
    assert_eq!(
        [digest(&there, "copy/app", referrer).await, digest(&there, "copy/app", attached).await],
        [Some(referrer), Some(signature)]
    );

    here.client().push_image("small", "v1", &"x".repeat(2000)).await;
    for tag in ["pr", "v2", "v1"] {
        here.client().push_image("app", tag, "two").await;
    }
    arrives(&there, "copy/app", "v1", digest(&here, "app", "v1").await).await;
    assert_has(&task(&here, "sync").unwrap_err(), &["small:v1", "quota", "app:v2", "1 in conflict"]);
    for tag in ["v2", "v1"] {
        here.client().delete(&format!("/v2/app/manifests/{tag}")).await.expect(202);
    }
    arrives(&there, "copy/app", "v1", None).await;
    assert_eq!([digest(&there, "copy/app", "v2").await, digest(&there, "copy/app", "pr").await], [Some(theirs), None]);
    let back = cli(&here, "replication apply back -", &format!("from: {{url: '{}'}}", there.url()));
    assert_has(&back.unwrap_err(), &["back to its source"]);
}

#[tokio::test]
async fn loops_of_two_and_three_registries_fall_silent() {
    let ring = async |size: usize| {
        let sites = futures::future::join_all((0..size).map(|_| site(&[]))).await;
        for (number, server) in sites.iter().enumerate() {
            push_to(server, sites[(number + 1) % size].url(), "");
        }
        for content in ["one", "two"] {
            let pushed = sites[0].client().push_image("app", "1", content).await;
            arrives(&sites[size - 1], "app", "1", Some(pushed)).await;
        }
        task(&sites[size - 1], "sync").unwrap();
        for server in &sites {
            assert_eq!(server.client().get("/api/v1/events").await.json()["events"].as_array().unwrap().len(), 4);
        }
    };
    tokio::join!(ring(2), ring(3));
}

/// The target takes all, but for these answers.
fn take_all(target: &FakeUpstream, but: &[FixedAnswer]) {
    let usual =
        [FixedAnswer::new("POST uploads", 202).header("location", "/begun?state=1"), FixedAnswer::new("PUT", 201)];
    target.answer([but, &usual].concat());
}

/// GHCR, ECR and Artifact Registry limit or refuse chunks. Artifactory has refused the PUT, and ECR answers PATCH with 201.
#[tokio::test(flavor = "multi_thread")]
async fn a_blob_is_sent_in_one_put_and_after_a_refusal_in_one_patch() {
    let (server, target) = start(&[]).await;
    server.client().push_image("app", "v1", "one").await;
    take_all(&target, &[]);
    push_to(&server, &target.url(), "");
    task(&server, "sync").unwrap();
    assert_eq!(target.count("PATCH", "/"), 0);
    take_all(
        &target,
        &[FixedAnswer::new("PUT /begun", 400), FixedAnswer::new("PATCH /begun", 201).header("location", "/patched")],
    );
    task(&server, "sync").unwrap();
    assert_eq!([target.count("PATCH", "/begun"), target.count("PUT", "/patched")], [2, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_of_the_target_is_reported_with_its_cause() {
    let (server, target) = start(&[]).await;
    server.client().push_image("app", "v1", "one").await;
    take_all(&target, &[]);
    push_to(&server, &target.url(), "deletions: follow");
    for (request, status, code, words) in [
        ("PUT manifests/v1", 412, "PRECONDITION", "Harbor has made the tag immutable"),
        ("PUT manifests/v1", 409, "TAG_IMMUTABLE", "Quay has made the tag immutable"),
        ("PUT manifests/v1", 400, "TAG_INVALID", "ECR has made the tag immutable"),
        ("POST uploads", 404, "NAME_UNKNOWN", "it lacks the repository app"),
        ("POST uploads", 403, "DENIED", "Nexus takes no push to a group"),
        ("DELETE manifests/v1", 405, "UNSUPPORTED", "GHCR and Docker Hub delete by an API of their own"),
    ] {
        take_all(&target, &[FixedAnswer::new(request, status).error(code, words)]);
        if request.starts_with("DELETE") {
            target.add_manifest("app", "v1", &image("one"));
            server.client().delete("/v2/app/manifests/v1").await.expect(202);
        }
        assert_has(&task(&server, "sync").unwrap_err(), &["app:v1", words]);
    }
    assert_eq!(target.count("DELETE", "sha256:"), 0);
}

#[tokio::test]
async fn a_large_layer_delays_no_later_tag() {
    let (here, there) = tokio::join!(site(&[]), site(&[]));
    push_to(&here, there.url(), "bandwidth: 128Ki");
    task(&here, "sync").unwrap();
    let large = here.client().push_image("app", "large", &"x".repeat(40 << 20)).await;
    eventually("the layer is being sent", async || sent_mib(&here).await > 0.1).await;
    arrives(&there, "app", "small", Some(here.client().push_image("app", "small", "small").await)).await;
    assert_eq!(digest(&there, "app", "large").await, None);
    push_to(&here, there.url(), "");
    arrives(&there, "app", "large", Some(large)).await;
}

#[tokio::test]
async fn a_large_layer_goes_on_at_a_roadstead_after_a_kill() {
    let (mut here, there) = tokio::join!(site(&[]), site(&[]));
    let large = here.client().push_image("app", "large", &"x".repeat(56 << 20)).await;
    push_to(&here, there.url(), "bandwidth: 8Mi");
    eventually("the second chunk has begun", async || sent_mib(&here).await > 34.0).await;
    here.kill();
    here.restart().await;
    arrives(&there, "app", "large", Some(large)).await;
    // The last 24 MiB go twice if the target records the interrupted request late.
    let sent = sent_mib(&here).await;
    assert!(sent < 49.0, "{sent} MiB were sent after the kill");
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_failed_chunk_an_upload_goes_on_only_if_the_target_has_more_of_it() {
    let (server, target) = start(&[]).await;
    server.client().push_image("app", "large", &"x".repeat(33 << 20)).await;
    let upload = server.client().start_upload("app").await;
    let upload = &upload[upload.find("/v2/").unwrap()..];
    let answer = |refusal: u16, range: &str| {
        let begun = FixedAnswer::new("POST uploads", 202).header("location", upload);
        let status = FixedAnswer::new("GET uploads", 204).header("range", range);
        take_all(&target, &[begun, status, FixedAnswer::new("PATCH", refusal)]);
    };
    answer(416, "0-0");
    push_to(&server, &target.url(), "");
    assert_has(&task(&server, "sync").unwrap_err(), &["app:large"]);
    // Every chunk fails, but the whole layer has arrived.
    for status in [416, 502] {
        answer(status, &format!("0-{}", (33 << 20) - 1));
        task(&server, "sync").unwrap();
    }
}

#[tokio::test]
async fn a_target_with_a_login_gets_a_shared_layer_once_and_its_quota_is_named() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let here = site(&[&format!("mirrors.credentials={}", file.path().display())]).await;
    let there = site(&["access.anonymous=nothing"]).await;
    cli(&there, "user create root --administrator", "correct horse").unwrap();
    let logins =
        serde_json::json!({ "auths": { there.address(): { "username": "root", "password": "correct horse" } } });
    std::fs::write(&file, logins.to_string()).unwrap();
    for name in ["one", "two", "three"] {
        here.client().push_image(name, "1", &"x".repeat(1 << 20)).await;
    }
    push_to(&here, there.url(), "");
    task(&here, "sync").unwrap();
    assert!((1.0..1.1).contains(&sent_mib(&here).await));

    restrict(&there, "small").await;
    here.client().push_image("small", "1", &"x".repeat(2000)).await;
    assert_has(&task(&here, "sync").unwrap_err(), &["small:1", "quota"]);
}

/// Returns a URL that leads to the latest address.
async fn forward(address: watch::Receiver<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let server = TcpStream::connect(address.borrow().clone());
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server.await?).await });
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_target_gets_what_it_lacks_and_is_not_shown_as_blocked_during_a_large_layer() {
    let (here, mut old, new) = tokio::join!(site(&[]), site(&[]), site(&[]));
    let address = watch::Sender::new(old.address().to_owned());
    let lost = here.client().push_image("app", "1", "one").await;
    push_to(&here, &forward(address.subscribe()).await, "bandwidth: 128Ki");
    task(&here, "sync").unwrap();
    old.kill();
    here.client().push_image("app", "large", &"x".repeat(16 << 20)).await;
    shows(&here, "Blocked").await;
    address.send_replace(new.address().to_owned());
    arrives(&new, "app", "1", Some(lost)).await;
    shows(&here, "Following").await;
    assert_eq!(digest(&new, "app", "large").await, None);
}
