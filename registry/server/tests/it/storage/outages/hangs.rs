//! A bucket that answers nothing, and buckets that only look like one.

use std::time::{Duration, Instant};

use roadstead_types::digest::Digest;

use super::large;
use crate::support::bucket::{Bucket, Cloud};
use crate::support::cluster::text;
use crate::support::s3::Fault;
use crate::support::server::{Options, Server, roadstead};
use crate::support::wait::eventually;

on_each_cloud!(
    requests_that_need_a_hanging_bucket_fail_at_once_until_it_answers_again,
    a_bucket_that_answers_other_calls_does_not_hang,
    a_bucket_that_throttles_does_not_hang
);

/// With it, a bucket hangs after 7 seconds, and a call is given up after 45.
const ATTEMPT_TIME: Duration = Duration::from_secs(15);
const LONGER_THAN_A_HANG: Duration = Duration::from_secs(10);
const CAUSE: &str = "the storage does not answer";

async fn start(store: &Bucket, mut set: Vec<String>) -> Server {
    set.push(store.access.cloud.setting(&format!("attempt_seconds={}", ATTEMPT_TIME.as_secs())));
    Server::with(Options { set, ..Options::default() }).await
}

async fn requests_that_need_a_hanging_bucket_fail_at_once_until_it_answers_again(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store, store.access.cached_settings()).await;
    let client = server.client();
    let cached = format!("/v2/a/blobs/{}", client.push_blob("a", &large(1)).await);
    client.get(&cached).await.expect(200);
    client.push_image("a", "latest", "content").await;

    let content = large(2);
    let push = async || client.finish(&client.start_upload("a").await, &Digest::of(&content), &content).await;
    store.inject_faults(|_, _| Some(Fault::Stall));
    for limit in [2 * ATTEMPT_TIME, ATTEMPT_TIME / 3] {
        let began = Instant::now();
        let error = push().await.expect(503).json()["errors"][0].clone();
        assert!(began.elapsed() < limit, "{:?}", began.elapsed());
        assert_eq!(error["message"], "the storage of the registry does not answer; try again");
        assert_eq!(error["reason"], "StoreUnavailable");
    }

    client.get(&cached).await.expect(200);
    client.get("/v2/a/manifests/latest").await.expect(200);
    assert_eq!(server.metric("roadstead_store_hanging").await, Some(1.0));
    let (status, report) = server.admin("/readyz").await;
    assert!(status == 200 && report.contains(CAUSE), "{report}");
    for command in ["status", "overview"] {
        let output = text(&roadstead().args([command, "--data"]).arg(server.data()).output().unwrap());
        assert!(output.contains(CAUSE), "{output}");
    }

    store.stop_faults();
    eventually("the hang ends without a request", async || server.metric("roadstead_store_hanging").await == Some(0.0))
        .await;
    push().await.expect(201);
}

async fn a_bucket_that_answers_other_calls_does_not_hang(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store, store.access.settings()).await;

    store.inject_faults(|method, _| (method == "PUT").then_some(Fault::Slow(LONGER_THAN_A_HANG)));
    server.client().push_blob("a", &large(1)).await;
}

async fn a_bucket_that_throttles_does_not_hang(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store, store.access.settings()).await;

    let end = Instant::now() + LONGER_THAN_A_HANG;
    store.inject_faults(move |_, _| (Instant::now() < end).then_some(Fault::Throttled(429, "SlowDown")));
    server.client().push_blob("a", &large(1)).await;
}
