//! A cluster of roadstead with three index nodes, started by `tests/local-cluster`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use tokio::process::Command;

use super::Programs;
use crate::http::Endpoint;
use crate::process::kill_process;

pub const NODES: usize = 3;

/// A roadstead cluster, which stops when this is dropped.
pub struct Cluster<'a> {
    script: &'a Path,
    roadstead: PathBuf,
    directory: PathBuf,
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        let mut down = std::process::Command::new(self.script);
        let _ = down.args(["down", "--dir"]).arg(&self.directory).stdout(Stdio::null()).stderr(Stdio::null()).status();
    }
}

#[derive(Deserialize)]
struct Status {
    members: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    name: String,
    leads: bool,
}

#[derive(Deserialize)]
struct Processes {
    registry: Vec<RegistryProcess>,
}

#[derive(Deserialize)]
struct RegistryProcess {
    url: String,
}

impl<'a> Cluster<'a> {
    pub fn new(programs: &Programs, script: &'a Path, parent_directory: &Path) -> Result<Self> {
        let roadstead = std::path::absolute(&programs.roadstead)?;
        Ok(Self { script, roadstead, directory: parent_directory.join("cluster") })
    }

    /// Returns the addresses of the registry processes.
    pub async fn start(&self, registries: usize, settings: &[String]) -> Result<Vec<Endpoint>> {
        let mut up = Command::new(self.script);
        up.args(["up", "--nodes", &NODES.to_string(), "--registries", &registries.to_string(), "--dir"])
            .arg(&self.directory);
        up.args(["--set", "access.anonymous=delete"]);
        up.args(settings.iter().flat_map(|setting| ["--set", setting]));
        up.args(["--set", "log.filter=error"]).env("BINARY", &self.roadstead).stdin(Stdio::null());
        // The processes of the cluster inherit its output, so a pipe would never close.
        let log_path = self.directory.join("up.log");
        std::fs::create_dir_all(&self.directory)?;
        let file = std::fs::File::create(&log_path)?;
        let status = up.stdout(file.try_clone()?).stderr(file).status().await?;
        let text = std::fs::read_to_string(&log_path)?;
        ensure!(status.success(), "could not start the cluster: {text}");
        let processes: Processes = serde_json::from_slice(&std::fs::read(self.directory.join("cluster.json"))?)?;
        let endpoint = |process: RegistryProcess| {
            Ok(Endpoint { address: process.url.trim_start_matches("http://").parse()?, tls: None })
        };
        processes.registry.into_iter().map(endpoint).collect()
    }

    /// Runs a command of the administrator, and returns its output.
    pub async fn administer(&self, arguments: &[&str]) -> Result<Vec<u8>> {
        let mut command = Command::new(&self.roadstead);
        let output = command.args(arguments).arg("--config").arg(self.directory.join("admin.toml")).output().await?;
        ensure!(output.status.success(), "{arguments:?} failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(output.stdout)
    }

    pub fn process_id(&self, name: &str) -> Result<u32> {
        Ok(std::fs::read_to_string(self.directory.join(format!("{name}.pid")))?.trim().parse()?)
    }

    pub fn registry_id(&self, registry: usize) -> Result<u32> {
        self.process_id(&format!("registry-{}", registry + 1))
    }

    /// Kills a registry process, and starts one with an empty data directory in its place.
    pub async fn replace_registry(&self, registry: usize) -> Result<()> {
        let name = format!("registry-{}", registry + 1);
        kill_process(self.registry_id(registry)?)?;
        // Waits for its end.
        self.run("stop", &name, &[]).await?;
        std::fs::remove_dir_all(self.directory.join(&name))?;
        std::fs::create_dir(self.directory.join(&name))?;
        self.run("start", &name, &[]).await
    }

    async fn run(&self, verb: &str, name: &str, environment: &[(&str, &Path)]) -> Result<()> {
        let mut script = Command::new(self.script);
        script.args([verb, name, "--dir"]).arg(&self.directory).envs(environment.iter().copied());
        ensure!(script.stderr(Stdio::null()).status().await?.success(), "could not {verb} {name}");
        Ok(())
    }

    /// Restarts the index nodes so that [`Self::delay_fsyncs`] works.
    pub async fn prepare_slow_disks(&self) -> Result<()> {
        let library = self.directory.join("slow_disk.so");
        let source = self.script.with_file_name("lib/slow_disk.c");
        let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source).status().await?;
        ensure!(built.success(), "could not build {}", library.display());

        for name in node_names() {
            self.run("stop", &name, &[]).await?;
            self.run("start", &name, &[("LD_PRELOAD", &library), ("FSYNC_DELAY_FILE", &self.delay_file(&name))])
                .await?;
        }
        Ok(())
    }

    fn delay_file(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.delay"))
    }

    pub fn delay_fsyncs(&self, name: &str, delay: Duration) -> Result<()> {
        Ok(std::fs::write(self.delay_file(name), delay.as_millis().to_string())?)
    }

    /// The names of the index nodes, the leader first.
    pub async fn nodes_by_role(&self) -> Result<Vec<String>> {
        let status: Status = serde_json::from_slice(&self.administer(&["index", "status", "--json"]).await?)?;
        let leader = status.members.into_iter().find(|member| member.leads).context("the index has no leader")?;
        let mut names: Vec<_> = node_names().collect();
        names.sort_by_key(|name| Some(name.as_str()) != leader.name.split(':').next());
        Ok(names)
    }

    pub async fn leader(&self) -> Result<u32> {
        self.process_id(&self.nodes_by_role().await?[0])
    }
}

fn node_names() -> impl Iterator<Item = String> {
    (1..=NODES).map(|number| format!("index-{number}"))
}
