//! From what clusters use to the platforms that are scanned, and from a platform to its tags and workloads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use super::{get, places, platforms};
use crate::db::keys;
use crate::db::records::{
    Records, RecordsError, Table, decode, exists, prefix_end, scan_prefix, scan_prefix_decoded, try_scan,
};
use crate::state::access::guard::{self, ResolvedCaller};
use crate::state::mirrors::definitions;
use crate::state::query::Query;
use crate::state::use_queries::names_without_host;
use crate::state::uses::{self, IMAGE_KEY};
use crate::state::{manifests, tags};
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::feature_level::DRAFT_LEVEL;
use roadstead_protocol::scan::queries::{ImagePlace, ListRunning, LocateImages, RunningImage, RunningPage};
use roadstead_protocol::uses::{FoundUse, ImageUse, UsedImage};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// The most repositories of an image, image indexes above it, tags of each, and clusters that use each name of it.
const MAX_RELATED: usize = 1000;
/// The most tags and uses that a place names.
const MAX_NAMED: usize = 100;
const USES_PER_PAGE: usize = if cfg!(test) { 3 } else { 2000 };

/// Which repositories a caller can pull. `None` is an administrator on the host.
pub(super) struct Pullable(Option<ResolvedCaller>);

impl Pullable {
    pub fn of(records: &dyn Records, caller: Option<&Caller>) -> Result<AuthorizedAnswer<Self>, RecordsError> {
        let resolved = caller.map(|caller| guard::resolve_caller(records, caller)).transpose()?;
        Ok(resolved.transpose().map(Self))
    }

    pub fn is_everything(&self) -> bool {
        self.0.as_ref().is_none_or(|caller| caller.check_administrator().is_ok())
    }

    fn has(&self, name: &RepositoryName) -> bool {
        self.0.as_ref().is_none_or(|caller| caller.check(Verb::Pull, name).is_ok())
    }

    pub fn places(&self, records: &dyn Records, digest: &Digest) -> Result<Vec<RepositoryName>, RecordsError> {
        let mut all = places(records, digest, MAX_RELATED)?;
        all.retain(|name| self.has(name));
        Ok(all)
    }
}

pub(super) fn has_uses(records: &dyn Records) -> Result<bool, RecordsError> {
    Ok(!scan_prefix(records, Table::Uses, &[IMAGE_KEY], 1)?.is_empty())
}

pub(super) struct Resolver<'r> {
    records: &'r dyn Records,
    mirrors: Vec<String>,
}

impl<'r> Resolver<'r> {
    pub fn new(records: &'r dyn Records) -> Result<Self, RecordsError> {
        Ok(Self { records, mirrors: definitions::names(records)? })
    }

    /// The platforms that a workload may run, without their counts. A tag can be in any mirror, since workloads name no host.
    pub fn platforms(&self, image: &UsedImage) -> Result<BTreeMap<Digest, RunningImage>, RecordsError> {
        let mut left = Vec::new();
        match image {
            UsedImage::Digest(digest) => left.push((*digest, None, None)),
            UsedImage::Tag { repository, tag } => {
                let prefixes = std::iter::once(String::new()).chain(self.mirrors.iter().map(|name| format!("{name}/")));
                let names = prefixes
                    .flat_map(|prefix| [format!("{prefix}{repository}"), format!("{prefix}library/{repository}")]);
                for name in names.filter_map(|name| name.parse::<RepositoryName>().ok()) {
                    left.extend(tags::get(self.records, &name, tag)?.map(|record| (record.digest, Some(name), None)));
                }
            }
        }
        let (mut found, mut visits) = (RunningPage::default(), 0);
        // With each the only repository that counts, and the image index that lists it.
        while let Some((digest, only, parent)) = left.pop().filter(|_| visits < MAX_RELATED) {
            visits += 1;
            let names = places(self.records, &digest, MAX_RELATED)?;
            if names.is_empty() {
                let children = platforms::document(self.records, &digest)?.manifests;
                left.extend(children.into_iter().map(|child| (child.digest, only.clone(), Some(digest))));
            }
            for name in names.into_iter().filter(|name| only.as_ref().is_none_or(|only| only == name)) {
                let is_listed = |parent| exists(self.records, Table::Parents, &keys::pair(&name, &digest, &parent));
                if parent.map_or(Ok(true), is_listed)? {
                    found.add(
                        digest,
                        RunningImage { repositories: vec![name], indexes: Vec::from_iter(parent), counts: None },
                    );
                }
            }
        }
        Ok(found.images)
    }
}

