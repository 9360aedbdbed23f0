//! What uses images: the clusters that report it, and the answer to "may this be deleted?".

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use roadstead_protocol::uses;
use roadstead_types::image_name::ImageName;
use roadstead_types::time;

endpoints! {
    /// Returns what uses an image, or anything in a repository.
    GetImageUsage { image: ImageName } = GET "uses" () -> ImageUsage,
        name "api_get_uses", needs Index, about image.repository;

    /// Lists the clusters that report which images they use.
    ListClusters {} = GET "clusters" () -> ClusterList,
        name "api_list_clusters", needs Authenticated;

    /// Replaces the list of images that a cluster uses. The list stays in force until the next report, however long that takes.
    PutClusterImageUsage { cluster: String } = PUT "clusters/{cluster}/uses" (ClusterReport) -> (),
        name "api_put_cluster_uses", needs Authenticated, about cluster;

    /// Forgets a cluster, so that what it uses is no longer protected.
    DeleteClusterImageUsage { cluster: String } = DELETE "clusters/{cluster}/uses" () -> (),
        name "api_delete_cluster_uses", needs Authenticated, about cluster;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterList {
    pub clusters: Vec<ReportingCluster>,
}

/// All images that a cluster uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterReport {
    pub images: Vec<ReportedImage>,
}

/// An image that workloads name or run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReportedImage {
    /// As in a Pod, with or without a host: `docker.io/library/nginx:1.27`, or with a digest. The digest alone is enough.
    pub image: String,
    /// Workloads that use it, such as `shop/Deployment/cart`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
}

/// A cluster that reports the images that it uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportingCluster {
    pub name: String,
    /// The account that reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The time of the last complete report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported: Option<String>,
    pub images: u64,
}

impl From<uses::ClusterImageUsage> for ReportingCluster {
    fn from(cluster: uses::ClusterImageUsage) -> Self {
        let reported = cluster.reported.map(time::rfc3339);
        Self { name: cluster.cluster, owner: cluster.owner, reported, images: cluster.images }
    }
}

/// What uses an image, or anything in a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ImageUses")]
pub struct ImageUsage {
    pub uses: Vec<ImageUseBody>,
    /// Whether there may be more than these: the list is full, or the registry has not examined everything. The image then counts as
    /// used, even if the list is empty.
    pub more: bool,
    /// The last recorded pull, to within a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pulled: Option<String>,
    /// Since when all pulls are known. Absent if not everything was examined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pulls_since: Option<String>,
}

/// A use of an image by a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageUseBody {
    pub cluster: String,
    /// The time of the last complete report of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported: Option<String>,
    /// The image as the workloads name it or run it.
    pub image: String,
    /// Empty unless the caller has logged in and can push to the repository.
    pub workloads: Vec<String>,
    /// The number of further workloads.
    #[serde(default)]
    pub more: u64,
}

impl From<uses::Uses> for ImageUsage {
    fn from(found: uses::Uses) -> Self {
        Self {
            uses: found.uses.into_iter().map(Into::into).collect(),
            more: found.more,
            pulled: found.pulled.map(time::rfc3339),
            pulls_since: found.pulls_since.map(time::rfc3339),
        }
    }
}

impl From<uses::FoundUse> for ImageUseBody {
    fn from(found: uses::FoundUse) -> Self {
        Self {
            cluster: found.cluster,
            reported: found.reported.map(time::rfc3339),
            image: match found.image.image {
                uses::UsedImage::Digest(digest) => digest.to_string(),
                uses::UsedImage::Tag { repository, tag } => format!("{repository}:{tag}"),
            },
            workloads: found.image.workloads,
            more: found.image.more,
        }
    }
}

impl ImageUseBody {
    /// Only counts its workloads, for callers who cannot push to the repository.
    pub fn hide_workloads(&mut self) {
        self.more += std::mem::take(&mut self.workloads).len() as u64;
    }
}
