//! The products that are compared: how to start each of them, on a directory or on S3.

mod cluster;
mod distribution;
pub mod minimal;
mod roadstead;
mod zot;

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt as _;

use crate::http::Endpoint;
use crate::process::{Process, free_port};
use crate::s3::{S3, Store};
use crate::tls::Certificate;

pub use cluster::{Cluster, NODES};
pub use roadstead::{BUCKET_PREFIX, MIRROR, mirror_settings, roadstead_settings};

/// A product, with its durability settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Product {
    Roadstead,
    Distribution,
    ZotCommit,
    Zot,
    /// Not a registry. Compared for replicated writes only.
    Etcd,
    /// An earlier build of roadstead.
    Before,
    /// Not a registry: see [`minimal`].
    Minimal,
}

impl Product {
    pub const ALL: [Self; 7] =
        [Self::Roadstead, Self::Distribution, Self::ZotCommit, Self::Zot, Self::Etcd, Self::Before, Self::Minimal];
    pub const REGISTRIES: [Self; 4] = [Self::Roadstead, Self::Distribution, Self::ZotCommit, Self::Zot];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Roadstead => "roadstead",
            Self::Distribution => "distribution",
            Self::ZotCommit => "zot, commit",
            Self::Zot => "zot",
            Self::Etcd => "etcd",
            Self::Before => "before",
            Self::Minimal => "minimal server",
        }
    }

    /// What is synced to disk when a push is acknowledged.
    pub const fn durability(self) -> &'static str {
        match self {
            Self::Roadstead | Self::Before => "blobs and the log of the index are synced",
            Self::Distribution => "files are synced, their directories are not",
            Self::ZotCommit => "blobs and manifests are synced (`commit: true`)",
            Self::Zot => "nothing is synced (the default)",
            Self::Etcd => "the log is synced on a majority of the members",
            Self::Minimal => "the file is synced",
        }
    }
}

/// Paths of the binaries. Products without a binary are left out of the comparison.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Programs {
    /// The release build of `roadstead`.
    #[arg(long, value_parser = program)]
    pub roadstead: PathBuf,
    /// An earlier release build of `roadstead`, with which P46 compares it.
    #[arg(long, value_parser = program)]
    pub before: Option<PathBuf>,
    /// This program, which is also the minimal server.
    #[arg(skip)]
    pub minimal: Option<PathBuf>,
    /// The `registry` program of distribution.
    #[arg(long, value_parser = program)]
    pub distribution: Option<PathBuf>,
    /// The zot program.
    #[arg(long, value_parser = program)]
    pub zot: Option<PathBuf>,
    /// The etcd program, built from `tests/benchmarks/etcd`.
    #[arg(long, value_parser = program)]
    pub etcd: Option<PathBuf>,
    /// The script that starts a roadstead cluster: `tests/local-cluster`.
    #[arg(long, value_parser = program)]
    pub local_cluster: Option<PathBuf>,
    /// The versitygw program, the S3 server for the cases that need one.
    #[arg(long, value_parser = program)]
    pub versitygw: Option<PathBuf>,
    /// The crane program, with which a replication is compared.
    #[arg(long, value_parser = program)]
    pub crane: Option<PathBuf>,
    /// The skopeo program, for the same.
    #[arg(long, value_parser = program)]
    pub skopeo: Option<PathBuf>,
}

/// Refuses a path that cannot be run, so that a wrong argument does not count as a failure of the product.
fn program(path: &str) -> Result<PathBuf, String> {
    let can_run = std::fs::metadata(path).is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0);
    if can_run { Ok(path.into()) } else { Err("not an executable file".to_owned()) }
}

impl Programs {
    pub fn of(&self, product: Product) -> Option<&Path> {
        match product {
            Product::Roadstead => Some(&self.roadstead),
            Product::Distribution => self.distribution.as_deref(),
            Product::Zot | Product::ZotCommit => self.zot.as_deref(),
            Product::Etcd => self.etcd.as_deref(),
            Product::Before => self.before.as_deref(),
            Product::Minimal => self.minimal.as_deref(),
        }
    }
}

/// The environment of a server.
#[derive(Clone, Debug, Default)]
pub struct ServerSettings {
    pub certificate: Option<Certificate>,
    /// Stores blobs on an S3 server of its own, with this added latency.
    pub s3: Option<Duration>,
    /// Stores blobs in this bucket, which several processes may share.
    pub bucket: Option<S3>,
    /// The server runs on the first CPU only, and the clients on the others.
    pub is_pinned: bool,
    /// Collects garbage continuously, in products that support it.
    pub reclaims: bool,
    /// The grace period of roadstead, in seconds.
    pub grace: Option<u64>,
    /// Allows nothing without an account. Only roadstead supports it here.
    pub needs_accounts: bool,
    /// May copy from this machine.
    pub replicates: bool,
    /// Mirrors the registry at this address.
    pub upstream: Option<SocketAddr>,
    /// The data directory, if several processes share one.
    pub shared_data: Option<PathBuf>,
    /// More settings of roadstead, as `section.key=value`.
    pub more: Vec<String>,
}

