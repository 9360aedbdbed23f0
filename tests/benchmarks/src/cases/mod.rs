//! The benchmark cases P1 to P49: what each does, its figures and its targets.

mod blobs;
mod buckets;
mod catalog;
pub mod clusters;
mod deletions;
mod events;
pub mod fill;
pub mod floods;
mod free_space;
mod growth;
pub mod images;
mod layers;
mod leaving;
mod manifests;
mod mirrors;
mod mixed;
mod neighbors;
mod objects;
mod pages;
pub mod production;
mod pushes;
mod restart;
mod retention;
mod rights;
mod scale;
mod second_site;
mod sick_machines;
mod tags;

use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;

use crate::figure::{Figures, Target};
use crate::server::{Product, Server};

/// The size of a benchmark run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Sizes and counts are divided by this: 1, or 10 with `--quick`.
    pub divisor: u64,
    pub runs: usize,
    /// How long clients send requests in cases that are limited by time.
    pub time: Duration,
    /// The timeout for filling a registry over its API.
    pub fill_timeout: Duration,
    /// The floods to measure. Empty means all.
    pub floods: &'static [floods::Flood],
}

impl Plan {
    pub fn size(&self, full: u64) -> u64 {
        (full / self.divisor).max(1)
    }

    pub fn count(&self, full: usize) -> usize {
        (full / self.divisor as usize).max(10)
    }
}

/// The environment that a case needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needs {
    pub pinned: bool,
    pub tls: bool,
    /// Blobs are stored in S3, with this added latency in milliseconds.
    pub s3: Option<u64>,
    /// The registry collects garbage continuously.
    pub reclaims: bool,
    /// The grace period, after which untagged images can be pruned, in seconds. `None` is the default.
    pub grace: Option<u64>,
    /// The case writes so much that each run must wait for the disk to recover.
    pub waits_for_disk: bool,
    /// Only accounts may do anything.
    pub accounts: bool,
}

impl Needs {
    pub const NONE: Self = Self {
        pinned: false,
        tls: false,
        s3: None,
        reclaims: false,
        grace: None,
        waits_for_disk: false,
        accounts: false,
    };
}

pub struct Case {
    pub id: &'static str,
    pub title: &'static str,
    pub description: &'static str,
    pub needs: Needs,
    pub products: &'static [Product],
    /// The columns of the page, in this order. Names of the form `figure · step` become a row for each step.
    pub figures: &'static [&'static str],
    pub targets: &'static [Target],
    /// A figure, and the calibration figure that is its upper limit.
    pub limit: Option<(&'static str, &'static str)>,
    pub work: Work,
}

impl Case {
    /// The figures of a run as one line of progress output.
    pub fn line(&self, product: Product, figures: &Figures) -> String {
        let values =
            self.figures.iter().filter_map(|name| figures.get(*name).map(|value| format!("{name} {value:.2}")));
        format!("  {:<14} {}", product.name(), values.collect::<Vec<_>>().join(" · "))
    }
}

#[derive(Clone, Copy)]
pub enum Work {
    /// Runs the same workload on several registries.
    Registries(fn() -> Box<dyn Workload>),
    /// See [`clusters`].
    Clusters,
    /// Starts its own processes for each run: see [`production`].
    Production(production::Measure),
    /// See [`floods`].
    Floods(floods::Setup),
}

/// The workload of a case on one registry.
#[async_trait(?Send)]
pub trait Workload {
    /// Fills a registry that was just started. May return a note for the page.
    async fn prepare(&mut self, server: &mut Server, plan: &Plan) -> Result<Option<String>>;

    async fn measure(&mut self, server: &mut Server, plan: &Plan, run: usize) -> Result<Figures>;
}

