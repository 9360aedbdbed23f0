//! Gates at a second site, in a move from another registry, and in an import.

use super::*;
use crate::support::cli::finish;
use crate::support::server::roadstead;
use crate::support::upstream::FakeUpstream;

async fn shows(server: &Server, words: &[&str]) {
    let has_all = |text: String| words.iter().all(|word| text.contains(word));
    eventually(words.join(", "), async || has_all(cli(server, "replication list", "").unwrap())).await;
}

fn follow(second: &Server, primary: &Server) {
    cli(second, "replication apply main -", &format!("{{from: {{url: '{}'}}, deletions: follow}}", primary.url()))
        .unwrap();
}

async fn arrives(server: &Server, tag: &str) {
    eventually(tag, async || pull(server.client(), "prod/app", tag).await.status == 200).await;
}

#[tokio::test]
async fn a_gated_follower_waits_for_its_scan_is_blocked_by_a_refusal_and_goes_on_with_a_late_signature() {
    let ((primary, second), key) = (tokio::join!(start(&[]), start(&[])), Key::generate());
    gate(&second, &format!("{CRITICAL}, {}", signed_by(&key)));
    let (source, scanner) = (primary.client(), StandIn::start(&second).await);
    let first = source.push_image("prod/app", "1", "one").await;
    sign_with_tag(source, "prod/app", [first; 2], &key).await;
    follow(&second, &primary);
    shows(&second, &["Waiting", "prod/app:1"]).await;
    pull(second.client(), "prod/app", "1").await.expect(404);
    scanner.scan(&[]).await;
    arrives(&second, "1").await;
    shows(&second, &["Following"]).await;

    source.push_image("prod/app", "2", "two").await;
    shows(&second, &["Blocked", "prod/app:2", "gate prod: not signed"]).await;
    scanner.scan(&[]).await;
    pull(second.client(), "prod/app", "2").await.expect(404);
    sign(source, "prod/app", &image("two"), &key).await;
    arrives(&second, "2").await;
    shows(&second, &["Following"]).await;
}

#[tokio::test]
async fn a_gated_follower_takes_back_an_admitted_image_that_the_primary_restores_after_a_new_advisory() {
    let (primary, second) = tokio::join!(start(&[]), start(&[]));
    gate(&second, CRITICAL);
    let (digest, scanner) = (primary.client().push_image("prod/app", "1", "one").await, StandIn::start(&second).await);
    follow(&second, &primary);
    shows(&second, &["Waiting"]).await;
    scanner.scan(&[]).await;
    arrives(&second, "1").await;
    scanner.scan(&[digest]).await;
    cli(&primary, "image delete prod/app:1 --yes", "").unwrap();
    eventually("the deletion", async || pull(second.client(), "prod/app", digest).await.status == 404).await;
    cli(&primary, "tag restore prod/app:1", "").unwrap();
    arrives(&second, "1").await;
}

#[tokio::test]
async fn a_second_site_that_is_a_reader_copies_what_the_primary_refuses_to_others_and_admits_nothing() {
    let (primary, key, file) =
        (start(&["access.anonymous=nothing"]).await, Key::generate(), tempfile::NamedTempFile::new().unwrap());
    let on_pulls = format!("pulls: true, tags: [stable], {}", signed_by(&key));
    gate(&primary, &on_pulls);
    robot(&primary, "ci", "--allow **=push").push_image("prod/app", "dev", "unsigned").await;
    let made: Value =
        serde_json::from_str(&cli(&primary, "robot create site --allow **=pull --json", "").unwrap()).unwrap();
    let logins = json!({ "auths": { primary.address(): { "username": "site", "password": made["token"] } } });
    std::fs::write(&file, logins.to_string()).unwrap();
    let second = start(&[&format!("mirrors.credentials={}", file.path().display())]).await;
    follow(&second, &primary);
    shows(&second, &["Blocked", "`readers` of the gate"]).await;
    gate(&primary, &format!("{on_pulls}, readers: ['robot:site']"));
    arrives(&second, "dev").await;
    refusal(pull(&robot(&primary, "node", "--allow **=pull"), "prod/app", "dev").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_copies_the_signed_tags_and_neither_copies_nor_passes_through_the_others() {
    let (server, source, key) = (start(&[]).await, FakeUpstream::start().await, Key::generate());
    gate(&server, &signed_by(&key));
    source.change(|habits| habits.has_referrers_api = true);
    let [good, _] = ["good", "bad"].map(|tag| source.add_image("prod/app", tag, tag.into()));
    let bundle = key.bundle(&good.digest.to_string(), COSIGN_PREDICATE);
    source.add_manifest("prod/app", "", &bundle_manifest(&good.manifest, &bundle));
    source.add_blob("prod/app", bundle.into());
    let spec = format!("{{from: {{url: '{}'}}, pushes: allow, onMiss: fetch}}", source.url());
    cli(&server, "replication apply old -", &spec).unwrap();
    shows(&server, &["Blocked", "prod/app:bad", "not signed"]).await;
    arrives(&server, "good").await;
    source.add_image("prod/app", "late", "late".into());
    for tag in ["bad", "late"] {
        assert_ne!(pull(server.client(), "prod/app", tag).await.status, 200, "{tag}");
    }
}

#[tokio::test]
async fn an_import_sets_no_tag_that_a_gate_refuses() {
    let ((outside, inside), key) = (tokio::join!(start(&[]), start(&[])), Key::generate());
    gate(&inside, &signed_by(&key));
    let root = tempfile::tempdir().unwrap();
    let run = |words: [&str; 2], server: &Server| {
        let mut command = roadstead();
        command.current_dir(&root).args(words).args(["--url", server.url()]);
        finish(command, b"")
    };
    let carry = |disk| {
        assert_eq!(run(["export", disk], &outside).code, Some(0));
        run(["import", disk], &inside)
    };
    let digest = outside.client().push_image("prod/app", "1", "one").await;
    let refused = carry("unsigned");
    assert!(refused.code != Some(0) && refused.text.contains("gate prod: not signed"), "{}", refused.text);
    pull(inside.client(), "prod/app", "1").await.expect(404);
    sign_with_tag(outside.client(), "prod/app", [digest; 2], &key).await;
    let accepted = carry("signed");
    assert_eq!(accepted.code, Some(0), "{}", accepted.text);
    pull(inside.client(), "prod/app", "1").await.expect(200);
}
