//! The calls that an index node serves: Raft messages from members, commands and queries from processes without an
//! index node, and calls by administrators. The role in a caller's certificate decides what it may do.

mod permissions;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use hyper::body::Incoming;

use permissions::check_role;

use super::client::bootstrap_cluster;
use super::error::IndexError;
use super::local::{self, LocalIndex};
use super::raft::NodeError;
use super::raft::rpc_handler::handle_raft_call;
use super::{activity, cluster_monitor, feature_level};
use crate::state::queries::catalog;
use roadstead_fair::Share;
use roadstead_protocol::command::{Reply, Sender};
use roadstead_protocol::failure::Failure;
use roadstead_protocol::query::GetStatus;
use roadstead_protocol::rpc::messages::{
    BootstrapCluster, ClusterInfo, CommandBatch, CommandReplies, EncodedAnswer, EncodedQuery, Fault, JoinCluster,
    JoinReply, MembershipChange, NodeStatus, QueryBatch, QueryReplies, ReplaceNodeId, SubmittedCommand,
};
use roadstead_protocol::rpc::paths::{
    ACCEPT_TIME_PATH, ACTIVITY_PREFIX, BINDS_PATH, BOOTSTRAP_PATH, CHANGE_MEMBERSHIP_PATH, CLUSTER_INFO_PATH,
    COMMANDS_PATH, JOIN_PATH, QUERIES_PATH, RAISE_LEVEL_PATH, RATES_PATH, REPLACE_PATH, STATUS_PATH,
    TAKE_SNAPSHOT_PATH, TRANSFER_LEADERSHIP_PATH,
};
use roadstead_protocol::rpc::server::{CallHandler, decode_call, encode_answer, read_message};
use roadstead_protocol::rpc::{Caller, Role};

/// How long the bootstrap of a cluster may take, including the election of its first leader.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a node may take to report whether the cluster is bootstrapped.
const BOOTSTRAP_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum size of the answers to one batch of queries.
const MAX_BATCH_ANSWER_BYTES: usize = 16 << 20;

/// Serves the calls to a node.
#[derive(Debug)]
pub struct NodeRpcServer {
    local: LocalIndex,
    /// The node's name, as its peers dial it.
    name: String,
    /// Serves the other calls of administrators.
    admin_handler: OnceLock<Arc<dyn CallHandler>>,
    is_read_only: bool,
}

/// The remaining space for the answers to one batch of queries. A query whose answer does not fit is sent again by the
/// client.
#[derive(Debug, Default)]
struct AnswerBudget(AtomicUsize);

impl AnswerBudget {
    fn take(&self, answered: EncodedAnswer) -> Result<EncodedAnswer, Fault> {
        let taken = self.0.fetch_add(answered.answer.len(), Ordering::Relaxed);
        // The first answer always fits, however large it is: otherwise the query would be repeated for ever.
        if taken == 0 || taken + answered.answer.len() <= MAX_BATCH_ANSWER_BYTES {
            return Ok(answered);
        }
        self.0.fetch_sub(answered.answer.len(), Ordering::Relaxed);
        Err(Fault::unavailable("the answers to the other queries in the batch are too large"))
    }
}

impl NodeRpcServer {
    pub fn new(local: LocalIndex, name: &str) -> Self {
        Self { local, name: name.to_owned(), admin_handler: OnceLock::new(), is_read_only: false }
    }

    /// A read-only node refuses the changes of processes that are not read-only themselves.
    #[must_use]
    pub fn with_read_only(self, is_read_only: bool) -> Self {
        Self { is_read_only, ..self }
    }

    /// Sets what serves the other calls of administrators.
    pub fn set_admin_handler(&self, admin_handler: Arc<dyn CallHandler>) {
        let _ = self.admin_handler.set(admin_handler); // a second call has no effect
    }

    async fn commands(&self, caller: Role, commands: CommandBatch) -> Result<CommandReplies, Fault> {
        self.check_cluster(&commands.cluster, commands.epoch)?;
        let replies = join_all(commands.commands.into_iter().map(|submitted| async {
            if caller == Role::Registry && submitted.command.traits().sender != Sender::Registry {
                return Err(Fault::Forbidden { needs: Role::Index.uri().into() });
            }
            if self.is_read_only && !submitted.command.is_allowed_when_read_only() {
                return Err(Fault::Refused(Failure::from(&IndexError::ReadOnly)));
            }
            self.command(submitted).await
        }));
        let replies = replies.await;
        Ok(CommandReplies { time: self.local.time(), replies })
    }

