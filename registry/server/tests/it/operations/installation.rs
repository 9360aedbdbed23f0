//! What packages and service managers use: the version, completions, man pages, notifications, and the files in
//! `packaging/`.

use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

use roadstead_protocol::feature_level::MAX_SUPPORTED_LEVEL;

use super::run;
use crate::support::cluster::Cluster;
use crate::support::server::{Options, Server};
use crate::support::wait::{WAIT_TIMEOUT, eventually};

/// The socket of a service manager.
fn notify_socket(directory: &Path) -> (UnixDatagram, String) {
    let path = directory.join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    (socket, path.to_str().unwrap().to_owned())
}

fn next_notification(socket: &UnixDatagram) -> String {
    let mut message = [0; 64];
    let length = socket.recv(&mut message).unwrap();
    String::from_utf8_lossy(&message[..length]).into_owned()
}

fn notifying(path: &str) -> Options {
    Options { environment: vec![("NOTIFY_SOCKET".into(), path.into())], ..Options::default() }
}

#[test]
fn the_version_is_one_line_with_the_commit_and_the_feature_levels() {
    let (_, line, _) = run(&["--version"]);
    let commit = line
        .strip_prefix(concat!("roadstead ", env!("CARGO_PKG_VERSION"), " (commit "))
        .and_then(|rest| rest.strip_suffix(&format!(", feature levels 1 to {MAX_SUPPORTED_LEVEL})\n")))
        .unwrap_or_else(|| panic!("{line}"));
    let head = Command::new("git").args(["rev-parse", "--short=12", "HEAD"]).output().ok();
    let head = head.filter(|head| head.status.success()).map(|head| String::from_utf8(head.stdout).unwrap());
    assert_eq!(commit.trim_end_matches("-modified"), head.as_deref().map_or("unknown", str::trim));
}

#[test]
fn bash_completes_commands_and_their_options() {
    let (_, script, _) = run(&["completions", "bash"]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("completions");
    std::fs::write(&file, script).unwrap();
    for (typed, expected) in [("rete", "retention"), ("user cre", "create"), ("serve --admin", "--admin-listen")] {
        let complete = r#". "$0"; COMP_WORDS=(roadstead $1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
            _roadstead roadstead "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[@]}""#;
        let output = Command::new("bash").args(["-c", complete, file.to_str().unwrap(), typed]).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap().trim(), expected);
    }
}

#[test]
fn each_command_has_a_man_page() {
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("man/man1");
    assert_eq!(run(&["man-pages", pages.to_str().unwrap()]).0, Some(0));
    for (page, text) in
        [("roadstead.1", "Exit codes"), ("roadstead-serve.1", "listen"), ("roadstead-user-create.1", "administrator")]
    {
        assert!(std::fs::read_to_string(pages.join(page)).unwrap().contains(text), "{page}");
    }
}

#[tokio::test]
async fn a_registry_notifies_systemd_when_it_serves_and_when_it_stops() {
    let directory = tempfile::tempdir().unwrap();
    let (socket, path) = notify_socket(directory.path());
    let mut server = Server::unready(notifying(&path));
    assert_eq!(next_notification(&socket), "READY=1\n");
    server.client().push_image("app", "v1", "a layer").await;
    assert!(server.terminate().await.success());
    assert_eq!(next_notification(&socket), "STOPPING=1\n");
}

#[tokio::test]
async fn a_registry_serves_although_the_socket_of_systemd_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::with(notifying(directory.path().join("missing").to_str().unwrap())).await;
    server.client().push_image("app", "v1", "a layer").await;
    eventually("the warning", async || server.log().contains("NOTIFY_SOCKET")).await;
}

/// Otherwise `systemctl start` would hang on the first machine of a cluster.
#[test]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
fn an_index_node_notifies_systemd_without_a_quorum() {
    let cluster = Cluster::up(3, 1, &[]);
    for node in ["index-1", "index-2", "index-3"] {
        cluster.kill(node);
    }
    let (socket, path) = notify_socket(cluster.path());
    cluster.start_with("index-1", &[("NOTIFY_SOCKET", &path)]);
    assert_eq!(next_notification(&socket), "READY=1\n");
    cluster.stop("index-1");
    assert_eq!(next_notification(&socket), "STOPPING=1\n");
}

#[test]
fn the_packaged_configuration_is_valid_with_and_without_its_examples() {
    let packaged = include_str!("../../../../../packaging/service/config.toml");
    // An example is a comment without a space after the `#`.
    let is_example = |rest: &&str| rest.starts_with(|first: char| first.is_ascii_lowercase());
    let examples = packaged.lines().map(|line| line.strip_prefix('#').filter(is_example).unwrap_or(line));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("config.toml");
    for (text, has_bucket) in [(packaged.to_owned(), false), (examples.collect::<Vec<_>>().join("\n"), true)] {
        std::fs::write(&file, text).unwrap();
        let (code, shown, message) = run(&["config", "show", "--config", file.to_str().unwrap()]);
        assert_eq!(code, Some(0), "{message}");
        assert!(shown.contains("/var/lib/roadstead"), "{shown}");
        assert_eq!(shown.contains("my-images"), has_bucket, "{shown}");
    }
}
