//! The list of the images of a repository. A page is read from their ranks. Until those are complete, a list is sorted in memory.

mod census;
mod cursor;
mod filtered;
pub(super) mod matches;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::features::retention::usage::UsageReader;
use crate::queries::browse::lists::MAX_PART_MANIFEST_BYTES;
use crate::queries::image_summary::ManifestReader;
use crate::queries::query::Query;
use crate::records::access::policies::{self, PoliciesInForce};
use crate::records::image_ranks::{self, List, Rank};
use crate::records::{manifests, repositories, settings, tags};
use crate::tables::{Records, RecordsError, Table, keys, load, prefix_end, scan_map};
use filtered::{FilteredList, Row};
use matches::{Match, Search, SearchEnd};
use roadstead_protocol::feature_level::OLDEST_SERVED_LEVEL;
use roadstead_protocol::image_list::{
    ImageFilter, ImageList, ImageOrder, ListImages, ListedImage, ListedTag, Restoration,
};
use roadstead_protocol::retention::version_key;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;

/// The most tags that are listed for one image. A page ends early after ten times as many.
const MAX_IMAGE_TAGS: usize = 100;

/// The highest rows of a list below `last`.
fn ranked(records: &dyn Records, prefix: &[u8], last: Option<&[u8]>, limit: usize) -> Result<Vec<Row>, RecordsError> {
    let to = last.map_or_else(|| prefix_end(prefix), |last| [prefix, last].concat());
    let row = |key: &[u8]| Row { sort_key: key[prefix.len()..].to_vec(), ..Row::default() };
    scan_map(records, Table::ImageRanks, (prefix, &to), true, limit, |key, _| Ok(row(key)))
}

/// Reads one page.
struct Lister<'q> {
    records: &'q dyn Records,
    query: &'q ListImages,
    manifests: ManifestReader<'q>,
    usage: UsageReader,
    policies: PoliciesInForce,
}

