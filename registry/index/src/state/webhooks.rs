//! The table of webhooks.

use super::access::invalid;
use super::query::Query;
use super::resources::Summary;
use super::{CommandError, Entry, deliveries};
use crate::db::records::{Records, RecordsError, Table, Transaction, load};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::delivery::{RecordDeliveries, Resend};
use roadstead_protocol::webhook::{ListWebhooks, StoredSecrets, Webhook, WebhookRecord};

const MAX_WEBHOOKS: usize = 100;

pub fn get(records: &dyn Records, name: &str) -> Result<Option<WebhookRecord>, RecordsError> {
    load(records, Table::Webhooks, &deliveries::key(name))
}

fn unknown(name: &str) -> CommandError {
    Refusal::WebhookUnknown { name: name.to_owned() }.into()
}

/// Stores a change by a user, which enables the webhook and restarts its follower.
fn restart(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    webhook: Webhook,
    before: Option<WebhookRecord>,
) -> Result<Outcome, CommandError> {
    let failures = before.as_ref().map_or(0, |before| before.failures);
    let state = deliveries::restarted(transaction, entry, before.map(|before| before.state))?;
    let record = WebhookRecord { webhook, revision: entry.position, state, failures };
    transaction.save(Table::Webhooks, &deliveries::key(name), &record);
    Summary::update(transaction, |summary| summary.webhooks = entry.position)?;
    Ok(Outcome::Done)
}

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    webhook: &Webhook,
) -> Result<Outcome, CommandError> {
    let before = get(transaction, name)?;
    if before.is_none() && ListWebhooks.answer(transaction)?.len() >= MAX_WEBHOOKS {
        return Err(invalid(format!("there can be at most {MAX_WEBHOOKS} webhooks")));
    }
    restart(transaction, entry, name, webhook.clone(), before)
}

pub fn resend(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    resend: Resend,
) -> Result<Outcome, CommandError> {
    let Some(mut record) = get(transaction, name)? else { return Err(unknown(name)) };
    if let Resend::One(cursor) = resend
        && !deliveries::has_failure(transaction, name, cursor)?
    {
        return Err(invalid(format!("the webhook {name} has no failure {cursor}")));
    }
    // An earlier request may not be done yet.
    record.state.resend =
        Some(if record.state.resend.is_some_and(|earlier| earlier != resend) { Resend::All } else { resend });
    restart(transaction, entry, name, record.webhook.clone(), Some(record))
}

/// The secrets mean the same afterwards, so the revision, the author and the deliveries stay as they are.
pub fn encrypt(
    transaction: &mut Transaction<'_>,
    name: &str,
    revision: u64,
    secrets: &StoredSecrets,
) -> Result<Outcome, CommandError> {
    let unchanged = get(transaction, name)?.filter(|record| record.revision == revision);
    let mut record = unchanged.ok_or(Refusal::Outdated)?;
    record.webhook.secrets = secrets.clone();
    transaction.save(Table::Webhooks, &deliveries::key(name), &record);
    Ok(Outcome::Done)
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Outcome, CommandError> {
    if get(transaction, name)?.is_none() {
        return Err(unknown(name));
    }
    deliveries::remove(transaction, name)?;
    Summary::update(transaction, |summary| summary.webhooks = entry.position)?;
    Ok(Outcome::Done)
}

pub fn record(transaction: &mut Transaction<'_>, deliveries: &RecordDeliveries) -> Result<Outcome, CommandError> {
    let record = get(transaction, &deliveries.name)?;
    deliveries::record(transaction, deliveries, record, |it| (it.revision, &mut it.state, &mut it.failures))
}

impl Query for ListWebhooks {
    type Answer = Vec<(String, WebhookRecord)>;
    const NAME: &'static str = "list_webhooks";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        deliveries::list(records, "")
    }
}
