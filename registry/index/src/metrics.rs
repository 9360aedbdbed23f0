//! The Prometheus metrics of the index.

use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts, Registry, exponential_buckets,
};

use roadstead_config::telemetry::register;

/// The metrics of the index. Clones share the values.
#[derive(Clone, Debug)]
pub struct IndexMetrics {
    pub entries_appended: IntCounter,
    pub entries_applied: IntCounter,
    pub applied_position: IntGauge,
    /// The approximate size of the log on disk. `state_bytes` is that of the state.
    pub log_bytes: IntGauge,
    pub state_bytes: IntGauge,
    /// Entries applied to the state as one batch.
    pub apply_entries: Histogram,
    /// Entries made durable by one fsync.
    pub batch_entries: Histogram,
    pub fsync_seconds: Histogram,
    /// Commands by name and outcome (`done`, `refused`).
    pub commands: IntCounterVec,
    pub command_seconds: HistogramVec,
    /// Read-index rounds, which make reads linearizable. One round serves all waiting reads.
    pub read_rounds: IntCounter,
    pub reads: IntCounter,
}

impl IndexMetrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// When a name is already registered.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str| register(registry, IntCounter::new(name, help)?);
        let histogram = |name: &str, help: &str, buckets| {
            register(registry, Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets))?)
        };
        let gauge = |name: &str, help: &str| register(registry, IntGauge::new(name, help)?);
        let commands = IntCounterVec::new(
            Opts::new("roadstead_index_commands_total", "Commands answered by the index"),
            &["command", "outcome"],
        )?;
        let command_seconds = HistogramVec::new(
            HistogramOpts::new("roadstead_index_command_seconds", "Time from proposing a command to its reply")
                .buckets(exponential_buckets(0.0001, 2.0, 18)?),
            &["command"],
        )?;
        Ok(Self {
            entries_appended: counter("roadstead_index_entries_appended_total", "Entries written to the log")?,
            entries_applied: counter("roadstead_index_entries_applied_total", "Entries applied to the state")?,
            applied_position: gauge("roadstead_index_applied_position", "Log position of the last applied entry")?,
            log_bytes: gauge("roadstead_index_log_bytes", "Bytes of the log on disk")?,
            state_bytes: gauge("roadstead_index_state_bytes", "Bytes of the state on disk")?,
            apply_entries: histogram(
                "roadstead_index_apply_entries",
                "Entries applied to the state as one batch",
                exponential_buckets(1.0, 2.0, 10)?,
            )?,
            batch_entries: histogram(
                "roadstead_index_batch_entries",
                "Entries made durable by one fsync",
                exponential_buckets(1.0, 2.0, 12)?,
            )?,
            fsync_seconds: histogram(
                "roadstead_index_fsync_seconds",
                "Time of one fsync of the log",
                exponential_buckets(0.000_05, 2.0, 18)?,
            )?,
            commands: register(registry, commands)?,
            command_seconds: register(registry, command_seconds)?,
            read_rounds: counter(
                "roadstead_index_read_rounds_total",
                "Read-index rounds that made reads linearizable",
            )?,
            reads: counter("roadstead_index_reads_total", "Queries answered")?,
        })
    }
}