impl Lister<'_> {
    /// Like [`ranked`], without stored ranks. Also counts the matches in `page`.
    fn sort(&self, search: Search<'_>, page: &mut ImageList) -> Result<Vec<Row>, RecordsError> {
        let ListImages { order, last, .. } = self.query;
        let mut rows = Vec::new();
        let end = search.all(&[], |Match { digest, tags, .. }| {
            page.matching += 1;
            let version = tags.iter().max_by_key(|tag| version_key(tag.as_str())).cloned();
            let key = self.unstored_rank(&digest)?.map(|rank| Rank { version, ..rank }.sort_key(*order, &digest));
            if let Some(sort_key) = key.filter(|key| last.as_ref().is_none_or(|last| key < last)) {
                rows.push(Row { sort_key, tags, ..Row::default() });
            }
            Ok(ControlFlow::Continue(()))
        })?;

        page.is_partial = end != SearchEnd::Complete;
        rows.sort_unstable_by(|one, other| other.sort_key.cmp(&one.sort_key));
        Ok(rows)
    }

    /// Adds rows to a page until it is full. Returns how many it has taken.
    fn fill(&mut self, page: &mut ImageList, rows: &mut [Row]) -> Result<usize, RecordsError> {
        let mut tag_count = 0;
        for (taken, row) in rows.iter_mut().enumerate() {
            if taken == self.query.limit
                || tag_count >= 10 * MAX_IMAGE_TAGS
                || self.manifests.bytes > MAX_PART_MANIFEST_BYTES
            {
                return Ok(taken);
            }

            let digest = image_ranks::sorted_digest(&row.sort_key)?;
            let image = self.image(&digest, std::mem::take(&mut row.tags))?;
            tag_count += image.as_ref().map_or(0, |image| image.tags.len());
            page.images.extend(image);
        }
        Ok(rows.len())
    }

    fn unstored_rank(&self, digest: &Digest) -> Result<Option<Rank>, RecordsError> {
        let records = self.records;
        let name = &self.query.repository;
        let Some(record) = manifests::get(records, name, digest)? else { return Ok(None) };
        let is_by_size = self.query.order == ImageOrder::Size;
        let summary = if is_by_size { ManifestReader::new(records, name).summarize(digest)? } else { None };
        let pulled = load(records, Table::Pulls, &keys::in_repository(name, digest))?;
        let size = summary.map_or(0, |image| image.size);
        Ok(Some(Rank { list: None, version: None, pushed: record.time, pulled, size }))
    }

    /// `names` are the tags that must not be left out if the image has too many.
    fn image(&mut self, digest: &Digest, mut names: Vec<Tag>) -> Result<Option<ListedImage>, RecordsError> {
        let records = self.records;
        let name = &self.query.repository;
        let (Some(record), Some(summary)) = (manifests::get(records, name, digest)?, self.manifests.summarize(digest)?)
        else {
            return Ok(None);
        };

        names.extend(tags::tags_of(records, name, digest, MAX_IMAGE_TAGS + 1)?);
        let has_more_tags = names.iter().collect::<BTreeSet<_>>().len() > MAX_IMAGE_TAGS;
        if has_more_tags {
            names.extend(image_ranks::get(records, name, digest)?.and_then(|rank| rank.version));
        }
        names.sort_by_cached_key(|tag| {
            (!self.query.filter.matches(tag.as_str()), Reverse(version_key(tag.as_str())), tag.clone())
        });
        names.dedup();

        let mut listed = Vec::new();
        for tag in names.into_iter().take(MAX_IMAGE_TAGS) {
            let stored = tags::get(records, name, &tag)?;
            let expires = stored.as_ref().and_then(|stored| stored.notice.as_ref()).map(|notice| notice.at);
            let restored = stored
                .filter(|stored| stored.is_restored)
                .map(|stored| Restoration { time: stored.pushed(), who: stored.who });
            listed.push(ListedTag {
                is_write_once: self.policies.rules.is_write_once(name.as_str(), tag.as_str()),
                expires,
                restored,
                tag,
            });
        }

        Ok(Some(ListedImage {
            summary,
            tags: listed,
            has_more_tags,
            pushed: record.time,
            who: record.who,
            pulled: load(records, Table::Pulls, &keys::in_repository(name, digest))?,
            is_running: self.usage.has_uses && self.usage.read(records, name, digest, None)?.is_running,
        }))
    }
}

impl Query for ListImages {
    /// `None` if there is no such repository.
    type Answer = Option<ImageList>;
    const NAME: &'static str = "list_images";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        let Some(repository) = repositories::get(records, name)? else { return Ok(None) };

        let usage = UsageReader::new(records, settings::time(records)?, OLDEST_SERVED_LEVEL)?;
        let policies = policies::in_force(records)?;
        let mut lister =
            Lister { records, query: self, manifests: ManifestReader::new(records, name), usage, policies };

        let is_ranked = image_ranks::is_complete(records)?;
        let mut counts = image_ranks::counts(records, name)?;
        let mut page =
            ImageList { counts: is_ranked.then_some(counts), bytes: repository.bytes, ..ImageList::default() };

        let search = Search { records, name, filter: &self.filter };
        let last = self.last.as_deref();
        let wanted = self.limit.saturating_add(1);
        let mut filtered = None;
        let mut rows = if !is_ranked {
            lister.sort(search, &mut page)?
        } else if self.filter.is_pattern() {
            let list = filtered.insert(FilteredList::new(search, &repository, last)?);
            let rows = list.rows(self.order, wanted)?;
            page.matching = list.totals.images;
            page.is_partial = list.totals.is_partial;
            rows
        } else {
            let list = if self.filter == ImageFilter::Untagged { List::Untagged } else { List::Tagged };
            page.matching = *list.count_in(&mut counts);
            ranked(records, &list.prefix(name, self.order), last, wanted)?
        };

        let taken = lister.fill(&mut page, &mut rows)?;
        let (shown, rest) = rows.split_at(taken);
        page.next = shown.last().filter(|_| !rest.is_empty()).map(|row| match &filtered {
            Some(list) => list.next(&row.sort_key, rest),
            None => row.sort_key.clone(),
        });
        Ok(Some(page))
    }
}
