//! Sends what this process has counted to every index node. Each node has an outbox of its own, so one that is away delays no other,
//! and gets its part when it is back.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{host_time, lock};
use crate::app::App;
use roadstead_index::activity::{CollectingNode, REPORT_INTERVAL};
use roadstead_protocol::activity::Report;
use roadstead_protocol::activity::ledger::Ledger;
use roadstead_protocol::rpc::client::CallError;
use roadstead_types::time::Time;

/// The least time between two reports to a node, however often it is asked.
const MIN_REPORT_PAUSE: Duration = Duration::from_millis(50);
const REPORT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long the last reports may delay the end of the process.
const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Reporter {
    app: Arc<App>,
    id: u64,
    name: String,
    sequence: AtomicU64,
    /// By the address of the node.
    outboxes: Mutex<BTreeMap<String, Outbox>>,
}

#[derive(Debug)]
struct Outbox {
    ledger: Ledger,
    /// See [`Report::begins`].
    begins: Option<Time>,
    /// Ends the task that sends to the node.
    removed: CancellationToken,
}

/// Reports until `stop`, and then a last time. `port` tells the processes of one host apart.
pub async fn run(app: Arc<App>, port: u16, stop: CancellationToken) {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_else(|_| "localhost".to_owned());
    let name = format!("{}:{port}", host.trim());
    let id = std::hash::BuildHasher::hash_one(&app.activity.hasher, &name); // the keys of the hasher are random
    let reporter = Arc::new(Reporter { app, id, name, sequence: AtomicU64::new(1), outboxes: Mutex::default() });

    let mut senders = JoinSet::new();
    let mut begins = None;
    while !stop.is_cancelled() {
        for (node, removed) in reporter.follow_nodes(begins) {
            senders.spawn(Arc::clone(&reporter).send_until_end(node, removed, stop.clone()));
        }
        while senders.try_join_next().is_some() {}

        // While no node answers, this still puts the counts into their minutes.
        stop.run_until_cancelled(tokio::time::sleep(REPORT_INTERVAL)).await;
        reporter.fill_outboxes();
        begins = Some(host_time());
    }
    let _ = tokio::time::timeout(LAST_REPORT_TIMEOUT, senders.join_all()).await; // the nodes then name this process as silent
}

impl Reporter {
    /// Gives exactly the known nodes an outbox, and returns the new ones.
    fn follow_nodes(&self, begins: Option<Time>) -> Vec<(CollectingNode, CancellationToken)> {
        let nodes = CollectingNode::all(&self.app.index);
        let mut outboxes = lock(&self.outboxes);
        for (_, outbox) in outboxes.extract_if(.., |address, _| nodes.iter().all(|node| node.address() != address)) {
            outbox.removed.cancel();
        }

        let mut new = Vec::new();
        for node in nodes {
            outboxes.entry(node.address().to_owned()).or_insert_with(|| {
                let removed = CancellationToken::new();
                new.push((node, removed.clone()));
                Outbox { ledger: Ledger::default(), begins, removed }
            });
        }
        new
    }

    fn fill_outboxes(&self) {
        let now = host_time();
        // Locked first, so that no report is made while counts are between the two places.
        let mut outboxes = lock(&self.outboxes);
        let counted = self.app.activity.take(now);
        for outbox in outboxes.values_mut() {
            outbox.ledger.merge(&counted, now);
        }
    }

    fn next_report(&self, node: &CollectingNode, question: u64, is_last: bool) -> Report {
        self.fill_outboxes();
        let mut outboxes = lock(&self.outboxes);
        let outbox = outboxes.get_mut(node.address());
        let (ledger, begins) =
            outbox.map(|outbox| (std::mem::take(&mut outbox.ledger), outbox.begins)).unwrap_or_default();

        Report {
            cluster: self.app.index.cluster().id.clone(),
            process: self.id,
            name: self.name.clone(),
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed),
            question,
            sent: host_time(),
            begins,
            is_last,
            ledger,
        }
    }

    async fn send_until_end(
        self: Arc<Self>,
        node: CollectingNode,
        removed: CancellationToken,
        stop: CancellationToken,
    ) {
        let mut unconfirmed = None;
        let repeating = stop.run_until_cancelled(Box::pin(self.send_repeatedly(&node, &mut unconfirmed)));
        if removed.run_until_cancelled(repeating).await.is_none() {
            return;
        }

        if send(&node, &mut unconfirmed).await.is_ok() {
            let _ = node.report(&self.next_report(&node, 0, true)).await; // the node then names this process as silent
        }
    }

    /// A report stays in `unconfirmed` until the node has it, and is repeated as it is. So it counts exactly once.
    async fn send_repeatedly(&self, node: &CollectingNode, unconfirmed: &mut Option<Report>) {
        let mut question = 0;
        loop {
            let answered = unconfirmed.get_or_insert_with(|| self.next_report(node, question, false)).question;
            let next = async {
                send(node, unconfirmed).await?;
                tokio::time::sleep(MIN_REPORT_PAUSE).await;
                node.next_question(answered).await
            };

            match next.await {
                Ok(next) => question = next,
                Err(error) => {
                    tracing::debug!(%error, "could not report the traffic and the refusals; trying again");
                    tokio::time::sleep(REPORT_RETRY_DELAY).await;
                }
            }
        }
    }
}

async fn send(node: &CollectingNode, unconfirmed: &mut Option<Report>) -> Result<(), CallError> {
    if let Some(report) = unconfirmed {
        report.sent = host_time();
        node.report(report).await?;
    }
    *unconfirmed = None;
    Ok(())
}
