//! The task of one webhook: reads events, attempts their delivery, and records in the index how far it has come.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::task::AbortOnDropHandle;

use super::outbox::Outbox;
use super::sender::{Attempted, Receiver, Undelivered};
use roadstead_config::telemetry::LogDedup;
use roadstead_core::workers::{WORKER_POLL_INTERVAL, log_failure};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::delegation::WebhookReaches;
use roadstead_protocol::changes::{Event, EventChange, EventCursor, EventOrder, EventPage, ListEvents};
use roadstead_protocol::command::Command;
use roadstead_protocol::delivery::{
    Attempt, DeliveryState, Failure, ListFailures, MAX_RECORDED_FAILURES, MAX_STORED_ATTEMPTS, Progress,
    RecordDeliveries, Resend,
};
use roadstead_protocol::worker::{GetLatestEvents, WorkerCommand};
use roadstead_types::random;
use roadstead_types::time::Time;

/// The name of this work in the log.
pub(super) const WORK: &str = "webhooks";
/// Attempts of one webhook at once, each for another repository.
const MAX_ATTEMPTS_AT_ONCE: usize = 16;
const EVENTS_PER_READ: usize = 500;
const READS_PER_POLL: usize = 10;

/// How often progress is recorded, in milliseconds. A new leader repeats what was delivered since. Progress past events that the webhook
/// does not want only saves reading them again.
const RECORD_INTERVAL_MS: u64 = 1000;
const IDLE_RECORD_INTERVAL_MS: u64 = 60_000;

/// Sending failures again stops after so many more, because new events wait for it.
const MAX_RESEND_FAILURES: usize = 5;

const COPY_DISABLED: &str = "this registry is a restored copy, and the original sends the events";

struct Delivery {
    index: Index,
    name: String,
    revision: u64,
    /// As the index has it.
    recorded: DeliveryState,
    recorded_at: Time,
    /// What is not recorded yet.
    state: DeliveryState,
    failed: Vec<Failure>,
    resent: Vec<EventCursor>,
    attempted: Vec<Attempt>,
    receiver: Arc<Receiver>,
    outbox: Outbox,
    /// The cursor when nothing was left to read, and the latest entry with events before that read.
    caught_up: Option<(EventCursor, Option<u64>)>,
    not_before: Time,
    log: LogDedup,
}

/// Runs until the webhook is disabled or the task is aborted.
pub(super) async fn run(index: Index, name: String, revision: u64, recorded: DeliveryState, receiver: Receiver) {
    let cluster = index.cluster();
    let mut state = recorded.clone();
    // A restore begins another epoch at the same log position.
    if state.progress.read.epoch != cluster.epoch {
        if cluster.claim.is_some() {
            state.disabled = Some(COPY_DISABLED.to_owned());
        } else {
            let Progress { read, waiting } = &mut state.progress;
            waiting.values_mut().chain([read]).for_each(|cursor| cursor.epoch = cluster.epoch);
        }
    }

    let mut delivery = Delivery {
        receiver: Arc::new(receiver),
        outbox: Outbox::resume(state.progress.clone()),
        recorded_at: Time::default(),
        failed: Vec::new(),
        resent: Vec::new(),
        attempted: Vec::new(),
        caught_up: None,
        not_before: Time::default(),
        log: LogDedup::new(),
        index,
        name,
        revision,
        recorded,
        state,
    };

    while let Err(error) = delivery.resend().await {
        delivery.pause_after(error).await;
    }
    delivery.deliver().await;
    while let Err(error) = delivery.record().await {
        delivery.pause_after(error).await;
    }
}

impl Delivery {
    async fn pause_after(&self, error: IndexError) {
        log_failure(&self.log, WORK, error);
        tokio::time::sleep(Duration::from_millis(RECORD_INTERVAL_MS)).await;
    }

