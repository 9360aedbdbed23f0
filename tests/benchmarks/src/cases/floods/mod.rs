//! P43 to P45: the latency of a quiet client, while another client floods the registry.

mod flood;
mod quiet;
mod scene;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::{Case, Needs, Plan, Work, fill};
use crate::bucket::Bucket;
use crate::figure::{Baseline, Better, CaseResult, Figures, Target};
use crate::server::{Product, Programs, Server};
use flood::RunningFlood;
use quiet::{Operation, Samples};
use scene::{Registry, Scene, Size};

pub use flood::Flood;

/// A round measures each registry for this share of the time of the plan.
const SLICES_PER_PLAN_TIME: u32 = 7;
/// A flood gets no more rounds after this multiple of its planned time, which operations that hang would otherwise exceed by far.
const MAX_OVERRUN: u32 = 2;

const fn at_most(figure: &'static str, ratio: f64, baseline: Baseline) -> Target {
    Target { figure, better: Better::Lower, baseline, ratio }
}

/// The figures and the targets of some floods.
macro_rules! of_floods {
    (figures $columns:tt $($flood:literal),*) => { of_floods!(@rows [] $columns $($flood)*) };
    (@rows [$($done:expr,)*] $columns:tt) => { &[$($done),*] };
    (@rows [$($done:expr,)*] [$($column:literal),*] $flood:literal $($rest:literal)*) => {
        of_floods!(@rows [$($done,)* $(concat!($column, " · ", $flood),)*] [$($column),*] $($rest)*)
    };
    (targets $ratio:literal, $baseline:ident, $($flood:literal),*) => {
        &[$(
            at_most(concat!("pull p99, ms · ", $flood), $ratio, $baseline(concat!("control pull p99, ms · ", $flood))),
            at_most(concat!("push p99, ms · ", $flood), $ratio, $baseline(concat!("control push p99, ms · ", $flood))),
            at_most(concat!("list p99, ms · ", $flood), $ratio, $baseline(concat!("control list p99, ms · ", $flood))),
            at_most(concat!("failures · ", $flood), 0.0, Baseline::Absolute),
        )*]
    };
}

const fn control(figure: &'static str) -> Baseline {
    Baseline::OwnFigure(figure)
}

const fn better_peer(_control: &'static str) -> Baseline {
    Baseline::BestOther
}

macro_rules! beside_a_control {
    ($($flood:literal),*) => {
        Case {
            id: "P43",
            title: "A quiet client beside floods, on a directory",
            description: "one process has 10,000 repositories and 100,000 tags, and one account floods it. Another account, at another \
                          address, pulls and pushes images of 200 kB and lists 1,000 tags, each about 65 times a second on a new \
                          connection. It takes turns between this registry and a copy without a flood, which is the control. Beside the \
                          slow upstream, each pull is a miss in the mirror. A p99 is over all rounds, and the samples are those of \
                          the rarest operation. A failure, or a wait of 5 s, counts as 5 s",
            needs: Needs::NONE,
            products: &[Product::Roadstead],
            figures: of_floods!(figures [
                "pull p99, ms", "control pull p99, ms", "push p99, ms", "control push p99, ms", "list p99, ms", "control list p99, ms",
                "samples", "control samples", "failures", "flood, requests/s", "server, cores"
            ] $($flood),*),
            targets: of_floods!(targets 2.0, control, $($flood),*),
            limit: None,
            work: Work::Floods(Setup::Directory),
        }
    };
}

pub const ON_A_DIRECTORY: Case = beside_a_control![
    "manifests",
    "lists",
    "search",
    "affected",
    "du",
    "image-list",
    "pages",
    "tokens",
    "tags",
    "large-pulls",
    "slow-pulls",
    "large-pushes",
    "misses",
    "slow-upstream"
];

pub const ON_A_BUCKET: Case = Case {
    id: "P44",
    title: "A quiet client beside floods, on a hosted bucket",
    description: "the same as P43, on the model of a bucket of P32",
    work: Work::Floods(Setup::Bucket),
    ..ON_A_DIRECTORY
};

macro_rules! beside_the_peers {
    ($($flood:literal),*) => {
        Case {
            id: "P45",
            title: "A quiet client beside floods, compared with other registries",
            description: "see docs/reference/benchmarks.md",
            needs: Needs::NONE,
            products: &[Product::Roadstead, Product::Distribution, Product::Zot],
            figures: of_floods!(figures [
                "pull p99, ms", "push p99, ms", "list p99, ms", "samples", "failures", "flood, requests/s", "server, cores"
            ] $($flood),*),
            targets: of_floods!(targets 0.5, better_peer, $($flood),*),
            limit: None,
            work: Work::Floods(Setup::Peers),
        }
    };
}

pub const BESIDE_PEERS: Case =
    beside_the_peers!["manifests", "lists", "tags", "large-pulls", "slow-pulls", "large-pushes"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// Roadstead and its control.
    Directory,
    Bucket,
    /// Each product on a directory, without a control.
    Peers,
}

impl Case {
    /// The floods that this case has figures for.
    pub fn floods(&self) -> impl Iterator<Item = Flood> {
        Flood::all().filter(|flood| self.figures.contains(&flood.figure("samples").as_str()))
    }
}

