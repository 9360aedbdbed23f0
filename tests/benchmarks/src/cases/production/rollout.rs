//! P32: pushes, pulls and a rollout. This is the case of the page of benchmarks.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::try_join_all;

use super::{Deployment, MEBIBYTE, PROCESSES, REPOSITORY, Run, megabytes_per_second};
use crate::bucket::Bucket;
use crate::cases::{Case, Needs, Work, figures, images};
use crate::content::Content;
use crate::figure::{Baseline, Better, Figures, Spread, Target};
use crate::http::Connection;
use crate::load::{Until, run as run_clients};
use crate::oci_client::{Blob, Manifest};
use crate::server::Product;

const LAYER_BYTES: u64 = 512 * MEBIBYTE;
const IMAGE_MEBIBYTES: [u64; 5] = [60, 25, 10, 5, 1];
const NODES: usize = 40;
const NEXT_NODES: usize = 5;
/// `max_concurrent_downloads` of containerd, by default.
const DOWNLOADS_OF_A_NODE: usize = 3;
const RANGE_BYTES: u64 = 8 * MEBIBYTE;
const RANGE_CONNECTIONS: usize = 8;
const CLIENTS: usize = 32;

pub const COLD: &str = "cold layer, MB/s";
const LOCAL_LAYER: &str = "layer from a local directory, MB/s";
pub const FIRST_BYTE: &str = "first byte, ms";
pub const SLOW: &str = "with slow connections, MB/s";
pub const RANGES: &str = "in ranges, MB/s";
const RANGES_READ: &str = "in ranges, times read";
pub const ROLLOUT: &str = "40 nodes, s";
pub const ROLLOUT_READ: &str = "40 nodes, times read";
pub const ROLLOUT_MEMORY: &str = "40 nodes, MiB";
pub const NEXT_NODE: &str = "next node, s";
const LOCAL_NODE: &str = "node from a local directory, s";
pub const PUSH: &str = "push, MB/s";
const PUSH_GOAL: &str = "300 MB/s or 80 % of SHA-256";
pub const MANIFESTS: &str = "manifests/s";
pub const SMALL_IMAGES: &str = "small images/s";
pub const SMALL_IMAGE: &str = "one small image, ms";

pub const CASE: Case = Case {
    id: "P32",
    title: "Two registry processes on a hosted bucket",
    description: "see docs/reference/benchmarks.md",
    needs: Needs::NONE,
    products: &[Product::Roadstead, Product::Distribution, Product::Zot],
    figures: &[
        COLD,
        LOCAL_LAYER,
        FIRST_BYTE,
        SLOW,
        RANGES,
        RANGES_READ,
        ROLLOUT,
        ROLLOUT_READ,
        ROLLOUT_MEMORY,
        NEXT_NODE,
        LOCAL_NODE,
        PUSH,
        PUSH_GOAL,
        MANIFESTS,
        SMALL_IMAGES,
        SMALL_IMAGE,
    ],
    targets: &[
        Target { figure: COLD, better: Better::Higher, baseline: Baseline::BestOther, ratio: 5.0 },
        Target { figure: COLD, better: Better::Higher, baseline: Baseline::OwnFigure(LOCAL_LAYER), ratio: 0.8 },
        Target { figure: FIRST_BYTE, better: Better::Lower, baseline: Baseline::BestOther, ratio: 1.0 },
        Target { figure: SLOW, better: Better::Higher, baseline: Baseline::OwnFigure(COLD), ratio: 1.0 / 1.5 },
        Target { figure: RANGES, better: Better::Higher, baseline: Baseline::OwnFigure(COLD), ratio: 1.0 },
        Target { figure: RANGES_READ, better: Better::Lower, baseline: Baseline::Absolute, ratio: 1.1 },
        // Each process reads the image at least once, so neither reads it more than 1.1 times.
        Target { figure: ROLLOUT_READ, better: Better::Lower, baseline: Baseline::Absolute, ratio: 2.1 },
        Target { figure: NEXT_NODE, better: Better::Lower, baseline: Baseline::BestOther, ratio: 0.2 },
        Target { figure: NEXT_NODE, better: Better::Lower, baseline: Baseline::OwnFigure(LOCAL_NODE), ratio: 1.25 },
        Target { figure: PUSH, better: Better::Higher, baseline: Baseline::OwnFigure(PUSH_GOAL), ratio: 1.0 },
    ],
    limit: None,
    work: Work::Production(|run| Box::pin(measure(run))),
};