    /// An event as the webhook may get it now, if at all. Its definition and the permissions of its author may have changed since.
    async fn sendable(&self, event: &Event) -> Result<Option<Event>, IndexError> {
        let reaches = async |with_workloads| {
            let query =
                WebhookReaches { name: self.name.clone(), repository: event.repository.clone(), with_workloads };
            self.index.query_allow_stale(query).await.map(|reaches| reaches.answer)
        };
        if !self.receiver.webhook().wants(event) || !reaches(false).await? {
            return Ok(None);
        }

        let mut event = event.clone();
        if let EventChange::Security(security) = &mut event.change
            && !reaches(true).await?
        {
            security.workloads.clear();
        }
        Ok(Some(event))
    }

    /// Delivers events until the webhook is disabled.
    async fn deliver(&mut self) {
        let mut attempts = FuturesUnordered::new();
        let mut poll = interval(WORKER_POLL_INTERVAL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);

        while self.state.disabled.is_none() {
            let now = self.index.time();
            // Each running attempt may become a failure, and all failures must fit into one entry.
            while attempts.len() < MAX_ATTEMPTS_AT_ONCE.min(MAX_RECORDED_FAILURES - self.failed.len())
                && self.not_before <= now
                && let Some(event) = self.outbox.start(now)
            {
                let sendable = loop {
                    match self.sendable(&event).await {
                        Ok(sendable) => break sendable,
                        Err(error) => self.pause_after(error).await,
                    }
                };
                let Some(event) = sendable else {
                    self.outbox.finish(&event.repository);
                    continue;
                };

                let receiver = Arc::clone(&self.receiver);
                attempts.push(AbortOnDropHandle::new(tokio::spawn(async move {
                    (receiver.send(&event).await, event, now)
                })));
            }

            tokio::select! {
                biased;
                _ = poll.tick() => {
                    if let Err(error) = self.poll().await {
                        log_failure(&self.log, WORK, error);
                    }
                }
                Some(Ok((result, event, began))) = attempts.next() => {
                    self.note_attempt(&event, began, &result);
                    self.settle(event, result);
                }
            }
        }
    }

    fn note_attempt(&mut self, event: &Event, time: Time, result: &Attempted) {
        let (response, error) =
            result.clone().map_or_else(|failed| (failed.response, Some(failed.error.into())), |it| (it, None));
        let milliseconds = self.index.time().0.saturating_sub(time.0);
        self.attempted.insert(0, Attempt { event: event.clone(), time, milliseconds, response, error });
        self.attempted.truncate(MAX_STORED_ATTEMPTS);
    }

    fn settle(&mut self, event: Event, result: Attempted) {
        let Err(Undelivered { error, not_before, is_gone, .. }) = result else {
            self.state.delivered += 1;
            return self.outbox.finish(&event.repository);
        };

        // The reason is stored, and only its English text can be.
        let error = String::from(error);
        if self.log.is_due(&error) {
            tracing::warn!(work = WORK, name = self.name, error, "could not deliver an event");
        }
        self.not_before = self.not_before.max(not_before.unwrap_or_default());

        let now = self.index.time();
        let last = event.time.after(self.receiver.retry_seconds().saturating_mul(1000));
        if is_gone {
            self.state.disabled = Some(error);
        } else if now >= last && !self.index.has_clock_skew() {
            self.outbox.finish(&event.repository);
            self.failed.push(Failure { event, error });
        } else {
            let [jitter] = random::bytes().unwrap_or([0]); // without randomness, there is no jitter
            self.outbox.retry(&event.repository, error, (now, last.max(now.after(RECORD_INTERVAL_MS))), jitter);
        }
    }

    async fn poll(&mut self) -> Result<(), IndexError> {
        // A read passes all events of the entry of its cursor again, and one entry can have thousands.
        let latest = self.index.query_allow_stale(GetLatestEvents).await?.answer;
        for _ in 0..READS_PER_POLL {
            if self.caught_up == Some((self.outbox.read(), latest)) || !self.read(latest).await? {
                break;
            }
        }

        self.update_state();
        let recorded = &self.recorded;
        let progress = Progress { read: recorded.progress.read, ..self.state.progress.clone() };
        let is_idle = self.failed.is_empty()
            && self.attempted.is_empty()
            && *recorded == DeliveryState { progress, ..self.state.clone() };
        let due = self.recorded_at.after(if is_idle { IDLE_RECORD_INTERVAL_MS } else { RECORD_INTERVAL_MS });
        if due <= self.index.time() { self.record().await } else { Ok(()) }
    }

