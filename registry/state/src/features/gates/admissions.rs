//! Admissions: which gates have let an image into a repository. No guarded tag is set without one, and none is taken back.
//!
//! A manifest gets an [`Admission`] when it arrives where a gate applies. So one without is from before all gates, and is admitted. It is
//! a part of the manifest's record, so that a pull needs no further lookup, and a restored manifest has it still.

use std::collections::BTreeSet;

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::gates::definitions::{MAX_PARENTS, MAX_PARTS};
use crate::features::gates::exemptions;
use crate::features::places::with_parents;
use crate::features::{events, mirrors};
use crate::records::gates::{self, ActiveGate, Admission};
use crate::records::manifests::{self, ManifestRecord};
use crate::records::revisions::Summary;
use crate::records::{deleted, followed};
use crate::tables::{Records, RecordsError, Table, Transaction, keys, load};
use roadstead_protocol::command::{Evaluated, Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;
use roadstead_protocol::followed::{Key, Kind};
use roadstead_protocol::gate::{
    Candidate, GATES, GateCommand, GateDecision, GateScope, SecurityEvent, SecurityEventKind,
};
use roadstead_protocol::replication::subject_of;
use roadstead_protocol::resource::stored_name;
use roadstead_types::content::Content;
use roadstead_types::digest::Digest;
use roadstead_types::image_document::Descriptor;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The most candidates that one refusal names.
const MAX_CANDIDATES: usize = 1000;

/// The admission of a manifest that is pushed, mounted or fetched. One that was deleted or evicted gets back what it had.
pub fn arrive(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<Option<Admission>, RecordsError> {
    if !gates::active(transaction)?.is_some_and(|all| all.iter().any(|gate| gate.scope.covers(name))) {
        return Ok(None);
    }
    if let Some(deleted) = deleted::get(transaction, name, digest)? {
        return Ok(deleted.manifest.admission);
    }
    let key = keys::in_repository(name, digest);
    let evicted = load(transaction, Table::EvictedAdmissions, &key)?;
    if evicted.is_some() {
        transaction.remove(Table::EvictedAdmissions, &key);
    }
    Ok(evicted.or(Some(Admission(entry.position, Vec::new()))))
}

/// Marks a manifest and the platforms that the repository has of it.
fn admit(
    transaction: &mut Transaction<'_>,
    (name, digest): (&RepositoryName, &Digest),
    gates: &[String],
) -> Result<(), RecordsError> {
    let mut left = vec![*digest];
    let mut seen = BTreeSet::new();
    while let Some(next) = left.pop().filter(|_| seen.len() < MAX_PARTS) {
        let Some(manifest) = manifests::get(transaction, name, &next)?.filter(|_| seen.insert(next)) else { continue };
        left.extend(&manifest.children);
        mark(transaction, (name, &next), manifest, gates);
    }
    Ok(())
}

fn mark(
    transaction: &mut Transaction<'_>,
    (name, digest): (&RepositoryName, &Digest),
    mut manifest: ManifestRecord,
    gates: &[String],
) {
    let Some(Admission(_, admitting)) = &mut manifest.admission else { return };
    let new: Vec<_> = gates.iter().filter(|gate| !admitting.contains(gate)).cloned().collect();
    if !new.is_empty() {
        admitting.extend(new);
        transaction.save(Table::Manifests, &keys::in_repository(name, digest), &manifest);
    }
}

fn gate_key(name: &str) -> Key {
    Key(Kind::Resource, stored_name(GATES, name))
}

/// Those of the gates on the pulls of a manifest that have admitted it, or are newer than it. `None` if there are no such gates.
pub fn admitting_gates(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
    only_followed: bool,
) -> Result<Option<BTreeSet<String>>, RecordsError> {
    let guards = |scope: &GateScope| scope.pulls && scope.covers(name);
    let mut found: Option<BTreeSet<_>> = None;
    for gate in gates::active(records)?.unwrap_or_default().iter().filter(|gate| guards(&gate.scope)) {
        if only_followed && !followed::is_followed(records, &gate_key(&gate.name))? {
            continue;
        }
        let manifest = manifests::get(records, name, digest)?;
        let is_admitted =
            manifest.is_some_and(|it| it.admission.is_none_or(|admission| !admission.is_needed(gate, guards)));
        found.get_or_insert_default().extend(is_admitted.then(|| gate.name.clone()));
    }
    Ok(found)
}

/// Makes the followed gates admit a manifest exactly as they do at their source. The gates of this registry keep their decisions.
pub fn follow(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, digest): (&RepositoryName, &Digest),
    at_source: &BTreeSet<String>,
) -> Result<(), RecordsError> {
    let Some(manifest) = manifests::get(transaction, name, digest)? else { return Ok(()) };

    let mut admitting = Vec::new();
    for gate in gates::active(transaction)?.unwrap_or_default().iter().filter(|gate| gate.scope.covers(name)) {
        let is_admitted = if gate.scope.pulls && followed::is_followed(transaction, &gate_key(&gate.name))? {
            at_source.contains(&gate.name)
        } else {
            manifest.admission.as_ref().is_none_or(|admission| !admission.is_needed(gate, |scope| scope.covers(name)))
        };
        admitting.extend(is_admitted.then(|| gate.name.clone()));
    }

    let admission = Some(Admission(entry.position, admitting.clone()));
    let children = manifest.children.clone();
    transaction.save(Table::Manifests, &keys::in_repository(name, digest), &ManifestRecord { admission, ..manifest });

    // The admission of a tag at the source has admitted its platforms, without an event for them.
    admitting.retain(|gate| at_source.contains(gate));
    children.iter().try_for_each(|child| admit(transaction, (name, child), &admitting))
}

/// The decisions of a command, unless a gate or an exception has changed since they were made.
pub fn decisions<'j>(records: &dyn Records, evaluated: &'j Evaluated) -> Result<&'j [GateDecision], RecordsError> {
    Ok(if Summary::load(records)?.stored == Some(evaluated.revision) { &evaluated.decisions } else { &[] })
}

