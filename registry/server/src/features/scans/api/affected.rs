//! API operations over all images: which have an advisory or a package, and which fixable findings run.
//!
//! The inventory gives digests. The index adds where they are, as far as the caller can pull them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::wanted::{Match, Wanted};
use super::{MAX_LISTED_PROBLEMS, Overall, attached};
use crate::api::{ApiContext, ApiResult, Handler, compute};
use roadstead_api::scans::{
    self as api, Affected, AffectedImage, AffectedPackage, RunningAdvisory, RunningFindings, SimilarPackage,
};
use roadstead_api::uses::ImageUseBody;
use roadstead_core::admission::exceptions::{ExceptionScope, Exceptions};
use roadstead_core::admission::inventory::Findings;
use roadstead_core::admission::rules::Rules;
use roadstead_core::api_error::bad_request;
use roadstead_core::request_context::denied;
use roadstead_protocol::scan::queries::{ImagePlace, ListUnscanned, LocateImages};
use roadstead_protocol::uses::FoundUse;
use roadstead_scanner::PackageQuery;
use roadstead_scanner::inventory::PackageName;
use roadstead_types::digest::Digest;
use roadstead_types::finding::{Finding, Severity};
use roadstead_types::repository_name::RepositoryName;

/// A query gets a whole page, since the index finds many digests at a lower cost each. For a small page it gets more, which may be hidden.
const MIN_DIGESTS_PER_QUERY: usize = 1000;
const MAX_NAMED_REPOSITORIES: usize = 5;
/// The similar packages that are considered, and those that an answer has.
const MAX_SIMILAR_NAMES: usize = 30;
const MAX_SUGGESTIONS: usize = 8;

/// The place of a digest in the list: running ones come first.
type Position = (Reverse<bool>, Digest);

fn position(text: &str) -> ApiResult<Position> {
    let parsed = text
        .split_once('-')
        .and_then(|(is_running, digest)| Some((Reverse(is_running == "running"), digest.parse().ok()?)));
    parsed.ok_or_else(|| bad_request("last must be the `next` of the previous page"))
}

/// Packages that the caller may have meant. It names only those of images that the caller can pull.
async fn similar(context: ApiContext<'_>, findings: Findings, query: PackageQuery) -> ApiResult<Vec<SimilarPackage>> {
    let candidates = compute(move || {
        let mut all = BTreeMap::<_, Vec<Digest>>::new();
        for (image, packages) in findings.search(|inventory| inventory.by_similar_package(&query, MAX_SIMILAR_NAMES)) {
            for PackageName { name, version, .. } in packages {
                let version = query.has_version().then_some(version);
                let images = all.entry((query.distance(&name), SimilarPackage { name, version })).or_default();
                images.extend((images.len() < MIN_DIGESTS_PER_QUERY).then_some(image));
            }
        }
        all
    });

    let mut visible = Vec::new();
    for ((_, package), digests) in candidates.await?.into_iter().take(MAX_SIMILAR_NAMES) {
        let query = LocateImages { caller: context.caller(), digests, limit: 1 };
        visible.extend((!context.index.query(query).await?.map_err(denied)?.is_empty()).then_some(package));
        if visible.len() == MAX_SUGGESTIONS {
            break;
        }
    }

    Ok(visible)
}

/// `false` if a request would list no image, and with `or_similar` no similar package either. It needs neither the coverage nor the running
/// images, which are most of the cost of an answer.
pub async fn may_list(context: ApiContext<'_>, request: &api::ListAffected, or_similar: bool) -> ApiResult<bool> {
    let wanted = Wanted::of(request)?;
    let Some(query) = wanted.package.clone() else { return Ok(true) };
    let findings = context.admission().findings().await?;
    let searched = findings.clone();
    if compute(move || !wanted.search(&searched).is_empty()).await?
        || (or_similar && !similar(context, findings, query.clone()).await?.is_empty())
    {
        return Ok(true);
    }

    let unscanned = ListUnscanned { caller: None, limit: MAX_LISTED_PROBLEMS };
    let problems = context.index.query(unscanned).await?.map_err(denied)?.problems;
    let digests: Vec<_> = problems.iter().map(|(_, scan)| scan.digest).collect();
    Ok(digests.len() == MAX_LISTED_PROBLEMS || !attached::search(context, digests, &query).await?.is_empty())
}

