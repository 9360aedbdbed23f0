//! Which blobs only some repositories need, and so what a deletion frees. A blob that only deleted manifests hold counts as free already.
//!
//! Repositories that the caller cannot pull never count, or a figure would tell that one of them has a blob.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;

use crate::command_error::catch_refusal;
use crate::operations;
use crate::operations::images;
use crate::queries::query::Query;
use crate::queries::space::unreferenced::is_unreferenced;
use crate::queries::statistics::scope::{REPOSITORIES_PER_QUERY, ResolvedScope};
use crate::queries::trial;
use crate::records::image_ranks::is_untagged;
use crate::records::links::{self, Link};
use crate::records::listing::{MAX_SCANNED_RECORDS, no_digest, parse_key_text};
use crate::records::tags;
use crate::tables::{
    Records, RecordsError, Table, Transaction, decode, go_on_if, keys, prefix_end, scan_keys, try_scan,
};
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::changes::Changed;
use roadstead_protocol::statistics::{Freed, GetFreed, GetSpace, Scope, Space, SpacePage};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// Each blob takes several lookups.
const BLOBS_PER_QUERY: usize = MAX_SCANNED_RECORDS / 10;
/// After this many changed records, a trial deletes nothing more.
const MAX_TRIAL_CHANGES: usize = 100_000;

/// The keys in [`Table::LinksByDigest`] of a blob in the repositories with a prefix begin with this.
fn links_key(blob: &Digest, prefix: &str) -> Vec<u8> {
    [keys::digest(blob).as_slice(), prefix.as_bytes()].concat()
}

/// Whether a wanted repository links a blob. Searches a range of [`links_key`]s from its end.
fn has_link_in(
    records: &dyn Records,
    blob: &Digest,
    range: (&[u8], &[u8]),
    is_wanted: &dyn Fn(&RepositoryName) -> Result<bool, RecordsError>,
) -> Result<bool, RecordsError> {
    let name_offset = keys::digest(blob).len();
    let mut is_found = false;
    try_scan(records, Table::LinksByDigest, range, true, |key, _| {
        let name = parse_key_text(Table::LinksByDigest, &key[name_offset..])?;
        is_found = is_wanted(&name)?;
        Ok(go_on_if(!is_found))
    })?;
    Ok(is_found)
}

/// Like [`has_link_in`], for links that a manifest references.
fn has_user_in(
    records: &dyn Records,
    blob: &Digest,
    range: (&[u8], &[u8]),
    is_wanted: &dyn Fn(&RepositoryName) -> bool,
) -> Result<bool, RecordsError> {
    has_link_in(records, blob, range, &|name| Ok(is_wanted(name) && links::references(records, name, blob)? > 0))
}

/// Like [`has_user_in`], among all repositories.
fn has_user(
    records: &dyn Records,
    blob: &Digest,
    is_wanted: &dyn Fn(&RepositoryName) -> bool,
) -> Result<bool, RecordsError> {
    let from = links_key(blob, "");
    has_user_in(records, blob, (&from, &prefix_end(&from)), is_wanted)
}

fn has_one_link(records: &dyn Records, blob: &Digest) -> Result<bool, RecordsError> {
    let all = links_key(blob, "");
    Ok(scan_keys(records, Table::LinksByDigest, (&all, &prefix_end(&all)), 2)?.len() < 2)
}

/// The blobs that have lost the last reference of a repository.
#[derive(Debug, Default)]
pub struct Released {
    /// The size of those that no repository needs.
    pub freed: u64,
    /// The others, with their sizes.
    pub shared: Vec<(Digest, u64)>,
}

/// What a transaction has released, which has deleted manifests of `before`.
pub fn released(
    before: &dyn Records,
    transaction: &Transaction<'_>,
    caller: Option<&Caller>,
) -> Result<Released, RecordsError> {
    let mut released = Released::default();
    let Ok(scope) = ResolvedScope::of(before, &Scope { caller: caller.cloned(), patterns: BTreeSet::new() })? else {
        return Ok(released);
    };

    let mut seen = BTreeSet::new();
    for (table, key) in transaction.changed_keys(&[Table::Links]) {
        let (name, rest) = keys::after_repository(&key).ok_or_else(|| no_digest(table))?;
        let blob = keys::digest_at(rest).ok_or_else(|| no_digest(table))?;
        if links::references(transaction, &name, &blob)? > 0 || !seen.insert(blob) {
            continue;
        }

        let size = links::size_of(before, &blob)?;
        if has_user(transaction, &blob, &|name| scope.is_visible(name))? {
            released.shared.push((blob, size));
        } else {
            released.freed += size;
        }
    }
    Ok(released)
}

/// What a blob adds to a repository that needs it, and to the scope. It counts for the scope with its first repository there.
///
/// Each repository searches back only to the previous user in the scope, and only the first one searches further. So all repositories
/// together read each link of the blob at most a few times, however many are outside the scope. `counted` has the sizes of the blobs that
/// earlier repositories of the scope need. Base layers are among them, and take no search at all.
fn shares(
    records: &dyn Records,
    scope: &ResolvedScope,
    name: &RepositoryName,
    blob: &Digest,
    counted: &mut BTreeMap<Digest, u64>,
) -> Result<[Space; 2], RecordsError> {
    if let Some(size) = counted.get(blob) {
        return Ok([Space { shared: *size, ..Space::default() }, Space::default()]);
    }

    let size = links::size_of(records, blob)?;
    counted.insert(*blob, size);
    let own = Space { own: size, ..Space::default() };
    let shared = Space { shared: size, ..Space::default() };

    let first = links_key(blob, &scope.prefix);
    let this = links_key(blob, name.as_str());

    Ok(if has_one_link(records, blob)? {
        [own, own]
    } else if first < this && has_user_in(records, blob, (&first, &this), &|other| scope.has(other))? {
        [shared, Space::default()]
    } else if !has_user(records, blob, &|other| other != name && scope.is_visible(other))? {
        [own, own]
    } else if !has_user(records, blob, &|other| !scope.has(other) && scope.is_visible(other))? {
        [shared, own]
    } else {
        [shared, shared]
    })
}

