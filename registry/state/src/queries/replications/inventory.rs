//! Answers the queries for the inventory and its changes. Both are linearizable: a stale state would look like one that was rolled back.

use std::ops::ControlFlow;

use crate::features;
use crate::features::access::guard::{self, ResolvedCaller};
use crate::features::gates::admissions;
use crate::features::replications::origins;
use crate::features::replications::scopes::scope_of;
use crate::queries::query::Query;
use crate::records::events::{self, Change, Event};
use crate::records::listing::{MAX_SCANNED_RECORDS, parse_key_text};
use crate::records::manifests::ManifestRecord;
use crate::records::replications::{self, Scope};
use crate::records::tags::{self, TagRecord};
use crate::records::{mirrors, settings};
use crate::tables::{Records, RecordsError, Table, decode, go_on_if, keys, prefix_end, scan_prefix_decoded, try_scan};
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::replication::{
    ATTACHMENT_PREFIX, Checkpoint, InventoryChanges, InventoryEntry, InventoryItem, InventoryPage, InventoryScope,
    ItemKey, ItemName, ListInventory, ListInventoryChanges, subject_of,
};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

const PAGE_ITEMS: usize = if cfg!(test) { 3 } else { 1000 };

struct Reader<'r> {
    records: &'r dyn Records,
    scope: &'r InventoryScope,
    caller: Option<ResolvedCaller>,
}

