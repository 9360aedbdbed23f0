//! Applies the definitions that a second site gets from its source, and records what is in conflict with the objects of this registry.

mod changed_here;
mod conflicts;
mod dependencies;
mod objects;

use std::collections::BTreeSet;

use crate::command_error::{CommandError, catch_refusal, invalid};
use crate::entry::Entry;
use crate::features::access::delegation::MAX_LOOKUP_NAME_BYTES;
use crate::features::access::managed_by;
use crate::features::replications::offered;
use crate::records::followed::{self, Followed, Source};
use crate::records::{replications, settings};
use crate::tables::{Records, RecordsError, Transaction};
use dependencies::Dependencies;
use roadstead_protocol::access::account::Account;
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::followed::{Definition, FollowDefinitions, Item, Key, Kind};
use roadstead_protocol::lease::Standing;
use roadstead_protocol::replication::{DefinitionsProgress, ReplicationRecord, Task};

/// An object can need one that comes after it, as a robot needs its author. A chain of robots is at most half as long.
const MAX_ROUNDS: usize = 16;

pub(super) fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    follow: &FollowDefinitions,
) -> Result<Outcome, CommandError> {
    let name = &follow.holder.name;
    let mut record = replications::get(transaction, name)?.ok_or(Refusal::Outdated)?;
    check(entry, &record, follow)?;

    let registry = follow.checkpoint.registry.clone();
    let mut was_second_site = follow.changes.iter().any(|(_, item)| item.received.is_some());
    match followed::source(transaction)? {
        Some(earlier) if earlier.registry != registry => followed::remove_all(transaction)?,
        Some(earlier) if !earlier.is_followed => changed_here::resume(transaction, &earlier)?,
        earlier => was_second_site |= earlier.is_some_and(|earlier| earlier.was_second_site),
    }
    // A copy that was restored from a backup of the source has its ID, and its objects.
    let is_restored_copy = settings::cluster(transaction)?.is_some_and(|cluster| cluster.id == registry);
    followed::save_source(
        transaction,
        &Source { registry, replication: name.clone(), is_followed: true, has_failed_over: false, was_second_site },
    );

    for (key, item) in &follow.changes {
        let before = followed::get(transaction, key)?;
        let is_applied = before.as_ref().is_some_and(|before| before.is_applied);
        // A new team or person with the name of a deleted one must not inherit what was made here for that.
        if is_applied
            && matches!(key.0, Kind::Team | Kind::Person)
            && before.as_ref().is_some_and(|before| before.item.bound_ids != item.bound_ids)
        {
            attempt(transaction, |transaction| objects::delete(transaction, entry, key))?;
        }

        let base = item.received.clone().or(before.and_then(|before| before.base)).filter(|_| !is_applied);
        let conflict = Some("it was not applied yet".to_owned());
        let pending = Followed {
            key: key.clone(),
            item: item.clone(),
            is_applied,
            conflict,
            conflict_since: entry.position,
            base,
        };
        followed::save(transaction, &pending, false)?;
    }

    // To accept the source replaces only what was named as a conflict when that was asked for.
    let accepted = record.requests.get(&Task::Sync).copied().filter(|_| follow.ends_conflicts).unwrap_or_default();
    // From here on, nothing refuses the whole entry.
    settle_all(transaction, entry, &follow.checkpoint.registry, accepted, is_restored_copy)?;
    followed::record_change(transaction);

    if !follow.has_more {
        let held_back = held_back(transaction)?;
        if record.held_back().iter().any(|pattern| !held_back.contains(pattern)) {
            record.requests.insert(Task::Sync, entry.position);
        }
        let epoch = follow.checkpoint.epoch;
        record.definitions = Some(DefinitionsProgress {
            epoch,
            revision: follow.revision,
            examined: entry.position,
            held_back,
            is_narrowed: follow.is_narrowed,
        });
        replications::save(transaction, name, &record);
    }
    Ok(Outcome::Done)
}

