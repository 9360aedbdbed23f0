//! What holds for an object while a second site follows it, and what becomes of it afterwards.

use crate::command_error::{CommandError, catch_refusal, invalid};
use crate::features::access;
use crate::records::access::accounts::{self, Account};
use crate::records::access::policies;
use crate::records::followed::{self, Followed, Source};
use crate::tables::{Records, RecordsError, Transaction};
use roadstead_protocol::access::authorize::Rules;
use roadstead_protocol::access::messages::{AccessChange, AccountKind, has_own_record};
use roadstead_protocol::followed::{Definition, Key, Kind};
use roadstead_protocol::resource::ResourceChange;

/// The key of an account, or of a person without one.
pub fn owner_key(account: &str) -> Key {
    Key(if has_own_record(account) { Kind::Person } else { Kind::Account }, account.to_owned())
}

/// The objects whose definitions a change would alter. `None` if it alters nothing that a second site follows or lists.
fn changed_keys(change: &AccessChange) -> Option<Vec<Key>> {
    let one = |kind, name: &String| Some(vec![Key::of(kind, name)]);
    match change {
        AccessChange::PutAccount(put) => one(Kind::Account, &put.name),
        AccessChange::DeleteAccount { name }
        | AccessChange::SetPassword { account: name, .. }
        | AccessChange::CreateFirstAdmin { name, .. } => one(Kind::Account, name),
        AccessChange::PutToken(put) => Some(vec![owner_key(&put.account)]),
        AccessChange::DeleteToken { id, .. } => one(Kind::Token, id),
        AccessChange::ChangeGroup { add, remove, .. } => {
            Some(add.iter().chain(remove).map(|name| owner_key(name)).collect())
        }
        AccessChange::PutPolicy { name, .. } | AccessChange::DeletePolicy { name } => one(Kind::Policy, name),
        AccessChange::EditPolicy(edit) => one(Kind::Policy, &edit.name),
        AccessChange::PutQuota { name, .. } | AccessChange::DeleteQuota { name } => one(Kind::Quota, name),
        AccessChange::PutIssuer { name, .. } | AccessChange::DeleteIssuer { name } => one(Kind::Issuer, name),
        AccessChange::PutTeam { name, .. } | AccessChange::DeleteTeam { name } => one(Kind::Team, name),
        AccessChange::PutMirror { name, .. } | AccessChange::DeleteMirror { name, .. } => one(Kind::Mirror, name),
        AccessChange::DeleteExternalUser { subject } => one(Kind::Person, subject),
        AccessChange::Resource(change) => match &**change {
            ResourceChange::PutRetention { name, .. } | ResourceChange::DeleteRetention { name } => {
                one(Kind::Retention, name)
            }
            ResourceChange::PutResource { name, .. } | ResourceChange::DeleteResource { name } => {
                one(Kind::Resource, name)
            }
            ResourceChange::PutWebhook { name, .. } | ResourceChange::DeleteWebhook { name } => {
                one(Kind::Webhook, name)
            }
            ResourceChange::Replication { name, .. } => one(Kind::Replication, name),
            ResourceChange::ConfirmRetention { .. }
            | ResourceChange::ResendWebhook { .. }
            | ResourceChange::Describe { .. }
            | ResourceChange::Deprecate { .. } => None,
        },
        // What a provider says about a person counts at both sites.
        AccessChange::PutSession(put) if put.identity.proof.is_some() && put.identity.issuer_version.is_none() => None,
        AccessChange::PutSession(_) | AccessChange::SuspendExternalUser { .. } | AccessChange::SetManagedBy(_) => {
            Some(Vec::new())
        }
        AccessChange::RecordTokenUse { .. }
        | AccessChange::PutKey { .. }
        | AccessChange::CreateSetupToken { .. }
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. } => None,
    }
}

/// Refuses a change of a followed object. Any other change of a definition makes a new revision.
pub fn check_and_record(transaction: &mut Transaction<'_>, change: &AccessChange) -> Result<(), CommandError> {
    let Some(keys) = changed_keys(change) else { return Ok(()) };
    // `roadstead login` makes a token, and a user must be able to log in where it fails over to.
    let is_login = matches!(change, AccessChange::PutToken(put) if accounts::get(transaction, &put.account)?.is_none_or(|account| account.kind == AccountKind::User));
    for key in keys.into_iter().filter(|_| !is_login) {
        if let Some(replication) = followed::replication_of(transaction, &key)? {
            return Err(invalid(format!("{key} follows the source of the replication {replication}; change it there")));
        }
    }
    followed::record_change(transaction);
    Ok(())
}

/// The rules of the policies that are not followed.
pub fn own_rules(records: &dyn Records) -> Result<Rules, RecordsError> {
    let mut own = Vec::new();
    for (name, policy) in policies::all(records)? {
        let key = Key::of(Kind::Policy, &name);
        if !(key.is_of_guards() || followed::is_followed(records, &key)?) {
            own.push((name, policy));
        }
    }
    Ok(Rules::of(own))
}

fn source_of(records: &dyn Records, replication: &str) -> Result<Option<Source>, RecordsError> {
    Ok(followed::source(records)?.filter(|source| source.is_followed && source.replication == replication))
}

/// The failover: gives the followed administrators and second sites the rank that they have at the source.
pub(super) fn grant_ranks(transaction: &mut Transaction<'_>, replication: &str) -> Result<(), RecordsError> {
    let Some(source) = source_of(transaction, replication)? else { return Ok(()) };
    followed::save_source(transaction, &Source { has_failed_over: true, ..source });

    for Followed { key: Key(_, name), item, is_applied, conflict, .. } in followed::list(transaction, None, usize::MAX)?
    {
        if let Some(Definition::Account(wanted)) = item.definition.filter(|_| is_applied && conflict.is_none())
            && (wanted.is_administrator || wanted.is_second_site)
            && let Some(before) = accounts::get(transaction, &name)?
        {
            let after = Account { tokens: before.tokens.clone(), ..*wanted };
            // Only the loss of a rank and a new account can be refused.
            drop(catch_refusal(access::accounts::replace(transaction, &name, Some(&before), Some(&after)))?);
        }
    }
    Ok(())
}

/// Makes what a replication has followed the objects of this registry.
pub(super) fn release(transaction: &mut Transaction<'_>, replication: &str) -> Result<(), RecordsError> {
    if let Some(source) = source_of(transaction, replication)? {
        followed::save_source(transaction, &Source { is_followed: false, ..source });
    }
    Ok(())
}
