//! Reconciles RegistryBackups: asks the leader of the index for backups when they are due, deletes the ones that are no
//! longer retained, and updates the status. The registry itself writes backups into its bucket.

mod schedule;
mod verify;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::events::EventType;
use kube::runtime::{Config, watcher};
use kube::{Api, ResourceExt};
use roadstead_protocol::query::PinnedBackup;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::messages::{CreateBackup, Fault};
use roadstead_protocol::rpc::paths::{BACKUP_DELETE_PATH, BACKUP_LIST_PATH, BACKUP_NOW_PATH, BACKUP_WRITING_PATH};

use crate::crd::backup::{Backup, RegistryBackupStatus, Verification};
use crate::crd::{Registry, RegistryBackup};
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::requests::{WATCH_PAGE_SIZE, api};
use crate::kubernetes::stable_text::stable_text;
use crate::registry::admin_client::find_leader;
use crate::registry::observe;
use crate::runtime::clock::now;
use crate::runtime::namespace_limit::busy_retry;
use crate::runtime::operator::{ControllerError, Operator, remove_metrics_of_deleted};
use crate::runtime::problem::Problem;
use crate::runtime::progress::{self, Unfinished};
use crate::runtime::reconcile_error::ReconcileError;
use crate::runtime::shutdown;
use crate::runtime::watch_errors::WatchErrors;

/// Time until the next reconciliation: while a backup is written, after a failure, and at most.
const WRITING_POLL_INTERVAL: Duration = Duration::from_secs(2);
const FAILURE_RETRY_DELAY: Duration = Duration::from_secs(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_mins(1);
const BACKUP_CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit of a reconciliation.
const BACKUP_RECONCILE_TIMEOUT: Duration = Duration::from_mins(2);
/// The maximum size of the list of backups, in bytes.
const MAX_BACKUP_LIST_BYTES: usize = 4 << 20;
const EVENT_ACTION: &str = "Backup";
/// The reason of the failure if the bucket already has an older backup of the same name.
const NAME_TAKEN: &str = "NameTaken";
const SUSPENDED_MESSAGE: &str = "no backups are made while spec.suspend is true or spec.retention.count is 0";
/// Conditions mention a backup that is overdue for longer than this.
const MAX_OVERDUE_SECONDS: i64 = 3600;

type Watched = PartialObjectMeta<RegistryBackup>;

/// Runs the controller until the process is asked to stop.
pub async fn run(operator: Operator, namespace: Option<String>) {
    let api = api::<Watched>(&operator.client, namespace.as_ref());
    let metrics = operator.metrics.clone();
    let watches = WatchErrors::new("backups", &metrics);
    let controller = Controller::new(api, watcher::Config::default().page_size(WATCH_PAGE_SIZE));

    let metrics_cleanup =
        remove_metrics_of_deleted(controller.store(), |is_there| metrics.retain_backups(is_there), namespace);

    let reconciliations = controller
        .with_config(Config::default().debounce(Duration::from_millis(100)).concurrency(16))
        .graceful_shutdown_on(shutdown::requested())
        .run(reconcile, error_policy, Arc::new(operator))
        .for_each(|result| {
            watches.report(result.err());
            std::future::ready(())
        });

    tokio::select! { () = reconciliations => {}, () = metrics_cleanup => {} }
}

async fn reconcile(watched: Arc<Watched>, operator: Arc<Operator>) -> Result<Action, ControllerError> {
    let Some(_slot) = operator.namespace_limit.acquire(&watched.namespace().unwrap_or_default()) else {
        return Ok(Action::requeue(busy_retry()));
    };
    tokio::time::timeout(BACKUP_RECONCILE_TIMEOUT, Box::pin(reconcile_object(&watched, &operator)))
        .await
        .unwrap_or(Err(ControllerError::TimedOut))
}

async fn reconcile_object(watched: &Watched, operator: &Operator) -> Result<Action, ControllerError> {
    let Some(backup) = operator.read(watched).await? else { return Ok(Action::await_change()) };
    if backup.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change()); // the backups in the bucket are kept
    }

    let mut reconciliation =
        BackupReconciliation { status: backup.status.clone().unwrap_or_default(), backup: &backup, operator };
    let result = match reconciliation.reconcile().await {
        Ok(wait) => Ok(wait.min(reconciliation.verify().await)),
        error => error,
    };

    let now_seconds = Timestamp::now().as_second();
    let overdue = reconciliation.update_overdue_metric(now_seconds);

    let uid = backup.uid().unwrap_or_default();
    let now = now();
    let (min_delay, failure) = match result {
        Ok(wait) => (wait, None),
        Err(ReconcileError { reason, message, .. }) => {
            // The message has the due time instead of the delay, which would change every minute.
            let since = Timestamp::from_second(now_seconds - overdue).ok().filter(|_| overdue > MAX_OVERDUE_SECONDS);
            let overdue_note = since.map_or_else(String::new, |since| format!("; a backup is overdue since {since}"));
            reconciliation.set_condition("False", reason, &format!("{message}{overdue_note}"));
            let retry_after = if reason == NAME_TAKEN { MAX_POLL_INTERVAL } else { FAILURE_RETRY_DELAY };
            operator.warn_once(&backup, EVENT_ACTION, &[Problem::of_error(reason, &message)]).await;
            (retry_after, Some(message))
        }
    };

    reconciliation.write().await?;
    Ok(Action::requeue(operator.backoff.delay(&uid, failure, min_delay, MAX_POLL_INTERVAL, now)))
}

