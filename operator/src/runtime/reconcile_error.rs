//! The error of work in a registry, with the reason that its condition gets.

use std::time::Duration;

use super::progress::{self, Unfinished};
use crate::kubernetes::error_text::error_text;

/// Why a reconciliation failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReconcileError {
    /// The reason of the condition and the event.
    pub reason: &'static str,
    pub message: String,
    /// The object is `Stalled` when the error has lasted this long.
    pub stalls_after: Duration,
}

impl ReconcileError {
    pub fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), stalls_after: progress::stalls_after(reason) }
    }

    /// Gives a change of another object this much time to end the error.
    #[must_use]
    pub fn with_time(self, time: Duration) -> Self {
        Self { stalls_after: self.stalls_after.max(time), ..self }
    }

    pub fn unfinished(&self) -> Unfinished {
        Unfinished { reason: self.reason.into(), message: self.message.clone(), stalls_after: self.stalls_after }
    }

    /// A request to the Kubernetes API server failed.
    pub fn api(what: &str, error: &kube::Error) -> Self {
        Self::new("ApiRefused", format!("could not {what}: {}", error_text(error)))
    }
}
