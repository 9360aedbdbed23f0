//! Passes each change of accounts, policies and other definitions to its feature.

use crate::apply::resources;
use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::delegation::MAX_LOOKUP_NAME_BYTES;
use crate::features::access::{
    accounts, authors, issuers, keys, managed_by, people, policies, sessions, team_objects, tokens,
};
use crate::features::replications::followed_objects;
use crate::features::{audit, mirrors, quotas, teams};
use crate::tables::Transaction;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::command::Outcome;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;

pub fn change(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    change: &AccessChange,
) -> Result<Outcome, CommandError> {
    // No valid name is longer, and the store limits the length of keys.
    if audit::names(change).into_iter().any(|name| name.len() > MAX_LOOKUP_NAME_BYTES) {
        return Err(invalid(format!("a name has {MAX_LOOKUP_NAME_BYTES} bytes at most")));
    }

    if entry.level >= RELEASE_0_5_LEVEL {
        followed_objects::check_and_record(transaction, change)?;
        team_objects::check_change(transaction, || authors::caller(transaction, entry), change)?;
    }
    make(transaction, entry, change)
}

/// Makes a change, whatever manages its object.
pub fn make(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    change: &AccessChange,
) -> Result<Outcome, CommandError> {
    authors::record(transaction, entry, change)?;
    managed_by::remove_deleted(transaction, entry, change)?;

    match change {
        AccessChange::PutAccount(put) => accounts::put(transaction, entry, put),
        AccessChange::DeleteAccount { name } => accounts::delete(transaction, name),
        AccessChange::SetPassword { account, password } => {
            accounts::set_password(transaction, account, password.as_ref())
        }
        AccessChange::PutToken(put) => tokens::put(transaction, entry, put),
        AccessChange::DeleteToken { account, id } => tokens::delete(transaction, account, id),
        AccessChange::RecordTokenUse { tokens } => tokens::record_use(transaction, tokens),
        AccessChange::ChangeGroup { group, add, remove } => accounts::change_group(transaction, group, add, remove),
        AccessChange::PutPolicy { name, policy } => policies::put(transaction, name, policy),
        AccessChange::DeletePolicy { name } => policies::delete(transaction, name),
        AccessChange::EditPolicy(edit) => policies::edit(transaction, edit),
        AccessChange::PutQuota { name, quota } => quotas::put(transaction, entry, name, quota),
        AccessChange::DeleteQuota { name } => quotas::delete(transaction, entry, name),
        AccessChange::PutIssuer { name, issuer } => issuers::put(transaction, entry, name, issuer),
        AccessChange::DeleteIssuer { name } => issuers::delete(transaction, name),
        AccessChange::SetManagedBy(set) => Ok(managed_by::set(transaction, set)?),
        AccessChange::PutKey { key, unless_younger } => keys::put(transaction, entry, key, *unless_younger),
        AccessChange::CreateSetupToken { hash, expires } => accounts::offer_first(transaction, hash, *expires),
        AccessChange::CreateFirstAdmin { hash, name, password, .. } => {
            accounts::take_first(transaction, entry, hash, name, password)
        }
        AccessChange::PutSession(put) => sessions::put(transaction, entry, put),
        AccessChange::RenewSession { id, step } => sessions::renew(transaction, entry, id, *step),
        AccessChange::DeleteSession { id } => Ok(sessions::end(transaction, id).map(|()| Outcome::Done)?),
        AccessChange::SuspendExternalUser { subject } => people::suspend(transaction, subject),
        AccessChange::PutMirror { name, mirror, managed_by } => {
            mirrors::definitions::put(transaction, entry, name, mirror, managed_by)
        }
        AccessChange::DeleteMirror { name, managed_by } => {
            mirrors::definitions::delete(transaction, entry, name, managed_by)
        }
        AccessChange::PutTeam { name, team } => teams::put(transaction, entry, name, team),
        AccessChange::DeleteTeam { name } => teams::delete(transaction, entry, name),
        AccessChange::Resource(change) => resources::change(transaction, entry, change),
        AccessChange::DeleteExternalUser { subject } => {
            sessions::end_all(transaction, subject, entry.time)?;
            people::delete(transaction, subject)
        }
    }
}
