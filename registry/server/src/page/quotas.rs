//! Quotas with their usage, and the audit log.

use askama::Template;
use axum::extract::Query;
use axum::routing::{get, post};
use axum::{Extension, Form, Router};
use serde::Deserialize;
use serde_json::Value;

use super::browse::PAGE_ROWS;
use super::forms::{go_to, invalid_field, time_field};
use super::frame::{Done, Frame, Moment, query, short};
use super::texts::Texts;
use super::{PageError, PageResult, Visitor, page};
use crate::admin_api::operation::{AuditOrder, AuditQuery, Operation};
use crate::display_size::display_size;
use roadstead_protocol::admin_api::{AuditRecord, NamedQuota, QuotaBody};

pub fn routes() -> Router {
    Router::new()
        .route("/-/quotas", get(quotas).post(save_quota))
        .route("/-/quotas/delete", post(delete_quota))
        .route("/-/audit", get(audit))
}

struct QuotaRow {
    name: String,
    /// The name is shown with the first share.
    is_first: bool,
    /// The pattern of the quota.
    pattern: String,
    /// Whether what was there before the quota is counted. Until then, it is not enforced.
    is_counted: bool,
    share: String,
    size: String,
    tags: String,
    /// How much of the limit is used, in percent.
    percent: Option<u64>,
}

#[derive(Template)]
#[template(path = "quotas.html")]
struct QuotasPage {
    frame: Frame,
    t: &'static Texts,
    rows: Vec<QuotaRow>,
}

fn rows_of(quota: NamedQuota) -> Vec<QuotaRow> {
    let NamedQuota { name, repositories, bytes, tags, shares, counted } = quota;
    let row = |number: usize, share: String, used_bytes: u64, used_tags: u64| {
        let of = |used: u64, most: Option<u64>| most.map(|most| (used * 100).checked_div(most).unwrap_or(100));
        QuotaRow {
            name: name.clone(),
            is_first: number == 0,
            pattern: repositories.clone(),
            is_counted: counted,
            share,
            size: bytes.map_or_else(
                || display_size(used_bytes),
                |most| format!("{} / {}", display_size(used_bytes), display_size(most)),
            ),
            tags: tags.map_or_else(|| used_tags.to_string(), |most| format!("{used_tags} / {most}")),
            percent: of(used_bytes, bytes).max(of(used_tags, tags)),
        }
    };
    if shares.is_empty() {
        return vec![row(0, repositories.clone(), 0, 0)];
    }
    let shares = shares.into_iter().enumerate();
    shares
        .map(|(number, share)| {
            row(number, if share.share.is_empty() { "**".into() } else { share.share }, share.bytes, share.tags)
        })
        .collect()
}

async fn quotas(Extension(visit): Visitor) -> PageResult {
    let mut found: Value = visit.run(&Operation::ListQuotas, &()).await?;
    let quotas: Vec<NamedQuota> = serde_json::from_value(found["quotas"].take()).unwrap_or_default();
    let frame = Frame::new(&visit);
    page(&QuotasPage { t: frame.language.texts(), rows: quotas.into_iter().flat_map(rows_of).collect(), frame })
}

#[derive(Deserialize)]
struct QuotaForm {
    name: String,
    #[serde(default)]
    repositories: String,
    #[serde(default)]
    gigabytes: String,
    #[serde(default)]
    tags: String,
}

/// A size in GB, with a decimal point or a decimal comma. `1,000` and `1.000` mean one to some people and a thousand to others.
fn gigabytes(text: &str) -> Result<u64, PageError> {
    let decimal = text.replace(',', ".");
    if decimal.split_once('.').is_some_and(|(whole, fraction)| fraction.len() == 3 && whole != "0") {
        return Err(invalid_field(format!(
            "{text:?} can be read in two ways; write it without a separator of thousands"
        )));
    }
    let number = decimal.parse::<f64>().ok().filter(|number| (0.0..1e9).contains(number));
    Ok((number.ok_or_else(|| invalid_field(format!("{text:?} is not a number of GB")))? * 1e9) as u64)
}

fn count(text: &str) -> Result<u64, PageError> {
    text.parse().map_err(|_| invalid_field(format!("{text:?} is not a whole number; write only digits")))
}

