//! Runs the background work of the leader. [`crate::features::start_workers`] and [`crate::reclaim`] list that work.
//!
//! A `Job` is repeated while this node leads, and `pace` limits its share of the time. `follower` is the job that delivers events. All
//! keep their state in the index, so another leader goes on where this one stopped.

pub(crate) mod follower;
mod metrics;
pub(crate) mod pace;
mod scan_metrics;

use std::time::Duration;

pub use metrics::WorkerMetrics;
use roadstead_config::telemetry::LogDedup;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::command::{Command, Outcome};
use roadstead_protocol::worker::WorkerCommand;

/// How often to look whether this node leads, and whether a definition has changed.
pub(crate) const WORKER_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What the work needs.
#[derive(Clone, Debug)]
pub struct WorkerContext {
    pub index: Index,
    pub metrics: WorkerMetrics,
}

impl WorkerContext {
    pub(crate) async fn submit(&self, who: Option<&str>, command: WorkerCommand) -> Result<Outcome, IndexError> {
        self.index.submit(who, Command::Worker(Box::new(command))).await
    }
}

/// Work that only the leader does.
pub(crate) trait Job {
    /// The name of the work in the log.
    const NAME: &str;

    /// Does what is due. A failure is logged, and the next run tries again.
    fn run(&mut self, index: &Index) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Called instead of `run` while another node leads.
    fn stand_by(&mut self) {}
}

/// Runs a job forever, with a pause after each run.
pub(crate) async fn repeat<J: Job>(index: &Index, pause: Duration, mut job: J) {
    let log = LogDedup::new();
    loop {
        if !index.is_leader() {
            job.stand_by();
        } else if let Err(error) = job.run(index).await {
            log_failure(&log, J::NAME, error);
        }
        tokio::time::sleep(pause).await;
    }
}

pub(crate) fn log_failure(log: &LogDedup, work: &str, error: impl Into<anyhow::Error>) {
    let error = format!("{:#}", error.into());
    if log.is_due(&format!("{work}: {error}")) {
        tracing::warn!(work, error, "could not finish; trying again");
    }
}
