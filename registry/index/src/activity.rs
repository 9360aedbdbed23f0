//! The calls by which index nodes add up what the processes have counted: see [`roadstead_protocol::activity`].
//!
//! Registry processes accept no calls. So each keeps a call open at every node, which returns when the node wants a report.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;

use super::Index;
pub use super::activity_collector::REPORT_INTERVAL;
use super::activity_collector::REPORT_WAIT;
use super::local::LocalIndex;
use roadstead_protocol::activity::{Question, Report, Summary};
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::messages::Fault;
use roadstead_protocol::rpc::paths::{ACTIVITY_REPORT_PATH, ACTIVITY_SUMMARY_PATH, ACTIVITY_WAIT_PATH};
use roadstead_protocol::rpc::server::{decode_call, encode_answer, read_message};

/// How long a call may take, beyond the time for which the node holds it.
const ACTIVITY_CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// An index node, for the calls of this module.
#[derive(Clone, Debug)]
pub enum CollectingNode {
    Local(LocalIndex),
    Remote(Peer),
}

impl CollectingNode {
    /// All index nodes that this process knows.
    pub fn all(index: &Index) -> Vec<Self> {
        let Some(local) = index.local() else { return index.remote_nodes().into_iter().map(Self::Remote).collect() };

        let node = local.node();
        let others = node.members().into_iter().filter(|member| member.id != node.id());
        let peers = others.filter_map(|member| node.network().peer(&member.name));
        std::iter::once(Self::Local(local.clone())).chain(peers.map(Self::Remote)).collect()
    }

    /// Empty for the node of this process.
    pub fn address(&self) -> &str {
        match self {
            Self::Local(_) => "",
            Self::Remote(peer) => peer.address(),
        }
    }

    pub async fn report(&self, report: &Report) -> Result<(), CallError> {
        match self {
            Self::Local(local) => {
                local.activity().receive(report.clone(), local.host_time());
                Ok(())
            }
            Self::Remote(peer) => peer.call(ACTIVITY_REPORT_PATH, report, ACTIVITY_CALL_TIMEOUT).await,
        }
    }

    /// Waits until the node wants the next report, and returns its latest question.
    pub async fn next_question(&self, answered: u64) -> Result<u64, CallError> {
        match self {
            Self::Local(local) => Ok(local.activity().next_question(answered).await),
            Self::Remote(peer) => {
                peer.call(ACTIVITY_WAIT_PATH, &answered, REPORT_INTERVAL + ACTIVITY_CALL_TIMEOUT).await
            }
        }
    }

    pub async fn ask(&self, question: &Question) -> Result<Summary, CallError> {
        match self {
            Self::Local(local) => Ok(local.activity().answer(question, || local.host_time()).await),
            Self::Remote(peer) => peer.call(ACTIVITY_SUMMARY_PATH, question, REPORT_WAIT + ACTIVITY_CALL_TIMEOUT).await,
        }
    }
}

/// Serves the calls of [`CollectingNode`].
pub(crate) async fn handle_call(
    local: &LocalIndex,
    path: &str,
    body: Incoming,
    check_cluster: impl Fn(&str) -> Result<(), Fault>,
) -> Result<Bytes, Fault> {
    let message = read_message(body).await?;
    let collector = local.activity();

    match path {
        ACTIVITY_REPORT_PATH => {
            let report: Report = decode_call(&message)?;
            check_cluster(&report.cluster)?;
            collector.receive(report, local.host_time());
            encode_answer(&())
        }
        ACTIVITY_WAIT_PATH => encode_answer(&collector.next_question(decode_call(&message)?).await),
        ACTIVITY_SUMMARY_PATH => {
            let question: Question = decode_call(&message)?;
            check_cluster(&question.cluster)?;
            encode_answer(&collector.answer(&question, || local.host_time()).await)
        }
        _ => Err(Fault::NoSuchCall),
    }
}
