//! API operations on what uses images: the clusters that report it, and the answer to "may this be deleted?".

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{ApiContext, ApiResult, Handler, check_name, missing};
use roadstead_api::uses::{self as api, ClusterReport, ImageUsage, ReportedImage, ReportingCluster};
use roadstead_core::api_error::ApiError;
use roadstead_index::IndexError;
use roadstead_protocol::browse::without_host;
use roadstead_protocol::command::{Command, Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::uses::{
    ForgetImageUsage, FoundUse, GetImageUsage, ImageUse, ListClusters, ListUsedImages, MAX_NAMED_REPOSITORIES,
    MAX_NAMED_WORKLOADS, MAX_REPORTED_USES, MAX_WORKLOAD_NAME_BYTES, ReportImageUsage, UsedImage,
};
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;
use roadstead_types::repository_name::RepositoryName;

/// The most bytes of a list of used images: 100,000 images with their workloads.
const MAX_REPORT_BYTES: usize = 32 << 20;

/// The most uses in one response.
const MAX_LISTED_USES: usize = 100;

/// How often a report starts again when another one has changed the list meanwhile.
const MAX_REPORT_ATTEMPTS: usize = 3;

impl ApiContext<'_> {
    /// What uses an image, or anything in a repository.
    pub async fn uses(&self, image: &ImageName) -> Result<ImageUsage, ApiError> {
        let digest = if image.reference().is_some() { Some(self.resolve(image).await?) } else { None };
        let query = GetImageUsage { repository: image.repository.clone(), digest, limit: MAX_LISTED_USES };
        let mut found = self.query(query).await?;
        // A mistyped name must not look like an image that nothing uses.
        if found.is_repository_unknown && found.uses.is_empty() {
            let what = if digest.is_some() { "image" } else { "repository" };
            return Err(missing(format!("there is no {what} {image}")));
        }

        if found.uses.iter().any(|used| !used.foreign.is_empty()) && !self.is_administrator().await? {
            found.uses.iter_mut().for_each(FoundUse::hide_foreign_workloads);
        }
        let mut found = ImageUsage::from(found);
        if !found.uses.is_empty() && self.with_named_workloads([image.repository.clone()].into()).await?.is_empty() {
            found.uses.iter_mut().for_each(api::ImageUseBody::hide_workloads);
        }
        Ok(found)
    }
}

impl Handler for api::GetImageUsage {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<ImageUsage> {
        context.uses(&self.image).await
    }
}

impl Handler for api::ListClusters {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::ClusterList> {
        let clusters = context.index.query(ListClusters).await?;
        Ok(api::ClusterList { clusters: clusters.into_iter().map(ReportingCluster::from).collect() })
    }
}

/// The image in a report. The host of its name does not matter, because nodes can be configured to pull from any host here.
/// `None` if the text is no image, such as a placeholder in a workload that cannot start.
fn parse_image(text: &str) -> Option<UsedImage> {
    // What runs counts, whatever the tag was at that time.
    if let Ok(digest) = text.rsplit('@').next()?.parse() {
        return Some(UsedImage::Digest(digest));
    }
    let image: ImageName = without_host(text).parse().ok()?;
    Some(UsedImage::Tag { repository: image.repository, tag: image.tag.or_else(|| "latest".parse().ok())? })
}

/// The repository in the name of an image. `None` for a bare digest, which is how the operator reports what a Pod runs.
fn parse_repository(text: &str) -> Option<RepositoryName> {
    let name = text.split('@').next().filter(|name| name.parse::<Digest>().is_err())?;
    Some(without_host(name).parse::<ImageName>().ok()?.repository)
}

/// The repositories that each workload of a report names.
fn repositories_by_workload(report: &ClusterReport) -> BTreeMap<&str, BTreeSet<RepositoryName>> {
    let mut all: BTreeMap<&str, BTreeSet<RepositoryName>> = BTreeMap::new();
    for ReportedImage { image, workloads } in &report.images {
        let Some(repository) = parse_repository(image) else { continue };
        for workload in workloads {
            all.entry(workload).or_default().insert(repository.clone());
        }
    }
    all
}

/// Adds a workload to the use of an image. Returns its place, unless it is only counted.
fn add_workload(used: &mut ImageUse, workload: &str) -> Option<usize> {
    let workload = &workload[..workload.floor_char_boundary(MAX_WORKLOAD_NAME_BYTES)];
    if let Some(place) = used.workloads.iter().position(|known| known == workload) {
        return Some(place);
    }
    if used.workloads.len() == MAX_NAMED_WORKLOADS {
        used.more += 1;
        return None;
    }

    used.workloads.push(workload.to_owned());
    Some(used.workloads.len() - 1)
}

/// Joins the images of a report that mean the same. Skips invalid ones: one broken workload must not leave all others unprotected.
fn parse_report(report: &ClusterReport) -> BTreeMap<UsedImage, ImageUse> {
    let named = repositories_by_workload(report);
    let mut all: BTreeMap<UsedImage, ImageUse> = BTreeMap::new();
    for ReportedImage { image, workloads } in &report.images {
        let Some(image) = parse_image(image) else { continue };
        let is_digest = matches!(image, UsedImage::Digest(_));
        let used = all.entry(image.clone()).or_insert_with(|| ImageUse::of(image));

        for workload in workloads {
            let Some(place) = add_workload(used, workload).filter(|_| is_digest) else { continue };
            for repository in named.get(workload.as_str()).into_iter().flatten().take(MAX_NAMED_REPOSITORIES) {
                if used.repositories.len() < MAX_NAMED_REPOSITORIES || used.repositories.contains_key(repository) {
                    used.repositories.entry(repository.clone()).or_default().insert(place);
                }
            }
        }
    }
    all
}