fn error_policy(watched: Arc<Watched>, error: &ControllerError, operator: Arc<Operator>) -> Action {
    let backup = watched.name_any();
    let namespace = watched.namespace();
    tracing::warn!(backup, namespace, error = error_text(error), "could not reconcile a RegistryBackup");
    let uid = watched.uid().unwrap_or_default();
    Action::requeue(operator.backoff.delay(
        &uid,
        Some(error_text(error)),
        FAILURE_RETRY_DELAY,
        MAX_POLL_INTERVAL,
        now(),
    ))
}

/// The state of a reconciliation.
struct BackupReconciliation<'a> {
    backup: &'a RegistryBackup,
    operator: &'a Operator,
    status: RegistryBackupStatus,
}

impl BackupReconciliation<'_> {
    /// Creates the backup that is due, and deletes the ones that are no longer retained. Returns the time until the
    /// next reconciliation.
    async fn reconcile(&mut self) -> Result<Duration, ReconcileError> {
        let spec = &self.backup.spec;
        let name = self.backup.name_any();
        let cron = spec.schedule.as_ref().map(|text| schedule::read(text)).transpose();
        let cron = cron.map_err(|error| ReconcileError::new("InvalidSchedule", error))?;

        let (leader, leader_time) = self.leader().await?;
        let now = Timestamp::now().as_second();
        // The retention uses the earlier of two clocks, so that one wrong clock cannot delete backups.
        let retention_time = now.min(leader_time);

        let all: Vec<PinnedBackup> = call_leader(&leader, BACKUP_LIST_PATH, &()).await?;
        let is_own = |pin: &&PinnedBackup| match cron {
            Some(_) => schedule::due_time(&pin.name, &name).is_some(),
            None => pin.name == name,
        };
        let mut own: Vec<&PinnedBackup> = all.iter().filter(is_own).collect();
        own.sort_by_key(|pin| std::cmp::Reverse(pin.time.0));

        if cron.is_none()
            && !spec.retention.deletes_all()
            && let Some(other) = own.iter().find(|pin| self.belongs_to_earlier_object(pin))
        {
            let made =
                Timestamp::from_millisecond(other.time.0 as i64).map(|time| time.to_string()).unwrap_or_default();
            let message = format!(
                "the registry already has a backup {name} of {made}, which is older than this object: choose another name, or delete that backup by \
                 setting spec.retention.count to 0"
            );
            return Err(ReconcileError::new(NAME_TAKEN, message));
        }

        // The backup that is due: with a schedule, the one for the last scheduled time; otherwise a single one.
        let due = match &cron {
            Some(cron) => {
                // The names have the time of the operator's clock. The index's clock may be ahead, and so may the
                // operator's have been.
                let times = own.iter().filter_map(|pin| schedule::due_time(&pin.name, &name));
                let last = times.filter(|time| *time <= now).max();
                let created = self.created().unwrap_or(now);
                let next = schedule::next(cron, now).and_then(|next| Timestamp::from_second(next).ok());
                self.status.next = next.map(Time);
                schedule::due(cron, last.unwrap_or(created).max(created), now).map(|time| schedule::name(&name, time))
            }
            None => (own.is_empty() && self.status.last.is_none()).then(|| name.clone()),
        };

        if let Some(due) = due.filter(|due| self.is_active() && own.iter().all(|pin| pin.name != *due)) {
            let days = if cron.is_none() { spec.retention.days.value() } else { None };
            let keep = days.map(|days| u64::from(days.unsigned_abs()) * 86_400_000);
            let started =
                call_leader::<_, String>(&leader, BACKUP_NOW_PATH, &CreateBackup { name: Some(due.clone()), keep })
                    .await?;
            self.publish_event(EventType::Normal, "BackupBegun", &format!("writing the backup {started}")).await;
            self.set_condition("False", "Writing", &format!("writing the backup {started}"));
            return Ok(WRITING_POLL_INTERVAL);
        }

        let complete: Vec<Backup> =
            own.iter().filter(|pin| pin.snapshot.is_some()).map(|pin| summary_of(pin)).collect();
        if let Some(newest) = complete.first()
            && self.status.last.as_ref() != Some(newest)
        {
            self.publish_event(EventType::Normal, "BackupMade", &format!("the backup {} is complete", newest.name))
                .await;
            self.status.last = Some(newest.clone());
        }

        if cron.is_some() || spec.retention.deletes_all() {
            // Only now, so that backups are still made.
            crate::crd::no_value::check(self.backup).map_err(|why| ReconcileError::new("Refused", why))?;
            let kept: Vec<(&str, i64)> = own
                .iter()
                .filter(|pin| pin.snapshot.is_some())
                .map(|pin| (pin.name.as_str(), (pin.time.0 / 1000) as i64))
                .collect();

            let surplus = schedule::surplus(&kept, &spec.retention, retention_time);
            for backup in &surplus {
                call_leader::<_, ()>(&leader, BACKUP_DELETE_PATH, backup).await?;
                self.publish_event(
                    EventType::Normal,
                    "BackupDeleted",
                    &format!("deleted the backup {backup}, which is no longer retained"),
                )
                .await;
            }
            self.status.kept = complete.into_iter().filter(|backup| !surplus.contains(&backup.name.as_str())).collect();
        } else {
            self.status.kept = complete;
        }

        self.update_condition(&leader, &own).await
    }

    /// Verifies the newest backup when it is due. A failure does not prevent new backups.
    async fn verify(&mut self) -> Duration {
        let wait = match Box::pin(verify::reconcile_verification(self)).await {
            Ok(wait) => wait,
            Err(error) => {
                let backup = self.status.last.as_ref().map(|last| last.name.clone()).unwrap_or_default();
                let message = stable_text(&error.message);
                if self.status.verification.as_ref().is_none_or(|last| last.message.as_ref() != Some(&message)) {
                    self.publish_event(EventType::Warning, error.reason, &message).await;
                }
                self.set_condition("False", error.reason, &message);
                self.status.verification =
                    Some(Verification { backup, finished: None, readable: false, message: Some(message) });
                MAX_POLL_INTERVAL
            }
        };

        if let Some(Verification { backup, finished: Some(_), readable: false, message: Some(why) }) =
            self.status.verification.clone()
            && self.backup.spec.verify.is_some()
        {
            self.set_condition(
                "False",
                "NotReadable",
                &format!("the verification of the backup {backup} failed: {why}"),
            );
        }

        wait
    }

    fn is_active(&self) -> bool {
        !self.backup.spec.suspend && !self.backup.spec.retention.deletes_all()
    }

    /// When the object was created, in seconds since the Unix epoch.
    fn created(&self) -> Option<i64> {
        self.backup.metadata.creation_timestamp.as_ref().map(|time| time.0.as_second())
    }

    /// Whether a backup of this name belongs to an earlier object of the same name.
    fn belongs_to_earlier_object(&self, pin: &PinnedBackup) -> bool {
        let before = self.backup.status.as_ref();
        let is_written = |status: &RegistryBackupStatus| {
            status.last.is_some() || status.conditions.iter().any(|condition| condition.reason == "Writing")
        };
        let made = (pin.time.0 / 1000) as i64;
        self.created()
            .is_some_and(|created| schedule::belongs_to_earlier_object(made, created, before.is_some_and(is_written)))
    }

    /// Updates the metric of overdue backups, also for objects that cannot be reconciled. Returns for how many seconds
    /// a backup is overdue.
    fn update_overdue_metric(&self, now: i64) -> i64 {
        let spec = &self.backup.spec;
        let Some(cron) = spec.schedule.as_ref().and_then(|text| schedule::read(text).ok()) else { return 0 };
        let last = self.status.last.as_ref().and_then(|last| schedule::due_time(&last.name, &self.backup.name_any()));
        let last = last.filter(|time| *time <= now);
        let since = last.max(self.created()).unwrap_or(now);
        let overdue = if self.is_active() { schedule::overdue(&cron, since, now) } else { 0 };
        self.operator.metrics.overdue(&self.backup.namespace().unwrap_or_default(), &self.backup.name_any(), overdue);
        overdue
    }

    /// Updates the condition. Returns the time until the next reconciliation.
    async fn update_condition(&mut self, leader: &Peer, own: &[&PinnedBackup]) -> Result<Duration, ReconcileError> {
        if let Some(unfinished) = own.iter().find(|pin| pin.snapshot.is_none()) {
            let writing: Vec<String> = call_leader(leader, BACKUP_WRITING_PATH, &()).await?;
            if !writing.contains(&unfinished.name) {
                // The process that wrote the backup died. Delete the unfinished backup, since its name is needed for
                // the new one.
                call_leader::<_, ()>(leader, BACKUP_DELETE_PATH, &unfinished.name).await?;
            }
            self.set_condition("False", "Writing", &format!("writing the backup {}", unfinished.name));
            return Ok(WRITING_POLL_INTERVAL);
        }

        if self.backup.spec.schedule.is_none() {
            let is_kept = !self.status.kept.is_empty();
            let (status, reason, message) = match (&self.status.last, is_kept) {
                (Some(last), true) => ("True", "Made", format!("the backup {} is complete", last.name)),
                (Some(last), false) => {
                    ("False", "Gone", format!("the backup {} was deleted, since it is no longer retained", last.name))
                }
                (None, _) => ("False", "Suspended", SUSPENDED_MESSAGE.into()),
            };
            self.set_condition(status, reason, &message);
            return Ok(MAX_POLL_INTERVAL);
        }

        let (reason, message) = match (self.is_active(), &self.status.last) {
            (false, _) => ("Suspended", SUSPENDED_MESSAGE.to_owned()),
            (true, Some(last)) => ("Scheduled", format!("the last backup is {}", last.name)),
            (true, None) => ("Scheduled", "no backup has been due yet".into()),
        };
        self.set_condition("True", reason, &message);

        let until_next = self.status.next.as_ref().map(|next| next.0.as_second() - Timestamp::now().as_second());
        let wait = until_next
            .map_or(MAX_POLL_INTERVAL, |seconds| Duration::from_secs(seconds.max(1) as u64).min(MAX_POLL_INTERVAL));
        Ok(wait)
    }

    /// The leader of the registry's index, and its clock in seconds since the Unix epoch.
    async fn leader(&self) -> Result<(Peer, i64), ReconcileError> {
        let client = &self.operator.client;
        let namespace = self.backup.namespace().unwrap_or_default();
        let name = &self.backup.spec.registry;
        let registry = Api::<Registry>::namespaced(client.clone(), &namespace).get_opt(name).await;
        let registry = registry.map_err(|error| ReconcileError::new("ReadFailed", error_text(&error)))?;
        let registry = registry.ok_or_else(|| {
            ReconcileError::new("RegistryMissing", format!("there is no Registry {name} in the namespace {namespace}"))
        })?;
        let observed = observe::index(client, &registry).await;
        let observed = observed.map_err(|error| ReconcileError::new("ReadFailed", error_text(&error)))?;
        let (leader, dialer) = find_leader(&registry, &observed).await?;
        Ok((Peer::with_answer_limit(&leader.name, dialer, MAX_BACKUP_LIST_BYTES), (leader.wall / 1000) as i64))
    }

    fn set_condition(&mut self, status: &'static str, reason: &str, message: &str) {
        let before = self.backup.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
        let mut unfinished = Unfinished::new(reason, message);
        if reason == "NoLeader" {
            unfinished.stalls_after = progress::NEVER; // the Registry reports this
        }
        let result = if status == "True" { Ok((reason, message)) } else { Err(&unfinished) };
        self.status.conditions =
            progress::with_ready(result, before, self.backup.metadata.generation, &Time(Timestamp::now()));
        self.status.observed_generation = self.backup.metadata.generation;
    }

    async fn write(&self) -> Result<(), ControllerError> {
        if self.backup.status.as_ref() == Some(&self.status) {
            return Ok(());
        }
        self.operator.write_status(self.backup, &self.status).await.map(drop)
    }

    async fn publish_event(&self, kind: EventType, reason: &str, note: &str) {
        self.operator.publish_event(self.backup, EVENT_ACTION, kind, reason, note).await;
    }
}

fn summary_of(pin: &PinnedBackup) -> Backup {
    Backup {
        name: pin.name.clone(),
        made: Timestamp::from_millisecond(pin.time.0 as i64).ok().map(Time),
        position: pin.snapshot.as_ref().map(|snapshot| snapshot.position as i64),
    }
}

async fn call_leader<Q: serde::Serialize, A: serde::de::DeserializeOwned>(
    leader: &Peer,
    path: &str,
    message: &Q,
) -> Result<A, ReconcileError> {
    leader.call(path, message, BACKUP_CALL_TIMEOUT).await.map_err(|error| match &error {
        CallError::Fault { fault: Fault::Refused(failure), .. } => {
            ReconcileError::new("Refused", failure.message.clone())
        }
        _ => ReconcileError::new("CallFailed", error.to_string()),
    })
}
