//! The objects of this registry in the form in which a second site gets them. No secret is part of that form, only hashes.

use crate::records::access::{accounts, authors, issuers, people, policies, tokens};
use crate::records::quotas::QuotaRecord;
use crate::records::{deliveries, mirrors, replications, retention, stored, teams, webhooks};
use crate::tables::{Records, RecordsError, Table, load, scan_keys};
use roadstead_protocol::access::account::Account;
use roadstead_protocol::access::delegation::{Author, ObjectKind};
use roadstead_protocol::access::messages::{PutToken, UNCONFIRMED_MS};
use roadstead_protocol::access::secret::is_preload_token;
use roadstead_protocol::followed::{Definition, Item, Items, Key, Kind, Person, Token};
use roadstead_protocol::resource::StoredRecord;

/// The one kind of stored resources without a [`roadstead_protocol::gate::Rule`] that sends and deletes nothing.
const LIMITS_PREFIX: &str = "limits/";

/// All objects. Of the people whose issuer is gone, only those with tokens.
pub fn all(records: &dyn Records) -> Result<Items, RecordsError> {
    fn keys<T>(kind: Kind, named: impl IntoIterator<Item = (String, T)>) -> impl Iterator<Item = Key> {
        named.into_iter().map(move |(name, _)| Key::of(kind, &name))
    }

    let mut all = Vec::new();
    let tables = [
        (Kind::Issuer, Table::Issuers),
        (Kind::Account, Table::Accounts),
        (Kind::Policy, Table::Policies),
        (Kind::Quota, Table::Quotas),
        (Kind::Token, Table::Tokens),
    ];
    for (kind, table) in tables {
        let names = scan_keys(records, table, (&[], &[]), usize::MAX)?;
        all.extend(names.iter().map(|name| Key::of(kind, &String::from_utf8_lossy(name))));
    }
    all.extend(retention::all(records)?.keys().map(|name| Key::of(Kind::Retention, name)));
    all.extend(mirrors::definitions::names(records)?.into_iter().map(|name| Key(Kind::Mirror, name)));
    all.extend(keys(Kind::Resource, deliveries::all_stored(records)?));
    all.extend(keys(Kind::Webhook, webhooks::all(records)?));
    all.extend(keys(Kind::Replication, replications::all(records)?));

    for key in scan_keys(records, Table::People, (&[], &[]), usize::MAX)? {
        let subject = String::from_utf8_lossy(&key).into_owned();
        if let Some(person) = people::get(records, &subject)?
            && issuers::get(records, &person.issuer_version.issuer)?.is_some()
        {
            all.push(Key(Kind::Person, subject));
        }
    }

    // Each team is among them by its policy.
    let mut items = Items::new();
    while let Some(key) = all.pop() {
        let item = if items.contains_key(&key) { continue } else { get(records, &key)? };
        if let Some(Definition::Token(token)) = &item.definition {
            all.extend(token.person().map(|subject| Key(Kind::Person, subject.to_owned())));
        }
        items.extend(item.definition.is_some().then_some((key, item)));
    }
    Ok(items)
}

/// The kind under which an object has its authors.
pub const fn object_kind(kind: Kind) -> Option<ObjectKind> {
    match kind {
        Kind::Account => Some(ObjectKind::Robot),
        Kind::Policy => Some(ObjectKind::Policy),
        Kind::Resource => Some(ObjectKind::Resource),
        Kind::Retention => Some(ObjectKind::Retention),
        Kind::Issuer
        | Kind::Team
        | Kind::Person
        | Kind::Quota
        | Kind::Mirror
        | Kind::Token
        | Kind::Webhook
        | Kind::Replication
        | Kind::Setting => None,
    }
}

pub fn get(records: &dyn Records, key @ Key(kind, name): &Key) -> Result<Item, RecordsError> {
    let mut item = Item { definition: definition(records, key)?, ..Item::default() };
    let author = |id: u64| Ok::<Author, RecordsError>((*authors::get(records, id)?).clone());

    if let Some(kind) = object_kind(*kind)
        && let Some(authorship) = authors::of(records, kind, name)?
    {
        item.author = Some(author(authorship.author)?);
        item.bound_ids = authorship.repository_admins;
    } else if *kind == Kind::Token {
        item.bound_ids = tokens::get(records, name)?.map(|token| token.repository_admins).unwrap_or_default();
    }

    item.bounds = item.bound_ids.iter().copied().map(author).collect::<Result<_, _>>()?;
    if *kind == Kind::Team {
        item.bound_ids.extend(teams::get(records, name)?.map(|record| record.id));
    } else if *kind == Kind::Person {
        item.bound_ids.extend(people::get(records, name)?.and_then(|person| person.first_login));
    }
    Ok(item)
}

