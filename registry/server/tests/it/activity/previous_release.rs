//! The sum during a rolling upgrade.

use crate::support::cluster::{Cluster, released};
use crate::support::wait::eventually;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-system ONLY=upgrades"]
async fn during_an_upgrade_from_the_previous_release_the_answer_names_the_old_processes_and_nodes() {
    let cluster = Cluster::up_with_binary(&released(), 3, 2, &[]);
    cluster.administer_with_input(&["user", "create", "root", "--administrator"], "the administrator's");
    let root = cluster.client(0).as_user("root", "the administrator's");
    let has_gap = async |text: &str| {
        let answer = root.request("GET", "/api/v1/traffic").try_send().await;
        answer.is_ok_and(|answer| answer.status == 200 && answer.json()["coverage"]["gaps"].to_string().contains(text))
    };
    let upgrade = |name: &str| {
        cluster.stop(name);
        cluster.start(name);
    };

    cluster.use_binary(env!("CARGO_BIN_EXE_roadstead"));
    upgrade(&cluster.registries[0]);
    eventually("the old nodes are named", async || has_gap("an index node runs an earlier release").await).await;

    for node in &cluster.index {
        upgrade(node);
        cluster.wait_until_caught_up(node).await;
    }
    eventually("the old process is named", async || {
        cluster.client(1).get("/v2/team/app/manifests/v1").await;
        has_gap("a registry process of an earlier release").await
    })
    .await;
}
