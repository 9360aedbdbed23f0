//! What was changed here after the source last had the same object, as at a primary just before its failover. Such a change may be a
//! revocation of which this registry has the only record, so it is never undone unasked.

use crate::command_error::{CommandError, invalid};
use crate::features::access::{accounts, tokens};
use crate::records;
use crate::records::followed::{self, Followed, Source};
use crate::tables::{RecordsError, Transaction};
use roadstead_protocol::access::account::Account;
use roadstead_protocol::followed::{Definition, Key, Kind, Narrowing, common_grants, earlier_end};

/// Prepares to follow the same source again. Meanwhile, its objects were ordinary ones.
pub(super) fn resume(transaction: &mut Transaction<'_>, source: &Source) -> Result<(), RecordsError> {
    for earlier in followed::list(transaction, None, usize::MAX)?.into_iter().filter(|earlier| earlier.is_applied) {
        let mut base = earlier.item.definition.clone();
        if let Some(Definition::Account(account)) = base.as_mut().filter(|_| !source.has_failed_over) {
            let here = records::access::accounts::get(transaction, &earlier.key.1)?;
            account.is_administrator &= here.as_ref().is_some_and(|here| here.is_administrator);
            account.is_second_site &= here.is_some_and(|here| here.is_second_site);
        }
        followed::save(transaction, &Followed { is_applied: false, base, ..earlier }, true)?;
    }
    Ok(())
}

/// Refuses to follow an object if that would undo a change here. An account still gets what the source has changed.
pub(super) fn check(
    transaction: &mut Transaction<'_>,
    Key(kind, name): &Key,
    base: &Definition,
    here: Option<&Definition>,
    wanted: Option<&Definition>,
) -> Result<(), CommandError> {
    if here == Some(base) || here == wanted || is_revoked_there(*kind, base, here, wanted) || *kind == Kind::Person {
        return Ok(());
    }

    // The source has made the same revocations, besides its own changes.
    if let (Kind::Policy | Kind::Team, Some(here), Some(wanted)) = (kind, here, wanted)
        && wanted != base
        && !Narrowing::default().undoes(base, here, wanted)
    {
        return Ok(());
    }

    if let (Definition::Account(base), Some(Definition::Account(here)), Some(Definition::Account(wanted))) =
        (base, here, wanted)
        && here.created == wanted.created
    {
        let merged = merge(base, here, wanted);
        if merged == **wanted {
            return Ok(());
        }

        let before = Account { tokens: tokens::list(transaction, name)?, ..(**here).clone() };
        let after = Account {
            is_administrator: merged.is_administrator && here.is_administrator,
            is_second_site: merged.is_second_site && here.is_second_site,
            tokens: before.tokens.clone(),
            ..merged
        };
        if after != before {
            accounts::replace(transaction, name, Some(&before), Some(&after))?;
            // The refusal below must not take that back.
            transaction.savepoint();
        }
    }

    let verb = if here.is_some() { "changed" } else { "deleted" };
    Err(invalid(format!("it was {verb} here after the source last got it; do the same there")))
}

/// Whether the source has deleted an object that only allows. A change here then has nothing left to revoke.
fn is_revoked_there(kind: Kind, base: &Definition, here: Option<&Definition>, wanted: Option<&Definition>) -> bool {
    // The source has given the name to a new account.
    if let (Definition::Account(base), Some(Definition::Account(here)), Some(Definition::Account(wanted))) =
        (base, here, wanted)
    {
        return here.created == base.created && wanted.created != base.created;
    }
    wanted.is_none() && (matches!(kind, Kind::Account | Kind::Token | Kind::Team) || base.is_exception())
}

/// Each field as the source has it, unless only this registry has changed it. Groups count one by one. If both have changed the end,
/// the earlier one counts. If the grants of the source would undo a revocation here, only what both allow is left.
fn merge(base: &Account, here: &Account, wanted: &Account) -> Account {
    fn latest<T: Clone + PartialEq>(base: &T, here: &T, wanted: &T) -> T {
        if wanted == base { here } else { wanted }.clone()
    }

    let expires = if here.expires == base.expires || wanted.expires == base.expires {
        latest(&base.expires, &here.expires, &wanted.expires)
    } else {
        earlier_end(here.expires, wanted.expires)
    };
    let grants = if here.grants == base.grants || wanted.grants == base.grants {
        latest(&base.grants, &here.grants, &wanted.grants)
    } else {
        let kept = common_grants(&base.grants, &wanted.grants);
        let still_here = common_grants(&kept, &here.grants);
        if kept.iter().all(|grant| still_here.contains(grant)) {
            wanted.grants.clone()
        } else {
            common_grants(&here.grants, &wanted.grants)
        }
    };

    let mut groups = wanted.groups.clone();
    groups.retain(|group| here.groups.contains(group) || !base.groups.contains(group));
    groups.extend(here.groups.difference(&base.groups).cloned());

    Account {
        is_disabled: latest(&base.is_disabled, &here.is_disabled, &wanted.is_disabled),
        is_administrator: latest(&base.is_administrator, &here.is_administrator, &wanted.is_administrator),
        is_second_site: latest(&base.is_second_site, &here.is_second_site, &wanted.is_second_site),
        expires,
        grants,
        password: latest(&base.password, &here.password, &wanted.password),
        groups,
        ..wanted.clone()
    }
}
