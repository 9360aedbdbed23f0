//! The audit log: one JSON line in a file or on standard output for each answered request, including reads and rejected requests. Changes
//! are also recorded in the index, in their order (`registry/state/src/features/audit.rs`).
//!
//! A line is written when its response has ended. One that cannot be written is reported in the process log. Requests wait if lines arrive faster than the file can
//! take them.

use std::fs::OpenOptions;
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::StatusCode;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use crate::login::authenticate::Credentials;
use roadstead_config::Log;
use roadstead_index::Index;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::GetCredentials;
use roadstead_protocol::activity::refusals::RefusalReason;
use roadstead_types::repository_name::RepositoryName;

/// The maximum number of lines that wait to be written.
const MAX_QUEUED_AUDIT_LINES: usize = 4096;
/// The maximum number of characters that are kept of an attempted user name.
const MAX_AUDIT_NAME_CHARS: usize = 255;

/// The queues to the destinations of the lines. By default, there are none.
#[derive(Debug, Default)]
pub struct AuditLog {
    file: Option<mpsc::Sender<String>>,
    stdout: Option<mpsc::Sender<String>>,
    /// Is set when standard output is free for the lines.
    is_stdout_free: Arc<OnceLock<()>>,
}

/// One line of the audit log, as far as it is known when the response begins.
#[derive(Debug, Serialize)]
pub struct AuditLine {
    pub time: String,
    /// The `X-Request-Id` of the answer.
    pub id: String,
    /// The subject. `null` means that the caller is anonymous.
    pub who: Option<String>,
    /// The account whose login was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tried: Option<String>,
    pub from: IpAddr,
    pub action: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<RepositoryName>,
    /// A tag, a digest, or the ID of an upload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The repository that a blob is mounted from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<RepositoryName>,
    /// The account, group, policy, quota or issuer in the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    pub status: u16,
    pub allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<RefusalReason>,
    /// Bytes of the request body that were read.
    pub received: u64,
}

#[derive(Debug, Serialize)]
struct FinishedLine {
    #[serde(flatten)]
    line: Box<AuditLine>,
    /// Bytes of the response body that were sent.
    sent: u64,
    /// From the head of the request to the end of the response.
    seconds: f64,
}

/// Marks a response that claims something does not exist, because the caller may not know whether it does.
#[derive(Clone, Copy, Debug)]
pub struct Concealed;

/// The caller, as far as the request has identified it.
#[derive(Debug, Default)]
pub struct AuditedCaller {
    /// The subject.
    pub known: Option<String>,
    tried: Option<String>,
    /// The caller is known, or known to be anonymous, and its request is counted.
    pub is_identified: bool,
    /// The caller of a handler that has failed.
    pub refused: Option<Box<Caller>>,
    /// The first repository for which the caller has asked for a token.
    pub scope: Option<RepositoryName>,
    /// `None` if the request has no body.
    pub upload: Option<Arc<Upload>>,
}

/// What a request shares with its body, which is wrapped before the caller is known.
#[derive(Debug, Default)]
pub struct Upload {
    pub subject: OnceLock<String>,
    pub bytes: AtomicU64,
}

impl AuditedCaller {
    /// Records the beginning of the user name in the credentials.
    pub fn record_name(&mut self, credentials: &Credentials) {
        if let Credentials::Basic { name, .. } = credentials {
            self.tried = Some(name.chars().take(MAX_AUDIT_NAME_CHARS).collect());
        }
    }

    /// The name in a rejected login, if an account has it. Any other name may be a password that was typed in the wrong place.
    pub async fn rejected_account(&self, index: &Index, status: StatusCode) -> Option<&str> {
        // After other failures, the index may be unavailable, and the answer must not wait for it again.
        let name = self.tried.as_deref().filter(|_| self.known.is_none() && status.is_client_error())?;

        match index.query(GetCredentials { account: name.to_owned() }).await {
            Ok(account) => account.map(|_| name),
            Err(error) => {
                tracing::warn!(%error, "could not look up the account of a rejected login for the audit log");
                None
            }
        }
    }
}

impl AuditLog {
    /// The file is opened for each batch of lines, so it can be renamed at any time.
    ///
    /// # Errors
    /// If the file cannot be opened now.
    pub fn open(config: &Log) -> std::io::Result<Self> {
        let mut log = Self::default();
        if let Some(file) = config.audit.clone() {
            open(&file)?;
            log.file = Some(start_writer(move |batch| write(&file, batch)));
        }

        if config.audit_stdout {
            let is_free = Arc::clone(&log.is_stdout_free);
            log.stdout = Some(start_writer(move |batch| {
                is_free.wait();
                if let Err(error) = std::io::stdout().write_all(batch.as_bytes()) {
                    tracing::error!(%error, lines = batch.lines().count(), "could not write the audit log to standard output");
                }
            }));
        }

        Ok(log)
    }

    /// Lets the lines follow what the process has printed at its start. Until then, they wait.
    pub fn start_stdout(&self) {
        self.is_stdout_free.get_or_init(|| ());
    }

    pub const fn is_on(&self) -> bool {
        self.file.is_some() || self.stdout.is_some()
    }

    /// Waits while the lines arrive faster than they are written. Each request does that before it sends its response.
    pub async fn wait_for_room(&self) {
        for queue in self.file.iter().chain(&self.stdout) {
            drop(queue.reserve().await);
        }
    }

    /// Does not wait, since a response may end by being dropped.
    pub fn write(&self, line: Box<AuditLine>, sent: u64, duration: Duration) {
        let seconds = duration.as_micros() as f64 / 1e6;
        match serde_json::to_string(&FinishedLine { line, sent, seconds }) {
            Ok(text) => self.file.iter().chain(&self.stdout).for_each(|queue| send(queue, format!("{text}\n"))),
            Err(error) => tracing::error!(%error, "could not serialize a line of the audit log"),
        }
    }
}

/// Starts a thread that writes the lines of its queue in batches.
fn start_writer(write: impl Fn(&str) + Send + 'static) -> mpsc::Sender<String> {
    let (sender, mut lines) = mpsc::channel::<String>(MAX_QUEUED_AUDIT_LINES);
    std::thread::spawn(move || {
        while let Some(mut batch) = lines.blocking_recv() {
            while let Ok(next) = lines.try_recv() {
                batch.push_str(&next);
            }
            write(&batch);
        }
    });
    sender
}

/// The writer runs as long as the process, so its queue is never closed.
fn send(queue: &mpsc::Sender<String>, text: String) {
    if let Err(TrySendError::Full(text)) = queue.try_send(text)
        && let Ok(runtime) = tokio::runtime::Handle::try_current()
    {
        let queue = queue.clone();
        runtime.spawn(async move { queue.send(text).await });
    }
}

fn open(file: &Path) -> std::io::Result<std::fs::File> {
    OpenOptions::new().create(true).append(true).mode(0o640).open(file)
}

fn write(file: &Path, batch: &str) {
    if let Err(error) = open(file).and_then(|mut opened| opened.write_all(batch.as_bytes())) {
        tracing::error!(file = %file.display(), %error, lines = batch.lines().count(), "could not write the audit log");
    }
}
