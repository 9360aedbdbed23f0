//! What uses images: pulls, and the workloads of clusters. Retention and deletions ask for it.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::is_zero;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// Records that manifests were pulled, to within a day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordPulls {
    /// At most [`MAX_RECORDED_PULLS`].
    pub manifests: Vec<(RepositoryName, Digest)>,
    /// Who has pulled them, if retention policies name that subject in `readers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<String>,
}

/// The most pulls in one entry.
pub const MAX_RECORDED_PULLS: usize = 1000;

/// How precisely pulls are recorded, in milliseconds.
pub const PULL_RESOLUTION_MS: u64 = 24 * 3_600_000;

/// Until when a recorded pull counts: only the first one of a day is recorded.
pub const fn end_of_day(time: Time) -> Time {
    Time((time.0 / PULL_RESOLUTION_MS + 1) * PULL_RESOLUTION_MS)
}

/// Changes the list of images that a cluster uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportImageUsage {
    pub cluster: String,
    /// The revision of the list to which these changes apply: the log position of its last change, or 0 for a new list.
    pub revision: u64,
    /// Images that are new in the list or have other workloads, and images to remove. At most [`MAX_REPORTED_USES`] together.
    pub put: Vec<ImageUse>,
    pub remove: Vec<UsedImage>,
    /// Whether the list is complete with these changes.
    pub is_complete: bool,
}

/// The most changes of a list in one entry.
pub const MAX_REPORTED_USES: usize = 1000;

/// The most images in the list of a cluster, and the most clusters.
pub const MAX_USED_IMAGES: u64 = 100_000;
pub const MAX_CLUSTERS: u64 = 1000;
/// The most clusters that one account reports for.
pub const MAX_CLUSTERS_PER_ACCOUNT: u64 = 10;

/// Removes the list of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetImageUsage {
    pub cluster: String,
}

/// An image as workloads name it or run it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum UsedImage {
    /// It counts in each repository that has this manifest.
    Digest(Digest),
    /// A tag, without the host of the image name: nodes can be configured to pull images of any host here.
    Tag { repository: RepositoryName, tag: Tag },
}

/// An image in the list of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageUse {
    pub image: UsedImage,
    /// Some of the workloads that use it, such as `shop/Deployment/cart`.
    pub workloads: Vec<String>,
    /// The number of further workloads.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more: u64,
    /// For a digest: the repositories that its workloads name, each with the places of those in `workloads`. At most
    /// [`MAX_NAMED_REPOSITORIES`]. Needs [`crate::feature_level::RELEASE_0_5_LEVEL`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<RepositoryName, BTreeSet<usize>>,
}

impl ImageUse {
    /// An image without workloads.
    pub const fn of(image: UsedImage) -> Self {
        Self { image, workloads: Vec::new(), more: 0, repositories: BTreeMap::new() }
    }

    /// The workloads that are not known to use the image under one of these names of a repository. Anyone can copy an image, so its
    /// digest alone does not make them the business of that repository.
    pub fn foreign_workloads(&self, names: &[RepositoryName]) -> Vec<String> {
        if matches!(self.image, UsedImage::Tag { .. }) {
            return Vec::new();
        }

        let own: BTreeSet<_> = names.iter().filter_map(|name| self.repositories.get(name)).flatten().collect();
        let foreign = self.workloads.iter().enumerate().filter(|(place, _)| !own.contains(place));
        foreign.map(|(_, workload)| workload.clone()).collect()
    }
}

pub const MAX_NAMED_REPOSITORIES: usize = 32;

/// The most workloads that the list names for an image, and the longest name.
pub const MAX_NAMED_WORKLOADS: usize = 8;
pub const MAX_WORKLOAD_NAME_BYTES: usize = 400;

/// Lists the clusters that report what they use, sorted by name. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListClusters;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterImageUsage {
    pub cluster: String,
    /// The subject of the caller that reported first. Only this subject and administrators can change the list.
    pub owner: Option<String>,
    /// The time of the last complete report.
    pub reported: Option<Time>,
    pub images: u64,
    pub revision: u64,
}

/// One page of the list of a cluster, after the image `last`. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListUsedImages {
    pub cluster: String,
    pub last: Option<UsedImage>,
    pub limit: usize,
}

/// What uses an image, or anything in a repository. An image is used if it is pulled or run itself, or if that is so for an image index
/// that lists it, a manifest that it lists, or the subject that it is attached to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetImageUsage {
    pub repository: RepositoryName,
    /// `None` means everything in the repository.
    pub digest: Option<Digest>,
    pub limit: usize,
}

/// The answer to [`GetImageUsage`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uses {
    /// The repository does not have the image, or any image, not even as a deleted one.
    #[serde(default)]
    pub is_repository_unknown: bool,
    pub uses: Vec<FoundUse>,
    /// Whether there may be more than these: the list is full, or not everything was examined.
    pub more: bool,
    /// The day of the last pull, if there was one since [`Self::pulls_since`].
    pub pulled: Option<Time>,
    /// Since when all pulls are known.
    pub pulls_since: Option<Time>,
}

/// A use of an image by a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundUse {
    pub cluster: String,
    /// When the cluster reported its list for the last time.
    pub reported: Option<Time>,
    pub image: ImageUse,
    /// See [`ImageUse::foreign_workloads`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub foreign: Vec<String>,
}

impl FoundUse {
    /// Only counts the workloads that do not name the repository, for callers who are not administrators.
    pub fn hide_foreign_workloads(&mut self) {
        self.image.workloads.retain(|workload| !self.foreign.contains(workload));
        self.image.more += std::mem::take(&mut self.foreign).len() as u64;
    }
}
