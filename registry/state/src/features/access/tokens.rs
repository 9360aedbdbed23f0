//! Creates and deletes tokens, and keeps their lists with their owners.
//!
//! People from an issuer have tokens for clients that know only passwords: their own, or those of the account that a rule gives them.

use std::collections::BTreeMap;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::{accounts, authors, limits};
use crate::records::access::people::{self, ExternalUser};
use crate::records::access::sessions;
use crate::records::access::tokens::{self, Token};
use crate::records::followed;
use crate::tables::{Records, RecordsError, Table, Transaction};
use roadstead_protocol::access::messages::{LAST_USED_RESOLUTION_MS, PutToken, has_own_record};
use roadstead_protocol::access::policy::MAX_DESCRIPTION_BYTES;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::followed::{Key, Kind};
use roadstead_types::time::Time;

/// The most grants that limit a token.
const MAX_LIMITS: usize = 50;

pub fn put(transaction: &mut Transaction<'_>, entry: &Entry<'_>, put: &PutToken) -> Result<Outcome, CommandError> {
    if put.id.is_empty() || put.id.len() > 64 || put.hash.len() != 32 {
        return Err(invalid("this is not the hash of a token"));
    }
    if put.description.len() > MAX_DESCRIPTION_BYTES {
        return Err(invalid(format!("a description has at most {MAX_DESCRIPTION_BYTES} bytes")));
    }
    if put.limits.as_ref().is_some_and(|limits| limits.len() > MAX_LIMITS) {
        return Err(invalid(format!("a token is limited by at most {MAX_LIMITS} grants")));
    }
    if tokens::get(transaction, &put.id)?.is_some() {
        return Err(invalid("there is a token of this id already"));
    }

    let repository_admins = authors::repository_admins_of_token(transaction, entry, put)?;
    let most = limits::in_force(transaction)?.tokens;
    let replaced = replaced_by(transaction, put)?;
    update_list(transaction, &put.account, |tokens| {
        tokens.retain(|id| !replaced.contains(id));
        if tokens.len() >= most {
            let reason = format!("{} has {most} tokens already: delete some", put.account);
            return Err(Refusal::AccessInvalid { reason });
        }
        tokens.push(put.id.clone());
        Ok(())
    })?;
    for id in replaced {
        tokens::remove(transaction, &id);
    }

    let made_by = adopt_token(transaction, entry, put)?;
    let token = Token {
        account: put.account.clone(),
        hash: put.hash.clone(),
        description: put.description.clone(),
        created: entry.time,
        expires: put.expires,
        limits: put.limits.clone(),
        last_used: None,
        repository_admins,
        made_by,
    };
    transaction.save(Table::Tokens, put.id.as_bytes(), &token);
    Ok(Outcome::Done)
}

/// The older tokens that a new one does not keep. Followed tokens end only at their source.
fn replaced_by(records: &dyn Records, put: &PutToken) -> Result<Vec<String>, RecordsError> {
    let Some(keep) = put.keep else { return Ok(Vec::new()) };
    let mut older = Vec::new();
    for id in list(records, &put.account)? {
        if !followed::is_followed(records, &Key(Kind::Token, id.clone()))? {
            older.push(id);
        }
    }
    older.truncate(older.len().saturating_sub(keep as usize));
    Ok(older)
}

/// The tokens of an account or of a person without one, the oldest first.
pub fn list(records: &dyn Records, account: &str) -> Result<Vec<String>, RecordsError> {
    let found = if has_own_record(account) {
        people::get(records, account)?.map(|person| person.tokens)
    } else {
        crate::records::access::accounts::get(records, account)?.map(|account| account.tokens)
    };
    Ok(found.unwrap_or_default())
}

/// Changes that list.
pub fn update_list(
    transaction: &mut Transaction<'_>,
    account: &str,
    change: impl FnOnce(&mut Vec<String>) -> Result<(), Refusal>,
) -> Result<Outcome, CommandError> {
    if has_own_record(account) {
        update_tokens(transaction, account, change)
    } else {
        accounts::update(transaction, account, |account| change(&mut account.tokens))
    }
}

/// Deletes a token of this account. The token of another account counts as unknown.
pub fn delete(transaction: &mut Transaction<'_>, account: &str, id: &str) -> Result<Outcome, CommandError> {
    if tokens::get(transaction, id)?.is_none_or(|token| token.account != account) {
        return Err(Refusal::TokenUnknown.into());
    }
    update_list(transaction, account, |tokens| {
        tokens.retain(|known| known != id);
        Ok(())
    })?;
    tokens::remove(transaction, id);
    Ok(Outcome::Done)
}

pub fn record_use(transaction: &mut Transaction<'_>, tokens: &[(String, Time)]) -> Result<Outcome, CommandError> {
    for (id, time) in tokens {
        if let Some(mut token) = tokens::get(transaction, id)?
            && token.last_used.is_none_or(|last| last.after(LAST_USED_RESOLUTION_MS) <= *time)
        {
            token.last_used = Some(*time);
            transaction.save(Table::Tokens, id.as_bytes(), &token);
        }
    }
    Ok(Outcome::Done)
}

/// Changes the list of tokens of a person.
fn update_tokens(
    transaction: &mut Transaction<'_>,
    subject: &str,
    change: impl FnOnce(&mut Vec<String>) -> Result<(), Refusal>,
) -> Result<Outcome, CommandError> {
    let mut person =
        people::get(transaction, subject)?.ok_or_else(|| Refusal::AccountUnknown { name: subject.to_owned() })?;
    change(&mut person.tokens)?;
    transaction.save(Table::People, subject.as_bytes(), &person);
    Ok(Outcome::Done)
}

/// The tokens that a person has made for accounts, and that still exist: their accounts by their IDs.
pub(super) fn account_tokens(
    records: &dyn Records,
    subject: &str,
    person: &ExternalUser,
) -> Result<BTreeMap<String, String>, RecordsError> {
    let mut found = BTreeMap::new();
    for id in &person.account_tokens {
        let token = tokens::get(records, id)?.filter(|token| token.made_by.as_deref() == Some(subject));
        found.extend(token.map(|token| (id.clone(), token.account)));
    }
    Ok(found)
}

/// Ties a new token to the person who makes it in a browser, if it is for the account that the issuer gives that person. Returns the
/// subject of the person.
fn adopt_token(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    put: &PutToken,
) -> Result<Option<String>, RecordsError> {
    let Some(id) = entry.caller.and_then(|caller| caller.session.as_ref()) else { return Ok(None) };
    let Some(session) = sessions::get(transaction, id, entry.time)? else { return Ok(None) };
    let subject = session.identity.subject;
    let person = people::get(transaction, &subject)?.filter(|person| person.account.as_ref() == Some(&put.account));
    let Some(mut person) = person else { return Ok(None) };

    person.account_tokens = account_tokens(transaction, &subject, &person)?.into_keys().collect();
    person.account_tokens.push(put.id.clone());
    transaction.save(Table::People, subject.as_bytes(), &person);
    Ok(Some(subject))
}
