//! Which images could be deleted to free space. What they would free is found by the plan of their deletion, so it is the figure of the
//! preview.

use std::collections::BTreeSet;

use crate::features::mirrors;
use crate::features::retention::usage::UsageReader;
use crate::queries::query::Query;
use crate::records::access::policies::{self, PoliciesInForce};
use crate::records::image_ranks::{self, List};
use crate::records::listing::MAX_SCANNED_RECORDS;
use crate::records::{manifests, repositories, tags};
use crate::tables::{Records, RecordsError, Table, go_on_if, keys, prefix_end, scan_map};
use roadstead_protocol::feature_level::OLDEST_SERVED_LEVEL;
use roadstead_protocol::image_list::{ImageFilter, ImageOrder, PlanDeletion};
use roadstead_protocol::space::{
    FindUnused, SuggestDeletions, Suggestion, SuggestionKind, SuggestionPage, UnusedImage, UnusedImages,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// The digests of so many images fit into the form that deletes them.
const MAX_UNUSED_IMAGES: usize = 500;
/// An image with so many tags is not suggested.
const MAX_IMAGE_TAGS: usize = 100;
/// Each repository and each manifest takes several lookups. The last repository of a query may exceed this.
const RECORDS_PER_QUERY: u64 = MAX_SCANNED_RECORDS as u64 / 20;

/// The largest tagged images. Until the index has ranked them, any manifests.
fn candidates(records: &dyn Records, query: &FindUnused) -> Result<Vec<Digest>, RecordsError> {
    if !image_ranks::is_complete(records)? {
        return manifests::digests(records, &query.repository, MAX_SCANNED_RECORDS);
    }
    let prefix = List::Tagged.prefix(&query.repository, ImageOrder::Size);
    let end = prefix_end(&prefix);
    scan_map(records, Table::ImageRanks, (&prefix, &end), true, MAX_SCANNED_RECORDS, |key, _| {
        image_ranks::sorted_digest(key)
    })
}

/// `None` if the image was used, or must stay.
fn unused_image(
    records: &dyn Records,
    query: &FindUnused,
    reader: &UsageReader,
    policies: &PoliciesInForce,
    digest: Digest,
) -> Result<Option<UnusedImage>, RecordsError> {
    let name = &query.repository;
    let Some(record) = manifests::get(records, name, &digest)? else { return Ok(None) };
    if record.time >= query.before || List::of(records, name, &digest, &record)? != Some(List::Tagged) {
        return Ok(None);
    }

    let names = tags::tags_of(records, name, &digest, MAX_IMAGE_TAGS)?;
    let mut pushed = record.time;
    for tag in &names {
        pushed = pushed.max(tags::get(records, name, tag)?.map(|tagged| tagged.time).unwrap_or_default());
    }
    let is_write_once = names.iter().any(|tag| policies.rules.is_write_once(name.as_str(), tag.as_str()));
    if pushed >= query.before || is_write_once || names.len() == MAX_IMAGE_TAGS {
        return Ok(None);
    }

    let usage = reader.read(records, name, &digest, None)?;
    if usage.protection().is_some() || usage.latest() >= query.before {
        return Ok(None);
    }

    let size = image_ranks::get(records, name, &digest)?.map(|rank| rank.size);
    Ok(Some(UnusedImage { digest, tags: names, size, pushed, pulled: usage.pulled }))
}

impl Query for FindUnused {
    /// `None` if there is no such repository.
    type Answer = Option<UnusedImages>;
    const NAME: &'static str = "find_unused";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        if !repositories::exists(records, &self.repository)? {
            return Ok(None);
        }

        let reader = UsageReader::new(records, self.now, OLDEST_SERVED_LEVEL)?;
        let policies = policies::in_force(records)?;
        let digests = candidates(records, self)?;

        let mut found = UnusedImages { images: Vec::new(), is_partial: digests.len() == MAX_SCANNED_RECORDS };
        for digest in digests {
            let Some(image) = unused_image(records, self, &reader, &policies, digest)? else { continue };
            if found.images.len() == MAX_UNUSED_IMAGES {
                found.is_partial = true;
                break;
            }
            found.images.push(image);
        }

        Ok(Some(found))
    }
}

/// Plans the deletion of some tagged images, or without `digests` that of all untagged ones. `None` if it frees nothing for any caller.
fn suggest(
    records: &dyn Records,
    query: &SuggestDeletions,
    name: &RepositoryName,
    digests: Option<BTreeSet<Digest>>,
) -> Result<Option<Suggestion>, RecordsError> {
    let (kind, filter) = if digests.is_some() {
        (SuggestionKind::Unused, ImageFilter::typed(""))
    } else {
        (SuggestionKind::Untagged, ImageFilter::Untagged)
    };
    let repository = name.clone();
    let deletion = PlanDeletion {
        repository,
        filter,
        digests,
        before: None,
        keeps_images: false,
        caller: None,
        now: query.now,
        step_start: Some(Vec::new()),
    };
    let plan = deletion.answer(records)?.ok();
    let Some(plan) = plan.filter(|plan| plan.freed_bytes > 0 || !plan.shared.is_empty()) else { return Ok(None) };

    let reader = UsageReader::new(records, query.now, OLDEST_SERVED_LEVEL)?;
    let mut pulled = None;
    for selected in &plan.selected {
        pulled = reader.read(records, name, &selected.digest, None)?.pulled.max(pulled);
    }
    Ok(Some(Suggestion {
        repository: deletion.repository,
        kind,
        bytes: plan.freed_bytes,
        shared: plan.shared,
        images: Some(plan.images),
        pulled,
        is_partial: plan.is_partial || plan.remaining > 0,
    }))
}

fn of_repository(
    records: &dyn Records,
    query: &SuggestDeletions,
    name: &RepositoryName,
) -> Result<Vec<Suggestion>, RecordsError> {
    let mut all = Vec::new();
    // A mirror evicts its images itself, and their deletion cannot be undone.
    if mirrors::definitions::push_refusal(records, name)?.is_some() {
        return Ok(all);
    }

    if image_ranks::counts(records, name)?.untagged > 0 || !image_ranks::is_complete(records)? {
        all.extend(suggest(records, query, name, None)?);
    }

    let search = FindUnused { repository: name.clone(), before: query.unused_before, now: query.now };
    let unused = search.answer(records)?.unwrap_or_default();
    if !unused.images.is_empty() {
        let digests = unused.images.iter().map(|image| image.digest).collect();
        let found = suggest(records, query, name, Some(digests))?;
        all.extend(found.map(|found| Suggestion { is_partial: found.is_partial || unused.is_partial, ..found }));
    }
    Ok(all)
}

impl Query for SuggestDeletions {
    type Answer = SuggestionPage;
    const NAME: &'static str = "suggest_deletions";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let from = self.last.as_ref().map(|last| keys::successor(last.as_str().as_bytes())).unwrap_or_default();
        let mut page = SuggestionPage::default();
        let mut examined = 0;
        repositories::visit_records(records, &from, "", &mut |name, repository| {
            page.suggestions.extend(of_repository(records, self, &name)?);
            examined += 1 + repository.manifests;
            page.next = (examined >= RECORDS_PER_QUERY).then_some(name);
            Ok(go_on_if(page.next.is_none()))
        })?;
        Ok(page)
    }
}