async fn measure(run: Run<'_>) -> Result<Figures> {
    let mut all = on_a_bucket(run).await?;
    if run.product == Product::Roadstead {
        all.extend(from_a_directory(run).await?);
    }
    Ok(all)
}

/// Measures the figures of the page.
pub(super) async fn on_a_bucket(run: Run<'_>) -> Result<Figures> {
    let bucket = Bucket::start()?;
    let mut deployment = Deployment::start(run, &bucket.access, &[]).await?;
    let mut all = large_layer(run, &bucket, &mut deployment).await?;
    let image = Image::push(run, &deployment).await?;
    let (took, times_read) = image.roll_out(run.plan.count(NODES), &bucket, &mut deployment).await?;
    all.extend(figures([
        (ROLLOUT, took.as_secs_f64()),
        (ROLLOUT_READ, times_read),
        (ROLLOUT_MEMORY, deployment.peak_memory(0)?.max(deployment.peak_memory(1)?)),
        (NEXT_NODE, image.next_node(&deployment).await?),
    ]));
    let (mut connections, until) = (deployment.connect_many(0..CLIENTS).await?, Until::Elapsed(run.plan.time));
    let manifests = run_clients(&mut connections, until, async |it, _| image.get_manifest(it).await).await?;
    let push = async |it: &mut Connection, _| images::push(it, REPOSITORY, &rand::random::<u64>().to_string()).await;
    all.extend(figures([
        (MANIFESTS, manifests.per_second()),
        (SMALL_IMAGE, run_clients(&mut connections[..1], until, push).await?.quantile_micros(0.5) / 1e3),
        (SMALL_IMAGES, run_clients(&mut connections, until, push).await?.per_second()),
    ]));
    Ok(all)
}

async fn from_a_directory(run: Run<'_>) -> Result<Figures> {
    let (deployment, content) = (Deployment::on_a_directory(run).await?, Content::unique(run.plan.size(LAYER_BYTES)));
    let (digest, image) = (content.digest(), Image::push(run, &deployment).await?);
    let mut connection = deployment.connect(0).await?;
    connection.push(REPOSITORY, content, &digest).await?;
    // The first pulls fill the page cache.
    connection.get_blob(REPOSITORY, &digest, content).await?;
    image.pull(&deployment, 0).await?;
    let began = Instant::now();
    connection.get_blob(REPOSITORY, &digest, content).await?;
    let rate = megabytes_per_second(content.size, began.elapsed());
    Ok(figures([(LOCAL_LAYER, rate), (LOCAL_NODE, image.next_node(&deployment).await?)]))
}

/// Pushes a layer through one process, and pulls it in several ways, each time through a new process.
async fn large_layer(run: Run<'_>, bucket: &Bucket, deployment: &mut Deployment<'_>) -> Result<Figures> {
    let (content, hashing_began) = (Content::unique(run.plan.size(LAYER_BYTES)), Instant::now());
    let (digest, rate) = (content.digest(), |took| megabytes_per_second(content.size, took));
    let push_goal = f64::min(300.0, 0.8 * rate(hashing_began.elapsed()));
    let pushed = deployment.connect(0).await?.push(REPOSITORY, content, &digest).await?;
    let mut all = figures([(PUSH, rate(pushed.took)), (PUSH_GOAL, push_goal)]);

    let pull = async |deployment: &mut Deployment<'_>| -> Result<(Duration, Duration)> {
        deployment.replace(1).await?;
        let (mut connection, began) = (deployment.connect(1).await?, Instant::now());
        Ok((connection.time_first_byte(REPOSITORY, &digest, content).await?, began.elapsed()))
    };
    let (first_byte, took) = pull(deployment).await?;
    all.extend(figures([(COLD, rate(took)), (FIRST_BYTE, first_byte.as_secs_f64() * 1e3)]));
    // The others use one connection, so they are as fast as before, or take minutes.
    if run.product == Product::Roadstead {
        bucket.set_slow_connections(true);
        all.extend(figures([(SLOW, rate(pull(deployment).await?.1))]));
        bucket.set_slow_connections(false);
    }

    deployment.replace(1).await?;
    let mut connections = deployment.connect_many(std::iter::repeat_n(1, RANGE_CONNECTIONS)).await?;
    bucket.take_sent();
    let get = async |it: &mut Connection, number: usize| {
        let start = number as u64 * RANGE_BYTES;
        it.get_range(REPOSITORY, &digest, content, start..content.size.min(start + RANGE_BYTES)).await
    };
    let ranges = Until::Started(content.size.div_ceil(RANGE_BYTES) as usize);
    let took = run_clients(&mut connections, ranges, get).await?.duration;
    all.extend(figures([(RANGES, rate(took)), (RANGES_READ, bucket.take_sent() as f64 / content.size as f64)]));
    Ok(all)
}