/// Refuses the entry if it points a guarded tag at another image without a decision. Every command that sets a tag comes here.
/// `is_restoring` tells that the tag has had this image before.
pub fn guard_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, tag): (&RepositoryName, &Tag),
    digest: &Digest,
    is_restoring: bool,
) -> Result<(), RecordsError> {
    let Some(all) = gates::active(transaction)? else { return Ok(()) };
    let mut gates = Vec::new();
    for gate in all.iter().filter(|gate| gate.scope.guards(name, tag)) {
        // The source of a followed gate has decided on the tags that come from there.
        let follower = followed::replication_of(transaction, &gate_key(&gate.name))?;
        if follower.is_none_or(|follower| entry.cause != Some(&subject_of(&follower))) {
            gates.push(gate);
        }
    }

    // The tags of a mirror are those of its upstream.
    if gates.is_empty()
        || mirrors::definitions::push_refusal(transaction, name)?.is_some()
        || exemptions::covers_tag(transaction, entry.level, (name, tag), digest)?
    {
        return Ok(());
    }

    let is_admitted =
        |admission: Admission| !gates.iter().any(|gate| admission.is_needed(gate, |scope| scope.guards(name, tag)));
    if is_restoring && manifests::get(transaction, name, digest)?.and_then(|it| it.admission).is_none_or(is_admitted) {
        return Ok(());
    }

    let candidate = Candidate { repository: name.clone(), tag: tag.clone(), digest: *digest };
    let Ok(at) = entry.decisions.binary_search_by(|decision| decision.candidate.cmp(&candidate)) else {
        if let Refusal::NeedsDecisions { candidates } =
            transaction.refuse_entry(Refusal::NeedsDecisions { candidates: Vec::new() })
            && candidates.len() < MAX_CANDIDATES
        {
            candidates.push(candidate);
        }
        return Ok(());
    };

    if let Some(warning) = &entry.decisions[at].warning {
        record(transaction, entry, SecurityEventKind::GateWarned, (name, Some(tag), digest), warning);
    }
    admit(transaction, (name, digest), &gates.iter().map(|gate| gate.name.clone()).collect::<Vec<_>>())
}

fn record(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    kind: SecurityEventKind,
    (name, tag, digest): (&RepositoryName, Option<&Tag>, &Digest),
    reason: &str,
) {
    let verb = if kind == SecurityEventKind::GateWarned { "would be" } else { "was" };
    let event = SecurityEvent::new(kind, Some(*digest), format!("{verb} refused by {reason}"));
    events::add_security(transaction, entry, name, SecurityEvent { tag: tag.cloned(), ..event });
}

