//! The behavior of a cluster without a quorum.

use std::time::{Duration, Instant};

use super::{push, tag};
use crate::support::cluster::{Cluster, text};
use crate::support::wait::{WAIT_TIMEOUT, within};
use crate::support::{OCI_IMAGE, image};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn without_a_quorum_pulls_by_digest_get_a_warning_and_tags_and_writes_get_503() {
    let cluster = Cluster::up(3, 2, &[]);
    let client = cluster.client(0);
    let digest = client.push_image("a/b", "v1", "one").await;
    let layer = roadstead_types::digest::Digest::of(b"one");
    // Every node must have the image before the quorum is lost.
    for name in &cluster.index {
        cluster.wait_until_caught_up(name).await;
    }
    cluster.kill("index-1");
    cluster.kill("index-2");
    within(WAIT_TIMEOUT, "a request fails fast without a quorum", async || {
        let began = Instant::now();
        client.head("/v2/a/b/manifests/v1").await.expect(503);
        began.elapsed() < Duration::from_secs(1)
    })
    .await;
    let output = cluster.admin(&["status"]);
    assert!(!output.status.success() && text(&output).contains("there is no "), "{}", text(&output));
    within(WAIT_TIMEOUT, "a write fails fast as well", async || {
        let began = Instant::now();
        let bytes = serde_json::to_vec(&image("one")).unwrap();
        client.put_bytes("a/b", "v2", OCI_IMAGE, bytes).await.expect(503);
        began.elapsed() < Duration::from_secs(1)
    })
    .await;
    for number in 0..2 {
        let client = cluster.client(number);
        within(WAIT_TIMEOUT, "digests are served", async || {
            client.get(&format!("/v2/a/b/manifests/{digest}")).await.status == 200
        })
        .await;
        let answer = client.get(&format!("/v2/a/b/manifests/{digest}")).await.expect(200);
        assert!(answer.header("warning").starts_with("299 - "), "{answer:?}");
        let answer = client.head(&format!("/v2/a/b/manifests/{digest}")).await.expect(200);
        assert!(answer.header("warning").starts_with("299 - "), "clients send HEAD before they pull: {answer:?}");
        let answer = client.get(&format!("/v2/a/b/blobs/{layer}")).await.expect(200);
        assert_eq!(answer.body, b"one");
        assert!(answer.header("warning").starts_with("299 - "), "{answer:?}");
        let answer = client.get("/v2/a/b/manifests/v1").await.expect(503);
        assert!(!answer.header("retry-after").is_empty());
        let bytes = serde_json::to_vec(&image("one")).unwrap();
        client.put_bytes("a/b", "v2", OCI_IMAGE, bytes).await.expect(503);
        // Whichever node is asked last, the survivor has named the cause.
        for _ in 0..3 {
            assert_eq!(client.get("/v2/a/b/tags/list").await.expect(503).json()["errors"][0]["reason"], "NoQuorum");
        }
        let absent = roadstead_types::digest::Digest::of(b"absent");
        client.get(&format!("/v2/a/b/manifests/{absent}")).await.expect(503);
    }
    cluster.start("index-1");
    let began = Instant::now();
    assert_eq!(tag(&client, "a/b", "v1").await, Some(digest.to_string()));
    println!("a quorum is back after {} ms", began.elapsed().as_millis());
    push(&client, "a/b", "v3", "three").await;

    // Without any index node nothing can be served.
    cluster.kill("index-1");
    cluster.kill("index-3");
    let answer = client.get(&format!("/v2/a/b/manifests/{digest}")).await.expect(503);
    assert!(!answer.header("retry-after").is_empty());

    // A process that starts now gets ready as soon as there is an index.
    cluster.kill("registry-2");
    cluster.start("registry-2");
    let client = cluster.client(1);
    within(WAIT_TIMEOUT, "the process listens", async || client.request("GET", "/v2/").try_send().await.is_ok()).await;
    let answer = client.get("/v2/").await.expect(503);
    assert!(!answer.header("retry-after").is_empty());
    cluster.start("index-1");
    cluster.start("index-3");
    assert_eq!(tag(&client, "a/b", "v1").await, Some(digest.to_string()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn without_a_quorum_stale_tags_are_served_with_a_warning_if_enabled() {
    let cluster = Cluster::up(3, 1, &["manifests.stale_tags=true"]);
    let client = cluster.client(0);
    let digest = client.push_image("a/b", "v1", "one").await;
    assert!(client.get("/v2/a/b/manifests/v1").await.expect(200).headers.get("warning").is_none());
    for name in &cluster.index {
        cluster.wait_until_caught_up(name).await;
    }
    cluster.kill("index-1");
    cluster.kill("index-2");
    let path = "/v2/a/b/manifests/v1";
    within(WAIT_TIMEOUT, "the tag is served", async || client.get(path).await.status == 200).await;
    let answer = client.get(path).await.expect(200);
    assert_eq!(answer.header("docker-content-digest"), digest.to_string());
    assert!(answer.header("warning").starts_with("299 - "), "{answer:?}");
    assert!(client.head(path).await.expect(200).header("warning").starts_with("299 - "));
    // A tag that this node does not know may exist on others.
    client.get("/v2/a/b/manifests/v2").await.expect(503);
    let bytes = serde_json::to_vec(&image("one")).unwrap();
    client.put_bytes("a/b", "v2", OCI_IMAGE, bytes).await.expect(503);
    cluster.start("index-1");
    within(WAIT_TIMEOUT, "the tag is served without a warning", async || {
        let answer = client.get(path).await;
        answer.status == 200 && answer.headers.get("warning").is_none()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn the_log_does_not_grow_without_a_quorum() {
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    client.push_image("a/b", "v1", "one").await;
    let leader = cluster.leader().await;
    let address = cluster.address(&leader);
    for name in cluster.index.iter().filter(|name| **name != leader) {
        cluster.kill(name);
    }
    let bytes = serde_json::to_vec(&image("one")).unwrap();
    let refused = async |tag: &str| {
        let began = Instant::now();
        client.put_bytes("a/b", tag, OCI_IMAGE, bytes.clone()).await.expect(503);
        began.elapsed() < Duration::from_secs(1)
    };
    within(WAIT_TIMEOUT, "a request fails fast without a quorum", async || refused("v2").await).await;
    let end = || {
        let status = cluster.status();
        let members = status["members"].as_array().cloned().unwrap_or_default();
        members.iter().find(|member| member["name"] == address.as_str()).and_then(|member| member["end"].as_u64())
    };
    let before = end();
    assert!(before.is_some(), "the leader does not report its log");
    for number in 0..20 {
        refused(&format!("w{number}")).await;
    }
    assert_eq!(end(), before);
    for name in cluster.index.iter().filter(|name| **name != leader) {
        cluster.start(name);
    }
    push(&client, "a/b", "v3", "three").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn pulls_by_digest_do_not_wait_for_silent_nodes_again() {
    for (nodes, does_leader_survive) in [(3, false), (3, true), (5, true)] {
        let cluster = Cluster::up(nodes, 1, &[]);
        let client = cluster.client(0);
        let path = format!("/v2/a/manifests/{}", client.push_image("a", "v1", "one").await);
        for name in &cluster.index {
            cluster.wait_until_caught_up(name).await;
        }

        let leader = cluster.leader().await;
        let mut by_fate: Vec<_> = cluster.index.iter().collect();
        by_fate.sort_by_key(|name| (**name == leader) != does_leader_survive);
        let survivor = by_fate[0];
        let silent = || by_fate.iter().skip(nodes / 2);
        silent().for_each(|name| cluster.pause(name));
        let refused_tag =
            async || client.get("/v2/a/manifests/v1").await.expect(503).json()["errors"][0]["reason"].clone();
        assert_eq!(refused_tag().await, "NoQuorum");

        // Any wait for a silent node takes a second or more.
        let mut times = Vec::new();
        for _ in 0..9 {
            let began = Instant::now();
            assert_eq!(refused_tag().await, "NoQuorum");
            client.head(&path).await.expect(200);
            times.push(began.elapsed());
        }
        times.sort();
        assert!(times[6] < Duration::from_secs(1), "{times:?}");

        for name in [survivor, "registry-1"] {
            within(WAIT_TIMEOUT, "/readyz names the quorum", async || {
                cluster.admin_page(name, "/readyz").await.contains("NoQuorum")
            })
            .await;
        }
        assert!(cluster.admin_page("registry-1", "/readyz").await.contains(r#""ready":true"#));
        for command in ["status", "overview"] {
            let output = text(&cluster.command(&[command]));
            assert!(output.contains("no quorum"), "{output}");
        }

        silent().for_each(|name| cluster.resume(name));
        push(&client, "a", "v2", "two").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_push_leaves_a_silent_leader_before_its_deadline() {
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    let manifest = client.image("a", "one").await;

    cluster.pause(&cluster.leader().await);
    client.put_manifest("a", "v1", &manifest).await.expect(201);
}
