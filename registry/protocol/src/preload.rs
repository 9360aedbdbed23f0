//! How far Kubernetes nodes have pulled the images of a preload. The operator reports that, so that CI can ask the registry for it.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// A report about all images of a preload has about 10 kB.
pub const MAX_PRELOAD_REPORT_BYTES: usize = 64 << 10;

/// It belongs to the robot of the preload, and counts only for the repositories that this robot can pull.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PreloadReport {
    /// Patterns of the tags that it preloads. Empty means all.
    pub tags: Vec<String>,
    /// By `repository@digest`.
    pub images: BTreeMap<String, PreloadProgress>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreloadProgress {
    /// All nodes have the image, except those that are full or cannot run it.
    pub done: bool,
    pub desired_nodes: u32,
    pub preloaded_nodes: u32,
}

/// Lists the preloads that have an image, or would preload one of its tags.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListPreloads {
    pub repository: RepositoryName,
    pub digest: Digest,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImagePreload {
    /// The robot of the preload.
    pub robot: String,
    /// Absent if the preload has not begun with this image, or has gone on to a newer one.
    pub progress: Option<PreloadProgress>,
}
