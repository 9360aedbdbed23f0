//! A bucket that throttles requests makes the registry slower, and loses nothing.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::future::join_all;
use roadstead_store::StoreError;
use roadstead_types::digest::Digest;

use super::contract::{DAY_PREFIX, check_contract, content, key, read, write};
use crate::support::archive::wait_until_archived;
use crate::support::bucket::{Bucket, Cloud};
use crate::support::s3::{Fault, Minio, Service};
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::support::{Client, noise};

const MIB: usize = 1 << 20;

on_each_cloud!(
    every_kind_of_call_outlasts_more_refusals_than_it_has_attempts,
    a_call_that_is_always_throttled_fails_and_its_object_does_not_count_as_damaged,
    ten_seconds_in_which_all_calls_are_throttled_lose_no_push_pull_or_archive
);

const fn refusals(cloud: Cloud) -> [Fault; 2] {
    match cloud {
        // As AWS answers. MinIO answers 429, as Cloud Storage does: https://cloud.google.com/storage/docs/request-rate
        Cloud::S3 | Cloud::Gcs => [Fault::Throttled(429, "TooManyRequests"), Fault::Throttled(503, "SlowDown")],
        // https://learn.microsoft.com/rest/api/storageservices/common-rest-api-error-codes
        Cloud::Azure => [Fault::Throttled(500, "OperationTimedOut"), Fault::Throttled(503, "ServerBusy")],
    }
}

/// The method of each call, with the parameter that tells it from the others.
const fn kinds_of_calls(cloud: Cloud) -> &'static str {
    match cloud {
        Cloud::S3 | Cloud::Gcs => {
            "DELETE object, DELETE uploadId, GET continuation-token, GET list-type, GET object, GET uploads, \
             POST uploadId, POST uploads, PUT object, PUT partNumber"
        }
        Cloud::Azure => "GET comp=list, GET object, POST comp=batch, PUT blockid, PUT comp=blocklist, PUT object",
    }
}

async fn every_kind_of_call_outlasts_more_refusals_than_it_has_attempts(cloud: Cloud) {
    let check = async |refusal| {
        let server = Bucket::start(cloud).await;
        let store = server.access.open().await;
        let refused = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&refused);
        // A list is also refused after its first page.
        server.inject_faults_by_query(move |method, query| {
            let names = ["uploads", "partNumber", "uploadId", "continuation-token", "list-type"];
            let mut names = names.into_iter().chain(["blockid", "comp=blocklist", "comp=list", "comp=batch"]);
            let kind = format!("{method} {}", names.find(|name| query.contains(name)).unwrap_or("object"));
            let mut seen = seen.lock().unwrap();
            let is_refused = seen.iter().filter(|known| **known == kind).count() < 3;
            seen.extend(is_refused.then_some(kind));
            is_refused.then_some(refusal)
        });
        check_contract(store.as_ref()).await;
        assert_eq!(server.unfinished_uploads(), 0);
        assert_eq!(store.abort_stale(DAY_PREFIX, Duration::ZERO).await.unwrap(), 0);
        let mut kinds: BTreeSet<_> = refused.lock().unwrap().iter().cloned().collect();
        // The S3 store looks for the object after a repeated completion.
        assert!(kinds.remove("HEAD object") || cloud != Cloud::S3);
        assert_eq!(Vec::from_iter(kinds).join(", "), kinds_of_calls(cloud));
    };
    join_all(refusals(cloud).map(check)).await;
}

async fn a_call_that_is_always_throttled_fails_and_its_object_does_not_count_as_damaged(cloud: Cloud) {
    let server = Bucket::start(cloud).await;
    let store = server.access.open().await;
    write(store.as_ref(), &key("a"), &content(10)).await.unwrap();
    assert!(!store.is_throttled());
    server.inject_faults(move |_, _| Some(refusals(cloud)[1]));
    let error = read(store.as_ref(), &key("a"), 0..10).await.unwrap_err();
    assert!(
        matches!(&error, StoreError::Unavailable { source, .. } if source.to_string().contains("503")),
        "{error:?}"
    );
    assert!(store.is_throttled());
}

