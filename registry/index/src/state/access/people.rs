//! The table of people whom an issuer has authenticated in a browser. They have tokens for clients that know only passwords: their own,
//! or those of the account that a rule gives them.
//!
//! A person is forgotten some time after the last login, and the tokens with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use super::super::queue::{self, Item};
use super::super::{CommandError, Entry, catch_refusal};
use super::record_cache::RecordCache;
use super::{issuers, sessions, tokens};
use crate::db::records::{Records, RecordsError, Table, Transaction, load};
use roadstead_protocol::access::caller::IssuerVersion;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::messages::{EXTERNAL_USER_RETENTION_MS, PutSession, PutToken, SealedSession};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_types::time::Time;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalUser {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The groups at the last login.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: Groups,
    #[serde(rename = "vouched")]
    pub issuer_version: IssuerVersion,
    /// When the issuer last said who the person is.
    pub seen: Time,
    /// When the queue looks whether the person is to be forgotten.
    pub due: Time,
    /// The IDs of the tokens, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tokens: Vec<String>,
    /// The issuer has refused to confirm the person. That may also mean that its own login has expired, so the tokens are kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
    /// The account that a rule of the issuer gave the person at the last login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The IDs of the tokens that the person has made for such an account. Some may be deleted by now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub account_tokens: Vec<String>,
}

/// The latest session of a person, which the tokens renew at the provider. Its record stays after the browser has left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub session: String,
    pub sealed: SealedSession,
}

impl ExternalUser {
    pub fn ends(&self) -> Time {
        self.seen.after(EXTERNAL_USER_RETENTION_MS)
    }

    /// Whether the issuer still stands for the person: not after its settings have changed.
    pub fn is_usable(&self, records: &dyn Records, now: Time) -> Result<bool, RecordsError> {
        let issuer = issuers::get(records, &self.issuer_version.issuer)?;
        Ok(!self.is_suspended
            && now < self.ends()
            && issuer.is_some_and(|issuer| issuer.version == self.issuer_version.version))
    }
}

pub fn get(records: &dyn Records, subject: &str) -> Result<Option<ExternalUser>, RecordsError> {
    load(records, Table::People, subject.as_bytes())
}

/// Like [`get`], for each request of the person.
pub fn get_cached(records: &dyn Records, subject: &str) -> Result<Option<Arc<ExternalUser>>, RecordsError> {
    static PEOPLE: LazyLock<RecordCache<ExternalUser>> = LazyLock::new(|| RecordCache::new(Table::People));
    PEOPLE.load(records, subject)
}

/// Records what an issuer has said of a person just now. Returns the login that the session replaces.
pub fn record_login(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    put: &PutSession,
) -> Result<Option<Login>, RecordsError> {
    let identity = &put.identity;
    let Some(issuer_version) = identity.issuer_version.clone() else { return Ok(None) };
    let before = get(transaction, &identity.subject)?;

    let mut login = before.as_ref().and_then(|before| before.login.clone());
    let new_login = put.sealed.clone().filter(|_| put.is_new).map(|sealed| Login { session: put.id.clone(), sealed });
    let replaced = new_login.and_then(|new| login.replace(new));

    let due = before.as_ref().map_or_else(|| entry.time.after(EXTERNAL_USER_RETENTION_MS), |before| before.due);
    if before.is_none() {
        queue::push(transaction, due, &Item::ExternalUser { subject: identity.subject.clone() });
    }
    let person = ExternalUser {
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
    };
    transaction.save(Table::People, identity.subject.as_bytes(), &person);
    Ok(replaced)
}

/// Changes the list of tokens of a person.
pub fn update_tokens(
    transaction: &mut Transaction<'_>,
    subject: &str,
    change: impl FnOnce(&mut Vec<String>) -> Result<(), Refusal>,
) -> Result<Outcome, CommandError> {
    let mut person = get(transaction, subject)?.ok_or_else(|| Refusal::AccountUnknown { name: subject.to_owned() })?;
    change(&mut person.tokens)?;
    transaction.save(Table::People, subject.as_bytes(), &person);
    Ok(Outcome::Done)
}

/// The tokens that a person has made for accounts, and that still exist: their accounts by their IDs.
fn account_tokens(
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
pub fn adopt_token(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    put: &PutToken,
) -> Result<Option<String>, RecordsError> {
    let Some(id) = entry.caller.and_then(|caller| caller.session.as_ref()) else { return Ok(None) };
    let Some(session) = sessions::get(transaction, id, entry.time)? else { return Ok(None) };
    let subject = session.identity.subject;
    let person = get(transaction, &subject)?.filter(|person| person.account.as_ref() == Some(&put.account));
    let Some(mut person) = person else { return Ok(None) };

    person.account_tokens = account_tokens(transaction, &subject, &person)?.into_keys().collect();
    person.account_tokens.push(put.id.clone());
    transaction.save(Table::People, subject.as_bytes(), &person);
    Ok(Some(subject))
}

/// Forgets a person who has not logged in for a long time.
pub fn expire(transaction: &mut Transaction<'_>, now: Time, subject: &str) -> Result<(), RecordsError> {
    let Some(mut person) = get(transaction, subject)? else { return Ok(()) };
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
    if let Some(person) = get(transaction, subject)? {
        transaction.save(Table::People, subject.as_bytes(), &ExternalUser { is_suspended: true, ..person });
    }
    Ok(Outcome::Done)
}

/// Deletes a person with all tokens. The item in the queue stays, and does no harm.
pub fn delete(transaction: &mut Transaction<'_>, subject: &str) -> Result<Outcome, CommandError> {
    let person = get(transaction, subject)?.ok_or_else(|| Refusal::AccountUnknown { name: subject.to_owned() })?;
    for id in &person.tokens {
        tokens::remove(transaction, id);
    }
    for (id, account) in account_tokens(transaction, subject, &person)? {
        tokens::delete(transaction, &account, &id)?;
    }
    if let Some(login) = &person.login {
        sessions::remove(transaction, &login.session)?;
    }
    transaction.remove(Table::People, subject.as_bytes());
    Ok(Outcome::Done)
}
