//! The memory for uploads is divided among clients.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use roadstead_types::digest::Digest;
use tokio::time::timeout;

use crate::support::bucket::Bucket;
use crate::support::s3::{Fault, Service};
use crate::support::server::{Options, Server};
use crate::support::wait::{WAIT_TIMEOUT, eventually};
use crate::support::{Client, noise};

#[tokio::test(flavor = "multi_thread")]
async fn a_push_does_not_wait_until_the_bucket_has_taken_the_parts_of_another_client() {
    const PARTS_IN_BUDGET: usize = 12;
    let bucket = Bucket::mock(Service::SeaweedFs).await;
    let budget = ["storage.s3.part_bytes=5MiB", "uploads.budget_bytes=60MiB"].map(str::to_owned);
    let server =
        Server::with(Options { set: [bucket.access.settings(), budget.into()].concat(), ..Options::default() }).await;

    let stalled_parts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&stalled_parts);
    bucket.inject_faults_by_query(move |_, query| {
        query.contains("partNumber").then(|| counter.fetch_add(1, Ordering::Relaxed)).map(|_| Fault::Stall)
    });

    let large = Bytes::from(noise(0, 48 << 20));
    let path = format!("/v2/builds/blobs/uploads/?digest={}", Digest::of(&large));
    let mut flood = tokio::task::JoinSet::new();
    for _ in 0..3 {
        flood.spawn(server.client().request("POST", &path).body(large.clone()).try_send());
    }
    eventually("the budget is used up", async || stalled_parts.load(Ordering::Relaxed) >= PARTS_IN_BUDGET - 2).await;

    // It is too large to count as small, so only its own share helps it.
    let quiet = Client::with(server.url(), reqwest::Client::builder().local_address(IpAddr::from([127, 0, 0, 2])));
    for seed in 1..=5 {
        timeout(WAIT_TIMEOUT, quiet.push_blob("app", &noise(seed, 1_500_000))).await.unwrap();
    }
    assert!(flood.try_join_next().is_none());
}
