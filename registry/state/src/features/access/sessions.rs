//! Begins, renews and ends sessions.

use bytes::Bytes;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::people;
use crate::records::access::sessions::{self, Session};
use crate::records::queue::{self, Item};
use crate::tables::{RecordsError, Table, Transaction, load};
use roadstead_protocol::access::messages::{PutSession, RENEWAL_LEASE_MS, Renewal, RenewalStep};
use roadstead_protocol::access::secret::SessionSecret;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::lease::Term;
use roadstead_types::time::Time;

/// The most sessions of a person. The next one ends the oldest.
const MAX_SESSIONS: usize = 20;
/// The longest token of an issuer that is stored.
const MAX_REFRESH_BYTES: usize = 16 << 10;

pub fn put(transaction: &mut Transaction<'_>, entry: &Entry<'_>, put: &PutSession) -> Result<Outcome, CommandError> {
    let refresh_bytes = put.refresh.as_ref().map_or(0, Bytes::len);
    if put.hash.len() != 32 || !put.id.starts_with(&SessionSecret::group(&put.identity.subject)) {
        return Err(invalid("this is not the hash of a session"));
    }

    let before = sessions::renewable(transaction, &put.id, entry.time)?;
    let created = match &before {
        Some(_) if put.is_new => return Err(invalid("there is a session of this id already")),
        None if !put.is_new => return Err(Refusal::TokenUnknown.into()),
        Some(session) if session.hash != put.hash || session.identity.subject != put.identity.subject => {
            return Err(Refusal::TokenUnknown.into());
        }
        Some(session) => session.created,
        None => entry.time,
    };

    if put.is_new {
        for old in sessions::of_person(transaction, &put.identity.subject, entry.time)?.iter().skip(MAX_SESSIONS - 1) {
            end(transaction, &old.id)?;
        }
    }

    if put.identity.issuer_version.is_some()
        && (put.identity.proof.is_none() || entry.level >= RELEASE_0_5_LEVEL)
        && let Some(replaced) = people::record_login(transaction, entry, put)?
        && sessions::get(transaction, &replaced.session, entry.time)?.is_none()
    {
        sessions::remove(transaction, &replaced.session)?;
    }

    let without_browser = before.filter(|before| put.is_for_token || !before.is_usable(entry.time));
    let session = Session {
        hash: put.hash.clone(),
        identity: put.identity.clone(),
        created,
        confirmed: entry.time,
        ends: put.ends,
        refresh: put.refresh.clone().filter(|_| refresh_bytes <= MAX_REFRESH_BYTES),
        from: put.from,
        renewal: None,
        browser_ends: without_browser.map(|before| before.idle_end()),
    };
    transaction.save(Table::Sessions, put.id.as_bytes(), &session);
    if put.is_new {
        queue::push(transaction, session.last_end(), &Item::Session { id: put.id.clone() });
    }

    Ok(Outcome::Done)
}

/// Lets one request at a time renew a session at its provider.
pub fn renew(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    id: &str,
    step: RenewalStep,
) -> Result<Outcome, CommandError> {
    let session = sessions::renewable(transaction, id, entry.time)?.ok_or(Refusal::TokenUnknown)?;

    let until = entry.time.after(RENEWAL_LEASE_MS);
    let failing_since = session.renewal.and_then(|renewal| renewal.failing_since);
    let is_free = session.renewal.is_none_or(|renewal| !renewal.is_in_force(entry.time));
    let renewal = match step {
        RenewalStep::Claim { confirmed } if is_free && confirmed == session.confirmed => {
            Renewal { until, is_postponed: false, failing_since }
        }
        RenewalStep::Postpone if session.renewal.is_some() => {
            Renewal { until, is_postponed: true, failing_since: failing_since.or(Some(entry.time)) }
        }
        RenewalStep::GiveUp => return Ok(sessions::remove(transaction, id).map(|()| Outcome::Done)?),
        RenewalStep::Claim { .. } | RenewalStep::Postpone => return Err(Refusal::Outdated.into()),
    };

    transaction.save(Table::Sessions, id.as_bytes(), &Session { renewal: Some(renewal), ..session });
    Ok(Outcome::Done)
}

/// Ends all sessions of a person.
pub fn end_all(transaction: &mut Transaction<'_>, subject: &str, now: Time) -> Result<(), RecordsError> {
    sessions::of_person(transaction, subject, now)?.iter().try_for_each(|session| end(transaction, &session.id))
}

/// Ends a session for its browser. Ending it twice is no error.
pub fn end(transaction: &mut Transaction<'_>, id: &str) -> Result<(), RecordsError> {
    let Some(session) = load::<Session>(transaction, Table::Sessions, id.as_bytes())? else { return Ok(()) };
    if !session.is_login(transaction, id)? {
        return sessions::remove(transaction, id);
    }
    transaction.save(Table::Sessions, id.as_bytes(), &Session { browser_ends: Some(Time(0)), ..session });
    Ok(())
}

/// Removes the record of a session at its end, unless it is the login of its person.
pub fn expire(transaction: &mut Transaction<'_>, id: &str) -> Result<(), RecordsError> {
    let session: Option<Session> = load(transaction, Table::Sessions, id.as_bytes())?;
    if !session.map_or(Ok(false), |session| session.is_login(transaction, id))? {
        transaction.remove(Table::Sessions, id.as_bytes());
    }
    Ok(())
}
