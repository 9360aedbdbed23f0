//! A node whose volume is damaged or was restored from an older copy is rebuilt from its peers with a new ID. No
//! acknowledged write is lost.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fmt, fs};

use crate::support::cluster::Cluster;
use crate::support::server::faulty_binary;
use crate::support::wait::{WAIT_TIMEOUT, within};

/// The ID of the node, if it is a voter.
fn voter_id(cluster: &Cluster, name: &str) -> Option<u64> {
    let address = cluster.address(name);
    let status = cluster.status();
    let members = status["members"].as_array()?;
    let of_name: Vec<_> = members.iter().filter(|member| member["name"] == address.as_str()).collect();
    match of_name.as_slice() {
        [member] if member["role"] == "voter" => member["id"].as_u64(),
        _ => None,
    }
}

async fn wait_until_rebuilt(cluster: &Cluster, name: &str, old: u64) {
    let what = fmt::from_fn(|f| {
        write!(f, "{name} is a voter with a new ID")?;
        cluster.index.iter().try_for_each(|node| write!(f, "\n-- {node}\n{}", cluster.log(node)))
    });
    within(WAIT_TIMEOUT, what, async || {
        // A running node exits when it detects the damage, and its supervisor restarts it.
        if !cluster.is_running(name) {
            cluster.start(name);
        }
        voter_id(cluster, name).is_some_and(|id| id != old)
    })
    .await;
    cluster.wait_until_caught_up(name).await;
}

