//! Builds one page of the report or the replay of a retention policy.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::TryFutureExt;
use tokio::time::Instant;

use super::read_only;
use crate::api::{ApiContext, RequestOrigin};
use roadstead_api::retention::{FreedByRetention, ReportItem, RetentionDecisionBody, RetentionReport, flawed_keep};
use roadstead_core::api_error::{ApiError, bad_request};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::query::ListRepositories;
use roadstead_protocol::retention::{
    ListRetentions, ReplayRetention, ReplayRetentionPart, ReplayedPart, Retention, RetentionDecision, RetentionScan,
    ScanBasis, ScanCursor, ScanPage, Target,
};
use roadstead_protocol::statistics::{Freed, GetFreed};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::{Time, rfc3339};

/// A page ends when it has so many items, or has taken so many queries.
const REPORT_PAGE_ITEMS: usize = 1000;
const MAX_QUERIES_PER_PAGE: usize = 200;
const LISTED_REPOSITORIES: usize = 5000;
const MAX_WARNINGS_PER_PAGE: usize = 20;
/// How long a change of a retention policy looks for what to warn of.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long and how far a report looks for what it frees.
const FREED_SCAN_TIME: Duration = Duration::from_secs(2);
const MAX_MEASURED_ITEMS: usize = 10_000;

/// Follows a cursor inside a repository. The basis of the scan comes after it, so that the next page need not read all tags again.
const BASIS_SEPARATOR: char = '~';
/// Proxies limit the length of a URL.
const MAX_BASIS_CHARS: usize = 4000;

pub struct Reporter<'r> {
    context: ApiContext<'r>,
    index: &'r Index,
    /// The retention is in force, with the reach of its author. Otherwise it has that of the caller.
    is_stored: bool,
    proposed: (String, Retention),
    /// `None` means a report, not a replay.
    since: Option<Time>,
    report: RetentionReport,
    queries: usize,
    /// The items of the report that expire, and when.
    going: Vec<(Time, (RepositoryName, Reference))>,
    /// The basis of the repository whose scan is unfinished. A forged one changes only the report of its sender.
    basis: Option<ScanBasis>,
    /// Where the leader deletes nothing although the index would let it, and why.
    holds: Vec<(Vec<Pattern>, Message)>,
}

/// Reads `last`: a repository that is done, or `repository:tag`, `repository@` or `repository@digest` for one that is not.
fn parse_cursor(text: &str) -> Option<(RepositoryName, Option<ScanCursor>)> {
    let (name, cursor) = match (text.split_once('@'), text.split_once(':')) {
        (Some((name, "")), _) => (name, Some(ScanCursor::Untagged(None))),
        (Some((name, digest)), _) => (name, Some(ScanCursor::Untagged(Some(digest.parse().ok()?)))),
        (None, Some((name, tag))) => (name, Some(ScanCursor::Tags(Some(tag.parse().ok()?)))),
        (None, None) => (text, None),
    };
    Some((name.parse().ok()?, cursor))
}

fn cursor_text(name: &RepositoryName, cursor: Option<&ScanCursor>) -> String {
    match cursor {
        Some(ScanCursor::Tags(Some(tag))) => format!("{name}:{tag}"),
        Some(ScanCursor::Untagged(digest)) => {
            format!("{name}@{}", digest.map(|digest| digest.to_string()).unwrap_or_default())
        }
        Some(ScanCursor::Tags(None)) | None => name.to_string(),
    }
}

impl<'r> Reporter<'r> {
    pub fn new(context: ApiContext<'r>, proposed: (String, Retention), since: Option<Time>) -> Self {
        Self {
            context,
            index: context.index,
            is_stored: false,
            proposed,
            since,
            report: RetentionReport::default(),
            queries: 0,
            going: Vec::new(),
            basis: None,
            holds: Vec::new(),
        }
    }

    pub fn of_stored(context: ApiContext<'r>, stored: (String, Retention)) -> Self {
        Self { is_stored: true, ..Self::new(context, stored, None) }
    }

    fn is_shown(&self, name: &RepositoryName) -> bool {
        matches_any(&self.proposed.1.repositories, name.as_str())
            && self.context.reaches(Verb::Pull, name)
            && (self.is_stored || self.context.reaches(Verb::Delete, name))
    }

    const fn is_full(&self) -> bool {
        self.report.items.len() >= REPORT_PAGE_ITEMS || self.queries >= MAX_QUERIES_PER_PAGE
    }

