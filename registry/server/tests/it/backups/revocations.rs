//! A restore keeps the revocations that a later index or archive can still tell it.

use std::path::Path;

use crate::support::archive::{fail, serve, settings, succeed, wait_until_archived};
use crate::support::cli::cli;
use crate::support::s3::FakeS3;
use crate::support::server::Server;
use crate::support::{Client, assert_has, digest_of, image};
use crate::web::Browser;

const PASSWORD: &str = "the first password";
const NEW_PASSWORD: &str = "the second password";
const CLOSED: &str = "access.anonymous=nothing";
const POLICY: &str = "rules: [{subjects: ['group:dev'], repositories: ['team/**'], role: pull}]";
const IN_PLACE: [&str; 5] = ["restore", "--backup", "nightly", "--take-over", "--force"];

fn without_archive() -> Vec<String> {
    vec![CLOSED.into(), "archive.enabled=false".into()]
}

fn run(server: &Server, command: &str) -> String {
    cli(server, command, PASSWORD).unwrap()
}

/// Creates a robot that may pull, and returns its token.
fn robot(server: &Server, name: &str) -> String {
    let made = run(server, &format!("robot create {name} --allow team/**=pull --json"));
    serde_json::from_str::<serde_json::Value>(&made).unwrap()["token"].as_str().unwrap().to_owned()
}

/// A registry with an image and the administrator `root`.
async fn start(set: &[String], data: &Path) -> Server {
    let server = serve(set.to_vec(), data).await;
    run(&server, "user create root --administrator");
    server.client().as_user("root", PASSWORD).push_image("team/app", "v1", "one").await;
    server
}

async fn pull(client: Client) -> u16 {
    client.get("/v2/team/app/manifests/v1").await.status.as_u16()
}

