//! [`Collector`]: the sum of the reports that a node has received, and from which processes they are.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};

use roadstead_protocol::activity::ledger::{Ledger, MAX_TRAFFIC_MINUTES, window_start};
use roadstead_protocol::activity::refusals::MAX_REFUSAL_MINUTES;
use roadstead_protocol::activity::{Question, Report, ReportingProcess, Summary, Topic};
use roadstead_types::time::Time;

/// How often a process reports while nobody asks. One that is killed loses the counts of this time.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a question waits for the reports of the processes.
pub(super) const REPORT_WAIT: Duration = Duration::from_secs(2);
/// A question does not wait for a process that has been silent for longer, in milliseconds.
const SILENT_AFTER_MS: u64 = 15_000;
/// A smaller difference between two clocks, in milliseconds, may be the time that a report was in transit.
const MAX_IGNORED_SKEW_MS: u64 = 5000;
const MAX_REPORTING_PROCESSES: usize = 4096;

#[derive(Debug)]
pub struct Collector {
    state: Mutex<Collected>,
    /// The number of the latest question.
    questions: watch::Sender<u64>,
    reported: Notify,
}

/// Pure.
#[derive(Debug, Default)]
struct Collected {
    /// Earlier requests may be missing.
    since: Time,
    ledger: Ledger,
    processes: BTreeMap<u64, Process>,
    /// When a registry process that sends no reports last sent a query.
    last_old_process: Option<Time>,
}

#[derive(Debug)]
struct Process {
    name: String,
    sequence: u64,
    question: u64,
    last_report: Time,
    has_ended: bool,
}

impl Process {
    const fn is_current(&self, question: u64) -> bool {
        self.has_ended || self.question >= question
    }
}

