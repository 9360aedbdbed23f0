//! Clusters of index nodes and registry processes: consistency, quorum, membership, and recovery of single nodes.

mod bootstrap;
mod consistency;
mod damaged_volumes;
mod disk_failures;
mod leader_restart;
mod membership;
mod previous_release;
mod quorum;
mod slow_disks;
mod snapshots;
mod status;
mod through_kubectl;
mod upgrades;

use crate::support::wait::{WAIT_TIMEOUT, within};
use crate::support::{Client, image};

/// Repeats a push until it is acknowledged, since it can get a 503 during an election.
async fn push(client: &Client, name: &str, tag: &str, content: &str) {
    within(WAIT_TIMEOUT, "a push is acknowledged", async || {
        for blob in [b"{}".as_slice(), content.as_bytes()] {
            let digest = roadstead_types::digest::Digest::of(blob);
            let path = format!("/v2/{name}/blobs/uploads/?digest={digest}");
            let answer = client.request("POST", &path).body(blob.to_vec()).send().await;
            if answer.status != 201 {
                assert_eq!(answer.status, 503, "{answer:?}");
                assert!(!answer.header("retry-after").is_empty());
                return false;
            }
        }
        let answer = client.put_manifest(name, tag, &image(content)).await;
        assert!(answer.status == 201 || answer.status == 503, "{answer:?}");
        answer.status == 201
    })
    .await;
}

async fn tag(client: &Client, name: &str, tag: &str) -> Option<String> {
    let mut digest = None;
    within(WAIT_TIMEOUT, "a tag is read", async || {
        let answer = client.head(&format!("/v2/{name}/manifests/{tag}")).await;
        assert!(matches!(answer.status.as_u16(), 200 | 404 | 503), "{answer:?}");
        digest = (answer.status == 200).then(|| answer.header("docker-content-digest").to_owned());
        answer.status != 503
    })
    .await;
    digest
}
