//! Runs a case: starts and fills every registry, then measures them in interleaved runs.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::calibrate::{calibrate, wait_for_disk};
use crate::cases::{Case, Plan, Work, Workload, clusters, floods, production};
use crate::figure::{CaseResult, Figures};
use crate::process::taskset;
use crate::server::{Product, Programs, Server, ServerSettings};
use crate::steal_time::{CpuTicks, least_disturbed};
use crate::tls::Certificate;

/// The results of a case, with the time, the machine and its calibration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row {
    pub measured: CaseResult,
    /// Measured with a tenth of the sizes and a single run.
    pub is_quick: bool,
    /// What the machine could do before and after the case.
    pub calibration: [Figures; 2],
    pub time: String,
    /// The machine of this case. Empty means the machine of [`Results`].
    #[serde(default)]
    pub machine: String,
    /// The versions of this case. Empty means those of [`Results`].
    #[serde(default)]
    pub versions: Vec<(Product, String)>,
    /// CPU steal as a share of the CPU time that was wanted. `None` means it was not recorded.
    #[serde(default)]
    pub stolen: Option<f64>,
}

impl Row {
    /// Whether roadstead itself could not be measured. Failures of other products do not fail the benchmark.
    pub fn is_roadstead_missing(&self) -> bool {
        self.measured.missing.iter().any(|(product, _)| *product == Product::Roadstead)
    }
}

/// All results, as stored in `results.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Results {
    pub machine: String,
    pub versions: Vec<(Product, String)>,
    pub rows: Vec<Row>,
}

impl Results {
    /// Reads earlier results. A missing file gives empty results.
    pub fn read(path: &Path) -> Result<Self> {
        match std::fs::read(path) {
            Ok(bytes) => serde_json::from_slice(&bytes).with_context(|| format!("could not parse {}", path.display())),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error).with_context(|| format!("could not read {}", path.display())),
        }
    }

    pub fn write(&self, path: &Path) -> Result<()> {
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory)?;
        }
        Ok(std::fs::write(path, serde_json::to_vec_pretty(self)?)?)
    }

    /// The results of a case.
    pub fn row(&self, id: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.measured.id == id)
    }

    /// Adds the results of a case and replaces its earlier ones.
    pub fn insert(&mut self, row: Row) {
        let before = std::mem::replace(&mut self.machine, machine());
        for known in self.rows.iter_mut().filter(|known| known.machine.is_empty()) {
            known.machine.clone_from(&before);
        }
        let before = std::mem::replace(&mut self.versions, row.versions.clone());
        for known in self.rows.iter_mut().filter(|known| known.versions.is_empty()) {
            known.versions.clone_from(&before);
        }

        self.rows.retain(|known| known.measured.id != row.measured.id);
        self.rows.push(row);
        let number = |row: &Row| row.measured.id[1..].parse::<u32>().unwrap_or_default();
        self.rows.sort_by_key(number);
    }
}

/// Measures a case, and calibrates the machine before and after it.
pub async fn run(case: &Case, programs: &Programs, plan: &Plan, data: &Path) -> Result<Row> {
    println!("{}: {}", case.id, case.title);
    let before = calibrate(data)?;
    // `taskset` below changes what `available_parallelism` returns, so it is read first.
    let all = format!("0-{}", std::thread::available_parallelism()?.get() - 1);
    taskset(std::process::id(), if case.needs.pinned { "1" } else { &all })?;
    let cpu_ticks = CpuTicks::now();
    let measured = measure_case(case, programs, plan, data, Some(&before)).await;
    let stolen = Some(cpu_ticks.steal_share());
    taskset(std::process::id(), &all)?;
    let calibration = [before, calibrate(data)?];
    let known = |product: &Product| programs.of(*product).map(|program| (*product, version(program)));
    let versions = Product::ALL.iter().filter(|product| **product != Product::Minimal).filter_map(known).collect();
    Ok(Row {
        measured: measured?,
        is_quick: plan.divisor > 1,
        calibration,
        time: now(),
        machine: machine(),
        versions,
        stolen,
    })
}

