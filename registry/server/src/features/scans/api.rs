//! API operations on the scans of one image, and on how far all scans have come.

mod affected;
mod attached;
mod scanner;
mod wanted;

use roadstead_api::scans::is_platform;
use serde_json::value::RawValue;

use crate::api::{ApiContext, ApiResult, Handler, compute, missing};
pub(super) use affected::may_list;
use roadstead_api::scans::{
    self as api, Coverage, FindingBody, ImageFindings, PlatformFindings, Sbom, ScanProblem, ScanStatus, ScanSummaryBody,
};
use roadstead_core::admission::Subject;
use roadstead_core::admission::exceptions::ExceptionScope;
use roadstead_core::admission::inventory::read_segments;
use roadstead_core::admission::rules::Rules;
use roadstead_core::api_error::{ApiError, bad_request, internal_error};
use roadstead_core::request_context::denied;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::command::Command;
use roadstead_protocol::scan::queries::{
    self, GetScanStatus, GetScans, ListRunning, ListUnscanned, PlatformScan, RunningImage, RunningPage, Unscanned,
};
use roadstead_protocol::scan::{ScanCommand, ScanState, ScanSummary};
use roadstead_store::StoreError;
use roadstead_store::blob_reader::ReadError;
use roadstead_types::assessment::{Assessment, Completeness};
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Reference;
use roadstead_types::time::{Time, rfc3339};
pub(super) use wanted::cleaned;

const MAX_LISTED_PROBLEMS: usize = 100;
/// After these times, the queue and the database need attention. One scan can take 15 minutes, and Trivy's database is built each day.
const MAX_STALL_MS: u64 = 20 * 60_000;
const MAX_DATABASE_AGE_MS: u64 = 3 * 24 * 3_600_000;

impl ApiContext<'_> {
    /// The digest of an image, and its platforms.
    async fn scans(&self, image: &ImageName) -> ApiResult<(Digest, Vec<PlatformScan>)> {
        let query =
            GetScans { repository: image.repository.clone(), reference: Reference::Digest(self.resolve(image).await?) };
        self.query(query)
            .await?
            .into_option()
            .ok_or_else(|| missing(message!("there is no image {image}", "找不到映像檔 {image}")))
    }

    /// All platforms that clusters use and the caller can pull.
    async fn running(&self, caller: Option<roadstead_protocol::access::caller::Caller>) -> ApiResult<RunningPage> {
        let mut all = RunningPage::default();
        loop {
            let page = self
                .index
                .query(ListRunning { caller: caller.clone(), last: all.next.take() })
                .await?
                .map_err(denied)?;
            page.images.into_iter().for_each(|(digest, image)| all.add(digest, image));
            all.foreign_digests += page.foreign_digests;
            (all.foreign_tags, all.next) = (all.foreign_tags + page.foreign_tags, page.next);
            if all.next.is_none() {
                return Ok(all);
            }
        }
    }

    /// `problems` is the most failed images to name.
    async fn overall(&self, problems: usize) -> ApiResult<Overall> {
        let status = self.index.query(GetScanStatus).await?;
        let unscanned =
            self.index.query(ListUnscanned { caller: self.caller(), limit: problems }).await?.map_err(denied)?;
        let running = self.running(self.caller()).await?;

        let built = status.inventory.database.map(|database| database.built);
        let coverage = Coverage {
            database: built.map(rfc3339),
            database_age_seconds: built.map(|built| self.index.time().0.saturating_sub(built.0) / 1000),
            scanned: unscanned.scanned.map(|scanned| scanned.saturating_sub(status.outdated())),
            outdated: unscanned.scanned.map_or(0, |_| status.outdated()),
            unscanned: unscanned.images.values().sum(),
            partial: !status.is_enabled || status.is_sweeping || unscanned.is_partial || status.outdated() > 0,
            running: running.images.len() as u64,
            running_unscanned: running.images.values().filter(|image| is_unscanned(image)).count() as u64,
            running_elsewhere: if self.hides_names() { 0 } else { running.foreign_digests.max(running.foreign_tags) },
        };
        Ok(Overall { status, unscanned, running, coverage })
    }

    async fn submit_scan(&self, command: ScanCommand) -> ApiResult {
        Ok(self.submit(Command::Scan(Box::new(command))).await.map(drop)?)
    }
}

struct Overall {
    status: queries::ScanStatus,
    unscanned: Unscanned,
    running: RunningPage,
    coverage: Coverage,
}

