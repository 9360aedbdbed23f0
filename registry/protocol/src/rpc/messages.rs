//! The messages between the processes of a cluster, encoded as MessagePack with field names. So a field can be added,
//! and older processes still understand the message.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, FailureReason};
use crate::rpc::disk::DiskReport;
use crate::rpc::volume_progress::VolumeProgress;

use crate::command::{Command, Reply, RequestId};
use crate::query::Cluster;
use roadstead_types::time::Time;

/// The 1,024 levels that `rmp_serde` allows can overflow the stack of a thread. No real message comes near this limit.
const MAX_NESTING: usize = 64;

/// Encodes a message.
pub fn encode<T: Serialize>(message: &T) -> Result<Bytes, String> {
    rmp_serde::to_vec_named(message).map(Bytes::from).map_err(|error| error.to_string())
}

/// Decodes a message, or anything else that comes from another process or from the store. Bytes after it are ignored.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(MAX_NESTING);
    T::deserialize(&mut deserializer).map_err(|error| error.to_string())
}

/// Why a call failed at the node that received it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Fault {
    #[error("this node is not the leader")]
    NotLeader { leader: Option<String> },
    #[error("permission denied: the call needs a certificate for {needs}")]
    Forbidden { needs: String },
    #[error("this node does not know the call")]
    NoSuchCall,
    #[error("could not decode the call: {reason}")]
    Unreadable { reason: String },
    #[error("this node belongs to cluster {ours}")]
    OtherCluster { ours: String },
    #[error("this address belongs to node {ours} now")]
    OtherNode { ours: u64 },
    #[error("node {node} was removed from the cluster")]
    Removed { node: u64 },
    #[error("the volume of node {node} is an older copy: {reason}")]
    RolledBack { node: u64, reason: String },
    #[error("this node belongs to no cluster yet")]
    Empty,
    #[error("the index is not available: {0}")]
    Unavailable(Failure),
    #[error("the index has no space left")]
    Full,
    #[error("{0}")]
    Refused(Failure),
    /// A fault that this version does not know.
    #[serde(other)]
    #[error("the peer gave a reason that this version does not know")]
    Unknown,
}

impl Fault {
    /// The node cannot take the call now.
    pub fn unavailable(message: impl ToString) -> Self {
        Self::Unavailable(Failure::index_unavailable(message))
    }

    /// The node refuses the call, for a cause that no caller needs to tell from others.
    pub fn refused(message: impl ToString) -> Self {
        Self::Refused(Failure::new(FailureReason::Unknown, message.to_string()))
    }

    pub const fn reason(&self) -> FailureReason {
        match self {
            Self::Unavailable(failure) | Self::Refused(failure) => failure.reason,
            Self::Empty => FailureReason::NoCluster,
            Self::Full => FailureReason::IndexFull,
            _ => FailureReason::Unknown,
        }
    }
}

/// Commands from a process without an index node, in the order in which they arrived.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommandBatch {
    pub cluster: String,
    /// Tells a restored cluster from its original, which has the same id.
    #[serde(default)]
    pub epoch: Option<u64>,
    pub commands: Vec<SubmittedCommand>,
}

/// One command; the leader stamps the time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubmittedCommand {
    pub request: RequestId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    pub command: Command,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommandReplies {
    /// The index time of the node that answers.
    pub time: Time,
    pub replies: Vec<Result<Reply, Fault>>,
}

/// Queries from a process without an index node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueryBatch {
    pub cluster: String,
    #[serde(default)]
    pub epoch: Option<u64>,
    pub queries: Vec<EncodedQuery>,
    /// Whether the version of the sender reports its [activity](crate::activity).
    #[serde(default)]
    pub reports: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EncodedQuery {
    pub name: String,
    pub query: Bytes,
    /// For a scan: the share of its client, in which it waits for a thread.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<u64>,
}

/// How much of the limits of accounts a process has wanted since its last report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RateDemand {
    /// A random number that identifies the process.
    pub process: u64,
    /// The key of each rate, and the part of it from 0 to 1.
    pub wanted: Vec<(u64, f64)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueryReplies {
    pub time: Time,
    pub replies: Vec<Result<EncodedAnswer, Fault>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EncodedAnswer {
    pub answer: Bytes,
    /// Given without a quorum, so it may be out of date.
    #[serde(default)]
    pub stale: bool,
}

/// What a process without an index node must know before it can serve.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterInfo {
    pub cluster: Cluster,
    pub time: Time,
}