/// Fills each registry once. Then the products take turns under each flood.
pub async fn measure_case(
    case: &Case,
    setup: Setup,
    programs: &Programs,
    plan: &Plan,
    data: &Path,
) -> Result<CaseResult> {
    let directory = tempfile::tempdir_in(data)?;
    let bucket = (setup == Setup::Bucket).then(Bucket::start).transpose()?;
    let scene = Arc::new(Scene::new(plan, if setup == Setup::Peers { Size::FOR_PEERS } else { Size::FULL })?);
    let mut measured = CaseResult { id: case.id.to_owned(), ..CaseResult::default() };

    let mut subjects = Vec::new();
    for product in case.products.iter().copied().filter(|product| programs.of(*product).is_some()) {
        let began = Instant::now();
        let started = async {
            let mut flooded = Registry::start(product, programs, &scene, bucket.as_ref(), directory.path()).await?;
            let control = if setup == Setup::Peers { None } else { Some(flooded.copy(bucket.as_ref()).await?) };
            settle(&flooded.server, plan).await?;
            anyhow::Ok((flooded, control, Figures::new()))
        };
        match started.await {
            Ok(subject) => subjects.push(subject),
            Err(error) => measured.record_failure(product, &error),
        }
        println!("  {:<14} filled in {:.0?}", product.name(), began.elapsed());
    }

    for flood in case.floods().filter(|flood| plan.floods.is_empty() || plan.floods.contains(flood)) {
        for (flooded, control, figures) in &mut subjects {
            let product = flooded.server.product;
            match measure(flood, &scene, flooded, control.as_ref(), &mut measured.notes).await {
                Ok(more) => figures.extend(more),
                Err(error) => measured.record_failure(product, &error.context(flood.name())),
            }
            settle(&flooded.server, plan).await?;
        }
    }

    measured.runs = subjects.into_iter().map(|(flooded, _, figures)| (flooded.server.product, figures)).collect();
    Ok(measured)
}

/// The flood runs all the time, so the control is measured on a machine that is exactly as busy.
async fn measure(
    flood: Flood,
    scene: &Arc<Scene>,
    flooded: &Registry,
    control: Option<&Registry>,
    notes: &mut Vec<String>,
) -> Result<Figures> {
    let plan = &scene.plan;
    let slice = plan.time / SLICES_PER_PLAN_TIME;
    let mut sides: Vec<_> = std::iter::once(flooded).chain(control).map(|side| (side, Samples::default())).collect();
    for (side, _) in &sides {
        let warm_up = quiet::run(scene, side, flood, Duration::ZERO).await;
        ensure!(warm_up.failures.is_empty(), "the quiet client fails without a flood: {}", warm_up.failures[0]);
    }

    let cpu_before = flooded.server.process.cpu_time()?;
    let began = Instant::now();
    let running = RunningFlood::start(flood, scene, flooded)?;
    tokio::time::sleep(slice).await;
    // Without a control, there is nothing to take turns with.
    let (rounds, time) = if control.is_some() { (plan.runs, slice) } else { (1, slice * plan.runs as u32) };
    let deadline = Instant::now() + time * (rounds * sides.len()) as u32 * MAX_OVERRUN;
    for _ in (0..rounds).take_while(|round| *round == 0 || Instant::now() < deadline) {
        for (side, samples) in &mut sides {
            samples.extend(quiet::run(scene, side, flood, time).await);
        }
    }
    let seconds = began.elapsed().as_secs_f64();
    let cpu = flooded.server.process.cpu_time()?.saturating_sub(cpu_before);
    let outcome = running.stop()?;

    let subject = format!("{}, {}", flooded.server.product.name(), flood.name());
    let failures: Vec<&String> = sides.iter().flat_map(|(_, samples)| &samples.failures).collect();
    if let Some(first) = outcome.first_failure {
        ensure!(outcome.succeeded > 0, "no request of the flood succeeded: {first}");
        notes.push(format!("{subject}: {} requests of the flood failed, the first with: {first}", outcome.failed));
    }
    if let Some(first) = failures.first() {
        notes.push(format!("{subject}: {} quiet operations failed, the first with: {first}", failures.len()));
    }

    let mut figures = Figures::from([
        (flood.figure("failures"), failures.len() as f64),
        (flood.figure("flood, requests/s"), outcome.succeeded as f64 / seconds),
        (flood.figure("server, cores"), cpu.as_secs_f64() / seconds),
    ]);
    for ((_, samples), side) in sides.iter().zip(["", "control "]) {
        figures.insert(flood.figure(&format!("{side}samples")), samples.fewest() as f64);
        for operation in Operation::ALL {
            let name = format!("{side}{} p99, ms", operation.name());
            figures.insert(flood.figure(&name), samples.quantile_millis(operation, 0.99));
        }
        println!("  {:<36} {samples}", if side.is_empty() { &subject } else { "  control" });
    }
    Ok(figures)
}

/// Waits until the registry and the disk have finished what a flood or the filling has left behind.
async fn settle(server: &Server, plan: &Plan) -> Result<()> {
    tokio::process::Command::new("sync").arg("--file-system").arg(server.data()).status().await?;
    fill::wait_until_idle(server, &Plan { time: plan.time / 15, fill_timeout: plan.time * 2, ..*plan }).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flood_is_measured_beside_a_control() {
        assert_eq!(ON_A_DIRECTORY.floods().collect::<Vec<_>>(), Flood::all().collect::<Vec<_>>());
    }
}