/// An image of 101 MiB with the tag `latest`.
pub(super) struct Image {
    manifest: Manifest,
    layers: Vec<(String, Content)>,
}

impl Image {
    pub(super) async fn push(run: Run<'_>, deployment: &Deployment<'_>) -> Result<Self> {
        let contents = IMAGE_MEBIBYTES.map(|size| Content::unique(run.plan.size(size * MEBIBYTE)));
        let layers: Vec<_> = contents.into_iter().map(|content| (content.digest(), content)).collect();
        let mut connection = deployment.connect(0).await?;
        let mut blobs = Vec::new();
        for (digest, content) in &layers {
            connection.push(REPOSITORY, *content, digest).await?;
            blobs.push(Blob { digest: digest.clone(), size: content.size });
        }
        let manifest = Manifest::of(&connection.push_bytes(REPOSITORY, "{}".into()).await?, &blobs, "", 1500);
        connection.put_manifest(REPOSITORY, "latest", &manifest).await?;
        Ok(Self { manifest, layers })
    }

    async fn get_manifest(&self, connection: &mut Connection) -> Result<()> {
        connection.get_manifest(&format!("/v2/{REPOSITORY}/manifests/latest"), &self.manifest).await
    }

    /// Pulls the image as a node does.
    async fn pull(&self, deployment: &Deployment<'_>, process: usize) -> Result<Duration> {
        let began = Instant::now();
        let mut connections = deployment.connect_many(std::iter::repeat_n(process, DOWNLOADS_OF_A_NODE)).await?;
        self.get_manifest(&mut connections[0]).await?;
        let get = async |it: &mut Connection, number: usize| {
            let (digest, content) = &self.layers[number];
            it.get_blob(REPOSITORY, digest, *content).await
        };
        run_clients(&mut connections, Until::Started(self.layers.len()), get).await?;
        Ok(began.elapsed())
    }

    /// The median seconds of some nodes that pull one after the other. A single pull is too short to be steady.
    async fn next_node(&self, deployment: &Deployment<'_>) -> Result<f64> {
        let mut seconds = Vec::new();
        for _ in 0..NEXT_NODES {
            seconds.push(self.pull(deployment, 0).await?.as_secs_f64());
        }
        Ok(Spread::of(&seconds).context("no node has pulled")?.median)
    }

    /// All nodes pull at once from new processes. Returns the time, and how many times the bucket has sent the image.
    pub(super) async fn roll_out(
        &self,
        nodes: usize,
        bucket: &Bucket,
        deployment: &mut Deployment<'_>,
    ) -> Result<(Duration, f64)> {
        for process in 0..PROCESSES {
            deployment.replace(process).await?;
        }
        bucket.take_sent();
        let began = Instant::now();
        try_join_all((0..nodes).map(|node| self.pull(deployment, node))).await?;
        let bytes: u64 = self.layers.iter().map(|(_, content)| content.size).sum();
        Ok((began.elapsed(), bucket.take_sent() as f64 / bytes as f64))
    }
}
