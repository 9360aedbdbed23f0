//! What becomes of the objects of a team that loses repositories: each keeps what is left to it, and one with nothing left is deleted.
//!
//! Whatever protected images there stays in force, in a policy or a retention policy of the registry.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::access::{accounts, authors, managed_by, policies};
use crate::features::{retention, stored, webhooks};
use crate::records;
use crate::records::access::accounts::Account;
use crate::records::followed;
use crate::tables::Transaction;
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Grant, Policy};
use roadstead_protocol::followed::{Key, Kind};
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::retention::{Mode, Retention};
use roadstead_protocol::webhook::Webhook;

/// The repositories that a team keeps.
#[derive(Clone, Copy)]
struct Kept<'k>(&'k [Pattern]);

impl Kept<'_> {
    fn covers(self, pattern: &Pattern) -> bool {
        self.0.iter().any(|own| own.covers(pattern))
    }

    /// What is left of a pattern. Of one that only overlaps a kept one, nothing is.
    fn of(self, pattern: &Pattern) -> Vec<Pattern> {
        if self.covers(pattern) {
            return vec![pattern.clone()];
        }
        self.0.iter().filter(|own| pattern.covers(own)).cloned().collect()
    }

    fn of_all(self, patterns: &[Pattern]) -> Vec<Pattern> {
        patterns.iter().flat_map(|pattern| self.of(pattern)).collect()
    }

    /// The patterns that lose something.
    fn lost(self, patterns: &[Pattern]) -> Vec<Pattern> {
        patterns.iter().filter(|pattern| !self.covers(pattern)).cloned().collect()
    }
}

pub(super) fn narrow_objects(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (team, id): (&str, u64),
    kept: &[Pattern],
) -> Result<(), CommandError> {
    let kept = Kept(kept);
    let objects = records::access::authors::objects(transaction, id, None)?;
    let mut others = (*records::retention::all(transaction)?).clone();
    others.retain(|name, _| !objects.iter().any(|own| own.kind == ObjectKind::Retention && own.name == *name));
    let others: Vec<_> = others.into_values().flat_map(|other| other.repositories).collect();

    for (object, number) in objects.iter().zip(1..) {
        let name = &object.name;
        // Its source narrows it, and sends the result.
        if followed::is_followed(transaction, &Key(Kind::of(object.kind), name.clone()))? {
            continue;
        }

        let guard = format!("{team}-left-{}-{number}", entry.position);
        let has_rest = match object.kind {
            ObjectKind::Robot => narrow_robot(transaction, name, kept)?,
            ObjectKind::Webhook => narrow_webhook(transaction, entry, name, kept)?,
            ObjectKind::Policy => narrow_policy(transaction, (name, &guard), kept)?,
            ObjectKind::Retention => narrow_retention(transaction, entry, (name, &guard), kept, &others)?,
            ObjectKind::Resource => !kept.0.is_empty(),
        };
        if !has_rest {
            delete_object(transaction, entry, object)?;
        }
    }
    Ok(())
}

pub(super) fn delete_object(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    object: &ObjectName,
) -> Result<(), CommandError> {
    let name = object.name.clone();
    let resource = |change| AccessChange::Resource(Box::new(change));
    let deletion = match object.kind {
        ObjectKind::Policy => AccessChange::DeletePolicy { name },
        ObjectKind::Robot => AccessChange::DeleteAccount { name },
        ObjectKind::Resource => resource(ResourceChange::DeleteResource { name }),
        ObjectKind::Retention => resource(ResourceChange::DeleteRetention { name }),
        ObjectKind::Webhook => resource(ResourceChange::DeleteWebhook { name }),
    };
    authors::record(transaction, entry, &deletion)?;
    managed_by::remove_deleted(transaction, entry, &deletion)?;

    let name = &object.name;
    match object.kind {
        ObjectKind::Policy => policies::delete(transaction, name),
        ObjectKind::Robot => accounts::delete(transaction, name),
        ObjectKind::Resource => stored::delete(transaction, entry, name),
        ObjectKind::Retention => retention::policies::delete(transaction, entry, name),
        ObjectKind::Webhook => webhooks::delete(transaction, entry, name),
    }
    .map(drop)
}

