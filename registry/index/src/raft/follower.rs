//! How a follower takes entries and snapshots from its leader.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Snapshot, SnapshotMeta};

use super::log_conflict::LocalLog;
use super::messages::{AppendMessage, AppendReply, SnapshotMessageHeader};
use super::node::Node;
use super::state_machine::StateSnapshot;
use super::types::{StoredVote, log_id};
use crate::db::store::StateStore;
use roadstead_protocol::rpc::messages::Fault;
use roadstead_protocol::rpc::volume_progress::Position;

impl Node {
    /// The vote of this node, which names the leader that it follows.
    pub(super) fn vote(&self) -> StoredVote {
        (&self.raft().metrics().borrow_watched().vote).into()
    }

    /// Appends entries, and returns when they are durable.
    pub(super) async fn append(&self, append: AppendMessage) -> Result<AppendReply, Fault> {
        let sent = append.before.into_iter().chain(append.entries.iter().map(|entry| entry.position));
        self.check_history(append.vote, sent)?;
        let has_majority = append.leads;
        let committed = append.committed_by_sender().filter(|_| has_majority).map(|position| position.index);
        let reply = AppendReply::from(self.raft().append_entries(append.into()).await.map_err(Fault::unavailable)?);
        if !matches!(reply, AppendReply::HigherVote(_)) {
            self.record_leader_message(committed, has_majority);
        }
        Ok(reply)
    }

    /// Replaces the state by a received one, unless this node has committed its entries already. Returns the vote of this node.
    pub(super) async fn install(&self, header: SnapshotMessageHeader, store: StateStore) -> Result<StoredVote, Fault> {
        self.check_history(header.vote, header.position.into_iter())?;
        let meta = SnapshotMeta { last_log_id: header.position.map(log_id), last_membership: (&header.members).into() };
        let snapshot = Snapshot { meta, snapshot: StateSnapshot::Received(store) };
        let response =
            self.raft().install_full_snapshot(header.vote.into(), snapshot).await.map_err(Fault::unavailable)?;
        Ok(StoredVote::from(&response.vote))
    }

