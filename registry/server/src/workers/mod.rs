//! What the background work of the leader has in common. [`crate::features::start_workers`] lists that work.
//!
//! Workers keep their state in the index, so another leader goes on where this one stopped. A failure is logged and the work is repeated.

mod metrics;
pub(crate) mod pace;

use std::time::Duration;

pub use metrics::WorkerMetrics;
use roadstead_config::telemetry::LogDedup;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::command::{Command, Outcome};
use roadstead_protocol::retention::ListRetentions;
use roadstead_protocol::upkeep::{GetUpkeep, UpkeepCommand, UpkeepRevisions};
use roadstead_protocol::webhook::ListWebhooks;

/// How often to look whether this node leads, and whether a definition has changed.
pub(crate) const WORKER_POLL_INTERVAL: Duration = Duration::from_millis(250);
const METRICS_INTERVAL: Duration = Duration::from_secs(5);

/// What the work needs.
#[derive(Clone, Debug)]
pub struct WorkerContext {
    pub index: Index,
    pub metrics: WorkerMetrics,
}

impl WorkerContext {
    /// When the definitions were changed. `None` means that this node does not lead.
    pub(crate) async fn revisions(&self) -> Option<UpkeepRevisions> {
        if !self.index.is_leader() {
            return None;
        }
        self.index.query_allow_stale(GetUpkeep).await.ok().map(|found| found.answer)
    }

    pub(crate) async fn submit(&self, who: Option<&str>, command: UpkeepCommand) -> Result<Outcome, IndexError> {
        self.index.submit(who, Command::Upkeep(Box::new(command))).await
    }

    /// Keeps the gauges up to date. Only the leader has them.
    pub(crate) async fn report(&self) {
        loop {
            let revisions = self.revisions().await.unwrap_or_default();
            let (mut retentions, mut webhooks) = (Vec::new(), Vec::new());
            if revisions.retentions > 0 {
                retentions = self.index.query(ListRetentions { now: self.index.time() }).await.unwrap_or_default();
            }
            if revisions.webhooks > 0 {
                webhooks = self.index.query(ListWebhooks).await.unwrap_or_default();
            }
            self.metrics.set_gauges(&retentions, &webhooks);
            tokio::time::sleep(METRICS_INTERVAL).await;
        }
    }
}

pub(crate) fn log_failure(log: &LogDedup, work: &str, error: IndexError) {
    let error = format!("{:#}", anyhow::Error::from(error));
    if log.is_due(&error) {
        tracing::warn!(work, error, "could not finish; trying again");
    }
}