fn local(advice: &str) -> Definition {
    Definition::Local(advice.to_owned())
}

fn definition(records: &dyn Records, Key(kind, name): &Key) -> Result<Option<Definition>, RecordsError> {
    Ok(match kind {
        Kind::Issuer => issuers::get(records, name)?.map(|record| Definition::Issuer(Box::new(record.issuer))),
        Kind::Team => teams::get(records, name)?.map(|record| Definition::Team(Box::new(record.team))),
        Kind::Account => accounts::get(records, name)?.filter(|found| !is_of_preload(found)).map(account),
        Kind::Person => person(records, name)?,
        Kind::Policy => policies::get(records, name)?.map(Definition::Policy),
        Kind::Resource => stored::get(records, name)?.map(|record| resource(name, record)),
        Kind::Quota => {
            load::<QuotaRecord>(records, Table::Quotas, name.as_bytes())?.map(|it| Definition::Quota(it.quota))
        }
        Kind::Retention => retention::get(records, name)?.map(|found| Definition::Retention(Box::new(found))),
        Kind::Mirror => {
            let defined = mirrors::definitions::get(records, name)?.filter(|defined| !defined.is_deleted);
            defined.map(|defined| Definition::Mirror(Box::new(defined.mirror)))
        }
        Kind::Token => token(records, name)?,
        Kind::Webhook => {
            webhooks::get(records, name)?.map(|_| local("its secrets are not copied; apply it here after the failover"))
        }
        Kind::Replication => {
            let running = replications::get(records, name)?.filter(|record| record.finished.is_none());
            running.map(|_| local("replications are not copied; apply it here after the failover"))
        }
        Kind::Setting => None,
    })
}

/// Each operator keeps such robots for the nodes of its own cluster.
fn is_of_preload(account: &Account) -> bool {
    !account.tokens.is_empty() && account.tokens.iter().all(|id| is_preload_token(id))
}

fn account(account: Account) -> Definition {
    if account.is_scanner {
        return local("scanners and their findings are not copied; run a scanner here");
    }
    Definition::Account(Box::new(Account { tokens: Vec::new(), ..account }))
}

fn resource(name: &str, StoredRecord { resource, level, .. }: StoredRecord) -> Definition {
    if resource.rule.is_none() && !name.starts_with(LIMITS_PREFIX) {
        return local("it would act at both sites, so it is not copied; apply it here after the failover");
    }
    Definition::Resource(Box::new(resource), level)
}

fn person(records: &dyn Records, subject: &str) -> Result<Option<Definition>, RecordsError> {
    let Some(person) = people::get(records, subject)? else { return Ok(None) };
    let issuer = issuers::get(records, &person.issuer_version.issuer)?;
    let is_outdated = issuer.is_none_or(|issuer| issuer.version != person.issuer_version.version);

    Ok(Some(Definition::Person(Box::new(Person {
        issuer: person.issuer_version.issuer,
        name: person.name,
        groups: person.groups,
        account: person.account,
        seen: person.seen,
        is_suspended: person.is_suspended || is_outdated,
        confirmed_until: person.confirmed_until.or_else(|| person.login.map(|_| person.seen.after(UNCONFIRMED_MS))),
    }))))
}

fn token(records: &dyn Records, id: &str) -> Result<Option<Definition>, RecordsError> {
    let Some(token) = tokens::get(records, id)? else { return Ok(None) };
    if accounts::get(records, &token.account)?.is_some_and(|account| account.is_scanner || is_of_preload(&account)) {
        return Ok(None);
    }

    let tokens::Token { account, hash, description, created, expires, limits, made_by, .. } = token;
    let put = PutToken { id: id.to_owned(), account, hash, description, expires, limits, keep: None };
    Ok(Some(Definition::Token(Box::new(Token { put, created, made_by }))))
}
