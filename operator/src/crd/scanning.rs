//! The scanners of a `Registry`.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::KubeSchema;
use roadstead_config::input::quantities::parse_milliseconds;
use serde::{Deserialize, Serialize};

use super::mirrors::Mirror;
use super::pods::Pods;

/// The registry in which Trivy publishes its databases.
pub const DATABASE_HOST: &str = "ghcr.io";

/// Pods that scan images for vulnerabilities with Trivy. They have none of the keys of the registry.
#[derive(KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Scanning {
    /// Container image with `trivy` in its `PATH`. Pin it by digest: it can read all images, and images of Trivy have been published
    /// with code that steals credentials (CVE-2026-33634).
    #[schemars(length(min = 1))]
    pub image: String,
    /// Number of Pods. Each scans one image at a time.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 50))]
    pub replicas: i32,
    /// Trivy's database of advisories, as a repository and tag of this registry. Defaults to `ghcr.io/aquasecurity/trivy-db:2`, which
    /// needs `ghcr.io` in `mirrors`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub database: Option<String>,
    /// Trivy's database of Java artifacts, which is fetched for the first image with a JAR. Defaults to
    /// `ghcr.io/aquasecurity/trivy-java-db:1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub java_database: Option<String>,
    /// How often a scanner looks for new databases.
    #[serde(default = "one_hour")]
    pub interval: String,
    /// Size of the `emptyDir` of each Pod, for both databases and the files of one image. At least 64Mi.
    #[serde(default = "default_disk_size")]
    pub disk_size: Quantity,
    #[serde(flatten)]
    pub pods: Pods,
}

fn one() -> i32 {
    1
}

fn one_hour() -> String {
    "1h".into()
}

fn default_disk_size() -> Quantity {
    Quantity("10Gi".into())
}

impl Scanning {
    /// The names of the database of advisories and of the Java database.
    pub fn databases(&self, mirrors: &[Mirror]) -> [String; 2] {
        let mirror = database_mirror(mirrors).map_or(DATABASE_HOST, |mirror| &mirror.name);
        [(&self.database, "trivy-db:2"), (&self.java_database, "trivy-java-db:1")]
            .map(|(named, default)| named.clone().unwrap_or_else(|| format!("{mirror}/aquasecurity/{default}")))
    }

    /// `None` if it is not a duration of at least a second.
    pub fn interval_seconds(&self) -> Option<u64> {
        parse_milliseconds(&self.interval).map(|milliseconds| milliseconds / 1000).filter(|seconds| *seconds > 0)
    }
}

/// The mirror that has the default databases.
pub fn database_mirror(mirrors: &[Mirror]) -> Option<&Mirror> {
    mirrors.iter().find(|mirror| mirror.answers_for(DATABASE_HOST))
}
