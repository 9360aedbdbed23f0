//! The audit log.

use askama::Template;
use axum::Router;
use axum::extract::Query;
use axum::routing::get;
use serde::Deserialize;
use serde_json::Value;

use crate::web::forms::{given, time_field};
use crate::web::frame::{Frame, query};
use crate::web::queries::{Mistake, QueryError, answer_or_mistake, typed_repository};
use crate::web::rules::rule_text;
use crate::web::texts::{Texts, fill};
use crate::web::{PAGE_ROWS, PageContext, PageExtension, PageResult};
use roadstead_api::audit::{AuditOrder, AuditPage as FoundRecords, AuditRecord, ListAudit};
use roadstead_api::limits::LIMITS;
use roadstead_api::parameters::Limit;
use roadstead_api::quotas::QuotaBody;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Policy, SubjectPattern};
use roadstead_protocol::gate::{EXCEPTIONS, GATES, PULL_ACTION, TAG_ACTION};
use roadstead_types::display::display_size;
use roadstead_types::display::short;
use roadstead_types::message;

pub fn routes() -> Router {
    Router::new().route("/-/audit", get(list))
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

#[derive(Template)]
#[template(path = "audit/audit.html")]
struct AuditPage<'p> {
    frame: Frame,
    filter: AuditParameters,
    mistake: &'p Mistake,
    rows: Vec<AuditRecord>,
    next: Option<String>,
}

async fn find(context: &PageContext, parameters: &AuditParameters) -> Result<FoundRecords, QueryError> {
    let since = time_field(&parameters.since).map_err(|error| QueryError::at("since", error))?;
    let until = time_field(&parameters.until).map_err(|error| QueryError::at("until", error))?;
    let since = since.map(|minute| *minute.start());
    let until = until.map(|minute| *minute.end());
    if since.zip(until).is_some_and(|(since, until)| since > until) {
        return Err(QueryError::invalid("until", message!("the end is before the start", "結束時間早於開始時間")));
    }

    let repository = given(&parameters.repository).map(|text| typed_repository(context, "repository", text));
    let wanted = ListAudit {
        order: AuditOrder::NewestFirst { before: parameters.before, since, until },
        limit: Limit(PAGE_ROWS),
        repository: repository.transpose()?,
        who: given(&parameters.who).map(str::to_owned),
    };
    Ok(context.call(wanted).await?)
}

async fn list(context: PageExtension, Query(parameters): Query<AuditParameters>) -> PageResult {
    let (found, mistake) = answer_or_mistake(find(&context, &parameters).await)?;

    let AuditParameters { repository, who, since, until, .. } = &parameters;
    let next = found.as_ref().and_then(|found| found.next).map(|next| {
        query([
            ("repository", repository),
            ("who", who),
            ("since", since),
            ("until", until),
            ("before", &next.to_string()),
        ])
    });

    let rows = found.map(|found| found.records).unwrap_or_default();
    mistake.page(&AuditPage { rows, filter: parameters, mistake: &mistake, next, frame: Frame::new(&context) })
}

impl Texts {
    /// The action of a record, for people.
    fn action_name(&self, record: &AuditRecord) -> String {
        let action = record.action.as_str();
        let name = match action {
            "put_manifest" | "mount_manifest" | "copy_tags" | "import_export" => self.change_pushed,
            "move_tags" => self.change_moved,
            "delete_tag" | "delete_manifest" | "delete_images" | "delete_selected" | "delete_blob" => {
                self.change_deleted
            }
            "delete_session" => self.log_out,
            "confirm_retention" => self.confirm,
            "resend_webhook" => self.resend,
            "describe" => self.description,
            "deprecate" => self.deprecated,
            "raise_level" => self.level,
            "apply_retention" => self.retentions,
            "run_replication" | "replicate" | "follow_definitions" => self.replications,
            TAG_ACTION | PULL_ACTION => self.security.gates,
            "undo" => self.undo,
            "set_password" => self.new_password,
            "put_token" => self.new_token,
            "put_session" => self.log_in,
            "offer_first" | "take_first" => self.first_administrator,
            "suspend_person" => self.suspended,
            "delete_person" => self.revoke_access,
            _ => return self.object_action_name(record).unwrap_or_else(|| action.replace('_', " ")),
        };
        name.to_owned()
    }

    /// An action that saves or deletes an object, such as `put_quota`.
    fn object_action_name(&self, record: &AuditRecord) -> Option<String> {
        let (verb, object) = record.action.split_once('_')?;
        // The subject of a stored resource begins with its kind, as in `gates/prod`.
        let object = if object == "resource" { record.subject.as_deref()?.split_once('/')?.0 } else { object };

        let object = match object {
            "account" => self.account,
            "token" => self.token,
            "group" => self.group,
            "policy" => self.policy,
            "quota" => self.quota,
            "issuer" => self.issuer,
            "mirror" => self.mirror,
            "retention" => self.retentions,
            "replication" => self.replications,
            "webhook" => "Webhook",
            GATES => self.one_gate,
            EXCEPTIONS => self.one_exception,
            LIMITS => self.one_limit,
            _ => return None,
        };

        Some(fill(if verb == "delete" { self.object_deleted } else { self.object_saved }, object))
    }
}

fn who<'r>(t: &Texts, record: &'r AuditRecord) -> &'r str {
    match record.who.as_deref() {
        None => t.anonymous,
        Some("machine") => t.on_the_host,
        Some(who) => who,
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

/// The lines that describe a change. The API returns documents as JSON.
fn details(t: &Texts, record: &AuditRecord) -> Vec<String> {
    let Some(detail) = &record.detail else { return Vec::new() };
    let lines = match record.action.as_str() {
        "put_policy" => serde_json::from_str(detail).ok().map(|policy| policy_lines(t, &policy)),
        "put_quota" => serde_json::from_str(detail).ok().map(|quota| vec![quota_line(t, quota)]),
        _ => serde_json::from_str(detail).ok().map(|value| field_lines(&value)),
    };
    lines.unwrap_or_else(|| vec![detail.clone()])
}

/// A line for each field of a document of any kind.
fn field_lines(value: &Value) -> Vec<String> {
    let inline = |value: &Value| {
        let text = field_lines(value).join(", ");
        if value.is_object() { format!("({text})") } else { text }
    };
    match value {
        Value::Object(fields) => fields.iter().map(|(key, value)| format!("{key}: {}", inline(value))).collect(),
        Value::Array(items) => items.iter().map(inline).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}

fn policy_lines(t: &Texts, policy: &Policy) -> Vec<String> {
    let patterns = |all: &[Pattern]| all.iter().map(Pattern::as_str).collect::<Vec<_>>().join(", ");
    let rules = policy.rules.iter().map(|rule| {
        let subjects = rule.subjects.iter().map(SubjectPattern::as_str).collect::<Vec<_>>().join(", ");
        format!("{subjects} · {} · {}", rule_text(t, rule), patterns(&rule.repositories))
    });
    let write_once = policy.write_once.iter().map(|entry| {
        format!("{} · {}", fill(t.write_once_tags, &entry.tags.join(", ")), patterns(&entry.repositories))
    });
    rules.chain(write_once).collect()
}

fn quota_line(t: &Texts, quota: QuotaBody) -> String {
    let limits = [quota.bytes.map(display_size), quota.tags.map(|tags| format!("{}: {tags}", t.limit_tags))];
    std::iter::once(quota.repositories).chain(limits.into_iter().flatten()).collect::<Vec<_>>().join(" · ")
}
