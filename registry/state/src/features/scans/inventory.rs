//! The record of the inventory: which objects have the distinct packages and their findings. Only the holder of its lease changes it.
//!
//! It can be built again from the SBOMs, so backups do not hold its objects.

use std::collections::BTreeSet;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::places;
use crate::features::scans::results::{self, too_many};
use crate::features::scans::scan_queue;
use crate::features::{events, objects};
use crate::records::objects::ObjectOwner;
use crate::records::scans::{self, INVENTORY_KEY, Problem, Read};
use crate::tables::{RecordsError, Table, Transaction};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::{RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_protocol::gate::{SecurityEvent, SecurityEventKind};
use roadstead_protocol::lease::Standing;
use roadstead_protocol::scan::{
    HeldDatabase, ImageCounts, InventoryChange, InventoryRecord, LEASE_MS, Lease, MAX_SCAN_ITEMS, NewFinding,
};
use roadstead_protocol::uses::FoundUse;
use roadstead_types::assessment::{Assessment, Completeness};
use roadstead_types::segment::Segment;

const MAX_PARTS: usize = 1000;
const MAX_WORKLOADS_IN_EVENT: usize = 20;

fn condemn(transaction: &mut Transaction<'_>, entry: &Entry<'_>, parts: &mut Vec<Segment>) -> Result<(), RecordsError> {
    objects::condemn_as(transaction, entry, &std::mem::take(parts), true)
}

pub(super) fn change(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    id: u64,
    change: &InventoryChange,
) -> Result<Outcome, CommandError> {
    let mut record = scans::inventory(transaction)?;
    let standing = Standing::of(id, record.lease.as_ref(), entry.time);
    let is_allowed = if *change == InventoryChange::Claim { standing.is_free() } else { standing.is_held() };
    if !is_allowed {
        return Err(Refusal::Outdated.into());
    }

    match change {
        InventoryChange::Claim | InventoryChange::Renew => {
            if standing.is_free() {
                condemn(transaction, entry, &mut record.staged)?;
            }
            record.lease = Some(Lease { id, until: entry.time.after(LEASE_MS) });
        }
        InventoryChange::Release => {
            condemn(transaction, entry, &mut record.staged)?;
            record.lease = None;
        }
        InventoryChange::Stage(_) if record.staged.len() >= MAX_PARTS => {
            return Err(invalid(format!("the inventory can have at most {MAX_PARTS} parts")));
        }
        InventoryChange::Stage(part) => {
            objects::check_new(transaction, part)?;
            objects::set_owner(transaction, std::slice::from_ref(part), ObjectOwner::Scans)?;
            record.staged.push(part.clone());
        }
        InventoryChange::SwitchRecent | InventoryChange::SwitchBase(_) if record.staged.is_empty() => {
            return Err(Refusal::Outdated.into());
        }
        InventoryChange::SwitchRecent => {
            condemn(transaction, entry, &mut record.recent)?;
            (record.recent, record.revision) = (std::mem::take(&mut record.staged), entry.position);
        }
        InventoryChange::SwitchBase(rematched) if rematched.found.len() > MAX_SCAN_ITEMS => {
            return Err(too_many().into());
        }
        InventoryChange::SwitchBase(rematched) => {
            condemn(transaction, entry, &mut record.base)?;
            condemn(transaction, entry, &mut record.recent)?;
            rematched.found.iter().try_for_each(|found| announce(transaction, entry, found))?;
            record = InventoryRecord {
                revision: entry.position,
                base: std::mem::take(&mut record.staged),
                database: Some(rematched.database),
                held: None,
                needs_counts: true,
                is_damaged: false,
                disagreements: rematched.disagreements,
                found: if rematched.found.is_empty() { record.found } else { Some(entry.time) },
                engine: rematched.engine.as_ref().map(|engine| format!("{engine:.64}")),
                ..record
            };
        }
        InventoryChange::Count { counts, .. } if counts.len() > MAX_SCAN_ITEMS => return Err(too_many().into()),
        InventoryChange::Count { counts, is_last } => {
            counts.iter().try_for_each(|image| set_counts(transaction, entry, image))?;
            record.needs_counts &= !is_last;
        }
        InventoryChange::Hold(held) => record.held = Some(HeldDatabase { is_confirmed: false, ..*held }),
    }

    transaction.save(Table::Settings, INVENTORY_KEY, &record);
    Ok(Outcome::Done)
}

/// Counts of an SBOM that was replaced meanwhile are ignored.
fn set_counts(transaction: &mut Transaction<'_>, entry: &Entry<'_>, image: &ImageCounts) -> Result<(), RecordsError> {
    let mut record = scans::get(transaction, &image.digest)?.unwrap_or_default();
    if record.read.as_ref().is_none_or(|Read(.., time)| *time != image.read) {
        return Ok(());
    }

    let was_partial = record.completeness() == Some(Completeness::Partial);
    let assessment =
        image.assessment.as_ref().filter(|it| image.counts.is_some() && it.completeness != Completeness::Outdated);
    record.assessment =
        assessment.map(|it| it.reason.as_ref().map_or_else(|| it.clone(), |why| Assessment::new(it.completeness, why)));
    let unassessed = if entry.level < RELEASE_0_4_LEVEL { Completeness::Complete } else { Completeness::Outdated };
    let completeness = record.completeness().unwrap_or(unassessed);
    let is_new = std::mem::take(&mut record.is_unmatched)
        || record.counts.is_some() != image.counts.is_some()
        || was_partial != (completeness == Completeness::Partial);
    record.counts = image.counts;

    if is_new {
        let reason = "Trivy cannot match its packages with this database";
        record.problem = image.counts.is_none().then(|| Problem { is_unsupported: true, reason: reason.into() });

        let is_quiet = record.pending.is_none() && std::mem::take(&mut record.is_quiet);
        let event = match image.counts {
            Some(_) if completeness == Completeness::Partial => {
                let reason = record.assessment.as_ref().and_then(|it| it.reason.as_deref()).unwrap_or_default();
                Some((SecurityEventKind::ScanFailed, format!("could not be scanned completely: {reason}")))
            }
            Some(_) if is_quiet => None,
            Some(counts) => Some((
                SecurityEventKind::ScanFinished,
                format!("was scanned: {}", completeness.describe(&counts.to_string())),
            )),
            None => Some((SecurityEventKind::ScanFailed, format!("could not be scanned: {reason}"))),
        };
        if let Some((kind, message)) = event {
            results::notify(transaction, entry, &image.digest, kind, message)?;
        }
    }

    scan_queue::save(transaction, entry, &image.digest, Some(&record))
}

fn announce(transaction: &mut Transaction<'_>, entry: &Entry<'_>, found: &NewFinding) -> Result<(), RecordsError> {
    let NewFinding { advisory, severity, package, repository, digests } = found;
    let platforms = digests.iter().take(NewFinding::MAX_DIGESTS).map(|digest| (repository.clone(), *digest));
    let mut workloads = BTreeSet::new();
    let mut is_partial = digests.len() >= NewFinding::MAX_DIGESTS;
    for mut place in places::describe(transaction, platforms)? {
        // All who may push to the repository read the event.
        if entry.level >= RELEASE_0_5_LEVEL {
            place.uses.iter_mut().for_each(FoundUse::hide_foreign_workloads);
        }
        is_partial |= place.is_partial || place.uses.iter().any(|used| used.image.more > 0);
        for used in place.uses {
            workloads.extend(used.image.workloads.iter().map(|workload| format!("{}/{workload}", used.cluster)));
        }
    }

    let [advisory, package] = [advisory, package].map(|text| text.chars().take(200).collect::<String>());
    let subject =
        if digests.len() > 1 { "and other images there are running, and have" } else { "is running, and has" };
    let is_partial = is_partial || workloads.len() > MAX_WORKLOADS_IN_EVENT;
    let rest = if is_partial { " (not all workloads are named; see `roadstead affected`)" } else { "" };
    let message = format!("{subject} {advisory} ({severity}) in {package}{rest}");

    let event = SecurityEvent {
        advisory: Some(advisory),
        severity: Some(*severity),
        workloads: workloads.into_iter().take(MAX_WORKLOADS_IN_EVENT).collect(),
        ..SecurityEvent::new(SecurityEventKind::VulnerabilityFound, digests.first().copied(), message)
    };
    events::add_security(transaction, entry, repository, event);
    Ok(())
}

/// It ends the lease too, so that no scanner puts in force what it has made from the damaged objects.
pub(super) fn discard(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    revision: u64,
) -> Result<Outcome, CommandError> {
    let mut record = scans::inventory(transaction)?;
    if record.revision != revision {
        return Err(Refusal::Outdated.into());
    }

    for parts in [&mut record.base, &mut record.recent, &mut record.staged] {
        condemn(transaction, entry, parts)?;
    }

    let record = InventoryRecord {
        revision: entry.position,
        is_damaged: true,
        found: record.found,
        ..InventoryRecord::default()
    };
    transaction.save(Table::Settings, INVENTORY_KEY, &record);
    Ok(Outcome::Done)
}

pub(super) fn confirm(transaction: &mut Transaction<'_>) -> Result<Outcome, CommandError> {
    let mut record = scans::inventory(transaction)?;
    let Some(held) = &mut record.held else { return Err(invalid("no database waits for a confirmation")) };
    held.is_confirmed = true;
    transaction.save(Table::Settings, INVENTORY_KEY, &record);
    Ok(Outcome::Done)
}
