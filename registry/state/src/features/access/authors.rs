//! Records the authors of robots, webhooks, retention policies, access policies and stored resources.

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::delegation::{self, Action};
use crate::features::access::guard::{self, ResolvedCaller};
use crate::features::access::team_objects;
use crate::records::access::accounts;
use crate::records::access::authors::{self, Author, Authorship};
use crate::records::uses;
use crate::tables::{Records, RecordsError, Table, Transaction};
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName, Reach};
use roadstead_protocol::access::messages::{AccessChange, PutToken, SessionIdentity};
use roadstead_protocol::access::policy::Grant;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;

/// The most objects of one repository administrator: a small part of what a registry can have. A team counts as one.
const MAX_DELEGATED_WEBHOOKS: usize = 20;
const MAX_DELEGATED_RESOURCES: usize = 20;
const MAX_DELEGATED_RETENTIONS: usize = 100;
const MAX_DELEGATED_POLICIES: usize = 1000;
const MAX_DELEGATED_ROBOTS: usize = 1000;
/// The most repository administrators behind one object: its author, the author of that robot, and so on.
const MAX_DELEGATION_DEPTH: usize = 8;

/// Records an author, and returns its ID.
fn enroll(transaction: &mut Transaction<'_>, entry: &Entry<'_>, author: &Author) -> Result<u64, RecordsError> {
    let Some(id) = authors::id_of(transaction, &author.subject)? else {
        transaction.save(Table::Settings, &authors::subject_key(&author.subject), &entry.id);
        authors::save(transaction, entry.id, author);
        return Ok(entry.id);
    };
    // A login with the password of an account says nothing about its groups at an issuer.
    if author.account.is_none() || !author.groups.is_empty() {
        authors::save(transaction, id, author);
    }
    Ok(id)
}

/// The caller of an entry, which is authorized already. `None` for the host and the operator.
pub fn caller(records: &dyn Records, entry: &Entry<'_>) -> Result<Option<ResolvedCaller>, RecordsError> {
    Ok(entry.caller.map(|caller| guard::resolve_caller(records, caller)).transpose()?.and_then(Result::ok))
}

/// The authorship of what the caller of an entry defines.
fn authorship(transaction: &mut Transaction<'_>, entry: &Entry<'_>) -> Result<Authorship, RecordsError> {
    let Some(caller) = caller(transaction, entry)? else {
        let host = Author { subject: entry.who.unwrap_or("machine").to_owned(), ..Author::default() };
        return Ok(Authorship { author: enroll(transaction, entry, &host)?, repository_admins: Vec::new() });
    };
    let described = caller.as_author(transaction)?;
    let author = enroll(transaction, entry, &described)?;
    let above = caller.repository_admins().filter(|id| *id != author);
    let repository_admins =
        if caller.is_administrator { Vec::new() } else { std::iter::once(author).chain(above).collect() };
    Ok(Authorship { author, repository_admins })
}

/// The same with the team of an object among its bounds.
fn authorship_of(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    object: &ObjectName,
    grants: &[Grant],
) -> Result<Authorship, CommandError> {
    let mut authorship = authorship(transaction, entry)?;
    let bounds = &mut authorship.repository_admins;
    let team = team_objects::bounding_team(transaction, object, grants, !bounds.is_empty())?;
    bounds.extend(team.filter(|team| !bounds.contains(team)));
    Ok(authorship)
}

fn check_depth(repository_admins: &[u64]) -> Result<(), Refusal> {
    if repository_admins.len() <= MAX_DELEGATION_DEPTH {
        return Ok(());
    }
    let reason = format!("robots can delegate at most {MAX_DELEGATION_DEPTH} times in a row; do it as their author");
    Err(Refusal::AccessInvalid { reason })
}

/// The authors whose permissions bound a new token, besides those of its robot.
pub(super) fn repository_admins_of_token(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    put: &PutToken,
) -> Result<Vec<u64>, CommandError> {
    let repository_admins = match caller(transaction, entry)?.filter(|_| entry.level >= RELEASE_0_3_LEVEL) {
        Some(caller) if caller.check_owner(&put.account).is_ok() => caller.repository_admins().collect(),
        Some(_) => {
            let robot = ObjectName { kind: ObjectKind::Robot, name: put.account.clone() };
            let grants = delegation::stored_grants(transaction, &robot)?.unwrap_or_default();
            authorship_of(transaction, entry, &robot, &grants)?.repository_admins
        }
        None => Vec::new(),
    };
    check_depth(&repository_admins)?;
    Ok(repository_admins)
}

