//! A registry process that tests can stop, kill, pause and restart.

use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::Client;
use super::wait::{WAIT_TIMEOUT, within};

/// Options of a server. Ports are always assigned by the system.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Settings in the form `section.key=value`.
    pub set: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// The maximum number of open files of the process.
    pub open_files: Option<u32>,
    /// The limit of its writable memory.
    pub memory_mib: Option<u32>,
    /// Puts the data on a new volume of this many MiB. Only the process can see it, see [`Server::inside`].
    pub volume_mib: Option<u32>,
    /// The data directory. `None` means a new one that is deleted with the server.
    pub data: Option<PathBuf>,
    /// The binary. `None` means the one of this build.
    pub binary: Option<String>,
    /// Leaves `access.anonymous` unset. Otherwise everyone may do everything, unless a setting or a variable says otherwise.
    pub has_default_access: bool,
}

impl Options {
    pub fn set(settings: &[&str]) -> Self {
        Self { set: settings.iter().map(ToString::to_string).collect(), ..Self::default() }
    }
}

impl Options {
    /// Sets [`Self::volume_mib`].
    pub fn on_a_volume(mut self, mib: u32) -> Self {
        self.volume_mib = Some(mib);
        self
    }
}

/// A running `roadstead serve`. It is killed when it is dropped.
#[derive(Debug)]
pub struct Server {
    options: Options,
    directory: Option<TempDir>,
    process: Option<Process>,
}

#[derive(Debug)]
struct Process {
    child: Child,
    url: String,
    admin_url: String,
    client: Client,
    log: Arc<Mutex<String>>,
}

impl Server {
    /// Starts a server with the defaults and waits until it is ready.
    pub async fn start() -> Self {
        Self::with(Options::default()).await
    }

    pub async fn with(options: Options) -> Self {
        let server = Self::unready(options);
        server.wait_until_ready().await;
        server
    }

    /// Starts a server that wants so many times the space that is free.
    pub async fn wanting_space(times: u64, data: &Path) -> Self {
        let volume = rustix::fs::statvfs(data).unwrap();
        let setting = format!("server.min_free_bytes={}", times * volume.f_bavail * volume.f_frsize);
        let server = Self::unready(Options { data: Some(data.into()), ..Options::set(&[&setting]) });
        within(WAIT_TIMEOUT, "it answers", async || server.client().get("/v2/").await.status != 503).await;
        server
    }

    /// Starts a server without waiting until it is ready.
    pub fn unready(options: Options) -> Self {
        Self::try_start(options).unwrap_or_else(|log| panic!("the server did not start:\n{log}"))
    }

    /// Like [`Self::unready`]. The error is the log of a process that has exited instead.
    pub fn try_start(options: Options) -> Result<Self, String> {
        let directory = options.data.is_none().then(|| tempfile::tempdir().unwrap());
        let mut server = Self { options, directory, process: None };
        server.launch().map(|()| server)
    }

    /// Starts the process and reads the addresses that it prints.
    fn launch(&mut self) -> Result<(), String> {
        let mut command = command(self.data(), &self.options);
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let log = Arc::new(Mutex::new(String::new()));
        let collecting = collect(child.stderr.take().unwrap(), Arc::clone(&log));

        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut next = |intro: &str| Some(lines.next()?.ok()?.strip_prefix(intro)?.to_owned());
        let Some((url, admin_url)) = next("roadstead is listening on ").zip(next("health and metrics are on ")) else {
            let _ = child.kill();
            child.wait().unwrap();
            collecting.join().unwrap();
            return Err(log.lock().unwrap().clone());
        };

        let client = Client::with(&url, reqwest::Client::builder().danger_accept_invalid_certs(true));
        self.process = Some(Process { child, url, admin_url, client, log });
        Ok(())
    }

    async fn wait_until_ready(&self) {
        let client = Client::new(self.admin_url());
        let what = fmt::from_fn(|f| write!(f, "the server is ready\n{}", self.log()));
        within(WAIT_TIMEOUT, what, async || {
            client.request("GET", "/readyz").try_send().await.is_ok_and(|answer| answer.status.is_success())
        })
        .await;
    }

    fn process(&self) -> &Process {
        self.process.as_ref().expect("the server runs")
    }

    /// The address of the API, such as `http://127.0.0.1:40123`.
    pub fn url(&self) -> &str {
        &self.process().url
    }

    /// Host and port of the API.
    pub fn address(&self) -> &str {
        self.url().split_once("://").unwrap().1
    }

    pub fn admin_url(&self) -> &str {
        &self.process().admin_url
    }

    pub fn client(&self) -> &Client {
        &self.process().client
    }

    pub fn data(&self) -> &Path {
        match (&self.options.data, &self.directory) {
            (Some(data), _) => data,
            (None, Some(directory)) => directory.path(),
            (None, None) => unreachable!("one of them is set at the start"),
        }
    }

    /// The path of a file in the mount namespace of the process, where a volume may be mounted at its data directory.
    pub fn inside(&self, path: &Path) -> PathBuf {
        Path::new("/proc").join(self.pid().to_string()).join("root").join(path.strip_prefix("/").unwrap())
    }

    pub fn pid(&self) -> u32 {
        self.process().child.id()
    }

    /// The log output of the process so far.
    pub fn log(&self) -> String {
        self.process().log.lock().unwrap().clone()
    }