/// Like [`shares`], for a blob that a repository has without an image. It counts for the scope only if no image there needs it.
fn unreferenced_shares(
    records: &dyn Records,
    scope: &ResolvedScope,
    name: &RepositoryName,
    blob: &Digest,
) -> Result<[Space; 2], RecordsError> {
    let unreferenced = Space { unreferenced: links::size_of(records, blob)?, ..Space::default() };
    if has_one_link(records, blob)? {
        return Ok([unreferenced, unreferenced]);
    }

    let has_it_too = |other: &RepositoryName| -> Result<bool, RecordsError> {
        match links::get(records, other, blob)? {
            Some(link) if scope.has(other) => is_unreferenced(records, other, blob, &link),
            _ => Ok(false),
        }
    };

    let first = links_key(blob, &scope.prefix);
    let this = links_key(blob, name.as_str());
    let is_counted = (first < this && has_link_in(records, blob, (&first, &this), &has_it_too)?)
        || has_user(records, blob, &|other| scope.has(other))?;
    Ok([unreferenced, if is_counted { Space::default() } else { unreferenced }])
}

impl Query for GetSpace {
    type Answer = AuthorizedAnswer<SpacePage>;
    const NAME: &'static str = "get_space";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let scope = match ResolvedScope::of(records, &self.scope)? {
            Ok(scope) => scope,
            Err(denial) => return Ok(Err(denial)),
        };

        let names = scope.candidates::<IgnoredAny>(
            records,
            (Table::Repositories, &[]),
            self.last.as_ref().map(|(name, _)| name),
        )?;
        let next = names.get(REPOSITORIES_PER_QUERY - 1).map(|(name, _)| (name.clone(), None));

        let mut page = SpacePage::default();
        let mut examined = 0;
        let mut counted = BTreeMap::new();
        let unfinished = self.last.clone().filter(|(_, blob)| blob.is_some());
        let all = unfinished.into_iter().chain(names.into_iter().map(|(name, _)| (name, None)));
        for (name, last) in all.filter(|(name, _)| scope.has(name)) {
            let prefix = keys::repository(&name);
            let mut space = Space::default();
            let from = last.map_or_else(|| prefix.clone(), |last| keys::successor(&keys::in_repository(&name, &last)));
            try_scan(records, Table::Links, (&from, &prefix_end(&prefix)), false, |key, value| {
                let blob = keys::digest_at(&key[prefix.len()..]).ok_or_else(|| no_digest(Table::Links))?;
                let link: Link = decode(Table::Links, value)?;
                let [of_repository, of_scope] = if link.references > 0 {
                    shares(records, &scope, &name, &blob, &mut counted)?
                } else if is_unreferenced(records, &name, &blob, &link)? {
                    unreferenced_shares(records, &scope, &name, &blob)?
                } else {
                    [Space::default(); 2]
                };
                space.add(of_repository);
                page.total.add(of_scope);

                examined += 1;
                page.next = (examined == BLOBS_PER_QUERY).then(|| (name.clone(), Some(blob)));
                Ok(go_on_if(page.next.is_none()))
            })?;

            page.repositories.push((name, space));
            if page.next.is_some() {
                return Ok(Ok(page));
            }
        }

        Ok(Ok(SpacePage { next, ..page }))
    }
}

impl Query for GetFreed {
    type Answer = Freed;
    const NAME: &'static str = "get_freed";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut named: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (name, reference) in &self.images {
            let (digest, tag) = match reference {
                Reference::Digest(digest) => (Some(*digest), None),
                Reference::Tag(tag) => (tags::get(records, name, tag)?.map(|record| record.digest), Some(tag)),
            };
            if let Some(digest) = digest {
                named.entry((name, digest)).or_default().extend(tag);
            }
        }

        trial::run(records, |transaction, entry| {
            for ((name, digest), going) in &named {
                if transaction.changes_since_savepoint() > MAX_TRIAL_CHANGES {
                    return Ok(Freed {
                        bytes: released(records, transaction, self.caller.as_ref())?.freed,
                        partial: true,
                    });
                }

                for tag in going {
                    // The tag of an attachment may have gone with its image.
                    if tags::get(transaction, name, tag)?.is_some() {
                        operations::tags::remove(transaction, entry, name, tag, digest)?;
                    }
                }

                if going.is_empty() || is_untagged(transaction, name, digest)? {
                    // What cannot be deleted frees nothing.
                    let deleted = images::delete_image(transaction, |_| *entry, name, digest, &mut Changed::default());
                    drop(catch_refusal(deleted)?);
                }
            }

            Ok(Freed { bytes: released(records, transaction, self.caller.as_ref())?.freed, partial: false })
        })
    }
}
