//! The table of webhooks, and of the events whose delivery was given up.

use std::collections::BTreeMap;

use super::super::access::invalid;
use super::super::queries::list_page;
use super::super::query::Query;
use super::super::{Entry, settings};
use super::Summary;
use crate::db::keys;
use crate::db::records::{
    Records, RecordsError, Table, Transaction, decode, exists, load, scan_prefix, scan_prefix_decoded,
};
use roadstead_protocol::changes::EventCursor;
use roadstead_protocol::command::{Outcome, Refusal, Reply};
use roadstead_protocol::query::Page;
use roadstead_protocol::webhook::{
    DeliveryState, Failure, ListFailures, ListWebhooks, MAX_FAILURES, MAX_RECORDED_FAILURES, Progress,
    RecordDeliveries, Resend, Webhook, WebhookRecord,
};

/// Followed by a name.
const DEFINITION_KIND: u8 = b'd';
/// Followed by a name, a zero byte and a cursor.
const FAILURE_KIND: u8 = b'f';

const MAX_WEBHOOKS: usize = 100;

fn key(name: &str) -> Vec<u8> {
    keys::count(DEFINITION_KIND, name.as_bytes())
}

fn failures_prefix(name: &str) -> Vec<u8> {
    [&[FAILURE_KIND], name.as_bytes(), &[0]].concat()
}

fn cursor_key(cursor: EventCursor) -> Vec<u8> {
    [cursor.epoch.to_be_bytes().as_slice(), &cursor.position.to_be_bytes(), &cursor.number.to_be_bytes()].concat()
}

pub fn get(records: &dyn Records, name: &str) -> Result<Option<WebhookRecord>, RecordsError> {
    load(records, Table::Webhooks, &key(name))
}

fn unknown(name: &str) -> Reply {
    Err(Refusal::WebhookUnknown { name: name.to_owned() })
}

/// The progress of a webhook that gets the events after this entry.
fn from_now(records: &dyn Records, entry: &Entry<'_>) -> Result<Progress, RecordsError> {
    let epoch = settings::cluster(records)?.map_or(0, |cluster| cluster.epoch);
    Ok(Progress { read: EventCursor { epoch, position: entry.position, number: u32::MAX }, waiting: BTreeMap::new() })
}

/// Stores a change by a user, which enables the webhook and restarts its sender.
fn restart(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    mut record: WebhookRecord,
) -> Result<Reply, RecordsError> {
    let new = from_now(transaction, entry)?;
    // The original has sent the events that a restored copy has from it.
    let is_copy = settings::cluster(transaction)?.is_some_and(|cluster| cluster.claim.is_some());
    if is_copy && record.state.progress.read.epoch != new.read.epoch {
        record.state.progress = new;
    }
    record.revision = entry.position;
    record.state = DeliveryState { error: None, disabled: None, lost_events: None, ..record.state };
    transaction.save(Table::Webhooks, &key(name), &record);
    Summary::update(transaction, |summary| summary.webhooks = entry.position)?;
    Ok(Ok(Outcome::Done))
}

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    webhook: &Webhook,
) -> Result<Reply, RecordsError> {
    let webhook = webhook.clone();
    if let Some(before) = get(transaction, name)? {
        return restart(transaction, entry, name, WebhookRecord { webhook, ..before });
    }
    if scan_prefix(transaction, Table::Webhooks, &[DEFINITION_KIND], usize::MAX)?.len() >= MAX_WEBHOOKS {
        return Ok(invalid(format!("there can be at most {MAX_WEBHOOKS} webhooks")));
    }
    let state = DeliveryState::new(from_now(transaction, entry)?);
    restart(transaction, entry, name, WebhookRecord { webhook, revision: 0, state, failures: 0 })
}

pub fn resend(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    resend: Resend,
) -> Result<Reply, RecordsError> {
    let Some(mut record) = get(transaction, name)? else { return Ok(unknown(name)) };
    if let Resend::One(cursor) = resend
        && !exists(transaction, Table::Webhooks, &[failures_prefix(name), cursor_key(cursor)].concat())?
    {
        return Ok(invalid(format!("the webhook {name} has no failure {cursor}")));
    }
    // An earlier request may not be done yet.
    record.state.resend =
        Some(if record.state.resend.is_some_and(|earlier| earlier != resend) { Resend::All } else { resend });
    restart(transaction, entry, name, record)
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Reply, RecordsError> {
    if get(transaction, name)?.is_none() {
        return Ok(unknown(name));
    }
    transaction.remove(Table::Webhooks, &key(name));
    for (key, _) in scan_prefix(transaction, Table::Webhooks, &failures_prefix(name), usize::MAX)? {
        transaction.remove(Table::Webhooks, &key);
    }
    Summary::update(transaction, |summary| summary.webhooks = entry.position)?;
    Ok(Ok(Outcome::Done))
}

pub fn record(transaction: &mut Transaction<'_>, deliveries: &RecordDeliveries) -> Result<Reply, RecordsError> {
    let RecordDeliveries { name, revision, state, failed, resent } = deliveries;
    if failed.len().max(resent.len()) > MAX_RECORDED_FAILURES {
        return Ok(Err(Refusal::TooManyChanges { what: "failures".into(), most: MAX_RECORDED_FAILURES as u64 }));
    }
    let Some(mut record) = get(transaction, name)?.filter(|record| record.revision == *revision) else {
        return Ok(Err(Refusal::Outdated));
    };
    let prefix = failures_prefix(name);
    for failure in failed {
        let key = [prefix.clone(), cursor_key(failure.event.cursor)].concat();
        record.failures += u64::from(!exists(transaction, Table::Webhooks, &key)?);
        transaction.save(Table::Webhooks, &key, failure);
    }
    let excess = record.failures.saturating_sub(MAX_FAILURES) as usize;
    let oldest = if excess > 0 { scan_prefix(transaction, Table::Webhooks, &prefix, excess)? } else { Vec::new() };
    let resent = resent.iter().map(|cursor| [prefix.clone(), cursor_key(*cursor)].concat());
    for key in resent.chain(oldest.into_iter().map(|(key, _)| key)) {
        if exists(transaction, Table::Webhooks, &key)? {
            transaction.remove(Table::Webhooks, &key);
            record.failures -= 1;
        }
    }
    record.state = state.clone();
    transaction.save(Table::Webhooks, &key(name), &record);
    Ok(Ok(Outcome::Done))
}

impl Query for ListWebhooks {
    type Answer = Vec<(String, WebhookRecord)>;
    const NAME: &'static str = "list_webhooks";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let found = scan_prefix_decoded(records, Table::Webhooks, &[DEFINITION_KIND], usize::MAX)?;
        Ok(found.into_iter().map(|(key, record)| (String::from_utf8_lossy(&key[1..]).into_owned(), record)).collect())
    }
}

impl Query for ListFailures {
    type Answer = Page<Failure>;
    const NAME: &'static str = "list_failures";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let (last, read) = (self.after.map(cursor_key), |_: &[u8], value: &[u8]| decode(Table::Webhooks, value));
        list_page(records, Table::Webhooks, &failures_prefix(&self.name), last.as_deref(), self.limit, read)
    }
}
