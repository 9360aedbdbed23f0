//! An index node with a full or hanging disk does not stop the cluster.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::image;
use crate::support::server::faulty_binary;
use crate::support::wait::eventually;

/// `server.min_free_bytes`. The reserve is a quarter of it.
const MIN_FREE_BYTES: u64 = 16 << 20;

fn member(cluster: &Cluster, name: &str) -> Value {
    let (status, address) = (cluster.status(), cluster.address(name));
    let members = status["members"].as_array().cloned().unwrap_or_default();
    members.into_iter().find(|member| member["name"] == address.as_str()).unwrap_or_default()
}

/// Fills the volume of a node except for `left` bytes.
fn fill(cluster: &Cluster, name: &str, left: u64) -> PathBuf {
    let path = cluster.inside(name, &cluster.data(name)).join("filler");
    let volume = rustix::fs::statvfs(path.parent().unwrap()).unwrap();
    let take = (volume.f_bavail * volume.f_frsize).checked_sub(left).unwrap();
    fs::write(&path, vec![1; usize::try_from(take).unwrap()]).unwrap();
    path
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_with_a_full_disk_catches_up_once_space_is_free() {
    let cluster = Cluster::up(3, 1, &[&format!("server.min_free_bytes={MIN_FREE_BYTES}")]);
    let client = cluster.client(0);
    client.push_image("a", "before", "before").await;
    let old = member(&cluster, "index-3")["id"].to_string();
    cluster.kill("index-3");
    cluster.wipe("index-3");
    cluster.start_on_a_volume("index-3", 160);
    let address = cluster.address("index-3");
    eventually("the empty node replaces the old one", async || {
        cluster.admin(&["add", &address, "--replace", &old]).status.success()
    })
    .await;
    eventually("another node is the leader", async || {
        cluster.leader().await != "index-3" || !cluster.admin(&["transfer", "index-1"]).status.success()
    })
    .await;

    // A follower below its reserve accepts no more entries.
    cluster.wait_until_caught_up("index-3").await;
    let filler = fill(&cluster, "index-3", MIN_FREE_BYTES / 8);
    eventually("the node reports that it is full", async || member(&cluster, "index-3")["has_space"] == false).await;
    let remembers_gap = async || cluster.log("index-3").contains("could not record the use of images");
    eventually("a full follower remembers that uses may be lost, although it has seen none", remembers_gap).await;
    for number in 0..20 {
        client.push_image("a", &format!("t{number}"), &format!("{number}")).await;
    }
    let end = |name| member(&cluster, name)["end"].as_u64().unwrap();
    let leader = cluster.leader().await;
    assert_ne!(leader, "index-3");
    assert!(end("index-3") < end(&leader), "{}", cluster.status());
    let log = cluster.log(&leader);
    assert!((1..5).contains(&log.matches("a member refuses entries").count()), "logged once a minute: {log}");
    fs::remove_file(filler).unwrap();
    cluster.wait_until_caught_up("index-3").await;
    assert!(!cluster.log("index-3").contains("set aside"), "the node does not keep its data");

    // A leader below the minimum free space transfers its leadership.
    cluster.transfer(&["index-3"]).await;
    let filler = fill(&cluster, "index-3", MIN_FREE_BYTES / 2);
    let manifest = image("before");
    eventually("the full leader transfers its leadership", async || cluster.leader().await != "index-3").await;
    eventually("writes succeed", async || client.put_manifest("a", "later", &manifest).await.status == 201).await;
    client.get("/v2/a/manifests/t19").await.expect(200);
    fs::remove_file(filler).unwrap();
    eventually("the node has space again", async || member(&cluster, "index-3")["has_space"] == true).await;
    cluster.wait_until_caught_up("index-3").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_full_majority_refuses_writes_for_good_and_serves_pulls_under_a_new_leader() {
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    let manifest = client.image("a", "one").await;
    for tag in ["kept", "deleted", "probe"] {
        client.put_manifest("a", tag, &manifest).await.expect(201);
    }
    let leader = cluster.leader().await;
    let followers: Vec<_> = cluster.index.iter().filter(|name| **name != leader).collect();
    let volume = rustix::fs::statvfs(cluster.path()).unwrap();
    let restart_followers_wanting = |times: u64| {
        let floor = (times * volume.f_bavail * volume.f_frsize).to_string();
        for name in &followers {
            cluster.stop(name);
            cluster.start_with(name, &[("ROADSTEAD_SERVER_MIN_FREE_BYTES", &floor)]);
        }
    };
    let put = async |tag| client.put_manifest("a", tag, &manifest).await.status;

    restart_followers_wanting(2);
    eventually("pushes are refused below the floor", async || put("probe").await == 507).await;
    client.delete("/v2/a/manifests/deleted").await.expect(202);

    restart_followers_wanting(8);
    eventually("deletes are refused below the reserve", async || {
        client.delete("/v2/a/manifests/probe").await.status == 507
    })
    .await;
    assert_eq!(put("refused").await, 507);
    client.delete("/v2/a/manifests/kept").await.expect(507);

    cluster.kill(&leader);
    eventually("the full nodes serve pulls", async || client.get("/v2/a/manifests/kept").await.status == 200).await;

    cluster.start(&leader);
    restart_followers_wanting(0);
    eventually("pushes succeed with space", async || put("later").await == 201).await;
    client.get("/v2/a/manifests/kept").await.expect(200);
    for tag in ["refused", "deleted"] {
        client.get(&format!("/v2/a/manifests/{tag}")).await.expect(404);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_leader_prefers_a_successor_with_free_space() {
    let cluster = Cluster::up(3, 1, &[]);
    // Below the floor and above the reserve, a follower keeps up with the log.
    let volume = rustix::fs::statvfs(cluster.path()).unwrap();
    let floor = (2 * volume.f_bavail * volume.f_frsize).to_string();
    cluster.kill("index-3");
    cluster.start_with("index-3", &[("ROADSTEAD_SERVER_MIN_FREE_BYTES", &floor)]);
    cluster.wait_until_caught_up("index-3").await;
    // A node asks the others for their free space when it starts.
    cluster.kill("index-1");
    cluster.start("index-1");
    let earlier = cluster.log("index-1").len();
    for _ in 0..6 {
        cluster.transfer(&["index-1"]).await;
        for follower in ["index-2", "index-3"] {
            cluster.wait_until_caught_up(follower).await;
        }
        cluster.transfer(&[]).await;
    }
    let log = cluster.log("index-1").split_off(earlier);
    let was_chosen =
        |name| log.contains(&format!("transferring the leadership to node {}", member(&cluster, name)["id"]));
    assert!(was_chosen("index-2") && !was_chosen("index-3"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_leader_with_a_hanging_disk_transfers_its_leadership() {
    let faulty = faulty_binary();
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    let manifest = client.image("a", "one").await;
    client.put_manifest("a", "first", &manifest).await.expect(201);
    let leader = cluster.leader().await;
    let victim = cluster.index.iter().find(|name| **name != leader).unwrap().clone();
    cluster.kill(&victim);
    cluster.use_binary(&faulty);
    cluster.start_with(&victim, &[("FAILPOINTS", "index::log::before_sync=100*off->pause")]);
    cluster.wait_until_caught_up(&victim).await;
    cluster.transfer(&[&victim]).await;
    // Accepted writes are retried with the next leader, so most requests only take longer.
    let mut number = 0;
    eventually("the node logs that its disk hangs", async || {
        number += 1;
        client.put_manifest("a", &format!("t{number}"), &manifest).await;
        cluster.log(&victim).contains("the disk of this node hangs")
    })
    .await;
    eventually("another leader accepts writes", async || {
        client.put_manifest("a", "after", &manifest).await.status == 201
    })
    .await;
    assert_ne!(cluster.leader().await, victim);
    cluster.kill(&victim); // it cannot shut down cleanly
}
