//! The downloads of mirrors are divided among clients, and among upstreams.

use std::net::IpAddr;

use tokio::time::timeout;

use super::{APP, MIB, blob_path, define, manifest_path, pull, start_with};
use crate::support::Client;
use crate::support::upstream::{FakeUpstream, content};
use crate::support::wait::{WAIT_TIMEOUT, eventually};

#[tokio::test]
async fn a_miss_does_not_wait_for_the_stalled_layers_of_another_client_or_upstream() {
    const DOWNLOADS: usize = 4;
    let (registry, upstream) = start_with("", |config| {
        config.mirrors.downloads = DOWNLOADS as u32;
        config.mirrors.timeout_seconds = 10 * WAIT_TIMEOUT.as_secs();
    })
    .await;
    let other_upstream = FakeUpstream::start().await;
    define(&registry, "quay.io", &format!("from: {}", other_upstream.url())).await;

    upstream.change(|habits| habits.holds_at = Some(3 * MIB));
    let base = format!("http://{}", registry.address);
    let mut stalled = tokio::task::JoinSet::new();
    for number in 0..2 * DOWNLOADS {
        let image = upstream.add_image("library/app", "", content(number as u64, 4 * MIB));
        registry.get(&manifest_path(APP, image.digest)).await.expect(200);
        stalled.spawn(Client::new(&base).request("GET", &blob_path(APP, image.layer_digest)).try_send());
    }
    eventually("all downloads are taken", async || upstream.count("GET", "/blobs/") >= DOWNLOADS).await;

    let of_other_client = upstream.add_image("library/app", "other", content(100, 2 * MIB));
    let small = upstream.add_image("library/app", "small", content(101, 100_000));
    let elsewhere = other_upstream.add_image("team/tool", "1", content(102, 2 * MIB));
    let other_client = Client::with(&base, reqwest::Client::builder().local_address(IpAddr::from([127, 0, 0, 2])));
    let pulls = async {
        pull(&other_client, APP, "other", &of_other_client).await;
        pull(&registry, APP, "small", &small).await;
        pull(&registry, "quay.io/team/tool", "1", &elsewhere).await;
    };
    timeout(WAIT_TIMEOUT, pulls).await.unwrap();
    assert!(stalled.try_join_next().is_none());
}
