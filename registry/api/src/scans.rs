//! Scans as users see them: the findings and the SBOM of an image, the images with an advisory or a package, and how far scans have come.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::endpoint::endpoints;
use crate::parameters::{LargeLimit, Limit};
use crate::uses::ImageUseBody;
use roadstead_protocol::scan::{ScanState, ScanSummary};
use roadstead_types::finding::{Finding, FindingCounts, Severity};
use roadstead_types::image_name::ImageName;

endpoints! {
    /// Returns the findings of each platform of an image, the worst first.
    GetVulnerabilities { image: ImageName } = GET "vulnerabilities" () -> ImageFindings,
        name "api_get_vulnerabilities", needs Index, about image.repository, 503 "The inventory is being built again";

    /// Returns the SBOM that Trivy has written for an image, in the format CycloneDX.
    GetScannedSbom {
        image: ImageName,
        /// Such as `linux/arm64`. Default: `linux/amd64`, or else the first one
        platform: Option<String>,
    } = GET "scans/sbom" () -> Sbom,
        name "api_get_scanned_sbom", needs Index, about image.repository, 404 "The image is not scanned";

    /// Lists the images that have an advisory or a package, and that the caller can pull. Running images come first.
    /// A page can exceed `n`, since it has all repositories of its last image.
    ListAffected {
        /// Such as `CVE-2021-44228`
        advisory: Option<String>,
        /// Instead of an advisory: the name of a package, such as `log4j-core`
        package: Option<String>,
        /// Only this version of the package
        version: Option<String>,
        /// `true` lists only running images
        running: Option<bool>,
        /// The `next` of the previous page
        last: Option<String>,
        limit: LargeLimit,
    } = GET "affected" () -> Affected,
        name "api_list_affected", needs Index, 503 "The inventory is being built again";

    /// Lists the advisories with a fix that apply to running images which the caller can pull, the worst first.
    ListRunningFindings { limit: Limit } = GET "running-findings" () -> RunningFindings,
        name "api_list_running_findings", needs Index, 503 "The inventory is being built again";

    /// Returns how many images are scanned, why others are not, and the age of the database.
    GetScanStatus {} = GET "scans" () -> ScanStatus,
        name "api_get_scan_status", needs Index;

    /// Has all platforms of an image read again, before other images. It needs the permission to push.
    RequestScan { image: ImageName } = POST "scans" () -> (),
        name "api_request_scan", needs Index, about image.repository;

    /// Accepts a database that was held back because it lacks half of all findings.
    ConfirmDatabase {} = POST "scans/confirmation" () -> (),
        name "api_confirm_database", needs Administrator;
}

/// A document in the format CycloneDX.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Sbom(#[schemars(with = "serde_json::Value")] pub Box<RawValue>);

/// The scans of an image in a line. An image index shows its worst platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScanSummaryBody {
    /// `scanned` only if all platforms are.
    pub state: ScanState,
    /// The findings by severity, and those of them that have a fix. Severities without any are absent.
    pub findings: BTreeMap<Severity, u32>,
    pub fixable: BTreeMap<Severity, u32>,
}

impl From<ScanSummary> for ScanSummaryBody {
    fn from(ScanSummary { state, counts }: ScanSummary) -> Self {
        let counts = counts.unwrap_or_default();
        let by_severity = |count: fn(&FindingCounts, Severity) -> u32| {
            Severity::ALL
                .into_iter()
                .map(|severity| (severity, count(&counts, severity)))
                .filter(|(_, n)| *n > 0)
                .collect()
        };
        Self { state, findings: by_severity(FindingCounts::of), fixable: by_severity(FindingCounts::fixable) }
    }
}

/// Such as `2 critical, 1 low`, `no findings`, `queued` or `1 high, partly failed`.
impl std::fmt::Display for ScanSummaryBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counts: Vec<_> =
            self.findings.iter().rev().map(|(severity, count)| format!("{count} {severity}")).collect();
        match (self.state, counts.is_empty()) {
            (ScanState::Scanned, true) => f.write_str("no findings"),
            (ScanState::Scanned, false) => f.write_str(&counts.join(", ")),
            (state, true) => write!(f, "{state}"),
            (state, false) => write!(f, "{}, partly {state}", counts.join(", ")),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImageFindings {
    pub digest: String,
    /// Empty for an artifact, such as a chart, which has nothing to scan.
    pub platforms: Vec<PlatformFindings>,
    /// When the database of advisories was built.
    pub database: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlatformFindings {
    pub digest: String,
    /// Null unless an image index lists it.
    pub platform: Option<String>,
    pub state: ScanState,
    /// Why it is not scanned, or why it could not be read again.
    pub reason: Option<String>,
    /// When Trivy read its layers, and the version of Trivy.
    pub read: Option<String>,
    pub engine: Option<String>,
    /// Null unless it is scanned.
    pub findings: Option<Vec<FindingBody>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FindingBody {
    #[serde(flatten)]
    pub finding: Finding,
    /// The exception because of which gates ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
}

/// What an answer about many images rests on. It counts platforms, and only those that the caller can pull.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    /// When the database of advisories was built. Null until a scanner has run.
    pub database: Option<String>,
    pub database_age_seconds: Option<u64>,
    /// Images without a result, which may be affected too.
    pub unscanned: u64,
    /// More images may be unscanned: no scanner has run yet, older images are still being queued, or there are too many to count.
    pub partial: bool,
    pub running: u64,
    pub running_unscanned: u64,
    /// Running images that this registry does not have. 0 for anonymous callers.
    pub running_elsewhere: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Affected {
    pub images: Vec<AffectedImage>,
    pub next: Option<String>,
    pub coverage: Coverage,
}

/// A platform in one repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedImage {
    pub repository: String,
    pub digest: String,
    /// The image indexes that list it.
    pub indexes: Vec<String>,
    /// Its tags and those of these indexes, at most 100.
    pub tags: Vec<String>,
    pub packages: Vec<AffectedPackage>,
    /// At most 100.
    pub uses: Vec<ImageUseBody>,
    /// Whether it may have further uses.
    pub partial: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedPackage {
    pub name: String,
    pub version: String,
    /// These three are only in an answer about an advisory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunningFindings {
    pub advisories: Vec<RunningAdvisory>,
    /// The number of advisories, which can be more than those in the list.
    pub total: u64,
    pub coverage: Coverage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunningAdvisory {
    /// One of its worst findings.
    #[serde(flatten)]
    pub finding: Finding,
    /// The running platforms that have it.
    pub images: u64,
    /// The first of their repositories.
    pub repositories: Vec<String>,
    /// Whether exceptions cover all of them.
    pub excepted: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScanStatus {
    /// Whether a scanner has ever run.
    pub enabled: bool,
    /// The platforms in each state. `scanned` is only for administrators.
    pub images: BTreeMap<ScanState, u64>,
    pub coverage: Coverage,
    /// What needs an administrator, such as a queue that does not move.
    pub warnings: Vec<String>,
    /// Whether a new database waits for a confirmation.
    pub needs_confirmation: bool,
    /// The first 100 failed and unsupported images.
    pub problems: Vec<ScanProblem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScanProblem {
    pub repository: String,
    pub digest: String,
    pub state: ScanState,
    pub reason: String,
}