fn follower(cluster: &Cluster, leader: &str) -> String {
    cluster.index.iter().find(|name| *name != leader).unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_with_a_damaged_log_is_rebuilt_from_its_peers() {
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    for number in 0..30 {
        client.push_image("a/b", &format!("t{number}"), &format!("{number}")).await;
    }
    let victim = follower(&cluster, &cluster.leader().await);
    let old = voter_id(&cluster, &victim).unwrap();
    cluster.kill(&victim);
    damage(&cluster.data(&victim).join("index/log"));
    cluster.start(&victim);
    wait_until_rebuilt(&cluster, &victim, old).await;
    assert!(cluster.log(&victim).contains("set aside"), "{}", cluster.log(&victim));
    // The rebuilt node votes: together with one other node it is a quorum.
    let other = cluster.index.iter().find(|name| **name != victim).unwrap();
    cluster.kill(other);
    within(WAIT_TIMEOUT, "all tags exist", async || client.get("/v2/a/b/tags/list").await.status == 200).await;
    let tags = client.get("/v2/a/b/tags/list").await.expect(200).json()["tags"].as_array().unwrap().len();
    assert_eq!(tags, 30);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_volume_restored_from_an_older_copy_is_not_used() {
    let (cluster, victim, old) = start_with_older_copy().await;
    cluster.start(&victim);
    wait_until_rebuilt(&cluster, &victim, old).await;
    assert!(cluster.log(&victim).contains("older copy"), "{}", cluster.log(&victim));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_with_an_older_copy_waits_for_members_that_do_not_answer() {
    let (cluster, victim, old) = start_with_older_copy().await;
    let others: Vec<_> = cluster.index.iter().filter(|name| **name != victim).collect();
    for name in &others {
        cluster.pause(name);
    }
    cluster.start(&victim);
    // A waiting node shows no sign of it, so the test only gives it time to act wrongly.
    tokio::time::sleep(Duration::from_millis(2500)).await;
    for name in &others {
        cluster.resume(name);
    }
    wait_until_rebuilt(&cluster, &victim, old).await;
    let listened = format!("roadstead index node {} is listening", cluster.address(&victim));
    let log = cluster.log(&victim);
    let before = log.split("older copy").next().unwrap();
    assert_eq!(before.matches(&listened).count(), 2, "the node took part before it was rebuilt\n{log}");
}

/// Starts a cluster with a stopped member whose volume is an older copy. Returns the cluster, and the name and ID of
/// the member.
async fn start_with_older_copy() -> (Cluster, String, u64) {
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    client.push_image("a/b", "before", "before").await;
    let victim = follower(&cluster, &cluster.leader().await);
    let old = voter_id(&cluster, &victim).unwrap();
    cluster.stop(&victim);
    let copy = tempfile::tempdir().unwrap();
    let status =
        Command::new("cp").arg("-a").arg(cluster.data(&victim)).arg(copy.path().join("copy")).status().unwrap();
    assert!(status.success());
    cluster.start(&victim);
    for number in 0..20 {
        client.push_image("a/b", &format!("t{number}"), &format!("{number}")).await;
    }
    cluster.wait_until_caught_up(&victim).await;
    cluster.stop(&victim);
    fs::remove_dir_all(cluster.data(&victim)).unwrap();
    fs::rename(copy.path().join("copy"), cluster.data(&victim)).unwrap();
    (cluster, victim, old)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_with_a_diverged_state_is_detected_by_checksums_and_rebuilt() {
    let faulty = faulty_binary();
    let cluster = Cluster::up(3, 1, &[]);
    // This binary compares checksums every 100 entries.
    cluster.use_binary(&faulty);
    for name in &cluster.index {
        cluster.stop(name);
        cluster.start(name);
        cluster.wait_until_caught_up(name).await; // otherwise the next stop would leave no quorum
    }
    let client = cluster.client(0);
    let image = client.image("a/b", "content").await;
    let victim = follower(&cluster, &cluster.leader().await);
    let old = voter_id(&cluster, &victim).unwrap();
    cluster.stop(&victim);
    cluster.start_with(&victim, &[("MUTANT", "skipped_entry")]);
    let mut tags = 0;
    while cluster.is_running(&victim) {
        assert!(tags < 20_000, "the skipped entries of {victim} were not detected\n{}", cluster.log(&victim));
        client.put_manifest("a/b", &format!("t{}", tags % 500), &image).await.expect(201);
        tags += 1;
    }
    let message = cluster.log(&victim);
    assert!(message.contains("its state differs from that of the other members"), "{message}");

    wait_until_rebuilt(&cluster, &victim, old).await;
    let other = cluster.index.iter().find(|name| **name != victim).unwrap();
    cluster.kill(other);
    within(WAIT_TIMEOUT, "all tags exist", async || {
        let list = client.get("/v2/a/b/tags/list").await;
        list.status == 200 && list.json()["tags"].as_array().unwrap().len() == tags.min(500)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_that_fails_again_during_its_rebuild_still_replaces_its_first_id() {
    let faulty = faulty_binary();
    let cluster = Cluster::up(3, 1, &["cluster.snapshot_entries=10"]);
    let client = cluster.client(0);
    let image = client.image("a/b", "content").await;
    // A member that lags by no more than 100 entries counts as caught up.
    for number in 0..150 {
        client.put_manifest("a/b", &format!("t{number}"), &image).await.expect(201);
    }
    let victim = follower(&cluster, &cluster.leader().await);
    let (first, address) = (voter_id(&cluster, &victim).unwrap(), cluster.address(&victim));
    let refuse = || {
        let text = r#"{"reason": "diverged", "detail": "written by a test"}"#;
        fs::write(cluster.data(&victim).join("index/refused.json"), text).unwrap();
    };
    cluster.kill(&victim);
    refuse();
    cluster.use_binary(&faulty);
    cluster.start_with(&victim, &[("FAILPOINTS", "index::snapshot::after_receive=pause")]);
    let of_name = || {
        let members = cluster.status()["members"].as_array().cloned().unwrap_or_default();
        members.into_iter().filter(|member| member["name"] == address.as_str()).collect::<Vec<_>>()
    };
    within(WAIT_TIMEOUT, "the node is a learner with another ID", async || {
        of_name().iter().any(|member| member["role"] == "learner")
    })
    .await;
    let second = of_name().iter().find(|member| member["role"] == "learner").unwrap()["id"].as_u64().unwrap();
    cluster.kill(&victim);
    refuse();
    cluster.start(&victim);
    wait_until_rebuilt(&cluster, &victim, first).await;
    let third = voter_id(&cluster, &victim).unwrap();
    assert!(third != first && third != second, "{first} {second} {third}");
    let done = async || !cluster.data(&victim).join("replaces.json").exists();
    within(WAIT_TIMEOUT, "the replacement is complete", done).await;
}

/// Flips bits in the middle of each journal file in a directory.
fn damage(directory: &Path) {
    let mut damaged = 0;
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|end| end == "jnl") {
            let mut bytes = fs::read(&path).unwrap();
            let end = bytes.iter().rposition(|byte| *byte != 0).unwrap_or_default();
            if end > 1000 {
                for byte in &mut bytes[end / 3..end / 3 + 64] {
                    *byte ^= 0xff;
                }
                fs::write(&path, bytes).unwrap();
                damaged += 1;
            }
        }
    }
    assert!(damaged > 0, "INVALID: no journal to damage in {}", directory.display());
}
