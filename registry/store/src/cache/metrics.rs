//! The metrics of the cache.

use prometheus::{IntCounter, IntGauge, IntGaugeVec, Opts, Registry};
use roadstead_config::telemetry::register;

/// Clones share the same counters.
#[derive(Clone, Debug)]
pub struct CacheMetrics {
    pub(super) sent: IntCounter,
    pub(super) fetched: IntCounter,
    pub(super) repeated: IntCounter,
    pub(super) damaged: IntCounter,
    pub(super) disk_errors: IntCounter,
    pub(super) memory_bytes: IntGauge,
    pub(super) disk_bytes: IntGauge,
}

impl CacheMetrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// If a name is already registered.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name, help| register(registry, IntCounter::new(name, help)?);
        let bytes = IntGaugeVec::new(Opts::new("roadstead_cache_bytes", "Bytes in the cache"), &["tier"])?;
        let bytes = register(registry, bytes)?;
        Ok(Self {
            sent: counter("roadstead_cache_sent_bytes_total", "Bytes that downloads got through the cache")?,
            fetched: counter("roadstead_cache_fetched_bytes_total", "Bytes read from the object store for downloads")?,
            repeated: counter(
                "roadstead_cache_repeated_requests_total",
                "Slow requests to the object store that were repeated",
            )?,
            damaged: counter("roadstead_cache_damaged_chunks_total", "Cached chunks that were damaged or missing")?,
            disk_errors: counter(
                "roadstead_cache_disk_errors_total",
                "Reads and writes of the cache directory that failed",
            )?,
            memory_bytes: bytes.with_label_values(&["memory"]),
            disk_bytes: bytes.with_label_values(&["disk"]),
        })
    }
}
