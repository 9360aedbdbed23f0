//! Replications as the API returns them. Pure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ReplicationBody;
use crate::health::{Health, State};
use roadstead_config::input::quantities::{format_milliseconds, parse_milliseconds};
use roadstead_protocol::delta::Savings;
use roadstead_protocol::followed::Lack;
use roadstead_protocol::replication::{Backlog, Coverage, Difference, Phase, ReplicationRecord, TagCounts, Task};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::{Time, rfc3339};

/// As in the alert `RoadsteadReplicationLags`.
const MAX_LAG_SECONDS: u64 = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, strum::Display)]
pub enum ReplicationState {
    /// The first sync has not ended.
    Copying,
    Synced,
    /// It copies each change as it happens.
    Following,
    /// A second site reads the whole source. Meanwhile its tags can be from different moments.
    Comparing,
    /// It cannot copy the next change, and tries again.
    Blocked,
    /// A gate waits for the scan of an image that was copied.
    Waiting,
    /// A second site changes nothing, since it may have what its source has lost.
    Diverged,
    /// The last task has failed, or has found something missing.
    Incomplete,
    Finished,
}

/// A replication with its status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedReplication {
    pub name: String,
    pub definition: ReplicationBody,
    pub state: ReplicationState,
    /// Why it waits, is blocked or has diverged.
    pub cause: Option<String>,
    /// When the target last had all that the source had.
    pub synced: Option<String>,
    /// The time since then, or else since the definition was changed.
    pub lag_seconds: u64,
    /// The log position of the source up to which its events are copied.
    pub position: Option<u64>,
    pub backlog: Backlog,
    /// What deltas have saved since its creation.
    #[serde(default, skip_serializing_if = "Savings::is_empty")]
    pub savings: Savings,
    /// The tasks that were requested, and have not ended.
    pub pending: Vec<Task>,
    /// How far the running tasks have come, a few seconds ago. A manifest that arrives before its tag counts as copied.
    pub running: BTreeMap<Task, TagCounts>,
    /// The last report of each task, the newest first.
    pub reports: Vec<TaskReport>,
    /// For a second site: what its source has defined, and it lacks or has in another form. At most 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<Lack>,
    /// Only in the answer to a change: what the other registry seems to lack.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskReport {
    pub task: Task,
    pub ended: String,
    pub counts: TagCounts,
    /// Absent in old reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
    /// Why it has not seen all of the source.
    pub error: Option<String>,
    /// At most 1,000, those that are missing first. Empty in the list of replications.
    pub differences: Vec<Difference>,
}

impl TaskReport {
    pub fn problem(&self) -> Option<Message> {
        self.error.as_ref().map(Message::from).or_else(|| {
            (self.counts.missing > 0).then(|| {
                message!(
                    "the copy is incomplete: {missing} missing",
                    "副本不完整：缺少 {missing} 個",
                    missing = self.counts.missing.to_string()
                )
            })
        })
    }
}

impl NamedReplication {
    pub fn of(name: String, record: &ReplicationRecord, now: Time) -> Self {
        let mut reports: Vec<_> = record.reports.iter().collect();
        reports.sort_by_key(|(_, report)| report.ended);
        let reports = reports.into_iter().rev().map(|(task, report)| TaskReport {
            task: *task,
            ended: rfc3339(report.ended),
            counts: report.counts,
            coverage: report.coverage.clone(),
            error: report.error.clone(),
            differences: Vec::new(),
        });

        let cause = match &record.following {
            Some(following) => following.problem.clone().map(|problem| (problem, following.is_waiting)),
            None => record
                .reports
                .get(&Task::Sync)
                .and_then(|report| report.gate.clone())
                .map(|gate| (gate.reason.into(), gate.is_waiting)),
        };
        let (cause, is_waiting) = cause.filter(|_| record.finished.is_none()).unzip();

        Self {
            name,
            definition: ReplicationBody::of(&record.replication),
            state: match record.last_report() {
                _ if record.finished.is_some() => ReplicationState::Finished,
                _ if record.phase() == Some(Phase::Diverged) => ReplicationState::Diverged,
                _ if is_waiting == Some(true) => ReplicationState::Waiting,
                _ if cause.is_some() => ReplicationState::Blocked,
                _ if record.phase() == Some(Phase::Comparing) => ReplicationState::Comparing,
                _ if !record.held_back().is_empty() => ReplicationState::Incomplete,
                Some(report) if record.reports.contains_key(&Task::Sync) => {
                    // Later events can make up for a task that was interrupted, but not for what it has found missing.
                    let has_caught_up = report.counts.missing == 0 && record.synced > Some(report.ended);
                    match record.following {
                        Some(_) if report.is_complete() || has_caught_up => ReplicationState::Following,
                        None if report.is_complete() => ReplicationState::Synced,
                        _ => ReplicationState::Incomplete,
                    }
                }
                _ => ReplicationState::Copying,
            },
            cause,
            lag_seconds: record.lag_seconds(now),
            position: record.following.as_ref().map(|following| following.checkpoint.position),
            backlog: record.lease_at(now).map(|lease| lease.backlog).unwrap_or_default(),
            savings: record.savings,
            synced: record.synced.map(rfc3339),
            pending: record.requests.keys().copied().collect(),
            running: record.lease_at(now).map(|lease| lease.running.clone()).unwrap_or_default(),
            reports: reports.collect(),
            lacks: Vec::new(),
            warnings: Vec::new(),
        }
    }

