//! A cluster is bootstrapped only once, even if some of its nodes have lost their volumes.

use crate::support::cluster::{Cluster, text};
use crate::support::wait::{WAIT_TIMEOUT, within};

/// Starts a cluster of three nodes with an image, and deletes the data of two nodes. Returns the cluster and the digest
/// of the image.
async fn start_with_two_empty_nodes() -> (Cluster, String) {
    let cluster = Cluster::up(3, 1, &[]);
    let digest = cluster.client(0).push_image("a/b", "v1", "one").await;
    for name in &cluster.index {
        cluster.wait_until_caught_up(name).await;
    }
    for name in ["index-1", "index-2"] {
        cluster.kill(name);
        cluster.wipe(name);
        cluster.start(name);
    }
    (cluster, digest.to_string())
}

async fn init(cluster: &Cluster, arguments: &[&str]) -> std::process::Output {
    let mut output = None;
    within(WAIT_TIMEOUT, "every node responds", async || {
        let now = cluster.admin(&[&["init"], arguments].concat());
        let message = text(&now);
        println!("{message}");
        output = Some(now);
        !message.contains("every node must") && !message.contains("does not answer")
    })
    .await;
    output.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_bootstrapped_cluster_cannot_be_bootstrapped_again() {
    let (cluster, digest) = start_with_two_empty_nodes().await;
    let output = init(&cluster, &[]).await;
    assert!(!output.status.success() && text(&output).contains("is bootstrapped already"), "{}", text(&output));
    for member in cluster.status()["members"].as_array().unwrap() {
        assert!(
            member["name"].as_str().unwrap().starts_with("index-3")
                || member["role"] != "voter"
                || member["answers"] == false
        );
    }
    // The data of the third node is kept.
    let client = cluster.client(0);
    within(WAIT_TIMEOUT, "the image can be pulled by digest", async || {
        client.get(&format!("/v2/a/b/manifests/{digest}")).await.status == 200
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_new_cluster_with_the_same_id_does_not_replace_applied_entries() {
    let (cluster, digest) = start_with_two_empty_nodes().await;
    let id = cluster.status()["cluster"].as_str().unwrap().to_owned();
    // The two empty nodes form a cluster with the ID of the old one, and then add the third node.
    let two = format!("cluster.index={},{}", cluster.address("index-1"), cluster.address("index-2"));
    let output = init(&cluster, &["--cluster", &id, "--set", &two]).await;
    assert!(output.status.success(), "{}", text(&output));
    let mut add = cluster.admin_command(&["add", &cluster.address("index-3"), "--set", &two]).spawn().unwrap();
    within(WAIT_TIMEOUT, "the third node reports the conflict", async || {
        cluster.log("index-3").contains("conflicts with entries that are applied here")
    })
    .await;
    let _ = add.kill();
    let _ = add.wait();
    cluster.kill("index-1");
    cluster.kill("index-2");
    cluster.stop("index-3");
    cluster.start("index-3");
    let client = cluster.client(0);
    within(WAIT_TIMEOUT, "the third node kept its data", async || {
        client.get(&format!("/v2/a/b/manifests/{digest}")).await.status == 200
    })
    .await;
    assert!(!cluster.log("index-3").contains("set aside"), "{}", cluster.log("index-3"));
}
