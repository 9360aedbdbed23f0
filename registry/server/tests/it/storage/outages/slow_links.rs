//! Slow connections to the store work; stalled ones time out.

use std::time::Instant;

use roadstead_types::digest::Digest;

use super::{Options, Server, download};
use crate::support::bucket::{Access, Bucket, Cloud};
use crate::support::s3::{Fault, Link, STORE_GIVE_UP_LIMIT};

const MIB: usize = 1 << 20;

on_each_cloud!(
    a_slow_upload_succeeds_as_long_as_it_makes_progress,
    a_stall_in_the_middle_of_a_part_causes_503,
    a_long_download_is_resumed_as_long_as_it_makes_progress
);

fn settings(store: &Bucket, link: &Link) -> Vec<String> {
    Access { server: link.endpoint().to_owned(), ..store.access.clone() }.settings()
}

async fn a_slow_upload_succeeds_as_long_as_it_makes_progress(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let link = Link::to(store.endpoint(), 5 * MIB as u64 / 2).await;
    // With a single attempt, an aborted transfer fails the test.
    let limits = ["part_bytes=5242880", "attempt_seconds=2", "attempts=1"].map(|limit| cloud.setting(limit));
    let set = [settings(&store, &link), limits.to_vec()].concat();
    let server = Server::with(Options { set, ..Options::default() }).await;
    server.wait_for_first_abort_of_uploads().await;

    let began = Instant::now();
    // The small bodies fit in the socket buffers and are sent in the background.
    let push = |salt: u8, length: usize| {
        let (client, layer) = (server.client().clone(), vec![salt; length]);
        async move { client.finish(&client.start_upload("a").await, &Digest::of(&layer), &layer).await.expect(201) }
    };
    tokio::join!(push(1, 2 * MIB), push(2, 2 * MIB), push(3, 4 * MIB), push(4, 12 * MIB));
    println!("20 MiB took {:?}", began.elapsed());
    assert!(began.elapsed().as_secs() >= 6, "INVALID: the link was too fast");
}

async fn a_stall_in_the_middle_of_a_part_causes_503(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let link = Link::to(store.endpoint(), 1 << 30).await;
    let set = [settings(&store, &link), cloud.short_timeouts()].concat();
    let server = Server::with(Options { set, ..Options::default() }).await;
    link.stall_after(5 * MIB as u64);
    let content = vec![3; 12 * MIB];
    let began = Instant::now();
    let upload = server.client().start_upload("a").await;
    server.client().finish(&upload, &Digest::of(&content), &content).await.expect(503);
    assert!(began.elapsed() < STORE_GIVE_UP_LIMIT, "{:?}", began.elapsed());
}

async fn a_long_download_is_resumed_as_long_as_it_makes_progress(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = Server::with(Options { set: store.access.settings(), ..Options::default() }).await;
    let content = vec![4; 32 * MIB];
    let digest = server.client().push_blob("a", &content).await;
    let mut reads = 0;
    // Each response ends after half of the remaining bytes.
    store.inject_faults(move |method, key| {
        reads += u32::from(method == "GET" && key.contains("blobs/"));
        (method == "GET" && key.contains("blobs/") && reads <= 7).then_some(Fault::Truncated)
    });
    let (status, body) =
        download(&server, &format!("/v2/a/blobs/{digest}"), None).await.expect("the download is complete");
    assert!(status == 200 && body == content, "{status}, {} bytes", body.len());
}
