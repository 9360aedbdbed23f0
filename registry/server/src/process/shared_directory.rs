//! Checks that the directory store of a cluster is really shared and writable. Each process writes a probe, and asks the index nodes
//! whether they see it. Nodes that do not answer have no vote, so they block no start.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use hyper::body::Incoming;

use super::readiness::Readiness;
use roadstead_config::telemetry::LogDedup;
use roadstead_config::{Config, Role};
use roadstead_index::rpc_server::NodeRpcServer;
use roadstead_protocol::failure::{Failure, FailureReason};
use roadstead_protocol::rpc::Caller;
use roadstead_protocol::rpc::client::Peer;
use roadstead_protocol::rpc::dial::Dialer;
use roadstead_protocol::rpc::messages::Fault;
use roadstead_protocol::rpc::paths::PROBE_PATH;
use roadstead_protocol::rpc::server::{CallHandler, decode_call, encode_answer, read_message};
use roadstead_store::filesystem::FilesystemStore;
use roadstead_store::health::describe;
use roadstead_store::{Store, StoreError};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const PROBE_CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// A node that does not see a probe is asked again after this time, which some file systems take to show a new file.
const SECOND_LOOK_DELAY: Duration = Duration::from_secs(2);

pub(super) struct SharingCheck {
    directory: FilesystemStore,
    /// The name of the directory in messages.
    name: String,
    /// The index nodes, except this process.
    nodes: Vec<Peer>,
    is_node: bool,
    readiness: Arc<Readiness>,
    log: LogDedup,
}

impl SharingCheck {
    /// `None` if the store is a bucket.
    pub fn new(
        config: &Config,
        store: &dyn Store,
        dialer: &Arc<dyn Dialer>,
        readiness: &Arc<Readiness>,
    ) -> Option<Self> {
        let others = config.cluster.index.iter().filter(|node| Some(*node) != config.cluster.name.as_ref());
        Some(Self {
            directory: store.as_directory()?.clone(),
            name: config.store_name(),
            nodes: others.map(|node| Peer::new(node, Arc::clone(dialer))).collect(),
            is_node: config.server.role == Role::Index,
            readiness: Arc::clone(readiness),
            log: LogDedup::new(),
        })
    }

    /// Checks regularly until the process ends.
    pub async fn repeat(self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.check().await;
        }
    }

    pub async fn check(&self) {
        // A directory without its owner is new or not mounted. That is reported elsewhere, and nothing may be written there.
        if !self.directory.has_owner().await {
            return;
        }

        let problem = match self.directory.with_probe(|probe| self.ask_twice(probe)).await {
            Ok(answers) => self.record(&answers).map(|message| Failure::new(FailureReason::StoreNotShared, message)),
            // A full volume is reported by the pushes that it refuses.
            Err(StoreError::Full) => return,
            Err(error) => {
                let message =
                    format!("{}; mount it writable, and let the user of this process write there", describe(&error));
                Some(Failure::new(FailureReason::StoreNotWritable, message))
            }
        };

        if let Some(problem) = problem.as_ref().filter(|problem| self.log.is_due(&problem.message)) {
            tracing::warn!("{problem}");
        }
        self.readiness.set_directory_problem(problem);
    }

    /// Takes the directory out of use or back into it, and returns what to report.
    fn record(&self, answers: &Answers) -> Option<String> {
        let problem = (!answers.not_seeing.is_empty()).then(|| {
            format!(
                "{} is not shared with {}, where its new files do not appear; mount one ReadWriteMany volume or network file system in \
                 all processes, without the option nocto",
                self.name,
                answers.not_seeing.join(", ")
            )
        });
        if let Some(is_shared) = answers.is_shared(self.is_node) {
            self.directory.set_unshared(problem.clone().filter(|_| !is_shared));
        }
        problem
    }

    async fn ask_twice(&self, probe: String) -> Answers {
        let answers = self.ask(&probe).await;
        if answers.not_seeing.is_empty() {
            return answers;
        }
        tokio::time::sleep(SECOND_LOOK_DELAY).await;
        self.ask(&probe).await
    }

    async fn ask(&self, probe: &String) -> Answers {
        let calls = self.nodes.iter().map(|node| node.call::<_, Option<bool>>(PROBE_PATH, probe, PROBE_CALL_TIMEOUT));
        let mut answers = Answers::default();
        for (node, answer) in self.nodes.iter().zip(join_all(calls).await) {
            match answer {
                Ok(Some(true)) => answers.seeing += 1,
                Ok(vote) => {
                    answers.against += usize::from(vote.is_some());
                    answers.not_seeing.push(node.address().to_owned());
                }
                Err(_) => {} // the node is absent, or of a version without probes
            }
        }
        answers
    }
}

/// What the other index nodes say about a probe.
#[derive(Debug, Default)]
struct Answers {
    seeing: usize,
    /// The nodes that do not see it.
    not_seeing: Vec<String>,
    /// How many of those have a store, and not an empty directory.
    against: usize,
}

impl Answers {
    /// Whether this process has the directory of most nodes. In a tie neither side may use its own. `None` if no other node with a store
    /// answered.
    fn is_shared(&self, is_node: bool) -> Option<bool> {
        (self.seeing + self.against > 0).then_some(self.seeing + usize::from(is_node) > self.against)
    }
}

/// Answers the probes of other processes, and passes all other calls on to the node.
pub(super) struct WithProbes {
    pub node: Arc<NodeRpcServer>,
    pub store: Arc<dyn Store>,
}

#[async_trait]
impl CallHandler for WithProbes {
    async fn handle(&self, caller: &Caller, path: &str, body: Incoming) -> Result<Bytes, Fault> {
        if path != PROBE_PATH {
            return self.node.handle(caller, path, body).await;
        }
        let probe: String = decode_call(&read_message(body).await?)?;
        let Some(directory) = self.store.as_directory() else { return encode_answer(&Some(false)) };
        let has_probe = directory.has_probe(&probe).await.map_err(Fault::unavailable)?;
        // A node whose volume is not mounted has no vote.
        encode_answer(&(has_probe || directory.has_owner().await).then_some(has_probe))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_directories_at_most_one_is_in_use() {
        let is_shared =
            |seeing, against, is_node| Answers { seeing, against, not_seeing: Vec::new() }.is_shared(is_node);
        for (here, there) in (1..=5).flat_map(|here| (1..=5).map(move |there| (here, there))) {
            assert_eq!(is_shared(here - 1, there, true), Some(here > there));
            assert_eq!(is_shared(here, there, false), Some(here > there));
        }
        assert_eq!([true, false].map(|is_node| is_shared(0, 0, is_node)), [None, None]);
    }
}
