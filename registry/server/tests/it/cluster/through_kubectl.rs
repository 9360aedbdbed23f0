//! `--kubernetes`, with a script for kubectl whose Pods are the processes of a cluster on this machine.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Output;

use crate::support::cluster::{Cluster, text};
use crate::support::server::roadstead;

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
        ("index status", "index-3"),
    ] {
        let output = with_kubectl(cluster.path(), &script, line);
        assert!(output.status.success() && text(&output).contains(expected), "{line}: {}", text(&output));
    }
}

#[test]
fn a_refusal_of_kubernetes_is_shown_with_the_permission_that_is_needed() {
    let directory = tempfile::tempdir().unwrap();
    let script = r#"[ "$2" = get ] && echo images-0 || { echo "pods is forbidden" >&2; exit 1; }"#;
    let output = with_kubectl(directory.path(), script, "user list");
    assert!(!output.status.success());
    assert!(text(&output).contains("pods/exec") && text(&output).contains("is forbidden"), "{}", text(&output));
}
