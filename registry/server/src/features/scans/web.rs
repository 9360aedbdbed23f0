//! What the web UI shows of scans: marks and tables of findings for other pages, and the buttons. `image` is the tab of an image, and
//! `security` the page about all images.

mod security;

use askama::Template;
use axum::extract::Path;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use axum::{Extension, Form, Router};
use http::StatusCode;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};

use super::api::{cleaned, may_list};
use crate::web::forms::{Fields, go_to};
use crate::web::frame::{Frame, query};
use crate::web::notice::Done;
use crate::web::texts::{Texts, fill};
use crate::web::{PageContext, PageError, PageExtension, PageResult, not_found, render};
use roadstead_api::parameters::Limit;
use roadstead_api::scans::{
    ConfirmDatabase, FindingBody, GetScanStatus, GetScannedSbom, ListAffected, RequestScan, ScanSummaryBody,
};
use roadstead_protocol::scan::ScanState;
use roadstead_types::assessment::Completeness;
use roadstead_types::finding::{Finding, Severity};
use roadstead_types::image_name::ImageName;
use roadstead_types::message::Message;

pub fn routes() -> Router {
    Router::new()
        .route("/-/security", get(security::show))
        .route("/-/security/confirm", post(confirm_database))
        .route("/-/scan", post(scan_again))
        .route("/-/sbom/{*image}", get(download_sbom))
}

/// A mark. Its text says all that its color does.
pub struct Badge {
    pub text: String,
    pub class: &'static str,
}

impl Badge {
    pub fn of_severity(t: &Texts, severity: Severity) -> Self {
        Self { text: t.security.of_severity(severity).to_owned(), class: severity.as_str() }
    }

    fn of_state(t: &Texts, state: ScanState) -> Self {
        Self { text: t.security.of_state(state).to_owned(), class: "unscanned" }
    }

    /// The counts, the worst first. Only an image whose platforms are all scanned completely can have "no findings".
    pub fn of_scan(t: &Texts, scan: &ScanSummaryBody) -> Vec<Self> {
        let count = |(severity, count): (&Severity, &u32)| {
            let badge = Self::of_severity(t, *severity);
            Self { text: fill(&fill(t.security.count, &count.to_string()), &badge.text), ..badge }
        };
        let mut all: Vec<_> = scan.findings.iter().rev().map(count).collect();

        let state = Self::of_state(t, scan.state);
        let caveat = |text: &str| Self { text: text.to_owned(), class: state.class };
        match (scan.established(), all.is_empty()) {
            (Some(Completeness::Complete), true) => {
                all.push(Self { text: t.security.no_findings.to_owned(), class: "good" });
            }
            (Some(Completeness::Complete), false) => {}
            (Some(Completeness::EndOfLife), _) => all.push(caveat(t.security.end_of_life)),
            (Some(Completeness::Outdated), _) => all.push(caveat(t.security.outdated)),
            (Some(Completeness::NoPackages), _) => all.push(caveat(t.security.no_packages)),
            (Some(Completeness::Partial), _) => all.push(caveat(t.security.partial)),
            (_, true) => all.push(state),
            (_, false) => all.push(Self { text: fill(t.security.partly, &state.text), ..state }),
        }
        all
    }

    /// The same with only the highest of the counts.
    pub fn worst_of_scan(t: &Texts, scan: &ScanSummaryBody) -> Vec<Self> {
        let mut all = Self::of_scan(t, scan);
        if scan.findings.len() > 1 {
            all.drain(1..scan.findings.len());
        }
        all
    }
}

/// Whether a text is the ID of a CVE, or of an advisory of GitHub.
pub fn is_advisory(text: &str) -> bool {
    let is_word = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric());
    match text.to_ascii_uppercase().split('-').collect::<Vec<_>>()[..] {
        ["CVE", year, number] => year.parse::<u16>().is_ok() && number.parse::<u64>().is_ok(),
        ["GHSA", first, second, third] => [first, second, third].into_iter().all(is_word),
        _ => false,
    }
}

/// The advisory in a text, or the package if an image has it. With `or_similar`, a package of a similar name counts too.
pub async fn search_term(context: &PageContext, text: &str, or_similar: bool) -> Result<Option<String>, PageError> {
    let term = cleaned(text);
    if is_advisory(&term) {
        return Ok(Some(term));
    }

    let advisory = Some(term.clone());
    let request = ListAffected { advisory, package: None, version: None, running: None, last: None, limit: Limit(1) };
    if matches!(may_list(context.api(), &request, or_similar).await, Ok(false)) {
        return Ok(None);
    }

    let is_known = match context.call(request).await {
        Ok(found) => !found.images.is_empty() || (or_similar && !found.similar.is_empty()),
        Err(error) => match error.status {
            // No package can have such a name, or there are no scans yet.
            StatusCode::BAD_REQUEST | StatusCode::NOT_IMPLEMENTED => false,
            // The page of the package says why that is not known.
            StatusCode::SERVICE_UNAVAILABLE => or_similar,
            _ => return Err(error),
        },
    };
    Ok(is_known.then_some(term))
}

