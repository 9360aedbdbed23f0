//! The metrics of retention and webhooks.

use std::time::Duration;

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry};

use super::scan_metrics::ScanMetrics;
use super::{Job, repeat};
use roadstead_index::Index;
use roadstead_protocol::retention::{ListRetentions, RetentionView};
use roadstead_protocol::webhook::{ListWebhooks, WebhookRecord};
use roadstead_protocol::worker::GetRevisions;

const GAUGE_INTERVAL: Duration = Duration::from_secs(5);

/// Clones share the same counters.
#[derive(Clone, Debug)]
pub struct WorkerMetrics {
    pub(crate) passes: IntCounter,
    pub(crate) deleted_tags: IntCounter,
    pub(crate) deleted_manifests: IntCounter,
    pub(crate) attempts: IntCounterVec,
    scans: ScanMetrics,
    over_limit: IntGaugeVec,
    paused: IntGaugeVec,
    pending: IntGaugeVec,
    failures: IntGaugeVec,
    failing: IntGaugeVec,
}

impl WorkerMetrics {
    /// # Errors
    /// If a name is already registered.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str| {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone())).map(|()| counter)
        };
        let gauge = |name: &str, label: &str, help: &str| {
            let gauge = IntGaugeVec::new(Opts::new(name, help), &[label])?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        let attempts = Opts::new("roadstead_webhook_attempts_total", "Attempts to deliver an event");
        let attempts = IntCounterVec::new(attempts, &["webhook", "result"])?;
        registry.register(Box::new(attempts.clone()))?;
        Ok(Self {
            passes: counter("roadstead_retention_passes_total", "Finished passes of retention over all repositories")?,
            deleted_tags: counter("roadstead_retention_deleted_tags_total", "Tags deleted by retention")?,
            deleted_manifests: counter(
                "roadstead_retention_deleted_manifests_total",
                "Manifests deleted by retention",
            )?,
            attempts,
            scans: ScanMetrics::register(registry)?,
            over_limit: gauge(
                "roadstead_retention_braked_repositories",
                "retention",
                "Repositories that wait for a confirmation",
            )?,
            paused: gauge("roadstead_retention_paused", "retention", "1 if a retention knows too little to delete")?,
            pending: gauge("roadstead_webhook_pending_events", "webhook", "Events that wait for their delivery")?,
            failures: gauge(
                "roadstead_webhook_given_up_events",
                "webhook",
                "Events that have failed for good and were not sent again",
            )?,
            failing: gauge("roadstead_webhook_failing", "webhook", "1 if deliveries fail or the webhook is disabled")?,
        })
    }

    /// Keeps the gauges up to date. Only the leader has them.
    pub(crate) async fn report(&self, index: &Index) {
        tokio::join!(repeat(index, GAUGE_INTERVAL, self.clone()), repeat(index, GAUGE_INTERVAL, self.scans.clone()));
    }

    fn set_gauges(&self, retentions: &[RetentionView], webhooks: &[(String, WebhookRecord)]) {
        for gauge in [&self.over_limit, &self.paused, &self.pending, &self.failures, &self.failing] {
            gauge.reset();
        }
        for RetentionView { name, pause_reasons, over_limit, .. } in retentions {
            self.over_limit.with_label_values(&[name]).set(*over_limit as i64);
            self.paused.with_label_values(&[name]).set((!pause_reasons.is_empty()).into());
        }
        for (name, WebhookRecord { state, failures, .. }) in webhooks {
            self.pending.with_label_values(&[name]).set(state.pending as i64);
            self.failures.with_label_values(&[name]).set(*failures as i64);
            self.failing.with_label_values(&[name]).set((state.error.is_some() || state.disabled.is_some()).into());
        }
    }
}

impl Job for WorkerMetrics {
    const NAME: &str = "updating metrics";

    async fn run(&mut self, index: &Index) -> anyhow::Result<()> {
        let revisions = index.query_allow_stale(GetRevisions).await?.answer;
        let (mut retentions, mut webhooks) = (Vec::new(), Vec::new());
        if revisions.retentions > 0 {
            retentions = index.query(ListRetentions { now: index.time() }).await?;
        }
        if revisions.webhooks > 0 {
            webhooks = index.query(ListWebhooks).await?;
        }
        self.set_gauges(&retentions, &webhooks);
        Ok(())
    }

    fn stand_by(&mut self) {
        self.set_gauges(&[], &[]);
    }
}
