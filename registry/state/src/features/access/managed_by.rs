//! The table of the Kubernetes objects that manage accounts, policies and other definitions. A record ends with what it describes, so
//! an object cannot claim something that was created later under the same name.

use crate::entry::Entry;
use crate::tables::{Records, RecordsError, Table, Transaction, load};
use roadstead_protocol::access::managed_by::{ManagedBy, SetManagedBy};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::team::TEAMS;
use roadstead_protocol::command::Outcome;
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::resource::{ReplicationChange, ResourceChange};

pub fn key(kind: &str, name: &str) -> Vec<u8> {
    format!("{kind}/{name}").into_bytes()
}

pub fn get(records: &dyn Records, kind: &str, name: &str) -> Result<Option<ManagedBy>, RecordsError> {
    load(records, Table::ManagedBy, &key(kind, name))
}

pub fn set(transaction: &mut Transaction<'_>, set: &SetManagedBy) -> Result<Outcome, RecordsError> {
    let key = key(&set.kind, &set.name);
    match &set.by {
        Some(by) => transaction.save(Table::ManagedBy, &key, by),
        None => transaction.remove_existing(Table::ManagedBy, &key)?,
    }
    Ok(Outcome::Done)
}

/// Removes the record of what a change deletes. If the change is refused, this is rolled back with it.
pub fn remove_deleted(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    change: &AccessChange,
) -> Result<(), RecordsError> {
    let Some((kinds, name)) = deleted(change).filter(|_| entry.level >= RELEASE_0_3_LEVEL) else { return Ok(()) };
    kinds.iter().try_for_each(|kind| transaction.remove_existing(Table::ManagedBy, &key(kind, name)))
}

fn deleted(change: &AccessChange) -> Option<(Vec<&str>, &str)> {
    match change {
        AccessChange::DeleteAccount { name } => Some((vec!["users", "robots"], name)),
        AccessChange::DeletePolicy { name } => Some((vec!["policies"], name)),
        AccessChange::EditPolicy(edit) if edit.after.is_none() => Some((vec!["policies"], &edit.name)),
        AccessChange::DeleteQuota { name } => Some((vec!["quotas"], name)),
        AccessChange::DeleteIssuer { name } => Some((vec!["issuers"], name)),
        AccessChange::DeleteTeam { name } => Some((vec![TEAMS], name)),
        AccessChange::Resource(change) => match &**change {
            ResourceChange::DeleteRetention { name } => Some((vec!["retentions"], name)),
            ResourceChange::DeleteWebhook { name } => Some((vec!["webhooks"], name)),
            ResourceChange::DeleteResource { name } => name.split_once('/').map(|(kind, name)| (vec![kind], name)),
            ResourceChange::Replication { name, change } => {
                (*change == ReplicationChange::Delete).then(|| (vec!["replications"], name.as_str()))
            }
            ResourceChange::PutRetention { .. }
            | ResourceChange::PutResource { .. }
            | ResourceChange::ConfirmRetention { .. }
            | ResourceChange::PutWebhook { .. }
            | ResourceChange::ResendWebhook { .. }
            | ResourceChange::Describe { .. }
            | ResourceChange::Deprecate { .. } => None,
        },
        AccessChange::PutAccount(_)
        | AccessChange::SetPassword { .. }
        | AccessChange::PutToken(_)
        | AccessChange::DeleteToken { .. }
        | AccessChange::RecordTokenUse { .. }
        | AccessChange::ChangeGroup { .. }
        | AccessChange::PutPolicy { .. }
        | AccessChange::EditPolicy(_)
        | AccessChange::PutQuota { .. }
        | AccessChange::PutIssuer { .. }
        | AccessChange::PutTeam { .. }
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
        | AccessChange::DeleteMirror { .. } => None,
    }
}
