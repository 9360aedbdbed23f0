//! What a repository administrator may do with robots, webhooks, retention policies and access policies if it lacks some verbs in the
//! repositories that it manages.
//!
//! [`super::managed`] checks that a change is about those repositories. An object that a repository administrator defines is bounded when
//! it acts ([`super::guard::bounds`]). This file checks the rest: policies, which have no bound, and objects that others have defined.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::features::access::guard::ResolvedCaller;
use crate::features::access::guard::bounds::Bound;
use crate::records::access::{accounts, authors, policies};
use crate::records::listing::MAX_SCANNED_RECORDS;
use crate::records::{deleted, repositories, retention, settings, stored, uses, webhooks};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName, Reach};
use roadstead_protocol::access::messages::{AccessChange, AccountKind};
use roadstead_protocol::access::pattern::{Pattern, PatternVariables};
use roadstead_protocol::access::policy::{Grant, Policy, Rule, Verb, Verbs};
use roadstead_protocol::access::team;
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::resource::ResourceChange;
use roadstead_types::repository_name::RepositoryName;

/// Longer than any valid name.
pub const MAX_LOOKUP_NAME_BYTES: usize = 1024;

/// What a change does with an object.
#[derive(Debug)]
pub(super) enum Action {
    /// Creates or replaces it, with these permissions. The caller becomes its author.
    Define(Vec<Grant>),
    Delete,
    /// Changes its state or its tokens.
    Operate,
}

/// The verbs that a webhook or a retention policy needs in its repositories. The other kinds name their own.
pub fn verbs_of(kind: ObjectKind) -> Verbs {
    match kind {
        ObjectKind::Webhook => Verbs::of([Verb::Pull]),
        ObjectKind::Retention => Verbs::of([Verb::Pull, Verb::Delete, Verb::Admin]),
        ObjectKind::Robot | ObjectKind::Policy | ObjectKind::Resource => Verbs::NONE,
    }
}

pub fn grants(patterns: &[Pattern], verbs: Verbs) -> Vec<Grant> {
    patterns.iter().map(|pattern| Grant { repositories: pattern.clone(), verbs }).collect()
}

/// What lifting the protection of write-once tags gives to others.
fn write_once_verbs() -> Verbs {
    Verbs::of([Verb::Overwrite, Verb::Delete])
}

/// The verbs that a policy gives or takes. Write-once does not bind those who have `admin`.
fn grants_of_policy(policy: &Policy) -> Vec<Grant> {
    let implied = |verbs: Verbs| if verbs.has(Verb::Admin) { verbs.union(write_once_verbs()) } else { verbs };
    let rules =
        policy.rules.iter().flat_map(|rule| grants(&rule.repositories, implied(rule.allows().union(rule.deny))));
    rules.chain(policy.write_once.iter().flat_map(|entry| grants(&entry.repositories, write_once_verbs()))).collect()
}

