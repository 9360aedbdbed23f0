//! Consensus by Raft: the only module that uses openraft. The rest of the index uses [`node::Node`].

mod blocking_stream;
mod compaction;
mod disk_speed;
mod follower;
pub mod frame;
mod health;
pub mod log;
mod log_cache;
mod log_conflict;
pub mod log_reader;
mod log_retention;
mod log_writer;
pub mod membership;
pub mod messages;
pub mod node;
pub mod offline;
pub mod quarantine;
mod quorum_loss;
mod read_index;
mod rejoin_check;
pub mod restore;
pub mod rollback_detection;
pub mod rpc_client;
pub mod rpc_handler;
mod snapshot_receiver;
pub mod snapshot_transfer;
pub mod state_dirs;
pub mod state_machine;
mod state_report;
#[cfg(test)]
mod tests;
mod transfer;
pub mod types;
pub mod volume;

pub use health::NodeHealth;
pub use node::{Node, NodeError, NodeOptions};
