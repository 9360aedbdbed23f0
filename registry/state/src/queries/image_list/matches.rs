//! Finds the images of a repository that match a filter.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::records::image_ranks::{self, List};
use crate::records::listing::{MAX_SCANNED_RECORDS, no_digest, parse_key_digest, parse_key_text};
use crate::tables::{Records, RecordsError, Table, keys, prefix_end, try_scan};
use roadstead_protocol::feature_level::OLDEST_SERVED_LEVEL;
use roadstead_protocol::image_list::{ImageFilter, ImageOrder};
use roadstead_protocol::retention::is_attachment;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// The most tags that one query compares with a pattern.
pub(super) const MAX_FILTERED_TAGS: usize = 10 * MAX_SCANNED_RECORDS;

/// An image with those of its tags that match.
pub struct Match {
    pub digest: Digest,
    pub tags: Vec<Tag>,
    /// The `start` of a search that begins with this image.
    pub place: Vec<u8>,
}

/// How a search has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum SearchEnd {
    Complete,
    /// The visitor has stopped it.
    Stopped,
    /// It has examined as much as one query may, up to this place.
    Partial(Vec<u8>),
}

type Visited = Result<ControlFlow<()>, RecordsError>;

#[derive(Clone, Copy)]
pub struct Search<'s> {
    pub records: &'s dyn Records,
    pub name: &'s RepositoryName,
    pub filter: &'s ImageFilter,
}

impl Search<'_> {
    /// Visits the matches from the place `start` to the end, and then those before it. Tagged images come in the order of their
    /// digests, and untagged ones in that of their pushes.
    pub fn all(self, start: &[u8], mut visit: impl FnMut(Match) -> Visited) -> Result<SearchEnd, RecordsError> {
        let mut examined = 0;
        let before_start = (!start.is_empty()).then_some((&[][..], Some(start)));
        for range in [(start, None)].into_iter().chain(before_start) {
            let end = if *self.filter == ImageFilter::Untagged {
                self.untagged(range, &mut examined, &mut visit)?
            } else {
                self.tagged(range, &mut examined, &mut visit)?
            };
            if end != SearchEnd::Complete {
                return Ok(end);
            }
        }
        Ok(SearchEnd::Complete)
    }

    /// Visits the matches among some images.
    pub fn among(
        self,
        digests: &BTreeSet<Digest>,
        mut visit: impl FnMut(Match) -> Visited,
    ) -> Result<SearchEnd, RecordsError> {
        let mut examined = 0;
        for digest in digests {
            let place = keys::digest(digest);
            let end = if *self.filter == ImageFilter::Untagged {
                self.visit_if_untagged(*digest, &place, &mut visit)?
            } else {
                self.tagged((&place, Some(&prefix_end(&place))), &mut examined, &mut visit)?
            };
            if end != SearchEnd::Complete {
                return Ok(end);
            }
        }
        Ok(SearchEnd::Complete)
    }

    /// The tags of one image that match.
    pub fn tags_of(self, digest: Digest) -> Result<Vec<Tag>, RecordsError> {
        let mut tags = Vec::new();
        self.among(&BTreeSet::from([digest]), |found| {
            tags = found.tags;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(tags)
    }

    /// Scans the keys with a prefix, between two places, until `visit` returns another end than [`SearchEnd::Complete`].
    fn scan(
        self,
        (table, prefix): (Table, &[u8]),
        (from, to): (&[u8], Option<&[u8]>),
        mut visit: impl FnMut(&[u8]) -> Result<SearchEnd, RecordsError>,
    ) -> Result<SearchEnd, RecordsError> {
        let from = [prefix, from].concat();
        let to = to.map_or_else(|| prefix_end(prefix), |to| [prefix, to].concat());

        let mut end = SearchEnd::Complete;
        try_scan(self.records, table, (&from, &to), false, |key, _| {
            end = visit(&key[prefix.len()..])?;
            Ok(if end == SearchEnd::Complete { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(end)
    }

    fn tagged(
        self,
        range: (&[u8], Option<&[u8]>),
        examined: &mut usize,
        visit: &mut impl FnMut(Match) -> Visited,
    ) -> Result<SearchEnd, RecordsError> {
        let table = Table::TagsByDigest;
        // An image is visited when all of its tags are known.
        let mut current: Option<Match> = None;

        let end = self.scan((table, &keys::repository(self.name)), range, |key| {
            if let Some(found) = current.take_if(|found| !key.starts_with(&found.place))
                && visit(found)?.is_break()
            {
                return Ok(SearchEnd::Stopped);
            }

            let (digest, text) = keys::after_digest(key).ok_or_else(|| no_digest(table))?;
            let place = &key[..key.len() - text.len()];
            *examined += 1;
            if *examined > MAX_FILTERED_TAGS {
                return Ok(SearchEnd::Partial(place.to_vec()));
            }

            if str::from_utf8(text).is_ok_and(|text| self.filter.matches(text)) {
                let tag = parse_key_text(table, text)?;
                if !is_attachment(&tag, &digest, OLDEST_SERVED_LEVEL) {
                    let new = || Match { digest, tags: Vec::new(), place: place.to_vec() };
                    current.get_or_insert_with(new).tags.push(tag);
                }
            }
            Ok(SearchEnd::Complete)
        })?;

        let is_stopped = current.map(visit).transpose()?.is_some_and(|flow| flow.is_break());
        Ok(if is_stopped { SearchEnd::Stopped } else { end })
    }

    fn untagged(
        self,
        range: (&[u8], Option<&[u8]>),
        examined: &mut usize,
        visit: &mut impl FnMut(Match) -> Visited,
    ) -> Result<SearchEnd, RecordsError> {
        let is_ranked = image_ranks::is_complete(self.records)?;
        let (table, prefix) = if is_ranked {
            (Table::ImageRanks, List::Untagged.prefix(self.name, ImageOrder::Pushed))
        } else {
            (Table::Manifests, keys::repository(self.name))
        };

        self.scan((table, &prefix), range, |place| {
            *examined += 1;
            if *examined > MAX_SCANNED_RECORDS {
                return Ok(SearchEnd::Partial(place.to_vec()));
            }
            if !is_ranked {
                return self.visit_if_untagged(parse_key_digest(table, place)?, place, visit);
            }

            let found = Match { digest: image_ranks::sorted_digest(place)?, tags: Vec::new(), place: place.to_vec() };
            Ok(if visit(found)?.is_break() { SearchEnd::Stopped } else { SearchEnd::Complete })
        })
    }

    fn visit_if_untagged(
        self,
        digest: Digest,
        place: &[u8],
        visit: &mut impl FnMut(Match) -> Visited,
    ) -> Result<SearchEnd, RecordsError> {
        let is_stopped = image_ranks::is_untagged(self.records, self.name, &digest)?
            && visit(Match { digest, tags: Vec::new(), place: place.to_vec() })?.is_break();
        Ok(if is_stopped { SearchEnd::Stopped } else { SearchEnd::Complete })
    }
}