    /// Refuses a message that would replace an applied entry.
    fn check_history(&self, sender: StoredVote, sent: impl Iterator<Item = Position>) -> Result<(), Fault> {
        let Some(applied) = self.applied_position() else { return Ok(()) };
        let local = LocalLog {
            applied,
            has_leader: || self.has_leader_contact(),
            position_at: |index| Some(self.log().read_entries(index..index + 1, 1).ok()??.first()?.position),
        };
        let Some(index) = local.first_conflict(sender, sent) else { return Ok(()) };
        self.report_log_conflict(index);
        let reason = format!("entry {index} is applied here and would be replaced: the logs conflict with each other");
        Err(Fault::refused(reason))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    use bytes::Bytes;
    use futures::StreamExt;
    use tokio::sync::oneshot;
    use tokio::task::JoinHandle;

    use super::super::messages::{RaftMessage, VoteMessage, encode_snapshot_header};
    use super::super::types::{EntryContent, Members, StoredEntry};
    use super::super::{NodeOptions, snapshot_receiver, snapshot_transfer};
    use super::*;
    use crate::metrics::IndexMetrics;
    use roadstead_protocol::rpc::dial::{Dialer, PeerStream};

    #[derive(Debug)]
    struct NoPeers;

    #[async_trait::async_trait]
    impl Dialer for NoPeers {
        async fn dial(&self, _: &str) -> std::io::Result<Box<dyn PeerStream>> {
            Err(std::io::ErrorKind::ConnectionRefused.into())
        }
    }

    const FIRST_LEADER: StoredVote = StoredVote { term: 1, node: 1, committed: true };

    fn at(term: u64, index: u64) -> Position {
        Position { term, node: 1, index }
    }

    fn members() -> Members {
        let nodes = BTreeMap::from([(1, "one:1".into()), (2, "two:1".into())]);
        Members { since: Some(at(1, 0)), voters: vec![[1].into()], nodes }
    }

    /// A learner with the entries 0 to 3 of the first leader, of which 1 is committed.
    async fn follower(directory: &std::path::Path) -> Node {
        let options =
            NodeOptions { dialer: Some(Arc::new(NoPeers)), id: Some(2), ..NodeOptions::standalone(directory) };
        let node = Node::start(&options, &IndexMetrics::register(&prometheus::Registry::new()).unwrap()).await.unwrap();
        let content = |index| if index == 0 { EntryContent::Members(members()) } else { EntryContent::Blank };
        let entries = (0..=3).map(|index| StoredEntry::new(at(1, index), content(index))).collect();
        let append =
            AppendMessage { vote: FIRST_LEADER, before: None, entries, committed: Some(at(1, 1)), leads: true };
        assert!(matches!(node.append(append).await, Ok(AppendReply::All)));
        node
    }

    async fn commit(node: &Node, position: Position) -> Option<u64> {
        let (before, committed) = (Some(at(1, 3)), Some(position));
        let append = AppendMessage { vote: FIRST_LEADER, before, entries: Vec::new(), committed, leads: true };
        assert!(matches!(node.append(append).await, Ok(AppendReply::All)));
        node.raft().with_raft_state(|state| state.local_committed().map(|id| id.index)).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_deposed_leader_cannot_commit_its_entries_with_the_position_of_a_later_term() {
        let directory = tempfile::tempdir().unwrap();
        let node = follower(directory.path()).await;
        assert_eq!(commit(&node, at(3, 7)).await, Some(1));
        assert_eq!(commit(&node, at(1, 3)).await, Some(3));
    }

    /// A snapshot in transit, which stalls after its header.
    struct Transfer {
        resume: oneshot::Sender<()>,
        receiving: JoinHandle<Result<StoredVote, Fault>>,
    }

    impl Transfer {
        /// Sends the state of another follower, which has applied the entries up to `position`.
        async fn begin(node: &Node, vote: StoredVote, position: Position) -> (Self, oneshot::Receiver<()>) {
            let directory = tempfile::tempdir().unwrap();
            let other = follower(directory.path()).await;
            commit(&other, at(1, position.index)).await;
            other.raft().wait(None).applied_index_at_least(Some(position.index), "applied").await.unwrap();
            let (state, _) = snapshot_transfer::write_snapshot(&other.view(), "c", Vec::new()).unwrap();
            node.join_cluster("c", None).unwrap();
            let content = SnapshotMessageHeader { vote, position: Some(position), members: members() };
            let header = encode_snapshot_header(&RaftMessage { cluster: "c".into(), from: 1, to: 2, content }).unwrap();
            let ((stalls, has_stalled), (resume, resumed)) = (oneshot::channel(), oneshot::channel());
            let rest = futures::stream::once(async move {
                let _ = stalls.send(());
                resumed.await.map(|()| Bytes::from(state)).map_err(std::io::Error::other)
            });
            let (node, body) = (node.clone(), futures::stream::iter([Ok(header)]).chain(rest).boxed());
            let receiving = tokio::spawn(async move { snapshot_receiver::receive(&node, body, || true).await });
            (Self { resume, receiving }, has_stalled)
        }

        async fn finish(self) -> Result<StoredVote, Fault> {
            let _ = self.resume.send(());
            let received = tokio::time::timeout(Duration::from_mins(1), self.receiving).await;
            received.unwrap().unwrap()
        }
    }

    async fn install(node: &Node, vote: StoredVote, position: Position) -> Result<StoredVote, Fault> {
        Transfer::begin(node, vote, position).await.0.finish().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_stalled_snapshot_does_not_hold_up_that_of_the_same_or_a_later_leader() {
        for vote in [FIRST_LEADER, StoredVote { term: 2, ..FIRST_LEADER }] {
            let directory = tempfile::tempdir().unwrap();
            let node = follower(directory.path()).await;
            let (stalled, has_stalled) = Transfer::begin(&node, FIRST_LEADER, at(1, 2)).await;
            has_stalled.await.unwrap();
            assert_eq!(install(&node, vote, at(1, 3)).await.unwrap(), vote);
            node.raft().wait(None).applied_index_at_least(Some(3), "applied").await.unwrap();
            assert!(matches!(stalled.finish().await, Err(Fault::Unavailable { .. })));
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_deposed_leader_does_not_interrupt_the_snapshot_of_its_successor() {
        let directory = tempfile::tempdir().unwrap();
        let node = follower(directory.path()).await;
        node.raft().wait(None).vote(FIRST_LEADER.into(), "the leader is known").await.unwrap();
        let (current, has_stalled) = Transfer::begin(&node, FIRST_LEADER, at(1, 3)).await;
        has_stalled.await.unwrap();
        let (deposed, _) = Transfer::begin(&node, StoredVote { term: 0, ..FIRST_LEADER }, at(1, 2)).await;
        let waits = async {
            while node.snapshot_lock().transfers() < 2 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_mins(1), waits).await.unwrap();
        assert_eq!(current.finish().await.unwrap(), FIRST_LEADER);
        assert_eq!(deposed.finish().await.unwrap(), FIRST_LEADER);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_snapshot_that_ends_inside_the_log_keeps_the_entries_after_it() {
        for index in [1, 2] {
            let directory = tempfile::tempdir().unwrap();
            let node = follower(directory.path()).await;
            assert_eq!(install(&node, FIRST_LEADER, at(1, index)).await.unwrap(), FIRST_LEADER);
            assert_eq!(commit(&node, at(1, 3)).await, Some(3));
            node.raft().wait(None).applied_index_at_least(Some(3), "applied").await.unwrap();
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_snapshot_of_another_history_does_not_replace_applied_entries() {
        let directory = tempfile::tempdir().unwrap();
        let node = follower(directory.path()).await;
        node.raft().wait(None).applied_index_at_least(Some(1), "applied").await.unwrap();
        let installed = install(&node, StoredVote { term: 2, ..FIRST_LEADER }, at(2, 1)).await;
        assert!(matches!(installed, Err(Fault::Refused { .. })), "{installed:?}");
        assert_eq!(commit(&node, at(1, 3)).await, Some(3));
    }

    #[test]
    fn a_transfer_ends_only_the_lease_of_the_leader_before_it() {
        let ends_lease = |term, transfer| {
            let message = VoteMessage { vote: StoredVote { term, node: 3, committed: false }, last: None, transfer };
            message.into_request(FIRST_LEADER).leadership_transfer_from == Some(FIRST_LEADER.into())
        };
        assert!(ends_lease(2, true));
        assert!(!ends_lease(2, false) && !ends_lease(1, true) && !ends_lease(3, true));
    }
}
