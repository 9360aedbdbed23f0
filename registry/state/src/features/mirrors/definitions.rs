//! The definitions of mirrors, and the rule that clients cannot push into a mirror with an upstream.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::mirrors::{pins, restrictions};
use crate::records::mirrors::definitions::{self, ROUTES_KEY, Summary};
use crate::records::mirrors::keys::{self, MirrorKey};
use crate::records::mirrors::usage;
use crate::records::{repositories, settings};
use crate::tables::{Records, RecordsError, Table, Transaction, go_on_if, has_prefix, load};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_protocol::mirror::{DefinedMirror, MAX_MIRRORS, Mirror, MirrorManagedBy, PullLimit, split_mirror};
use roadstead_types::repository_name::RepositoryName;

/// The most repositories that a new definition examines for pushed content.
const MAX_EXAMINED_REPOSITORIES: usize = 20_000;

/// Writes nothing until there is a group, which needs [`RELEASE_0_3_LEVEL`].
fn update_routes(transaction: &mut Transaction<'_>) -> Result<(), RecordsError> {
    let routes = definitions::all(transaction)?
        .into_iter()
        .filter(|found| !found.is_deleted)
        .flat_map(|found| found.mirror.routes);
    let routes: Vec<_> = routes.filter(|route| route.into.is_some()).collect();
    if routes != definitions::renaming_routes(transaction)? {
        transaction.save(Table::Settings, ROUTES_KEY, &routes);
    }
    Ok(())
}

/// The mirror that fetches a repository.
pub fn fetching(
    records: &dyn Records,
    repository: &RepositoryName,
) -> Result<Result<DefinedMirror, Refusal>, RecordsError> {
    let name = keys::mirror_of(repository);
    let defined = definitions::get(records, name)?.filter(DefinedMirror::is_fetching);
    Ok(defined.ok_or_else(|| Refusal::MirrorUnknown { name: name.to_owned() }))
}

fn new_revision(transaction: &mut Transaction<'_>) -> Result<(), RecordsError> {
    Summary { revision: transaction.position(), ..Summary::load(transaction)? }.save(transaction);
    Ok(())
}

fn save(transaction: &mut Transaction<'_>, defined: &DefinedMirror) -> Result<Outcome, CommandError> {
    transaction.save(Table::Mirrors, &MirrorKey::Definition.key(defined.name.as_bytes()), defined);
    new_revision(transaction)?;
    Ok(Outcome::Done)
}

/// A Registry can be renamed, so only the kind of the managing side counts.
fn check_managed_by(defined: &DefinedMirror, managed_by: &MirrorManagedBy) -> Result<(), Refusal> {
    if defined.is_deleted || std::mem::discriminant(&defined.managed_by) == std::mem::discriminant(managed_by) {
        return Ok(());
    }
    Err(Refusal::MirrorManaged { name: defined.name.clone(), managed_by: defined.managed_by.clone() })
}

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    mirror: &Mirror,
    managed_by: &MirrorManagedBy,
) -> Result<Outcome, CommandError> {
    let (before, others): (Vec<_>, Vec<_>) =
        definitions::all(transaction)?.into_iter().partition(|other| other.name == name);
    let before = before.into_iter().next();
    if let Some(before) = &before {
        check_managed_by(before, managed_by)?;
    }
    if others.len() >= MAX_MIRRORS {
        return Err(Refusal::AccessInvalid { reason: format!("there are {MAX_MIRRORS} mirrors already") }.into());
    }

    let stops_publishing = before.as_ref().is_some_and(|before| is_made_private(&before.mirror, mirror));
    let had_upstream = before.as_ref().is_some_and(|before| before.mirror.has_upstream());
    let mut limits = before.map(|before| before.limits).unwrap_or_default();
    limits.retain(|url, _| mirror.from.iter().any(|source| source.url == *url));
    let name = name.to_owned();
    let managed_by = managed_by.clone();
    let defined = DefinedMirror { name, mirror: mirror.clone(), managed_by, is_deleted: false, limits };

    for other in others.iter().filter(|other| !other.is_deleted) {
        let name = defined.names().find(|name| other.names().any(|taken| taken == *name));
        let host = mirror.hosts.iter().find(|host| other.mirror.hosts.contains(host));
        if let Some(address) = name.or(host.map(String::as_str)) {
            return Err(Refusal::MirrorAddressTaken { address: address.to_owned(), other: other.name.clone() }.into());
        }
    }

    if mirror.has_upstream()
        && !had_upstream
        && let Some(repository) = pushed_repository(transaction, &defined.name)?
    {
        return Err(Refusal::MirrorHasPushed { repository }.into());
    }

    if stops_publishing && entry.level >= RELEASE_0_5_LEVEL {
        restrictions::set_all(transaction, &defined.name)?;
    }
    let outcome = save(transaction, &defined)?;
    update_routes(transaction)?;
    pins::begin(transaction, entry, &defined.name)?;
    Ok(outcome)
}