async fn pull_with(server: &Server, token: &str) -> u16 {
    pull(server.client().as_user("token", token)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_revocation_outlasts_a_restore_and_no_later_grant_does() {
    let set = without_archive();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    cli(&server, "policy apply team -", POLICY).unwrap();
    let [kept, deleted, disabled, rotated] =
        ["kept", "deleted", "disabled", "rotated"].map(|name| robot(&server, name));
    for name in ["renewed", "left", "denied", "stays"] {
        run(&server, &format!("user create {name}"));
        run(&server, &format!("group add dev {name}"));
    }
    let browser = Browser::new(server.client());
    browser.log_in("stays", PASSWORD).await;
    let cookie = browser.cookie();
    run(&server, "backup now --name nightly");

    run(&server, "robot delete deleted");
    run(&server, "robot change disabled --disabled true");
    server.client().as_user("token", &rotated).delete("/api/v1/self/token").await.expect(204);
    cli(&server, "user password renewed", NEW_PASSWORD).unwrap();
    run(&server, "group remove dev left");
    let deny = "rules: [{subjects: ['group:guests'], repositories: ['**'], deny: [pull]}]";
    cli(&server, "policy apply guests -", deny).unwrap();
    run(&server, "group add guests denied");
    browser.post("/-/logout", &[]).await.expect(303);
    let later = robot(&server, "later");
    // The state on the volume may lag behind its log now.
    server.kill();

    let said = succeed(&IN_PLACE, &set, data.path()).await;
    assert_has(&said, &["robot deleted: deleted", "user renewed: password changed", "sessions: 1 ended"]);
    let server = serve(set, data.path()).await;
    for (token, status) in [(kept, 200), (deleted, 401), (disabled, 401), (rotated, 401), (later, 401)] {
        assert_eq!(pull_with(&server, &token).await, status, "{said}");
    }
    for (name, password, status) in [
        ("stays", PASSWORD, 200),
        ("renewed", PASSWORD, 401),
        ("renewed", NEW_PASSWORD, 200),
        ("left", PASSWORD, 404),
        ("denied", PASSWORD, 404),
    ] {
        assert_eq!(pull(server.client().as_user(name, password)).await, status, "{name}: {said}");
    }
    let page = server.client().request("GET", "/-/account").header("accept", "text/html");
    page.header("cookie", cookie).send().await.expect(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_tells_the_revocations_unless_they_are_revived() {
    let bucket = FakeS3::start().await;
    let set = [settings(&bucket), vec![CLOSED.into()]].concat();
    let data = tempfile::tempdir().unwrap();
    let server = start(&set, data.path()).await;
    let tokens = ["leaked", "mistaken"].map(|name| robot(&server, name));
    run(&server, "backup now --name nightly");
    run(&server, "robot delete leaked");
    run(&server, "robot delete mistaken");
    wait_until_archived(&server).await;

    for (revive, expected) in
        [(&[][..], [401, 401]), (&["--revive", "mistaken"], [401, 200]), (&["--revive"], [200, 200])]
    {
        let copy = tempfile::tempdir().unwrap();
        let said = succeed(&[&["restore", "--backup", "nightly"], revive].concat(), &set, copy.path()).await;
        let copy = serve(set.clone(), copy.path()).await;
        assert_eq!([pull_with(&copy, &tokens[0]).await, pull_with(&copy, &tokens[1]).await], expected, "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_later_epoch_never_had_does_not_count_as_revoked() {
    let set = without_archive();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    let old = robot(&server, "old");
    run(&server, "backup now --name weekly");
    let new = robot(&server, "new");
    run(&server, "backup now --name nightly");
    server.terminate().await;

    succeed(&["restore", "--backup", "weekly", "--take-over", "--force"], &set, data.path()).await;
    let mut server = serve(set.clone(), data.path()).await;
    run(&server, "robot delete old");
    server.terminate().await;

    let said = succeed(&IN_PLACE, &set, data.path()).await;
    let server = serve(set, data.path()).await;
    assert_eq!([pull_with(&server, &old).await, pull_with(&server, &new).await], [401, 200], "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_in_a_later_epoch_holds_although_it_never_saw_a_change_of_that_account() {
    let set = without_archive();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    run(&server, "user create bob");
    run(&server, "backup now --name weekly");
    run(&server, "group add dev bob");
    run(&server, "backup now --name nightly");
    server.terminate().await;

    succeed(&["restore", "--backup", "weekly", "--take-over", "--force"], &set, data.path()).await;
    let mut server = serve(set.clone(), data.path()).await;
    run(&server, "user delete bob");
    server.terminate().await;

    let said = succeed(&IN_PLACE, &set, data.path()).await;
    let server = serve(set, data.path()).await;
    assert_eq!(pull(server.client().as_user("bob", PASSWORD)).await, 401, "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_successor_of_the_last_administrator_takes_its_place() {
    let set = without_archive();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    run(&server, "backup now --name nightly");
    run(&server, "user create heir --administrator");
    run(&server, "user delete root");
    server.terminate().await;

    succeed(&IN_PLACE, &set, data.path()).await;
    let server = serve(set, data.path()).await;
    assert_eq!(pull(server.client().as_user("root", PASSWORD)).await, 401);
    assert_eq!(pull(server.client().as_user("heir", PASSWORD)).await, 200);
    assert!(cli(&server, "user delete heir", "").is_err(), "it is the last administrator");
}

#[tokio::test(flavor = "multi_thread")]
async fn later_guards_outlast_a_restore_or_are_named() {
    let set = without_archive();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    let gate = |name: &str, mode: &str| {
        let gate = format!("{{repositories: ['{name}/**'], mode: {mode}, vulnerabilities: {{severity: critical}}}}");
        cli(&server, &format!("gate apply {name} -"), &gate).unwrap();
    };
    gate("staging", "Report");
    let added = run(&server, "exception add CVE-2099-1 --repository prod/** --reason unused --expires 1d --json");
    // Warnings follow the JSON.
    let added = serde_json::Deserializer::from_str(&added).into_iter::<serde_json::Value>().next().unwrap().unwrap();
    let exception = added.as_object().unwrap().keys().next().unwrap();
    run(&server, "backup now --name nightly");

    cli(&server, "policy apply releases -", "writeOnce: [{repositories: ['team/**'], tags: ['v*']}]").unwrap();
    gate("staging", "Enforce");
    gate("prod", "Enforce");
    gate("mistaken", "Enforce");
    run(&server, &format!("exception delete {exception}"));
    run(&server, "quota set small team/** --tags 100");
    server.terminate().await;

    let said = succeed(&[&IN_PLACE[..], &["--revive", "mistaken"]].concat(), &set, data.path()).await;
    let (kept, undone) = said.split_once("these later changes are undone").unwrap();
    assert_has(kept, &["policy releases", "gate prod: created", &format!("exception {exception}: deleted")]);
    assert_has(undone, &["gate staging: changed", "gate mistaken: created", "quota small: created"]);

    let server = serve(set, data.path()).await;
    let client = server.client().as_user("root", PASSWORD);
    for (repository, is_accepted) in [("team/app", false), ("prod/app", false), ("mistaken/app", true)] {
        client.push_image(repository, &digest_of(&image("two")).to_string(), "two").await;
        let answer = client.put_manifest(repository, "v1", &image("two")).await;
        assert_eq!(answer.status.is_success(), is_accepted, "{repository}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_name_to_revive_is_refused_before_anything_changes() {
    let bucket = FakeS3::start().await;
    let set = [settings(&bucket), vec![CLOSED.into()]].concat();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    let token = robot(&server, "builder");
    run(&server, "backup now --name nightly");
    server.terminate().await;

    let before = bucket.keys();
    let said = fail(&[&IN_PLACE[..], &["--revive", "builder", "biulder"]].concat(), &set, data.path()).await;
    assert_has(&said, &["biulder to revive"]);
    assert_eq!(bucket.keys(), before);
    assert_eq!(pull_with(&serve(set, data.path()).await, &token).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_receiver_of_a_webhook_does_not_come_back() {
    let set = without_archive();
    let data = tempfile::tempdir().unwrap();
    let mut server = start(&set, data.path()).await;
    let apply = |url: &str| {
        cli(&server, "webhook apply deploy -", &format!("{{url: '{url}', repositories: [quiet/**]}}")).unwrap()
    };
    apply("https://leaked.example.test/");
    run(&server, "backup now --name nightly");
    apply("https://renewed.example.test/");
    server.kill();

    assert_has(&succeed(&IN_PLACE, &set, data.path()).await, &["webhook deploy: changed"]);
    let server = serve(set, data.path()).await;
    assert_has(&run(&server, "webhook show deploy --json"), &["renewed.example.test"]);
}
