//! Fills registries with many tags, manifests or repositories over their API, until the timeout of the plan. For distribution this would
//! take too long, so its files are written directly.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Instant;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Method, StatusCode};

use super::Plan;
use crate::http::{Connection, RequestSpec};
use crate::load::{Until, run};
use crate::oci_client::{Blob, Manifest};
use crate::server::{Product, Server};

/// Clients that push at the same time.
const CLIENTS: usize = 32;
/// The config and the layer of all images.
const CONFIG: &[u8] = b"{}";
const LAYER: &[u8] = b"a layer";
/// Manifests in each repository that [`manifests`] creates.
const MANIFESTS_PER_REPOSITORY: usize = 100;

/// The name of a tag. Names sort like their numbers.
pub fn tag(number: usize) -> String {
    format!("v{number:07}")
}

/// Tags a manifest once for each number. Returns how far it came, with a note if the timeout ended it; so do the functions below.
pub async fn tags(
    server: &Server,
    plan: &Plan,
    repository: &str,
    manifest: &Manifest,
    numbers: Range<usize>,
) -> Result<(usize, Option<String>)> {
    let mut connections = server.endpoint.connect_many(CLIENTS).await?;
    connections[0].put_manifest(repository, &tag(numbers.start), manifest).await?;
    if server.product == Product::Distribution {
        let tags = repositories_directory(server).join(repository).join("_manifests/tags");
        for number in numbers.clone().skip(1) {
            link_tag(&tags.join(tag(number)), &manifest.digest)?;
        }
        return Ok((numbers.end, None));
    }
    let done = for_each_number(&mut connections, plan, &numbers, async |connection, number| {
        connection.put_manifest(repository, &tag(number), manifest).await
    })
    .await?;
    Ok((done, incomplete_note(done, &numbers, "tags")))
}

/// Creates a repository for each number, each with one tagged manifest.
pub async fn repositories(
    server: &Server,
    plan: &Plan,
    name: impl Fn(usize) -> String,
    numbers: Range<usize>,
) -> Result<(usize, Option<String>)> {
    repositories_with(server, plan, name, numbers, |_| ()).await
}

/// Like [`repositories`], with connections that `prepare` has changed.
pub async fn repositories_with(
    server: &Server,
    plan: &Plan,
    name: impl Fn(usize) -> String,
    numbers: Range<usize>,
    prepare: impl Fn(&mut Connection),
) -> Result<(usize, Option<String>)> {
    let mut connections = server.endpoint.connect_many(CLIENTS).await?;
    connections.iter_mut().for_each(prepare);
    let first = name(numbers.start);
    let config = connections[0].push_bytes(&first, Bytes::from_static(CONFIG)).await?;
    let layer = connections[0].push_bytes(&first, Bytes::from_static(LAYER)).await?;
    let manifest = only_manifest();
    connections[0].put_manifest(&first, "v1", &manifest).await?;
    if server.product == Product::Distribution {
        for number in numbers.clone().skip(1) {
            let repository = repositories_directory(server).join(name(number));
            for blob in [&config, &layer] {
                link(&repository.join("_layers").join(path_of(&blob.digest)?), &blob.digest)?;
            }
            link(&repository.join("_manifests/revisions").join(path_of(&manifest.digest)?), &manifest.digest)?;
            link_tag(&repository.join("_manifests/tags/v1"), &manifest.digest)?;
        }
        return Ok((numbers.end, None));
    }
    let done = for_each_number(&mut connections, plan, &numbers, async |connection, number| {
        let repository = name(number);
        for blob in [&config, &layer] {
            mount(connection, &repository, blob, &first).await?;
        }
        connection.put_manifest(&repository, "v1", &manifest).await
    })
    .await?;
    Ok((done, incomplete_note(done, &numbers, "repositories")))
}

/// Pushes a different manifest for each number, with [`MANIFESTS_PER_REPOSITORY`] in each repository.
pub async fn manifests(server: &Server, plan: &Plan, numbers: Range<usize>) -> Result<(usize, Option<String>)> {
    let repository_numbers = numbers.start / MANIFESTS_PER_REPOSITORY..numbers.end.div_ceil(MANIFESTS_PER_REPOSITORY);
    let (created, _) =
        repositories(server, plan, |number| repository_of(number * MANIFESTS_PER_REPOSITORY), repository_numbers)
            .await?;
    let possible = numbers.start..numbers.end.min(created * MANIFESTS_PER_REPOSITORY);
    let mut connections = server.endpoint.connect_many(CLIENTS).await?;
    let done = for_each_number(&mut connections, plan, &possible, async |connection, number| {
        let (repository, tag, manifest) = manifest_at(number);
        connection.put_manifest(&repository, &tag, &manifest).await
    })
    .await?;
    Ok((done, incomplete_note(done, &numbers, "manifests")))
}

