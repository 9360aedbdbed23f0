//! Tells container images from other artifacts, for the web UI and the command line.

use roadstead_api::browse::SummaryBody;

/// The configurations of container images. Other artifacts have other types.
const IMAGE_CONFIGS: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

pub fn is_container_image(image: &SummaryBody) -> bool {
    !image.platforms.is_empty() || image.artifact_type.as_deref().is_none_or(|kind| IMAGE_CONFIGS.contains(&kind))
}