    async fn read_holds(&self) -> Result<Vec<(Vec<Pattern>, Message)>, IndexError> {
        if self.context.config.storage.read_only {
            return Ok(vec![(self.proposed.1.repositories.clone(), read_only())]);
        }

        let stored = self.index.query(ListRetentions { now: self.index.time() }).await?;
        let flawed = stored.into_iter().filter(|view| flawed_keep(&view.retention).is_some());
        let holding = flawed.filter(|view| self.is_stored || view.name != self.proposed.0);
        let why = message!(
            "nothing is deleted here until `keep` of a retention policy is corrected",
            "在保留規則的 `keep` 修正之前，這裡不會刪除任何項目"
        );
        Ok(holding.map(|view| (view.retention.repositories, why.clone())).collect())
    }

    fn hold(&self, name: &RepositoryName) -> Option<Message> {
        self.holds.iter().find(|(patterns, _)| matches_any(patterns, name.as_str())).map(|(_, why)| why.clone())
    }

    pub async fn page(mut self, last: Option<&str>) -> Result<RetentionReport, ApiError> {
        self.holds = self.read_holds().await?;
        let mut report = self.read_page(last).await?;
        if last.is_none() && self.since.is_none() {
            report.freed = Some(self.freed(report.next.clone()).await?);
        }
        Ok(report)
    }

    /// Reads the other pages too, since the tags of one image and the images of one layer can be on any.
    async fn freed(mut self, mut next: Option<String>) -> Result<FreedByRetention, ApiError> {
        let began = Instant::now();
        while next.is_some() && began.elapsed() < FREED_SCAN_TIME && self.going.len() < MAX_MEASURED_ITEMS {
            next = self.read_page(next.as_deref()).await?.next;
        }

        let index = self.index;
        let is_unfinished = next.is_some();
        let measure = |until: Time| {
            let images = self.going.iter().filter(|(at, _)| *at <= until).map(|(_, image)| image.clone()).collect();
            index
                .query(GetFreed { images, caller: self.context.caller() })
                .map_ok(move |freed| Freed { partial: freed.partial || is_unfinished, ..freed })
        };

        let announced_until = index.time().after(self.proposed.1.warn_for);
        let due = measure(announced_until).await?;
        let is_all_due = self.going.iter().all(|(at, _)| *at <= announced_until);
        Ok(FreedByRetention { due, if_unused: if is_all_due { due } else { measure(Time(u64::MAX)).await? } })
    }

    async fn read_page(&mut self, last: Option<&str>) -> Result<RetentionReport, ApiError> {
        self.queries = 0;
        let (last, basis) = match last.and_then(|last| last.split_once(BASIS_SEPARATOR)) {
            Some((last, basis)) => (Some(last), URL_SAFE_NO_PAD.decode(basis).ok()),
            None => (last, None),
        };
        let cursor = last
            .map(|last| parse_cursor(last).ok_or_else(|| bad_request("last is not the next of a report")))
            .transpose()?;

        let last = cursor.as_ref().map(|(name, _)| name.to_string());
        // The last of them can become the cursor, so it must be one that the caller can see. The namespace of a team gets no cursor.
        let listed = match self.context.by {
            RequestOrigin::Client(request) => request.repositories(last, LISTED_REPOSITORIES).await?,
            RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => {
                self.index.query(ListRepositories { last, limit: LISTED_REPOSITORIES }).await?
            }
        };

        let is_first = cursor.is_none();
        let unfinished = cursor.and_then(|(name, from)| Some((name, from?)));
        let basis = basis.filter(|_| unfinished.as_ref().is_some_and(|(name, _)| self.is_shown(name)));
        self.basis = basis.and_then(|basis| serde_json::from_slice(&basis).ok());

        let end = listed.items.last().filter(|_| listed.more).map(ToString::to_string);
        for (name, from) in
            unfinished.into_iter().chain(listed.items.into_iter().map(|name| (name, ScanCursor::Tags(None))))
        {
            // This also keeps a repository administrator from reading other repositories with a forged cursor.
            if !self.is_shown(&name) {
                continue;
            }

            let rest = match self.since {
                Some(since) => self.replay(&name, since, from).await?,
                None => self.scan(&name, from).await?,
            };
            if self.is_full() {
                let next = cursor_text(&name, rest.as_ref()) + self.basis_text().as_str();
                return Ok(RetentionReport { next: Some(next), ..std::mem::take(&mut self.report) });
            }
        }

        if is_first && end.is_none() && self.queries == 0 {
            self.report.warnings.push(message!(
                "the patterns match no repository; team/** matches all that are below team",
                "沒有儲存庫符合這些樣式；team/** 符合 team 之下的所有儲存庫"
            ));
        }
        Ok(RetentionReport { next: end, ..std::mem::take(&mut self.report) })
    }

