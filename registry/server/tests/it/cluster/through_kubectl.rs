//! `--kubernetes`, with a script for kubectl whose Pods are the processes of a cluster on this machine.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Output;

use serde_json::Value;

use crate::support::cli::cli;
use crate::support::cluster::{Cluster, text};
use crate::support::server::{Options, Server, roadstead};

fn with_kubectl(directory: &Path, script: &str, line: &str) -> Output {
    let kubectl = directory.join("kubectl");
    std::fs::write(&kubectl, format!("#!/bin/sh\n{script}")).unwrap();
    std::fs::set_permissions(&kubectl, std::fs::Permissions::from_mode(0o755)).unwrap();
    roadstead().args(line.split(' ')).args(["--kubernetes", "prod/images"]).env("PATH", directory).output().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn commands_reach_the_leader_through_kubectl_also_if_the_first_pod_is_down() {
    let cluster = Cluster::up(3, 1, &[]);
    let script = format!(
        r#"case "$2 $3" in
            "get pods") echo index-1 index-2 index-3 ;;
            "get "*) printf registry.example.com ;;
            *) pod=${{3#pod/}}; shift 9; ROADSTEAD_CONFIG="{}/$pod.toml" exec {} "$@" ;;
        esac"#,
        cluster.path().display(),
        env!("CARGO_BIN_EXE_roadstead")
    );
    cluster.client(0).push_image("a/b", "v1", "one").await;
    cluster.kill("index-1");

    for (line, expected) in [
        ("robot create ci --allow a/**=pull", "rst_"),
        ("tag list registry.example.com/a/b", "v1"),
        ("backup now --name first", "made first"),
        ("backup verify first", "first"),
        ("backup list --json", r#""pinned": true"#),
        ("index status", "index-3"),
    ] {
        let output = with_kubectl(cluster.path(), &script, line);
        assert!(output.status.success() && text(&output).contains(expected), "{line}: {}", text(&output));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn backups_are_listed_with_their_retention_on_a_follower_that_has_the_certificate_of_an_administrator() {
    let cluster = Cluster::up(3, 1, &[]);
    cluster.administer(&["backup", "now", "--name", "first"]);
    let leader = cluster.leader().await;
    let follower = ["index-1", "index-2"].into_iter().find(|name| *name != leader).unwrap();

    let mut command = roadstead();
    command.args(["backup", "list", "--json", "--config"]).arg(cluster.path().join(format!("{follower}.toml")));
    for (key, file) in [("certificate", "admin.pem"), ("key", "admin-key.pem")] {
        command.args(["--set", &format!("cluster.{key}={}", cluster.path().join(file).display())]);
    }
    let output = command.output().unwrap();
    assert!(text(&output).contains(r#""pinned": true"#), "{}", text(&output));
}

#[test]
fn a_refusal_of_kubernetes_is_shown_with_the_permission_that_is_needed() {
    let directory = tempfile::tempdir().unwrap();
    let script = r#"[ "$2" = get ] && echo images-0 || { echo "pods is forbidden" >&2; exit 1; }"#;
    let output = with_kubectl(directory.path(), script, "user list");
    assert!(!output.status.success());
    assert!(text(&output).contains("pods/exec") && text(&output).contains("is forbidden"), "{}", text(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_and_an_import_through_kubectl_leave_no_account_and_name_what_a_policy_hides_from_it() {
    let directory = tempfile::tempdir().unwrap();
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let [certificate, key, export] =
        ["cert.pem", "key.pem", "export"].map(|name| directory.path().join(name).display().to_string());
    std::fs::write(&certificate, made.cert.pem()).unwrap();
    std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    let settings = [&format!("tls.certificate={certificate}"), &format!("tls.key={key}"), "access.anonymous=nothing"];
    let server = Server::with(Options::set(&settings)).await;

    let token = cli(&server, "robot create ci --allow **=push --json", "").unwrap();
    let ci = server.client().as_user("ci", serde_json::from_str::<Value>(&token).unwrap()["token"].as_str().unwrap());
    ci.push_image("a/b", "v1", "one").await;
    let script = format!(
        r#"case "$2 $3" in
            "get pods") echo images-0 ;;
            "get configmap/images-ca") /bin/cat {certificate} ;;
            "get "*) printf {} ;;
            *) shift 9; exec {} "$@" --data {} ;;
        esac"#,
        server.address(),
        env!("CARGO_BIN_EXE_roadstead"),
        server.data().display()
    );

    for line in [format!("export {export}"), format!("import {export} --into copy --receipt {export}.json")] {
        let output = with_kubectl(directory.path(), &script, &line);
        assert!(output.status.success(), "{line}: {}", text(&output));
    }
    ci.get("/v2/copy/a/b/manifests/v1").await.expect(200);

    let policy = "rules: [{subjects: [authenticated], repositories: [copy/**], deny: [pull]}]";
    cli(&server, "policy apply quarantine -", policy).unwrap();
    let output = with_kubectl(directory.path(), &script, &format!("export {export}-2"));
    assert!(!output.status.success(), "{}", text(&output));
    assert!(text(&output).contains("copy/a/b") && text(&output).contains("a policy denies"), "{}", text(&output));
    assert!(!cli(&server, "robot list", "").unwrap().contains("transfer"));
}
