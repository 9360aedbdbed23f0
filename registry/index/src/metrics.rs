//! The Prometheus metrics of the index.

use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge};
use roadstead_config::metrics;

metrics! {
    /// The metrics of the index. Clones share the values.
    pub struct IndexMetrics {
        /// Entries written to the log.
        pub entries_appended: IntCounter = "roadstead_index_entries_appended_total",
        /// Entries applied to the state.
        pub entries_applied: IntCounter = "roadstead_index_entries_applied_total",
        /// Log position of the last applied entry.
        pub applied_position: IntGauge = "roadstead_index_applied_position",
        /// Bytes of the log on disk.
        pub log_bytes: IntGauge = "roadstead_index_log_bytes",
        /// Bytes of the state on disk.
        pub state_bytes: IntGauge = "roadstead_index_state_bytes",
        /// Entries applied to the state as one batch.
        pub apply_entries: Histogram = "roadstead_index_apply_entries" buckets(1.0, 10),
        /// Entries made durable by one fsync.
        pub batch_entries: Histogram = "roadstead_index_batch_entries" buckets(1.0, 12),
        /// Time of one fsync of the log.
        pub fsync_seconds: Histogram = "roadstead_index_fsync_seconds" buckets(0.000_05, 18),
        /// 1 while most writes to the log take 0.25 seconds or more.
        pub disk_slow: IntGauge = "roadstead_index_disk_slow",
        /// Commands answered.
        pub commands: IntCounterVec = "roadstead_index_commands_total" ["command", "outcome"],
        /// Time from proposing a command to its reply.
        pub command_seconds: HistogramVec = "roadstead_index_command_seconds" ["command"] buckets(0.0001, 18),
        /// Read-index rounds, which make reads linearizable. One round serves all queries that wait for it.
        pub read_rounds: IntCounter = "roadstead_index_read_rounds_total",
        /// Queries answered.
        pub reads: IntCounter = "roadstead_index_reads_total",
    }
}
