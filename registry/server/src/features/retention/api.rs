//! API operations on retention policies.

mod report;

use crate::api::{ApiContext, ApiResult, Handler, ResourceHandler, check_object_name, outside_of};
use report::Reporter;
use roadstead_api::retention::{self as api, NamedRetention, RetentionBody, RetentionReport, Retentions, doubts};
use roadstead_core::api_error::{ApiError, bad_request};
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::retention::{DAY_MS, ListRetentions, Mode, Retention, RetentionView};
use roadstead_protocol::worker::GetRevisions;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::{Time, rfc3339};

/// How far back a replay can begin.
const MAX_REPLAY_DAYS: u64 = 366;

fn read_only() -> Message {
    message!(
        "the registry is read-only for maintenance (storage.read_only)",
        "registry 因維護而處於唯讀狀態（storage.read_only）"
    )
}

/// The retention policies that the caller manages.
async fn views(context: ApiContext<'_>) -> Result<Vec<RetentionView>, ApiError> {
    let mut views = context.index.query(ListRetentions { now: context.index.time() }).await?;
    views.retain(|view| context.shows_object(ObjectKind::Retention, &view.name, &view.retention.repositories));
    for view in &mut views {
        let listed = view.exceeded_limits.len();
        view.exceeded_limits.retain(|(repository, _)| context.reaches(Verb::Pull, repository));
        view.over_limit -= (listed - view.exceeded_limits.len()) as u64;
    }
    Ok(views)
}

fn parse(context: ApiContext<'_>, name: &str, body: &RetentionBody) -> Result<Retention, ApiError> {
    check_object_name("retention", name)?;
    let retention = body.parse(context.config.retention.is_in_kubernetes()).map_err(bad_request)?;
    match context.area {
        Some(area) if !retention.repositories.iter().all(|pattern| area.contains(pattern)) => Err(outside_of(area)),
        _ => Ok(retention),
    }
}

impl ResourceHandler for Retentions {
    async fn all(context: ApiContext<'_>) -> ApiResult<Vec<NamedRetention>> {
        let mut retentions: Vec<_> = views(context).await?.into_iter().map(NamedRetention::from).collect();
        if context.config.storage.read_only {
            for named in retentions.iter_mut().filter(|named| named.definition.mode == Mode::Remove) {
                named.paused.push(read_only());
            }
        }
        let places = retentions.iter_mut().map(|named| (&named.name, &mut named.authored)).collect();
        context.add_authors(ObjectKind::Retention, places).await?;
        Ok(retentions)
    }

    async fn store(context: ApiContext<'_>, name: &str, body: RetentionBody) -> ApiResult<NamedRetention> {
        let retention = parse(context, name, &body)?;
        if retention.mode == Mode::Remove {
            context.check_deletion()?;
        }
        // Before the retention can delete what they are about.
        let warnings = Reporter::new(context, (name.to_owned(), retention.clone()), None).warnings().await;
        context.change_resource(ResourceChange::PutRetention { name: name.to_owned(), retention }).await?;
        let mut named = Self::find(context, name).await?;
        named.warnings.extend(warnings);
        Ok(named)
    }

    async fn remove(context: ApiContext<'_>, name: String) -> ApiResult {
        context.change_resource(ResourceChange::DeleteRetention { name }).await
    }
}

impl Handler for api::ConfirmRetention {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        context.change_resource(ResourceChange::ConfirmRetention { name: self.name, repository: self.only.0 }).await
    }
}

impl Handler for api::ReportRetention {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<RetentionReport> {
        let found = views(context).await?.into_iter().find(|view| view.name == self.name);
        let view = found.ok_or_else(|| Retentions::unknown(&self.name))?;
        let removes = view.retention.mode == Mode::Remove;
        let mut report = Reporter::of_stored(context, (view.name, view.retention)).page(self.last.as_deref()).await?;

        let only_reported =
            report.items.iter().find(|item| item.decision.report_only && item.decision.by.as_ref() == Some(&self.name));
        if let Some(item) = only_reported.filter(|_| removes) {
            report.warnings.push(message!(
                "it only reports where its author lacks pull, delete or admin, as for {image}; to delete there, ask \
                 an administrator to apply it again",
                "在建立者缺少 pull、delete 或 admin 權限之處（例如 {image}），它只會報告；若要在那裡刪除，\
                 請管理員重新套用它",
                image = &item.image
            ));
        }
        Ok(report)
    }
}

/// What makes a trial show fewer deletions than its reader may expect.
async fn trial_warnings(
    context: ApiContext<'_>,
    name: &str,
    retention: &Retention,
    since: Option<Time>,
) -> Result<Vec<Message>, ApiError> {
    let mut warnings = doubts(retention);

    let overlaps = |other: &Retention| {
        other.repositories.iter().any(|one| retention.repositories.iter().any(|own| own.overlaps(one)))
    };
    for other in views(context).await?.iter().filter(|other| other.name != name && overlaps(&other.retention)) {
        let other = &other.name;
        warnings.push(message!(
            "the retention {other} applies too, and may keep tags; if these rules replace it, try them with --name \
             {other}",
            "保留規則 {other} 也適用，可能會保留標籤；若這些規則要取代它，請以 --name {other} 模擬執行"
        ));
    }

    let known_since = context
        .index
        .query_allow_stale(GetRevisions)
        .await?
        .answer
        .uses_known_since
        .unwrap_or_else(|| context.index.time());
    if since.is_some_and(|since| since < known_since) {
        warnings.push(message!(
            "uses are known only since {known_since}, so no tag counts as idle before",
            "使用記錄自 {known_since} 才開始，在此之前沒有標籤算是閒置",
            known_since = rfc3339(known_since)
        ));
    }

    Ok(warnings)
}

impl Handler for api::TryRetention {
    async fn handle(self, context: ApiContext<'_>, body: RetentionBody) -> ApiResult<RetentionReport> {
        let name = self.name.as_str();
        let since = self.since;
        let last = self.last.as_deref();

        context.check_patterns(&body).await?;
        let mut retention = parse(context, name, &body)?;

        if let Some(since) = since {
            if since.after((MAX_REPLAY_DAYS + 1) * DAY_MS) < context.index.time() {
                return Err(bad_request(message!(
                    "a replay can begin at most {MAX_REPLAY_DAYS} days ago",
                    "重播最早只能從 {MAX_REPLAY_DAYS} 天前開始"
                )));
            }
            retention.mode = Mode::Remove;
        }

        let mut warnings =
            if last.is_none() { trial_warnings(context, name, &retention, since).await? } else { Vec::new() };
        let page = Reporter::new(context, (name.to_owned(), retention), since).page(last).await?;
        warnings.extend(page.warnings);
        Ok(RetentionReport { warnings, ..page })
    }
}