fn read<T>(
    records: &dyn Records,
    scope: &InventoryScope,
    answer: impl FnOnce(Reader<'_>) -> Result<T, RecordsError>,
) -> Result<AuthorizedAnswer<T>, RecordsError> {
    match guard::resolve_optional(records, scope.caller.as_ref())? {
        Ok(caller) => answer(Reader { records, scope, caller }).map(Ok),
        Err(denial) => Ok(Err(denial)),
    }
}

/// An unknown time stays unknown, so that no copy of a copy ranks by its arrival.
fn pushed(record: &TagRecord) -> Option<Time> {
    record.copied.as_ref().map_or(Some(record.time), |copied| copied.pushed)
}

/// Its time is 0 if the entry has no events.
fn checkpoint(records: &dyn Records, position: u64) -> Result<Checkpoint, RecordsError> {
    let (registry, epoch) = settings::cluster(records)?.map(|cluster| (cluster.id, cluster.epoch)).unwrap_or_default();
    let first = scan_prefix_decoded::<Event>(records, Table::Events, &keys::position(position), 1)?.pop();
    Ok(Checkpoint { registry, epoch, position, time: first.map(|(_, event)| event.time).unwrap_or_default() })
}

pub(super) fn latest_checkpoint(records: &dyn Records) -> Result<Checkpoint, RecordsError> {
    checkpoint(records, events::latest_position(records, None)?.unwrap_or(settings::clock(records)?.events_since))
}

impl Reader<'_> {
    fn shows(&self, name: &RepositoryName) -> Result<bool, RecordsError> {
        Ok((self.scope.repositories.is_empty() || matches_any(&self.scope.repositories, name.as_str()))
            && self.caller.as_ref().is_none_or(|caller| caller.check(Verb::Pull, name).is_ok())
            && features::mirrors::definitions::push_refusal(self.records, name)?.is_none())
    }

    fn is_of_other_replication(&self, own: Option<&Scope>, name: &RepositoryName) -> Result<bool, RecordsError> {
        let Some(own) = own else { return Ok(false) };
        Ok(scope_of(self.records, name)?.is_some_and(|scope| scope.name != own.name))
    }

    fn is_restricted(&self, name: &RepositoryName) -> Result<bool, RecordsError> {
        Ok(mirrors::restrictions::in_force(self.records)?.is_some_and(|names| names.contains(name.as_str())))
    }

    /// A second site compares what its source says with what the followed gates say here.
    fn add_admissions(&self, item: &mut InventoryItem) -> Result<(), RecordsError> {
        if !item.deleted && self.caller.as_ref().is_none_or(|caller| caller.is_second_site) {
            let only_followed = self.caller.is_none();
            item.admitted_by =
                admissions::admitting_gates(self.records, &item.repository, &item.digest, only_followed)?;
        }
        Ok(())
    }

    fn page(&self, query: &ListInventory) -> Result<InventoryPage, RecordsError> {
        let own_scope = replications::scopes(self.records)?
            .iter()
            .find(|scope| Some(&scope.name) == query.replication.as_ref())
            .cloned();
        // Replications ask for one repository after the other.
        let only = if let [only] = self.scope.repositories.as_slice() { only.as_str() } else { "" };
        let prefix = only.split(['*', '{']).next().unwrap_or_default().trim_end_matches('/');

        let mut items = Vec::new();
        let from = query.last.as_ref().map_or("", |last| last.0.as_str()).max(prefix);
        try_scan(self.records, Table::Repositories, (from.as_bytes(), &[]), false, |key, _| {
            if !key.starts_with(prefix.as_bytes()) {
                return Ok(ControlFlow::Break(()));
            }

            let name = parse_key_text(Table::Repositories, key)?;
            if self.shows(&name)? && !self.is_of_other_replication(own_scope.as_ref(), &name)? {
                let first = items.len();
                let restricted = self.is_restricted(&name)?;
                self.add_repository((query, own_scope.as_ref()), &name, &mut items)?;
                items[first..].iter_mut().for_each(|item| item.restricted = restricted);
            }
            Ok(go_on_if(items.len() < PAGE_ITEMS))
        })?;

        items.iter_mut().try_for_each(|item| self.add_admissions(item))?;
        Ok(InventoryPage { more: items.len() >= PAGE_ITEMS, items, checkpoint: latest_checkpoint(self.records)? })
    }

    fn add_repository(
        &self,
        (query, own_scope): (&ListInventory, Option<&Scope>),
        name: &RepositoryName,
        items: &mut Vec<InventoryItem>,
    ) -> Result<(), RecordsError> {
        let all = keys::repository(name);
        let subject = query.replication.as_deref().map(subject_of);
        let attachments = [&all, ATTACHMENT_PREFIX.as_bytes()].concat();
        let last = query.last.as_ref().filter(|last| last.0 == *name).map(|ItemKey(_, last)| match last {
            ItemName::Manifest(digest) => (0, keys::successor(&keys::in_repository(name, digest))),
            ItemName::Attachment(tag) => (1, keys::successor(&keys::tag(name, tag))),
            ItemName::Tag(tag) => (2, keys::successor(&keys::tag(name, tag))),
        });

        for (section, table, from, to) in [
            (0, Table::Manifests, all.clone(), prefix_end(&all)),
            (1, Table::Tags, attachments.clone(), prefix_end(&attachments)),
            (2, Table::Tags, all.clone(), attachments.clone()),
            (2, Table::Tags, prefix_end(&attachments), prefix_end(&all)),
        ] {
            let (begun, from) = last.clone().unwrap_or_default().max((section, from));
            if begun > section || from >= to || items.len() >= PAGE_ITEMS {
                continue;
            }

            try_scan(self.records, table, (&from, &to), false, |key, value| {
                let rest = &key[all.len()..];
                if table == Table::Tags {
                    let record: TagRecord = decode(table, value)?;
                    let is_own = match own_scope {
                        Some(scope) => !origins::is_copied_for(self.records, scope, &record)?,
                        None => subject.is_some() && record.copied.is_none(),
                    };
                    items.push(InventoryItem {
                        pushed: pushed(&record),
                        restored: record.is_restored,
                        is_own,
                        ..InventoryItem::new(name.clone(), Some(parse_key_text(table, rest)?), record.digest)
                    });
                } else if let Some(digest) = keys::digest_at(rest) {
                    let is_own = subject.is_some() && decode::<ManifestRecord>(table, value)?.who != subject;
                    items.push(InventoryItem { is_own, ..InventoryItem::new(name.clone(), None, digest) });
                }
                Ok(go_on_if(items.len() < PAGE_ITEMS))
            })?;
        }

        Ok(())
    }

    fn changes(&self, after: &Checkpoint) -> Result<InventoryChanges, RecordsError> {
        let own = checkpoint(self.records, after.position)?;
        let oldest = settings::clock(self.records)?.events_since;
        let causes = [
            (own.registry != after.registry, "the source is another registry than before"),
            (own.epoch != after.epoch, "the source was restored"),
            (
                after.position > oldest && (own.time != after.time || own.time == Time::default()),
                "the source was rolled back",
            ),
        ];
        if let Some((_, reason)) = causes.into_iter().find(|(applies, _)| *applies) {
            return Ok(InventoryChanges::Diverged { reason: reason.into() });
        }
        if after.position < oldest {
            return Ok(InventoryChanges::Expired);
        }

        let mut entries = Vec::<InventoryEntry>::new();
        let mut more = false;
        let mut scanned = 0;
        let mut shown = 0;
        try_scan(self.records, Table::Events, (&keys::position(after.position + 1), &[]), false, |key, value| {
            let position = events::position_of(key);
            let event = decode::<Event>(Table::Events, value)?;

            if entries.last().is_none_or(|last| last.checkpoint.position != position) {
                more = shown >= PAGE_ITEMS || scanned >= MAX_SCANNED_RECORDS;
                if more {
                    return Ok(ControlFlow::Break(()));
                }
                entries.pop_if(|last| last.items.is_empty());
                entries.push(InventoryEntry {
                    checkpoint: Checkpoint { position, time: event.time, ..own.clone() },
                    items: Vec::new(),
                });
            }

            scanned += 1;
            if let Some(entry) = entries.last_mut()
                && self.shows(&event.repository)?
            {
                entry.items.extend(self.item(event)?);
                shown += 1;
            }
            Ok(ControlFlow::Continue(()))
        })?;

        entries.iter_mut().flat_map(|entry| &mut entry.items).try_for_each(|item| self.add_admissions(item))?;
        Ok(InventoryChanges::Entries { entries, more })
    }

    fn item(
        &self,
        Event { repository, change, before, time, .. }: Event,
    ) -> Result<Option<InventoryItem>, RecordsError> {
        let mut restored = false;
        let (digest, deleted, pushed) = match &change {
            Change::ManifestPushed { digest } => (Some(*digest), false, None),
            Change::ManifestDeleted { digest } => (Some(*digest), true, None),
            Change::TagSet { tag, digest } => {
                let record = tags::get(self.records, &repository, tag)?.filter(|record| record.digest == *digest);
                restored = record.as_ref().is_some_and(|record| record.is_restored);
                (Some(*digest), false, record.as_ref().map_or(Some(time), pushed))
            }
            Change::TagDeleted { .. } => (before, true, None),
            Change::Security(_) => return Ok(None),
        };

        let restricted = self.is_restricted(&repository)?;
        Ok(digest.map(|digest| InventoryItem {
            restricted,
            pushed,
            restored,
            deleted,
            ..InventoryItem::new(repository, change.tag().cloned(), digest)
        }))
    }
}

impl Query for ListInventory {
    type Answer = AuthorizedAnswer<InventoryPage>;
    const NAME: &'static str = "list_inventory";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        read(records, &self.scope, |reader| reader.page(self))
    }
}

impl Query for ListInventoryChanges {
    type Answer = AuthorizedAnswer<InventoryChanges>;
    const NAME: &'static str = "list_inventory_changes";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        read(records, &self.scope, |reader| reader.changes(&self.after))
    }
}