fn is_unscanned(image: &RunningImage) -> bool {
    image.counts.is_none() || image.completeness.is_some_and(Completeness::is_unsupported)
}

/// The names of the first running images without a complete result.
fn running_unscanned(running: &RunningPage) -> Vec<String> {
    let unscanned = running.images.iter().filter(|(_, image)| is_unscanned(image));
    let names = unscanned.filter_map(|(digest, image)| Some(format!("{}@{digest}", image.repositories.first()?)));

    let mut names: Vec<_> = names.collect();
    names.sort();
    names.truncate(MAX_LISTED_PROBLEMS);
    names
}

/// What needs an administrator.
pub(crate) fn warnings(status: &queries::ScanStatus, now: Time) -> Vec<Message> {
    let inventory = &status.inventory;
    let held = inventory.held.filter(|held| !held.is_confirmed).map(|held| {
        message!(
            "the new database of advisories has {after} findings instead of {before}, so the old results stay and \
             new images wait; if that is right, run `roadstead scan --confirm`",
            "新的弱點資料庫只找到 {after} 項弱點（原為 {before} 項），因此保留舊的結果，新的映像檔則須等待；\
             若這是正確的，請執行 `roadstead scan --confirm`",
            after = held.after.to_string(),
            before = held.before.to_string()
        )
    });
    let stalled = status.stalled_since.filter(|since| since.after(MAX_STALL_MS) < now);
    let old = inventory.database.map(|database| database.built).filter(|built| built.after(MAX_DATABASE_AGE_MS) < now);

    [
        held,
        stalled.map(|since| {
            message!(
                "no scan has ended since {since}; check that a scanner runs, and read its log",
                "自 {since} 起沒有任何掃描完成；請確認掃描器正在執行，並查看其記錄",
                since = rfc3339(since)
            )
        }),
        old.map(|built| {
            message!(
                "the database of advisories is from {built}; check its source, and the log of the scanner",
                "弱點資料庫建立於 {built}；請檢查其來源及掃描器的記錄",
                built = rfc3339(built)
            )
        }),
        inventory.is_damaged.then(|| {
            message!(
                "the inventory of packages was lost, and a scanner must build it again",
                "套件清單已遺失，須由掃描器重新建立"
            )
        }),
        (inventory.disagreements > 0).then(|| {
            message!(
                "`trivy image` has other findings for a sampled image than the registry; read the log of the \
                 scanner, and report this",
                "`trivy image` 對抽樣映像檔的結果與 registry 不同；請查看掃描器的記錄，並回報這個問題"
            )
        }),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// What an administrator should know, although scans work.
fn advice(status: &queries::ScanStatus) -> Vec<Message> {
    let outdated = message!(
        "some results are from an earlier version; a scanner makes them again, those of running images first",
        "部分結果來自較早的版本；掃描器會重新產生，執行中的映像檔優先"
    );
    let engine = status.inventory.engine.as_deref().and_then(roadstead_types::trivy_version::version_warning);
    engine.map(Message::from).into_iter().chain((status.outdated() > 0).then_some(outdated)).collect()
}

/// Why a platform has no complete result, or could not be read again.
fn reason(scan: &PlatformScan) -> Option<String> {
    let assessed = || scan.counts.and_then(|_| scan.assessment.clone().unwrap_or_else(Assessment::outdated).reason);
    scan.reason.clone().or_else(assessed)
}

/// The error for an object that the store does not return.
fn unreadable(error: ReadError, what: &str) -> ApiError {
    match error {
        ReadError::Store(error) if !matches!(error, StoreError::NotFound { .. } | StoreError::Truncated { .. }) => {
            error.into()
        }
        _ => missing(format!("{what} is lost or damaged in the store")),
    }
}

impl Handler for api::GetVulnerabilities {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<ImageFindings> {
        let (digest, platforms) = context.scans(&self.image).await?;
        let (database, platforms) = context.admission().with_findings(platforms).await?;

        let rules = Rules::current(context.index).await?;
        let now = context.index.time();
        let found = platforms.iter().map(|(scan, found)| (scan.digest, &self.image.repository, found.iter().flatten()));
        let exceptions = rules.exceptions.needs(now, found).read(context.admission()).await?;

        // As for a gate, an exception for an image index covers its platforms.
        let above =
            context.admission().evidence(&Subject::new(self.image.repository.clone(), digest), false).await?.digests;

        let body = |(scan, findings): (PlatformScan, Option<Vec<_>>)| {
            let digests = [above.as_slice(), &[scan.digest]].concat();
            let scope = ExceptionScope { repository: &self.image.repository, digests: &digests, now };
            let body =
                |finding| FindingBody { exception: exceptions.of_finding(&finding, scope).map(str::to_owned), finding };
            let ScanSummaryBody { state, completeness, .. } =
                ScanSummary { state: scan.state, counts: scan.counts, completeness: scan.completeness() }.into();
            let findings =
                findings.filter(|all| !all.is_empty() || completeness.is_some_and(Completeness::is_conclusive));
            PlatformFindings {
                digest: scan.digest.to_string(),
                findings: findings.map(|findings| findings.into_iter().map(body).collect()),
                reason: reason(&scan),
                platform: scan.platform,
                state,
                completeness,
                read: scan.read.as_ref().map(|read| rfc3339(read.time)),
                engine: scan.read.map(|read| read.engine),
            }
        };

        let platforms = platforms.into_iter().map(body).collect();
        Ok(ImageFindings { digest: digest.to_string(), platforms, database: database.map(rfc3339) })
    }
}

impl Handler for api::GetScannedSbom {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Sbom> {
        let image = &self.image;
        let (_, platforms) = context.scans(&self.image).await?;

        let named =
            |name: &str| platforms.iter().find(|scan| scan.platform.as_ref().is_none_or(|own| is_platform(own, name)));
        let scan = match &self.platform {
            Some(name) => named(name)
                .ok_or_else(|| missing(message!("{image} has no image for {name}", "{image} 沒有 {name} 的映像檔")))?,
            None => named("linux/amd64")
                .or(platforms.first())
                .ok_or_else(|| missing(format!("{image} has no file system to scan")))?,
        };

        let Some(read) = &scan.read else {
            let reason = scan.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
            return Err(missing(format!("{image} has no SBOM yet, since it is {}{reason}", scan.state)));
        };

        let gzip = read_segments(context.store, vec![read.sbom.clone()]).await;
        let gzip = gzip.map_err(|error| unreadable(error, &format!("run `roadstead scan {image}`, since its SBOM")))?;

        let parse =
            move || anyhow::Ok(RawValue::from_string(String::from_utf8(roadstead_scanner::sbom::decompress(&gzip)?)?)?);
        compute(parse).await?.map(Sbom).map_err(|error| internal_error().cause(error))
    }
}

impl Handler for api::GetScanStatus {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<ScanStatus> {
        let Overall { status, unscanned, running, coverage } = context.overall(MAX_LISTED_PROBLEMS).await?;

        let problem =
            |(repository, scan): (roadstead_types::repository_name::RepositoryName, PlatformScan)| ScanProblem {
                repository: repository.to_string(),
                digest: scan.digest.to_string(),
                state: scan.state,
                reason: reason(&scan).unwrap_or_default(),
            };
        let scanned = unscanned.scanned.map(|count| (ScanState::Scanned, count));
        let outdated = Some((Completeness::Outdated, status.outdated())).filter(|(_, count)| *count > 0);

        Ok(ScanStatus {
            results: status.assessed.clone().into_iter().chain(outdated).filter(|_| scanned.is_some()).collect(),
            advice: advice(&status),
            enabled: status.is_enabled,
            images: unscanned.images.into_iter().chain(scanned).collect(),
            coverage,
            warnings: warnings(&status, context.index.time()),
            needs_confirmation: status.inventory.held.is_some_and(|held| !held.is_confirmed),
            problems: unscanned.problems.into_iter().map(problem).collect(),
            running_unscanned: running_unscanned(&running),
        })
    }
}

impl Handler for api::RequestScan {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        let image = &self.image;
        let (_, platforms) = context.scans(&self.image).await?;
        context.precheck(Verb::Push, &image.repository).await?;

        if platforms.is_empty() {
            return Err(bad_request(format!("{image} has no file system to scan")));
        }
        if !context.index.query(GetScanStatus).await?.is_enabled {
            return Err(bad_request(
                "no scanner has run yet; start the registry with --scan, or run `roadstead scanner`",
            ));
        }

        let digests = platforms.iter().map(|platform| platform.digest).collect();
        context.submit_scan(ScanCommand::Request { repository: image.repository.clone(), digests }).await
    }
}

impl Handler for api::ConfirmDatabase {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        context.submit_scan(ScanCommand::ConfirmDatabase).await
    }
}
