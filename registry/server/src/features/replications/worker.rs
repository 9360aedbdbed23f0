//! Runs the tasks of replications. A process holds the lease of one only while it has work, and any other goes on if that process dies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::pass::Pass;
use super::{ActiveReplication, CHANGED, REFRESH_INTERVAL, Replicator, followed, pushing, second_site};
use roadstead_index::IndexError;
use roadstead_protocol::copy_error::CopyResult;
use roadstead_protocol::replication::{
    Difference, Holder, ListReplications, ReplicationCommand, ReplicationRecord, Report, Task,
};
use roadstead_upstream::copy::tally::{Summary, Tally};

/// How often the holder looks for new work, and how often at least it reports its progress.
const STEP_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// After work whose result could not be recorded.
const RETRY_DELAY: Duration = Duration::from_secs(3);
const MAX_FINISH_ATTEMPTS: usize = 20;
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

impl Replicator {
    pub async fn run(&self, stop: &CancellationToken) {
        let mut leases = JoinSet::new();
        let claiming = async {
            loop {
                while leases.try_join_next().is_some() {}
                for active in self.refresh().await.unwrap_or_default() {
                    let Ok(id) = roadstead_types::random::bytes() else { continue };
                    let holder = Holder { name: active.name.clone(), id: u64::from_be_bytes(id) };
                    let lease = HeldLease { active, holder, running: BTreeMap::new() };
                    if lease.claim(lease.duration()).await.is_ok() {
                        leases.spawn(lease.hold(stop.clone()));
                    }
                }
                let _ = tokio::time::timeout(REFRESH_INTERVAL, CHANGED.notified()).await;
            }
        };

        stop.run_until_cancelled(Box::pin(claiming)).await;
        while leases.join_next().await.is_some() {}
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Misses,
    Task(Task),
    Events,
    Definitions,
}

struct HeldLease {
    active: Arc<ActiveReplication>,
    holder: Holder,
    running: BTreeMap<Work, (AbortOnDropHandle<()>, Arc<Tally>)>,
}

impl HeldLease {
    fn duration(&self) -> Duration {
        Duration::from_secs(self.active.context.app.config.mirrors.lease_seconds)
    }

    async fn claim(&self, duration: Duration) -> Result<(), IndexError> {
        let running = self.running.iter().filter_map(|(work, (_, tally))| match work {
            Work::Task(task) => Some((*task, tally.progress())),
            Work::Misses | Work::Events | Work::Definitions => None,
        });
        let running = running.collect();
        let backlog = self.active.limits.backlog();
        let holder = self.holder.clone();
        let revision = self.active.revision;
        let milliseconds = duration.as_millis() as u64;
        self.active.submit(ReplicationCommand::Claim { holder, revision, milliseconds, running, backlog }).await
    }

    async fn hold(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(Box::pin(self.supervise())).await;
        self.running.clear();
        // If this fails, the lease expires.
        drop(tokio::time::timeout(RELEASE_TIMEOUT, self.claim(Duration::ZERO)).await);
    }

    /// Returns when no work is left, or the lease is lost. While the index does not answer, the work goes on.
    async fn supervise(&mut self) {
        let mut renewed = Instant::now();
        loop {
            // Before the record is read, so that it has their reports.
            self.running.retain(|_, (work, _)| !work.is_finished());

            if let Ok(all) = self.active.index().query(ListReplications::only(&self.active.name)).await {
                let is_held = |record: &ReplicationRecord| {
                    record.lease.as_ref().is_some_and(|lease| lease.holder == self.holder.id)
                };
                let Some(record) = all.into_iter().map(|(_, record)| record).find(is_held) else { return };
                self.start_due(&record);
            }

            if self.running.is_empty() {
                return;
            }

            if renewed.elapsed() >= PROGRESS_INTERVAL.min(self.duration() / 3)
                && self.claim(self.duration()).await.is_ok()
            {
                renewed = Instant::now();
            }
            sleep(STEP_INTERVAL).await;
        }
    }

