//! [`App`]: the shared state of all request handlers. `serve` creates it once.

pub mod activity;
pub mod audit_log;
pub mod cache_tasks;
pub mod pull_counter;
pub mod pull_recorder;
pub mod request_metrics;

use std::sync::Arc;

use crate::admission::Admission;
use crate::listener::drain::Drain;
use crate::login::authenticate::Authenticator;
use activity::Activity;
use audit_log::AuditLog;
use pull_counter::PullCounter;
use pull_recorder::PullRecorder;
use request_metrics::HttpMetrics;
use roadstead_config::Config;
use roadstead_index::Index;
use roadstead_store::Store;
use roadstead_store::cache::BlobCache;

/// The shared state of all request handlers.
#[derive(Debug)]
pub struct App {
    pub config: Config,
    pub index: Index,
    pub auth: Authenticator,
    pub audit: AuditLog,
    pub activity: Activity,
    pub store: Arc<dyn Store>,
    /// The same store, for downloads and for what they will ask for.
    pub cache: BlobCache,
    pub metrics: HttpMetrics,
    pub pulls: PullRecorder,
    pub pull_counts: PullCounter,
    /// Begins when the process is asked to stop.
    pub drain: Drain,
}

impl App {
    pub const fn admission(&self) -> Admission<'_> {
        Admission { index: &self.index, store: &self.store }
    }
}
