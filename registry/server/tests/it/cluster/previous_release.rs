//! A rolling upgrade from the previous release, whose binary is in `RELEASED`, and the way back.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use roadstead_types::digest::Digest;

use super::upgrades::try_push;
use crate::support::cluster::Cluster;
use crate::support::wait::{WAIT_TIMEOUT, within};
use crate::support::{Client, digest_of, image};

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

/// Keeps the way back open. The previous release does not know this setting, which stays in the environment during the downgrade.
const NEW_SETTING: (&str, &str) = ("OPTIONAL_ROADSTEAD_CLUSTER_FEATURE_LEVEL", "manual");

/// The cluster begins with the previous release, because a new one has the newest feature level.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-system ONLY=upgrades"]
async fn every_process_can_be_upgraded_and_downgraded_one_release_while_clients_push_and_pull() {
    let released =
        std::env::var("RELEASED").expect("RELEASED names no binary; `make test-system ONLY=upgrades` builds it");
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
