//! The registry while its object storage is unavailable, slow, or returns wrong data.

mod hangs;
mod slow_links;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use roadstead_types::digest::Digest;
use rustix::process::Signal;
use tokio::io::AsyncWriteExt;

use crate::support::bucket::{Bucket, Cloud};
use crate::support::cluster::Cluster;
use crate::support::raw;
use crate::support::s3::{FakeS3, Fault, STORE_GIVE_UP_LIMIT, short_store_timeouts};
use crate::support::server::{Options, Server, roadstead};
use crate::support::wait::eventually;

on_each_cloud!(
    a_push_during_an_outage_gets_503_and_tags_can_be_read,
    a_registry_restarted_during_an_outage_serves_tags,
    a_new_registry_does_not_start_during_an_outage,
    an_unresponsive_store_causes_503,
    a_flipped_byte_is_never_served_and_a_push_repairs_it,
    an_interrupted_download_from_the_store_is_resumed,
    pushes_to_an_unreliable_store_are_complete_or_rejected,
    pushed_bytes_are_written_to_the_store_once,
    stalled_clients_do_not_block_the_pushes_of_others
);

/// Content that is too large for the index.
fn large(salt: u8) -> Vec<u8> {
    vec![salt; 300_000]
}

async fn start(store: &Bucket) -> Server {
    let set = [store.access.settings(), store.access.cloud.short_timeouts()].concat();
    Server::with(Options { set, ..Options::default() }).await
}

async fn a_push_during_an_outage_gets_503_and_tags_can_be_read(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store).await;
    let client = server.client();
    let image = client.push_image("a", "latest", "content").await;
    store.inject_faults(|_, _| Some(Fault::Status(503)));

    let content = large(1);
    let digest = Digest::of(&content);
    let upload = client.start_upload("a").await;
    let began = Instant::now();
    client.finish(&upload, &digest, &content).await.expect(503);
    assert!(began.elapsed() < STORE_GIVE_UP_LIMIT, "{:?}", began.elapsed());
    client.request("PATCH", &client.start_upload("a").await).body(content.clone()).send().await.expect(503);
    client.head(&format!("/v2/a/blobs/{digest}")).await.expect(404);
    let answer = client.get("/v2/a/manifests/latest").await.expect(200);
    assert_eq!(Digest::of(&answer.body), image);
    client.get("/v2/a/tags/list").await.expect(200);
    // The process stays ready, so that load balancers keep sending it the requests that it can serve.
    let (status, report) = server.admin("/readyz").await;
    assert!(status == 200 && !report.contains("\"store\":\"ok\""), "{report}");

    store.stop_faults();
    client.finish(&client.start_upload("a").await, &digest, &content).await.expect(201);
    assert_eq!(client.get(&format!("/v2/a/blobs/{digest}")).await.expect(200).body, content);
}

async fn a_registry_restarted_during_an_outage_serves_tags(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let mut server = start(&store).await;
    let image = server.client().push_image("a", "latest", "content").await;
    eventually("the garbage collector has closed a day", async || {
        server.metric("roadstead_index_commands_total{command=\"close_day\"").await == Some(1.0)
    })
    .await;
    store.inject_faults(|_, _| Some(Fault::Status(503)));
    server.kill();
    server.restart_unready();
    let answer = server.client().get("/v2/a/manifests/latest").await.expect(200);
    assert_eq!(Digest::of(&answer.body), image);
    assert_eq!(server.admin("/readyz").await.0, 503);
    store.stop_faults();
    eventually("the process is ready", async || server.admin("/readyz").await.0 == 200).await;
}

