//! P48: pushes beside a leader with a slow disk, and pulls beside index nodes that are silent.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::FutureExt;

use super::production::Run;
use super::{Case, Needs, Work, figures, fill};
use crate::figure::{Baseline, Better, Figures, Target};
use crate::http::Endpoint;
use crate::load::{self, Until};
use crate::oci_client::Manifest;
use crate::process::{kill_process, pause_process};
use crate::server::{Cluster, Product};

const REPOSITORY: &str = "bench/sick";
const CLIENTS: usize = 8;
/// For how many seconds in a row the pushes must keep half their rate.
const STEADY_SECONDS: usize = 3;
/// The figure of pushes that do not recover.
const MAX_WAIT: Duration = Duration::from_mins(1);

const SLOW_DISKS: [(&str, Duration); 3] = [
    ("half the rate after, s · fsync of 0.5 s", Duration::from_millis(500)),
    ("half the rate after, s · fsync of 2 s", Duration::from_secs(2)),
    ("half the rate after, s · fsync of 5 s", Duration::from_secs(5)),
];
const USUAL: &str = "mean pull, µs · usual";
const SILENT: &str = "mean pull, µs · two silent nodes";

const fn recovers(figure: &'static str) -> Target {
    Target { figure, better: Better::Lower, baseline: Baseline::Absolute, ratio: 15.0 }
}

pub const CASE: Case = Case {
    id: "P48",
    title: "A slow leader and silent nodes",
    description: "eight clients push tags to a registry with three index nodes. Then each fsync of the leader is \
                  delayed, and the time counts until three seconds in a row have half the earlier rate. In another \
                  cluster, one client pulls a manifest by its digest, before and after the leader and a follower are \
                  paused. Its first pull after that does not count",
    needs: Needs::NONE,
    products: &[Product::Roadstead],
    figures: &[SLOW_DISKS[0].0, SLOW_DISKS[1].0, SLOW_DISKS[2].0, USUAL, SILENT],
    targets: &[
        recovers(SLOW_DISKS[0].0),
        recovers(SLOW_DISKS[1].0),
        recovers(SLOW_DISKS[2].0),
        Target { figure: SILENT, better: Better::Lower, baseline: Baseline::OwnFigure(USUAL), ratio: 2.0 },
    ],
    limit: None,
    work: Work::Production(|run| measure(run).boxed_local()),
};

async fn measure(run: Run<'_>) -> Result<Figures> {
    let mut measured = pull_beside_silent_nodes(run).await?;
    for (figure, delay) in SLOW_DISKS {
        measured.insert(figure.to_owned(), recovery(run, delay).await?.as_secs_f64());
    }
    Ok(measured)
}

/// A new cluster whose registry has the parts of a manifest.
struct Scene<'r> {
    cluster: Cluster<'r>,
    endpoint: Endpoint,
    manifest: Manifest,
    tags: Cell<usize>,
}

impl<'r> Scene<'r> {
    async fn start(run: Run<'r>, name: &str) -> Result<Self> {
        let script = run.programs.local_cluster.as_ref().context("--local-cluster is missing")?;
        let cluster = Cluster::new(run.programs, script, &run.directory.join(name))?;
        let endpoint = cluster.start(1, &[]).await?.pop().context("the cluster has no registry process")?;
        let manifest = endpoint.connect().await?.prepare(REPOSITORY, 600).await?;
        Ok(Self { cluster, endpoint, manifest, tags: Cell::new(0) })
    }

    /// The accepted pushes per second. It waits for the last ones, however long they take.
    async fn push_rate(&self, time: Duration) -> Result<f64> {
        let accepted = Cell::new(0.0);
        let mut clients = self.endpoint.connect_many(CLIENTS).await?;
        let timings = load::run(&mut clients, Until::Elapsed(time), async |client, _| {
            let tag = fill::tag(self.tags.replace(self.tags.get() + 1));
            match client.put_manifest(REPOSITORY, &tag, &self.manifest).await {
                Ok(()) => accepted.set(accepted.get() + 1.0),
                Err(_) => *client = self.endpoint.connect().await?,
            }
            Ok(())
        })
        .await?;
        Ok(accepted.get() / timings.duration.as_secs_f64())
    }

    /// The mean in microseconds, so that rare waits for a node count.
    async fn pull_time(&self, until: Until) -> Result<f64> {
        let path = format!("/v2/{REPOSITORY}/manifests/{}", self.manifest.digest);
        let mut client = self.endpoint.connect_many(1).await?;
        let timings = load::run(&mut client, until, async |client, _| client.get_manifest(&path, &self.manifest).await);
        Ok(1e6 / timings.await?.per_second())
    }
}

/// The time from the delay to the end of the first of the steady seconds.
async fn recovery(run: Run<'_>, delay: Duration) -> Result<Duration> {
    let scene = Scene::start(run, &format!("fsync-{}", delay.as_millis())).await?;
    scene.cluster.prepare_slow_disks().await?;
    // The restarted nodes elect a leader meanwhile.
    scene.push_rate(run.plan.time).await?;
    let usual = scene.push_rate(run.plan.time).await?;

    let leader = scene.cluster.nodes_by_role().await?.remove(0);
    scene.cluster.delay_fsyncs(&leader, delay)?;
    let began = Instant::now();
    let mut steady = Vec::new();
    while steady.len() < STEADY_SECONDS && began.elapsed() < MAX_WAIT {
        if scene.push_rate(Duration::from_secs(1)).await? >= usual / 2.0 {
            steady.push(began.elapsed());
        } else {
            steady.clear();
        }
    }

    scene.cluster.delay_fsyncs(&leader, Duration::ZERO)?;
    Ok(if steady.len() == STEADY_SECONDS { steady[0] } else { MAX_WAIT })
}

async fn pull_beside_silent_nodes(run: Run<'_>) -> Result<Figures> {
    let scene = Scene::start(run, "silent").await?;
    scene.endpoint.connect().await?.put_manifest(REPOSITORY, "v1", &scene.manifest).await?;
    let usual = scene.pull_time(Until::Elapsed(run.plan.time)).await?;

    let names = scene.cluster.nodes_by_role().await?;
    let silent = [scene.cluster.process_id(&names[0])?, scene.cluster.process_id(&names[1])?];
    silent.into_iter().try_for_each(pause_process)?;
    scene.pull_time(Until::Started(1)).await?;
    let beside_silent = scene.pull_time(Until::Elapsed(run.plan.time)).await?;

    silent.into_iter().try_for_each(kill_process)?;
    Ok(figures([(USUAL, usual), (SILENT, beside_silent)]))
}
