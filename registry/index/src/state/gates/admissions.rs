//! Admissions: which gates have let an image into a repository. No guarded tag is set without one, and none is taken back.
//!
//! A manifest gets a record when it arrives where a gate applies. So one without a record is from before all gates, and is admitted.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{ActiveGate, GATES_KEY, PULL_GATES_KEY, active};
use crate::db::keys;
use crate::db::records::{Records, RecordsError, Table, Transaction, load};
use crate::state::access::guard;
use crate::state::mirrors::definitions;
use crate::state::query::Query;
use crate::state::resources::Summary;
use crate::state::scans::platforms;
use crate::state::{Entry, events, images, manifests, tags};
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::command::{Outcome, Refusal, Reply};
use roadstead_protocol::gate::{
    Candidate, GateCommand, GateMode, GetPullGuard, Judged, PullGuard, SecurityEvent, SecurityEventKind, Verdict,
};
use roadstead_types::content::Content;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The most candidates that one refusal names.
const MAX_CANDIDATES: usize = 1000;
/// The most manifests below one that are admitted with it, or examined to tell that it is an attachment.
const MAX_PARTS: usize = 1000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Admission {
    /// The log position at which the repository got the manifest.
    arrived: u64,
    gates: BTreeSet<String>,
}

impl Admission {
    fn is_by(&self, gate: &ActiveGate, since: u64) -> bool {
        self.arrived < since || self.gates.contains(&gate.name)
    }
}

fn get(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Admission>, RecordsError> {
    load(records, Table::Admissions, &keys::in_repository(name, digest))
}

/// For a manifest that is pushed, mounted or fetched. A restored one has its record still.
pub fn arrive(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let is_covered = active(transaction, GATES_KEY)?.is_some_and(|all| all.iter().any(|gate| gate.scope.covers(name)));
    if is_covered && get(transaction, name, digest)?.is_none() {
        let admission = Admission { arrived: entry.position, gates: BTreeSet::new() };
        transaction.save(Table::Admissions, &keys::in_repository(name, digest), &admission);
    }
    Ok(())
}

/// For a manifest that cannot be restored. If it comes back, it is judged again.
pub fn forget(transaction: &mut Transaction<'_>, name: &RepositoryName, digest: &Digest) -> Result<(), RecordsError> {
    transaction.remove_existing(Table::Admissions, &keys::in_repository(name, digest))
}

/// Removes a manifest that a mirror evicts. If it was admitted, that stays, so that its next pull is not judged again.
pub fn evict(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &RepositoryName,
    digest: &Digest,
) -> Result<(), RecordsError> {
    let is_admitted = !pull_gates(transaction, name)?.is_empty() && !lacks_admission(transaction, name, digest)?;
    let admission = get(transaction, name, digest)?.unwrap_or_default();
    manifests::remove(transaction, entry, name, digest, entry.time)?;
    if is_admitted {
        transaction.save(Table::Admissions, &keys::in_repository(name, digest), &admission);
    }
    Ok(())
}

/// Whether a manifest and all that it lists are here, and nothing of that can be run or installed.
fn can_be_attachment(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    let mut left = vec![*digest];
    for _ in 0..MAX_PARTS {
        let Some(next) = left.pop() else { return Ok(true) };
        let manifest = platforms::document(records, &next)?;
        let content = Content::of(&manifest);
        let is_here = next == *digest || manifests::get(records, name, &next)?.is_some();
        if !is_here || !(content == Content::Index || content.can_be_attachment()) {
            return Ok(false);
        }
        left.extend(manifest.manifests.iter().map(|child| child.digest));
    }
    Ok(false)
}

/// Marks a manifest and the platforms that the repository has of it.
fn admit(
    transaction: &mut Transaction<'_>,
    (name, digest): (&RepositoryName, &Digest),
    gates: &[String],
) -> Result<(), RecordsError> {
    let (mut left, mut seen) = (vec![*digest], BTreeSet::new());
    while let Some(next) = left.pop().filter(|_| seen.len() < MAX_PARTS) {
        let Some(manifest) = manifests::get(transaction, name, &next)?.filter(|_| seen.insert(next)) else { continue };
        left.extend(manifest.children);
        mark(transaction, name, &next, gates)?;
    }
    Ok(())
}

fn mark(
    transaction: &mut Transaction<'_>,
    name: &RepositoryName,
    digest: &Digest,
    gates: &[String],
) -> Result<(), RecordsError> {
    if let Some(mut admission) = get(transaction, name, digest)? {
        admission.gates.extend(gates.iter().cloned());
        transaction.save(Table::Admissions, &keys::in_repository(name, digest), &admission);
    }
    Ok(())
}

/// The verdicts of a command, unless a gate or an exception has changed since they were made.
pub fn verdicts<'j>(records: &dyn Records, judged: &'j Judged) -> Result<&'j [Verdict], RecordsError> {
    Ok(if Summary::load(records)?.stored == Some(judged.revision) { &judged.verdicts } else { &[] })
}

