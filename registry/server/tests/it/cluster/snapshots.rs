//! New nodes join with a snapshot.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use roadstead_index::fail_points::FAIL_POINTS;

use crate::support::cluster::Cluster;
use crate::support::server::faulty_binary;
use crate::support::wait::{WAIT_TIMEOUT, within};

const SLOW_RECEIVE_POINT: &str = "index::snapshot::after_receive";
const SNAPSHOT_ENTRIES: u64 = 10;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_that_receives_a_snapshot_slowly_joins_during_many_writes() {
    let faulty = faulty_binary();
    assert!(FAIL_POINTS.contains(&SLOW_RECEIVE_POINT));
    let cluster = Cluster::up(3, 1, &[&format!("cluster.snapshot_entries={SNAPSHOT_ENTRIES}")]);
    let client = cluster.client(0);
    let image = client.image("a/b", "written").await;
    // A member that lags by no more than 100 entries counts as caught up.
    for number in 0..150 {
        client.put_manifest("a/b", &format!("first-{number}"), &image).await.expect(201);
    }
    let leader = cluster.leader().await;
    let victim = cluster.index.iter().find(|name| **name != leader).unwrap().clone();
    cluster.kill(&victim);
    cluster.wipe(&victim);
    cluster.use_binary(&faulty);
    cluster.start_with(&victim, &[("FAILPOINTS", &format!("{SLOW_RECEIVE_POINT}=sleep(3000)"))]);
    cluster.wait_until_empty(&victim).await;

    let (done, written) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let writers = [1, 2, 3, 4].map(|writer| {
        let (client, image, done, written) = (client.clone(), image.clone(), done.clone(), written.clone());
        tokio::spawn(async move {
            let mut number = 0;
            while !done.load(Ordering::Relaxed) {
                client.put_manifest("a/b", &format!("w{writer}-{number}"), &image).await.expect(201);
                number += 1;
                written.fetch_add(1, Ordering::Relaxed);
            }
        })
    });
    let mut adding = cluster.admin_command(&["add", &cluster.address(&victim), "--replace", &victim]).spawn().unwrap();
    let mut added = None;
    within(WAIT_TIMEOUT, "the node joins during the writes", async || {
        added = adding.try_wait().unwrap();
        added.is_some()
    })
    .await;
    assert!(added.unwrap().success());
    done.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }

    let written = written.load(Ordering::Relaxed);
    println!("{written} tags were written in the meantime");
    assert!(written > 3 * SNAPSHOT_ENTRIES, "INVALID: only {written} tags were written in the meantime");
    let states = std::fs::read_dir(cluster.data(&victim).join("index")).unwrap().flatten();
    let states: Vec<_> =
        states.map(|entry| entry.file_name()).filter(|name| name.to_string_lossy().starts_with("state-")).collect();
    assert!(states.len() <= 2, "the node received more than one snapshot: {states:?}");
    cluster.wait_until_caught_up(&victim).await;
}

/// The fail points that only a node that receives a snapshot passes, with their actions.
const RECEIVE_FAIL_POINTS: [(&str, &str); 4] = [
    ("index::snapshot::before_receive", "return"),
    ("index::snapshot::after_receive", "return"),
    // The first pass initializes the empty volume.
    ("index::snapshot::before_switch", "1*off->return"),
    ("index::snapshot::after_switch", "1*off->return"),
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_node_that_crashes_while_receiving_a_snapshot_still_joins() {
    let faulty = faulty_binary();
    for (point, action) in RECEIVE_FAIL_POINTS {
        assert!(FAIL_POINTS.contains(&point));
        let cluster = Cluster::up(3, 1, &["cluster.snapshot_entries=20"]);
        let client = cluster.client(0);
        for number in 0..40 {
            client.push_image("a/b", &format!("t{number}"), &format!("{number}")).await;
        }
        let leader = cluster.leader().await;
        let victim = cluster.index.iter().find(|name| **name != leader).unwrap().clone();
        cluster.kill(&victim);
        cluster.wipe(&victim);
        cluster.use_binary(&faulty);
        cluster.start_with(&victim, &[("FAILPOINTS", &format!("{point}={action}"))]);
        let address = cluster.address(&victim);
        cluster.wait_until_empty(&victim).await;
        std::thread::scope(|scope| {
            let adding = scope.spawn(|| cluster.admin_ok(&["add", &address, "--replace", &victim]));
            let deadline = std::time::Instant::now() + WAIT_TIMEOUT;
            while cluster.is_running(&victim) {
                assert!(std::time::Instant::now() < deadline, "the node did not crash at {point}");
                std::thread::sleep(std::time::Duration::from_millis(20));
            }
            cluster.start(&victim);
            adding.join().unwrap();
        });
        cluster.wait_until_caught_up(&victim).await;
        let other = cluster.index.iter().find(|name| **name != victim && **name != leader).unwrap();
        cluster.kill(other);
        within(WAIT_TIMEOUT, "all tags exist", async || {
            let answer = client.get("/v2/a/b/tags/list").await;
            answer.status == 200 && answer.json()["tags"].as_array().unwrap().len() == 40
        })
        .await;
    }
}
