//! Passes each command about retention policies, webhooks, notes and stored resources to its feature or operation.

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::{accounts, team_objects};
use crate::features::{cache_traffic, gates, notes, replications, retention, statistics, stored, uses, webhooks};
use crate::operations;
use crate::tables::{Transaction, encode};
use roadstead_protocol::command::Outcome;
use roadstead_protocol::resource::{ResourceChange, is_stored_name};
use roadstead_protocol::worker::WorkerCommand;

/// The most bytes of one definition.
const MAX_DEFINITION_BYTES: usize = 32 << 10;

pub(super) fn change(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    change: &ResourceChange,
) -> Result<Outcome, CommandError> {
    let is_put = matches!(change, ResourceChange::PutRetention { .. } | ResourceChange::PutWebhook { .. });
    if is_put && !team_objects::is_valid_name(transaction, change.subject().map_or("", String::as_str))? {
        return Err(invalid("this cannot be the name of a retention or a webhook"));
    }

    let most = gates::definitions::max_bytes(entry, change).unwrap_or(MAX_DEFINITION_BYTES);
    if encode(change).len() > most {
        return Err(invalid(format!("a definition can have at most {most} bytes")));
    }

    match change {
        ResourceChange::PutRetention { name, retention } => {
            retention::policies::put(transaction, entry, name, retention)
        }
        ResourceChange::DeleteRetention { name } => retention::policies::delete(transaction, entry, name),
        ResourceChange::ConfirmRetention { name, repository } => {
            retention::policies::confirm(transaction, entry, name, repository.as_ref())
        }
        ResourceChange::PutWebhook { name, webhook } => webhooks::put(transaction, entry, name, webhook),
        ResourceChange::DeleteWebhook { name } => webhooks::delete(transaction, entry, name),
        ResourceChange::ResendWebhook { name, resend } => webhooks::resend(transaction, entry, name, *resend),
        ResourceChange::Describe { repository, text } => notes::describe(transaction, repository, text),
        ResourceChange::Deprecate { repository, tags, text } => notes::deprecate(transaction, repository, tags, text),
        ResourceChange::PutResource { name, resource, expected } => {
            stored::put(transaction, entry, name, resource, *expected)
        }
        ResourceChange::DeleteResource { name } => stored::delete(transaction, entry, name),
        ResourceChange::Replication { name, change } => {
            replications::definitions::change(transaction, entry, name, change)
        }
    }
}

pub(super) fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &WorkerCommand,
) -> Result<Outcome, CommandError> {
    match command {
        WorkerCommand::ApplyRetention(apply) => operations::retention::apply(transaction, entry, apply),
        WorkerCommand::SetExceededLimit { repository, revision, exceeded_limit } => {
            retention::policies::set_exceeded_limit(transaction, repository, *revision, exceeded_limit.as_ref())
        }
        WorkerCommand::ResumeImageUsage => uses::knowledge::resume(transaction, entry.time),
        WorkerCommand::RecordUseGap { until } => Ok(uses::knowledge::record_gap(transaction, entry.time.min(*until))?),
        WorkerCommand::RecordDeliveries(record) if is_stored_name(&record.name) => stored::record(transaction, record),
        WorkerCommand::RecordDeliveries(record) => webhooks::record(transaction, record),
        WorkerCommand::EncryptWebhook { name, revision, secrets } => {
            webhooks::encrypt(transaction, name, *revision, secrets)
        }
        WorkerCommand::ReportPreload { robot, report } => accounts::report_preload(transaction, robot, report),
        WorkerCommand::AddCacheTraffic(traffic) => cache_traffic::add(transaction, entry.time, *traffic),
        WorkerCommand::AddPullCounts(counts) => statistics::add_pulls(transaction, entry.time, counts),
    }
}
