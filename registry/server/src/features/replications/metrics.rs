//! The metrics of replications.

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry};

use roadstead_protocol::replication::{ReplicationRecord, Task};

#[derive(Debug)]
pub struct Metrics {
    bytes: IntCounterVec,
    missing: IntGaugeVec,
    synced: IntGaugeVec,
}

impl Metrics {
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGaugeVec::new(Opts::new(name, help), &["replication"])?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        let bytes =
            Opts::new("roadstead_replication_bytes_total", "Bytes of blobs that this process got from the source.");
        let bytes = IntCounterVec::new(bytes, &["replication", "outcome"])?;
        registry.register(Box::new(bytes.clone()))?;
        Ok(Self {
            bytes,
            missing: gauge("roadstead_replication_missing_tags", "Tags that the last sync could not copy.")?,
            synced: gauge("roadstead_replication_synced_timestamp_seconds", "When the last complete sync began.")?,
        })
    }

    pub fn bytes(&self, name: &str, outcome: &str) -> IntCounter {
        self.bytes.with_label_values(&[name, outcome])
    }

    pub fn show(&self, records: &[(String, ReplicationRecord)]) {
        self.missing.reset();
        self.synced.reset();
        for (name, record) in records {
            let missing = record.reports.get(&Task::Sync).map_or(0, |report| report.counts.missing);
            self.missing.with_label_values(&[name]).set(missing.cast_signed());
            self.synced.with_label_values(&[name]).set((record.synced.unwrap_or_default().0 / 1000).cast_signed());
        }
    }
}
