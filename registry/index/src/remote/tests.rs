//! What a caller knows about a command after several attempts.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::local::DISK_FULL_OUTCOME_UNKNOWN;
use roadstead_protocol::failure::FailureReason;
use roadstead_protocol::rpc::dial::PeerStream;
use roadstead_protocol::rpc::messages::Fault;

#[derive(Debug)]
struct Nowhere;

#[async_trait::async_trait]
impl Dialer for Nowhere {
    async fn dial(&self, _address: &str) -> std::io::Result<Box<dyn PeerStream>> {
        Err(std::io::ErrorKind::NotConnected.into())
    }
}

fn client_of(nodes: &[&str]) -> Arc<IndexNodes> {
    let options = RemoteOptions {
        index: nodes.iter().map(ToString::to_string).collect(),
        addresses: BTreeMap::new(),
        dialer: Arc::new(Nowhere),
        manifest_cache_bytes: 0,
        first_node: 0,
    };
    IndexNodes::new(&options)
}

/// The result of a call whose attempts are answered like this, one after the other.
async fn result_after(tries: Vec<Result<Result<u8, Fault>, CallError>>) -> Result<u8, CallFailure> {
    let nodes = client_of(&["index-1:5001"]);
    let (done, wait) = oneshot::channel();
    let tries = std::sync::Mutex::new(tries.into_iter());
    let attempt = |_: Peer, _: Vec<()>| {
        let answer = tries.lock().unwrap().next().unwrap();
        async { answer.map(|answer| vec![answer]) }
    };
    until_answered(&nodes, vec![PendingCall::new((), 0, done)], CallKind::Command, attempt).await;
    wait.await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn full_is_reported_only_when_no_earlier_attempt_may_have_taken_effect() {
    let address = || "index-1:5001".to_owned();
    let unanswered = CallError::Unanswered { address: address(), reason: "killed".into() };
    let unreachable = CallError::Unreachable { address: address(), reason: std::io::ErrorKind::NotConnected.into() };
    let full = || Ok(Err(Fault::Full));
    assert_eq!(result_after(vec![full()]).await, Err(CallFailure::Full));
    assert_eq!(result_after(vec![Err(unreachable), full()]).await, Err(CallFailure::Full));
    assert_eq!(result_after(vec![Ok(Err(Fault::NotLeader { leader: None })), full()]).await, Err(CallFailure::Full));
    let uncertain = Err(CallFailure::Unavailable(Failure::index_unavailable(DISK_FULL_OUTCOME_UNKNOWN)));
    assert_eq!(result_after(vec![Err(unanswered), full()]).await, uncertain);
    let discarded = Fault::unavailable("another node became the leader");
    assert_eq!(result_after(vec![Ok(Err(discarded)), full()]).await, uncertain);
    let late = CallError::Unanswered { address: address(), reason: "late".into() };
    assert_eq!(result_after(vec![Err(late), Ok(Ok(7))]).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_may_be_cut_off_does_not_keep_a_call_from_the_others() {
    for reason in [FailureReason::NoQuorum, FailureReason::Unknown] {
        let nodes = client_of(&["index-1:5001", "index-2:5001"]);
        let cut_off = nodes.pick(CallKind::Query, &[], true).unwrap();
        let attempt = |peer: Peer, _: Vec<()>| {
            let fault = Fault::Unavailable(Failure::new(reason, "any words"));
            let answer = if peer.address() == cut_off.address() { Err(fault) } else { Ok(7) };
            async { Ok(vec![answer]) }
        };

        let (done, wait) = oneshot::channel();
        until_answered(&nodes, vec![PendingCall::new((), 0, done)], CallKind::Query, attempt).await;
        assert_eq!(wait.await.unwrap(), Ok(7), "{reason:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_reason_of_a_lost_quorum_ends_a_call_before_its_deadline() {
    let twice = |failure: Failure| {
        let fault = Fault::Unavailable(failure);
        vec![Ok(Err(fault.clone())), Ok(Err(fault)), Ok(Ok(7))]
    };
    assert_eq!(result_after(twice(Failure::no_quorum())).await, Err(CallFailure::Unavailable(Failure::no_quorum())));

    let only_words = Failure { reason: FailureReason::Unknown, ..Failure::no_quorum() };
    assert_eq!(result_after(twice(only_words)).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn a_lost_quorum_is_named_whichever_node_is_called_last() {
    let addresses = ["index-1:5001", "index-2:5001", "index-3:5001"];
    for survivor in addresses {
        let nodes = client_of(&addresses);
        let attempt = |peer: Peer, _: Vec<()>| async move {
            tokio::task::yield_now().await;
            if peer.address() == survivor {
                return Ok(vec![Err::<u8, _>(Fault::Unavailable(Failure::no_quorum()))]);
            }
            Err(CallError::Unreachable {
                address: peer.address().into(),
                reason: std::io::ErrorKind::ConnectionRefused.into(),
            })
        };
        let call = async |_| {
            let (done, wait) = oneshot::channel();
            until_answered(&nodes, vec![PendingCall::new((), 0, done)], CallKind::Query, attempt).await;
            wait.await.unwrap()
        };

        for result in futures::future::join_all((0..6).map(call)).await {
            assert_eq!(result, Err(CallFailure::Unavailable(Failure::no_quorum())), "{survivor}");
        }
    }
}