/// The address of the images with an advisory or a package.
pub fn search_address(text: &str) -> String {
    format!("/-/security{}", query([("q", text)]))
}

/// An answer, or why the registry cannot give it now. The rest of the page is shown without it.
pub fn if_available<T>(answer: Result<T, PageError>) -> Result<Result<T, Message>, PageError> {
    match answer {
        Err(error) if matches!(error.status.as_u16(), 501 | 503) => Ok(Err(error.message.clone())),
        answer => answer.map(Ok),
    }
}

#[derive(Template)]
#[template(path = "scans/findings.html")]
struct FindingsTable<'f> {
    t: &'static Texts,
    is_administrator: bool,
    /// Where a new exception would apply. `None` offers none.
    repository: Option<&'f str>,
    rows: &'f [FindingBody],
}

impl FindingsTable<'_> {
    fn new_exception(&self, Finding { advisory, package, .. }: &Finding) -> Option<String> {
        let repository = self.repository.filter(|_| self.is_administrator)?;
        let name = advisory.to_lowercase();
        let fields =
            [("name", name.as_str()), ("advisory", advisory), ("package", package), ("repositories", repository)];
        Some(format!("/-/exceptions{}#new", query(fields)))
    }
}

/// The HTML of a table of findings.
pub fn findings_table(frame: &Frame, repository: Option<&str>, rows: &[FindingBody]) -> Result<String, PageError> {
    render(&FindingsTable { t: frame.language.texts(), is_administrator: frame.is_administrator, repository, rows })
}

async fn confirm_database(Extension(context): PageExtension) -> PageResult {
    // A warning describes the database that waits.
    context.form.check_shown(&context.call(GetScanStatus {}).await?.warnings)?;
    context.call(ConfirmDatabase {}).await?;
    go_to("/-/security", Done::Confirmed.cookie(context.texts().security.confirm_database))
}

async fn scan_again(Extension(context): PageExtension, Form(form): Form<Fields>) -> PageResult {
    let image: ImageName = form.one("image").parse().map_err(|_| not_found())?;
    context.call(RequestScan { image: image.clone() }).await?;
    go_to(form.one("next"), Done::Queued.cookie(&image.to_string()))
}

async fn download_sbom(Extension(context): PageExtension, Path(text): Path<String>) -> PageResult {
    let image: ImageName = text.parse().map_err(|_| not_found())?;
    let file = format!("attachment; filename=\"{}.cdx.json\"", image.repository.as_str().replace('/', "-"));
    let sbom: Box<str> = context.call(GetScannedSbom { image, platform: None }).await?.0.into();
    let headers = [(CONTENT_TYPE, "application/vnd.cyclonedx+json".to_owned()), (CONTENT_DISPOSITION, file)];
    Ok((headers, sbom).into_response())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::web::texts::Language;

    #[test]
    fn only_a_completely_scanned_image_has_no_findings() {
        let texts = |state, completeness, findings: &[(Severity, u32)]| {
            let scan = ScanSummaryBody {
                state,
                completeness,
                findings: findings.iter().copied().collect(),
                fixable: BTreeMap::new(),
            };
            Badge::of_scan(Language::English.texts(), &scan).into_iter().map(|badge| badge.text).collect::<Vec<_>>()
        };
        for state in <ScanState as strum::VariantArray>::VARIANTS {
            for completeness in Completeness::ALL.map(|(it, _)| Some(it)).into_iter().chain([None]) {
                let is_clean = (*state, completeness) == (ScanState::Scanned, Some(Completeness::Complete));
                assert_eq!(texts(*state, completeness, &[]) == ["no findings"], is_clean, "{state} {completeness:?}");
            }
        }
        assert_eq!(texts(ScanState::Unsupported, None, &[]), ["cannot be scanned"]);
        assert_eq!(
            texts(ScanState::Failed, Some(Completeness::Complete), &[(Severity::Low, 1), (Severity::Critical, 2)]),
            ["2 critical", "1 low", "a platform: scan failed"]
        );
    }

    #[test]
    fn the_short_form_drops_lesser_findings_but_no_caveat() {
        let scan = ScanSummaryBody {
            state: ScanState::Scanned,
            completeness: Some(Completeness::EndOfLife),
            findings: [(Severity::Low, 1), (Severity::Medium, 3), (Severity::Critical, 2)].into(),
            fixable: BTreeMap::new(),
        };
        let badges = Badge::worst_of_scan(Language::English.texts(), &scan);
        assert_eq!(badges.into_iter().map(|badge| badge.text).collect::<Vec<_>>(), ["2 critical", "end of life"]);
    }

    #[test]
    fn only_whole_ids_are_advisories() {
        assert!(["CVE-2021-44228", "cve-2021-44228", "GHSA-jfh8-c2jp-5v3q"].into_iter().all(is_advisory));
        assert!(!["cve", "cve-tools", "CVE-2021-", "ghsa-a-b", "team/cve-2021-1"].into_iter().any(is_advisory));
    }
}
