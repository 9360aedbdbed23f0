//! The command with which people pull an artifact.

use crate::features::browse::image_kind::HELM_CONFIG;
use crate::features::browse::image_kind::is_container_image;
use roadstead_api::browse::SummaryBody;

/// The command for the type of the artifact: helm, oras or docker. `platform` is the one that the reader chose.
pub fn pull_command(host: &str, image: &str, summary: &SummaryBody, platform: Option<&str>) -> String {
    match summary.artifact_type.as_deref() {
        Some(HELM_CONFIG) => match image.split_once(':') {
            Some((chart, version)) if !image.contains('@') => {
                format!("helm pull oci://{host}/{chart} --version {version}")
            }
            _ => format!("helm pull oci://{host}/{image}"),
        },
        Some(_) if !is_container_image(summary) => {
            format!("oras pull {host}/{image}")
        }
        _ => match platform.filter(|platform| is_word(platform)) {
            Some(platform) => format!("docker pull --platform {platform} {host}/{image}"),
            None => format!("docker pull {host}/{image}"),
        },
    }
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
