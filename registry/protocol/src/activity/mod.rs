//! Who loads the registry, and why it has refused requests: what each process counts, and how the counts are added up. Pure.
//!
//! Each process that serves clients sends a [`Report`] to every index node, every few seconds and when someone asks. The nodes keep
//! the sum in memory only, so that clients cause no writes, and a change of the leader loses nothing.

pub mod ledger;
pub mod refusals;
pub mod tally;

use serde::{Deserialize, Serialize};

use ledger::{Ledger, Traffic};
use refusals::RefusedRequest;
use roadstead_types::time::Time;

/// What a process has counted since its last report to the same node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    pub cluster: String,
    /// Random, and new with each start of the process.
    pub process: u64,
    /// The host and the port of the process.
    pub name: String,
    /// Increases with each report, so that a repeated one counts once.
    pub sequence: u64,
    /// The node's last question that the process had seen before it took these counts.
    pub question: u64,
    /// The clock of the process, which need not agree with that of the node.
    pub sent: Time,
    /// The process has learned of this node only at this time, and has not kept earlier counts for it.
    pub begins: Option<Time>,
    /// The process has served its last request.
    pub is_last: bool,
    pub ledger: Ledger,
}

/// Asks a node for the sum of the last minutes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Question {
    pub cluster: String,
    pub minutes: u64,
    pub topic: Topic,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    Traffic,
    Refusals,
}

/// The answer of one node. It has only the [`Topic`] of the question.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub since: Time,
    pub until: Time,
    /// The node began to count after the start of the time that was asked for.
    pub began_late: bool,
    pub processes: Vec<ReportingProcess>,
    /// In this time, the node has answered a registry process of a version that sends no reports.
    pub has_old_process: bool,
    /// Some counts or refusals of this time were dropped to bound the memory.
    pub is_crowded: bool,
    pub traffic: Traffic,
    pub refusals: Vec<RefusedRequest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportingProcess {
    pub id: u64,
    pub name: String,
    pub last_report: Time,
    /// The process has answered this question, or has ended with a last report.
    pub is_current: bool,
}
