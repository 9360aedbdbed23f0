//! Pulls of images, blobs and ranges of blobs.

mod blobs;
mod images;
mod ranges;

use roadstead_types::digest::Digest;

use crate::support::{Answer, Registry, content};

const MIB: usize = 1 << 20;

async fn range(registry: &Registry, digest: &Digest, value: &str) -> Answer {
    registry.request("GET", &format!("/v2/a/blobs/{digest}")).header("range", value).send().await
}