    pub fn report(&self, task: Task) -> Option<&TaskReport> {
        self.reports.iter().find(|report| report.task == task)
    }

    /// The first conflict that keeps images from being copied.
    pub fn holding_back(&self) -> Option<&Lack> {
        self.lacks.first().filter(|lack| !lack.held_back.is_empty() && self.state != ReplicationState::Finished)
    }

    /// What is wrong, for people.
    pub fn problem(&self) -> Option<Message> {
        self.cause
            .as_ref()
            .map(Message::from)
            .or_else(|| self.holding_back().map(|lack| lack.to_string().into()))
            .or_else(|| self.reports.first().filter(|_| self.state == ReplicationState::Incomplete)?.problem())
            .or_else(|| {
                self.is_lagging()
                    .then(|| message!("the copy lags by {lag}", "副本落後 {lag}", lag = rounded(self.lag_seconds)))
            })
    }

    /// Whether the copy is older than it should be, although nothing has failed. One that polls may miss one sync.
    pub fn is_lagging(&self) -> bool {
        let interval = self.definition.interval.as_deref().and_then(parse_milliseconds).unwrap_or_default() / 1000;
        match self.state {
            ReplicationState::Synced => self.lag_seconds > 2 * interval + MAX_LAG_SECONDS,
            ReplicationState::Following => self.lag_seconds > MAX_LAG_SECONDS,
            // The first comparison takes as long as it takes.
            ReplicationState::Comparing => self.synced.is_some() && self.lag_seconds > MAX_LAG_SECONDS,
            ReplicationState::Copying
            | ReplicationState::Blocked
            | ReplicationState::Waiting
            | ReplicationState::Diverged
            | ReplicationState::Incomplete
            | ReplicationState::Finished => false,
        }
    }

    /// [`Self::state`] for people, who also need to know of a lag.
    pub fn shown_state(&self) -> State {
        match self.state {
            _ if self.is_lagging() => Health::Failing.titled("Lagging", "落後"),
            ReplicationState::Copying => Health::Neutral.titled("Copying", "複製中"),
            ReplicationState::Synced => Health::Good.titled("Synced", "已同步"),
            ReplicationState::Following => Health::Good.titled("Following", "跟隨中"),
            ReplicationState::Comparing => Health::Neutral.titled("Comparing", "比對中"),
            ReplicationState::Blocked => Health::Failing.titled("Blocked", "受阻"),
            ReplicationState::Waiting => Health::Warning.titled("Waiting for a scan", "等待掃描"),
            ReplicationState::Diverged => Health::Failing.titled("Diverged", "已分歧"),
            ReplicationState::Incomplete => Health::Failing.titled("Incomplete", "不完整"),
            ReplicationState::Finished => Health::Neutral.titled("Finished", "已結束"),
        }
    }

    /// Those of a running task, or else of the last one.
    pub fn counts(&self) -> TagCounts {
        self.running
            .values()
            .chain(self.reports.iter().map(|report| &report.counts))
            .next()
            .copied()
            .unwrap_or_default()
    }
}

/// A duration in whole days, hours or minutes, such as `3h`.
fn rounded(seconds: u64) -> String {
    let unit = [86_400_u64, 3_600].into_iter().find(|&unit| seconds >= 2 * unit).unwrap_or(60);
    format_milliseconds(seconds / unit * unit * 1000)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use roadstead_protocol::replication::Report;

    #[test]
    fn a_complete_copy_is_good_only_until_it_lags() {
        let body: ReplicationBody = serde_json::from_str(r#"{"from": {"url": "https://a.example"}}"#).unwrap();
        let mut record = ReplicationRecord::new(body.parse().unwrap(), 1, Time(0), 1);
        let shown = |record: &ReplicationRecord, minutes: u64| {
            let named = NamedReplication::of("old".into(), record, Time(minutes * 60_000));
            (named.shown_state().health, named.problem())
        };
        let lags = |time: &str| (Health::Failing, Some(format!("the copy lags by {time}").into()));
        assert_eq!(shown(&record, 600), (Health::Neutral, None));
        record.reports.insert(Task::Sync, Report::default());
        record.synced = Some(Time(0));
        assert_eq!(shown(&record, 35), (Health::Good, None));
        assert_eq!(shown(&record, 36), lags("36m"));
        assert_eq!(shown(&record, 200), lags("3h"));
        let follower = NamedReplication {
            state: ReplicationState::Following,
            ..NamedReplication::of("old".into(), &record, Time(301_000))
        };
        assert_eq!((follower.shown_state().health, follower.problem()), lags("5m"));
    }
}
