//! The guards of a later state besides its policies: gates with their exceptions, quotas and retention policies.
//!
//! A new gate and the end of an exception only refuse more, so a restore repeats them. Any other change may refuse less or delete more,
//! and may be the mistake that the restore undoes, so it is only named.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::super::retention::{self, Retentions};
use super::super::super::{CommandError, deliveries, stored};
use super::super::quotas;
use super::Carrier;
use crate::db::records::{Records, RecordsError};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::quota::Quota;
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;
use roadstead_protocol::gate::{EXCEPTIONS, GATES};
use roadstead_protocol::resource::{ResourceChange, StoredRecord, stored_name};

#[derive(Debug)]
pub struct Guards {
    gates: BTreeMap<String, StoredRecord>,
    exceptions: BTreeMap<String, StoredRecord>,
    quotas: BTreeMap<String, Quota>,
    retentions: Arc<Retentions>,
}

fn of_kind(records: &dyn Records, kind: &str) -> Result<BTreeMap<String, StoredRecord>, RecordsError> {
    Ok(deliveries::list(records, &stored_name(kind, ""))?.into_iter().collect())
}

impl Guards {
    pub fn read(records: &dyn Records) -> Result<Self, RecordsError> {
        Ok(Self {
            gates: of_kind(records, GATES)?,
            exceptions: of_kind(records, EXCEPTIONS)?,
            quotas: quotas::all(records)?.into_iter().map(|(name, record)| (name, record.quota)).collect(),
            retentions: retention::all(records)?,
        })
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.gates.contains_key(name) || self.exceptions.contains_key(name)
    }

    /// A line for each guard that `restored` has in another form, or not at all.
    pub fn differences(&self, restored: &Self) -> Vec<String> {
        let is_same = |one: &StoredRecord, other: &StoredRecord| one.resource == other.resource;
        let mut lines = differences("gate", &self.gates, &restored.gates, is_same);
        lines.extend(differences("quota", &self.quotas, &restored.quotas, PartialEq::eq));
        lines.extend(differences("retention", &self.retentions, &restored.retentions, PartialEq::eq));

        // A retention policy that is back deletes images again.
        let deleted = restored.retentions.keys().filter(|name| !self.retentions.contains_key(*name));
        lines.extend(deleted.map(|name| format!("retention {name}: deleted")));
        lines
    }
}

fn differences<T>(
    kind: &str,
    later: &BTreeMap<String, T>,
    restored: &BTreeMap<String, T>,
    is_same: impl Fn(&T, &T) -> bool,
) -> Vec<String> {
    let line = |(name, later): (&String, &T)| match restored.get(name) {
        None => Some(format!("{kind} {name}: created")),
        Some(restored) => (!is_same(later, restored)).then(|| format!("{kind} {name}: changed")),
    };
    later.iter().filter_map(line).collect()
}

impl Carrier<'_, '_> {
    /// The audit log has the stored name, and administrators give the short one.
    fn is_exempt(&self, kind: &str, name: &str) -> bool {
        self.exempt.contains(name) || self.exempt.contains(&stored_name(kind, name))
    }

    pub(super) fn gates(&mut self) -> Result<(), CommandError> {
        // A gate takes its defaults from the feature level at which it was stored.
        let level = (self.entry.level >= RELEASE_0_4_LEVEL).then_some(self.entry.level);
        let restored = of_kind(self.transaction, GATES)?;
        for (name, later) in &self.later.guards.gates {
            if level.is_some() && later.level == level && !restored.contains_key(name) && !self.is_exempt(GATES, name) {
                stored::put(self.transaction, &self.entry, &stored_name(GATES, name), &later.resource, None)?;
                self.lines.push(format!("gate {name}: created"));
            }
        }
        Ok(())
    }

    pub(super) fn exceptions(&mut self) -> Result<(), CommandError> {
        for name in of_kind(self.transaction, EXCEPTIONS)?.into_keys() {
            if !self.later.guards.exceptions.contains_key(&name) && !self.is_exempt(EXCEPTIONS, &name) {
                let deletion = ResourceChange::DeleteResource { name: stored_name(EXCEPTIONS, &name) };
                self.delete("exception", &name, &AccessChange::Resource(Box::new(deletion)))?;
            }
        }
        Ok(())
    }
}