async fn pull(client: &Client, digest: &Digest, layer: &[u8]) {
    let mut response = client.request("GET", &format!("/v2/app/blobs/{digest}")).open().await.unwrap();
    assert_eq!(response.status(), 200);
    let mut rest = layer;
    while let Some(piece) = response.chunk().await.unwrap() {
        rest = rest.strip_prefix(&piece[..]).expect("the layer has other bytes");
    }
    assert!(rest.is_empty(), "{} bytes are missing", rest.len());
}

async fn ten_seconds_in_which_all_calls_are_throttled_lose_no_push_pull_or_archive(cloud: Cloud) {
    let check = async |(refusal, cache): (Fault, &str)| {
        // The other mocks of S3 say that each upload is years old, so a delayed garbage collection would abort it.
        let store =
            if cloud == Cloud::S3 { Bucket::mock(Service::SeaweedFs).await } else { Bucket::start(cloud).await };
        let parts = cloud.setting("part_bytes=5242880");
        let small_budget = [parts.as_str(), "uploads.budget_bytes=10485760", "archive.seconds=1", cache];
        let set = [store.access.settings(), small_budget.map(str::to_owned).to_vec()].concat();
        let server = Server::with(Options { set, ..Options::default() }).await;
        let (client, old) = (server.client(), noise(0, 20 * MIB));
        let digest = client.push_blob("app", &old).await;
        let layers = [(1, 300_000), (2, 12 * MIB), (3, 12 * MIB)].map(|(seed, length)| noise(seed, length));

        // It begins in the middle of the transfers.
        let (mut requests, mut since) = (0, None);
        store.inject_faults(move |_, _| {
            requests += 1;
            (requests > 3 && since.get_or_insert_with(Instant::now).elapsed() < Duration::from_secs(10))
                .then_some(refusal)
        });
        let archive = async {
            client.push_image("app", "v1", "in the index").await;
            wait_until_archived(&server).await;
        };
        let pushes = join_all(layers.iter().map(|layer| client.push_blob("app", layer)));
        let (digests, ..) = tokio::join!(pushes, pull(client, &digest, &old), archive);
        join_all(digests.iter().zip(&layers).map(|(digest, layer)| pull(client, digest, layer))).await;
        assert_eq!(store.unfinished_uploads(), 0);
        let (_, metrics) = server.admin("/metrics").await;
        assert!(!metrics.lines().any(|line| line.contains("result=\"unavailable\"") && !line.ends_with(" 0")));
        assert!(server.log().contains("the object storage throttles requests"), "{}", server.log());
    };
    let [first, second] = refusals(cloud);
    join_all([(first, "cache.enabled=true"), (second, "cache.enabled=false")].map(check)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs an S3 server: make test-system ONLY=faults"]
async fn sixteen_pulls_and_four_pushes_succeed_on_a_minio_that_takes_eight_requests() {
    let minio = Minio::start(8).await;
    let server = Server::with(Options { set: minio.settings(), ..Options::default() }).await;
    let client = server.client();
    let old: Vec<_> = (0..16).map(|seed| noise(seed, 32 * MIB)).collect();
    let new: Vec<_> = (16..20).map(|seed| noise(seed, 96 * MIB)).collect();
    let old_digests = join_all(old.iter().map(|layer| client.push_blob("app", layer))).await;

    // On a busy machine, the load alone may never have nine requests at once. So downloads that are not read take all places at first.
    let of_neighbor = ["storage.s3.prefix=neighbor", "cache.enabled=false"].map(str::to_owned).to_vec();
    let neighbor = Server::with(Options { set: [minio.settings(), of_neighbor].concat(), ..Options::default() }).await;
    let path = format!("/v2/app/blobs/{}", neighbor.client().push_blob("app", &old[0]).await);
    let unread = join_all((0..8).map(|_| neighbor.client().request("GET", &path).open())).await;
    let refusal = async {
        let is_throttled = async || server.log().contains("the object storage throttles requests");
        eventually("MinIO refuses a request", is_throttled).await;
        drop(unread);
    };

    let pulls = join_all(old_digests.iter().zip(&old).map(|(digest, layer)| pull(client, digest, layer)));
    let pushes = join_all(new.iter().map(|layer| client.push_blob("app", layer)));
    let (new_digests, ..) = tokio::join!(pushes, pulls, refusal);
    join_all(new_digests.iter().zip(&new).map(|(digest, layer)| pull(client, digest, layer))).await;
}