    fn start_due(&mut self, record: &ReplicationRecord) {
        let now = self.active.index().time();
        // They would each move the checkpoint, or copy the same.
        let is_exclusive = |work: Work| {
            matches!(work, Work::Task(Task::Sync | Task::Finish))
                || (work == Work::Events && !record.replication.is_outbound)
        };

        for task in [
            Work::Misses,
            Work::Task(Task::Diff),
            Work::Task(Task::Finish),
            Work::Task(Task::Sync),
            Work::Events,
            Work::Definitions,
        ] {
            let (is_due, is_thorough) = match task {
                Work::Misses => (record.has_misses(), false),
                Work::Task(task) => (record.is_due(task, now), record.is_thorough(task, now)),
                Work::Events => (record.waits_for_events(now), false),
                Work::Definitions => (record.waits_for_definitions(), false),
            };
            if !is_due
                || self.running.keys().any(|other| *other == task || (is_exclusive(*other) && is_exclusive(task)))
            {
                continue;
            }

            let accepts_source = record.accepts_source && task == Work::Task(Task::Sync);
            let pass = Pass {
                accepts_source,
                is_retry: record.failed_syncs > 0,
                ..Pass::new(&self.active, &self.holder, is_thorough)
            };

            let tally = Arc::clone(&pass.tally);
            let requests = record.requests.clone();
            let replication = self.active.name.clone();
            let work = tokio::spawn(async move {
                if let Err(error) = Box::pin(run(pass, task, requests)).await {
                    tracing::warn!(replication, %error, "a replication was interrupted; trying again");
                    sleep(RETRY_DELAY).await;
                }
            });
            self.running.insert(task, (AbortOnDropHandle::new(work), tally));
        }
    }
}

async fn run(mut pass: Pass, work: Work, requests: BTreeMap<Task, u64>) -> CopyResult {
    let task = match work {
        Work::Task(task) => task,
        Work::Definitions => return Box::pin(followed::keep_following(&pass)).await,
        Work::Misses => return pass.new_misses().await,
        Work::Events if pass.active.replication.is_outbound => return Box::pin(pushing::follow(&pass)).await,
        Work::Events => return Box::pin(second_site::follow(&pass)).await,
    };

    let active = Arc::clone(&pass.active);
    let holder = pass.holder.clone();
    let record = |task, (report, differences): (Report, _)| {
        let report = Report { request: requests.get(&task).copied(), ..report };
        active.submit(ReplicationCommand::Report { holder: holder.clone(), task, report, differences })
    };

    pass.is_requested = requests.contains_key(&task);
    pass.is_dry = task == Task::Diff;

    let mut result = report(&pass).await;
    if task == Task::Finish {
        record(Task::Sync, result.clone()).await?;
        // Only the sync knows why something is missing.
        if result.0.is_complete() {
            (pass.is_dry, pass.skips_new_misses) = (true, true);
            result = report(&pass).await;
        }
        // Clients go on pulling, and the index refuses the report while a miss is left.
        for _ in 0..MAX_FINISH_ATTEMPTS {
            if record(task, result.clone()).await.is_ok() {
                return Ok(());
            }
            Pass::new(&active, &holder, false).new_misses().await?;
        }
    }

    Ok(record(task, result).await?)
}

/// Returns [`Report::position`].
async fn compare(pass: &Pass) -> CopyResult<Option<u64>> {
    if pass.active.replication.is_outbound {
        return Box::pin(pushing::compare(pass)).await.map(Some);
    }
    pass.check_original(&pass.active.record().await?)?;
    if !(pass.active.replication.is_exact() && Box::pin(second_site::compare(pass)).await?) {
        Box::pin(pass.all()).await?;
    }
    Ok(None)
}

async fn report(pass: &Pass) -> (Report, Vec<Difference>) {
    let began = pass.active.index().time();
    let saved_before = pass.active.savings.total();
    let (position, error) = match compare(pass).await {
        Ok(position) => (position, None),
        Err(error) => (None, Some(error.to_string())),
    };

    let savings = pass.active.savings.total().since(saved_before);
    if !savings.is_empty() && !pass.is_dry {
        pass.tally.note(&format!("deltas: {savings}"));
    }

    let Summary { counts, coverage, differences, gate } = pass.tally.take();
    if error.is_some() || counts.copied + counts.missing > 0 {
        let replication = &pass.active.name;
        let notes = &coverage.notes;
        tracing::info!(replication, %counts, ?notes, error, "a replication has compared its repositories");
    }

    let ended = pass.active.index().time();
    (Report { request: None, began, position, ended, counts, error, gate, coverage: Some(coverage) }, differences)
}
