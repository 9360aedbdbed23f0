//! RPCs from other members: translates their messages into openraft's calls. A message that is not meant for this node,
//! or that comes from a removed member, is refused with the reason.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use super::blocking_stream::{CHANNEL_CHUNKS, read_with};
use super::follower::stopped;
use super::messages::{
    self, AnyAppendMessage, AppendMessage, RaftMessage, ReadIndexMessage, SnapshotMessageHeader, TransferMessage,
    TransferReply, VoteMessage, VoteReply,
};
use super::node::Node;
use super::snapshot_transfer::{self, TransferError};
use super::types::{AnyEntry, StoredEntry};
use crate::snapshot::SnapshotError;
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
            encode_answer(&node.append(append).await?)
        }
        messages::VOTE_PATH => {
            let message: VoteMessage = decode_message(node, &bytes)?;
            let voted = node.raft().vote(message.into_request(node.vote())).await.map_err(stopped)?;
            encode_answer(&VoteReply::from(voted))
        }
        messages::PRE_VOTE_PATH => {
            let message: VoteMessage = decode_message(node, &bytes)?;
            let voted = node.raft().pre_vote(message.into_request(node.vote())).await.map_err(stopped)?;
            encode_answer(&VoteReply::from(voted))
        }
        messages::TRANSFER_PATH => {
            let transfer: TransferMessage = decode_message(node, &bytes)?;
            let done = node.raft().handle_transfer_leader(transfer.into()).await.map_err(stopped)?;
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
    let supported = match &append {
        Ok(append) => append.entries.iter().try_for_each(StoredEntry::check_supported),
        Err(Fault::Unreadable { .. }) => {
            decode_message::<AnyAppendMessage>(node, bytes)?.entries.into_iter().try_for_each(AnyEntry::check_supported)
        }
        Err(_) => Ok(()),
    };
    if let Err(newer) = supported {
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
    let receiving = node.try_lock_snapshot().ok_or_else(busy)?;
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
    // A task of its own, so that the installation keeps its lock if the leader hangs up.
    let node = node.clone();
    let installing = tokio::spawn(async move {
        let _receiving = receiving;
        node.install(header, store).await
    });
    encode_answer(&installing.await.map_err(|error| failed(&error))??)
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
