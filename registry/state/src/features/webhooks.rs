//! Defines, restarts and deletes webhooks, and records their deliveries.

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features;
use crate::records::revisions::Summary;
use crate::records::{deliveries, webhooks};
use crate::tables::{Table, Transaction};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::delivery::{RecordDeliveries, Resend};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::webhook::{StoredSecrets, Webhook, WebhookRecord};

const MAX_WEBHOOKS: usize = 1000;
const MAX_WEBHOOKS_OF_0_4: usize = 100;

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
    let state = features::deliveries::restarted(transaction, entry, before.map(|before| before.state))?;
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
    let before = webhooks::get(transaction, name)?;
    let most = if entry.level >= RELEASE_0_5_LEVEL { MAX_WEBHOOKS } else { MAX_WEBHOOKS_OF_0_4 };
    if before.is_none() && webhooks::all(transaction)?.len() >= most {
        return Err(invalid(format!("there can be at most {most} webhooks")));
    }
    restart(transaction, entry, name, webhook.clone(), before)
}

pub fn resend(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    resend: Resend,
) -> Result<Outcome, CommandError> {
    let Some(mut record) = webhooks::get(transaction, name)? else { return Err(unknown(name)) };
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
    let unchanged = webhooks::get(transaction, name)?.filter(|record| record.revision == revision);
    let mut record = unchanged.ok_or(Refusal::Outdated)?;
    record.webhook.secrets = secrets.clone();
    transaction.save(Table::Webhooks, &deliveries::key(name), &record);
    Ok(Outcome::Done)
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Outcome, CommandError> {
    if webhooks::get(transaction, name)?.is_none() {
        return Err(unknown(name));
    }
    features::deliveries::remove(transaction, name)?;
    Summary::update(transaction, |summary| summary.webhooks = entry.position)?;
    Ok(Outcome::Done)
}

pub fn record(transaction: &mut Transaction<'_>, deliveries: &RecordDeliveries) -> Result<Outcome, CommandError> {
    let record = webhooks::get(transaction, &deliveries.name)?;
    features::deliveries::record(transaction, deliveries, record, |it| (it.revision, &mut it.state, &mut it.failures))
}
