//! What the repositories hold and could give up, in a form from which each caller's share follows without the repositories that it cannot
//! see.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::BytesByKind;
use crate::{Index, IndexError};
use roadstead_protocol::retention::DAY_MS;
use roadstead_protocol::space::{
    BlobBytes, Holders, HoldersPage, ListBlobHolders, SpaceKind, SuggestDeletions, Suggestion, SuggestionKind,
    UNUSED_DAYS,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

#[derive(Debug, Default)]
pub struct RepositorySpace {
    /// Blobs with the same holders are added up.
    blobs: BTreeMap<Holders, BlobBytes>,
    /// Each repository that holds a blob. That includes deleted ones, while they can be restored.
    pub names: BTreeSet<RepositoryName>,
    /// The images that could be deleted, whether that frees something for a caller or not.
    deletions: Vec<Suggestion>,
    /// The holders of each blob in [`Suggestion::shared`].
    shared: HashMap<Digest, Arc<Holders>>,
}

/// The blobs of some repositories, each counted once.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Share {
    pub in_store: BytesByKind,
    pub in_index: u64,
}

impl RepositorySpace {
    /// What the store would hold if only these repositories existed.
    pub fn share(&self, is_visible: impl Fn(&RepositoryName) -> bool) -> Share {
        let mut share = Share::default();
        for (holders, bytes) in &self.blobs {
            if let Some(kind) = holders.iter().filter(|(name, _)| is_visible(name)).map(|(_, kind)| *kind).min() {
                *share.in_store.entry(kind).or_default() += bytes.in_store;
                share.in_index += bytes.in_index;
            }
        }
        share
    }

    /// What could go in the repositories that `is_wanted`, if only the visible ones existed. The one that frees the most comes first.
    pub fn suggestions(
        &self,
        is_visible: impl Fn(&RepositoryName) -> bool,
        is_wanted: impl Fn(&RepositoryName) -> bool,
    ) -> Vec<Suggestion> {
        let mut all = self.restorable(&is_visible);
        all.retain(|found| is_wanted(&found.repository));

        for found in self.deletions.iter().filter(|found| is_wanted(&found.repository)) {
            let is_user = |(name, kind): &(RepositoryName, SpaceKind)| {
                matches!(kind, SpaceKind::InUse | SpaceKind::Mirrored) && *name != found.repository && is_visible(name)
            };
            let is_needed = |blob: &Digest| self.shared.get(blob).is_some_and(|holders| holders.iter().any(is_user));
            let unneeded: u64 = found.shared.iter().filter(|(blob, _)| !is_needed(blob)).map(|(_, size)| size).sum();

            let repository = found.repository.clone();
            all.push(Suggestion { repository, bytes: found.bytes + unneeded, shared: Vec::new(), ..*found });
        }

        all.retain(|found| found.bytes > 0);
        all.sort_by_key(|found| Reverse(found.bytes));
        all
    }

    /// For each repository, the blobs that only its deleted images hold.
    fn restorable(&self, is_visible: &impl Fn(&RepositoryName) -> bool) -> Vec<Suggestion> {
        let mut sums: BTreeMap<&RepositoryName, u64> = BTreeMap::new();
        for (holders, bytes) in &self.blobs {
            let mut visible = holders.iter().filter(|(name, _)| is_visible(name));
            if let Some((name, SpaceKind::Restorable)) = visible.next()
                && visible.next().is_none()
            {
                *sums.entry(name).or_default() += bytes.in_store;
            }
        }

        let suggestion = |(name, bytes): (&RepositoryName, u64)| Suggestion {
            repository: name.clone(),
            kind: SuggestionKind::Restorable,
            bytes,
            shared: Vec::new(),
            images: None,
            pulled: None,
            is_partial: false,
        };
        sums.into_iter().map(suggestion).collect()
    }

    /// Makes all holders share one copy of each name.
    fn intern(&mut self, mut holders: Holders) -> Holders {
        for (name, _) in &mut holders {
            if let Some(known) = self.names.get(&*name) {
                name.clone_from(known);
            } else {
                self.names.insert(name.clone());
            }
        }
        holders
    }

    /// Keeps the holders of single blobs only if they are `wanted`.
    fn add_page(&mut self, page: HoldersPage, wanted: &HashSet<Digest>) {
        for (holders, bytes) in page.blobs {
            let holders = self.intern(holders);
            self.blobs.entry(holders).or_default().add(bytes);
        }

        for (holders, blobs) in page.shared {
            let holders = Arc::new(self.intern(holders));
            let blobs = blobs.into_iter().filter(|blob| wanted.contains(blob));
            self.shared.extend(blobs.map(|blob| (blob, Arc::clone(&holders))));
        }
    }
}

async fn find_deletions(index: &Index) -> Result<Vec<Suggestion>, IndexError> {
    let now = index.time();
    let mut all = Vec::new();
    let mut last = None;
    loop {
        let page = index.query(SuggestDeletions { last, unused_before: now.before(UNUSED_DAYS * DAY_MS), now }).await?;
        all.extend(page.suggestions);
        last = page.next;
        if last.is_none() {
            return Ok(all);
        }
    }
}

pub async fn measure(index: &Index) -> Result<RepositorySpace, IndexError> {
    let deletions = find_deletions(index).await?;
    let wanted: HashSet<Digest> = deletions.iter().flat_map(|found| &found.shared).map(|(blob, _)| *blob).collect();

    let mut space = RepositorySpace { deletions, ..RepositorySpace::default() };
    let mut last = None;
    loop {
        let page = index.query(ListBlobHolders { last }).await?;
        last = page.next;
        space.add_page(page, &wanted);
        if last.is_none() {
            return Ok(space);
        }
    }
}
