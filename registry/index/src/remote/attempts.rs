//! Repeats calls until a node answers them. A command keeps its request id, so it takes effect once.
//!
//! The attempts form rounds, in which each node is called at most once.

use std::sync::Arc;

use tokio::time::Instant;

use super::nodes::IndexNodes;
use super::standings::CallKind;
use super::{CallFailure, PendingCall, REMOTE_RETRY_DELAY};
use crate::local::DISK_FULL_OUTCOME_UNKNOWN;
use roadstead_protocol::failure::{Failure, FailureReason};
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::messages::Fault;

/// The callers get an error after this many rounds in a row in which no node could be reached.
const MAX_UNREACHABLE_ROUNDS: u32 = 2;

/// Why an attempt has left calls without their answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setback {
    Unreachable,
    /// The node is silent, or has no data of this cluster. Either way it is no part of a quorum.
    Absent,
    NoQuorum,
    /// Another node may help.
    WrongNode,
    /// The same node may help in a moment.
    Busy,
}

/// The nodes that were called in a round, and the result of each.
#[derive(Debug, Default)]
struct Round {
    called: Vec<String>,
    setbacks: Vec<Setback>,
}

impl Round {
    fn has_only(&self, setbacks: &[Setback]) -> bool {
        self.setbacks.iter().all(|setback| setbacks.contains(setback))
    }

    fn has_answer(&self) -> bool {
        !self.has_only(&[Setback::Unreachable, Setback::Absent])
    }

    /// What one node says about the quorum explains why the others cannot be reached.
    fn lacks_quorum(&self) -> bool {
        self.has_answer() && self.has_only(&[Setback::Unreachable, Setback::Absent, Setback::NoQuorum])
    }

    /// A silent node is worth the wait only if no other one answers.
    fn next_node(&self, nodes: &IndexNodes, kind: CallKind) -> Option<Peer> {
        if self.setbacks.last() == Some(&Setback::Busy) {
            return None;
        }
        nodes.pick(kind, &self.called, !self.has_answer())
    }
}

/// Retries until every call has its answer or has timed out. `attempt` calls one node once.
pub(super) async fn until_answered<Q, A, F>(
    nodes: &Arc<IndexNodes>,
    mut batch: Vec<PendingCall<Q, A>>,
    kind: CallKind,
    attempt: impl Fn(Peer, Vec<Q>) -> F,
) where
    Q: Clone,
    F: Future<Output = Result<Vec<Result<A, Fault>>, CallError>>,
{
    let mut failure = Failure::index_unavailable("no index node is known");
    let mut round = Round::default();
    let mut unreachable_rounds = 0;

    while let Some(deadline) = batch.iter().map(|waiting| waiting.deadline).max() {
        let Some(peer) = round.next_node(nodes, kind) else {
            unreachable_rounds = if round.has_only(&[Setback::Unreachable]) { unreachable_rounds + 1 } else { 0 };
            if round.lacks_quorum() || unreachable_rounds == MAX_UNREACHABLE_ROUNDS {
                return fail_all(batch, &failure);
            }

            round = Round::default();
            tokio::time::sleep(REMOTE_RETRY_DELAY).await;
            continue;
        };

        let payloads = batch.iter().map(|waiting| waiting.payload.clone()).collect();
        let unanswered = |reason: &str| CallError::Unanswered { address: peer.address().into(), reason: reason.into() };
        let answers = tokio::select! {
            biased;
            answers = attempt(peer.clone(), payloads) => answers,
            () = tokio::time::sleep_until(deadline) => Err(unanswered("it took too long")),
            reason = nodes.wait_for_reason_to_leave(&peer, kind) => Err(unanswered(reason)),
        };

        let setback = match answers {
            Ok(answers) => deliver(&mut batch, answers, nodes, &peer),
            Err(error) => Some(record_error(&mut batch, &error, nodes, &peer)),
        };
        let Some((setback, latest)) = setback else { return };
        round.called.push(peer.address().to_owned());
        round.setbacks.push(setback);
        failure = if round.lacks_quorum() { Failure::no_quorum() } else { latest };

        let now = Instant::now();
        let expired: Vec<_> = batch.extract_if(.., |waiting| waiting.deadline <= now).collect();
        if !expired.is_empty() {
            let cause = nodes.ailment().filter(|_| failure.reason == FailureReason::IndexUnavailable);
            fail_all(expired, cause.as_ref().unwrap_or(&failure));
        }
    }
}

