//! The Prometheus metrics of the archive.

use prometheus::{Gauge, IntCounter, IntGauge, Registry};

use roadstead_config::telemetry::register;

/// The metrics of the archive. Clones share the values.
#[derive(Clone, Debug)]
pub struct ArchiveMetrics {
    /// The log position up to which the archive is complete.
    pub position: IntGauge,
    /// The age of the oldest entry that is not archived yet; 0 when there is none.
    pub lag_seconds: Gauge,
    pub segments: IntCounter,
    pub snapshots: IntCounter,
    pub bytes: IntCounter,
    pub failures: IntCounter,
}

impl ArchiveMetrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// When a name is already registered.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str| register(registry, IntCounter::new(name, help)?);
        let position = IntGauge::new("roadstead_archive_position", "Log position up to which the archive is complete")?;
        let lag_seconds =
            Gauge::new("roadstead_archive_lag_seconds", "Age of the oldest entry that is not archived yet")?;
        Ok(Self {
            position: register(registry, position)?,
            lag_seconds: register(registry, lag_seconds)?,
            segments: counter("roadstead_archive_segments_total", "Log segments written to the archive")?,
            snapshots: counter("roadstead_archive_snapshots_total", "Snapshots written to the archive")?,
            bytes: counter("roadstead_archive_bytes_total", "Bytes written to the archive")?,
            failures: counter(
                "roadstead_archive_failures_total",
                "Failed attempts to write to the archive; each is retried",
            )?,
        })
    }
}
