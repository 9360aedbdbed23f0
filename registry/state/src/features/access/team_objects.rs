//! Which team a robot, a policy, a webhook or a retention policy belongs to, and who may change it there.
//!
//! An object belongs to a team if its name says so, or if a repository administrator has defined it within the team's repositories. The
//! team is then one of the authors that bound it. So nothing that a team's administrators leave behind outlasts the team.

use crate::command_error::{CommandError, invalid};
use crate::features::access::delegation::{self, Action, MAX_LOOKUP_NAME_BYTES};
use crate::features::access::guard::ResolvedCaller;
use crate::features::access::managed_by;
use crate::records::settings;
use crate::records::teams::{self, TeamRecord};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::policy::{Grant, Verb};
use roadstead_protocol::access::team::{self, TEAMS, Team};
use roadstead_protocol::access::unknown_names::{is_account_name, is_team_object_name};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use strum::VariantArray;

/// Whether a robot, a policy, a webhook or a retention policy can have this name.
pub fn is_valid_name(records: &dyn Records, name: &str) -> Result<bool, RecordsError> {
    Ok(is_account_name(name) || (is_team_object_name(name) && settings::level(records)? >= RELEASE_0_5_LEVEL))
}

/// Denies a change of what has the name of another team. The answer does not tell whether that team or its object exists.
pub fn authorize(
    records: &dyn Records,
    caller: &ResolvedCaller,
    change: &AccessChange,
) -> Result<Result<(), Denial>, RecordsError> {
    let Some((object, action)) = delegation::target(change) else { return Ok(Ok(())) };
    let Some(name) = team::named_in(&object.name) else { return Ok(Ok(())) };

    // People from an issuer have tokens too, under their subjects.
    let is_own_token = matches!(action, Action::Operate) && caller.check_owner(&object.name).is_ok();
    if is_own_token || name.len() > MAX_LOOKUP_NAME_BYTES || settings::level(records)? < RELEASE_0_5_LEVEL {
        return Ok(Ok(()));
    }

    let area = caller.managed_area();
    let is_inside = |record: TeamRecord| record.team.repositories.iter().any(|pattern| area.overlaps(pattern));
    Ok(if teams::get(records, name)?.is_some_and(is_inside) { Ok(()) } else { caller.check_administrator() })
}

/// Whether a repository administrator may replace a team. It gives every role to others, so it needs every verb itself.
pub fn may_put(records: &dyn Records, caller: &ResolvedCaller, name: &str, after: &Team) -> Result<bool, RecordsError> {
    let before = if name.len() > MAX_LOOKUP_NAME_BYTES { None } else { teams::get(records, name)? };
    let has = |verb: Verb| {
        let area = caller.grantable_area(verb);
        after.repositories.iter().all(|pattern| area.contains(pattern))
    };
    let manages = caller.managed_area().manages(&after.repositories, true);
    Ok(before.is_some_and(|before| before.team.has_bounds_of(after))
        && manages
        && Verb::VARIANTS.iter().all(|verb| has(*verb)))
}

/// Refuses a change of what follows from a team, and a change by a repository administrator of what a team's Kubernetes object manages.
pub fn check_change(
    records: &dyn Records,
    caller: impl FnOnce() -> Result<Option<ResolvedCaller>, RecordsError>,
    change: &AccessChange,
) -> Result<(), CommandError> {
    let (kind, name) = match (change, delegation::target(change)) {
        (AccessChange::PutTeam { name, .. }, _) => (TEAMS, team::subject(name)),
        (AccessChange::PutQuota { name, .. } | AccessChange::DeleteQuota { name }, _) => ("quotas", name.clone()),
        (_, Some((object, Action::Define(_) | Action::Delete))) => (plural(object.kind), object.name),
        _ => return Ok(()),
    };
    let Some(team) = team::named_in(&name) else { return Ok(()) };
    if kind != TEAMS && team::of_subject(&name).is_some() && teams::get(records, team)?.is_some() {
        return Err(invalid(format!("{name} follows from the team {team}; change it there")));
    }

    let is_restricted =
        |caller: ResolvedCaller| !caller.is_administrator && caller.subject != Some(team::subject(team));
    let name = if kind == TEAMS { team } else { &name };
    match managed_by::get(records, kind, name)? {
        Some(by) if caller()?.is_some_and(is_restricted) => {
            Err(invalid(format!("{name} is managed by {} in Kubernetes; change it there", by.object)))
        }
        _ => Ok(()),
    }
}

const fn plural(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Policy => "policies",
        ObjectKind::Resource => "resources",
        ObjectKind::Retention => "retentions",
        ObjectKind::Robot => "robots",
        ObjectKind::Webhook => "webhooks",
    }
}

/// The ID of the team that bounds an object with these grants. `is_delegated` says that a repository administrator defines it.
pub(super) fn bounding_team(
    records: &dyn Records,
    object: &ObjectName,
    grants: &[Grant],
    is_delegated: bool,
) -> Result<Option<u64>, CommandError> {
    if settings::level(records)? < RELEASE_0_5_LEVEL {
        return Ok(None);
    }

    let (name, record) = match team::split_name(&object.name) {
        Some((name, _)) => {
            (name.to_owned(), teams::get(records, name)?.ok_or_else(|| invalid(format!("there is no team {name}")))?)
        }
        None if !is_delegated => return Ok(None),
        None => match entered_team(records, object, grants)? {
            Some(found) => found,
            None => return Ok(None),
        },
    };

    match grants.iter().find(|grant| !record.team.contains(&grant.repositories)) {
        None => Ok(Some(record.id)),
        Some(Grant { repositories, .. }) => Err(invalid(format!(
            "{object} would belong to the team {name}, and {repositories} is not within its repositories; leave that out"
        ))),
    }
}

/// The team that takes in an object without its name. One that is older than a team, and reaches beyond it, stays outside as long as it
/// gains nothing there.
fn entered_team(
    records: &dyn Records,
    object: &ObjectName,
    grants: &[Grant],
) -> Result<Option<(String, TeamRecord)>, CommandError> {
    let stored = delegation::stored_grants(records, object)?;
    for (name, record) in teams::all(records)? {
        let is_inside = |grant: &&Grant| record.team.contains(&grant.repositories);
        if !grants.iter().any(|grant| is_inside(&grant)) {
            continue;
        }

        let Some(stored) = &stored else {
            let wanted = team::object_name(&name, &object.name);
            return Err(invalid(format!("{object} is about repositories of the team {name}; name it {wanted}")));
        };
        let reaches_beyond = !stored.iter().all(|grant| is_inside(&grant));
        if !reaches_beyond || grants.iter().filter(is_inside).any(|grant| !stored.contains(grant)) {
            return Ok(Some((name, record)));
        }
    }
    Ok(None)
}
