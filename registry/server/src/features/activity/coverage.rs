//! Asks all index nodes for their sums, takes the best one, and says what it lacks.

use std::collections::BTreeMap;

use futures::future::join_all;

use crate::api::{ApiContext, ApiResult};
use roadstead_api::activity::Coverage;
use roadstead_core::api_error::bad_request;
use roadstead_core::app::activity::host_time;
use roadstead_index::activity::CollectingNode;
use roadstead_protocol::activity::ledger::MAX_TRAFFIC_MINUTES;
use roadstead_protocol::activity::refusals::MAX_REFUSAL_MINUTES;
use roadstead_protocol::activity::{Question, ReportingProcess, Summary, Topic};
use roadstead_protocol::rpc::messages::Fault;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::{Time, rfc3339};

#[derive(Debug, PartialEq, Eq)]
enum Gap {
    BeganLate(Time),
    SilentProcess { name: String, since: Time },
    OldProcess,
    OldNode(String),
    SilentNode(String),
    Crowded(Topic),
}

pub(super) async fn collect(context: ApiContext<'_>, topic: Topic, minutes: u64) -> ApiResult<(Summary, Coverage)> {
    let most = if topic == Topic::Traffic { MAX_TRAFFIC_MINUTES } else { MAX_REFUSAL_MINUTES };
    if !(1..=most).contains(&minutes) {
        return Err(bad_request(message!("the time must be 1 to {most} minutes", "時間必須是 1 到 {most} 分鐘")));
    }

    let question = Question { cluster: context.index.cluster().id.clone(), minutes, topic };
    let nodes = CollectingNode::all(context.index);
    let answers = join_all(nodes.iter().map(|node| node.ask(&question))).await;

    let mut summaries = Vec::new();
    let mut node_gaps = Vec::new();
    for (node, answer) in nodes.iter().zip(answers) {
        let name = node.address().to_owned();
        match answer {
            Ok(summary) => summaries.push(summary),
            Err(error) if error.fault() == Some(&Fault::NoSuchCall) => node_gaps.push(Gap::OldNode(name)),
            Err(_) => node_gaps.push(Gap::SilentNode(name)),
        }
    }

    let (summary, mut gaps) = choose(summaries, topic, host_time());
    gaps.extend(node_gaps);
    let coverage = describe(&summary, &gaps, context.area.is_none());
    Ok((summary, coverage))
}

/// The sum that lacks the fewest processes, and of those the one that reaches back furthest. What any node knows counts as missing.
fn choose(mut summaries: Vec<Summary>, topic: Topic, now: Time) -> (Summary, Vec<Gap>) {
    let all = summaries.iter().flat_map(|summary| &summary.processes);
    let known: BTreeMap<u64, ReportingProcess> = all.map(|process| (process.id, process.clone())).collect();
    let has_old_process = summaries.iter().any(|summary| summary.has_old_process);

    summaries.sort_by_cached_key(|summary| (missing_processes(summary, &known).len(), summary.since));
    let nothing = || Summary { since: now, until: now, ..Summary::default() };
    let best = summaries.into_iter().next().unwrap_or_else(nothing);

    let mut gaps = missing_processes(&best, &known);
    gaps.extend(best.began_late.then_some(Gap::BeganLate(best.since)));
    gaps.extend(has_old_process.then_some(Gap::OldProcess));
    gaps.extend(best.is_crowded.then_some(Gap::Crowded(topic)));
    (best, gaps)
}

fn missing_processes(summary: &Summary, known: &BTreeMap<u64, ReportingProcess>) -> Vec<Gap> {
    let own: BTreeMap<u64, &ReportingProcess> = summary.processes.iter().map(|process| (process.id, process)).collect();
    let missing_since = |process: &ReportingProcess| match own.get(&process.id) {
        Some(own) => (!own.is_current).then_some(own.last_report),
        None if process.is_current && process.last_report < summary.since => None, // it had ended by then
        None => Some(summary.since),
    };
    let gap = |process: &ReportingProcess| {
        Some(Gap::SilentProcess { name: process.name.clone(), since: missing_since(process)? })
    };
    known.values().filter_map(gap).collect()
}

