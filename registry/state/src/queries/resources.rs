//! Queries about webhooks and stored resources, their deliveries and their revisions.

use crate::features::uses;
use crate::queries::query::Query;
use crate::records::listing::list_page;
use crate::records::revisions::Summary;
use crate::records::{deliveries, events, settings, stored, webhooks};
use crate::tables::{Records, RecordsError, decode};
use roadstead_protocol::delivery::{Attempt, Failure, ListAttempts, ListFailures};
use roadstead_protocol::query::Page;
use roadstead_protocol::resource::{GetStored, GetStoredRevision, ListStored, StoredRecord, stored_name};
use roadstead_protocol::webhook::{ListWebhooks, WebhookRecord};
use roadstead_protocol::worker::{GetLatestEvents, GetRevisions, Revisions};

impl Query for ListStored {
    type Answer = Vec<(String, StoredRecord)>;
    const NAME: &'static str = "list_stored";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        deliveries::list(records, &stored_name(&self.kind, ""))
    }
}

impl Query for GetStored {
    type Answer = Option<StoredRecord>;
    const NAME: &'static str = "get_stored";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        stored::get(records, &self.name)
    }
}

impl Query for GetStoredRevision {
    type Answer = u64;
    const NAME: &'static str = "get_stored_revision";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(Summary::load(records)?.stored.unwrap_or_default())
    }
}

impl Query for ListFailures {
    type Answer = Page<Failure>;
    const NAME: &'static str = "list_failures";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let table = deliveries::table(&self.name);
        let last = self.after.map(deliveries::cursor_key);
        let read = |_: &[u8], value: &[u8]| decode(table, value);
        list_page(records, table, &deliveries::failures_prefix(&self.name), last.as_deref(), self.limit, read)
    }
}

impl Query for ListAttempts {
    type Answer = Vec<Attempt>;
    const NAME: &'static str = "list_attempts";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        deliveries::attempts(records, &self.name)
    }
}

impl Query for GetRevisions {
    type Answer = Revisions;
    const NAME: &'static str = "get_upkeep";

    fn accepts_stale(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Summary { retentions, webhooks, stored, .. } = Summary::load(records)?;
        Ok(Revisions {
            level: settings::level(records)?,
            retentions,
            webhooks,
            stored: stored.unwrap_or_default(),
            uses_known_since: uses::knowledge::known_since(records)?,
        })
    }
}

impl Query for GetLatestEvents {
    type Answer = Option<u64>;
    const NAME: &'static str = "get_latest_events";

    fn accepts_stale(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        events::latest_position(records, None)
    }
}

impl Query for ListWebhooks {
    type Answer = Vec<(String, WebhookRecord)>;
    const NAME: &'static str = "list_webhooks";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        webhooks::all(records)
    }
}
