//! The metrics of replications.

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec};
use roadstead_config::metrics;

use crate::features::deltas::receiver::SavingsCounter;
use roadstead_protocol::replication::{Phase, ReplicationRecord};
use roadstead_types::time::Time;

metrics! {
    pub struct Metrics {
        /// Bytes of blobs that this process has `copied`, or `passed` to a client.
        bytes: IntCounterVec = "roadstead_replication_bytes_total" ["replication", "outcome"],
        /// Bytes of deltas that were `sent` to this process, and of the layers that it has `restored` from them.
        delta_bytes: IntCounterVec = "roadstead_replication_delta_bytes_total" ["replication", "kind"],
        /// What the last task has found missing, or could not see.
        missing: IntGaugeVec = "roadstead_replication_missing_tags" ["replication"],
        /// Time since the target last had all that the source had.
        lag: IntGaugeVec = "roadstead_replication_lag_seconds" ["replication"],
        /// 1 if a second site waits for an administrator.
        diverged: IntGaugeVec = "roadstead_replication_diverged" ["replication"],
        /// 1 if it follows events, and 0 if it polls.
        following: IntGaugeVec = "roadstead_replication_follows_events" ["replication"],
        /// Changes of tags that are known to wait.
        pending_tags: IntGaugeVec = "roadstead_replication_pending_tags" ["replication"],
        /// Size of the blobs that are being copied.
        pending_bytes: IntGaugeVec = "roadstead_replication_pending_bytes" ["replication"],
    }
}

impl Metrics {
    pub fn bytes(&self, name: &str, outcome: &str) -> IntCounter {
        self.bytes.with_label_values(&[name, outcome])
    }

    pub fn savings(&self, name: &str) -> SavingsCounter {
        SavingsCounter::new(&self.delta_bytes, name)
    }

    pub fn show(&self, records: &[(String, ReplicationRecord)], now: Time) {
        let set = |gauge: &IntGaugeVec, value: &dyn Fn(&ReplicationRecord) -> u64| {
            gauge.reset();
            for (name, record) in records {
                gauge.with_label_values(&[name]).set(value(record).cast_signed());
            }
        };
        set(&self.missing, &|record| record.last_report().map_or(0, |report| report.counts.missing));
        set(&self.lag, &|record| record.lag_seconds(now));
        set(&self.diverged, &|record| (record.phase() == Some(Phase::Diverged)).into());
        set(&self.following, &|record| record.following.is_some().into());
        set(&self.pending_tags, &|record| record.lease_at(now).map_or(0, |lease| lease.backlog.tags));
        set(&self.pending_bytes, &|record| record.lease_at(now).map_or(0, |lease| lease.backlog.bytes));
    }
}