/// Passes the final answers to their callers. The other calls stay in the batch, and the result says why.
fn deliver<Q, A>(
    batch: &mut Vec<PendingCall<Q, A>>,
    answers: Vec<Result<A, Fault>>,
    nodes: &IndexNodes,
    peer: &Peer,
) -> Option<(Setback, Failure)> {
    let mut setback = None;
    for (mut waiting, answer) in std::mem::take(batch).into_iter().zip(answers) {
        waiting.may_have_happened |= matches!(&answer, Err(Fault::Unavailable { .. }));

        if let Some(retry) = answer.as_ref().err().and_then(|fault| setback_of(fault, nodes, peer)) {
            setback = Some(retry);
            batch.push(waiting);
        } else {
            let result = answer.map_err(|fault| final_failure(&fault, waiting.may_have_happened));
            let _ = waiting.done.send(result); // the caller may be gone
        }
    }
    setback
}

/// `None` if another attempt would not help.
fn setback_of(fault: &Fault, nodes: &IndexNodes, peer: &Peer) -> Option<(Setback, Failure)> {
    let (setback, failure) = match fault {
        Fault::NotLeader { leader } => {
            nodes.record_leader(leader.clone(), peer);
            return Some((Setback::WrongNode, Failure::index_unavailable("no leader was found")));
        }
        Fault::Unavailable(failure) => match failure.reason {
            FailureReason::NoQuorum => (Setback::NoQuorum, failure.clone()),
            // Without a reason, the node may be cut off from a quorum that the others have.
            FailureReason::Unknown | FailureReason::IndexDiskSlow => (Setback::WrongNode, failure.clone()),
            _ => return Some((Setback::Busy, failure.clone())),
        },
        Fault::Empty | Fault::OtherCluster { .. } => (Setback::WrongNode, Failure::index_unavailable(fault)),
        _ => return None,
    };

    nodes.skip_node(peer);
    Some((setback, failure))
}

fn final_failure(fault: &Fault, may_have_happened: bool) -> CallFailure {
    match fault {
        Fault::Full if may_have_happened => {
            CallFailure::Unavailable(Failure::index_unavailable(DISK_FULL_OUTCOME_UNKNOWN))
        }
        Fault::Full => CallFailure::Full,
        Fault::NoSuchCall => CallFailure::Unsupported,
        fault => CallFailure::Unavailable(Failure::new(fault.reason(), fault.to_string())),
    }
}

/// Handles an attempt that has answered none of the calls.
fn record_error<Q, A>(
    batch: &mut [PendingCall<Q, A>],
    error: &CallError,
    nodes: &IndexNodes,
    peer: &Peer,
) -> (Setback, Failure) {
    nodes.skip_node(peer);

    // A fault of the whole batch may come from a node that stopped in the middle of it.
    let may_have_happened = !matches!(error, CallError::Unreachable { .. });
    for waiting in batch {
        waiting.may_have_happened |= may_have_happened;
    }

    let setback = match error {
        CallError::Unreachable { .. } => Setback::Unreachable,
        CallError::Fault { fault: Fault::Empty | Fault::OtherCluster { .. }, .. } => Setback::Absent,
        CallError::Unanswered { .. } if nodes.is_silent(peer) => Setback::Absent,
        CallError::Unanswered { .. } | CallError::Fault { .. } => Setback::WrongNode,
    };
    (setback, Failure::index_unavailable(error))
}

fn fail_all<Q, A>(batch: Vec<PendingCall<Q, A>>, failure: &Failure) {
    for waiting in batch {
        let _ = waiting.done.send(Err(CallFailure::Unavailable(failure.clone()))); // the caller may be gone
    }
}