/// A running registry, which stops when this is dropped.
pub struct Server {
    pub product: Product,
    pub endpoint: Endpoint,
    pub process: Process,
    /// The S3 server with its blobs, if any.
    pub store: Option<Store>,
    start: StartOptions,
}

const SERVER_START_TIMEOUT: Duration = Duration::from_mins(2);

impl Server {
    pub async fn start(
        product: Product,
        programs: &Programs,
        settings: &ServerSettings,
        parent_directory: &Path,
    ) -> Result<Self> {
        let program =
            programs.of(product).with_context(|| format!("no program given for {}", product.name()))?.to_owned();
        let directory = tempfile::Builder::new().prefix(&format!("{product:?}-")).tempdir_in(parent_directory)?;
        let data = settings.shared_data.clone().unwrap_or_else(|| directory.path().join("data"));
        std::fs::create_dir_all(&data)?;
        let store = match (settings.s3, &programs.versitygw) {
            (None, _) => None,
            (Some(_), None) => bail!("no program given for versitygw"),
            (Some(latency), Some(versitygw)) => Some(Store::start(versitygw, directory.path(), latency).await?),
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
        let endpoint = Endpoint { address, tls: settings.certificate.as_ref().map(Certificate::client) };
        let start = StartOptions {
            program,
            programs: programs.clone(),
            directory,
            data,
            port: address.port(),
            settings: settings.clone(),
            s3: store.as_ref().map(|store| store.access.clone()).or_else(|| settings.bucket.clone()),
        };
        let process = start.process(product)?;
        let mut server = Self { product, endpoint, process, store, start };
        server.wait_until_ready().await?;
        Ok(server)
    }

    /// Starts another, empty registry with the same settings.
    pub async fn another(&self) -> Result<Self> {
        self.another_with(&self.start.settings).await
    }

    pub async fn another_with(&self, settings: &ServerSettings) -> Result<Self> {
        let StartOptions { programs, directory, .. } = &self.start;
        Self::start(self.product, programs, settings, directory.path().parent().context("no parent directory")?).await
    }

    pub const fn programs(&self) -> &Programs {
        &self.start.programs
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.start.data
    }

    /// Runs a command of roadstead's administrator on this server, and returns its output.
    pub async fn administer(&self, arguments: &[&str], input: &str) -> Result<String> {
        let mut command = tokio::process::Command::new(&self.start.program);
        command.args(arguments).arg("--data").arg(&self.start.data);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        child.stdin.take().context("the command has no input")?.write_all(input.as_bytes()).await?;
        let output = child.wait_with_output().await?;
        ensure!(output.status.success(), "{arguments:?} failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    /// Kills the server, as in a crash, and starts it again. Returns the time from the start until it serves requests.
    pub async fn crash_and_restart(&mut self) -> Result<Duration> {
        self.process.kill().await?;
        let started_at = Instant::now();
        self.process = self.start.process(self.product)?;
        self.wait_until_ready().await?;
        Ok(started_at.elapsed())
    }

    async fn wait_until_ready(&mut self) -> Result<()> {
        let started_at = Instant::now();
        loop {
            if let Ok(mut connection) = self.endpoint.connect().await
                && let Ok(response) = connection.get("/v2/").await
                && matches!(response.status, StatusCode::OK | StatusCode::UNAUTHORIZED)
            {
                return Ok(());
            }
            if self.process.has_ended()? || started_at.elapsed() > SERVER_START_TIMEOUT {
                let log = std::fs::read_to_string(self.start.directory.path().join(LOG_FILE)).unwrap_or_default();
                bail!("{} did not start: {}", self.product.name(), log.lines().last().unwrap_or("its log is empty"));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

/// The log file in the server's directory.
const LOG_FILE: &str = "log";

/// Everything that is needed to start the server again.
struct StartOptions {
    program: PathBuf,
    programs: Programs,
    /// Contains the data, the configuration and the log. Removed when this is dropped.
    directory: tempfile::TempDir,
    data: PathBuf,
    port: u16,
    settings: ServerSettings,
    s3: Option<S3>,
}

impl StartOptions {
    fn process(&self, product: Product) -> Result<Process> {
        let command = match product {
            Product::Roadstead | Product::Before => roadstead::command(self)?,
            Product::Minimal => minimal::command(self)?,
            Product::Distribution => distribution::command(self)?,
            Product::ZotCommit => zot::command(self, true)?,
            Product::Zot => zot::command(self, false)?,
            Product::Etcd => bail!("etcd is not a registry"),
        };
        Process::start(command, &self.directory.path().join(LOG_FILE), self.settings.is_pinned)
    }
}
