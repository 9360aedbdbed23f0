//! A process whose storage volume is not mounted logs the expected path once, and serves requests as soon as the volume
//! is there.

use std::fs;

use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::wait::eventually;

/// The state of the store in the `/readyz` report of a process.
async fn store_state(cluster: &Cluster, part: &str) -> String {
    let known: Value = serde_json::from_slice(&fs::read(cluster.path().join("cluster.json")).unwrap()).unwrap();
    let url = format!("{}/readyz", known[part][0]["admin"].as_str().unwrap());
    let Ok(answer) = reqwest::get(url).await else { return String::new() };
    let report: Value = answer.json().await.unwrap();
    report["store"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_registry_process_waits_for_its_volume_and_logs_its_path_once() {
    let cluster = Cluster::up(1, 1, &[]);
    cluster.client(0).push_image("a", "latest", "one").await;
    cluster.stop("registry-1");
    let (store, away) = (cluster.path().join("store"), cluster.path().join("away"));
    fs::rename(&store, &away).unwrap();
    fs::create_dir(&store).unwrap();
    let before = cluster.log("registry-1").len();

    cluster.start("registry-1");
    let named = format!("the directory {}", store.display());
    eventually("the report names the missing volume", async || {
        let state = store_state(&cluster, "registry").await;
        state.contains(&named) && state.contains("mounted")
    })
    .await;
    assert!(store_state(&cluster, "index").await.contains("OWNER is missing"), "the index node reports it as well");
    tokio::time::sleep(std::time::Duration::from_secs(3)).await; // time for some retries
    let log = cluster.log("registry-1")[before..].to_owned();
    assert_eq!(log.matches(&named).count(), 1, "{log}");
    assert!(log.lines().count() < 5, "{log}");

    fs::remove_dir_all(&store).unwrap();
    fs::rename(&away, &store).unwrap();
    eventually("the process serves requests without a restart", async || {
        let answer = cluster.client(0).request("GET", "/v2/a/manifests/latest").try_send().await;
        answer.is_ok_and(|answer| answer.status == 200)
    })
    .await;
}