/// Measures a case. If the case needs it, each run first waits until the disk is nearly as fast as in `reference`.
pub async fn measure_case(
    case: &Case,
    programs: &Programs,
    plan: &Plan,
    data: &Path,
    reference: Option<&Figures>,
) -> Result<CaseResult> {
    let new = match case.work {
        Work::Registries(new) => new,
        Work::Clusters => return clusters::measure_case(programs, plan, data).await,
        Work::Floods(setup) => return floods::measure_case(case, setup, programs, plan, data).await,
        Work::Production(measure) => return production::measure_case(case, measure, programs, plan, data).await,
    };
    let directory = tempfile::tempdir_in(data)?;
    let certificate = case.needs.tls.then(|| Certificate::new(directory.path())).transpose()?;
    let settings = ServerSettings {
        certificate,
        s3: case.needs.s3.map(Duration::from_millis),
        is_pinned: case.needs.pinned,
        reclaims: case.needs.reclaims,
        grace: case.needs.grace,
        needs_accounts: case.needs.accounts,
        ..ServerSettings::default()
    };
    let mut measured = CaseResult { id: case.id.to_owned(), ..CaseResult::default() };
    let mut servers = Vec::new();
    for product in case.products.iter().filter(|product| programs.of(**product).is_some()) {
        match start_server(new(), *product, programs, plan, &settings, directory.path()).await {
            Ok((server, workload, note)) => {
                measured.notes.extend(note.map(|note| format!("{}: {note}", product.name())));
                servers.push((server, workload));
            }
            Err(error) => measured.record_failure(*product, &error),
        }
    }
    let rounds = least_disturbed(plan.runs, async |turn| {
        let mut round = Vec::new();
        for (server, workload) in &mut servers {
            if let Some(reference) = reference.filter(|_| case.needs.waits_for_disk) {
                wait_for_disk(data, reference)?;
            }
            match workload.measure(server, plan, turn).await {
                Ok(figures) => {
                    println!("{}", case.line(server.product, &figures));
                    round.push((server.product, figures));
                }
                Err(error) => measured.record_failure(server.product, &error),
            }
        }
        Ok(round)
    });
    measured.runs = rounds.await?.into_iter().flatten().collect();
    Ok(measured)
}

async fn start_server(
    mut workload: Box<dyn Workload>,
    product: Product,
    programs: &Programs,
    plan: &Plan,
    settings: &ServerSettings,
    parent_directory: &Path,
) -> Result<(Server, Box<dyn Workload>, Option<String>)> {
    let mut server = Server::start(product, programs, settings, parent_directory).await?;
    let note = workload.prepare(&mut server, plan).await?;
    Ok((server, workload, note))
}

/// The number and model of the CPUs, the memory and the kernel.
fn machine() -> String {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let field = |text: &str, name: &str| {
        let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_default();
        line.split_once(':').map_or(String::new(), |(_, value)| value.trim().to_owned())
    };
    let processors = std::thread::available_parallelism().map_or(0, std::num::NonZero::get);
    let kib: u64 = field(&read("/proc/meminfo"), "MemTotal").trim_end_matches(" kB").parse().unwrap_or_default();
    let (model, system) = (field(&read("/proc/cpuinfo"), "model name"), read("/proc/sys/kernel/osrelease"));
    format!("{processors} × {model}, {} GiB, Linux {}", kib >> 20, system.trim())
}

fn version(program: &Path) -> String {
    let output = Command::new(program).arg("--version").output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    let text = text.lines().next().unwrap_or("unknown");
    // zot prints a line of its log.
    if let Some(commit) = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default()["commit"].as_str() {
        return format!("zot {commit}");
    }
    // Some programs print their own path first.
    text.trim_start_matches(&*program.to_string_lossy()).trim().to_owned()
}

fn now() -> String {
    let output = Command::new("date").args(["-u", "+%Y-%m-%dT%H:%M:%SZ"]).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default()
}
