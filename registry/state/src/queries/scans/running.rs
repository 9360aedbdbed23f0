//! Queries that find where scanned images are stored and which of them run, as far as the caller can pull them.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::features::access::guard::{self, ResolvedCaller};
use crate::features::places::{self, MAX_RELATED};
use crate::features::scans::running;
use crate::features::uses::resolver::TagResolver;
use crate::queries::query::Query;
use crate::records::listing::parse_key_text;
use crate::records::manifests;
use crate::records::scans::{self, ScanTableKey};
use crate::records::uses::IMAGE_KEY;
use crate::tables::prefixes::scan_prefixes;
use crate::tables::{Records, RecordsError, Table, decode, prefix_end, try_scan};
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::scan::queries::{ImagePlace, ListRunning, LocateImages, RunningImage, RunningPage};
use roadstead_protocol::uses::{ImageUse, UsedImage};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

const USES_PER_PAGE: usize = if cfg!(test) { 3 } else { 2000 };

/// Which repositories a caller can pull. `None` is an administrator on the host.
pub(super) struct Pullable(Option<ResolvedCaller>);

impl Pullable {
    pub fn of(records: &dyn Records, caller: Option<&Caller>) -> Result<AuthorizedAnswer<Self>, RecordsError> {
        Ok(guard::resolve_optional(records, caller)?.map(Self))
    }

    pub fn is_everything(&self) -> bool {
        self.0.as_ref().is_none_or(|caller| caller.check_administrator().is_ok())
    }

    pub fn has(&self, name: &RepositoryName) -> bool {
        self.0.as_ref().is_none_or(|caller| caller.check(Verb::Pull, name).is_ok())
    }

    pub fn places(&self, records: &dyn Records, digest: &Digest) -> Result<Vec<RepositoryName>, RecordsError> {
        let mut all = scans::places(records, digest, MAX_RELATED)?;
        all.retain(|name| self.has(name));
        Ok(all)
    }
}

impl Query for ListRunning {
    type Answer = AuthorizedAnswer<RunningPage>;
    const NAME: &'static str = "list_running";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let pullable = match Pullable::of(records, self.caller.as_ref())? {
            Ok(pullable) => pullable,
            Err(denial) => return Ok(Err(denial)),
        };

        let mut page = RunningPage::default();
        let mut images = BTreeSet::new();
        let from = self.last.as_deref().unwrap_or(&[IMAGE_KEY]);
        try_scan(records, Table::Uses, (from, &prefix_end(&[IMAGE_KEY])), false, |key, value| {
            let image = decode::<ImageUse>(Table::Uses, value)?.image;
            if images.len() == USES_PER_PAGE && !images.contains(&image) {
                page.next = Some(key.to_vec().into());
                return Ok(ControlFlow::Break(()));
            }
            images.insert(image);
            Ok(ControlFlow::Continue(()))
        })?;

        let mut resolver = TagResolver::new(images.len());
        for image in &images {
            let platforms = running::running_platforms(records, &mut resolver, image)?;
            match image {
                UsedImage::Digest(digest) => page.foreign_digests += u64::from(!manifests::is_stored(records, digest)?),
                UsedImage::Tag { .. } => page.foreign_tags += u64::from(platforms.is_empty()),
            }

            for (digest, mut image) in platforms {
                image.repositories.retain(|name| pullable.has(name));
                if !image.repositories.is_empty() {
                    let record = scans::get(records, &digest)?.unwrap_or_default();
                    page.add(
                        digest,
                        RunningImage { counts: record.counts, completeness: record.completeness(), ..image },
                    );
                }
            }
        }

        Ok(Ok(page))
    }
}

impl Query for LocateImages {
    type Answer = AuthorizedAnswer<Vec<ImagePlace>>;
    const NAME: &'static str = "locate_images";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let pullable = match Pullable::of(records, self.caller.as_ref())? {
            Ok(pullable) => pullable,
            Err(denial) => return Ok(Err(denial)),
        };

        let prefixes: Vec<_> = self.digests.iter().map(|digest| ScanTableKey::Place.key(digest)).collect();
        let mut platforms = Vec::new();
        for (digest, found) in self.digests.iter().zip(scan_prefixes(records, Table::Scans, &prefixes, usize::MAX)?) {
            if platforms.len() >= self.limit {
                break;
            }
            let names = found.iter().map(|(rest, _)| parse_key_text(Table::Scans, rest));
            let pulled = names.filter(|name| name.as_ref().map_or(true, |name| pullable.has(name)));
            for name in pulled.take(MAX_RELATED) {
                platforms.push((name?, *digest));
            }
        }

        places::describe(records, platforms).map(Ok)
    }
}
