//! Passes each followed definition to its feature.

use super::dependencies::Dependencies;
use crate::apply::access;
use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::{accounts, authors, issuers, policies, team_objects, tokens};
use crate::features::replications::offered::object_kind;
use crate::features::{mirrors, quotas, retention, stored, teams};
use crate::records::access::authors::Authorship;
use crate::records::access::people::{self, ExternalUser};
use crate::records::queue::{self, Item};
use crate::records::{self, deliveries, followed};
use crate::tables::{Table, Transaction};
use roadstead_protocol::access::account::Account;
use roadstead_protocol::access::caller::IssuerVersion;
use roadstead_protocol::access::delegation::ObjectName;
use roadstead_protocol::access::messages::{AccessChange, EXTERNAL_USER_RETENTION_MS, has_own_record};
use roadstead_protocol::followed::{Definition, Key, Kind, Person, Token};
use roadstead_protocol::mirror::MirrorManagedBy;
use roadstead_protocol::resource::{ResourceChange, StoredRecord, StoredResource};

/// Before the description of a token that joins a robot of this registry. The operator deletes the tokens with its own description.
const JOINED_TOKEN_PREFIX: &str = "followed: ";

/// Creates or replaces an object. `here` is its present definition.
pub(super) fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (Key(kind, name), definition): (&Key, &Definition),
    here: Option<&Definition>,
    dependencies: &Dependencies,
) -> Result<(), CommandError> {
    let is_changed = here != Some(definition);
    match (kind, definition) {
        (Kind::Account, Definition::Account(account)) => put_account(transaction, entry, name, account)?,
        (Kind::Token, Definition::Token(token)) => put_token(transaction, entry, token, dependencies)?,
        _ if !is_changed => {}
        (Kind::Person, Definition::Person(person)) => put_person(transaction, name, person)?,
        (Kind::Issuer, Definition::Issuer(issuer)) => drop(issuers::put(transaction, entry, name, issuer)?),
        (Kind::Policy, Definition::Policy(policy)) => drop(policies::put(transaction, name, policy)?),
        (Kind::Resource, Definition::Resource(resource, level)) => {
            put_resource(transaction, entry, name, resource, *level)?;
        }
        (Kind::Retention, Definition::Retention(wanted)) => {
            drop(retention::policies::store(transaction, entry, name, wanted)?);
        }
        (Kind::Mirror, Definition::Mirror(mirror)) => {
            mirrors::definitions::put(transaction, entry, name, mirror, &MirrorManagedBy::Administrator)?;
        }
        (Kind::Team, Definition::Team(team)) => {
            let id = followed::next_id(transaction)?;
            teams::put(transaction, &Entry { id, ..*entry }, name, team)?;
        }
        (Kind::Quota, Definition::Quota(quota)) => {
            let id = followed::next_id(transaction)?;
            quotas::put(transaction, &Entry { id, ..*entry }, name, quota)?;
        }
        _ => return Err(invalid("the source has sent a definition of another kind")),
    }

    if let (Some(kind), Some(author)) = (object_kind(*kind), dependencies.author) {
        let authorship = Authorship { author, repository_admins: dependencies.bounds.clone() };
        if records::access::authors::of(transaction, kind, name)?.as_ref() != Some(&authorship) {
            authors::assign(transaction, &ObjectName { kind, name: name.clone() }, &authorship)?;
        }
    }
    Ok(())
}

pub(super) fn delete(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    Key(kind, name): &Key,
) -> Result<(), CommandError> {
    let name = name.clone();
    let resource = |change| AccessChange::Resource(Box::new(change));
    let deletion = match kind {
        Kind::Issuer => AccessChange::DeleteIssuer { name },
        Kind::Team => AccessChange::DeleteTeam { name },
        Kind::Account => AccessChange::DeleteAccount { name },
        Kind::Policy => AccessChange::DeletePolicy { name },
        Kind::Resource => resource(ResourceChange::DeleteResource { name }),
        Kind::Quota => AccessChange::DeleteQuota { name },
        Kind::Retention => resource(ResourceChange::DeleteRetention { name }),
        Kind::Mirror => AccessChange::DeleteMirror { name, managed_by: MirrorManagedBy::Administrator },
        Kind::Token => {
            let Some(token) = records::access::tokens::get(transaction, &name)? else { return Ok(()) };
            AccessChange::DeleteToken { account: token.account, id: name }
        }
        Kind::Person => AccessChange::DeleteExternalUser { subject: name },
        Kind::Webhook | Kind::Replication | Kind::Setting => return Ok(()),
    };
    access::make(transaction, entry, &deletion).map(drop)
}