/// The status of an index node, as it reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub id: u64,
    pub name: String,
    /// `None` for an empty volume.
    pub cluster: Option<String>,
    /// `None` before the cluster is bootstrapped.
    #[serde(default)]
    pub epoch: Option<u64>,
    pub leader: Option<u64>,
    pub term: u64,
    /// The last entry of its log, and the last one that it applied.
    pub end: u64,
    pub applied: u64,
    pub members: Vec<Member>,
    /// The highest feature level that it knows, and the one in force.
    pub level: u32,
    pub level_in_force: u32,
    /// The clock of its host, in milliseconds.
    pub wall: u64,
    pub version: String,
    /// Checksums of the state, at the same positions on all members.
    #[serde(default)]
    pub sums: Vec<(u64, u64)>,
    /// The progress of its volume, and below what it has seen of other volumes.
    #[serde(default)]
    pub acknowledged: Option<VolumeProgress>,
    #[serde(default)]
    pub seen: Vec<(u64, VolumeProgress)>,
    /// Expiry and the closing of days are paused, because the clocks of the members disagree.
    #[serde(default)]
    pub time_paused: bool,
    /// It has `server.min_free_bytes`.
    #[serde(default)]
    pub has_space: bool,
    /// It has less than a quarter of that, and takes no commands from its leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_reserve: bool,
    /// The current error of its archiver, which runs only on the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_error: Option<String>,
    /// Why it has not raised the feature level yet, if it is the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raise_error: Option<String>,
    /// The IDs of its keys for secrets. The first one encrypts. `None` if it does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_keys: Option<Vec<String>>,
    /// The replication progress of each member, if this node is the leader.
    #[serde(default)]
    pub matched: Vec<(u64, u64)>,
    /// The speed of its disk. `None` if it does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskReport>,
    /// It has been without a leader, or as the leader without a majority, for some seconds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_quorum: bool,
}

impl NodeStatus {
    pub fn has_slow_disk(&self) -> bool {
        self.disk.is_some_and(|disk| disk.is_slow())
    }
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: u64,
    pub name: String,
    pub voter: bool,
}

/// Asks an empty node to join a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JoinCluster {
    pub cluster: String,
    /// The epoch of the cluster to join; `None` while it is being bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JoinReply {
    pub id: u64,
    pub name: String,
}

/// Asks a node to bootstrap the cluster that all these members have joined.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BootstrapCluster {
    pub cluster: String,
    pub members: Vec<(u64, String)>,
}

/// A membership change, requested from the leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Adds a node as a learner.
    Add {
        id: u64,
        name: String,
    },
    /// Makes a learner that has caught up a voter, in the place of `replace` if given.
    Promote {
        id: u64,
        replace: Option<u64>,
    },
    Remove {
        id: u64,
    },
}

/// Asks to replace the old id of a node by a new one, because its volume could not be used any more.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplaceNodeId {
    pub cluster: String,
    pub old: u64,
    pub new: u64,
    /// The name of the node, which the old id has as well.
    pub name: String,
    /// Ids that the node had in between, whose volumes could not be used either.
    #[serde(default)]
    pub between: Vec<u64>,
}

/// Requests a backup. The reply comes when the backup has been started. It is complete when the list shows its snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateBackup {
    pub name: Option<String>,
    /// The retention in milliseconds. `None` means until the backup is deleted.
    pub keep: Option<u64>,
}

/// A request to the API.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApiCall {
    pub method: String,
    /// The path after `/api/v1/`.
    pub path: String,
    pub query: Option<String>,
    pub body: Bytes,
}

/// A request that the operator makes for a namespace of a team. It gets only what the team may do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TeamCall {
    pub team: String,
    pub call: ApiCall,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApiReply {
    pub status: u16,
    pub body: Bytes,
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::command::{Evaluated, Expire};

    const INNERMOST: Command = Command::Expire(Expire { limit: 1 });

    fn wrap(command: Command) -> Command {
        Command::Evaluated(Box::new(Evaluated { revision: 1, decisions: Vec::new(), command }))
    }

    /// A command inside `depth` others. Joins bytes, since encoding such a value would itself overflow the stack.
    fn nested_command(depth: usize) -> Vec<u8> {
        let innermost = encode(&INNERMOST).unwrap();
        let wrapped = encode(&wrap(INNERMOST)).unwrap();
        let wrapper = wrapped.strip_suffix(&*innermost).unwrap();
        [wrapper.repeat(depth), innermost.to_vec()].concat()
    }

    #[test]
    fn commands_that_are_nested_too_deeply_are_refused() {
        assert_eq!(decode(&nested_command(2)), Ok(wrap(wrap(INNERMOST))));

        for depth in [MAX_NESTING, 100_000] {
            assert_eq!(decode::<Command>(&nested_command(depth)), Err("depth limit exceeded".into()));
        }
    }

    #[test]
    fn an_unknown_field_that_is_nested_too_deeply_is_refused() {
        let map_with_field_x = b"\x81\xa1x".to_vec();
        let arrays_of_one_item = vec![0x91; 100_000];
        let bytes = [map_with_field_x, arrays_of_one_item].concat();

        assert_eq!(decode::<Expire>(&bytes), Err("depth limit exceeded".into()));
    }

    #[test]
    fn a_length_beyond_the_end_of_a_message_is_refused() {
        assert!(decode::<Vec<u64>>(&[0xdd, 0xff, 0xff, 0xff, 0xff, 1]).is_err());
        assert!(decode::<Bytes>(&[0xc6, 0xff, 0xff, 0xff, 0xff, 1]).is_err());
    }

    #[test]
    fn a_message_is_decoded_only_if_it_is_complete() {
        let bytes = nested_command(1);
        for length in 0..bytes.len() {
            assert!(decode::<Command>(&bytes[..length]).is_err(), "{length}");
        }

        let with_more = [bytes, b"more".to_vec()].concat();
        assert_eq!(decode(&with_more), Ok(wrap(INNERMOST)));
    }
}