fn check(entry: &Entry<'_>, record: &ReplicationRecord, follow: &FollowDefinitions) -> Result<(), CommandError> {
    let FollowDefinitions { holder, checkpoint, revision, changes, .. } = follow;
    let is_holder = Standing::of(holder.id, record.lease.as_ref(), entry.time).is_last_holder();
    let is_source = record.following.as_ref().is_some_and(|following| {
        following.checkpoint.registry == checkpoint.registry && following.checkpoint.epoch == checkpoint.epoch
    });
    if !(is_holder && is_source && record.waits_for_definitions()) {
        return Err(Refusal::Outdated.into());
    }

    let is_later = |progress: &DefinitionsProgress| progress.epoch == checkpoint.epoch && progress.revision > *revision;
    if !record.accepts_source && record.definitions.as_ref().is_some_and(is_later) {
        return Err(invalid(format!(
            "the source was rolled back, and may have tokens that were revoked; to follow it, run `roadstead replication sync {} \
             --accept-source`",
            holder.name
        )));
    }
    if changes.iter().any(|(Key(_, name), _)| name.len() > MAX_LOOKUP_NAME_BYTES) {
        return Err(invalid(format!("a name has {MAX_LOOKUP_NAME_BYTES} bytes at most")));
    }
    Ok(())
}

/// Goes through the unsettled records until no further one succeeds. A refused object is rolled back alone. The source wins the conflicts
/// from before the log position `accepted`.
fn settle_all(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    source: &str,
    accepted: u64,
    is_restored_copy: bool,
) -> Result<(), RecordsError> {
    let mut left = followed::unsettled(transaction)?;
    // Deletions make room. They go the other way round, so that tokens go before their accounts, and robots before their teams.
    let deletions: Vec<_> = left.extract_if(.., |followed| followed.item.definition.is_none()).collect();
    left.splice(..0, deletions.into_iter().rev());

    for _ in 0..MAX_ROUNDS {
        let count = left.len();
        for mut followed in std::mem::take(&mut left) {
            transaction.savepoint();
            let replaces_own = followed.conflict_since < accepted || (is_restored_copy && followed.base.is_none());
            let result = catch_refusal(settle(transaction, entry, &mut followed, replaces_own))?;
            if result.is_err() {
                transaction.rollback();
            }

            if followed.conflict.is_none() {
                followed.conflict_since = entry.position;
            }
            followed.base.take_if(|_| followed.is_applied);
            followed.conflict = result.as_ref().err().map(reason);
            followed::save(transaction, &followed, result == Ok(true))?;
            if result.is_ok() {
                attempt(transaction, |transaction| conflicts::update_guards(transaction, entry, source, &followed))?;
            } else {
                left.push(followed);
            }
        }
        if left.len() == count {
            break;
        }
    }

    for mut followed in left {
        attempt(transaction, |transaction| conflicts::narrow(transaction, entry, &mut followed))?;
        attempt(transaction, |transaction| conflicts::update_guards(transaction, entry, source, &followed))?;
        followed::save(transaction, &followed, false)?;
    }
    Ok(())
}