async fn a_new_registry_does_not_start_during_an_outage(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    store.inject_faults(|_, _| Some(Fault::Status(503)));
    let set = [store.access.settings(), cloud.short_timeouts()].concat();
    let mut command = roadstead();
    command.args(["serve", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0", "--data"]);
    let data = tempfile::tempdir().unwrap();
    command.arg(data.path()).args(set.iter().flat_map(|setting| ["--set", setting]));
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(text.contains("could not claim the store"), "{text}");
}

async fn an_unresponsive_store_causes_503(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store).await;
    let client = server.client();
    store.inject_faults(|_, _| Some(Fault::Stall));
    let content = large(2);
    let began = Instant::now();
    let answer = client.finish(&client.start_upload("a").await, &Digest::of(&content), &content).await.expect(503);
    assert_ne!(answer.header("retry-after"), "");
    assert!(began.elapsed() < STORE_GIVE_UP_LIMIT, "{:?}", began.elapsed());
}

/// Downloads a blob. Returns the status and the body, or `None` if the response was incomplete.
async fn download(server: &Server, path: &str, range: Option<&str>) -> Option<(u16, Vec<u8>)> {
    let mut request = server.client().request("GET", path);
    if let Some(range) = range {
        request = request.header("range", range);
    }
    request.try_send().await.ok().map(|answer| (answer.status.as_u16(), answer.body))
}

async fn a_flipped_byte_is_never_served_and_a_push_repairs_it(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store).await;
    let client = server.client();
    let content = large(3);
    let digest = client.push_blob("a", &content).await;
    let path = format!("/v2/a/blobs/{digest}");
    assert_eq!(download(&server, &path, None).await, Some((200, content.clone())));

    store.corrupt_blobs().await;
    for range in [None, Some("bytes=0-9"), Some("bytes=140000-160000"), Some("bytes=-1")] {
        match download(&server, &path, range).await {
            None => {}
            Some((status, _)) => assert!(status >= 500, "{range:?} got status {status}"),
        }
    }
    eventually("the push replaces the damaged blob", async || {
        client.finish(&client.start_upload("a").await, &digest, &content).await.expect(201);
        download(&server, &path, None).await == Some((200, content.clone()))
    })
    .await;
}

async fn an_interrupted_download_from_the_store_is_resumed(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store).await;
    let content = large(4);
    let digest = server.client().push_blob("a", &content).await;
    let mut broken = 0;
    store.inject_faults(move |method, key| {
        broken += 1;
        (method == "GET" && !key.is_empty() && broken <= 2).then_some(Fault::Truncated)
    });
    let path = format!("/v2/a/blobs/{digest}");
    let (status, body) = download(&server, &path, None).await.unwrap_or_else(|| panic!("{}", server.log()));
    assert_eq!((status, body.len()), (200, content.len()), "{}", server.log());
    assert!(body == content);
}

async fn pushes_to_an_unreliable_store_are_complete_or_rejected(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store).await;
    let client = server.client();
    let mut number = 0_u32;
    store.inject_faults(move |_, _| {
        number += 1;
        match number % 5 {
            0 => Some(Fault::Status(500)),
            3 => Some(Fault::ErrorAfterSuccess),
            _ => None,
        }
    });
    let mut acknowledged = Vec::new();
    for salt in 10..40 {
        let content = large(salt);
        let digest = Digest::of(&content);
        let answer = client.finish(&client.start_upload("a").await, &digest, &content).await;
        match answer.status.as_u16() {
            201 => acknowledged.push((digest, content)),
            503 => drop(client.head(&format!("/v2/a/blobs/{digest}")).await.expect(404)),
            other => panic!("{other}"),
        }
    }
    store.stop_faults();
    println!("{} of 30 pushes acknowledged", acknowledged.len());
    assert!(acknowledged.len() >= 10);
    for (digest, content) in acknowledged {
        assert_eq!(client.get(&format!("/v2/a/blobs/{digest}")).await.expect(200).body, content);
    }
}

async fn pushed_bytes_are_written_to_the_store_once(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let server = start(&store).await;
    let before = store.received_bytes();
    let content = vec![7; 20_000_000];
    server.client().push_blob("a", &content).await;
    let written = store.received_bytes() - before;
    assert!(written < content.len() as u64 * 101 / 100, "{written} bytes for {}", content.len());
}