impl Collector {
    pub fn new(now: Time) -> Self {
        let state = Mutex::new(Collected { since: now, ..Collected::default() });
        Self { state, questions: watch::Sender::new(0), reported: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, Collected> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn receive(&self, mut report: Report, now: Time) {
        // A higher number is from before this node was restarted.
        if report.question > *self.questions.borrow() {
            report.question = 0;
        }
        self.state().receive(report, now);
        self.reported.notify_waiters();
    }

    pub fn record_old_process(&self, now: Time) {
        self.state().last_old_process = Some(now);
    }

    /// Waits until a process that has answered this question should report again, and returns the latest question.
    pub async fn next_question(&self, answered: u64) -> u64 {
        let mut questions = self.questions.subscribe();
        let _ = tokio::time::timeout(REPORT_INTERVAL, questions.wait_for(|latest| *latest != answered)).await;
        *self.questions.borrow()
    }

    /// Asks the processes for their latest counts, so that the answer has the requests that ended before the question.
    pub async fn answer(&self, question: &Question, now: impl Fn() -> Time) -> Summary {
        let mut number = 0;
        self.questions.send_modify(|latest| {
            *latest += 1;
            number = *latest;
        });

        let all_reported = async {
            loop {
                let reported = self.reported.notified();
                if !self.state().awaits_report(number, now()) {
                    return;
                }
                reported.await;
            }
        };
        let _ = tokio::time::timeout(REPORT_WAIT, all_reported).await; // the summary names the late ones

        self.state().summary(question, number, now())
    }
}

impl Collected {
    fn receive(&mut self, report: Report, now: Time) {
        let Report { process: id, name, sequence, question, sent, begins, is_last, mut ledger, .. } = report;
        if self.processes.get(&id).is_some_and(|known| known.sequence >= sequence) {
            return;
        }

        let skew = now.0.cast_signed().saturating_sub(sent.0.cast_signed());
        if skew.unsigned_abs() > MAX_IGNORED_SKEW_MS {
            ledger.shift(skew);
        }
        self.ledger.merge(&ledger, now);
        if let Some(begins) = begins {
            self.since = self.since.max(Time(begins.0.saturating_add_signed(skew)));
        }

        self.processes.insert(id, Process { name, sequence, question, last_report: now, has_ended: is_last });
        self.processes.retain(|_, process| process.last_report >= window_start(now, MAX_REFUSAL_MINUTES));
        if self.processes.len() > MAX_REPORTING_PROCESSES {
            self.forget_oldest_process();
        }
    }

    /// Answers can no longer name it, so they do not vouch for its time.
    fn forget_oldest_process(&mut self) {
        let oldest = self.processes.iter().map(|(id, process)| (process.last_report, *id)).min();
        if let Some((last_report, id)) = oldest {
            self.processes.remove(&id);
            self.since = self.since.max(last_report);
        }
    }

    fn awaits_report(&self, question: u64, now: Time) -> bool {
        let is_alive = |process: &&Process| process.last_report.after(SILENT_AFTER_MS) > now;
        self.processes.values().filter(is_alive).any(|process| !process.is_current(question))
    }

    fn summary(&self, question: &Question, number: u64, now: Time) -> Summary {
        let start = window_start(now, question.minutes);
        // A process that was cut off may still send downloads, so it is missed for longer than one that has ended.
        let missed_since = start.min(window_start(now, MAX_TRAFFIC_MINUTES));
        let processes = self
            .processes
            .iter()
            .filter(|(_, process)| process.last_report >= if process.has_ended { start } else { missed_since })
            .map(|(id, process)| ReportingProcess {
                id: *id,
                name: process.name.clone(),
                last_report: process.last_report,
                is_current: process.is_current(number),
            });

        let mut summary = Summary {
            since: start.max(self.since),
            until: now,
            began_late: self.since > start,
            processes: processes.collect(),
            has_old_process: self.last_old_process.is_some_and(|time| time >= start),
            ..Summary::default()
        };
        match question.topic {
            Topic::Traffic => {
                summary.traffic = self.ledger.traffic_since(start);
                summary.is_crowded = summary.traffic.is_pruned();
            }
            Topic::Refusals => {
                summary.refusals = self.ledger.refusals.since(start);
                summary.is_crowded = self.ledger.refusals.has_dropped_since(start);
            }
        }
        summary
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_protocol::activity::ledger::{Client, MINUTE_MS, Traffic};
    use roadstead_protocol::activity::refusals::Refusals;
    use roadstead_protocol::activity::tally::Counts;

    const fn minute(number: u64) -> Time {
        Time(number * MINUTE_MS)
    }

    /// A report of one request.
    fn report(process: u64, sequence: u64, sent: Time) -> Report {
        let mut traffic = Traffic::default();
        traffic.add(Client::Account("robot:ci".into()), None, Counts { requests: 1, ..Counts::default() });
        let ledger = Ledger::new(sent, traffic, Refusals::default());
        let name = format!("registry-{process}");
        Report { cluster: "c".into(), process, name, sequence, question: 1, sent, begins: None, is_last: false, ledger }
    }

    fn last_five_minutes(collected: &Collected, question: u64, now: Time) -> Summary {
        collected.summary(&Question { cluster: "c".into(), minutes: 5, topic: Topic::Traffic }, question, now)
    }

    #[test]
    fn a_repeated_report_counts_once() {
        let mut collected = Collected::default();
        for (process, sequence) in [(1, 1), (1, 1), (2, 1), (1, 4), (1, 1)] {
            collected.receive(report(process, sequence, minute(100)), minute(100));
        }
        assert_eq!(last_five_minutes(&collected, 1, minute(100)).traffic.total.requests, 3);
    }

    #[test]
    fn a_process_with_a_wrong_clock_is_counted_in_the_right_minute() {
        let mut collected = Collected::default();
        collected.receive(report(1, 1, minute(3)), minute(100));
        collected.receive(report(2, 1, minute(900)), minute(100));
        assert_eq!(last_five_minutes(&collected, 1, minute(105)).traffic.total.requests, 2);
        assert_eq!(last_five_minutes(&collected, 1, minute(106)).traffic.total.requests, 0);
    }

    #[test]
    fn only_a_process_that_has_answered_or_has_ended_is_current() {
        let mut collected = Collected::default();
        let now = minute(100);
        collected.receive(report(1, 1, now), now);
        collected.receive(Report { question: 2, ..report(2, 1, now) }, now);
        collected.receive(Report { is_last: true, ..report(3, 1, now) }, now);

        let current = |now| -> Vec<_> {
            last_five_minutes(&collected, 2, now).processes.iter().map(|process| process.is_current).collect()
        };
        assert_eq!(current(now), [false, true, true]);
        assert_eq!(current(minute(110)), [false, true], "a silent process is missed after its last counts have left");
        assert!(collected.awaits_report(2, now) && !collected.awaits_report(2, minute(101)));
    }

    #[test]
    fn a_node_says_when_it_has_not_counted_for_the_whole_time() {
        let mut collected = Collected { since: minute(98), ..Collected::default() };
        let coverage = |collected: &Collected, now| {
            let summary = last_five_minutes(collected, 1, now);
            (summary.since, summary.began_late)
        };
        assert_eq!(coverage(&collected, minute(100)), (minute(98), true));
        assert_eq!(coverage(&collected, minute(104)), (minute(99), false));

        collected.receive(Report { begins: Some(minute(103)), ..report(1, 1, minute(104)) }, minute(104));
        assert_eq!(coverage(&collected, minute(104)), (minute(103), true));
    }

    #[test]
    fn a_process_that_sends_no_reports_is_missed_as_long_as_it_has_served() {
        let collected = Collected { last_old_process: Some(minute(100)), ..Collected::default() };
        assert!(last_five_minutes(&collected, 1, minute(105)).has_old_process);
        assert!(!last_five_minutes(&collected, 1, minute(106)).has_old_process);
    }
}
