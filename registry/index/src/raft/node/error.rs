//! [`NodeError`]: why a node could not start, or could not do what was asked of it.

use std::io;
use std::path::PathBuf;

use crate::db::store::StoreError;
use crate::raft::log::LogError;
use crate::raft::quarantine::Quarantined;
use crate::raft::types::NodeId;
use roadstead_protocol::feature_level::UnsupportedLevel;

/// Why a node could not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("could not use the directory {directory}")]
    Directory {
        directory: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{file} was written by a newer roadstead (format {format}); start that version again")]
    NewerFormat { file: PathBuf, format: u32 },
    #[error("the directory {directory} is used by another process")]
    InUse { directory: PathBuf },
    #[error("a restore into {directory} was interrupted; run the same `roadstead restore` command again")]
    CutShort { directory: PathBuf },
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    State(#[from] StoreError),
    #[error(transparent)]
    Newer(#[from] UnsupportedLevel),
    #[error(
        "the volume must not be used: {refused} (recorded in {file}); in a cluster, remove the volume and let the node join \
         as a new one, otherwise restore it from a backup"
    )]
    Refused { file: PathBuf, refused: Quarantined },
    #[error(
        "the log ends at entry {log} but the state has applied entry {state}: acknowledged entries are missing from the log; \
         a node with peers is rebuilt from them, otherwise restore it from a backup"
    )]
    LogBehindState { log: u64, state: u64 },
    #[error(
        "the state has applied entry {state} but the log begins after entry {log}: acknowledged entries are missing; a node \
         with peers is rebuilt from them, otherwise restore it from a backup"
    )]
    StateBehindLog { log: u64, state: u64 },
    #[error("consensus stopped: {0}")]
    Stopped(String),
    #[error("there is no leader: {0}")]
    NoLeader(String),
    #[error("node {node} is not a voter and cannot become the leader; promote it with `roadstead index promote`")]
    NoVoter { node: NodeId },
    #[error("node {node} did not take over the leadership in time; it may be down, behind or out of space")]
    TransferTimedOut { node: NodeId },
    /// The entry was in this node's log when another node became the leader. It may be in the new leader's log, too.
    #[error("another node became the leader before the command was committed: {0}")]
    Discarded(String),
}

impl NodeError {
    pub(in crate::raft) fn stopped(reason: impl ToString) -> Self {
        Self::Stopped(reason.to_string())
    }
}