/// Makes a change, unless it is refused.
fn attempt(
    transaction: &mut Transaction<'_>,
    change: impl FnOnce(&mut Transaction<'_>) -> Result<(), CommandError>,
) -> Result<(), RecordsError> {
    transaction.savepoint();
    if catch_refusal(change(transaction))?.is_err() {
        transaction.rollback();
    }
    Ok(())
}

fn reason(refusal: &Refusal) -> String {
    if let Refusal::AccessInvalid { reason } = refusal { reason.clone() } else { refusal.to_string() }
}

/// Makes one object as its item says. Returns whether that holds whatever this registry does with its own objects.
fn settle(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    Followed { key, item, is_applied, base, .. }: &mut Followed,
    replaces_own: bool,
) -> Result<bool, CommandError> {
    let here = offered::get(transaction, key)?;
    if let Some(Definition::Local(advice)) = &item.definition {
        // An account that has become a scanner at the source must not stay as it was.
        if *is_applied && here.definition.is_some() {
            objects::delete(transaction, entry, key)?;
        }
        let is_missing = here.definition.is_none();
        *is_applied = false;
        return if is_missing { Err(invalid(advice)) } else { Ok(false) };
    }

    if let Some(base) = base.as_ref().filter(|_| !replaces_own) {
        changed_here::check(transaction, key, base, here.definition.as_ref(), item.definition.as_ref())?;
    }

    let is_claimed = *is_applied || base.is_some() || (replaces_own && item.definition.is_some());
    let is_own = here.definition.is_some()
        && key.0 != Kind::Person
        && (!is_claimed || is_kept(transaction, key, (&here, &*item), *is_applied)?);
    if is_own {
        *is_applied = false;
        return match &item.definition {
            None => Ok(true),
            Some(_) if is_equivalent(&here, &*item) => Ok(false),
            Some(_) => Err(invalid("this registry has its own, which differs; delete that to follow the source")),
        };
    }

    let Some(definition) = &item.definition else {
        if here.definition.is_some() {
            objects::delete(transaction, entry, key)?;
        }
        *is_applied = false;
        return Ok(true);
    };

    let dependencies = Dependencies::resolve(transaction, key, item)?;
    if replaces_own && !*is_applied && key.0 == Kind::Account {
        objects::remove_own_tokens(transaction, &key.1)?;
    }
    objects::put(transaction, entry, (key, definition), here.definition.as_ref(), &dependencies)?;
    *is_applied = true;
    Ok(!dependencies.has_own)
}

/// Whether an object stays that of this registry in any case: Kubernetes manages it, or it is an administrator that the source never had.
fn is_kept(
    records: &dyn Records,
    Key(kind, name): &Key,
    (here, wanted): (&Item, &Item),
    is_applied: bool,
) -> Result<bool, RecordsError> {
    let account = |item: &Item| {
        if let Some(Definition::Account(account)) = &item.definition { Some(account.clone()) } else { None }
    };
    let is_other_administrator = account(here).is_some_and(|here| {
        here.is_administrator && !is_applied && account(wanted).is_some_and(|wanted| wanted.created != here.created)
    });

    let plurals: &[&str] = match kind {
        Kind::Account => &["users", "robots"],
        Kind::Issuer => &["issuers"],
        Kind::Team => &["teams"],
        Kind::Policy => &["policies"],
        Kind::Quota => &["quotas"],
        Kind::Retention => &["retentions"],
        Kind::Resource
        | Kind::Person
        | Kind::Mirror
        | Kind::Token
        | Kind::Webhook
        | Kind::Replication
        | Kind::Setting => &[],
    };
    let stored = name.split_once('/').filter(|_| *kind == Kind::Resource);
    let mut is_managed = false;
    for (plural, name) in plurals.iter().map(|plural| (*plural, name.as_str())).chain(stored) {
        is_managed |= managed_by::get(records, plural, name)?.is_some();
    }

    // The operator does not mark its tokens, but they are those of its robots.
    if let Some(Definition::Token(token)) = here.definition.as_ref().filter(|_| !is_applied) {
        is_managed = managed_by::get(records, "robots", &token.put.account)?.is_some();
    }
    Ok(is_managed || is_other_administrator)
}

/// Whether an object of this registry allows the same as one of the source. Then both sites were given the same document.
fn is_equivalent(here: &Item, wanted: &Item) -> bool {
    let subjects = |item: &Item| item.bounds.iter().map(|author| author.subject.clone()).collect::<BTreeSet<_>>();
    let is_same = match (&here.definition, &wanted.definition) {
        (Some(Definition::Account(here)), Some(Definition::Account(wanted))) if here.kind == AccountKind::Robot => {
            let description = here.description.clone();
            **here == Account { created: here.created, description, ..(**wanted).clone() }
        }
        (Some(Definition::Token(here)), Some(Definition::Token(wanted))) => {
            here.put.account == wanted.put.account && here.put.hash == wanted.put.hash
        }
        (here, wanted) => here == wanted,
    };
    is_same && subjects(here) == subjects(wanted)
}

/// The repositories for which a deny rule or a gate of the source is not in force here.
fn held_back(records: &dyn Records) -> Result<Vec<Pattern>, RecordsError> {
    let mut patterns = BTreeSet::new();
    for followed in followed::unsettled(records)?.iter().filter(|followed| followed.conflict.is_some()) {
        patterns.extend(followed.item.guarded_beyond(&offered::get(records, &followed.key)?));
    }
    Ok(Vec::from_iter(patterns))
}