/// The images in the list of a cluster.
async fn stored_uses(context: &ApiContext<'_>, cluster: &str) -> Result<BTreeMap<UsedImage, ImageUse>, IndexError> {
    let mut all = BTreeMap::new();
    let mut last = None;
    loop {
        let query = ListUsedImages { cluster: cluster.to_owned(), last, limit: MAX_REPORTED_USES };
        let page = context.index.query(query).await?;
        last = page.items.last().map(|used| used.image.clone());
        all.extend(page.items.into_iter().map(|used| (used.image.clone(), used)));
        if !page.more {
            return Ok(all);
        }
    }
}

impl Handler for api::PutClusterImageUsage {
    const MAX_BODY_BYTES: usize = MAX_REPORT_BYTES;

    async fn handle(self, context: ApiContext<'_>, body: ClusterReport) -> ApiResult {
        let cluster = &self.cluster;
        check_name("cluster", cluster)?;

        let mut wanted = parse_report(&body);
        if context.level().await? < RELEASE_0_5_LEVEL {
            for used in wanted.values_mut() {
                used.repositories.clear();
            }
        }

        for attempt in 1.. {
            match replace(&context, cluster, &wanted).await {
                Err(IndexError::Refused { refusal: Refusal::Outdated, .. }) if attempt < MAX_REPORT_ATTEMPTS => {}
                result => {
                    result?;
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Changes the list of a cluster to what is wanted. New images come first, so that none is without protection in between.
async fn replace(
    context: &ApiContext<'_>,
    cluster: &str,
    wanted: &BTreeMap<UsedImage, ImageUse>,
) -> Result<(), IndexError> {
    let clusters = context.index.query(ListClusters).await?;
    let mut revision = clusters.iter().find(|known| known.cluster == cluster).map_or(0, |known| known.revision);

    let stored = stored_uses(context, cluster).await?;
    let mut put: Vec<_> = wanted.values().filter(|used| stored.get(&used.image) != Some(used)).cloned().collect();
    let mut remove: Vec<_> = stored.into_keys().filter(|image| !wanted.contains_key(image)).collect();

    loop {
        let now: Vec<_> = put.drain(..put.len().min(MAX_REPORTED_USES)).collect();
        let gone: Vec<_> = remove.drain(..remove.len().min(MAX_REPORTED_USES - now.len())).collect();
        let is_complete = put.is_empty() && remove.is_empty();

        let report = ReportImageUsage { cluster: cluster.to_owned(), revision, put: now, remove: gone, is_complete };
        if let Outcome::Changed(changed) = context.submit(Command::ReportImageUsage(report)).await? {
            revision = changed.position;
        }
        if is_complete {
            return Ok(());
        }
    }
}

impl Handler for api::DeleteClusterImageUsage {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        let forget = || Command::ForgetImageUsage(ForgetImageUsage { cluster: self.cluster.clone() });
        while matches!(context.submit(forget()).await?, Outcome::Changed(changed) if changed.more) {}
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn an_image_counts_under_any_host_and_by_its_digest_if_it_has_one() {
        let digest = Digest::of(b"");
        let tag = |repository: &str, tag: &str| UsedImage::Tag {
            repository: repository.parse().unwrap(),
            tag: tag.parse().unwrap(),
        };
        for (text, expected) in [
            ("docker.io/library/nginx:1.27".to_owned(), tag("library/nginx", "1.27")),
            ("registry.example.com:5000/team/app:v1".to_owned(), tag("team/app", "v1")),
            ("team/app".to_owned(), tag("team/app", "latest")),
            (format!("docker.io/library/nginx:1.27@{digest}"), UsedImage::Digest(digest)),
            (format!("docker-pullable://nginx@{digest}"), UsedImage::Digest(digest)),
            (digest.to_string(), UsedImage::Digest(digest)),
        ] {
            assert_eq!(parse_image(&text).unwrap(), expected, "{text}");
        }
        assert_eq!(
            ["", "a b", "REPLACE_ME", "app:${TAG}", "app@sha256:0"].map(parse_image),
            [None, None, None, None, None]
        );
    }

    #[test]
    fn the_workloads_of_one_image_are_joined_and_counted() {
        let reported = |image: &str, workload: String| ReportedImage { image: image.into(), workloads: vec![workload] };
        let images = (0..12).map(|number| reported(["docker.io/a:1", "a:1"][number % 2], format!("n/Pod/{number}")));
        let all = parse_report(&ClusterReport { images: images.chain([reported("a:1", "n/Pod/0".into())]).collect() });
        let all: Vec<_> = all.into_values().collect();
        assert_eq!((all.len(), all[0].workloads.len(), all[0].more), (1, MAX_NAMED_WORKLOADS, 4));
    }
}
