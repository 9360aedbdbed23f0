//! Creates, changes and deletes accounts, and offers the first administrator.

use bytes::Bytes;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::{limits, team_objects};
use crate::records::access::accounts::{self, Account};
use crate::records::access::{counters, tokens};
use crate::records::{preloads, settings};
use crate::tables::{Records, RecordsError, Table, Transaction, decode, go_on_if, try_scan_prefix};
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::messages::{AccountExpiry, AccountKind, PutAccount};
use roadstead_protocol::access::policy::MAX_DESCRIPTION_BYTES;
use roadstead_protocol::access::secret::PasswordHash;
use roadstead_protocol::access::unknown_names::is_account_name;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::preload::PreloadReport;
use roadstead_types::time::Time;

/// The most accounts, and the most grants of each.
const MAX_ACCOUNTS: u64 = 100_000;
const MAX_GRANTS: usize = 100;
/// The most accounts that one command adds to a group or removes from it.
const MAX_MEMBERS: usize = 1000;

/// Whether the only administrators so far were ones that expire or are disabled. At a feature level that does not record this, the
/// accounts that exist tell it.
pub fn had_temporary_administrator(records: &dyn Records, level: u32) -> Result<bool, RecordsError> {
    let access = counters::load(records)?;
    if access.administrators > 0 || access.accounts == 0 || level >= RELEASE_0_5_LEVEL {
        return Ok(access.had_temporary_administrator);
    }

    let mut is_found = false;
    try_scan_prefix(records, Table::Accounts, &[], false, |_, value| {
        is_found = decode::<Account>(Table::Accounts, value)?.is_administrator;
        Ok(go_on_if(!is_found))
    })?;
    Ok(is_found)
}

/// Creates, replaces or deletes an account and updates the counters. Refused if it would remove the last administrator.
pub fn replace(
    transaction: &mut Transaction<'_>,
    name: &str,
    before: Option<&Account>,
    after: Option<&Account>,
) -> Result<(), CommandError> {
    let mut access = counters::load(transaction)?;
    let was = u64::from(before.is_some_and(Account::is_permanent_administrator));
    let is = u64::from(after.is_some_and(Account::is_permanent_administrator));
    let administrators = (access.administrators + is).saturating_sub(was);
    if was > is && administrators == 0 {
        return Err(Refusal::LastAdministrator.into());
    }

    access.accounts = (access.accounts + u64::from(after.is_some())).saturating_sub(u64::from(before.is_some()));
    if access.accounts > MAX_ACCOUNTS {
        return Err(Refusal::AccessInvalid { reason: format!("there are {MAX_ACCOUNTS} accounts already") }.into());
    }

    if administrators > 0 {
        access.first = None;
    }
    if administrators == 0 && after.is_some_and(|account| account.is_administrator) {
        access.had_temporary_administrator |= settings::level(transaction)? >= RELEASE_0_5_LEVEL;
    }
    access.administrators = administrators;
    counters::save(transaction, &access);

    transaction.save_or_remove(Table::Accounts, name.as_bytes(), after);
    Ok(())
}

pub fn put(transaction: &mut Transaction<'_>, entry: &Entry<'_>, put: &PutAccount) -> Result<Outcome, CommandError> {
    let most_groups = limits::in_force(transaction)?.groups;
    let is_robot_name = put.kind == AccountKind::Robot && team_objects::is_valid_name(transaction, &put.name)?;
    if let Some(reason) = problem(put, is_robot_name, most_groups) {
        return Err(invalid(reason));
    }

    let before = accounts::get(transaction, &put.name)?;
    if let Some(account) = &before
        && (put.is_new || account.kind != put.kind)
    {
        return Err(Refusal::AccountExists { name: put.name.clone(), kind: account.kind }.into());
    }
    if before.is_none() && !put.is_new {
        return Err(Refusal::AccountUnknown { name: put.name.clone() }.into());
    }

    let mut account = before.clone().unwrap_or_else(|| new(put.kind, entry.time));
    account.description = put.description.clone().unwrap_or(account.description);
    account.is_disabled = put.is_disabled.unwrap_or(account.is_disabled);
    account.is_administrator = put.is_administrator.unwrap_or(account.is_administrator);
    account.is_scanner = put.is_scanner.unwrap_or(account.is_scanner);
    account.is_second_site = put.is_second_site.unwrap_or(account.is_second_site);
    account.expires = match put.expires {
        None => account.expires,
        Some(AccountExpiry::Never) => None,
        Some(AccountExpiry::At(time)) => Some(time),
    };
    account.grants = put.grants.clone().unwrap_or(account.grants);
    account.groups = put.groups.clone().map_or(account.groups, Groups::from);
    account.password = if before.is_none() { put.password.clone() } else { account.password };

    replace(transaction, &put.name, before.as_ref(), Some(&account)).map(|()| Outcome::Done)
}

fn new(kind: AccountKind, created: Time) -> Account {
    Account {
        kind,
        description: String::new(),
        created,
        is_disabled: false,
        is_administrator: false,
        expires: None,
        groups: Groups::new(),
        grants: Vec::new(),
        password: None,
        tokens: Vec::new(),
        is_scanner: false,
        is_second_site: false,
    }
}