    fn basis_text(&self) -> String {
        let basis = self.basis.as_ref().filter(|basis| !basis.newest.is_empty());
        let text = basis.and_then(|basis| serde_json::to_vec(basis).ok()).map(|json| URL_SAFE_NO_PAD.encode(json));
        let text = text.filter(|text| text.len() <= MAX_BASIS_CHARS);
        text.map(|text| format!("{BASIS_SEPARATOR}{text}")).unwrap_or_default()
    }

    /// What the retention would do in its repositories, but probably should not.
    pub async fn warnings(mut self) -> Vec<Message> {
        if self.proposed.1.remove.iter().all(|rule| rule.beyond_newest.is_none()) {
            return Vec::new();
        }
        if !matches!(tokio::time::timeout(WARNINGS_TIMEOUT, self.find_warnings()).await, Ok(Ok(()))) {
            let name = &self.proposed.0;
            let text = message!(
                "not all repositories were checked; `roadstead retention report {name}` has all warnings",
                "並未檢查所有儲存庫；`roadstead retention report {name}` 會列出所有警告"
            );
            self.report.warnings.push(text);
        }
        self.report.warnings
    }

    async fn find_warnings(&mut self) -> Result<(), IndexError> {
        let mut last = None;
        loop {
            let listed = self.index.query(ListRepositories { last, limit: LISTED_REPOSITORIES }).await?;
            for name in &listed.items {
                if self.is_shown(name) {
                    self.scan_page(name, ScanCursor::Tags(None)).await?;
                }
            }

            last = listed.items.last().filter(|_| listed.more).map(ToString::to_string);
            if last.is_none() {
                return Ok(());
            }
        }
    }

    async fn scan_page(&mut self, name: &RepositoryName, from: ScanCursor) -> Result<ScanPage, IndexError> {
        let repository = name.clone();
        let proposed = (!self.is_stored).then(|| self.proposed.clone());
        let basis = self.basis.take();
        let scan = RetentionScan { repository, now: self.index.time(), proposed, basis, from, only_actions: false };
        let mut page = self.index.query(scan).await?;
        self.queries += 1;
        self.report.warnings.extend(page.warnings.drain(..).map(Message::from));
        self.report.warnings.truncate(MAX_WARNINGS_PER_PAGE);
        Ok(page)
    }

    /// Adds a repository until the page is full. Returns where its rest begins.
    async fn scan(&mut self, name: &RepositoryName, mut from: ScanCursor) -> Result<Option<ScanCursor>, ApiError> {
        loop {
            let page = self.scan_page(name, from).await?;
            for evaluated in page.items {
                let (image, reference) = match evaluated.target {
                    Target::Tag(tag, _) => (format!("{name}:{tag}"), Reference::Tag(tag)),
                    Target::Untagged(digest) => (format!("{name}@{digest}"), Reference::Digest(digest)),
                };
                let decision = RetentionDecisionBody::of(&evaluated.decision)
                    .with_pause(page.pause_reason.as_ref(), page.exceeded_limit.is_some())
                    .or_paused(self.hold(name));
                if let RetentionDecision::Expires(removal) = &evaluated.decision {
                    self.going.push((removal.at, (name.clone(), reference)));
                }
                self.report.items.push(ReportItem { image, decision, used_later: None });
            }

            self.basis = page.next.is_some().then_some(page.basis);
            match page.next {
                Some(next) if !self.is_full() => from = next,
                rest => return Ok(rest),
            }
        }
    }

    /// Like [`Self::scan`], for a replay.
    async fn replay(
        &mut self,
        name: &RepositoryName,
        since: Time,
        from: ScanCursor,
    ) -> Result<Option<ScanCursor>, ApiError> {
        let ScanCursor::Tags(mut last) = from else { return Ok(None) };
        let replay = ReplayRetention {
            repository: name.clone(),
            proposed: self.proposed.clone(),
            since,
            now: self.index.time(),
        };

        loop {
            self.queries += 1;
            let whole = if last.is_none() { self.index.query(replay.clone()).await? } else { None };
            let part = match whole {
                Some(gone) => Some(ReplayedPart { gone, next: None }),
                None => self.index.query(ReplayRetentionPart { replay: replay.clone(), last }).await?,
            };
            let Some(ReplayedPart { gone, next }) = part else {
                self.report.warnings.push(message!(
                    "{name} is left out: its history is too long to replay",
                    "已略過 {name}：歷史記錄太長，無法重播"
                ));
                return Ok(None);
            };

            self.report.items.extend(gone.into_iter().map(|replayed| ReportItem {
                image: format!("{name}:{}", replayed.tag),
                decision: RetentionDecisionBody::of(&RetentionDecision::Expires(replayed.removal)),
                used_later: replayed.used_later.map(rfc3339),
            }));
            if next.is_none() || self.is_full() {
                return Ok(next.map(|tag| ScanCursor::Tags(Some(tag))));
            }
            last = next;
        }
    }
}