/// Refuses the entry if it points a guarded tag at another image without a verdict. Every command that sets a tag comes here.
/// `is_restoring` tells that the tag has had this image before.
pub fn guard_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, tag): (&RepositoryName, &Tag),
    digest: &Digest,
    is_restoring: bool,
) -> Result<(), RecordsError> {
    let Some(all) = active(transaction, GATES_KEY)? else { return Ok(()) };
    let gates: Vec<_> = all.iter().filter(|gate| gate.scope.guards(name, tag)).collect();
    // The tags of a mirror are those of its upstream.
    if gates.is_empty()
        || definitions::push_refusal(transaction, name)?.is_some()
        || (images::subject_of(tag).is_some() && can_be_attachment(transaction, name, digest)?)
    {
        return Ok(());
    }
    let is_admitted = |admission: Admission| gates.iter().all(|gate| admission.is_by(gate, gate.tags_since));
    if is_restoring && get(transaction, name, digest)?.is_none_or(is_admitted) {
        return Ok(());
    }
    let candidate = Candidate { repository: name.clone(), tag: tag.clone(), digest: *digest };
    let Ok(at) = entry.verdicts.binary_search_by(|verdict| verdict.candidate.cmp(&candidate)) else {
        if let Refusal::NeedsVerdicts { candidates } =
            transaction.refuse_entry(Refusal::NeedsVerdicts { candidates: Vec::new() })
            && candidates.len() < MAX_CANDIDATES
        {
            candidates.push(candidate);
        }
        return Ok(());
    };
    if let Some(warning) = &entry.verdicts[at].warning {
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
fn pull_gates(records: &dyn Records, name: &RepositoryName) -> Result<Vec<String>, RecordsError> {
    let all = active(records, PULL_GATES_KEY)?.unwrap_or_default();
    Ok(all.iter().filter(|gate| gate.scope.covers(name)).map(|gate| gate.name.clone()).collect())
}

fn lacks_admission(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    let Some(all) = active(records, PULL_GATES_KEY)? else { return Ok(false) };
    let mut gates = all.iter().filter_map(|gate| Some((gate, gate.pulls_since(name)?))).peekable();
    if gates.peek().is_none() {
        return Ok(false);
    }
    Ok(get(records, name, digest)?.is_some_and(|admission| gates.any(|(gate, since)| !admission.is_by(gate, since))))
}

/// Whether a gate must judge a manifest before it is pulled.
pub fn is_unadmitted(
    records: &dyn Records,
    name: &RepositoryName,
    digest: &Digest,
    has_subject: bool,
) -> Result<bool, RecordsError> {
    if !lacks_admission(records, name, digest)? {
        return Ok(false);
    }
    let is_attached = has_subject
        || tags::tags_of(records, name, digest, MAX_PARTS)?.iter().any(|tag| images::subject_of(tag).is_some());
    Ok(!is_attached || !can_be_attachment(records, name, digest)?)
}

pub fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &GateCommand,
) -> Result<Reply, RecordsError> {
    match command {
        GateCommand::AdmitPull { revision, .. } if Summary::load(transaction)?.stored != Some(*revision) => {
            return Ok(Err(Refusal::Outdated));
        }
        GateCommand::AdmitPull { repository, digests, warning, .. } => {
            let gates = pull_gates(transaction, repository)?;
            if let Some((digest, warning)) = digests.first().zip(warning.as_ref())
                && lacks_admission(transaction, repository, digest)?
            {
                record(transaction, entry, SecurityEventKind::GateWarned, (repository, None, digest), warning);
            }
            for digest in digests.iter().take(MAX_PARTS) {
                mark(transaction, repository, digest, &gates)?;
            }
        }
        GateCommand::RecordRefusal { repository, tag, digest, reason } => {
            record(transaction, entry, SecurityEventKind::GateRefused, (repository, tag.as_ref(), digest), reason);
        }
    }
    Ok(Ok(Outcome::Done))
}

impl Query for GetPullGuard {
    type Answer = AuthorizedAnswer<PullGuard>;
    const NAME: &'static str = "get_pull_guard";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        let caller = match guard::resolve_caller(records, &self.caller)? {
            Ok(caller) => caller,
            Err(denial) => return Ok(Err(denial)),
        };
        // A client must get an image to sign it. No client pushes to a mirror, whatever its permissions are.
        let may_push =
            definitions::push_refusal(records, name)?.is_none() && caller.could_push(records, &self.caller, name)?;
        let all = active(records, GATES_KEY)?.unwrap_or_default();
        let guards_tag = |gate: &&ActiveGate| {
            gate.scope.mode == GateMode::Enforce && self.tag.as_ref().is_some_and(|tag| gate.scope.guards(name, tag))
        };
        Ok(Ok(PullGuard {
            guards_pull: !may_push && !caller.is_trivy() && !pull_gates(records, name)?.is_empty(),
            tag_gate: all.iter().find(guards_tag).map(|gate| gate.name.clone()),
        }))
    }
}
