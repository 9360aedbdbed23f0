//! What the processes of a cluster send to each other: commands and queries for the index, access control, and the RPC that
//! carries them.
//!
//! Each module uses only those before it: the terms of permissions and the commands about content; the features, such as [`mirror`]
//! and [`gate`]; [`access`], whose changes include the definitions of features; [`command`], which lists the commands of all; [`rpc`].

pub mod access;
pub mod activity;
pub mod browse;
pub mod changes;
pub mod command;
mod content;
pub mod copy_error;
pub mod delivery;
pub mod delta;
pub mod failure;
pub mod feature_level;
pub mod followed;
pub mod gate;
pub mod image_list;
pub mod lease;
mod maintenance;
pub mod mirror;
pub mod notes;
mod permission;
pub mod preload;
pub mod query;
pub mod refusal;
pub mod replication;
pub mod resource;
pub mod resumable_hash;
pub mod retention;
pub mod rpc;
pub mod scan;
pub mod space;
pub mod statistics;
pub mod uses;
pub mod version;
pub mod webhook;
pub mod worker;

/// For `skip_serializing_if`.
pub fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}
