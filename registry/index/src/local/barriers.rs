//! The read barriers that make the reads of a node linearizable.

use tokio::sync::{mpsc, oneshot};

use super::{INDEX_CALL_TIMEOUT, Inner, LocalIndex, NO_LEADER_RETRY_DELAY};
use crate::IndexError;
use crate::raft::NodeError;
use roadstead_protocol::failure::Failure;

impl LocalIndex {
    /// Waits for the next read barrier; one barrier serves all callers that wait for it. A standalone node needs none:
    /// it acknowledges nothing before its state has it.
    pub(super) async fn barrier(&self) -> Result<(), IndexError> {
        if self.inner.alone && self.inner.node.is_leader() {
            return Ok(());
        }
        #[cfg(feature = "mutants")]
        if crate::mutants::has_lease() && self.inner.node.is_leader() {
            return Ok(());
        }

        // A call to a silent leader would delay each pull by digest.
        if self.has_lost_quorum() {
            return Err(IndexError::Unavailable(Failure::no_quorum()));
        }

        let (done, wait) = oneshot::channel();
        if self.inner.barrier.send(done).is_err() {
            return Err(IndexError::Unavailable(Failure::ending()));
        }
        match tokio::time::timeout(INDEX_CALL_TIMEOUT, wait).await {
            Ok(Ok(Ok(()))) => Ok(()),
            Ok(Ok(Err(reason))) => Err(self.explain(&reason)),
            Ok(Err(_)) => Err(IndexError::Unavailable(Failure::ending())),
            Err(_) => Err(self.explain("no quorum answered in time")),
        }
    }
}

/// Runs read barriers. A caller that arrives during one is served by the next: the current one may have started before
/// the call.
pub(super) async fn run_barriers(
    index: std::sync::Weak<Inner>,
    mut waiting: mpsc::UnboundedReceiver<oneshot::Sender<Result<(), String>>>,
) {
    let mut round = Vec::new();
    while waiting.recv_many(&mut round, usize::MAX).await > 0 {
        let Some(inner) = index.upgrade() else { return };
        let local = LocalIndex { inner };
        local.inner.metrics.read_rounds.inc();

        let result = loop {
            match tokio::time::timeout(INDEX_CALL_TIMEOUT, local.inner.node.read_barrier()).await {
                Ok(Ok(time)) => {
                    if let Some(time) = time {
                        local.inner.clock.advance_to(time);
                    }
                    #[cfg(feature = "mutants")]
                    crate::mutants::renew_lease();
                    break Ok(());
                }
                // The callers would only try again; each of them has a deadline of its own.
                Ok(Err(NodeError::NoLeader(_)))
                    if !local.has_lost_quorum()
                        && round.iter().any(|waiter: &oneshot::Sender<_>| !waiter.is_closed()) =>
                {
                    tokio::time::sleep(NO_LEADER_RETRY_DELAY).await;
                }
                Ok(Err(error)) => break Err(error.to_string()),
                Err(_) => break Err("no quorum answered in time".to_owned()),
            }
        };

        for waiter in round.drain(..) {
            let _ = waiter.send(result.clone()); // the caller may be gone
        }
    }
}
