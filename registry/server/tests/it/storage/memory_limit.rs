//! A registry on a bucket under a memory limit, without any setting for it.

use std::time::Duration;

use futures::future::join_all;
use roadstead_types::digest::Digest;

use crate::support::bucket::{Bucket, Cloud};
use crate::support::s3::Fault;
use crate::support::server::{Options, Server};

const LARGE_BYTES: usize = 32 << 20;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "moves 3 GB: make test-system ONLY=faults"]
async fn large_pulls_large_pushes_and_small_clients_together_fit_into_256_mib() {
    let store = Bucket::start(Cloud::S3).await;
    let set = store.access.cached_settings();
    let server = Server::with(Options { set, memory_mib: Some(256), ..Options::default() }).await;
    let client =
        &crate::support::Client::with(server.url(), reqwest::Client::builder().timeout(Duration::from_mins(5)));
    server.wait_for_first_abort_of_uploads().await;

    let mut paths = Vec::new();
    for salt in 0..10 {
        paths.push(format!("/v2/large/blobs/{}", client.push_blob("large", &vec![salt; LARGE_BYTES]).await));
    }
    // Hashing would block the task of all clients.
    let layers = (100..120).map(|salt| vec![salt; LARGE_BYTES]);
    let layers: Vec<_> = layers.map(|layer| (Digest::of(&layer), layer)).collect();
    store.inject_faults(|_, _| Some(Fault::Slow(Duration::from_millis(30))));

    let pulls = paths.iter().cycle().take(40).map(async |path| {
        assert_eq!(client.get(path).await.expect(200).body.len(), LARGE_BYTES);
    });
    let pushes = layers.iter().map(async |(digest, layer)| {
        client.finish(&client.start_upload("large").await, digest, layer).await.expect(201);
    });
    let small_clients = (0..12).map(async |number| {
        for round in 0..5 {
            let tag = format!("t{number}-{round}");
            client.push_image("small", &tag, &tag.repeat(40_000)).await;
            client.get(&format!("/v2/small/manifests/{tag}")).await.expect(200);
        }
    });
    tokio::join!(join_all(pulls), join_all(pushes), join_all(small_clients));
}