/// Only administrators of the registry learn the names of its machines.
fn describe(summary: &Summary, gaps: &[Gap], shows_names: bool) -> Coverage {
    let current = summary.processes.iter().filter(|process| process.is_current && shows_names);
    let mut processes: Vec<String> = current.map(|process| process.name.clone()).collect();
    processes.sort_unstable();
    processes.dedup();

    let mut gaps: Vec<Message> = gaps.iter().map(|gap| gap.message(shows_names)).collect();
    gaps.dedup();
    Coverage {
        since: rfc3339(summary.since),
        until: rfc3339(summary.until),
        complete: gaps.is_empty(),
        processes,
        gaps,
    }
}

impl Gap {
    fn message(&self, shows_names: bool) -> Message {
        let about = |name: &str, message: Message| if shows_names { message.about(name) } else { message };
        match self {
            Self::BeganLate(time) => {
                let time = rfc3339(*time);
                message!(
                    "counting began at {time}, when the index started; earlier requests are missing",
                    "索引於 {time} 啟動後才開始計數；更早的請求不在其中"
                )
            }
            Self::SilentProcess { name, since } => {
                let time = rfc3339(*since);
                let message = message!(
                    "a registry process does not report; its requests after {time} are missing",
                    "有一個 registry 程序沒有回報；它在 {time} 之後的請求不在其中"
                );
                about(name, message)
            }
            Self::OldProcess => message!(
                "a registry process of an earlier release has served clients; its requests are missing",
                "有舊版的 registry 程序曾服務用戶端；它的請求不在其中"
            ),
            Self::OldNode(name) => {
                let message = message!(
                    "an index node runs an earlier release, which counts nothing; requests may be missing",
                    "有一個索引節點執行不會計數的舊版；可能缺少部分請求"
                );
                about(name, message)
            }
            Self::SilentNode(name) => {
                let message = message!(
                    "an index node does not answer; a process that only this node knows would be missing",
                    "有一個索引節點沒有回應；只有它知道的程序不在其中"
                );
                about(name, message)
            }
            Self::Crowded(Topic::Traffic) => message!(
                "there were too many clients or repositories to count each; small ones are missing, and the others may be a little low",
                "用戶端或儲存庫太多，無法逐一計數；用量小的不在其中，其餘的數字可能略低"
            ),
            Self::Crowded(Topic::Refusals) => message!(
                "there were too many different refusals to keep; the clients with the most have lost their older ones",
                "不同的拒絕紀錄太多，無法全部保留；紀錄最多的用戶端已失去較舊的紀錄"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sum of a node that has counted since this time, with the processes that have or have not answered it.
    fn summary(since: u64, processes: &[(u64, bool)]) -> Summary {
        let process = |(id, is_current): &(u64, bool)| ReportingProcess {
            id: *id,
            name: format!("registry-{id}"),
            last_report: Time(90),
            is_current: *is_current,
        };
        let processes = processes.iter().map(process).collect();
        Summary { since: Time(since), until: Time(100), began_late: since > 0, processes, ..Summary::default() }
    }

    fn gaps(summaries: Vec<Summary>) -> Vec<Gap> {
        choose(summaries, Topic::Traffic, Time(100)).1
    }

    #[test]
    fn one_node_that_has_counted_everything_is_enough() {
        let both = [(1, true), (2, true)];
        assert_eq!(gaps(vec![summary(50, &both), summary(0, &[(1, true), (2, false)]), summary(0, &both)]), []);
    }

    #[test]
    fn a_process_that_any_node_knows_is_missed() {
        let silent = |since| Gap::SilentProcess { name: "registry-2".into(), since: Time(since) };
        assert_eq!(gaps(vec![summary(50, &[(1, true)]), summary(0, &[(1, true), (2, false)])]), [silent(90)]);
        assert_eq!(
            gaps(vec![summary(50, &[(1, true)]), summary(0, &[(2, false)])]),
            [silent(50), Gap::BeganLate(Time(50))]
        );

        let with_old = Summary { has_old_process: true, ..summary(50, &[]) };
        assert_eq!(gaps(vec![summary(0, &[(1, true)]), with_old]), [Gap::OldProcess]);
    }

    #[test]
    fn a_team_learns_of_a_gap_without_the_names_of_machines() {
        let sum = summary(0, &[(1, true)]);
        let gaps = [Gap::SilentNode("index-0:5001".into())];
        assert!(describe(&sum, &gaps, true).gaps[0].starts_with("index-0:5001: "));

        let coverage = describe(&sum, &gaps, false);
        assert!(!coverage.complete && coverage.processes.is_empty() && !coverage.gaps[0].contains("index-0"));
    }
}
