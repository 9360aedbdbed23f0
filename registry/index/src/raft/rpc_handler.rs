//! RPCs from other members: translates their messages into openraft's calls. A message that is not meant for this node,
//! or that comes from a removed member, is refused with the reason.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use openraft::raft::AppendEntriesResponse;
use openraft::{Snapshot, SnapshotMeta};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use super::blocking_stream::{CHANNEL_CHUNKS, read_with};
use super::log_conflict::LocalLog;
use super::messages::{
    self, AnyAppendMessage, AppendMessage, AppendReply, RaftMessage, ReadIndexMessage, SnapshotMessageHeader,
    TransferMessage, TransferReply, VoteMessage, VoteReply,
};
use super::node::Node;
use super::snapshot_transfer::{self, TransferError};
use super::state_machine::StateSnapshot;
use super::types::{StoredVote, log_id};
use crate::snapshot::SnapshotError;
use roadstead_protocol::feature_level;
use roadstead_protocol::rpc::messages::{Fault, decode, encode};
use roadstead_protocol::rpc::server::read_message;

/// Maximum size of the header of a snapshot.
const MAX_SNAPSHOT_HEADER_BYTES: usize = 1 << 20;

/// Answers the message to `path`. `time` is called only for reads, `has_reserve` only for writes.
pub async fn handle_raft_call(
    node: &Node,
    path: &str,
    body: Incoming,
    time: impl Fn() -> roadstead_types::time::Time,
    has_reserve: impl Fn() -> bool,
) -> Result<Bytes, Fault> {
    let stopped = |error: &dyn std::fmt::Display| Fault::Unavailable { reason: error.to_string() };
    if path == messages::SNAPSHOT_PATH {
        return snapshot(node, body, has_reserve).await;
    }
    let bytes = read_message(body).await?;
    match path {
        messages::APPEND_PATH => {
            let append = append(node, &bytes)?;
            if !append.entries.is_empty() && !has_reserve() {
                return Err(Fault::Full);
            }
            if let Some(position) = conflicting_index(node, &append) {
                node.report_log_conflict(position);
                return Err(Fault::Refused {
                    reason: format!(
                        "entry {position} is applied here and would be replaced: the logs conflict with each other"
                    ),
                });
            }
            let committed = append.committed.filter(|_| append.leads).map(|position| position.index);
            let appended = node.raft().append_entries(append.into()).await.map_err(|error| stopped(&error))?;
            if !matches!(appended, AppendEntriesResponse::HigherVote(_)) {
                node.record_leader_message(committed);
            }
            encode_answer(&AppendReply::from(appended))
        }
        messages::VOTE_PATH => {
            let message: VoteMessage = decode_message(node, &bytes)?;
            let voted = node.raft().vote(message.into()).await.map_err(|error| stopped(&error))?;
            encode_answer(&VoteReply::from(voted))
        }
        messages::PRE_VOTE_PATH => {
            let message: VoteMessage = decode_message(node, &bytes)?;
            let voted = node.raft().pre_vote(message.into()).await.map_err(|error| stopped(&error))?;
            encode_answer(&VoteReply::from(voted))
        }
        messages::TRANSFER_PATH => {
            let transfer: TransferMessage = decode_message(node, &bytes)?;
            let done = node.raft().handle_transfer_leader(transfer.into()).await.map_err(|error| stopped(&error))?;
            encode_answer(&TransferReply::from(done))
        }
        messages::READ_INDEX_PATH => {
            let _: ReadIndexMessage = decode_message(node, &bytes)?;
            let index = node.confirm_leadership().await.map_err(|error| node.not_leader_fault(&error))?;
            encode_answer(&messages::ReadIndexReply { index, time: time() })
        }
        _ => Err(Fault::NoSuchCall),
    }
}

/// The first position at which a message would replace an applied entry.
fn conflicting_index(node: &Node, append: &AppendMessage) -> Option<u64> {
    let local = LocalLog {
        applied: node.applied_position()?,
        has_leader: || node.has_leader_contact(),
        position_at: |index| Some(node.log().read_entries(index..index + 1, 1).ok()??.first()?.position),
    };
    let sent = append.before.into_iter().chain(append.entries.iter().map(|entry| entry.position));
    local.first_conflict(append.vote, sent)
}

