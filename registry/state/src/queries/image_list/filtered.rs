//! Finds the images of one page of a list with a pattern. It walks the ranks of all images, and skips those that do not match.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::census::{Census, Totals};
use super::cursor::Cursor;
use super::matches::{MAX_FILTERED_TAGS, Search};
use crate::records::image_ranks::{self, List};
use crate::records::repositories::Repository;
use crate::tables::{RecordsError, Table, go_on_if, keys, prefix_end, try_scan};
use roadstead_protocol::image_list::ImageOrder;
use roadstead_protocol::retention::{NO_VERSION, version_key};
use roadstead_types::reference::Tag;

/// Looking up the tags of one image takes about as long as scanning so many tags.
const TAGS_PER_LOOKUP: u64 = 16;

/// An image of a list.
#[derive(Default)]
pub struct Row {
    pub sort_key: Vec<u8>,
    /// Those of its tags that match a pattern.
    pub tags: Vec<Tag>,
    /// Its sort key in the list without a pattern, if a walk of that list must not begin below it.
    pub rank: Vec<u8>,
}

pub struct FilteredList<'l> {
    search: Search<'l>,
    repository: &'l Repository,
    last: Option<&'l [u8]>,
    resume: Option<bytes::Bytes>,
    pub totals: Totals,
    census: Option<Arc<Census>>,
    /// How many images were looked up, and did not match.
    misses: u64,
}

/// Only the tags that match count as the versions of an image.
fn highest_version(tags: &[Tag]) -> Vec<u8> {
    tags.iter().map(|tag| version_key(tag.as_str())).max().unwrap_or_default()
}

impl<'l> FilteredList<'l> {
    pub fn new(search: Search<'l>, repository: &'l Repository, last: Option<&'l [u8]>) -> Result<Self, RecordsError> {
        let (totals, resume, census) = if let Some(Cursor { totals, resume }) = last.and_then(Cursor::read) {
            (totals, Some(resume), Census::cached(search, repository)?)
        } else {
            let census = Census::take(search, repository)?;
            (census.totals, None, Some(census))
        };
        Ok(Self { search, repository, last, resume, totals, census, misses: 0 })
    }

    /// The `next` of a page that ends with the sort key `last`. `rest` are the rows that it has left out.
    pub fn next(&self, last: &[u8], rest: &[Row]) -> Vec<u8> {
        let rank = rest.iter().map(|row| &row.rank).max().filter(|rank| !rank.is_empty());
        let resume = rank.map(|rank| keys::successor(rank)).unwrap_or_default();
        Cursor { totals: self.totals, resume: resume.into() }.write(last)
    }

    /// The next rows in their order: at least `wanted`, unless the list ends.
    pub fn rows(&mut self, order: ImageOrder, wanted: usize) -> Result<Vec<Row>, RecordsError> {
        if self.totals.images == 0 {
            return Ok(Vec::new());
        }
        if order != ImageOrder::Version {
            return self.in_rank_order(order, self.last, wanted, |_| Some(&[]));
        }

        let last_unversioned = self.last.and_then(|last| last.strip_prefix(NO_VERSION));
        let mut rows = Vec::new();
        if self.totals.has_versioned && last_unversioned.is_none() {
            rows = self.versioned(wanted)?;
        }

        // Images without a version come last, by their pushes.
        if self.totals.has_unversioned && rows.len() < wanted {
            let prefix = |tags: &[Tag]| (highest_version(tags) == NO_VERSION).then_some(NO_VERSION);
            rows.extend(self.in_rank_order(ImageOrder::Pushed, last_unversioned, wanted - rows.len(), prefix)?);
        }
        Ok(rows)
    }

    /// `prefix` says whether an image is taken, and what its sort key has before its rank.
    fn in_rank_order(
        &mut self,
        order: ImageOrder,
        below: Option<&[u8]>,
        wanted: usize,
        prefix: impl Fn(&[Tag]) -> Option<&'static [u8]>,
    ) -> Result<Vec<Row>, RecordsError> {
        let mut rows = Vec::new();
        self.walk(order, below, |rank, tags| {
            if let Some(prefix) = prefix(&tags).filter(|_| !tags.is_empty()) {
                rows.push(Row { sort_key: [prefix, rank].concat(), tags, rank: Vec::new() });
            }
            go_on_if(rows.len() < wanted)
        })?;
        Ok(rows)
    }

    /// An image is ranked by the highest of all its versions, so its place in this list is at its rank or below. It waits until the
    /// walk has passed that place.
    fn versioned(&mut self, wanted: usize) -> Result<Vec<Row>, RecordsError> {
        let last = self.last;
        let resume = self.resume.clone();
        let mut rows = Vec::new();
        let mut waiting = BTreeMap::new();

        self.walk(ImageOrder::Version, resume.as_deref(), |rank, tags| {
            if rank.starts_with(NO_VERSION) {
                return ControlFlow::Break(());
            }

            let version = highest_version(&tags);
            if !tags.is_empty() && version != NO_VERSION {
                let sort_key = [&version, image_ranks::push_key(rank)].concat();
                if last.is_none_or(|last| *sort_key < *last) {
                    waiting.insert(sort_key.clone(), Row { sort_key, tags, rank: rank.to_vec() });
                }
            }

            while let Some(highest) = waiting.last_entry().filter(|highest| highest.key().as_slice() >= rank) {
                rows.push(highest.remove());
            }
            go_on_if(rows.len() < wanted)
        })?;

        rows.extend(waiting.into_values().rev());
        Ok(rows)
    }

    /// Visits the tagged images below a rank, each with its rank and its matching tags.
    fn walk(
        &mut self,
        order: ImageOrder,
        below: Option<&[u8]>,
        mut visit: impl FnMut(&[u8], Vec<Tag>) -> ControlFlow<()>,
    ) -> Result<(), RecordsError> {
        let search = self.search;
        let prefix = List::Tagged.prefix(search.name, order);
        let to = below.map_or_else(|| prefix_end(&prefix), |below| [&prefix, below].concat());
        let mut examined = 0;

        try_scan(search.records, Table::ImageRanks, (&prefix, &to), true, |key, _| {
            examined += 1;
            if examined > MAX_FILTERED_TAGS {
                self.totals.is_partial = true;
                return Ok(ControlFlow::Break(()));
            }

            let rank = &key[prefix.len()..];
            let digest = image_ranks::sorted_digest(rank)?;
            if self.census.as_ref().is_some_and(|census| !census.may_contain(&digest)) {
                return Ok(visit(rank, Vec::new()));
            }

            // Where few images match, it is cheaper to read all tags once.
            let tags = search.tags_of(digest)?;
            self.misses += u64::from(tags.is_empty());
            if self.census.is_none() && self.misses * TAGS_PER_LOOKUP > self.repository.tags {
                self.census = Some(Census::take(search, self.repository)?);
            }
            Ok(visit(rank, tags))
        })
    }
}
