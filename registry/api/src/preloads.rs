//! How far Kubernetes nodes have pulled an image.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use roadstead_protocol::preload::{ImagePreload, PreloadReport};
use roadstead_types::image_name::ImageName;

endpoints! {
    /// Lists the preloads that have an image or would take it, and how far they are. It needs `pull`.
    ListPreloads { image: ImageName } = GET "preloads" () -> ImagePreloads,
        name "api_list_preloads", needs Index, about image.repository;

    /// Replaces the report of the preload that has this robot. The operator sends it.
    ReportPreload { robot: String } = PUT "preloads/{robot}" (PreloadReport) -> (),
        name "api_report_preload", needs Administrator, repository_admins true, about robot;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImagePreloads {
    pub digest: String,
    pub preloads: Vec<ImagePreload>,
}

impl ImagePreloads {
    /// Whether there is a preload, and each is done.
    pub fn are_done(&self) -> bool {
        !self.preloads.is_empty()
            && self.preloads.iter().all(|preload| preload.progress.is_some_and(|progress| progress.done))
    }
}
