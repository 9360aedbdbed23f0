//! A cluster of real processes that `tests/local-cluster` starts. Tests can kill, pause, wipe and restart each index
//! node and registry process. All of them stop when the cluster is dropped.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use super::Client;
use super::server::roadstead;
use super::wait::{WAIT_TIMEOUT, within};

/// A running cluster: the names of its processes, and the directory with their files.
#[derive(Debug)]
pub struct Cluster {
    directory: TempDir,
    pub index: Vec<String>,
    pub registries: Vec<String>,
    pub urls: Vec<String>,
}

impl Cluster {
    /// Starts these numbers of index nodes and registry processes, and waits until all of them are ready.
    pub fn up(nodes: usize, registries: usize, settings: &[&str]) -> Self {
        Self::up_with_binary(env!("CARGO_BIN_EXE_roadstead"), nodes, registries, settings)
    }

    pub fn up_with_binary(binary: &str, nodes: usize, registries: usize, settings: &[&str]) -> Self {
        Self::create("up", binary, nodes, registries, settings)
    }

    /// Starts three nodes and one registry process on the volumes and the store in `directory`, whose members have the port 5001 in their names.
    pub async fn on_volumes(binary: &str, directory: &Path) -> Self {
        Self::on_volumes_without(binary, directory, "").await
    }

    /// Like [`Self::on_volumes`], but the node `absent` stays down.
    pub async fn on_volumes_without(binary: &str, directory: &Path, absent: &str) -> Self {
        let cluster = Self::create("make", binary, 3, 1, &[]);
        let addresses: Vec<_> =
            cluster.index.iter().map(|node| (cluster.address(node), format!("{node}:5001"))).collect();
        for name in cluster.index.iter().chain(&cluster.registries).map(String::as_str).chain(["admin"]) {
            let file = cluster.path().join(format!("{name}.toml"));
            let text = std::fs::read_to_string(&file).unwrap();
            std::fs::write(file, addresses.iter().fold(text, |text, (made, stored)| text.replace(made, stored)))
                .unwrap();
        }
        for name in cluster.index.iter().map(String::as_str).chain(["store"]) {
            std::fs::rename(directory.join(name), cluster.data(name)).unwrap();
        }

        for name in cluster.index.iter().chain(&cluster.registries).filter(|name| *name != absent) {
            cluster.start(name);
        }
        // The index time then leaps over the age of the recording, and uploads that began before have expired.
        within(WAIT_TIMEOUT, "the leader has confirmed its clock", async || {
            let members = cluster.status()["members"].as_array().cloned().unwrap_or_default();
            members.iter().any(|member| member["leads"] == true && member["time_paused"] == false)
        })
        .await;
        within(WAIT_TIMEOUT, "the cluster serves", async || {
            let answer = cluster.client(0).request("GET", "/v2/_catalog").try_send().await;
            answer.is_ok_and(|answer| answer.status == 200)
        })
        .await;
        cluster
    }

