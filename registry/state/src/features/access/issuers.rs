//! Defines and deletes trusted issuers.

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::records::access::issuers::IssuerRecord;
use crate::records::teams;
use crate::tables::{Records, Table, Transaction, load, scan_keys};
use roadstead_protocol::access::issuer::{Issuer, check_issuer_name};
use roadstead_protocol::access::team;
use roadstead_protocol::command::{Outcome, Refusal};

/// The most issuers. Every process that serves clients caches all of them.
const MAX_ISSUERS: usize = 32;

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    issuer: &Issuer,
) -> Result<Outcome, CommandError> {
    check_issuer_name(name).map_err(|why| invalid(why.english()))?;
    let problems = issuer.problems();
    if !problems.is_empty() {
        return Err(invalid(problems.join("; ")));
    }

    if name == team::SUBJECT_KIND && !teams::all(transaction)?.is_empty() {
        return Err(invalid("the subjects of teams begin with team; choose another name for the issuer"));
    }

    let before: Option<IssuerRecord> = load(transaction, Table::Issuers, name.as_bytes())?;
    // Without a change, the version stays, so that tokens that were issued before remain valid.
    if before.as_ref().is_some_and(|before| before.issuer == *issuer) {
        return Ok(Outcome::Done);
    }

    let names = scan_keys(transaction, Table::Issuers, (&[], &[]), usize::MAX)?;
    if names.iter().filter(|other| *other != name.as_bytes()).count() >= MAX_ISSUERS {
        return Err(invalid(format!("there may be {MAX_ISSUERS} issuers")));
    }

    let record = IssuerRecord { issuer: issuer.clone(), version: entry.position };
    transaction.save(Table::Issuers, name.as_bytes(), &record);
    Ok(Outcome::Done)
}

pub fn delete(transaction: &mut Transaction<'_>, name: &str) -> Result<Outcome, CommandError> {
    if transaction.get(Table::Issuers, name.as_bytes())?.is_none() {
        return Err(Refusal::IssuerUnknown { name: name.to_owned() }.into());
    }
    transaction.remove(Table::Issuers, name.as_bytes());
    Ok(Outcome::Done)
}
