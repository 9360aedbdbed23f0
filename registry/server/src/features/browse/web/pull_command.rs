//! The command with which people pull an artifact.

use crate::features::browse::image_kind::{Kind, is_container_image};
use roadstead_api::browse::SummaryBody;

/// The longest name of a release of Helm.
const MAX_RELEASE_NAME: usize = 53;

/// The command for the type of the artifact: helm, oras or docker. `platform` is the one that the reader chose.
pub fn pull_command(host: &str, image: &str, summary: &SummaryBody, platform: Option<&str>) -> String {
    match (Kind::of(summary.artifact_type.as_deref()), platform.filter(|platform| is_word(platform))) {
        (Kind::Chart, _) => format!("helm pull {}", chart(host, image)),
        (_, Some(platform)) if is_container_image(summary) => {
            format!("docker pull --platform {platform} {host}/{image}")
        }
        _ if is_container_image(summary) => format!("docker pull {host}/{image}"),
        // `oras pull` skips the layers of a model, which have no titles.
        (Kind::Model, _) => format!("oras cp {host}/{image} --to-oci-layout {}", local_name(image)),
        _ => format!("oras pull {host}/{image}"),
    }
}

pub fn install_command(host: &str, image: &str) -> String {
    format!("helm install {} {}", local_name(image), chart(host, image))
}

/// A tag cannot have the `+` of a version, so Helm pushes `_` (`newReference` in its `pkg/registry/reference.go`).
fn chart(host: &str, image: &str) -> String {
    match image.split_once(':') {
        Some((chart, tag)) if !image.contains('@') => {
            format!("oci://{host}/{chart} --version {}", tag.replace('_', "+"))
        }
        _ => format!("oci://{host}/{image}"),
    }
}

/// The last part of the repository, as the name of a release or a directory.
fn local_name(image: &str) -> String {
    let last = image.split([':', '@']).next().and_then(|repository| repository.rsplit('/').next()).unwrap_or(image);
    last[..last.floor_char_boundary(MAX_RELEASE_NAME)].replace(['_', '.'], "-").trim_end_matches('-').to_owned()
}

/// Whether a shell reads this as one word. Images can name any text as their platform.
fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(artifact: Option<&str>, platform: Option<&str>) -> String {
        command_for("app:1", artifact, platform)
    }

    fn command_for(image: &str, artifact: Option<&str>, platform: Option<&str>) -> String {
        let summary = SummaryBody {
            digest: String::new(),
            media_type: String::new(),
            artifact_type: artifact.map(str::to_owned),
            size: 0,
            platforms: Vec::new(),
            signed: false,
        };
        pull_command("r:5000", image, &summary, platform)
    }

    #[test]
    fn the_command_fits_the_kind_of_artifact() {
        assert_eq!(command(Some("application/vnd.docker.container.image.v1+json"), None), "docker pull r:5000/app:1");
        assert_eq!(command(None, None), "docker pull r:5000/app:1");
        assert_eq!(command(Some("text/markdown"), None), "oras pull r:5000/app:1");
        let chart = command(Some("application/vnd.cncf.helm.config.v1+json"), None);
        assert_eq!(chart, "helm pull oci://r:5000/app --version 1");
        let by_digest = command_for("app@sha256:6e", Some("application/vnd.cncf.helm.config.v1+json"), None);
        assert_eq!(by_digest, "helm pull oci://r:5000/app@sha256:6e");
    }

    #[test]
    fn the_command_names_a_platform_unless_a_shell_would_read_more_in_it() {
        for (platform, expected) in [
            ("linux/arm/v7", "docker pull --platform linux/arm/v7 r:5000/app:1"),
            ("linux/$(id)", "docker pull r:5000/app:1"),
            ("", "docker pull r:5000/app:1"),
        ] {
            assert_eq!(command(None, Some(platform)), expected);
        }
    }
}
