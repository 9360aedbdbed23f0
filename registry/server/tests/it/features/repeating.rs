//! A command can be repeated, and what it says about a failure is true.

use serde_json::Value;

use super::{assert_has, cli, json, push, start};
use crate::support::server::Server;

fn position(server: &Server, command: &str) -> Value {
    json(server, command)["positions"][0].take()
}

#[tokio::test]
async fn an_undo_goes_through_all_its_positions_and_can_be_repeated() {
    let server = start(&[]).await;
    push(&server, "app:1 app:2 app:3 app:4").await;
    let [one, two, three, four] = [1, 2, 3, 4].map(|tag| position(&server, &format!("image delete app:{tag}")));
    cli(&server, &format!("undo {two}"), "").unwrap();
    let both = format!("undo {one} {two}");
    assert_has(
        &cli(&server, &both, "").unwrap(),
        &[&format!("{two} was reverted already"), &format!("reverted {one}: 1 tag")],
    );
    assert_has(&cli(&server, &both, "").unwrap(), &[&format!("{one} was reverted already")]);

    let failure = cli(&server, &format!("undo {three} {four} 999999"), "").unwrap_err();
    assert_has(&failure, &["nothing was reverted at 999999\n"]);
    assert_eq!(server.client().get("/v2/app/tags/list").await.json()["tags"].as_array().unwrap().len(), 4);

    cli(&server, "tag delete app:1", "").unwrap();
    assert_has(&cli(&server, &format!("undo {one}"), "").unwrap_err(), &["it has changed since"]);
}

#[tokio::test]
async fn an_undo_fails_as_long_as_it_leaves_a_tag_of_its_position() {
    let server = start(&[]).await;
    push(&server, "build/app:7 prod/api:stable prod/web:stable prod/job:stable").await;
    let release = position(
        &server,
        "promote build/app:7 prod/api:stable build/app:7 prod/web:stable build/app:7 prod/job:stable",
    );
    let later = position(&server, "tag delete prod/web:stable");
    cli(&server, &format!("undo {release} --repository prod/api"), "").unwrap();

    for _ in 0..2 {
        let failure = cli(&server, &format!("undo {release}"), "").unwrap_err();
        assert_has(&failure, &["prod/web:stable was left", &format!("only a part was reverted at {release}")]);
        assert!(!failure.contains("prod/api") && !failure.contains("prod/job"), "{failure}");
    }

    for _ in 0..2 {
        let output = cli(&server, &format!("undo {release} {later}"), "").unwrap();
        assert!(!output.contains("was left"), "{output}");
    }
}

#[tokio::test]
async fn a_release_stays_in_place_when_its_sources_and_what_it_expected_are_gone() {
    let server = start(&[]).await;
    let old = server.client().push_image("prod/api", "stable", "old").await.to_string();
    let web = server.client().push_image("build/web", "7", "web").await.to_string();
    push(&server, "build/api:7").await;
    let release = |tag: &str| {
        let api = format!("{{from: 'build/api:{tag}', to: 'prod/api:stable', expect: '{}'}}", &old[..19]);
        cli(
            &server,
            "release -",
            &format!("name: r\nmoves: [{api}, {{from: 'build/web@{}', to: 'prod/web:stable'}}]", &web[..19]),
        )
    };
    release("7").unwrap();
    for gone in [&format!("prod/api@{old}"), "build/api:7", "build/web:7"] {
        cli(&server, &format!("image delete {gone}"), "").unwrap();
        assert_has(&release("7").unwrap(), &["in place already"]);
    }
    release("mistyped").unwrap_err();
}

#[tokio::test]
async fn a_failed_condition_names_the_digest_that_it_found() {
    let server = start(&[]).await;
    let found = server.client().push_image("prod/app", "stable", "old").await;
    let other = server.client().push_image("prod/app", "next", "new").await;
    push(&server, "build/app:1").await;
    for source in ["prod/app:next", "build/app:1"] {
        for condition in ["--expect none", &format!("--expect {other}"), "--unchanged-since 1"] {
            let failure = cli(&server, &format!("tag move prod/app:stable {source} {condition}"), "").unwrap_err();
            assert_has(&failure, &[&format!("it points at {found}")]);
        }
    }
    let failure = cli(&server, &format!("tag move prod/app:new prod/app:next --expect {other}"), "").unwrap_err();
    assert_has(&failure, &["the tag does not exist"]);
}

#[tokio::test]
async fn a_date_without_dashes_is_not_taken_for_a_position() {
    let server = start(&[]).await;
    push(&server, "app:1").await;
    for command in ["tag list app --at", "events --after", "audit --after"] {
        for (date, time) in [("20260131", "2026-01-31T00:00:00Z"), ("202601312359", "2026-01-31T23:59:00Z")] {
            assert_has(&cli(&server, &format!("{command} {date}"), "").unwrap_err(), &["looks like a date", time]);
        }
        cli(&server, &format!("{command} 20269999"), "").unwrap();
    }
}

#[tokio::test]
async fn a_repeated_restore_does_not_move_the_tag_again() {
    let server = start(&[]).await;
    server.client().push_image("app", "1", "oldest").await;
    let good = server.client().push_image("app", "1", "good").await.to_string();
    push(&server, "app:bad").await;
    for mistake in ["tag delete app:1", "tag move app:1 app:bad"] {
        cli(&server, mistake, "").unwrap();
        for tags in [1, 0] {
            assert_eq!(json(&server, "tag restore app:1")["tags"], tags, "{mistake}");
            assert_eq!(server.client().get("/v2/app/manifests/1").await.header("docker-content-digest"), good);
        }
    }
}

#[tokio::test]
async fn setting_one_limit_of_a_quota_keeps_the_other() {
    let server = start(&[]).await;
    for (option, bytes, tags) in [
        ("--bytes 1kB", Some(1000), None),
        ("--tags 5", Some(1000), Some(5)),
        ("--bytes unlimited", None, Some(5)),
        ("--bytes 2kB --tags unlimited", Some(2000), None),
    ] {
        let quota = json(&server, &format!("quota set team team/** {option}"));
        assert_eq!((quota["bytes"].as_u64(), quota["tags"].as_u64()), (bytes, tags), "{option}");
    }
}