    fn create(verb: &str, binary: &str, nodes: usize, registries: usize, settings: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut command = script(verb, directory.path());
        command.env("BINARY", binary);
        command.args(["--nodes", &nodes.to_string(), "--registries", &registries.to_string()]);
        // An administrator would close a registry that is open only by default. A later setting takes precedence.
        for setting in ["access.anonymous=delete"].iter().chain(settings) {
            command.args(["--set", setting]);
        }
        let mut cluster = Self { directory, index: Vec::new(), registries: Vec::new(), urls: Vec::new() };
        let output = command.output().unwrap();
        assert!(output.status.success(), "{}", text(&output)); // dropping `cluster` stops what was started
        let known: Value =
            serde_json::from_slice(&std::fs::read(cluster.path().join("cluster.json")).unwrap()).unwrap();
        let list = |part: &str, key: &str| -> Vec<String> {
            known[part].as_array().unwrap().iter().map(|process| process[key].as_str().unwrap().to_owned()).collect()
        };
        cluster.index = list("index", "name");
        cluster.registries = list("registry", "name");
        cluster.urls = list("registry", "url");
        cluster
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// A client of the registry process with this number, starting from 0.
    pub fn client(&self, number: usize) -> Client {
        // Longer than the registry itself waits for a quorum.
        Client::with(&self.urls[number], reqwest::Client::builder().timeout(Duration::from_secs(30)))
    }

    pub fn clients(&self) -> Vec<Client> {
        (0..self.urls.len()).map(|number| self.client(number)).collect()
    }

    fn pid(&self, name: &str) -> Pid {
        let text = std::fs::read_to_string(self.path().join(format!("{name}.pid"))).unwrap();
        Pid::from_raw(text.trim().parse().unwrap()).unwrap()
    }

    fn signal(&self, name: &str, signal: Signal) {
        kill_process(self.pid(name), signal).unwrap();
    }

    /// Sends SIGKILL and waits until all threads have exited, since the process keeps its port until then.
    pub fn kill(&self, name: &str) {
        let tasks = PathBuf::from(format!("/proc/{}/task", self.pid(name).as_raw_nonzero()));
        self.signal(name, Signal::KILL);
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while self.is_running(name) || std::fs::read_dir(&tasks).is_ok_and(|tasks| tasks.count() > 1) {
            assert!(Instant::now() < deadline, "{name} was killed but has not exited");
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    pub fn pause(&self, name: &str) {
        self.signal(name, Signal::STOP);
    }

    pub fn resume(&self, name: &str) {
        self.signal(name, Signal::CONT);
    }

    /// Sets the binary of all processes that are started from now on.
    pub fn use_binary(&self, path: &str) {
        std::fs::write(self.path().join("binary"), path).unwrap();
    }

    /// Whether a process runs.
    pub fn is_running(&self, name: &str) -> bool {
        let pid = std::fs::read_to_string(self.path().join(format!("{name}.pid"))).unwrap_or_default();
        let status = std::fs::read_to_string(format!("/proc/{}/status", pid.trim())).unwrap_or_default();
        !pid.trim().is_empty() && !status.is_empty() && !status.contains("State:\tZ")
    }

    /// Restarts a stopped process.
    pub fn start(&self, name: &str) {
        let output = script("start", self.path()).arg(name).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    }

    /// Restarts a process with environment variables.
    pub fn start_with(&self, name: &str, variables: &[(&str, &str)]) {
        let output = script("start", self.path()).arg(name).envs(variables.iter().copied()).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    }

    /// Restarts the index nodes so that [`Self::delay_fsyncs`] works.
    pub async fn prepare_slow_disks(&self) {
        let library = self.path().join("slow_disk.so");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/lib/slow_disk.c");
        let output = Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));

        for name in &self.index {
            let delay = self.path().join(format!("{name}.delay"));
            self.kill(name);
            self.start_with(
                name,
                &[("LD_PRELOAD", library.to_str().unwrap()), ("FSYNC_DELAY_FILE", delay.to_str().unwrap())],
            );
            self.wait_until_caught_up(name).await;
        }
    }

    pub fn delay_fsyncs(&self, name: &str, delay: Duration) {
        std::fs::write(self.path().join(format!("{name}.delay")), delay.as_millis().to_string()).unwrap();
    }

    /// The body of a path of a process's admin listener, such as `/readyz`.
    pub async fn admin_page(&self, name: &str, path: &str) -> String {
        let file = std::fs::read_to_string(self.path().join(format!("{name}.toml"))).unwrap();
        let address = file.lines().find_map(|line| line.strip_prefix("admin_listen = ")).unwrap().trim_matches('"');
        let answer = Client::with(&format!("http://{address}"), reqwest::Client::builder()).get(path).await;
        String::from_utf8(answer.body).unwrap()
    }

    /// Starts a process with an empty data volume of this many MiB. Only the process can see the volume, see
    /// [`Self::inside`].
    pub fn start_on_a_volume(&self, name: &str, mib: u32) {
        let script = self.path().join("on-a-volume");
        let (data, binary) = (self.data(name), env!("CARGO_BIN_EXE_roadstead"));
        let mount = format!("mount -t tmpfs -o size={mib}m none '{}' && exec '{binary}' \"$@\"", data.display());
        let text = format!(
            "#!/bin/sh\nexec unshare --map-root-user --mount sh -c \"$(cat <<'END'\n{mount}\nEND\n)\" sh \"$@\"\n"
        );
        std::fs::write(&script, text).unwrap();
        std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
        self.use_binary(script.to_str().unwrap());
        self.start(name);
        self.use_binary(binary);
    }

    /// The path of a file in the mount namespace of the process, where a volume may be mounted at its data directory.
    pub fn inside(&self, name: &str, path: &Path) -> PathBuf {
        let root = Path::new("/proc").join(self.pid(name).as_raw_nonzero().to_string()).join("root");
        root.join(path.strip_prefix("/").unwrap())
    }

    /// Sends SIGTERM and waits until the process has exited.
    pub fn stop(&self, name: &str) {
        let output = script("stop", self.path()).arg(name).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    }

    pub fn data(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    /// Deletes all data of a node.
    pub fn wipe(&self, name: &str) {
        std::fs::remove_dir_all(self.data(name)).unwrap();
        std::fs::create_dir(self.data(name)).unwrap();
    }

    pub fn log(&self, name: &str) -> String {
        std::fs::read_to_string(self.path().join(format!("{name}.log"))).unwrap()
    }

    /// The address at which an index node is reached by its peers.
    pub fn address(&self, name: &str) -> String {
        let file = std::fs::read_to_string(self.path().join(format!("{name}.toml"))).unwrap();
        let line = file.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
        line.trim_matches('"').to_owned()
    }

    /// Runs `roadstead index …` with the certificate of the administrator.
    pub fn admin(&self, arguments: &[&str]) -> Output {
        self.admin_command(arguments).output().unwrap()
    }

    /// The command of [`Self::admin`], before it is started.
    pub fn admin_command(&self, arguments: &[&str]) -> Command {
        let mut command = roadstead();
        command.arg("index").args(arguments).arg("--config").arg(self.path().join("admin.toml"));
        command
    }

    /// Runs [`Self::admin`], which must succeed, and returns its stdout.
    pub fn admin_ok(&self, arguments: &[&str]) -> String {
        self.administer(&[&["index"], arguments].concat())
    }

    /// Runs any command with the certificate of the administrator.
    pub fn command(&self, arguments: &[&str]) -> Output {
        roadstead().args(arguments).arg("--config").arg(self.path().join("admin.toml")).output().unwrap()
    }

    /// Runs any command with the certificate of the administrator. It must succeed. Returns its stdout.
    pub fn administer(&self, arguments: &[&str]) -> String {
        self.administer_with_input(arguments, "")
    }

    pub fn administer_with_input(&self, arguments: &[&str], input: &str) -> String {
        let mut command = roadstead();
        command.args(arguments).arg("--config").arg(self.path().join("admin.toml"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// The output of `roadstead index status --json`.
    pub fn status(&self) -> Value {
        serde_json::from_slice(&self.admin(&["status", "--json"]).stdout).unwrap_or(Value::Null)
    }

    /// The name of the leader. Waits for an election if there is none.
    pub async fn leader(&self) -> String {
        let mut leader_name = None;
        within(WAIT_TIMEOUT, "the cluster has a leader", async || {
            let status = self.status();
            let members = status["members"].as_array().cloned().unwrap_or_default();
            let leader = members.iter().find(|member| member["leads"] == true);
            leader_name = leader.and_then(|member| Some(member["name"].as_str()?.split(':').next()?.to_owned()));
            leader_name.is_some()
        })
        .await;
        leader_name.unwrap()
    }

    /// Runs `index transfer` until it succeeds, and returns its stdout. An attempt fails if the successor is stalled for an
    /// election timeout.
    pub async fn transfer(&self, arguments: &[&str]) -> String {
        let mut stdout = Vec::new();
        within(WAIT_TIMEOUT, "the leadership is transferred", async || {
            let output = self.admin(&[&["transfer"], arguments].concat());
            eprintln!("{}", text(&output));
            stdout = output.stdout;
            output.status.success()
        })
        .await;
        String::from_utf8(stdout).unwrap()
    }

    /// Waits until a node that was started without data responds, so that it can be added.
    pub async fn wait_until_empty(&self, name: &str) {
        let address = self.address(name);
        within(WAIT_TIMEOUT, format!("{name} responds as an empty node"), async || {
            assert!(self.is_running(name), "{name} has exited: {}", self.log(name));
            let members = self.status()["members"].as_array().cloned().unwrap_or_default();
            members.iter().any(|member| member["name"] == address.as_str() && member["role"] == "empty")
        })
        .await;
    }

    /// Waits until a node has applied all entries that the leader has now. Clients may add more meanwhile.
    pub async fn wait_until_caught_up(&self, name: &str) {
        let address = self.address(name);
        let mut end = None;
        within(WAIT_TIMEOUT, format!("{name} has caught up"), async || {
            let status = self.status();
            let members = status["members"].as_array().cloned().unwrap_or_default();
            let Some(leader) = members.iter().find(|member| member["leads"] == true) else { return false };
            // A new leader can have a shorter log.
            end = end.into_iter().chain(leader["end"].as_u64()).min();
            let mut mine = members.iter().filter(|member| member["name"] == address.as_str());
            end.is_some() && mine.any(|member| member["applied"].as_u64() >= end)
        })
        .await;
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // A paused process does not react to SIGTERM.
        for name in self.index.iter().chain(&self.registries) {
            if let Ok(text) = std::fs::read_to_string(self.path().join(format!("{name}.pid")))
                && let Some(pid) = text.trim().parse().ok().and_then(Pid::from_raw)
            {
                let _ = kill_process(pid, Signal::KILL);
            }
        }
        let _ = script("down", self.path()).output();
    }
}

fn script(verb: &str, directory: &Path) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/local-cluster"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ROADSTEAD_")) {
        command.env_remove(name);
    }
    command.env("BINARY", env!("CARGO_BIN_EXE_roadstead")).arg(verb).arg("--dir").arg(directory);
    command
}

/// The binary of the previous release.
pub fn released() -> String {
    std::env::var("RELEASED").expect("RELEASED names no binary; `make test-system ONLY=upgrades` builds it")
}

pub fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}