fn encode_answer<T: Serialize>(message: &T) -> Result<Bytes, Fault> {
    encode(message).map_err(|reason| Fault::Unavailable { reason })
}

/// Decodes a message, and checks that it is meant for this node.
fn decode_message<T: DeserializeOwned>(node: &Node, bytes: &[u8]) -> Result<T, Fault> {
    let message: RaftMessage<T> = decode(bytes).map_err(|reason| Fault::Unreadable { reason })?;
    node.check_message(&message.cluster, message.from, message.to)?;
    Ok(message.content)
}

/// Decodes a message with entries. If an entry needs a newer roadstead, this node stops before it takes any of them.
fn append(node: &Node, bytes: &[u8]) -> Result<AppendMessage, Fault> {
    let append = decode_message::<AppendMessage>(node, bytes);
    let level = match &append {
        Ok(append) => append.entries.iter().map(|entry| entry.level).max(),
        Err(Fault::Unreadable { .. }) => {
            decode_message::<AnyAppendMessage>(node, bytes)?.entries.iter().map(|entry| entry.level).max()
        }
        Err(_) => None,
    };
    if let Err(newer) = feature_level::check_supported("an entry", level.unwrap_or_default()) {
        node.halt().newer(newer);
        return Err(Fault::Unavailable { reason: newer.to_string() });
    }
    append
}

async fn snapshot(node: &Node, mut body: Incoming, has_reserve: impl Fn() -> bool) -> Result<Bytes, Fault> {
    let unreadable = |reason: String| Fault::Unreadable { reason };
    let mut received = BytesMut::new();
    let header: SnapshotMessageHeader = loop {
        if let Some(length) = received.first_chunk::<4>().map(|length| u32::from_le_bytes(*length) as usize) {
            if length > MAX_SNAPSHOT_HEADER_BYTES {
                return Err(unreadable("the header of the snapshot is too long".into()));
            }
            if received.len() >= 4 + length {
                let header = decode_message(node, &received[4..4 + length])?;
                received.advance(4 + length);
                break header;
            }
        }
        let more = piece(&mut body).await.map_err(|error| unreadable(error.to_string()))?;
        received.extend_from_slice(&more.ok_or_else(|| unreadable("the snapshot ends within its header".into()))?);
    };
    let busy = || Fault::Unavailable { reason: "another snapshot is being received".into() };
    let _receiving = node.try_lock_snapshot().ok_or_else(busy)?;
    let (sender, channel) = mpsc::channel::<io::Result<Bytes>>(CHANNEL_CHUNKS);
    let (states, cluster) = (node.states(), node.cluster().unwrap_or_default());
    let reading = read_with(channel, move |input| snapshot_transfer::read_snapshot(input, &cluster, &states));
    let _ = sender.send(Ok(received.freeze())).await; // if the reader gave up, its error is returned below
    loop {
        // Without the reserve, this node could not write what it must, and would stop.
        if !has_reserve() {
            return Err(Fault::Full);
        }
        let Some(next) = piece(&mut body).await.transpose() else { break };
        let broken = next.is_err();
        if sender.send(next).await.is_err() || broken {
            break;
        }
    }
    drop(sender);
    let failed = |error: &dyn std::fmt::Display| Fault::Unavailable { reason: error.to_string() };
    let store = reading.await.map_err(|error| failed(&error))?.map_err(|error| {
        if let TransferError::Snapshot(SnapshotError::NewerLevel(newer)) = &error {
            node.halt().newer(*newer);
        }
        failed(&error)
    })?;
    let meta = SnapshotMeta { last_log_id: header.position.map(log_id), last_membership: (&header.members).into() };
    let snapshot = Snapshot { meta, snapshot: StateSnapshot::Received(store) };
    let response =
        node.raft().install_full_snapshot(header.vote.into(), snapshot).await.map_err(|error| failed(&error))?;
    encode_answer(&StoredVote::from(&response.vote))
}

/// The next bytes of a body; `None` at its end.
async fn piece(body: &mut Incoming) -> io::Result<Option<Bytes>> {
    while let Some(frame) = body.frame().await {
        if let Ok(bytes) = frame.map_err(io::Error::other)?.into_data() {
            return Ok(Some(bytes));
        }
    }
    Ok(None)
}
