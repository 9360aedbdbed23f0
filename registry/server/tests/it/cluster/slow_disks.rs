//! A slow disk on a minority of the index nodes does not slow the cluster, and on a majority it does not stop it.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::Client;
use crate::support::cluster::{Cluster, text};
use crate::support::wait::eventually;

const HANDING_OVER: &str = "handing over the leadership";

struct Pushes {
    cluster: Cluster,
    client: Client,
    manifest: Value,
    count: u32,
}

impl Pushes {
    async fn start() -> Self {
        let cluster = Cluster::up(3, 1, &[]);
        let client = cluster.client(0);
        let manifest = client.image("a", "one").await;
        cluster.prepare_slow_disks().await;
        Self { cluster, client, manifest, count: 0 }
    }

    /// Pushes a new tag and reads it. Returns how long that took, if it was accepted.
    async fn push(&mut self) -> Option<Duration> {
        self.count += 1;
        let tag = format!("t{}", self.count);
        let began = Instant::now();
        if self.client.put_manifest("a", &tag, &self.manifest).await.status != 201 {
            return None;
        }

        self.client.head(&format!("/v2/a/manifests/{tag}")).await.expect(200);
        Some(began.elapsed())
    }

    fn hand_overs(&self) -> usize {
        self.cluster.index.iter().map(|name| self.cluster.log(name).matches(HANDING_OVER).count()).sum()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_leader_with_a_slow_disk_hands_over_once_and_pushes_no_longer_wait_for_it() {
    for delay in [500, 2000, 5000].map(Duration::from_millis) {
        let mut pushes = Pushes::start().await;
        let slow = pushes.cluster.leader().await;
        pushes.cluster.delay_fsyncs(&slow, delay);

        let began = Instant::now();
        let mut fast_in_a_row = 0;
        eventually("ten pushes in a row take less than an fsync", async || {
            fast_in_a_row = if pushes.push().await.is_some_and(|took| took < delay) { fast_in_a_row + 1 } else { 0 };
            fast_in_a_row == 10
        })
        .await;
        println!("fsync of {delay:?}: ten fast pushes after {:?}", began.elapsed());

        let log = pushes.cluster.log(&slow);
        assert!(log.contains("the disk of this") && !log.contains("could not hand over"), "{log}");
        assert_ne!(pushes.cluster.leader().await, slow);
        assert_eq!(pushes.hand_overs(), 1, "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn pushes_wait_for_a_slow_majority_and_its_leader_stays() {
    for is_leader_slow in [true, false] {
        let mut pushes = Pushes::start().await;
        let leader = pushes.cluster.leader().await;
        for name in pushes.cluster.index.iter().filter(|name| is_leader_slow || **name != leader) {
            pushes.cluster.delay_fsyncs(name, Duration::from_millis(2200));
        }

        for _ in 0..6 {
            assert!(pushes.push().await.is_some(), "{}", pushes.cluster.log("registry-1"));
        }
        assert_eq!(pushes.hand_overs(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn each_report_names_a_slow_disk_until_it_is_fast_again() {
    let Pushes { cluster, client, manifest, .. } = Pushes::start().await;
    let delay_all =
        |seconds| cluster.index.iter().for_each(|name| cluster.delay_fsyncs(name, Duration::from_secs(seconds)));
    let is_alerting =
        async || cluster.admin_page("index-1", "/metrics").await.contains("\nroadstead_index_disk_slow 1");

    delay_all(12);
    let error = client.put_manifest("a", "v1", &manifest).await.expect(503).json()["errors"][0].clone();
    assert_eq!(error["message"], "the index of the registry has a slow disk; try again");
    assert_eq!(error["reason"], "IndexDiskSlow");

    delay_all(1);
    for name in ["index-1", "registry-1"] {
        eventually("/readyz names the disk", async || {
            cluster.admin_page(name, "/readyz").await.contains("IndexDiskSlow")
        })
        .await;
    }
    eventually("the metric is set", &is_alerting).await;
    for command in ["status", "overview"] {
        eventually("the command names the disk", async || {
            text(&cluster.command(&[command])).contains("its disk is slow")
        })
        .await;
    }

    delay_all(0);
    eventually("the disk is found to be fast without a push", async || !is_alerting().await).await;
}
