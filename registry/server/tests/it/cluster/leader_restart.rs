//! A leader replicates entries before they are on its own disk, so it can restart without entries that its followers
//! have.
//!
//! It must not continue as the leader of the same term, since its followers would mistake its new entries for those
//! that they have.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::support::cluster::Cluster;
use crate::support::digest_of;
use crate::support::server::faulty_binary;
use crate::support::wait::eventually;

const WRITERS: usize = 8;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn acknowledged_writes_survive_a_leader_that_lost_the_end_of_its_log() {
    let faulty = faulty_binary();
    // The leader restarts before another node becomes a candidate.
    let cluster = Cluster::up(3, 1, &["cluster.election_milliseconds=3000"]);
    let manifest = cluster.client(0).image("a", "one").await;
    cluster.client(0).put_manifest("a", "first", &manifest).await.expect(201);
    let leader = cluster.leader().await;
    let victim = cluster.index.iter().find(|name| **name != leader).unwrap().clone();
    cluster.kill(&victim);
    cluster.use_binary(&faulty);
    // The disk hangs for a while, in which the followers accept new entries. Then the process crashes.
    cluster.start_with(&victim, &[("FAILPOINTS", "index::log::before_append=60*off->1*sleep(1500)->return")]);
    cluster.wait_until_caught_up(&victim).await;
    cluster.transfer(&[&victim]).await;

    let died = AtomicBool::new(false);
    let writer = async |number: usize| {
        let client = cluster.client(0);
        let mut acknowledged = Vec::new();
        let mut after = 0;
        while after < 10 {
            let tag = format!("t{number}-{}", acknowledged.len());
            let late = died.load(Ordering::Relaxed);
            if client.put_manifest("a", &tag, &manifest).await.status == 201 {
                acknowledged.push(tag);
                after += usize::from(late);
            }
        }
        acknowledged
    };
    let restart = async {
        eventually("the leader crashes", async || !cluster.is_running(&victim)).await;
        cluster.start(&victim);
        died.store(true, Ordering::Relaxed);
    };
    let writers = futures::future::join_all((0..WRITERS).map(writer));
    let (acknowledged, ()) = tokio::join!(writers, restart);
    for name in &cluster.index {
        cluster.wait_until_caught_up(name).await;
    }
    cluster.kill(&victim);
    for tag in acknowledged.into_iter().flatten() {
        let answer = cluster.client(0).head(&format!("/v2/a/manifests/{tag}")).await;
        assert_eq!(answer.status, 200, "{tag} was acknowledged");
        assert_eq!(answer.header("docker-content-digest"), digest_of(&manifest).to_string(), "{tag}");
    }
}