/// The object that a change is about.
pub(super) fn target(change: &AccessChange) -> Option<(ObjectName, Action)> {
    use ObjectKind::{Resource, Retention, Robot, Webhook};
    let policy =
        |after: Option<&Policy>| after.map_or(Action::Delete, |policy| Action::Define(grants_of_policy(policy)));

    let (kind, name, action) = match change {
        AccessChange::PutAccount(put) if put.kind != AccountKind::Robot => return None,
        AccessChange::PutAccount(put) if put.is_new || put.grants.is_some() => {
            (Robot, &put.name, Action::Define(put.grants.clone().unwrap_or_default()))
        }
        AccessChange::PutAccount(put) => (Robot, &put.name, Action::Operate),
        AccessChange::DeleteAccount { name } => (Robot, name, Action::Delete),
        AccessChange::PutToken(put) => (Robot, &put.account, Action::Operate),
        AccessChange::DeleteToken { account, .. } => (Robot, account, Action::Operate),
        AccessChange::PutPolicy { name, policy: after } => (ObjectKind::Policy, name, policy(Some(after))),
        AccessChange::EditPolicy(edit) => (ObjectKind::Policy, &edit.name, policy(edit.after.as_ref())),
        AccessChange::DeletePolicy { name } => (ObjectKind::Policy, name, Action::Delete),
        AccessChange::Resource(change) => match &**change {
            ResourceChange::PutRetention { name, retention } => {
                (Retention, name, Action::Define(grants(&retention.repositories, verbs_of(Retention))))
            }
            ResourceChange::DeleteRetention { name } => (Retention, name, Action::Delete),
            ResourceChange::ConfirmRetention { name, .. } => (Retention, name, Action::Operate),
            ResourceChange::PutWebhook { name, webhook } => {
                (Webhook, name, Action::Define(grants(&webhook.repositories, verbs_of(Webhook))))
            }
            ResourceChange::DeleteWebhook { name } => (Webhook, name, Action::Delete),
            ResourceChange::ResendWebhook { name, .. } => (Webhook, name, Action::Operate),
            ResourceChange::PutResource { name, resource, .. } => {
                (Resource, name, Action::Define(resource.grants.clone()))
            }
            ResourceChange::DeleteResource { name } => (Resource, name, Action::Delete),
            ResourceChange::Describe { .. } | ResourceChange::Deprecate { .. } | ResourceChange::Replication { .. } => {
                return None;
            }
        },
        AccessChange::SetPassword { .. }
        | AccessChange::RecordTokenUse { .. }
        | AccessChange::ChangeGroup { .. }
        | AccessChange::PutQuota { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::PutIssuer { .. }
        | AccessChange::DeleteIssuer { .. }
        | AccessChange::PutKey { .. }
        | AccessChange::CreateSetupToken { .. }
        | AccessChange::CreateFirstAdmin { .. }
        | AccessChange::PutSession(_)
        | AccessChange::DeleteSession { .. }
        | AccessChange::RenewSession { .. }
        | AccessChange::SetManagedBy(_)
        | AccessChange::SuspendExternalUser { .. }
        | AccessChange::DeleteExternalUser { .. }
        | AccessChange::PutTeam { .. }
        | AccessChange::DeleteTeam { .. }
        | AccessChange::PutMirror { .. }
        | AccessChange::DeleteMirror { .. } => return None,
    };

    Some((ObjectName { kind, name: name.clone() }, action))
}

/// The verbs and repositories that a stored object is about. `None` if there is no such object.
pub fn stored_grants(records: &dyn Records, object: &ObjectName) -> Result<Option<Vec<Grant>>, RecordsError> {
    let name = object.name.as_str();
    let verbs = verbs_of(object.kind);
    Ok(match object.kind {
        ObjectKind::Policy => policies::get(records, name)?.map(|found| grants_of_policy(&found)),
        ObjectKind::Retention => retention::get(records, name)?.map(|found| grants(&found.repositories, verbs)),
        ObjectKind::Resource => stored::get(records, name)?.map(|found| found.resource.grants),
        ObjectKind::Robot => accounts::get(records, name)?.map(|found| found.grants),
        ObjectKind::Webhook => webhooks::get(records, name)?.map(|found| grants(&found.webhook.repositories, verbs)),
    })
}

/// Whether `reach` has all grants, except where a rule denies a verb to one of `others` as well.
fn covers(reach: &Reach, grants: &[Grant], others: &[Reach]) -> bool {
    let has = |pattern: &Pattern, verb: Verb| {
        let is_denied_to_others = |denied: &Pattern| others.iter().any(|other| other.area(verb).denies(denied));
        reach.area(verb).contains_except(pattern, is_denied_to_others)
    };
    grants.iter().all(|grant| grant.verbs.iter().all(|verb| has(&grant.repositories, verb)))
}

/// Whether a change that is about the caller's repositories gives it nothing that it lacks there.
pub fn allows(records: &dyn Records, caller: &ResolvedCaller, change: &AccessChange) -> Result<bool, RecordsError> {
    let Some((object, action)) = target(change) else { return Ok(true) };

    let is_robot = object.kind == ObjectKind::Robot;
    let is_own_token = matches!(change, AccessChange::PutToken(_) | AccessChange::DeleteToken { .. })
        && caller.check_owner(&object.name).is_ok();
    // The change itself refuses a name that is too long for a key.
    if caller.is_administrator || is_own_token || object.name.len() > MAX_LOOKUP_NAME_BYTES {
        return Ok(true);
    }

    let has_bounds = settings::level(records)? >= RELEASE_0_3_LEVEL;
    let repository_admins = authors::repository_admins_of(records, object.kind, &object.name)?;
    let is_own = is_own(records, caller, object.kind, &object.name)?;
    let stored = stored_grants(records, &object)?;
    // The token of a robot can remove the lists that it has reported. At the feature level, a new robot has none.
    if is_robot && !is_own && (stored.is_some() || !has_bounds) && uses::has_reported(records, &robot(&object.name))? {
        return Ok(false);
    }
    // No repository has the name of a team's robot in its own.
    let is_new_name = stored.is_none() && team::split_name(&object.name).is_none();
    if is_robot && is_new_name && is_name_of_others(records, caller, &object.name)? {
        return Ok(false);
    }

    let reach = Reach::of(|verb| caller.area(verb));
    let before = stored.unwrap_or_default();
    let after = if let Action::Define(after) = action { after } else { Vec::new() };
    if object.kind == ObjectKind::Policy {
        let grantable = Reach::of(|verb| caller.grantable_area(verb));
        return Ok(covers(if is_own { &grantable } else { &reach }, &before, &[]) && covers(&grantable, &after, &[]));
    }

    let others: Vec<_> =
        Bound::all(records, repository_admins)?.iter().map(|bound| Reach::of(|verb| bound.area(verb))).collect();
    Ok((is_own || covers(&reach, &before, &others)) && (has_bounds || covers(&reach, &after, &[])))
}

fn robot(name: &str) -> String {
    format!("{}:{name}", AccountKind::Robot.into_str())
}

/// Whether a pattern with `{user}` would give a robot of this name repositories that the caller cannot use in that way, such as those of
/// a person from LDAP. Those that can be restored count, and so do those that are too many to check.
fn is_name_of_others(records: &dyn Records, caller: &ResolvedCaller, name: &str) -> Result<bool, RecordsError> {
    let no_groups = BTreeSet::new();
    let subject = robot(name);
    let names = PatternVariables { user: Some(name), groups: &no_groups };
    let applies = |rule: &&Rule| rule.subjects.iter().any(|known| known.matches(Some(&subject), &no_groups));

    let mut is_found = false;
    let mut scanned = 0;
    for rule in caller.rules().all().filter(applies) {
        for pattern in rule.repositories.iter().filter(|pattern| pattern.as_str().contains("{user}")) {
            let mut visit = |found: RepositoryName| {
                scanned += 1;
                is_found |= scanned > MAX_SCANNED_RECORDS
                    || (pattern.matches(found.as_str(), names)
                        && rule.allows().iter().any(|verb| caller.check(verb, &found).is_err()));
                if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            };
            for prefix in pattern.prefixes(names) {
                repositories::visit_with_prefix(records, prefix.as_bytes(), &prefix, &mut visit)?;
                deleted::visit_repositories(records, &prefix, &mut visit)?;
            }
        }
    }

    Ok(is_found)
}

/// Whether the permissions of a caller bound an object.
pub(super) fn is_own(
    records: &dyn Records,
    caller: &ResolvedCaller,
    kind: ObjectKind,
    name: &str,
) -> Result<bool, RecordsError> {
    let Some(id) = authors::id_of(records, caller.author_subject())? else { return Ok(false) };
    Ok(authors::repository_admins_of(records, kind, name)?.contains(&id))
}
