//! Replications with `to`. `tests/clients/moving` pushes to distribution.

use super::*;
use crate::support::upstream::FixedAnswer;

fn push_to(server: &Server, url: &str, more: &str) {
    cli(server, "replication apply old -", &format!("{{to: {{url: '{url}'}}, {more}}}")).unwrap();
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

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_put_is_repeated_as_one_patch_and_an_immutable_tag_is_reported() {
    let (server, target) = start(&[]).await;
    server.client().push_image("app", "v1", "one").await;
    target.answer([
        FixedAnswer::new("POST uploads", 202).header("location", "/begun?state=1"),
        FixedAnswer::new("PUT /begun", 400),
        FixedAnswer::new("PATCH /begun", 201).header("location", "/patched"),
        FixedAnswer::new("PUT manifests/v1", 412).error("PRECONDITION", "the tag is immutable"),
        FixedAnswer::new("PUT", 201),
    ]);
    push_to(&server, &target.url(), "");
    assert_has(&task(&server, "sync").unwrap_err(), &["app:v1", "the tag is immutable"]);
    assert!(target.count("PUT", "/patched") >= 2);
}