/// The names of the gates on the pulls of a repository.
pub fn pull_gates(records: &dyn Records, name: &RepositoryName) -> Result<Vec<String>, RecordsError> {
    let all = gates::active(records)?.unwrap_or_default();
    Ok(all.iter().filter(|gate| gate.scope.pulls && gate.scope.covers(name)).map(|gate| gate.name.clone()).collect())
}

pub fn lacks_admission(
    records: &dyn Records,
    name: &RepositoryName,
    manifest: &ManifestRecord,
) -> Result<bool, RecordsError> {
    let Some(admission) = &manifest.admission else { return Ok(false) };
    let lacks = |gate: &ActiveGate| admission.is_needed(gate, |scope| scope.pulls && scope.covers(name));
    Ok(gates::active(records)?.is_some_and(|all| all.iter().any(lacks)))
}

/// Whether a gate must evaluate a manifest before it is pulled, by this tag or else by digest. `None` if that depends on a layer which
/// only a registry process can read.
pub fn is_unadmitted(
    records: &dyn Records,
    (name, digest): (&RepositoryName, &Digest),
    manifest: &ManifestRecord,
    tag: Option<&Tag>,
) -> Result<Option<bool>, RecordsError> {
    if !lacks_admission(records, name, manifest)? {
        return Ok(Some(false));
    }
    let names = std::slice::from_ref(name);
    let document = manifests::document(records, digest)?;
    if exemptions::is_exempt(records, names, (digest, &document), tag)? || is_covered(records, name, digest)? {
        return exemptions::hides_archive(records, &document);
    }
    Ok(Some(true))
}

/// Whether a manifest needs no scan, and is a part of an admitted image index: an inner index, or an attestation of BuildKit.
fn is_covered(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    let content = Content::of(&manifests::document(records, digest)?);
    if content == Content::Image {
        return Ok(false);
    }

    let lists = |child: &Descriptor| {
        child.digest == *digest && (content != Content::Documents || manifests::is_statement(child))
    };
    for parent in with_parents(records, name, *digest)?.into_iter().skip(1).take(MAX_PARENTS) {
        if !manifests::document(records, &parent)?.manifests.iter().any(lists) {
            continue;
        }
        for above in with_parents(records, name, parent)?.iter().take(MAX_PARENTS) {
            if let Some(index) = manifests::get(records, name, above)?
                && !lacks_admission(records, name, &index)?
            {
                return Ok(true);
            }
        }
    }

    Ok(false)
}

pub fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &GateCommand,
) -> Result<Outcome, CommandError> {
    match command {
        GateCommand::AdmitPull { revision, .. } if Summary::load(transaction)?.stored != Some(*revision) => {
            return Err(Refusal::Outdated.into());
        }
        GateCommand::AdmitPull { repository, digests, warning, .. } => {
            let gates = pull_gates(transaction, repository)?;
            for (at, digest) in digests.iter().take(MAX_PARTS).enumerate() {
                let Some(manifest) = manifests::get(transaction, repository, digest)? else { continue };
                if let Some(warning) = warning.as_ref().filter(|_| at == 0)
                    && lacks_admission(transaction, repository, &manifest)?
                {
                    record(transaction, entry, SecurityEventKind::GateWarned, (repository, None, digest), warning);
                }
                mark(transaction, (repository, digest), manifest, &gates);
            }
        }
        GateCommand::RecordRefusal { repository, tag, digest, reason } => {
            record(transaction, entry, SecurityEventKind::GateRefused, (repository, tag.as_ref(), digest), reason);
        }
    }

    Ok(Outcome::Done)
}

/// Refuses the entry if it copies a manifest that is not admitted, such as a referrer that has arrived since the evaluation.
pub fn guard_copy(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    source: (&RepositoryName, &Digest),
    manifest: &ManifestRecord,
) -> Result<(), RecordsError> {
    if entry.level >= RELEASE_0_4_LEVEL && is_unadmitted(transaction, source, manifest, None)? == Some(true) {
        transaction.refuse_entry(Refusal::NeedsDecisions { candidates: Vec::new() });
    }
    Ok(())
}
