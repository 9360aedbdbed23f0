//! `roadstead status` in a cluster.

use serde_json::Value;

use crate::support::cluster::{Cluster, text};
use crate::support::server::roadstead;
use crate::support::wait::{WAIT_TIMEOUT, within};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn the_certificate_of_any_process_shows_the_status_with_all_nodes_and_administers_nothing() {
    let cluster = Cluster::up(3, 1, &[]);
    cluster.client(0).push_image("a/b", "v1", "one").await;
    let run = |process: &str, command: &[&str]| {
        let config = cluster.path().join(format!("{process}.toml"));
        roadstead().args(command).arg("--json").arg("--config").arg(config).output().unwrap()
    };
    cluster.kill("index-2");
    for process in ["admin", "index-1", cluster.registries[0].as_str()] {
        within(WAIT_TIMEOUT, "the status names the node that is down", async || {
            let output = run(process, &["status"]);
            let Ok(status) = serde_json::from_slice::<Value>(&output.stdout) else { return false };
            let nodes = status["nodes"].as_array().unwrap();
            assert_eq!((status["storage"]["tags"].as_u64(), nodes.len()), (Some(1), 3), "{process}: {status}");
            nodes.iter().all(|node| node["problem"].is_string() == (node["name"] == cluster.address("index-2")))
        })
        .await;
        let users = text(&run(process, &["user", "list"]));
        assert_eq!(users.contains("roadstead://admin"), process != "admin", "{process}: {users}");
    }
}