/// Records what a change means for authors. It runs before the change, which may end the credentials of its caller.
pub fn record(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    change: &AccessChange,
) -> Result<Outcome, CommandError> {
    if entry.level < RELEASE_0_3_LEVEL {
        return Ok(Outcome::Done);
    }

    if let AccessChange::DeleteAccount { name } = change
        && let Some(account) = accounts::get(transaction, name)?
    {
        retire(transaction, &account.subject(name))?;
        uses::disown(transaction, &account.subject(name))?;
    } else if let AccessChange::PutAccount(put) = change
        && put.is_new
    {
        // An account of this name may have been deleted below the feature level.
        uses::disown(transaction, &format!("{}:{}", put.kind.into_str(), put.name))?;
    } else if let AccessChange::DeleteExternalUser { subject } = change {
        retire(transaction, subject)?;
    } else if let AccessChange::PutSession(put) = change {
        update_groups(transaction, &put.identity)?;
    }

    match delegation::target(change) {
        Some((object, Action::Define(grants))) => return define(transaction, entry, &object, &grants),
        Some((object, Action::Delete)) => forget(transaction, &object)?,
        Some((_, Action::Operate)) | None => {}
    }
    Ok(Outcome::Done)
}

fn define(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    object: &ObjectName,
    grants: &[Grant],
) -> Result<Outcome, CommandError> {
    let authorship = authorship_of(transaction, entry, object, grants)?;
    check_depth(&authorship.repository_admins)?;

    let (most, what) = match object.kind {
        ObjectKind::Policy => (MAX_DELEGATED_POLICIES, "policies"),
        ObjectKind::Resource => (MAX_DELEGATED_RESOURCES, "resources"),
        ObjectKind::Retention => (MAX_DELEGATED_RETENTIONS, "retentions"),
        ObjectKind::Robot => (MAX_DELEGATED_ROBOTS, "robots"),
        ObjectKind::Webhook => (MAX_DELEGATED_WEBHOOKS, "webhooks"),
    };
    if delegation::stored_grants(transaction, object)?.is_none() {
        for id in &authorship.repository_admins {
            if authors::objects(transaction, *id, Some(object.kind))?.len() >= most {
                let subject = &authors::get(transaction, *id)?.subject;
                return Err(invalid(format!(
                    "{subject} has {most} {what} already; delete one, or ask an administrator"
                )));
            }
        }
    }

    assign(transaction, object, &authorship)?;
    Ok(Outcome::Done)
}

pub fn assign(
    transaction: &mut Transaction<'_>,
    object: &ObjectName,
    authorship: &Authorship,
) -> Result<(), RecordsError> {
    forget(transaction, object)?;
    for id in authorship.all() {
        transaction.save(Table::Settings, &authors::list_key(id, object), object);
    }
    transaction.save(Table::Settings, &authors::object_key(object.kind, &object.name), authorship);
    Ok(())
}

/// Records a new team as an author, and returns its ID. It inherits nothing from a person who once had its subject.
pub fn enroll_team(transaction: &mut Transaction<'_>, entry: &Entry<'_>, subject: &str) -> Result<u64, RecordsError> {
    retire(transaction, subject)?;
    enroll(transaction, entry, &Author { subject: subject.to_owned(), ..Author::default() })
}

/// Ends a team as an author. Unlike a person, it leaves no reach to the tokens that it has bounded.
pub fn retire_team(transaction: &mut Transaction<'_>, id: u64, subject: &str) {
    let last_reach = Some(Reach::default());
    authors::save(transaction, id, &Author { subject: subject.to_owned(), last_reach, ..Author::default() });
    transaction.remove(Table::Settings, &authors::subject_key(subject));
}

fn forget(transaction: &mut Transaction<'_>, object: &ObjectName) -> Result<(), RecordsError> {
    if let Some(before) = authors::of(transaction, object.kind, &object.name)? {
        for id in before.all() {
            transaction.remove(Table::Settings, &authors::list_key(id, object));
        }
        transaction.remove(Table::Settings, &authors::object_key(object.kind, &object.name));
    }
    Ok(())
}

/// Fixes the reach of an author that leaves. Its objects go on, and later changes of policies do not change that reach.
fn retire(transaction: &mut Transaction<'_>, subject: &str) -> Result<(), RecordsError> {
    let Some(id) = authors::id_of(transaction, subject)? else { return Ok(()) };
    let author = authors::get(transaction, id)?;
    let resolved = ResolvedCaller::of_author(transaction, &author)?;
    let last_reach = Some(Reach::of(|verb| resolved.area(verb)));
    authors::save(transaction, id, &Author { subject: subject.to_owned(), last_reach, ..Author::default() });
    transaction.remove(Table::Settings, &authors::subject_key(subject));
    Ok(())
}

/// Takes the groups that LDAP or an issuer has just named for a person in a browser.
fn update_groups(transaction: &mut Transaction<'_>, identity: &SessionIdentity) -> Result<(), RecordsError> {
    let is_external = identity.proof.is_none() || identity.issuer_version.is_some();
    if is_external && let Some(id) = authors::id_of(transaction, &identity.subject)? {
        let author = authors::get(transaction, id)?;
        if *author.groups != identity.groups {
            authors::save(transaction, id, &Author { groups: identity.groups.clone().into(), ..(*author).clone() });
        }
    }
    Ok(())
}
