//! Queries about definitions: those that a source offers, and those that a second site has got.

use std::collections::{BTreeMap, BTreeSet};

use super::inventory::latest_checkpoint;
use crate::features::access::guard;
use crate::features::replications::offered;
use crate::queries::query::Query;
use crate::records::access::policies;
use crate::records::{followed, gates, settings};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::followed::{
    Definition, DefinitionsPage, GetDefinitions, GetDefinitionsRevision, Item, Items, Key, Kind, Lack, ListFollowed,
    ListLacks, SHARDS, checksums,
};
use roadstead_protocol::gate::GATES;
use roadstead_protocol::replication::MAX_DIFFERENCES;
use roadstead_protocol::resource::stored_name;

/// As JSON it is up to three times as long.
const MAX_PAGE_BYTES: usize = 2 << 20;
const PAGE_ITEMS: usize = if cfg!(test) { 3 } else { 2000 };

/// All objects. Those that came from the second site say what they were then, also if they were deleted since.
fn offered_to(records: &dyn Records, site: &str) -> Result<Items, RecordsError> {
    let mut items = offered::all(records)?;
    if followed::source(records)?.is_some_and(|source| source.registry == site && !source.is_followed) {
        for earlier in followed::list(records, None, usize::MAX)?.into_iter().filter(|earlier| earlier.is_applied) {
            items.entry(earlier.key).or_default().received = earlier.item.definition;
        }
    }
    Ok(items)
}

impl Query for GetDefinitions {
    type Answer = AuthorizedAnswer<DefinitionsPage>;
    const NAME: &'static str = "get_definitions";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        if let Err(denial) = guard::resolve_caller(records, &self.caller)?.and_then(|caller| caller.check_second_site())
        {
            return Ok(Err(denial));
        }

        let mut page = DefinitionsPage {
            checkpoint: latest_checkpoint(records)?,
            level: settings::level(records)?,
            revision: followed::revision(records)?,
            deletion: followed::last_deletion(records)?,
            shards: BTreeSet::new(),
            more: false,
            items: Vec::new(),
        };
        if self.checksums.is_empty() {
            return Ok(Ok(page));
        }

        let items = offered_to(records, &self.site)?;
        let own = checksums(&items);
        let mut differing: BTreeMap<_, Vec<_>> = (0..SHARDS)
            .filter(|shard| own.get(*shard) != self.checksums.get(*shard))
            .map(|shard| (shard, Vec::new()))
            .collect();
        for (key, item) in items {
            differing.entry(key.shard()).and_modify(|shard| shard.push((key, item)));
        }

        let mut bytes = 0;
        for (shard, items) in differing {
            page.more = bytes > MAX_PAGE_BYTES;
            if page.more {
                break;
            }
            bytes += items.iter().map(|(_, item)| item.bytes()).sum::<usize>();
            page.shards.insert(shard);
            page.items.extend(items);
        }
        Ok(Ok(page))
    }
}

impl Query for GetDefinitionsRevision {
    type Answer = u64;
    const NAME: &'static str = "get_definitions_revision";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        followed::revision(records)
    }
}

impl Query for ListFollowed {
    type Answer = Vec<(Key, Item)>;
    const NAME: &'static str = "list_followed";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        if followed::source(records)?.is_none_or(|source| source.registry != self.source) {
            return Ok(Vec::new());
        }
        let found = followed::list(records, self.last.as_ref(), PAGE_ITEMS)?;
        Ok(found.into_iter().map(|followed| (followed.key, followed.item)).collect())
    }
}

/// The deny rules and gates that a former primary has, and its successor never got.
fn guards_only_here(records: &dyn Records) -> Result<Vec<Lack>, RecordsError> {
    let policies = policies::all(records)?.into_iter().map(|(name, _)| Key::of(Kind::Policy, &name));
    let gates = gates::active(records)?.unwrap_or_default();
    let gates = gates.iter().map(|gate| Key(Kind::Resource, stored_name(GATES, &gate.name)));

    let mut found = Vec::new();
    for key in policies.filter(|key| !key.is_of_guards()).chain(gates) {
        if followed::get(records, &key)?.is_none()
            && !offered::get(records, &key)?.guarded_beyond(&Item::default()).is_empty()
        {
            let reason =
                "only this registry has it, so it guards nothing at the source; apply it there, too".to_owned();
            found.push(Lack { object: key.to_string(), reason, held_back: Vec::new() });
        }
    }
    Ok(found)
}

impl Query for ListLacks {
    type Answer = Vec<Lack>;
    const NAME: &'static str = "list_lacks";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Some(source) = followed::source(records)?.filter(|source| source.replication == self.replication) else {
            return Ok(Vec::new());
        };

        let mut lacks =
            if source.was_second_site && source.is_followed { guards_only_here(records)? } else { Vec::new() };
        for followed in followed::unsettled(records)? {
            let Some(reason) = followed.conflict else { continue };
            let here = offered::get(records, &followed.key)?;
            // After a failover, nothing examines the conflicts again.
            let is_supplied =
                matches!(followed.item.definition, Some(Definition::Local(_))) && here.definition.is_some();
            // A person stands for the tokens, which are listed themselves.
            if !is_supplied && followed.key.0 != Kind::Person {
                let object = match &followed.item.definition {
                    Some(Definition::Token(token)) => format!("{} of {}", followed.key, token.put.account),
                    _ => followed.key.to_string(),
                };
                lacks.push(Lack { object, reason, held_back: followed.item.guarded_beyond(&here) });
            }
        }

        lacks.sort_by_key(|lack| lack.held_back.is_empty());
        lacks.truncate(MAX_DIFFERENCES);
        Ok(lacks)
    }
}
