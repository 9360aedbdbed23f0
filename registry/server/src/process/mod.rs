//! Builds a process out of the parts of the server, runs it, and shuts it down.

pub mod admin_socket;
mod certificate_files;
mod certificate_metrics;
pub(crate) mod config;
pub mod data_limit;
mod open;
pub mod readiness;
pub(crate) mod scrub;
pub(crate) mod serve;
mod shared_directory;
