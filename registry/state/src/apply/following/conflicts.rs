//! A conflict hides no revocation: while an object from the source cannot follow, it allows only what both of its versions allow.

use super::dependencies::Dependencies;
use super::{is_kept, objects};
use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::access::{accounts, tokens};
use crate::features::replications::offered;
use crate::records::followed::Followed;
use crate::tables::Transaction;
use roadstead_protocol::access::account::Account;
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::followed::{Definition, Key, Kind, Narrowing, common_grants, common_retention, earlier_end};

/// Takes from an object in conflict what the source no longer allows. The own objects of this registry stay as they are.
pub(super) fn narrow(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    Followed { key, item, is_applied, base, .. }: &mut Followed,
) -> Result<(), CommandError> {
    let here = offered::get(transaction, key)?;
    let is_changed_there = base.is_some() && *base != item.definition;
    if !(*is_applied || is_changed_there) || is_kept(transaction, key, (&here, item), *is_applied)? {
        return Ok(());
    }

    let narrowed = match (&here.definition, &item.definition) {
        (Some(Definition::Policy(_) | Definition::Team(_)), _) => {
            Narrowing::default().of(item, here.clone()).definition
        }
        (Some(Definition::Account(here)), Some(Definition::Account(wanted))) if here.kind == AccountKind::Robot => {
            if here.created == wanted.created {
                return narrow_robot(transaction, key, here, wanted);
            }
            None
        }
        (Some(Definition::Retention(here)), wanted) => {
            let wanted = if let Some(Definition::Retention(wanted)) = wanted { Some(&**wanted) } else { None };
            Some(Definition::Retention(Box::new(common_retention(here, wanted))))
        }
        // They work only while all that they need is as at the source.
        (Some(definition), _) if *is_applied && (key.0 == Kind::Token || definition.is_exception()) => None,
        _ => return Ok(()),
    };

    if let Some(narrowed) = narrowed {
        return objects::put(transaction, entry, (key, &narrowed), here.definition.as_ref(), &Dependencies::default());
    }
    objects::delete(transaction, entry, key)?;
    *is_applied = false;
    Ok(())
}

fn narrow_robot(
    transaction: &mut Transaction<'_>,
    Key(_, name): &Key,
    here: &Account,
    wanted: &Account,
) -> Result<(), CommandError> {
    let before = Account { tokens: tokens::list(transaction, name)?, ..here.clone() };
    let after = Account {
        is_disabled: here.is_disabled || wanted.is_disabled,
        is_second_site: here.is_second_site && wanted.is_second_site,
        expires: earlier_end(here.expires, wanted.expires),
        grants: common_grants(&here.grants, &wanted.grants),
        ..before.clone()
    };
    if after == before { Ok(()) } else { accounts::replace(transaction, name, Some(&before), Some(&after)) }
}