fn problem(put: &PutAccount, is_robot_name: bool, most_groups: usize) -> Option<String> {
    if !is_robot_name && !is_account_name(&put.name) {
        return Some(format!(
            "{:?} cannot be the name of an account: use lower-case letters, digits and single separators (. _ -), at most 64 characters, and none of the words with a meaning of their own (anonymous, authenticated, everyone, oidc, serviceaccount, token)",
            put.name
        ));
    }

    let robot = put.kind == AccountKind::Robot;
    if robot && put.password.is_some() {
        return Some("a robot has tokens and no password".into());
    }
    if robot && put.is_administrator == Some(true) {
        return Some(
            "a robot cannot be an administrator: give it what it needs on the repositories it works with".into(),
        );
    }
    if !robot && put.is_scanner == Some(true) {
        return Some("only a robot can be a scanner".into());
    }
    if !robot && put.is_second_site == Some(true) {
        return Some("only a robot can be the account of a second site".into());
    }
    if !robot && put.grants.as_ref().is_some_and(|grants| !grants.is_empty()) {
        return Some("only robots have grants of their own: a user gets what policies grant".into());
    }

    if put.grants.as_ref().is_some_and(|grants| grants.len() > MAX_GRANTS) {
        return Some(format!("an account has at most {MAX_GRANTS} grants"));
    }
    if let Some(groups) = &put.groups {
        if groups.len() > most_groups {
            return Some(format!("an account is in at most {most_groups} groups"));
        }
        if let Some(group) = groups.iter().find(|group| !is_account_name(group)) {
            return Some(format!("{group:?} cannot be the name of a group"));
        }
    }

    let is_long = put.description.as_ref().is_some_and(|text| text.len() > MAX_DESCRIPTION_BYTES);
    is_long.then(|| format!("a description has at most {MAX_DESCRIPTION_BYTES} bytes"))
}

pub fn delete(transaction: &mut Transaction<'_>, name: &str) -> Result<Outcome, CommandError> {
    let account = accounts::get(transaction, name)?.ok_or_else(|| Refusal::AccountUnknown { name: name.to_owned() })?;
    replace(transaction, name, Some(&account), None)?;
    for id in &account.tokens {
        tokens::remove(transaction, id);
    }
    preloads::remove(transaction, name)?;
    Ok(Outcome::Done)
}

/// Changes an existing account. `change` must not affect the counters: whether the account is a usable administrator.
pub(super) fn update(
    transaction: &mut Transaction<'_>,
    name: &str,
    change: impl FnOnce(&mut Account) -> Result<(), Refusal>,
) -> Result<Outcome, CommandError> {
    let mut account =
        accounts::get(transaction, name)?.ok_or_else(|| Refusal::AccountUnknown { name: name.to_owned() })?;
    change(&mut account)?;
    transaction.save(Table::Accounts, name.as_bytes(), &account);
    Ok(Outcome::Done)
}

pub fn set_password(
    transaction: &mut Transaction<'_>,
    name: &str,
    password: Option<&PasswordHash>,
) -> Result<Outcome, CommandError> {
    update(transaction, name, |account| {
        if account.kind == AccountKind::Robot {
            return Err(Refusal::AccessInvalid { reason: "a robot has tokens and no password".into() });
        }
        account.password = password.cloned();
        Ok(())
    })
}

pub fn change_group(
    transaction: &mut Transaction<'_>,
    group: &str,
    add: &[String],
    remove: &[String],
) -> Result<Outcome, CommandError> {
    if !is_account_name(group) {
        return Err(invalid(format!("{group:?} cannot be the name of a group")));
    }
    if add.len() + remove.len() > MAX_MEMBERS {
        return Err(invalid(format!("at most {MAX_MEMBERS} accounts at once")));
    }

    let most = limits::in_force(transaction)?.groups;
    for name in add {
        update(transaction, name, |account| {
            if account.groups.len() >= most && !account.groups.contains(group) {
                return Err(Refusal::AccessInvalid { reason: format!("{name} is in {most} groups already") });
            }
            account.groups.insert(group.to_owned());
            Ok(())
        })?;
    }

    for name in remove {
        update(transaction, name, |account| {
            account.groups.remove(group);
            Ok(())
        })?;
    }

    Ok(Outcome::Done)
}

/// Creates the first administrator, if `hash` is that of the offered token.
pub fn take_first(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    hash: &Bytes,
    name: &str,
    password: &PasswordHash,
) -> Result<Outcome, CommandError> {
    let known = counters::load(transaction)?;
    if known.administrators > 0 {
        return Err(Refusal::AdministratorExists.into());
    }
    if !known.first.is_some_and(|(offered, expires)| offered == hash && entry.time < expires) {
        return Err(Refusal::TokenUnknown.into());
    }

    let new = PutAccount {
        is_administrator: Some(true),
        password: Some(password.clone()),
        ..PutAccount::of(name, AccountKind::User, true)
    };
    put(transaction, entry, &new)
}

/// Stores the hash of the token that creates the first administrator. Refused if there is one already.
pub fn offer_first(transaction: &mut Transaction<'_>, hash: &Bytes, expires: Time) -> Result<Outcome, CommandError> {
    let mut access = counters::load(transaction)?;
    if access.administrators > 0 {
        return Err(Refusal::AdministratorExists.into());
    }
    access.first = Some((hash.clone(), expires));
    counters::save(transaction, &access);
    Ok(Outcome::Done)
}

/// Stores the report of a preload. It ends with its robot.
pub fn report_preload(
    transaction: &mut Transaction<'_>,
    robot: &str,
    report: &PreloadReport,
) -> Result<Outcome, CommandError> {
    accounts::get(transaction, robot)?.ok_or_else(|| Refusal::AccountUnknown { name: robot.to_owned() })?;
    preloads::save(transaction, robot, report);
    Ok(Outcome::Done)
}
