//! Cases on what users run: two registry processes on a bucket, with TLS. Roadstead also has three index nodes, and needs a robot's token.

pub mod clouds;
pub mod comparison;
pub mod crowds;
pub mod model;
pub mod rollout;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::{LocalBoxFuture, try_join_all};
use http::StatusCode;

use crate::cases::{Case, Plan};
use crate::figure::{CaseResult, Figures};
use crate::http::{Connection, Endpoint};
use crate::process::peak_memory;
use crate::s3::S3;
use crate::server::{Cluster, Product, Programs, Server, ServerSettings, roadstead_settings};
use crate::steal_time::least_disturbed;
use crate::tls::Certificate;

const PROCESSES: usize = 2;
const REPOSITORY: &str = "bench/app";
const MEBIBYTE: u64 = 1 << 20;
const RESTART_TIMEOUT: Duration = Duration::from_secs(30);

/// One run of a case on one product.
#[derive(Clone, Copy)]
pub struct Run<'r> {
    pub product: Product,
    pub programs: &'r Programs,
    pub plan: &'r Plan,
    pub directory: &'r Path,
}

pub type Measure = for<'r> fn(Run<'r>) -> LocalBoxFuture<'r, Result<Figures>>;

/// Each run starts new, empty registries.
pub async fn measure_case(
    case: &Case,
    measure: Measure,
    programs: &Programs,
    plan: &Plan,
    data: &Path,
) -> Result<CaseResult> {
    let mut measured = CaseResult { id: case.id.to_owned(), ..CaseResult::default() };
    let rounds = least_disturbed(plan.runs, async |turn| {
        // No product always follows another.
        let mut products = case.products.to_vec();
        if turn % 2 == 1 {
            products.reverse();
        }

        let mut round = Vec::new();
        for product in products {
            let Some(program) = programs.of(product) else { continue };
            let directory = tempfile::tempdir_in(data)?;
            let run = Run { product, programs, plan, directory: directory.path() };
            let figures = if product == Product::Before {
                let programs = &Programs { roadstead: program.to_owned(), ..programs.clone() };
                measure(Run { product: Product::Roadstead, programs, ..run }).await
            } else {
                measure(run).await
            };
            match figures {
                Ok(figures) => {
                    println!("{}", case.line(product, &figures));
                    round.push((product, figures));
                }
                Err(error) => measured.record_failure(product, &error),
            }
        }
        Ok(round)
    });
    measured.runs = rounds.await?.into_iter().flatten().collect();
    Ok(measured)
}

enum Processes<'r> {
    Cluster(Cluster<'r>),
    Servers(Vec<Server>),
}

/// The running processes of a product. They stop when this is dropped.
struct Deployment<'r> {
    processes: Processes<'r>,
    endpoints: Vec<Endpoint>,
    authorization: Option<String>,
}

impl<'r> Deployment<'r> {
    /// `more_settings` are for roadstead.
    async fn start(run: Run<'r>, bucket: &S3, more_settings: &[String]) -> Result<Self> {
        let certificate = Certificate::new(run.directory)?;
        if run.product != Product::Roadstead {
            let (certificate, bucket) = (Some(certificate), Some(bucket.clone()));
            let settings = ServerSettings { certificate, bucket, ..ServerSettings::default() };
            return Self::of_servers(run, &settings, PROCESSES).await;
        }
        let script = run.programs.local_cluster.as_deref().context("no script given for the cluster")?;
        let cluster = Cluster::new(run.programs, script, run.directory)?;
        let mut settings = roadstead_settings(Some(&certificate), Some(bucket));
        settings.extend(more_settings.iter().cloned().chain(["access.anonymous=nothing".to_owned()]));
        let mut endpoints = cluster.start(PROCESSES, &settings).await?;
        for endpoint in &mut endpoints {
            endpoint.tls = Some(certificate.client());
        }
        let token = cluster.administer(&["robot", "create", "bench", "--allow", "**=push"]).await?;
        let authorization = Some(format!("Bearer {}", String::from_utf8(token)?.trim()));
        Ok(Self { processes: Processes::Cluster(cluster), endpoints, authorization })
    }

    /// One process with TLS on a local directory, which shows what the machine allows.
    async fn on_a_directory(run: Run<'r>) -> Result<Self> {
        let settings =
            ServerSettings { certificate: Some(Certificate::new(run.directory)?), ..ServerSettings::default() };
        Self::of_servers(run, &settings, 1).await
    }

    async fn of_servers(run: Run<'r>, settings: &ServerSettings, count: usize) -> Result<Self> {
        let servers =
            try_join_all((0..count).map(|_| Server::start(run.product, run.programs, settings, run.directory))).await?;
        let endpoints = servers.iter().map(|server| server.endpoint.clone()).collect();
        Ok(Self { processes: Processes::Servers(servers), endpoints, authorization: None })
    }

    /// Connects to a process. Higher numbers take turns.
    async fn connect(&self, process: usize) -> Result<Connection> {
        let mut connection = self.endpoints[process % PROCESSES].connect().await?;
        connection.authorization.clone_from(&self.authorization);
        Ok(connection)
    }

    async fn connect_many(&self, processes: impl Iterator<Item = usize>) -> Result<Vec<Connection>> {
        let mut all = Vec::new();
        for process in processes {
            all.push(self.connect(process).await?);
        }
        Ok(all)
    }

    /// Kills a process, and starts one with an empty disk in its place.
    async fn replace(&mut self, process: usize) -> Result<()> {
        match &mut self.processes {
            Processes::Cluster(cluster) => cluster.replace_registry(process).await?,
            Processes::Servers(servers) => drop(servers[process].crash_and_restart().await?),
        }
        let started_at = Instant::now();
        let is_ready =
            async || Some(self.connect(process).await.ok()?.get("/v2/").await.ok()?.status == StatusCode::OK);
        while is_ready().await != Some(true) {
            ensure!(started_at.elapsed() < RESTART_TIMEOUT, "the new process did not become ready");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// The peak of resident memory since the start of a process, in MiB.
    fn peak_memory(&self, process: usize) -> Result<f64> {
        let id = match &self.processes {
            Processes::Cluster(cluster) => cluster.registry_id(process)?,
            Processes::Servers(servers) => servers[process].process.id,
        };
        Ok(peak_memory(id)? as f64 / MEBIBYTE as f64)
    }
}

fn megabytes_per_second(bytes: u64, took: Duration) -> f64 {
    bytes as f64 / 1e6 / took.as_secs_f64()
}
