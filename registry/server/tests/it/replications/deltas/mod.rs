//! Deltas between two registries, and in exports. The crate `roadstead_delta` tests their format.

mod exports;
mod faults;
mod source;
mod transfers;

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;
use crate::support::{descriptor, noise};

/// The size of a layer of [`layer`], roughly.
const LAYER_BYTES: u64 = 2 << 20;
const ALWAYS: &str = "deltas: always";

/// The files of an application in one of its builds. Each build replaces another half percent of them.
fn files(application: u64, build: usize, size: usize) -> Vec<u8> {
    let mut bytes = noise(application, size);
    let changed = size / 200;
    for step in 1..=build {
        let start = step * size / 9;
        bytes[start..start + changed].copy_from_slice(&noise(application + 100 * step as u64, changed));
    }
    hex::encode(bytes).into_bytes()
}

fn layer(application: u64, build: usize) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&files(application, build, LAYER_BYTES as usize * 3 / 4)).unwrap();
    gzip.finish().unwrap()
}

fn manifest_of(layers: &[&[u8]]) -> Value {
    let mut manifest = image("");
    manifest["layers"] =
        layers.iter().map(|layer| descriptor("application/vnd.oci.image.layer.v1.tar+gzip", layer)).collect();
    manifest
}

/// Pushes an image under a name such as `app:1` or `app:sha256:…`.
async fn push(server: &Server, name: &str, layers: &[&[u8]]) -> Digest {
    let (repository, tag) = name.split_once(':').unwrap();
    let manifest = manifest_of(layers);
    for blob in [b"{}".as_slice()].iter().chain(layers) {
        server.client().push_blob(repository, blob).await;
    }
    server.client().put_manifest(repository, tag, &manifest).await.expect(201);
    crate::support::digest_of(&manifest)
}

async fn has_layer(server: &Server, repository: &str, layer: &[u8]) -> bool {
    let answer = server.client().get(&format!("/v2/{repository}/blobs/{}", Digest::of(layer))).await;
    answer.status == 200 && answer.body == layer
}

/// What the replication has got as deltas: their bytes, and those of their layers.
fn savings(server: &Server) -> (u64, u64) {
    let listed: Value = serde_json::from_str(&cli(server, "replication list --json", "").unwrap()).unwrap();
    let savings = &listed[0]["savings"];
    (savings["sentBytes"].as_u64().unwrap_or(0), savings["restoredBytes"].as_u64().unwrap_or(0))
}

async fn pieces(source: &Server, outcome: &str) -> u64 {
    source.metric(&format!("roadstead_delta_pieces_total{{outcome=\"{outcome}\"}}")).await.unwrap_or(0.0) as u64
}
