//! A run with a mirror: registry processes claim the same downloads, crash, and are cut off from the index until their leases have run
//! out. Every whole answer must be right, and in the end every layer must be served without the upstream.

use std::time::Duration;

use futures::future::join_all;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roadstead_types::digest::Digest;

use super::client::send;
use super::hosts::{HostResult, LEASE_SECONDS};
use super::upstream::{Counts, Upstream};
use super::world::{Cluster, Extra, cluster, step_until};

const MIRROR: &str = "upstream.example.com";
const IMAGE_COUNT: usize = 12;
/// The first pull of each image begins this long after that of the one before.
const IMAGE_INTERVAL: Duration = Duration::from_secs(2);
const FAULTS_END: Duration = Duration::from_secs(32);

/// Pulls an image once. `false` means that it has failed in a way that faults explain.
async fn pull(upstream: &Upstream, registry: &str, image: usize) -> bool {
    let layer = &upstream.layers[image];
    let parts =
        [(format!("manifests/{image}"), &upstream.manifest(image)), (format!("blobs/{}", Digest::of(layer)), layer)];
    for (path, expected) in parts {
        let Some(answer) = send(registry, "GET", &format!("/v2/{MIRROR}/app/{path}"), &[], Vec::new()).await else {
            return false;
        };
        if answer.status == 503 {
            return false;
        }
        assert!(
            answer.status == 200 && answer.body == expected,
            "{registry} has answered {path} wrongly: {}",
            answer.status
        );
    }
    true
}

async fn clients(upstream: Upstream, registries: Vec<String>) -> HostResult {
    let pulls = || (0..IMAGE_COUNT).flat_map(|image| registries.iter().map(move |registry| (image, registry)));
    let until_pulled = async |(image, registry): (usize, &String)| {
        tokio::time::sleep(IMAGE_INTERVAL * image as u32).await;
        while !pull(&upstream, registry, image).await {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    join_all(pulls().map(until_pulled)).await;
    let quiet = FAULTS_END + Duration::from_secs(2 * LEASE_SECONDS);
    tokio::time::sleep(quiet.saturating_sub(turmoil::sim_elapsed().unwrap())).await;
    // A client may have got right bytes that a process without a quorum could not store.
    join_all(pulls().map(async |(image, registry)| while !pull(&upstream, registry, image).await {})).await;
    upstream.state.lock().unwrap().is_down = true;
    for (image, registry) in pulls() {
        assert!(pull(&upstream, registry, image).await, "{registry} cannot serve image {image} without the upstream");
    }
    Ok(())
}

pub fn run(seed: u64) -> Counts {
    let Cluster { mut sim, index, registries, directory: _directory, .. } = cluster(seed, Extra::Mirror(MIRROR));
    let (upstream, mut random) = (Upstream::start(seed, IMAGE_COUNT), SmallRng::seed_from_u64(seed));
    sim.client("clients", clients(upstream.clone(), registries.clone()));
    // The first segments are recorded by then.
    let mut time = Duration::from_secs(9);
    for round in 0.. {
        step_until(&mut sim, time, seed);
        time += Duration::from_millis(LEASE_SECONDS * 1000 + random.random_range(500..2000));
        if time > FAULTS_END {
            break;
        }
        let registry = registries[round % registries.len()].as_str();
        let node = index[random.random_range(0..index.len())].as_str();
        match random.random_range(0..4) {
            kind @ 0..2 if round > 0 => {
                let host = if kind == 0 { registry } else { node };
                sim.crash(host);
                step_until(&mut sim, time, seed);
                sim.bounce(host);
            }
            // It still reaches the upstream and the store, so it becomes a late writer.
            _ => {
                for node in &index {
                    sim.partition(registry, node.as_str());
                }
                step_until(&mut sim, time, seed);
                for node in &index {
                    sim.repair(registry, node.as_str());
                }
            }
        }
        // Long enough for the new holders to record a segment.
        time += Duration::from_millis(random.random_range(4000..6000));
    }
    assert!(step_until(&mut sim, Duration::MAX, seed));
    upstream.state.lock().unwrap().counts
}