// Each of the following returns whether something is left of the object.

fn narrow_robot(transaction: &mut Transaction<'_>, name: &str, kept: Kept<'_>) -> Result<bool, CommandError> {
    let Some(before) = records::access::accounts::get(transaction, name)? else { return Ok(true) };
    let narrow = |&Grant { ref repositories, verbs }| {
        kept.of(repositories).into_iter().map(move |repositories| Grant { repositories, verbs })
    };
    let after = Account { grants: before.grants.iter().flat_map(narrow).collect(), ..before.clone() };

    accounts::replace(transaction, name, Some(&before), Some(&after))?;
    Ok(!after.grants.is_empty())
}

fn narrow_webhook(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    kept: Kept<'_>,
) -> Result<bool, CommandError> {
    let Some(before) = records::webhooks::get(transaction, name)?.map(|record| record.webhook) else { return Ok(true) };
    let after = Webhook { repositories: kept.of_all(&before.repositories), ..before.clone() };

    if after != before && !after.repositories.is_empty() {
        webhooks::put(transaction, entry, name, &after)?;
    }
    Ok(!after.repositories.is_empty())
}

fn narrow_policy(
    transaction: &mut Transaction<'_>,
    (name, guard_name): (&str, &str),
    kept: Kept<'_>,
) -> Result<bool, CommandError> {
    let Some(before) = records::access::policies::get(transaction, name)? else { return Ok(true) };
    let is_empty = |policy: &Policy| policy.rules.is_empty() && policy.write_once.is_empty();

    let mut guard = with_patterns(&before, |patterns| kept.lost(patterns));
    guard.rules.retain(|rule| !rule.deny.is_empty());
    guard.description = format!("what {name} protected in repositories that its team has lost");
    if !is_empty(&guard) {
        policies::store(transaction, guard_name, &guard)?;
    }

    let after = with_patterns(&before, |patterns| kept.of_all(patterns));
    if !is_empty(&after) {
        policies::store(transaction, name, &after)?;
    }
    Ok(!is_empty(&after))
}

/// A policy with other patterns, and without the rules that have none then.
fn with_patterns(policy: &Policy, change: impl Fn(&[Pattern]) -> Vec<Pattern>) -> Policy {
    let mut policy = policy.clone();
    policy.rules.retain_mut(|rule| {
        rule.repositories = change(&rule.repositories);
        rule.groups_from.take_if(|_| !rule.repositories.iter().any(Pattern::has_group));
        !rule.repositories.is_empty()
    });
    policy.write_once.retain_mut(|entry| {
        entry.repositories = change(&entry.repositories);
        !entry.repositories.is_empty()
    });
    policy
}

/// `others` are the patterns of the retention policies outside of the team. Without this one, they could delete what it has kept.
fn narrow_retention(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, guard_name): (&str, &str),
    kept: Kept<'_>,
    others: &[Pattern],
) -> Result<bool, CommandError> {
    let Some(before) = records::retention::get(transaction, name)? else { return Ok(true) };

    let mut exposed = kept.lost(&before.repositories);
    exposed.retain(|pattern| others.iter().any(|other| other.overlaps(pattern)));
    if !exposed.is_empty() {
        let guard = Retention { repositories: exposed, mode: Mode::Report, readers: Vec::new(), ..before.clone() };
        retention::policies::store(transaction, entry, guard_name, &guard)?;
    }

    let after = Retention { repositories: kept.of_all(&before.repositories), ..before.clone() };
    if after != before && !after.repositories.is_empty() {
        retention::policies::store(transaction, entry, name, &after)?;
    }
    Ok(!after.repositories.is_empty())
}