/// Whether an address stays, and no longer lets anonymous clients pull what only the account sees.
fn is_made_private(before: &Mirror, after: &Mirror) -> bool {
    let was_public = |url: &str| before.from.iter().any(|source| source.is_public && source.url == url);
    after.from.iter().any(|source| !source.is_public && was_public(&source.url))
}

/// A repository under the name of a mirror with content that was not fetched. Below [`RELEASE_0_3_LEVEL`], one fetched manifest hides the
/// others.
fn pushed_repository(records: &dyn Records, name: &str) -> Result<Option<RepositoryName>, RecordsError> {
    let prefix = format!("{name}/");
    let mut names = Vec::new();
    repositories::visit_with_prefix(records, prefix.as_bytes(), &prefix, &mut |name| {
        names.push(name);
        go_on_if(names.len() < MAX_EXAMINED_REPOSITORIES)
    })?;

    let compares_counts = settings::level(records)? >= RELEASE_0_3_LEVEL;
    for name in names {
        let fetched: Option<u64> = load(records, Table::Mirrors, &MirrorKey::Repository.key(name.as_str().as_bytes()))?;
        let manifests = repositories::get(records, &name)?.map_or(0, |repository| repository.manifests);
        if fetched.is_none_or(|fetched| compares_counts && fetched < manifests) {
            return Ok(Some(name));
        }
    }

    Ok(None)
}

/// Deletes a mirror. What it has fetched is evicted by the usual rules, so a deletion by mistake costs no image that is in use.
pub fn delete(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    managed_by: &MirrorManagedBy,
) -> Result<Outcome, CommandError> {
    let defined = definitions::get(transaction, name)?
        .filter(|defined| !defined.is_deleted)
        .ok_or_else(|| Refusal::MirrorUnknown { name: name.to_owned() })?;
    check_managed_by(&defined, managed_by)?;
    let outcome = save(transaction, &DefinedMirror { is_deleted: true, ..defined })?;
    update_routes(transaction)?;
    pins::begin(transaction, entry, name)?;
    remove_if_empty(transaction, name)?;
    Ok(outcome)
}

/// Whether a mirror has content, or can get it back by an undo. Its restrictions must stay as long.
pub fn has_content(records: &dyn Records, name: &str) -> Result<bool, RecordsError> {
    Ok(!usage::is_empty(&usage::get(records, name)?)
        || (settings::level(records)? >= RELEASE_0_3_LEVEL
            && has_prefix(records, Table::DeletedManifests, format!("{name}/").as_bytes())?))
}

/// Removes the records of a deleted mirror that has no content. Below [`RELEASE_0_3_LEVEL`] that includes its restrictions,
/// which can take several calls.
pub fn remove_if_empty(transaction: &mut Transaction<'_>, name: &str) -> Result<(), RecordsError> {
    let keeps_restrictions = settings::level(transaction)? >= RELEASE_0_3_LEVEL;
    if has_content(transaction, name)? || !(keeps_restrictions || restrictions::remove_some(transaction, name)?) {
        return Ok(());
    }
    transaction.remove(Table::Mirrors, &MirrorKey::Definition.key(name.as_bytes()));
    transaction.remove(Table::Mirrors, &MirrorKey::Usage.key(name.as_bytes()));
    new_revision(transaction)
}

pub fn set_limit(
    transaction: &mut Transaction<'_>,
    name: &str,
    url: &str,
    limit: PullLimit,
) -> Result<Outcome, CommandError> {
    let has_url = |defined: &DefinedMirror| defined.mirror.from.iter().any(|source| source.url == url);
    let mut defined = definitions::get(transaction, name)?
        .filter(has_url)
        .ok_or_else(|| Refusal::MirrorUnknown { name: name.to_owned() })?;
    defined.limits.insert(url.to_owned(), limit);
    save(transaction, &defined)
}

/// The refusal for a client that adds something to this repository, if it belongs to a mirror with an upstream.
pub fn push_refusal(records: &dyn Records, repository: &RepositoryName) -> Result<Option<Refusal>, RecordsError> {
    let Some((name, _)) = split_mirror(repository) else { return Ok(None) };
    let is_mirrored = definitions::were_defined(records)?
        && definitions::get(records, name)?.is_some_and(|found| found.mirror.has_upstream());
    Ok(is_mirrored.then(|| Refusal::Mirrored { mirror: name.to_owned() }))
}

/// Refuses the current entry if it adds something to a mirror.
pub fn refuse_push(transaction: &mut Transaction<'_>, repository: &RepositoryName) -> Result<(), RecordsError> {
    if let Some(refusal) = push_refusal(transaction, repository)? {
        transaction.refuse_entry(refusal);
    }
    Ok(())
}