/// An account keeps a rank that it has here, as long as it has that at the source. It gets none before the failover.
fn put_account(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    wanted: &Account,
) -> Result<(), CommandError> {
    if !team_objects::is_valid_name(transaction, name)? {
        return Err(invalid("this cannot be the name of an account"));
    }

    let mut before = records::access::accounts::get(transaction, name)?;
    if before.take_if(|before| before.created != wanted.created).is_some() {
        delete(transaction, entry, &Key(Kind::Account, name.to_owned()))?;
    }

    // A password is replaced if it has leaked, and whoever knew it can have logged in here.
    if before.as_ref().is_some_and(|before| before.password != wanted.password) {
        remove_own_tokens(transaction, name)?;
    }

    let after = Account {
        is_administrator: wanted.is_administrator && before.as_ref().is_some_and(|before| before.is_administrator),
        is_second_site: wanted.is_second_site && before.as_ref().is_some_and(|before| before.is_second_site),
        tokens: tokens::list(transaction, name)?,
        ..wanted.clone()
    };
    if before.as_ref() == Some(&after) {
        Ok(())
    } else {
        accounts::replace(transaction, name, before.as_ref(), Some(&after))
    }
}

/// Deletes the tokens of an account that its source does not have.
pub(super) fn remove_own_tokens(transaction: &mut Transaction<'_>, account: &str) -> Result<(), CommandError> {
    for id in tokens::list(transaction, account)? {
        if followed::get(transaction, &Key(Kind::Token, id.clone()))?
            .is_none_or(|token| token.item.definition.is_none())
        {
            tokens::delete(transaction, account, &id)?;
        }
    }
    Ok(())
}

fn put_token(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    Token { put, created, made_by }: &Token,
    dependencies: &Dependencies,
) -> Result<(), CommandError> {
    let is_joined =
        !has_own_record(&put.account) && !followed::is_followed(transaction, &Key(Kind::Account, put.account.clone()))?;
    let before = records::access::tokens::get(transaction, &put.id)?;
    let after = records::access::tokens::Token {
        account: put.account.clone(),
        hash: put.hash.clone(),
        description: format!("{}{}", if is_joined { JOINED_TOKEN_PREFIX } else { "" }, put.description),
        created: *created,
        expires: put.expires,
        limits: put.limits.clone(),
        last_used: before.as_ref().and_then(|before| before.last_used),
        repository_admins: dependencies.bounds.clone(),
        made_by: made_by.clone(),
    };
    if before.as_ref() == Some(&after) {
        return Ok(());
    }

    delete(transaction, entry, &Key(Kind::Token, put.id.clone()))?;
    tokens::update_list(transaction, &put.account, |list| {
        list.push(put.id.clone());
        Ok(())
    })?;
    transaction.save(Table::Tokens, put.id.as_bytes(), &after);

    if let Some(subject) = made_by
        && let Some(mut person) =
            people::get(transaction, subject)?.filter(|person| !person.account_tokens.contains(&put.id))
    {
        person.account_tokens.push(put.id.clone());
        transaction.save(Table::People, subject.as_bytes(), &person);
    }
    Ok(())
}

/// A later login here counts more than what the source says, unless that is a suspension.
fn put_person(transaction: &mut Transaction<'_>, subject: &str, wanted: &Person) -> Result<(), CommandError> {
    let before = people::get(transaction, subject)?;
    if before.as_ref().is_some_and(|before| before.seen > wanted.seen && !wanted.is_suspended) {
        return Ok(());
    }

    let issuer =
        records::access::issuers::get(transaction, &wanted.issuer)?.ok_or_else(|| invalid("its issuer is missing"))?;
    let due = before.as_ref().map_or_else(|| wanted.seen.after(EXTERNAL_USER_RETENTION_MS), |before| before.due);
    if before.is_none() {
        queue::push(transaction, due, &Item::ExternalUser { subject: subject.to_owned() });
    }

    let first_login = before.as_ref().and_then(|before| before.first_login);
    let (tokens, account_tokens, login) = before.map(|it| (it.tokens, it.account_tokens, it.login)).unwrap_or_default();
    let Person { name, groups, account, seen, is_suspended, confirmed_until, .. } = wanted.clone();
    let person = ExternalUser {
        name,
        groups,
        issuer_version: IssuerVersion { issuer: wanted.issuer.clone(), version: issuer.version },
        seen,
        due,
        tokens,
        is_suspended,
        confirmed_until: confirmed_until.filter(|_| login.is_none()),
        login,
        account,
        account_tokens,
        first_login,
    };
    transaction.save(Table::People, subject.as_bytes(), &person);
    Ok(())
}

/// The spec keeps the defaults of the feature level at which the source has stored it.
fn put_resource(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    resource: &StoredResource,
    level: Option<u32>,
) -> Result<(), CommandError> {
    stored::put(transaction, entry, name, resource, None)?;
    if let Some(record) = records::stored::get(transaction, name)? {
        transaction.save(Table::Resources, &deliveries::key(name), &StoredRecord { level, ..record });
    }
    Ok(())
}
