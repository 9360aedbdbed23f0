//! In a terminal, commands ask before they destroy something or override a protection. Scripts are never asked.

use super::{assert_has, cli, json, push, start};
use crate::support::cli::admin_in_terminal;
use crate::support::server::Server;

const POLICY: &str = "writeOnce: [{repositories: [prod/**], tags: [v*]}]\nrules: [{subjects: [anonymous], repositories: [secret], deny: [pull]}]";

fn typed(server: &Server, command: &str, answer: &str) -> (bool, String) {
    let output = admin_in_terminal(server, &command.split(' ').collect::<Vec<_>>(), answer);
    (output.code == Some(0), output.text)
}

#[tokio::test]
async fn a_terminal_is_told_what_goes_and_what_protects_it_and_nothing_changes_without_a_yes() {
    let server = start(&[]).await;
    push(&server, "app:1 app:2 prod/app:v1").await;
    cli(&server, "policy apply releases -", POLICY).unwrap();
    let newest = || json(&server, "events -n 1");
    let before = newest();
    let undo = format!("undo {}", server.client().get("/api/v1/events?n=1").await.json()["events"][0]["position"]);
    let protected = "prod/app:v1 is write-once by the policy releases, and would be";
    for (command, parts) in [
        ("image delete app --now", &["the whole repository", "cannot be undone", "app:1, app:2"][..]),
        ("image delete app", &["the whole repository"]),
        ("image delete app:1 --now", &["cannot be undone", "deleted: app:1\r"]),
        ("image delete prod/app:v1", &[protected]),
        ("tag delete prod/app:v1", &[protected, "deleted"]),
        ("tag move prod/app:v1 app:1", &[protected, "moved"]),
        ("promote app:1 prod/app:v1", &[protected]),
        (&undo, &[protected, "deleted"]),
        ("policy delete releases", &["denying pull on secret to anonymous", "v* in prod/** write-once"]),
    ] {
        let (is_done, text) = typed(&server, command, "\n");
        assert_has(&text, &[parts, &["[y/N]"]].concat());
        assert!(!is_done, "{command}: {text}");
    }
    assert_eq!(newest(), before);
    assert_has(&cli(&server, "policy list", "").unwrap(), &["releases"]);
    assert!(typed(&server, "image delete app --now", "y\n").0);
    server.client().get("/v2/app/manifests/1").await.expect(404);
}

#[tokio::test]
async fn there_is_no_question_for_a_script_with_yes_or_without_a_reason() {
    let server = start(&[]).await;
    push(&server, "app:1 app:2 other:1 prod/app:v1").await;
    cli(&server, "policy apply releases -", POLICY).unwrap();
    for command in ["image delete app:1", "tag move app:3 app:2", "tag delete app:2", "image delete other --now --yes"]
    {
        let (is_done, text) = typed(&server, command, "");
        assert!(is_done && !text.contains("[y/N]"), "{command}: {text}");
    }
    for command in ["tag delete prod/app:v1 --yes", "image delete app", "policy delete releases"] {
        cli(&server, command, "").unwrap();
    }
}

#[tokio::test]
async fn a_script_is_told_which_protections_it_lifts() {
    let server = start(&[]).await;
    for _ in 0..2 {
        assert!(!cli(&server, "policy apply releases -", POLICY).unwrap().contains("stops"));
    }

    let without_deny = POLICY.lines().next().unwrap();
    let applied = cli(&server, "policy apply releases -", without_deny).unwrap();
    assert_has(&applied, &["stops the policy releases from denying pull on secret to anonymous"]);
    assert!(!applied.contains("write-once"), "{applied}");

    assert_has(&cli(&server, "policy delete releases --yes", "").unwrap(), &["v* in prod/** write-once"]);
}
