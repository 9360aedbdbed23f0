//! The sum over the processes of a cluster.

use serde_json::Value;

use crate::support::assert_has;
use crate::support::cluster::Cluster;
use crate::support::wait::eventually;

/// The requests to `team/app` in the traffic and in the refusals, the number of covered processes, and the gaps.
fn counted(cluster: &Cluster) -> (u64, u64, usize, String) {
    let ask = |command| serde_json::from_str::<Value>(&cluster.administer(&[command, "team/app", "--json"])).unwrap();
    let traffic = ask("traffic");
    let refusals = ask("refusals")["refusals"][0]["count"].as_u64().unwrap_or_default();
    let coverage = &traffic["coverage"];
    let processes = coverage["processes"].as_array().unwrap().len();
    (traffic["total"]["requests"].as_u64().unwrap(), refusals, processes, coverage["gaps"].to_string())
}

async fn miss_on_each_process(cluster: &Cluster) {
    for client in cluster.clients() {
        client.get("/v2/team/app/manifests/v1").await.expect(404);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn all_processes_are_added_up_across_a_new_leader_and_only_a_lost_one_is_a_gap() {
    let cluster = Cluster::up(3, 3, &[]);
    cluster.administer_with_input(&["user", "create", "root", "--administrator"], "the administrator's");
    miss_on_each_process(&cluster).await;
    let (requests, refusals, processes, gaps) = counted(&cluster);
    assert_eq!((requests, refusals, processes), (3, 3, 3), "{gaps}");
    assert!(!gaps.contains("process"), "{gaps}");

    miss_on_each_process(&cluster).await;
    cluster.stop(&cluster.registries[2]);
    let root = cluster.client(0).as_user("root", "the administrator's");
    let found = super::ask(&root, "traffic?repository=team/app").await;
    assert_eq!(found["total"]["requests"], 6, "a process that ends sends its last counts");
    assert!(!found["coverage"]["gaps"].to_string().contains("process"), "{found}");

    cluster.kill(&cluster.registries[1]);
    let leader = cluster.leader().await;
    cluster.kill(&leader);
    eventually("another node leads", async || cluster.leader().await != leader).await;
    let (requests, refusals, processes, gaps) = counted(&cluster);
    assert_eq!((requests, refusals, processes), (6, 6, 2));
    assert_has(&gaps, &["a registry process does not report", "an index node does not answer"]);

    cluster.start(&leader);
    eventually("the node answers", async || !counted(&cluster).3.contains("does not answer")).await;
    let (requests, _, _, gaps) = counted(&cluster);
    assert_eq!(requests, 6);
    assert_has(&gaps, &["a registry process does not report"]);
}