pub fn all() -> Vec<Case> {
    vec![
        manifests::BY_DIGEST,
        manifests::BY_TAG,
        manifests::ONE_CLIENT,
        blobs::PLAIN,
        blobs::TLS,
        pushes::WHOLE,
        pushes::IN_CHUNKS,
        images::SMALL,
        tags::NEW_TAGS,
        tags::LIST,
        catalog::LIST,
        mixed::MIXED,
        buckets::MANY,
        buckets::FINISH,
        mirrors::CASE,
        clusters::CASE,
        restart::RESTART,
        scale::MANIFESTS,
        scale::TAGS,
        scale::REPOSITORIES,
        pushes::MEMORY,
        growth::CHUNKS,
        growth::MOVES,
        rights::RULES,
        neighbors::NEIGHBORS,
        events::CATCH_UP,
        pages::PAGES,
        layers::LAYERS,
        deletions::DELETIONS,
        leaving::LEAVING,
        retention::RETENTION,
        production::rollout::CASE,
        production::crowds::CASE,
        production::model::GENERATED,
        production::model::STORED,
        second_site::FIRST_COPY,
        second_site::LAG,
        second_site::HUGE_LAYER,
        second_site::MANY_TAGS,
        objects::OBJECTS,
        production::clouds::CASE,
        free_space::FREE_SPACE,
        floods::ON_A_DIRECTORY,
        floods::ON_A_BUCKET,
        floods::BESIDE_PEERS,
        production::comparison::CASE,
        pushes::PROCESSOR,
        sick_machines::CASE,
        objects::TEAMS,
    ]
}

/// Converts an array to [`Figures`].
pub fn figures<const N: usize>(of: [(&str, f64); N]) -> Figures {
    of.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::runner;
    use crate::server::{Programs, ServerSettings};

    /// The `roadstead` binary that the tests of the workspace have built. The other products are left out.
    fn programs() -> Programs {
        let here = std::env::current_exe().unwrap();
        let roadstead = here.parent().and_then(std::path::Path::parent).unwrap().join("roadstead");
        assert!(roadstead.exists(), "roadstead is not built; run cargo build --workspace --bin roadstead");
        let local_cluster = Some(concat!(env!("CARGO_MANIFEST_DIR"), "/../local-cluster").into());
        Programs { roadstead, local_cluster, ..Programs::default() }
    }

    #[tokio::test]
    async fn filling_stops_at_the_timeout_with_a_note() {
        let (programs, data) = (programs(), tempfile::tempdir().unwrap());
        let server =
            Server::start(Product::Roadstead, &programs, &ServerSettings::default(), data.path()).await.unwrap();
        let plan = Plan { divisor: 1, runs: 1, time: Duration::ZERO, fill_timeout: Duration::ZERO, floods: &[] };
        let (done, note) = fill::manifests(&server, &plan, 100..300).await.unwrap();
        assert_eq!((done, &*note.unwrap()), (100, "only 100 of 300 manifests: filling the registry took too long"));
    }

    /// Runs with the smallest sizes and counts.
    #[tokio::test]
    async fn every_case_measures_all_its_figures() {
        let programs = programs();
        let time = Duration::from_millis(50);
        let plan = Plan { divisor: 10_000, runs: 1, time, fill_timeout: Duration::from_mins(1), floods: &[] };
        let data = tempfile::tempdir().unwrap();
        let waits_for_elections = [clusters::CASE.id, sick_machines::CASE.id];
        for case in all().into_iter().filter(|case| case.needs.s3.is_none() && !waits_for_elections.contains(&case.id))
        {
            let measured = runner::measure_case(&case, &programs, &plan, data.path(), None).await.unwrap();
            assert_eq!(measured.missing, [], "{}", case.id);
            let (_, figures) = &measured.runs[0];
            // The tests have no other programs.
            for figure in case.figures.iter().filter(|figure| !second_site::OF_TOOLS.contains(figure)) {
                assert!(figures.get(*figure).is_some_and(|value| value.is_finite()), "{}: {figure}", case.id);
            }
            for target in case.targets {
                assert!(figures.contains_key(target.figure), "{}: no figure for the target {}", case.id, target.figure);
            }
        }
    }

    #[test]
    fn case_ids_are_numbered_and_unique() {
        let mut numbers: Vec<u32> =
            all().iter().map(|case| case.id.strip_prefix('P').unwrap().parse().unwrap()).collect();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), all().len());
    }
}
