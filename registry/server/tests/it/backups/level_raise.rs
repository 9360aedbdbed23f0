//! After an upgrade, the leader raises the feature level by itself. Old data gets the oldest level that is served in any case, and a
//! higher one only after a backup that is the way back.

use std::path::Path;

use roadstead_config::OPERATOR_PEERS_DIR;
use roadstead_protocol::feature_level::{MAX_SUPPORTED_LEVEL, OLDEST_SERVED_LEVEL, RELEASED_LEVEL};
use roadstead_types::object_key::DAY_MILLIS;
use serde_json::Value;

use super::damaged_index::files;
use crate::support::archive::{released_data, succeed};
use crate::support::assert_has;
use crate::support::cli::cli;
use crate::support::cluster::Cluster;
use crate::support::server::{Options, Server, faulty_binary};
use crate::support::wait::eventually;

/// Stands for the next release. Between releases, this build has only a draft above the oldest level.
fn next_release() -> Options {
    let environment = vec![("RAISE_TO_NEXT_LEVEL".to_owned(), "1".to_owned())];
    Options { binary: Some(faulty_binary()), environment, ..Options::default() }
}

/// That release with the default settings, on old data.
fn upgraded(directory: &Path) -> Options {
    Options { data: released_data("data-00444070", directory).data, ..next_release() }
}

fn json(server: &Server, command: &str) -> Value {
    serde_json::from_str(&cli(server, &format!("{command} --json"), "").unwrap()).unwrap()
}

fn level(server: &Server) -> Value {
    json(server, "status")["level"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn old_data_is_served_at_the_level_of_the_previous_release_whatever_the_settings_and_never_at_a_draft() {
    for (setting, expected) in [
        ("cluster.feature_level=automatic", RELEASED_LEVEL),
        ("cluster.feature_level=manual", OLDEST_SERVED_LEVEL),
        ("storage.read_only=true", OLDEST_SERVED_LEVEL),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let options = Options { set: vec![setting.into()], ..released_data("data-b2863f2", directory.path()) };
        let server = Server::with(options).await;

        assert_eq!(level(&server), expected, "{setting}");
        server.client().get("/v2/team/app/manifests/v1").await.expect(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the build with the next level: make test-system ONLY=faults"]
async fn an_upgraded_registry_gets_the_level_of_its_release_after_one_backup_that_leads_back() {
    let directory = tempfile::tempdir().unwrap();
    let mut server = Server::with(upgraded(directory.path())).await;
    eventually("the level is raised", async || level(&server) == MAX_SUPPORTED_LEVEL + 1).await;
    server.terminate().await;
    server.restart().await;

    let backups = json(&server, "backup list");
    let [backup] = backups.as_array().unwrap().as_slice() else { panic!("{backups}") };
    let kept = backup["keep_until"].as_u64().unwrap() - backup["time"].as_u64().unwrap();
    assert!(kept.abs_diff(7 * DAY_MILLIS) < 60_000, "{backup}");

    server.terminate().await;
    let restore = ["restore", "--backup", backup["name"].as_str().unwrap(), "--take-over", "--force"];
    succeed(&restore, &[], server.data()).await;
    let manual = Options { data: Some(server.data().to_owned()), ..Options::set(&["cluster.feature_level=manual"]) };
    let restored = Server::with(manual).await;
    assert_eq!(level(&restored), OLDEST_SERVED_LEVEL);
    restored.client().get("/v2/build/clean/manifests/1").await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the build with the next level: make test-system ONLY=faults"]
async fn without_the_backup_the_level_stays_and_the_status_says_why() {
    let directory = tempfile::tempdir().unwrap();
    let mut server = Server::with(released_data("data-00444070", directory.path())).await;
    server.terminate().await;
    let is_snapshot = |file: &std::path::PathBuf| file.parent().unwrap().ends_with("snapshots");
    let snapshot = files(server.data()).into_iter().find(is_snapshot).unwrap();
    std::fs::write(snapshot.ancestors().nth(2).unwrap().join("backups"), "no directory").unwrap();

    let server = Server::with(Options { data: Some(server.data().to_owned()), ..next_release() }).await;
    let status = || cli(&server, "status", "").unwrap();
    eventually("the status names the problem", async || status().contains("cannot raise the feature level")).await;
    assert_has(&status(), &["could not make the backup"]);
    assert_eq!(level(&server), OLDEST_SERVED_LEVEL);
    server.client().push_image("a", "latest", "it serves meanwhile").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the build with the next level: make test-system ONLY=faults"]
async fn a_manual_or_read_only_registry_keeps_its_level() {
    for setting in ["cluster.feature_level=manual", "storage.read_only=true"] {
        let directory = tempfile::tempdir().unwrap();
        let server = Server::with(Options { set: vec![setting.into()], ..upgraded(directory.path()) }).await;
        assert_eq!(level(&server), OLDEST_SERVED_LEVEL, "{setting}");
        assert_eq!(json(&server, "backup list"), serde_json::json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manual_raise_makes_the_same_backup_and_a_repeated_one_makes_none() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::with(released_data("data-00444070", directory.path())).await;
    assert_has(&cli(&server, "index raise", "").unwrap(), &["made the backup before-level-"]);
    assert!(!cli(&server, "index raise", "").unwrap().contains("backup"));

    let backups = json(&server, "backup list");
    let [backup] = backups.as_array().unwrap().as_slice() else { panic!("{backups}") };
    assert!(backup["keep_until"].is_u64(), "{backup}");
    assert_eq!(level(&server), MAX_SUPPORTED_LEVEL);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the build with the next level: make test-system ONLY=faults"]
async fn a_pod_of_the_operator_leaves_the_level_to_it() {
    let directory = tempfile::tempdir().unwrap();
    let set =
        ["ca", "certificate", "key"].map(|file| format!("cluster.{file}={OPERATOR_PEERS_DIR}/{file}.pem")).to_vec();
    let mut options = Options { set, ..upgraded(directory.path()) };
    options.environment.push(("KUBERNETES_SERVICE_HOST".to_owned(), "127.0.0.1".to_owned()));
    let server = Server::with(options).await;
    assert_eq!(level(&server), OLDEST_SERVED_LEVEL);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_cluster_raises_its_level_once_its_last_node_is_upgraded() {
    let cluster = Cluster::up(3, 1, &[]);
    cluster.use_binary(&faulty_binary());
    let upgrade = async |name: &str| {
        cluster.stop(name);
        cluster.start_with(name, &[("RAISE_TO_NEXT_LEVEL", "1")]);
        cluster.wait_until_caught_up(name).await;
    };
    upgrade("index-1").await;
    upgrade("index-2").await;
    cluster.transfer(&["index-1"]).await;
    let status = || cluster.administer(&["status"]);
    eventually("the status names the old node", async || status().contains("upgrade every member first")).await;
    assert_eq!(cluster.status()["level"], MAX_SUPPORTED_LEVEL);
    assert!(!status().contains("before-level"), "{}", status());

    upgrade("index-3").await;
    eventually("the level is raised", async || cluster.status()["level"] == MAX_SUPPORTED_LEVEL + 1).await;
    let backups: Value = serde_json::from_str(&cluster.administer(&["status", "--json"])).unwrap();
    assert_eq!(backups["backups"].as_array().unwrap().len(), 1, "{backups}");
}
