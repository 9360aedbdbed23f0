//! What a caller knows about a command after several attempts.

#![allow(clippy::unwrap_used)]

use super::*;
use roadstead_protocol::rpc::dial::PeerStream;

#[derive(Debug)]
struct Nowhere;

#[async_trait::async_trait]
impl Dialer for Nowhere {
    async fn dial(&self, _address: &str) -> std::io::Result<Box<dyn PeerStream>> {
        Err(std::io::ErrorKind::NotConnected.into())
    }
}

/// The result of a call whose attempts are answered like this, one after the other.
async fn result_after(tries: Vec<Result<Result<u8, Fault>, CallError>>) -> Result<u8, CallFailure> {
    let options = RemoteOptions {
        index: vec!["index-1:5001".into()],
        addresses: BTreeMap::new(),
        dialer: Arc::new(Nowhere),
        manifest_cache_bytes: 0,
        first_node: 0,
    };
    let cluster = Cluster { id: "c".into(), epoch: 1, upload_key: bytes::Bytes::new(), owned: vec![], claim: None };
    let inner = Inner {
        cluster,
        replaced: OnceLock::new(),
        nodes: IndexNodes::new(&options),
        clock: IndexClock::continue_from(Time(0)),
        metrics: IndexMetrics::register(&prometheus::Registry::new()).unwrap(),
        manifest_cache: BoundedManifestCache::new(0),
    };
    let (done, wait) = oneshot::channel();
    let tries = std::sync::Mutex::new(tries.into_iter());
    let attempt = |_: Peer, _: Vec<()>| {
        let answer = tries.lock().unwrap().next().unwrap();
        async { answer.map(|answer| vec![answer]) }
    };
    until_answered(&inner, vec![PendingCall::new((), 0, done)], true, attempt).await;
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
    let uncertain = Err(CallFailure::Unavailable(DISK_FULL_OUTCOME_UNKNOWN.into()));
    assert_eq!(result_after(vec![Err(unanswered), full()]).await, uncertain);
    let discarded = Fault::Unavailable { reason: "another node became the leader".into() };
    assert_eq!(result_after(vec![Ok(Err(discarded)), full()]).await, uncertain);
    let late = CallError::Unanswered { address: address(), reason: "late".into() };
    assert_eq!(result_after(vec![Err(late), Ok(Ok(7))]).await, Ok(7));
}