    /// Reads a page of events. Returns whether more can be read now.
    async fn read(&mut self, latest: Option<u64>) -> Result<bool, IndexError> {
        let webhook = self.receiver.webhook();
        let order = EventOrder::After(self.outbox.read());
        let query = ListEvents {
            caller: None,
            order,
            repositories: webhook.repositories.clone(),
            limit: EVENTS_PER_READ,
            with_security: true,
            cause: None,
        };

        let turn = self.receiver.turn_to_read().await;
        let page = self.index.query_allow_stale(query).await?.answer;
        // The next webhook would otherwise run at once, before the tasks that wait for this thread.
        tokio::task::yield_now().await;
        drop(turn);

        match page {
            Ok(EventPage::Events { items, next, more }) => {
                let has_room =
                    items.into_iter().filter(|event| webhook.wants(event)).all(|event| self.outbox.offer(event));
                next.filter(|_| has_room).into_iter().for_each(|next| self.outbox.skip_to(next));
                self.caught_up = (has_room && !more).then(|| (self.outbox.read(), latest));
                Ok(has_room && more)
            }
            Ok(EventPage::Gone { oldest, .. }) => {
                tracing::error!(
                    work = WORK,
                    name = self.name,
                    "events have expired before they were sent; see history.event_days"
                );
                self.state.lost_events = Some(self.index.time());
                self.outbox.skip_to(oldest);
                Ok(true)
            }
            Err(_) => Ok(false), // only a caller can be denied
        }
    }

    fn update_state(&mut self) {
        (self.state.progress, self.state.pending) = (self.outbox.progress(), self.outbox.pending() as u64);
        self.state.error = self.outbox.error();
    }

    /// Records the state, in one entry with the failures that it has passed.
    async fn record(&mut self) -> Result<(), IndexError> {
        self.update_state();
        if self.state == self.recorded && self.failed.is_empty() && self.attempted.is_empty() {
            return Ok(());
        }

        let name = self.name.clone();
        let revision = self.revision;
        let state = self.state.clone();
        // Attempts are not sent again, since they would be listed twice.
        let failed = self.failed.clone();
        let resent = self.resent.clone();
        let attempts = std::mem::take(&mut self.attempted);
        let deliveries = RecordDeliveries { name, revision, state, failed, resent, attempts };
        self.index.submit(None, Command::from(WorkerCommand::RecordDeliveries(deliveries))).await?;

        (self.recorded, self.recorded_at) = (self.state.clone(), self.index.time());
        (self.failed, self.resent) = (Vec::new(), Vec::new());
        Ok(())
    }

    /// Attempts the requested failures once, the oldest first. After one fails again, later ones of its repository stay.
    async fn resend(&mut self) -> Result<(), IndexError> {
        let mut after = None;
        let mut failing = BTreeSet::new();
        while let Some(request) = self.state.resend.filter(|_| self.state.disabled.is_none()) {
            self.record().await?;

            let page =
                self.index.query(ListFailures { name: self.name.clone(), after, limit: MAX_RECORDED_FAILURES }).await?;
            for Failure { event, .. } in page.items {
                after = Some(event.cursor);
                let is_wanted = request == Resend::All || request == Resend::One(event.cursor);
                if !is_wanted || failing.contains(&event.repository) || failing.len() == MAX_RESEND_FAILURES {
                    continue;
                }

                let Some(event) = self.sendable(&event).await? else {
                    // This removes it from the failures.
                    self.resent.push(event.cursor);
                    continue;
                };

                let began = self.index.time();
                let result = self.receiver.send(&event).await;
                self.note_attempt(&event, began, &result);
                match result {
                    Ok(_) => {
                        self.state.delivered += 1;
                        self.resent.push(event.cursor);
                    }
                    Err(Undelivered { error, .. }) => {
                        failing.insert(event.repository.clone());
                        self.failed.push(Failure { event, error: error.into() });
                    }
                }
            }

            self.state.resend = Some(request).filter(|_| page.more);
        }

        // The first poll records the rest. Waiting for that here would hold up all events while the disk is full.
        Ok(())
    }
}