    async fn command(&self, submitted: SubmittedCommand) -> Result<Reply, Fault> {
        let node = self.local.node();
        let not_leader = || {
            // The last leader is still known when there is none any more.
            if self.local.has_lost_quorum() {
                return no_quorum();
            }
            let leader = node.leader().filter(|(id, _)| *id != node.id());
            Fault::NotLeader { leader: leader.map(|(_, name)| name) }
        };

        if !node.is_leader() {
            self.local.turn_away(&submitted.command);
            return Err(not_leader());
        }

        match self.local.propose(submitted.request, submitted.who, submitted.command).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(NodeError::NoLeader(_))) => Err(not_leader()),
            // The command was discarded here, but the next leader may have it.
            Ok(Err(error)) => Err(Fault::unavailable(error)),
            Err(error) => Err(fault(&error)),
        }
    }

    async fn queries(&self, caller: Role, queries: QueryBatch) -> Result<QueryReplies, Fault> {
        self.check_cluster(&queries.cluster, queries.epoch)?;
        if caller == Role::Registry && !queries.reports {
            self.local.activity().record_old_process(self.local.host_time());
        }

        let budget = AnswerBudget::default();
        let replies =
            join_all(queries.queries.iter().map(|encoded| async { budget.take(self.answer_query(encoded).await?) }))
                .await;
        Ok(QueryReplies { time: self.local.time(), replies })
    }

    async fn answer_query(&self, encoded: &EncodedQuery) -> Result<EncodedAnswer, Fault> {
        let (query, encode) = catalog::receive(encoded)?;
        let (answer, stale) =
            encoded
                .share
                .map_or(Share::BACKGROUND, Share)
                .scope(self.local.query_any(query))
                .await
                .map_err(|error| if self.local.has_lost_quorum() { no_quorum() } else { fault(&error) })?;
        Ok(EncodedAnswer { answer: encode(answer)?, stale })
    }

    fn check_cluster(&self, cluster: &str, epoch: Option<u64>) -> Result<(), Fault> {
        let node = self.local.node();
        match node.cluster() {
            None => Err(Fault::Empty),
            Some(ours) if ours != cluster => Err(Fault::OtherCluster { ours }),
            Some(ours) => match (epoch, node.epoch()) {
                (Some(asked), Some(epoch)) if asked != epoch => {
                    Err(Fault::OtherCluster { ours: format!("{ours}, epoch {epoch}") })
                }
                _ => Ok(()),
            },
        }
    }

    /// The status of this node.
    pub fn status(&self) -> NodeStatus {
        self.local.status(&self.name)
    }

    fn cluster_info(&self) -> Result<ClusterInfo, Fault> {
        let node = self.local.node();
        if node.cluster().is_none() {
            return Err(Fault::Empty);
        }
        let status = local::answer_from_state(node, &GetStatus).map_err(|error| fault(&error))?;
        let cluster = status.cluster.ok_or(Fault::Empty)?;
        self.local.check_served().map_err(|error| fault(&error))?;
        Ok(ClusterInfo { cluster, time: self.local.time() })
    }

    /// Bootstraps the cluster, and waits until its first command is applied.
    async fn form(&self, form: BootstrapCluster) -> Result<(), Fault> {
        if self.local.node().members().is_empty() {
            self.check_new(&form).await?;
        }
        self.local.node().bootstrap(&form).await?;

        let completed = async {
            loop {
                let status = local::answer_from_state(self.local.node(), &GetStatus).map_err(|error| fault(&error))?;
                if status.cluster.is_some() {
                    return Ok(());
                }

                let node = self.local.node();
                if let Some((_, leader)) =
                    node.leader().filter(|(id, _)| *id != node.id() && !self.local.has_lost_quorum())
                {
                    return Err(Fault::NotLeader { leader: Some(leader) }); // the leader does the rest
                }

                // The index time starts with the time of the first entry.
                if self.local.node().is_leader() && !cluster_monitor::has_clock_skew(&self.local).await {
                    bootstrap_cluster(&self.local, form.cluster.clone()).await.map_err(Fault::unavailable)?;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };

        let late = || {
            Fault::unavailable("the members did not elect a leader in time, or their clocks do not agree; try again")
        };
        tokio::time::timeout(BOOTSTRAP_TIMEOUT, completed).await.map_err(|_| late())?
    }

    /// Fails if the cluster is already bootstrapped. An empty node that bootstrapped it again would replace the data of
    /// its members.
    async fn check_new(&self, form: &BootstrapCluster) -> Result<(), Fault> {
        let node = self.local.node();
        for (_, name) in form.members.iter().filter(|(id, _)| *id != node.id()) {
            let silent = |reason: String| Fault::unavailable(format!("{reason}; every node must answer"));
            let peer = node.network().peer(name).ok_or_else(|| silent(format!("there is no connection to {name}")))?;
            let status = peer.call::<(), NodeStatus>(STATUS_PATH, &(), BOOTSTRAP_CHECK_TIMEOUT).await;
            let status = status.map_err(|error| silent(error.to_string()))?;

            if status.members.iter().any(|member| member.id == node.id()) {
                return Err(Fault::NotLeader { leader: Some(name.clone()) }); // that node is bootstrapping it right now
            }
            if !status.members.is_empty() {
                return Err(Fault::refused(format!(
                    "according to {name} the cluster is already bootstrapped, and this node is not a member; add it with \
                         `roadstead index add`"
                )));
            }
        }

        Ok(())
    }

    /// Replaces the old id of a node by its new one. The certificate of the caller must be for the name that the old id
    /// has.
    async fn replace(&self, caller: &Caller, replace: &ReplaceNodeId) -> Result<(), Fault> {
        self.check_cluster(&replace.cluster, None)?;
        let host = replace.name.rsplit_once(':').map_or(replace.name.as_str(), |(host, _)| host);
        if !caller.names.iter().any(|name| name == host) {
            return Err(Fault::Forbidden { needs: host.to_owned() });
        }
        let node = self.local.node();
        node.check_leader()?;
        node.replace_old_id(replace).await
    }

    async fn admin(&self, caller: &Caller, path: &str, body: Incoming) -> Result<Bytes, Fault> {
        let node = self.local.node();
        match path {
            JOIN_PATH => {
                let join: JoinCluster = decode_call(&read_message(body).await?)?;
                node.join_cluster(&join.cluster, join.epoch)?;
                encode_answer(&JoinReply { id: node.id(), name: self.name.clone() })
            }
            BOOTSTRAP_PATH => encode_answer(&self.form(decode_call(&read_message(body).await?)?).await?),
            CHANGE_MEMBERSHIP_PATH => {
                let change: MembershipChange = decode_call(&read_message(body).await?)?;
                node.change_membership(&change).await?;
                encode_answer(&())
            }
            TRANSFER_LEADERSHIP_PATH => {
                let to: Option<u64> = decode_call(&read_message(body).await?)?;
                node.check_leader()?;
                let leader = node.transfer_leadership(to).await.map_err(Fault::unavailable)?;
                encode_answer(&leader)
            }
            TAKE_SNAPSHOT_PATH => {
                node.snapshot().await.map_err(Fault::unavailable)?;
                encode_answer(&())
            }
            ACCEPT_TIME_PATH => {
                node.check_leader()?;
                let wall = self.local.host_time();
                self.local.clock().confirm(wall);
                encode_answer(&wall.0)
            }
            RAISE_LEVEL_PATH => {
                let level: Option<u32> = decode_call(&read_message(body).await?)?;
                encode_answer(&feature_level::enable(&self.local, level).await?)
            }
            _ => match self.admin_handler.get() {
                Some(admin_handler) => admin_handler.handle(caller, path, body).await,
                None => Err(Fault::NoSuchCall),
            },
        }
    }
}

#[async_trait]
impl CallHandler for NodeRpcServer {
    async fn handle(&self, caller: &Caller, path: &str, body: Incoming) -> Result<Bytes, Fault> {
        check_role(caller.role, path)?;

        match path {
            COMMANDS_PATH => {
                encode_answer(&self.commands(caller.role, decode_call(&read_message(body).await?)?).await?)
            }
            QUERIES_PATH => encode_answer(&self.queries(caller.role, decode_call(&read_message(body).await?)?).await?),
            BINDS_PATH => {
                let report = decode_call(&read_message(body).await?)?;
                self.local.node().check_leader()?;
                encode_answer(&self.local.report_bind(report))
            }
            RATES_PATH => {
                let demand = decode_call(&read_message(body).await?)?;
                self.local.node().check_leader()?;
                encode_answer(&self.local.rate_portions().divide(&demand, tokio::time::Instant::now()))
            }
            CLUSTER_INFO_PATH => encode_answer(&self.cluster_info()?),
            STATUS_PATH => encode_answer(&self.status()),
            REPLACE_PATH => encode_answer(&self.replace(caller, &decode_call(&read_message(body).await?)?).await?),
            _ if path.starts_with(ACTIVITY_PREFIX) => {
                activity::handle_call(&self.local, path, body, |cluster| self.check_cluster(cluster, None)).await
            }
            _ if path.starts_with("/raft/") => {
                let local = &self.local;
                handle_raft_call(local.node(), path, body, || local.time(), local.space()).await
            }
            _ => self.admin(caller, path, body).await,
        }
    }
}

fn no_quorum() -> Fault {
    Fault::Unavailable(Failure::no_quorum())
}

fn fault(error: &IndexError) -> Fault {
    match error {
        IndexError::Full { .. } => Fault::Full,
        error => Fault::Unavailable(error.into()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn answers_that_are_too_large_together_are_refused_for_now() {
        let budget = AnswerBudget::default();
        let answered = |length| EncodedAnswer { answer: vec![0; length].into(), stale: false };
        assert!(budget.take(answered(2 * MAX_BATCH_ANSWER_BYTES)).is_ok(), "one always fits");
        assert!(budget.take(answered(1)).is_err());
        let budget = AnswerBudget::default();
        for _ in 0..4 {
            assert!(budget.take(answered(MAX_BATCH_ANSWER_BYTES / 4)).is_ok());
        }
        assert!(matches!(budget.take(answered(1)), Err(Fault::Unavailable { .. })));
    }
}
