//! Answers the queries about scans and their queue.

use crate::queries::content::not_found;
use crate::queries::query::Query;
use crate::queries::scans::platforms;
use crate::queries::scans::running::Pullable;
use crate::records::listing::{MAX_SCANNED_RECORDS, list_page, parse_key_digest};
use crate::records::scans::{self, ScanRecord, ScanTableKey, Summary};
use crate::records::{links, manifests, tags};
use crate::tables::{Records, RecordsError, Table, go_on_if, keys, prefix_end, try_scan};
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::query::{Lookup, Page};
use roadstead_protocol::scan::queries::{
    GetSbom, GetScanStatus, GetScans, ListSboms, ListUnscanned, ListedSbom, NextScans, PlatformScan, ScanStatus,
    StoredSbom, Unscanned,
};
use roadstead_protocol::scan::{Lease, ScanState};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// The repositories of an image among which one with all its layers is looked for.
const MAX_SOURCES: usize = 16;

/// The digests in the keys of one kind.
fn digests(
    records: &dyn Records,
    kind: ScanTableKey,
    last: Option<&Digest>,
    limit: usize,
) -> Result<Page<Digest>, RecordsError> {
    list_page(records, Table::Scans, &[kind as u8], last.map(keys::digest).as_deref(), limit, |key, _| {
        parse_key_digest(Table::Scans, key)
    })
}

impl Query for GetScans {
    type Answer = Lookup<(Digest, Vec<PlatformScan>)>;
    const NAME: &'static str = "get_scans";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        let digest = match &self.reference {
            Reference::Digest(digest) => manifests::get(records, name, digest)?.map(|_| *digest),
            Reference::Tag(tag) => tags::get(records, name, tag)?.map(|record| record.digest),
        };
        let Some(digest) = digest else { return not_found(records, name) };
        let manifest = manifests::document(records, &digest)?;
        Ok(Lookup::Here((digest, platforms::of_image(records, std::slice::from_ref(name), digest, &manifest)?)))
    }
}

impl Query for GetScanStatus {
    type Answer = ScanStatus;
    const NAME: &'static str = "get_scan_status";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Some(summary) = Summary::load(records)? else { return Ok(ScanStatus::default()) };
        Ok(ScanStatus {
            is_enabled: true,
            is_sweeping: summary.is_sweeping,
            stalled_since: summary.has_pending().then_some(summary.progress),
            images: summary.images,
            assessed: summary.assessed,
            inventory: scans::inventory(records)?,
        })
    }
}

/// A repository that has all blobs of an image, or else any. A mirror fetches what it lacks.
fn source(records: &dyn Records, digest: &Digest) -> Result<Option<RepositoryName>, RecordsError> {
    let all = scans::places(records, digest, MAX_SOURCES)?;
    'names: for name in all.iter().filter(|_| all.len() > 1) {
        for blob in manifests::get(records, name, digest)?.iter().flat_map(|manifest| &manifest.blobs) {
            if links::served(records, name, blob)?.is_none() {
                continue 'names;
            }
        }
        return Ok(Some(name.clone()));
    }
    Ok(all.into_iter().next())
}

impl Query for NextScans {
    type Answer = Vec<(Digest, RepositoryName)>;
    const NAME: &'static str = "next_scans";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut found = Vec::new();
        let mut scanned = 0;
        let prefix = [ScanTableKey::Queue as u8];
        try_scan(records, Table::Scans, (&prefix, &prefix_end(&prefix)), false, |key, _| {
            // After the kind, the priority and the time.
            let digest = parse_key_digest(Table::Scans, key.get(10..).unwrap_or_default())?;
            let pending = scans::get(records, &digest)?.and_then(|record| record.pending);
            if pending.is_some_and(|it| it.not_before <= self.now && Lease::holder(it.lease, self.now).is_none()) {
                found.extend(source(records, &digest)?.map(|name| (digest, name)));
            }

            scanned += 1;
            Ok(go_on_if(found.len() < self.limit && scanned < MAX_SCANNED_RECORDS))
        })?;

        Ok(found)
    }
}

impl Query for ListSboms {
    /// With the digest after which the next page begins.
    type Answer = (Vec<ListedSbom>, Option<Digest>);
    const NAME: &'static str = "list_sboms";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let kind = if self.only_unmatched { ScanTableKey::Unmatched } else { ScanTableKey::Record };
        let page = digests(records, kind, self.last.as_ref(), self.limit)?;
        let mut found = Vec::new();
        for &digest in &page.items {
            if let Some(ScanRecord { read: Some(read), counts, assessment, is_unmatched, .. }) =
                scans::get(records, &digest)?
            {
                let repository = scans::places(records, &digest, 1)?.pop();
                found.push(ListedSbom { digest, read: read.into(), counts, assessment, is_unmatched, repository });
            }
        }
        Ok((found, page.items.last().copied().filter(|_| page.more)))
    }
}

impl Query for GetSbom {
    type Answer = Option<StoredSbom>;
    const NAME: &'static str = "get_sbom";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(scans::get(records, &self.digest)?.and_then(|record| record.read.map(Into::into)))
    }
}

impl Query for ListUnscanned {
    type Answer = AuthorizedAnswer<Unscanned>;
    const NAME: &'static str = "list_unscanned";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let pullable = match Pullable::of(records, self.caller.as_ref())? {
            Ok(pullable) => pullable,
            Err(denial) => return Ok(Err(denial)),
        };

        let mut found = Unscanned::default();
        let is_counted = pullable.is_everything();
        let counts = Summary::load(records)?.unwrap_or_default().images;
        let has_problems =
            counts.iter().any(|(state, count)| *count > 0 && *state != ScanState::Scanned && !state.is_pending());
        if !is_counted || (self.limit > 0 && has_problems) {
            let page = digests(records, ScanTableKey::Unscanned, None, MAX_SCANNED_RECORDS)?;
            found.is_partial = page.more && !is_counted;
            for digest in page.items {
                if is_counted && found.problems.len() == self.limit {
                    break;
                }

                let Some(name) = pullable.places(records, &digest)?.into_iter().next() else { continue };
                let scan = platforms::of_platform(records, digest)?;
                *found.images.entry(scan.state).or_default() += 1;
                if !scan.state.is_pending() && found.problems.len() < self.limit {
                    found.problems.push((name, scan));
                }
            }
        }

        if is_counted {
            found.images = counts;
        }
        found.scanned = found.images.remove(&ScanState::Scanned).or(is_counted.then_some(0));
        Ok(Ok(found))
    }
}
