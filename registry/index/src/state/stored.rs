//! The table of stored resources, which all kinds without commands of their own share.

use super::access::invalid;
use super::query::Query;
use super::resources::Summary;
use super::{Entry, followers};
use crate::db::records::{Records, RecordsError, Table, Transaction, load};
use roadstead_protocol::access::unknown_names::is_account_name;
use roadstead_protocol::command::{Outcome, Refusal, Reply};
use roadstead_protocol::follower::{RecordDeliveries, Resend};
use roadstead_protocol::resource::{ListStored, StoredRecord, StoredResource, stored_name};

const MAX_RESOURCES_OF_KIND: usize = 100;

pub fn get(records: &dyn Records, name: &str) -> Result<Option<StoredRecord>, RecordsError> {
    load(records, Table::Resources, &followers::key(name))
}

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    resource: &StoredResource,
    expected: Option<u64>,
) -> Result<Reply, RecordsError> {
    let Some((kind, _)) = name.split_once('/').filter(|(_, own)| is_account_name(own)) else {
        return Ok(invalid("this cannot be the name of a resource"));
    };
    let before = get(transaction, name)?;
    let (revision, failures) = before.as_ref().map_or((0, 0), |before| (before.revision, before.failures));
    if expected.is_some_and(|expected| expected != revision) {
        return Ok(Err(Refusal::Outdated));
    }
    if before.is_none() && (ListStored { kind: kind.to_owned() }).answer(transaction)?.len() >= MAX_RESOURCES_OF_KIND {
        return Ok(invalid(format!("there can be at most {MAX_RESOURCES_OF_KIND} {kind}")));
    }
    let mut state = followers::restarted(transaction, entry, before.map(|before| before.state))?;
    state.resend = (failures > 0).then_some(Resend::All);
    let record = StoredRecord { resource: resource.clone(), revision: entry.position, state, failures };
    transaction.save(Table::Resources, &followers::key(name), &record);
    Summary::update(transaction, |summary| summary.stored = Some(entry.position))?;
    Ok(Ok(Outcome::Done))
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Reply, RecordsError> {
    if get(transaction, name)?.is_none() {
        return Ok(Err(Refusal::ResourceUnknown { name: name.to_owned() }));
    }
    followers::remove(transaction, name)?;
    Summary::update(transaction, |summary| summary.stored = Some(entry.position))?;
    Ok(Ok(Outcome::Done))
}

pub fn record(transaction: &mut Transaction<'_>, deliveries: &RecordDeliveries) -> Result<Reply, RecordsError> {
    let record = get(transaction, &deliveries.name)?;
    followers::record(transaction, deliveries, record, |it| (it.revision, &mut it.state, &mut it.failures))
}

impl Query for ListStored {
    type Answer = Vec<(String, StoredRecord)>;
    const NAME: &'static str = "list_stored";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        followers::list(records, &stored_name(&self.kind, ""))
    }
}
