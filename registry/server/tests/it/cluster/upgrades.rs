//! Rolling upgrades and downgrades with real binaries.
//!
//! `RELEASED` names the binary of the previous release.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use roadstead_protocol::feature_level::MAX_SUPPORTED_LEVEL;
use roadstead_types::digest::Digest;

use crate::support::cluster::{Cluster, text};
use crate::support::server::faulty_binary;
use crate::support::wait::{WAIT_TIMEOUT, within};
use crate::support::{Client, OCI_IMAGE, digest_of, image};

/// Pushes an image whose layer is the name of its tag, and returns whether the push was acknowledged.
async fn try_push(client: &Client, tag: &str) -> bool {
    for blob in [b"{}".as_slice(), tag.as_bytes()] {
        let path = format!("/v2/a/b/blobs/uploads/?digest={}", Digest::of(blob));
        if !client.request("POST", &path).body(blob.to_vec()).try_send().await.is_ok_and(|answer| answer.status == 201)
        {
            return false;
        }
    }
    let request = client.request("PUT", &format!("/v2/a/b/manifests/{tag}")).header("content-type", OCI_IMAGE);
    request.body(serde_json::to_vec(&image(tag)).unwrap()).try_send().await.is_ok_and(|answer| answer.status == 201)
}

/// Pulls an image of [`try_push`], and returns false if the registry is unavailable. Panics if the image is lost or has changed.
async fn try_pull(client: &Client, tag: &str) -> bool {
    let layer = Digest::of(tag.as_bytes());
    for (path, digest) in [(format!("manifests/{tag}"), digest_of(&image(tag))), (format!("blobs/{layer}"), layer)] {
        match client.request("GET", &format!("/v2/a/b/{path}")).try_send().await {
            Ok(answer) if !answer.status.is_server_error() => {
                assert_eq!(Digest::of(&answer.expect(200).body), digest, "{path}");
            }
            _ => return false,
        }
    }
    true
}

/// Pushes through each registry in turn and pulls through the next one, until `is_done`. Returns the acknowledged tags.
async fn push_and_pull_until(clients: Vec<Client>, is_done: Arc<AtomicBool>) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for number in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
        let tag = format!("during-{number}");
        if try_push(&clients[number % clients.len()], &tag).await {
            try_pull(&clients[(number + 1) % clients.len()], &tag).await;
            acknowledged.push(tag);
        }
    }
    acknowledged
}

async fn restart_with(cluster: &Cluster, name: &str, binary: &str) {
    cluster.stop(name);
    cluster.use_binary(binary);
    cluster.start(name);
    cluster.wait_until_caught_up(name).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn two_versions_work_together_until_the_feature_level_is_raised() {
    let next = faulty_binary();
    let this = env!("CARGO_BIN_EXE_roadstead");
    let cluster = Cluster::up(3, 1, &[]);
    let client = cluster.client(0);
    let mut count = 0;
    let mut push = async || {
        count += 1;
        within(WAIT_TIMEOUT, "a push is acknowledged", async || try_push(&client, &format!("t{count}")).await).await;
        count
    };
    push().await;

    // Upgrade two nodes. The feature level stays, so nothing is written that the old version does not know.
    for name in ["index-1", "index-2"] {
        restart_with(&cluster, name, &next).await;
        push().await;
    }
    let level = (MAX_SUPPORTED_LEVEL + 1).to_string();
    let output = cluster.admin(&["raise", "--level", &level]);
    assert!(!output.status.success(), "one member does not support level {level}: {}", text(&output));
    // Downgrade one of them.
    restart_with(&cluster, "index-1", this).await;
    push().await;
    // Upgrade all nodes.
    for name in ["index-1", "index-3"] {
        restart_with(&cluster, name, &next).await;
        push().await;
    }
    let output = cluster.admin_ok(&["raise", "--level", &level]);
    assert!(output.contains(&format!("level {level}")), "{output}");
    push().await;
    assert_eq!(cluster.status()["level"], MAX_SUPPORTED_LEVEL + 1);

    // A downgrade is no longer possible: the old version exits with an error and changes nothing.
    cluster.stop("index-1");
    cluster.use_binary(this);
    cluster.start("index-1");
    within(WAIT_TIMEOUT, "the old version exits", async || !cluster.is_running("index-1")).await;
    let log = cluster.log("index-1");
    assert!(log.contains(&format!("level {level}")), "{log}");
    cluster.use_binary(&next);
    cluster.start("index-1");
    cluster.wait_until_caught_up("index-1").await;
    let pushed = push().await;
    let tags = client.get("/v2/a/b/tags/list").await.expect(200).json()["tags"].as_array().unwrap().len();
    assert_eq!(tags, pushed);
}

/// A setting that the previous release does not know. It stays in the environment during the downgrade.
const NEW_SETTING: (&str, &str) = ("OPTIONAL_ROADSTEAD_SERVER_PUBLIC_URL", "https://registry.example.com");

/// The cluster begins with the previous release, because a new one has the newest feature level.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn every_process_can_be_upgraded_and_downgraded_one_release_while_clients_push_and_pull() {
    let Ok(released) = std::env::var("RELEASED") else {
        println!("skipped: RELEASED names no binary of the previous release");
        return;
    };
    let cluster = Cluster::up_with_binary(&released, 3, 2, &[]);
    let clients = cluster.clients();
    let is_done = Arc::new(AtomicBool::new(false));
    let load = tokio::spawn(push_and_pull_until(clients.clone(), is_done.clone()));
    let mut tags = Vec::new();
    let mut push_and_pull = async |step: &str| {
        let tag = format!("t{}", tags.len());
        for client in &clients {
            within(WAIT_TIMEOUT, format!("a push is acknowledged: {step}"), async || try_push(client, &tag).await)
                .await;
        }
        tags.push(tag);
        for client in &clients {
            for tag in &tags {
                within(WAIT_TIMEOUT, format!("{tag} is pulled: {step}"), async || try_pull(client, tag).await).await;
            }
        }
    };
    push_and_pull("all processes run the previous release").await;
    let names: Vec<&String> = cluster.index.iter().chain(&cluster.registries).collect();
    let this = (env!("CARGO_BIN_EXE_roadstead"), "this version");
    for (binary, version) in [this, (released.as_str(), "the previous release"), this] {
        cluster.use_binary(binary);
        for name in &names {
            cluster.stop(name);
            cluster.start_with(name, &[NEW_SETTING]);
            if cluster.index.contains(name) {
                cluster.wait_until_caught_up(name).await;
            }
            push_and_pull(&format!("{name} runs {version}")).await;
        }
    }
    is_done.store(true, Ordering::Relaxed);
    let acknowledged = load.await.unwrap();
    assert!(!acknowledged.is_empty(), "no push was acknowledged while processes were replaced");
    for tag in &acknowledged {
        within(WAIT_TIMEOUT, format!("{tag} is pulled"), async || try_pull(&clients[0], tag).await).await;
    }
    println!("{} pushes were acknowledged while processes were replaced, and none is lost", acknowledged.len());
}
