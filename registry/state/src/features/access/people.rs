//! Records, suspends and forgets people whom an issuer has authenticated in a browser.
//!
//! A person is forgotten some time after the last login, and the tokens with it.

use crate::command_error::{CommandError, catch_refusal};
use crate::entry::Entry;
use crate::features;
use crate::records::access::people::{self, ExternalUser, Login};
use crate::records::access::{sessions, tokens};
use crate::records::queue::{self, Item};
use crate::tables::{RecordsError, Table, Transaction};
use roadstead_protocol::access::messages::{EXTERNAL_USER_RETENTION_MS, PutSession};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::time::Time;

/// Records what an issuer has said of a person just now. Returns the login that the session replaces.
pub(super) fn record_login(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    put: &PutSession,
) -> Result<Option<Login>, RecordsError> {
    let identity = &put.identity;
    let Some(issuer_version) = identity.issuer_version.clone() else { return Ok(None) };
    let before = people::get(transaction, &identity.subject)?;

    let mut login = before.as_ref().and_then(|before| before.login.clone());
    let new_login = put.sealed.clone().filter(|_| put.is_new).map(|sealed| Login { session: put.id.clone(), sealed });
    let replaced = new_login.and_then(|new| login.replace(new));

    let due = before.as_ref().map_or_else(|| entry.time.after(EXTERNAL_USER_RETENTION_MS), |before| before.due);
    if before.is_none() {
        queue::push(transaction, due, &Item::ExternalUser { subject: identity.subject.clone() });
    }
    let position = (entry.level >= RELEASE_0_5_LEVEL).then_some(entry.position);
    let person = ExternalUser {
        first_login: before.as_ref().map_or(position, |before| before.first_login),
        name: identity.name.clone(),
        groups: identity.groups.clone().into(),
        issuer_version,
        seen: entry.time,
        due,
        account: identity.proof.as_ref().map(|proof| proof.account.clone()),
        account_tokens: before.as_ref().map_or_else(Vec::new, |before| before.account_tokens.clone()),
        tokens: before.map_or_else(Vec::new, |before| before.tokens),
        is_suspended: false,
        login,
        confirmed_until: None,
    };
    transaction.save(Table::People, identity.subject.as_bytes(), &person);
    Ok(replaced)
}

/// Forgets a person who has not logged in for a long time.
pub fn expire(transaction: &mut Transaction<'_>, now: Time, subject: &str) -> Result<(), RecordsError> {
    let Some(mut person) = people::get(transaction, subject)? else { return Ok(()) };
    if now < person.ends() {
        person.due = person.ends();
        queue::push(transaction, person.due, &Item::ExternalUser { subject: subject.to_owned() });
        transaction.save(Table::People, subject.as_bytes(), &person);
        return Ok(());
    }
    catch_refusal(delete(transaction, subject)).map(drop)
}

/// Suspends the tokens of a person until the next login.
pub fn suspend(transaction: &mut Transaction<'_>, subject: &str) -> Result<Outcome, CommandError> {
    if let Some(person) = people::get(transaction, subject)? {
        transaction.save(Table::People, subject.as_bytes(), &ExternalUser { is_suspended: true, ..person });
    }
    Ok(Outcome::Done)
}

/// Deletes a person with all tokens. The item in the queue stays, and does no harm.
pub fn delete(transaction: &mut Transaction<'_>, subject: &str) -> Result<Outcome, CommandError> {
    let person =
        people::get(transaction, subject)?.ok_or_else(|| Refusal::AccountUnknown { name: subject.to_owned() })?;
    for id in &person.tokens {
        tokens::remove(transaction, id);
    }
    for (id, account) in features::access::tokens::account_tokens(transaction, subject, &person)? {
        features::access::tokens::delete(transaction, &account, &id)?;
    }
    if let Some(login) = &person.login {
        sessions::remove(transaction, &login.session)?;
    }
    transaction.remove(Table::People, subject.as_bytes());
    Ok(Outcome::Done)
}
