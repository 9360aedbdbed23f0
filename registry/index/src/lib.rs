//! The index: the replicated metadata of the registry, such as tags, manifests, links from repositories to blobs, and uploads.
//!
//! [`Index`] is its interface: it submits commands and answers queries, which `roadstead_protocol` defines. [`raft`]
//! replicates each command as a log entry, and [`state`] applies it deterministically, without a clock, random numbers
//! or the network. Code outside this crate must not depend on how the state is stored, and only [`raft`] may name
//! openraft.

pub mod activity;
mod activity_collector;
pub mod archive;
pub mod atomic_file;
mod binds;
mod blocking_threads;
pub mod client;
pub mod clock;
pub mod cluster_monitor;
mod command_queue;
pub mod damage;
pub mod db;
mod deletion_queue;
pub mod error;
pub mod fail_points;
mod feature_level;
pub mod free_space;
mod fsync_failure;
mod large_commands;
pub mod level_raise;
pub mod local;
mod manifest_cache;
pub mod metrics;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod old_data;
pub mod raft;
mod rate_portions;
pub mod rebuild;
pub mod remote;
pub mod rpc_server;
mod scans;
pub mod snapshot;
pub mod space;
mod store_watch;
#[cfg(test)]
mod tests;
mod use_gap;

pub use client::{Index, IndexOptions, OpenError, QueryAnswer};
use error::unavailable;
pub use error::{IndexError, read_only_message};
pub use large_commands::pause_after_large_command;
pub use roadstead_state as state;
pub use store_watch::StoreProblem;