/// Pushes a different image for each number into one repository, which has the blobs already.
pub async fn images(
    server: &Server,
    plan: &Plan,
    repository: &str,
    numbers: Range<usize>,
) -> Result<(usize, Option<String>)> {
    let mut connections = server.endpoint.connect_many(CLIENTS).await?;
    let done = for_each_number(&mut connections, plan, &numbers, async |connection, number| {
        connection.put_manifest(repository, &tag(number), &manifest_at(number).2).await
    })
    .await?;
    Ok((done, incomplete_note(done, &numbers, "images")))
}

/// Like [`images`], with several tags for each image, which roadstead takes in one request.
pub async fn images_with_tags(
    server: &Server,
    plan: &Plan,
    repository: &str,
    numbers: Range<usize>,
    tags: usize,
) -> Result<(usize, Option<String>)> {
    let mut connections = server.endpoint.connect_many(CLIENTS).await?;
    let done = for_each_number(&mut connections, plan, &numbers, async |connection, number| {
        let (_, _, manifest) = manifest_at(number);
        let query: Vec<_> = (number * tags..(number + 1) * tags).map(|number| format!("tag={}", tag(number))).collect();
        connection.put_manifest(repository, &format!("{}?{}", manifest.digest, query.join("&")), &manifest).await
    })
    .await?;
    Ok((done, incomplete_note(done, &numbers, "images")))
}

/// The repository, the tag and the content of a manifest that [`manifests`] pushes.
pub fn manifest_at(number: usize) -> (String, String, Manifest) {
    (repository_of(number), tag(number % MANIFESTS_PER_REPOSITORY), image(&format!("manifest {number}")))
}

fn repository_of(number: usize) -> String {
    format!("bench/many-{:05}", number / MANIFESTS_PER_REPOSITORY)
}

/// The manifest that [`repositories`] pushes.
pub fn only_manifest() -> Manifest {
    image("of many")
}

fn image(note: &str) -> Manifest {
    static BLOBS: LazyLock<[Blob; 2]> = LazyLock::new(|| {
        [CONFIG, LAYER].map(|bytes| Blob { digest: crate::content::digest(bytes), size: bytes.len() as u64 })
    });
    let [config, layer] = &*BLOBS;
    Manifest::of(config, std::slice::from_ref(layer), note, 600)
}

fn incomplete_note(done: usize, wanted: &Range<usize>, what: &str) -> Option<String> {
    (done < wanted.end).then(|| format!("only {done} of {} {what}: filling the registry took too long", wanted.end))
}

/// Runs `work` for each number, in batches, until the timeout of the plan. Returns the first number that was not done.
async fn for_each_number(
    connections: &mut [Connection],
    plan: &Plan,
    numbers: &Range<usize>,
    work: impl AsyncFn(&mut Connection, usize) -> Result<()>,
) -> Result<usize> {
    const BATCH: usize = 500;
    let (started_at, mut next) = (Instant::now(), numbers.start);
    while next < numbers.end && started_at.elapsed() < plan.fill_timeout {
        let batch = BATCH.min(numbers.end - next);
        run(connections, Until::Started(batch), async |connection, number| work(connection, next + number).await)
            .await?;
        next += batch;
    }
    Ok(next)
}

async fn mount(connection: &mut Connection, repository: &str, blob: &Blob, from: &str) -> Result<()> {
    let path = format!("/v2/{repository}/blobs/uploads/?mount={}&from={from}", blob.digest);
    connection.call(RequestSpec::new(Method::POST, &path), Bytes::new()).await?.expect(StatusCode::CREATED)?;
    Ok(())
}

/// The directory in which distribution stores its repositories.
fn repositories_directory(server: &Server) -> std::path::PathBuf {
    server.data().join("docker/registry/v2/repositories")
}

fn path_of(digest: &str) -> Result<String> {
    digest.split_once(':').map(|(algorithm, hex)| format!("{algorithm}/{hex}")).context("invalid digest")
}

fn link_tag(tag: &Path, digest: &str) -> Result<()> {
    link(&tag.join("current"), digest)?;
    link(&tag.join("index").join(path_of(digest)?), digest)
}

fn link(directory: &Path, digest: &str) -> Result<()> {
    fs::create_dir_all(directory)?;
    Ok(fs::write(directory.join("link"), digest)?)
}

/// Consecutive checks without much CPU use. The database may pause between two compactions, so one is not enough.
const QUIET_CHECKS: usize = 4;

/// Waits until the registry has finished its background work after many writes.
pub async fn wait_until_idle(server: &Server, plan: &Plan) -> Result<()> {
    let (started_at, check_interval) = (Instant::now(), plan.time / 5);
    let mut quiet = 0;
    while quiet < QUIET_CHECKS && started_at.elapsed() < plan.fill_timeout {
        let before = server.process.cpu_time()?;
        tokio::time::sleep(check_interval).await;
        let worked = server.process.cpu_time()?.saturating_sub(before);
        quiet = if worked <= check_interval / 20 { quiet + 1 } else { 0 };
    }
    Ok(())
}
