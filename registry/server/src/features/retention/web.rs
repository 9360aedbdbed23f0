//! The pages of retention policies: their rules, their report, a trial of changed rules, and the deletion limit.

use askama::Template;
use axum::extract::{Path, Query};
use axum::routing::post;
use axum::{Extension, Form, Router};
use serde::Deserialize;

use crate::web::documents::{self, ResourcePages, fingerprint, yaml};
use crate::web::forms::{given, go_to, invalid_field};
use crate::web::frame::{Done, Frame, Moment, address, query};
use crate::web::texts::{Language, Texts};
use crate::web::{PageContext, PageExtension, PageResult, page};
use roadstead_api::resource::Resource;
use roadstead_api::retention::{
    ConfirmRetention, ExceededLimitBody, NamedRetention, OnlyRepository, ReportItem, ReportRetention, RetentionBody,
    RetentionReport, Retentions, TryRetention,
};
use roadstead_protocol::retention::DAY_MS;

pub fn routes() -> Router {
    documents::routes::<Retentions>()
        .route("/-/retentions/{name}/try", post(try_out))
        .route("/-/retentions/{name}/confirm", post(confirm))
}

impl ResourcePages for Retentions {
    const EXAMPLE: &str = "repositories: [\"team/**\"]\nkeep: [\"v*\", latest]\nremove:\n  - {tags: [\"pr-*\"], idleFor: 14d}\nuntaggedFor: 7d\nmode: Report\n";

    fn title(language: Language) -> &'static str {
        language.texts().retentions
    }

    fn summary(named: NamedRetention) -> String {
        let summary = format!("{:?}: {}", named.definition.mode, named.definition.repositories.join(", "));
        std::iter::once(summary).chain(named.limit_text()).chain(named.paused).collect::<Vec<_>>().join("; ")
    }

    async fn object_page(context: &PageContext, named: NamedRetention) -> PageResult {
        let parameters = Query::try_from_uri(&context.page.uri).map_err(|error| invalid_field(error.body_text()))?;
        let ReportParameters { last } = parameters.0;
        let report = context.call(ReportRetention { name: named.name.clone(), last }).await?;
        report_page(context, named, report, None)
    }
}

#[derive(Template)]
#[template(path = "retention/retention.html")]
struct RetentionPage {
    frame: Frame,
    t: &'static Texts,
    name: String,
    author: Option<String>,
    text: String,
    shown: String,
    warnings: Vec<String>,
    exceeded_limits: Vec<ExceededLimitBody>,
    /// Whether the report is about the text in the form, which is not saved.
    is_trial: bool,
    rows: Vec<ReportRow>,
    is_partial: bool,
    next: Option<String>,
}

struct ReportRow {
    address: String,
    expires: Option<Moment>,
    used_later: Option<Moment>,
    item: ReportItem,
}

fn report_page(
    context: &PageContext,
    named: NamedRetention,
    report: RetentionReport,
    trial: Option<TrialForm>,
) -> PageResult {
    let row = |item: ReportItem| ReportRow {
        address: item.image.parse().as_ref().map(address).unwrap_or_default(),
        expires: item.decision.expires.clone().map(Moment::from),
        used_later: item.used_later.clone().map(Moment::from),
        item,
    };
    let (frame, is_trial) = (Frame::new(context), trial.is_some());
    let (text, shown, warnings) = match trial {
        Some(form) => (form.text, form.shown, report.warnings),
        None => (
            yaml(&named.definition)?,
            fingerprint(&named.definition),
            [named.paused, named.warnings, report.warnings].concat(),
        ),
    };
    page(&RetentionPage {
        t: frame.language.texts(),
        rows: report.items.into_iter().map(row).collect(),
        is_partial: report.next.is_some(),
        next: report.next.filter(|_| !is_trial).map(|last| query([("last", &last)])),
        name: named.name,
        author: named.authored.text(),
        exceeded_limits: named.exceeded_limits,
        text,
        shown,
        warnings,
        is_trial,
        frame,
    })
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReportParameters {
    last: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TrialForm {
    text: String,
    shown: String,
    /// How many days to replay. Empty for a report.
    days: String,
}

async fn try_out(
    Extension(context): PageExtension,
    Path(name): Path<String>,
    Form(form): Form<TrialForm>,
) -> PageResult {
    let body: RetentionBody = roadstead_config::input::document::read_definition(&form.text, Some(&name))
        .map_err(|error| invalid_field(error.to_string()))?;
    let days = given(&form.days)
        .map(str::parse::<u16>)
        .transpose()
        .map_err(|_| invalid_field("write the days as a number"))?;
    let since = days.map(|days| context.request.app.index.time().before(u64::from(days) * DAY_MS));
    let named = context.call(Retentions::get(&name)).await?;
    let report = context.send(TryRetention { name, since, last: None }, body).await?;
    report_page(&context, named, report, Some(form))
}

#[derive(Deserialize)]
struct ConfirmForm {
    repository: String,
}

async fn confirm(
    Extension(context): PageExtension,
    Path(name): Path<String>,
    Form(form): Form<ConfirmForm>,
) -> PageResult {
    let repository = Some(form.repository.parse().map_err(|_| invalid_field("this is not a repository"))?);
    context.call(ConfirmRetention { name: name.clone(), only: OnlyRepository(repository) }).await?;
    go_to(&format!("/-/retentions/{name}"), Done::Saved.cookie(&name, None))
}
