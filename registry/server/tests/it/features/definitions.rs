//! Definitions as users write them: with unset variables, and as Kubernetes objects.

use super::{assert_has, cli, json, push, start};

#[tokio::test]
async fn a_condition_without_a_value_is_refused_in_a_file() {
    let server = start(&[]).await;
    push(&server, "build:1").await;
    let retention =
        |rest: &str| ("retention apply team -", format!("repositories: [a]\nremove:\n- tags: ['*']\n{rest}"));
    let release = |rest: &str| ("release -", format!("name: r\nmoves:\n- from: build:1\n  to: prod:1\n{rest}"));
    let gate = |rest: &str| ("gate apply prod -", format!("repositories: [a]\n{rest}"));
    let exception = |rest: &str| ("exception apply x -", format!("advisory: CVE-2021-44228\n{rest}"));
    for (key, (command, text)) in [
        ("vulnerabilities", gate("vulnerabilities:\n")),
        ("predicate", gate("signedBy:\n- predicate:\n")),
        ("package", exception("package:\n")),
        ("digest", exception("digest:\n")),
        ("idleFor", retention("  beyondNewest: 20\n  idleFor:\n")),
        ("beyondNewest", retention("  beyondNewest: ~\n  idleFor: 30d\n")),
        ("warnFor", retention("  idleFor: 30d\nwarnFor:\n")),
        ("untaggedFor", retention("  idleFor: 30d\nuntaggedFor: null\n")),
        ("expect", release("  expect:\n")),
        ("unchangedSince", release("  unchangedSince:\n")),
    ] {
        assert_has(&cli(&server, command, &text).unwrap_err(), &[&format!("`{key}`: there is no value")]);
    }
    assert_eq!(json(&server, "retention list"), serde_json::json!([]));
    server.client().get("/v2/prod/manifests/1").await.expect(404);
}

#[tokio::test]
async fn every_command_that_reads_a_definition_finds_it_in_a_file_of_kubernetes_objects() {
    let server = start(&[]).await;
    push(&server, "build:1").await;
    let object = |(kind, fields): (&str, &str)| {
        let spec = format!("spec: {{registry: images, {fields}}}");
        format!("apiVersion: roadstead.dev/v1alpha1\nkind: Registry{kind}\nmetadata: {{name: team}}\n{spec}\n---\n")
    };
    let objects = [
        ("Policy", "rules: [{subjects: [everyone], repositories: [marked], role: pull}]"),
        ("Issuer", "issuer: 'https://127.0.0.1:1', audiences: [marked], rules: [{claims: {sub: a}}]"),
        ("Retention", "repositories: [marked], untaggedFor: 7d"),
        ("Webhook", "url: 'http://127.0.0.1:1/', repositories: [marked]"),
        ("Release", "moves: [{from: 'build:1', to: 'prod:1'}]"),
        ("", "mirrors: [{name: other.test}, {name: team, from: [], repositories: [marked]}]"),
    ];
    let file = objects.map(object).concat();
    assert_has(&cli(&server, "release -", &file).unwrap(), &["released team"]);
    for noun in ["policy", "issuer", "retention", "webhook", "mirror"] {
        cli(&server, &format!("{noun} apply team -"), &file).unwrap();
        assert_has(&cli(&server, &format!("{noun} show team"), "").unwrap(), &["marked"]);
    }
}