async fn stalled_clients_do_not_block_the_pushes_of_others(cloud: Cloud) {
    let store = Bucket::start(cloud).await;
    let mut set = store.access.settings();
    set.extend([cloud.setting("part_bytes=5242880"), "uploads.budget_bytes=10485760".to_owned()]);
    let server = Server::with(Options { set, ..Options::default() }).await;
    let mut stalled = Vec::new();
    for _ in 0..4 {
        let upload = server.client().start_upload("still").await;
        let head = format!("PATCH {upload} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000000\r\n\r\n");
        let mut socket = raw::connect(server.address()).await;
        socket.write_all(head.as_bytes()).await.unwrap();
        // Part of it waits in the socket buffers once the memory for uploads is used up.
        let sending = tokio::spawn(async move {
            let _ = socket.write_all(&vec![1; 4_500_000]).await;
            socket
        });
        stalled.push(sending);
    }
    eventually("the stalled clients use all memory for uploads", async || {
        server.metric("roadstead_received_bytes_total").await > Some(11_000_000.0)
    })
    .await;
    let began = Instant::now();
    server.client().push_blob("a", &large(5)).await;
    println!("served after {:?}", began.elapsed());
    assert!(began.elapsed() < Duration::from_secs(45), "{:?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Azurite: make test-system ONLY=clouds"]
async fn a_stop_a_kill_and_a_pause_of_the_server_cause_503_and_damage_no_blob_on_azurite() {
    let mut store = Bucket::start(Cloud::Azure).await;
    let server = start(&store).await;
    let (client, content) = (server.client(), large(6));
    let path = format!("/v2/a/blobs/{}", client.push_blob("a", &content).await);
    let azurite = store.azurite();
    for signal in [Signal::TERM, Signal::KILL] {
        azurite.stop(signal).await;
        client.get(&path).await.expect(503);
        azurite.restart().await;
        assert!(client.get(&path).await.expect(200).body == content);
    }
    azurite.pause().await;
    client.get(&path).await.expect(503);
    azurite.signal(Signal::CONT);
    eventually("the hang ends", async || server.metric("roadstead_store_hanging").await == Some(0.0)).await;
    assert!(client.get(&path).await.expect(200).body == content);
    client.push_blob("a", &large(7)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_new_leader_keeps_running_during_an_outage() {
    let store = FakeS3::start().await;
    let settings = [store.settings(), short_store_timeouts()].concat();
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let cluster = Cluster::up(3, 1, &settings);
    let client = cluster.client(0);
    let image = client.push_image("a", "latest", "content").await;
    store.inject_faults(|_, _| Some(Fault::Status(503)));
    // Each new leader fails to read the owner of the store.
    for _ in 0..2 {
        // Each node may have led before, so only new log lines count. A leader writes one for each of its terms:
        // the first of these until the garbage collector has closed a day, and the second after that.
        let warnings = ["the leader but cannot use the store yet", "the store is not available; blobs cannot be"];
        let tries = |name: &str| warnings.iter().map(|text| cluster.log(name).matches(text).count()).sum::<usize>();
        let earlier_tries: BTreeMap<_, _> = cluster.index.iter().map(|name| (name.clone(), tries(name))).collect();
        let before = cluster.leader().await;
        cluster.transfer(&[]).await;
        eventually("another node is the leader", async || cluster.leader().await != before).await;
        eventually("the leader has tried the store", async || {
            let leader = cluster.leader().await;
            tries(&leader) > earlier_tries[&leader]
        })
        .await;
    }
    assert!(cluster.index.iter().all(|name| cluster.is_running(name)), "an index node has exited");
    eventually("the tag is read", async || {
        let answer = client.get("/v2/a/manifests/latest").await;
        answer.status == 200 && Digest::of(&answer.body) == image
    })
    .await;
    store.stop_faults();
    eventually("a blob can be pushed", async || {
        let content = large(2);
        let answer = client.finish(&client.start_upload("a").await, &Digest::of(&content), &content).await;
        answer.status == 201
    })
    .await;
}