    /// The resident memory of the process.
    pub fn resident_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
        line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() << 10
    }

    /// Sends a GET request to the admin listener, and returns the status and the body.
    pub async fn admin(&self, path: &str) -> (u16, String) {
        let answer = Client::new(self.admin_url()).get(path).await;
        (answer.status.as_u16(), String::from_utf8(answer.body).unwrap())
    }

    /// The value of the first metric whose line starts with `name`, which can include labels.
    pub async fn metric(&self, name: &str) -> Option<f64> {
        let (_, text) = self.admin("/metrics").await;
        let line = text.lines().find(|line| line.starts_with(name))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    /// Waits until the garbage collector has looked for abandoned uploads. The mock of S3 reports each running upload as one.
    pub async fn wait_for_first_abort_of_uploads(&self) {
        let calls = r#"roadstead_store_calls_total{operation="abort_stale""#;
        within(WAIT_TIMEOUT, "abandoned uploads were looked for", async || self.metric(calls).await.is_some()).await;
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.pid().cast_signed()).unwrap(), signal).unwrap();
    }

    /// Sends SIGKILL. Data that is not durable is lost.
    pub fn kill(&mut self) {
        let mut process = self.process.take().expect("the server runs");
        process.child.kill().unwrap();
        process.child.wait().unwrap();
    }

    /// Sends SIGSTOP. The process accepts no data until [`Self::resume`], but its connections stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Sends SIGTERM and waits until the process has exited.
    pub async fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait_for_exit().await
    }

    /// Waits until the process has exited.
    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        let mut process = self.process.take().expect("the server runs");
        let mut status = None;
        within(WAIT_TIMEOUT, "the process exits", async || {
            status = process.child.try_wait().unwrap();
            status.is_some()
        })
        .await;
        status.unwrap()
    }

    /// Restarts the server with the same data, after [`Self::kill`] or [`Self::terminate`].
    pub async fn restart(&mut self) {
        self.restart_unready();
        self.wait_until_ready().await;
    }

    /// Like [`Self::restart`], without waiting until the server is ready.
    pub fn restart_unready(&mut self) {
        assert!(self.process.is_none(), "the server still runs");
        self.launch().unwrap_or_else(|log| panic!("the server did not start:\n{log}"));
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.child.kill();
            let _ = process.child.wait();
        }
        if let Some(recordings) = std::env::var_os("RECORDED_HISTORIES") {
            record_log(self.data(), Path::new(&recordings));
        }
    }
}

/// Keeps the log of the index for the samples of a release: see `registry/index/src/tests/samples/histories.rs`.
fn record_log(data: &Path, recordings: &Path) {
    let thread = std::thread::current();
    let name = |number| recordings.join(format!("{}-{number}", thread.name().unwrap_or_default()));
    let copy = (1..u32::MAX).map(name).find(|copy| !copy.exists()).unwrap();
    // A process without an index has no log.
    let _ = Command::new("cp").args(["-r", "--sparse=always"]).arg(data.join("index/log")).arg(copy).output();
}

/// The command `roadstead` without the environment variables that hold its settings, or credentials for Azure or Google.
pub fn roadstead() -> Command {
    clean(env!("CARGO_BIN_EXE_roadstead"))
}

fn clean(binary: &str) -> Command {
    let mut command = Command::new(binary);
    let is_read = |name: &str| ["ROADSTEAD_", "AZURE_", "GOOGLE_"].iter().any(|prefix| name.starts_with(prefix));
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_read(&name.to_string_lossy())) {
        command.env_remove(name);
    }
    // A test must never reach the registry to which its developer has logged in.
    command.env("XDG_CONFIG_HOME", "/nonexistent").env("DOCKER_CONFIG", "/nonexistent");
    command
}

/// The binary with fail points, deliberate bugs and one more feature level.
pub fn faulty_binary() -> String {
    std::env::var("FAULTY").expect("FAULTY names no binary; run `make test-system ONLY=faults`, which builds it")
}

fn command(data: &Path, options: &Options) -> Command {
    let binary = options.binary.as_deref().unwrap_or(env!("CARGO_BIN_EXE_roadstead"));
    let files = options.open_files.map(|files| format!("-n {files}"));
    let memory = options.memory_mib.map(|mib| format!("-d {}", mib << 10));
    let mut command = match (options.volume_mib, files.or(memory)) {
        (None, None) => clean(binary),
        (None, Some(limit)) => {
            let mut command = Command::new("sh");
            let script = format!("ulimit {limit} && exec \"$0\" \"$@\"");
            command.args(["-c", &script, binary]);
            command
        }
        (Some(mib), _) => on_a_volume(binary, data, mib),
    };
    command.arg("serve").args(["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]).arg("--data").arg(data);
    if !options.has_default_access {
        command.env("ROADSTEAD_ACCESS_ANONYMOUS", "delete");
    }
    for setting in &options.set {
        command.args(["--set", setting]);
    }
    command.envs(options.environment.iter().map(|(name, value)| (name, value)));
    command
}

/// The command `roadstead` in its own mount namespace, with a small volume mounted at `data`. The user namespace makes
/// root permissions unnecessary. Each program replaces the previous one, so the started process is the server.
fn on_a_volume(binary: &str, data: &Path, mib: u32) -> Command {
    let mut command = Command::new("unshare");
    let script = format!("mount -t tmpfs -o size={mib}m none \"$0\" && exec \"$@\"");
    command.args(["--map-root-user", "--mount", "sh", "-c", &script]).arg(data).arg(binary);
    command
}

fn collect(mut from: impl Read + Send + 'static, into: Arc<Mutex<String>>) -> std::thread::JoinHandle<()> {
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            into.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..count]));
        }
    })
}