impl Handler for api::ListAffected {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Affected> {
        let wanted = Wanted::of(&self)?;
        let last = self.last.as_deref().map(position).transpose()?;
        let problems = if wanted.package.is_some() { MAX_LISTED_PROBLEMS } else { 0 };
        let Overall { running, coverage, unscanned, .. } = context.overall(problems).await?;

        let findings = context.admission().findings().await?;
        let (mut matches, findings, wanted) = compute(move || (wanted.search(&findings), findings, wanted)).await?;
        if let Some(query) = &wanted.package {
            let unlisted =
                unscanned.problems.iter().map(|(_, scan)| scan.digest).filter(|it| !matches.contains_key(it));
            let claimed = attached::search(context, unlisted.collect(), query).await?;
            matches.extend(claimed.into_iter().map(|(digest, packages)| (digest, Match::Attached(packages))));
        }

        let position_of = |digest: &Digest| (Reverse(running.images.contains_key(digest)), *digest);
        let only_running = self.running == Some(true);
        let mut order: Vec<_> =
            matches.keys().map(position_of).filter(|it| Some(*it) > last && (it.0.0 || !only_running)).collect();
        order.sort();

        let mut places = Vec::<ImagePlace>::new();
        let limit = self.limit.0;
        for some in order.chunks(limit.max(MIN_DIGESTS_PER_QUERY)) {
            let digests = some.iter().map(|(_, digest)| *digest).collect();
            let query = LocateImages { caller: context.caller(), digests, limit: limit - places.len() };
            places.extend(context.index.query(query).await?.map_err(denied)?);
            if places.len() >= limit {
                break;
            }
        }

        // It names an image that the caller has just seen, and tells nothing about hidden ones.
        let next = places.last().filter(|_| places.len() >= limit).map(|last| {
            format!("{}-{}", if running.images.contains_key(&last.digest) { "running" } else { "stored" }, last.digest)
        });

        places.retain(|place| !only_running || !place.uses.is_empty());
        places.sort_by_key(|place| place.uses.is_empty());

        let similar = match wanted
            .package
            .filter(|_| places.is_empty() && last.is_none() && (!only_running || matches.is_empty()))
        {
            Some(query) => similar(context, findings.clone(), query).await?,
            None => Vec::new(),
        };

        let rules = Rules::current(context.index).await?;
        let found = places.iter().filter_map(|place| match matches.get(&place.digest)? {
            Match::Advisory(findings) => Some((place.digest, &place.repository, findings)),
            Match::Package(_) | Match::Attached(_) => None,
        });
        let exceptions = rules.exceptions.needs(context.index.time(), found).read(context.admission()).await?;
        let used = places.iter().filter(|place| !place.uses.is_empty()).map(|place| place.repository.clone());
        let with_names = context.with_named_workloads(used.collect()).await?;
        if !with_names.is_empty() && !context.is_administrator().await? {
            places.iter_mut().flat_map(|place| &mut place.uses).for_each(FoundUse::hide_foreign_workloads);
        }

        let images = places.into_iter().filter_map(|place| {
            Some(body(context, &findings, &exceptions, &with_names, matches.get(&place.digest)?, place))
        });
        let images = images.collect();
        Ok(Affected { images, next, coverage, similar })
    }
}

/// The severity of the worst finding of a package.
fn worst(findings: &[Finding], package: &PackageName) -> Option<Severity> {
    let own = findings.iter().filter(|finding| finding.package == package.name && finding.version == package.version);
    own.map(|finding| finding.severity).max()
}