/// A platform in a repository, with what names it or an image index that lists it.
pub(super) fn place(
    records: &dyn Records,
    repository: RepositoryName,
    digest: Digest,
) -> Result<ImagePlace, RecordsError> {
    let above = with_parents(records, &repository, digest)?;
    let mut found = Vec::new();
    for digest in &above {
        found.extend(tags::tags_of(records, &repository, digest, MAX_RELATED)?);
    }
    let mut uses = Vec::new();
    if has_uses(records)? {
        let names = names_without_host(records, &repository, DRAFT_LEVEL)?;
        let by_tag = names
            .iter()
            .flat_map(|name| found.iter().map(|tag| UsedImage::Tag { repository: name.clone(), tag: tag.clone() }));
        for image in above.iter().copied().map(UsedImage::Digest).chain(by_tag) {
            let prefix = uses::key(IMAGE_KEY, &[&keys::used_image(&image)]);
            for (key, image) in scan_prefix_decoded::<ImageUse>(records, Table::Uses, &prefix, MAX_NAMED - uses.len())?
            {
                let cluster = String::from_utf8_lossy(&key[prefix.len()..]).into_owned();
                let reported = uses::cluster(records, &cluster)?.and_then(|record| record.reported);
                uses.push(FoundUse { cluster, reported, image });
            }
        }
    }
    found.truncate(MAX_NAMED);
    Ok(ImagePlace { digest, repository, indexes: above[1..].to_vec(), tags: found, uses })
}

/// A manifest, and then the image indexes above it.
pub fn with_parents(records: &dyn Records, name: &RepositoryName, digest: Digest) -> Result<Vec<Digest>, RecordsError> {
    let (mut all, mut seen, mut done) = (vec![digest], BTreeSet::new(), 0);
    while let Some(next) = all.get(done) {
        let prefix = keys::in_repository(name, next);
        let parents = scan_prefix(records, Table::Parents, &prefix, MAX_RELATED.saturating_sub(all.len()))?;
        all.extend(
            parents
                .iter()
                .filter_map(|(key, _)| keys::digest_at(&key[prefix.len()..]))
                .filter(|parent| seen.insert(*parent)),
        );
        done += 1;
    }
    Ok(all)
}

impl Query for ListRunning {
    type Answer = AuthorizedAnswer<RunningPage>;
    const NAME: &'static str = "list_running";

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let pullable = match Pullable::of(records, self.caller.as_ref())? {
            Ok(pullable) => pullable,
            Err(denial) => return Ok(Err(denial)),
        };
        let (mut page, mut images) = (RunningPage::default(), BTreeSet::new());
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
        let resolver = Resolver::new(records)?;
        for image in &images {
            let platforms = resolver.platforms(image)?;
            match image {
                UsedImage::Digest(digest) => page.foreign_digests += u64::from(!manifests::is_stored(records, digest)?),
                UsedImage::Tag { .. } => page.foreign_tags += u64::from(platforms.is_empty()),
            }
            for (digest, mut image) in platforms {
                image.repositories.retain(|name| pullable.has(name));
                if !image.repositories.is_empty() {
                    page.add(
                        digest,
                        RunningImage { counts: get(records, &digest)?.and_then(|record| record.counts), ..image },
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

    fn is_scan(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let pullable = match Pullable::of(records, self.caller.as_ref())? {
            Ok(pullable) => pullable,
            Err(denial) => return Ok(Err(denial)),
        };
        let mut found = Vec::new();
        for digest in &self.digests {
            if found.len() >= self.limit {
                break;
            }
            for name in pullable.places(records, digest)? {
                found.push(place(records, name, *digest)?);
            }
        }
        Ok(Ok(found))
    }
}
