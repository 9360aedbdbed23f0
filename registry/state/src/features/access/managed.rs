//! What repository administrators may change. They have the verb `admin` on repositories, but do not administer the registry. They give
//! access to these repositories, by policies and robots that are about nothing else.

use std::collections::BTreeSet;

use crate::features::access::guard::ResolvedCaller;
use crate::features::access::{delegation, team_objects};
use crate::records::access::accounts::{self, Account};
use crate::records::access::policies;
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::{AccessChange, AccountKind, PutAccount};
use roadstead_protocol::access::policy::{Grant, Verb};
use roadstead_protocol::access::team;

/// Whether a repository administrator may make a change.
pub fn allows(
    records: &dyn Records,
    repository_admin: &ResolvedCaller,
    change: &AccessChange,
) -> Result<bool, RecordsError> {
    let area = repository_admin.area(Verb::Admin);
    if area.is_empty() {
        return Ok(false);
    }

    let manages_policy = |name: &str| {
        Ok::<_, RecordsError>(policies::get(records, name)?.is_none_or(|policy| area.contains_policy(&policy)))
    };
    let manages_robot = |name: &str| {
        let Some(robot) = accounts::get(records, name)? else { return Ok(false) };
        let is_own = delegation::is_own(records, repository_admin, ObjectKind::Robot, name)?;
        Ok::<_, RecordsError>(
            is_plain_robot(&robot)
                && are_in(&area, &robot.grants, is_own)
                && covers_robot_permissions(repository_admin, name),
        )
    };

    Ok(match change {
        AccessChange::PutPolicy { name, policy } => area.contains_policy(policy) && manages_policy(name)?,
        AccessChange::DeletePolicy { name } => manages_policy(name)?,
        AccessChange::EditPolicy(edit) => {
            edit.after.iter().all(|policy| area.contains_policy(policy)) && manages_policy(&edit.name)?
        }
        AccessChange::PutAccount(put) => {
            let is_unprivileged_robot = put.kind == AccountKind::Robot
                && put.groups.as_ref().is_none_or(BTreeSet::is_empty)
                && put.is_administrator != Some(true)
                && put.is_scanner != Some(true)
                && put.is_second_site != Some(true);
            let grants = put.grants.as_deref();
            let has_good_grants = grants.is_none_or(|grants| are_in(&area, grants, false));
            let may_exist = match put {
                PutAccount { is_new: true, name, .. } => {
                    grants.is_some() && covers_robot_permissions(repository_admin, name)
                }
                PutAccount { name, .. } => manages_robot(name)?,
            };
            is_unprivileged_robot && has_good_grants && may_exist
        }
        AccessChange::DeleteAccount { name } => manages_robot(name)?,
        AccessChange::PutToken(put) => manages_robot(&put.account)?,
        AccessChange::DeleteToken { account, .. } => manages_robot(account)?,
        AccessChange::PutTeam { name, team } => team_objects::may_put(records, repository_admin, name, team)?,
        AccessChange::SetPassword { .. }
        | AccessChange::DeleteTeam { .. }
        | AccessChange::RecordTokenUse { .. }
        | AccessChange::ChangeGroup { .. }
        | AccessChange::PutQuota { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::PutIssuer { .. }
        | AccessChange::DeleteIssuer { .. }
        | AccessChange::SetManagedBy(_)
        | AccessChange::PutKey { .. }
        | AccessChange::CreateSetupToken { .. }
        | AccessChange::CreateFirstAdmin { .. }
        | AccessChange::PutSession(_)
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. }
        | AccessChange::SuspendExternalUser { .. }
        | AccessChange::DeleteExternalUser { .. }
        | AccessChange::PutMirror { .. }
        | AccessChange::DeleteMirror { .. }
        | AccessChange::Resource(_) => false,
    })
}

/// Whether an account is a robot that gets no permissions from a group, as a scanner or as a second site.
fn is_plain_robot(account: &Account) -> bool {
    account.kind == AccountKind::Robot && account.groups.is_empty() && !account.is_scanner && !account.is_second_site
}

fn are_in(area: &ManagedArea, grants: &[Grant], is_own: bool) -> bool {
    !grants.is_empty() && area.manages(grants.iter().map(|grant| &grant.repositories), is_own)
}

/// Whether the repository administrator has all that policies allow to a robot of this name. Otherwise its tokens would be a way to get
/// more. A team bounds its robots from their first moment, so another team cannot take one away by naming it.
fn covers_robot_permissions(repository_admin: &ResolvedCaller, name: &str) -> bool {
    if team::split_name(name).is_some() {
        return true;
    }

    let allowed = repository_admin.rules().allowed_to_robot(&format!("{}:{name}", AccountKind::Robot.into_str()));
    allowed.iter().all(|(verbs, pattern)| verbs.iter().all(|verb| repository_admin.area(verb).contains(pattern)))
}