fn given(text: &str) -> Option<&str> {
    Some(text.trim()).filter(|text| !text.is_empty())
}

async fn save_quota(Extension(visit): Visitor, Form(form): Form<QuotaForm>) -> PageResult {
    let body = QuotaBody {
        repositories: form.repositories.trim().to_owned(),
        bytes: given(&form.gigabytes).map(gigabytes).transpose()?,
        tags: given(&form.tags).map(count).transpose()?,
    };
    let name = form.name.trim().to_owned();
    visit.run::<Value>(&Operation::PutQuota { name: name.clone() }, &body).await?;
    go_to("/-/quotas", Done::Saved.cookie(&name, None))
}

async fn delete_quota(Extension(visit): Visitor, Form(form): Form<QuotaForm>) -> PageResult {
    visit.run::<Value>(&Operation::DeleteQuota { name: form.name.clone() }, &()).await?;
    go_to("/-/quotas", Done::Gone.cookie(&form.name, None))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct AuditParameters {
    repository: String,
    who: String,
    since: String,
    until: String,
    before: Option<u64>,
}

struct AuditRow {
    time: Moment,
    who: String,
    from: Option<String>,
    action: String,
    object: String,
    detail: Option<String>,
    is_allowed: bool,
}

#[derive(Template)]
#[template(path = "audit.html")]
struct AuditPage {
    frame: Frame,
    t: &'static Texts,
    filter: AuditParameters,
    rows: Vec<AuditRow>,
    next: Option<String>,
}

async fn audit(Extension(visit): Visitor, Query(parameters): Query<AuditParameters>) -> PageResult {
    let AuditParameters { repository, who, since, until, before } = &parameters;
    let order = AuditOrder::NewestFirst {
        before: *before,
        since: time_field(since)?.map(|minute| *minute.start()),
        until: time_field(until)?.map(|minute| *minute.end()),
    };
    let name = given(repository)
        .map(str::parse)
        .transpose()
        .map_err(|_| invalid_field("this is not the name of a repository"))?;
    let wanted = AuditQuery { order, limit: PAGE_ROWS, repository: name, who: given(who).map(str::to_owned) };
    let mut found: Value = visit.run(&Operation::Audit(wanted), &()).await?;
    let records: Vec<AuditRecord> = serde_json::from_value(found["records"].take()).unwrap_or_default();
    let frame = Frame::new(&visit);
    let t = frame.language.texts();
    let next = found["next"].as_u64().map(|next| {
        query([
            ("repository", repository),
            ("who", who),
            ("since", since),
            ("until", until),
            ("before", &next.to_string()),
        ])
    });
    let row = |record: AuditRecord| AuditRow {
        object: [vec![object(&record)], record.others].concat().join(", "),
        time: record.time.into(),
        who: match record.who.as_deref() {
            None => t.anonymous,
            Some("machine") => t.on_the_host,
            Some(who) => who,
        }
        .to_owned(),
        from: record.from,
        action: t.action_name(&record.action),
        detail: record.detail,
        is_allowed: record.allowed,
    };
    page(&AuditPage { rows: records.into_iter().map(row).collect(), filter: parameters, next, t, frame })
}

impl Texts {
    /// The action of a record, for people.
    fn action_name(&self, action: &str) -> String {
        let known = match action {
            "put_manifest" | "mount_manifest" => self.change_pushed,
            "move_tags" => self.change_moved,
            "delete_tag" | "delete_manifest" | "delete_images" => self.change_deleted,
            "undo" => self.undo,
            "put_account" => self.account,
            "put_policy" | "edit_policy" => self.rules,
            "put_token" => self.new_token,
            "put_session" => self.log_in,
            _ => return action.replace('_', " "),
        };
        known.to_owned()
    }
}

/// What a record is about.
fn object(record: &AuditRecord) -> String {
    match (&record.repository, record.tags.as_slice(), &record.digest) {
        (Some(name), [], Some(digest)) => format!("{name}@{}", short(digest)),
        (Some(name), [], None) => name.clone(),
        (Some(name), tags, _) => format!("{name}:{}", tags.join(", ")),
        (None, ..) => record.subject.clone().unwrap_or_default(),
    }
}
