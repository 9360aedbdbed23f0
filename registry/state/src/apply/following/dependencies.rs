//! What a followed object needs in this registry: its authors, and the account or the issuer that it belongs to.
//!
//! An object of this registry stands in for one of the source only if both allow the same. Otherwise a followed token or robot could get
//! the permissions of a stranger with the same name.

use crate::command_error::{CommandError, invalid};
use crate::features::replications::followed_objects::owner_key;
use crate::records::access::{accounts, authors};
use crate::records::followed;
use crate::tables::{RecordsError, Table, Transaction, load};
use roadstead_protocol::access::delegation::Author;
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::team;
use roadstead_protocol::followed::{Definition, Item, Key, Kind};

#[derive(Debug, Default)]
pub(super) struct Dependencies {
    /// The IDs here of [`Item::author`] and [`Item::bounds`].
    pub author: Option<u64>,
    pub bounds: Vec<u64>,
    /// One of them is an object of this registry, which can change or go.
    pub has_own: bool,
}

impl Dependencies {
    pub fn resolve(transaction: &mut Transaction<'_>, key: &Key, item: &Item) -> Result<Self, CommandError> {
        let mut found = Self::default();
        match &item.definition {
            Some(Definition::Person(person)) => found.need(transaction, &Key(Kind::Issuer, person.issuer.clone()))?,
            Some(Definition::Token(token)) => {
                found.need(transaction, &owner_key(&token.put.account))?;
                if found.has_own && !takes_tokens_of_source(transaction, &token.put.account)? {
                    return Err(invalid("its account is that of this registry, and gets no tokens of the source"));
                }
                if let Some(person) = &token.made_by {
                    found.need(transaction, &Key(Kind::Person, person.clone()))?;
                }
            }
            _ => {}
        }

        for bound in &item.bounds {
            // A robot can be among its own authors.
            if let Some(needed) = key_of(bound).filter(|needed| needed != key) {
                found.need(transaction, &needed)?;
            }
            found.bounds.push(enroll(transaction, bound, true)?);
        }
        found.author = item.author.as_ref().map(|author| enroll(transaction, author, false)).transpose()?;
        Ok(found)
    }

    fn need(&mut self, transaction: &Transaction<'_>, key: &Key) -> Result<(), CommandError> {
        let found = followed::get(transaction, key)?;
        let found = found.filter(|found| found.item.definition.is_some() && found.conflict.is_none());
        self.has_own |= !found.ok_or_else(|| invalid(format!("it needs {key}, which is not followed")))?.is_applied;
        Ok(())
    }
}

/// Whether tokens of the source may join an account of this registry. They must not get a rank here before the failover.
fn takes_tokens_of_source(transaction: &Transaction<'_>, account: &str) -> Result<bool, RecordsError> {
    Ok(accounts::get(transaction, account)?.is_some_and(|own| own.kind == AccountKind::Robot && !own.is_second_site))
}

/// The object that has the permissions of an author. A deleted author and a person from outside have none.
fn key_of(author: &Author) -> Option<Key> {
    let team = team::of_subject(&author.subject).map(|name| Key(Kind::Team, name.to_owned()));
    let account = author.account.clone().map(|name| Key(Kind::Account, name));
    account.or(team).filter(|_| author.last_reach.is_none())
}

/// Returns the ID of an author here. One that bounds nothing leaves an author of this registry with its subject as it is.
fn enroll(transaction: &mut Transaction<'_>, author: &Author, is_bound: bool) -> Result<u64, RecordsError> {
    let key = if author.last_reach.is_some() {
        authors::deleted_author_key(author)
    } else {
        authors::subject_key(&author.subject)
    };

    let Some(id) = load(transaction, Table::Settings, &key)? else {
        let id = followed::next_id(transaction)?;
        transaction.save(Table::Settings, &key, &id);
        authors::save(transaction, id, author);
        return Ok(id);
    };
    if is_bound && *authors::get(transaction, id)? != *author {
        authors::save(transaction, id, author);
    }
    Ok(id)
}
