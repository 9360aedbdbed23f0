//! What all controllers share: clients, metrics, limits, leader election, and the problems that were already reported.

pub mod backoff;
pub mod clock;
pub mod condition;
pub mod event_dedup;
pub mod health;
pub mod leader_election;
pub mod metrics;
pub mod namespace_limit;
pub mod operator;
pub mod per_object;
pub mod problem;
pub mod progress;
pub mod reconcile_error;
pub mod shutdown;
pub mod watch_errors;