/// `with_names` are the repositories whose workloads are named.
fn body(
    context: ApiContext<'_>,
    inventory: &Findings,
    exceptions: &Exceptions,
    with_names: &BTreeSet<RepositoryName>,
    found: &Match,
    place: ImagePlace,
) -> AffectedImage {
    let ImagePlace { digest, repository, indexes, tags, uses, is_partial } = place;
    let digests = [indexes.as_slice(), &[digest]].concat();
    let scope = ExceptionScope { repository: &repository, digests: &digests, now: context.index.time() };

    let package = |name: &String, version: &String| AffectedPackage {
        name: name.clone(),
        version: version.clone(),
        attached: false,
        severity: None,
        fixed: None,
        exception: None,
    };
    let of_finding = |finding: &Finding| AffectedPackage {
        severity: Some(finding.severity),
        fixed: finding.fixed.clone(),
        exception: exceptions.of_finding(finding, scope).map(str::to_owned),
        ..package(&finding.package, &finding.version)
    };

    let mut uses: Vec<ImageUseBody> = uses.into_iter().map(Into::into).collect();
    uses.iter_mut().filter(|_| !with_names.contains(&repository)).for_each(ImageUseBody::hide_workloads);

    AffectedImage {
        packages: match found {
            Match::Advisory(findings) => findings.iter().map(of_finding).collect(),
            Match::Package(packages) => {
                let findings = inventory.of(&digest).unwrap_or_default();
                let marked = |it: &PackageName| AffectedPackage {
                    severity: worst(&findings, it),
                    ..package(&it.name, &it.version)
                };
                packages.iter().map(marked).collect()
            }
            Match::Attached(packages) => {
                packages.iter().map(|it| AffectedPackage { attached: true, ..package(&it.name, &it.version) }).collect()
            }
        },
        repository: repository.to_string(),
        digest: digest.to_string(),
        indexes: indexes.iter().map(ToString::to_string).collect(),
        tags: tags.iter().map(ToString::to_string).collect(),
        uses,
        partial: is_partial,
    }
}

impl Handler for api::ListRunningFindings {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<RunningFindings> {
        Box::pin(context.running_findings(|finding| finding.fixed.is_some(), self.limit.0)).await
    }
}

impl ApiContext<'_> {
    /// The advisories of the wanted findings in running images, the worst first.
    pub(crate) async fn running_findings(
        self,
        is_wanted: fn(&Finding) -> bool,
        limit: usize,
    ) -> ApiResult<RunningFindings> {
        let Overall { running, coverage, .. } = self.overall(0).await?;

        let findings = self.admission().findings().await?;
        let rules = Rules::current(self.index).await?;
        let now = self.index.time();
        let places = running.images.iter().flat_map(|(digest, it)| it.repositories.iter().map(|name| (*digest, name)));
        let found = places.map(|(digest, name)| (digest, name, findings.of(&digest).unwrap_or_default()));
        let exceptions = rules.exceptions.needs(now, found).read(self.admission()).await?;

        let mut advisories: Vec<_> = compute(move || {
            let mut all = BTreeMap::<String, RunningAdvisory>::new();
            for (digest, image) in running.images.iter().filter(|(_, image)| image.counts.is_some()) {
                let digests = [image.indexes.as_slice(), &[*digest]].concat();
                let mut counted = BTreeSet::new();
                for finding in findings.of(digest).into_iter().flatten().filter(is_wanted) {
                    let is_excepted = image.repositories.iter().all(|repository| {
                        exceptions.of_finding(&finding, ExceptionScope { repository, digests: &digests, now }).is_some()
                    });

                    let new = || RunningAdvisory {
                        finding: finding.clone(),
                        images: 0,
                        repositories: Vec::new(),
                        excepted: true,
                    };
                    let advisory = all.entry(finding.advisory.clone()).or_insert_with(new);
                    advisory.images += u64::from(counted.insert(finding.advisory.clone()));
                    advisory.excepted &= is_excepted;

                    for name in image.repositories.iter().map(ToString::to_string) {
                        if advisory.repositories.len() < MAX_NAMED_REPOSITORIES
                            && !advisory.repositories.contains(&name)
                        {
                            advisory.repositories.push(name);
                        }
                    }
                    if finding.severity > advisory.finding.severity {
                        advisory.finding = finding;
                    }
                }
            }
            all.into_values().collect()
        })
        .await?;

        advisories.sort_by_key(|it| (it.excepted, Reverse(it.finding.severity), Reverse(it.images)));
        let total = advisories.len() as u64;
        advisories.truncate(limit);
        Ok(RunningFindings { advisories, total, coverage })
    }
}
