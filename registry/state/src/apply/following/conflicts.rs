//! A conflict hides no revocation: while an object from the source cannot follow, it allows only what both of its versions allow. If the
//! object here is this registry's own, or is missing, the guards of the source's are in force under another name.

use super::dependencies::Dependencies;
use super::{is_kept, objects};
use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::access::{accounts, tokens};
use crate::features::replications::offered;
use crate::records::access::policies;
use crate::records::followed::{self, Followed};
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
    let groups = if here.groups == wanted.groups {
        Some(here.groups.clone())
    } else {
        let policies = policies::all(transaction)?.into_iter().map(|(_, policy)| policy);
        Narrowing::under(policies).groups(&here.groups, &wanted.groups)
    };
    let after = Account {
        is_disabled: here.is_disabled || wanted.is_disabled || groups.is_none(),
        groups: groups.unwrap_or_else(|| here.groups.clone()),
        is_second_site: here.is_second_site && wanted.is_second_site,
        expires: earlier_end(here.expires, wanted.expires),
        grants: common_grants(&here.grants, &wanted.grants),
        ..before.clone()
    };
    if after == before { Ok(()) } else { accounts::replace(transaction, name, Some(&before), Some(&after)) }
}

/// Puts in force what an object of the source guards while it is in conflict, and removes that afterwards.
pub(super) fn update_guards(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    source: &str,
    Followed { key, item, is_applied, conflict, .. }: &Followed,
) -> Result<(), CommandError> {
    let Some(guards_key) = key.of_guards(source) else { return Ok(()) };
    // After two failovers, the source has it too.
    if followed::is_followed(transaction, &guards_key)? {
        return Ok(());
    }

    let own = offered::get(transaction, key)?.definition.and_then(|own| own.guards());
    let mut wanted =
        item.definition.as_ref().filter(|_| conflict.is_some() && !is_applied).and_then(Definition::guards);
    wanted.take_if(|wanted| Some(&*wanted) == own.as_ref());
    if let Some(Definition::Policy(policy)) = &mut wanted {
        policy.description = format!("What {key} guards at the source, while that is in conflict here");
    }

    match (wanted, offered::get(transaction, &guards_key)?.definition) {
        (Some(wanted), here) => {
            objects::put(transaction, entry, (&guards_key, &wanted), here.as_ref(), &Dependencies::default())
        }
        (None, Some(_)) => objects::delete(transaction, entry, &guards_key),
        (None, None) => Ok(()),
    }
}
