//! Quotas with their usage.

use askama::Template;
use axum::extract::Query;
use axum::routing::{get, post};
use axum::{Form, Router};
use serde::Deserialize;

use crate::api::{changed_meanwhile, check_name};
use crate::web::documents::name_taken;
use crate::web::documents::resource_form::Introduction;
use crate::web::forms::{fingerprint, given, go_to, invalid_field};
use crate::web::frame::Frame;
use crate::web::notice::Done;
use crate::web::questions::Question;
use crate::web::texts::{fill, fill_all};
use crate::web::{AtField, PageError, PageExtension, PageResult, page};
use roadstead_api::quotas::{NamedQuota, QuotaBody, Quotas, Share};
use roadstead_api::resource::Resource;
use roadstead_api::text::translated;
use roadstead_protocol::access::team;
use roadstead_types::display::display_size;
use roadstead_types::message;

const INTRODUCTION: Introduction = Introduction {
    explanation: translated(
        "You have no quotas yet. A quota limits how much a team or a user can store, and refuses the pushes that would exceed it.",
        "您還沒有配額。配額會限制團隊或使用者可儲存的用量，並拒絕會超過上限的推送。",
    ),
    add: translated("Add a quota", "新增配額"),
    purpose: translated(
        "Limit the size or the number of tags that some repositories have together.",
        "限制一組儲存庫合計的大小或標籤數。",
    ),
};

pub fn routes() -> Router {
    Router::new().route("/-/quotas", get(quotas).post(save_quota)).route("/-/quotas/delete", post(delete_quota))
}

pub struct QuotaRow {
    name: String,
    /// The name is shown with the first share.
    is_first: bool,
    /// The pattern of the quota.
    pattern: String,
    /// Whether what was there before the quota is counted. Until then, it is not enforced.
    is_counted: bool,
    pub share: String,
    pub size: String,
    pub tags: String,
    /// How much of the limit is used, in percent.
    pub percent: Option<u64>,
}

impl QuotaRow {
    /// The team in whose document it is changed.
    fn team(&self) -> Option<&str> {
        team::of_subject(&self.name)
    }
}

#[derive(Template)]
#[template(path = "quotas/quotas.html")]
struct QuotasPage {
    frame: Frame,
    rows: Vec<QuotaRow>,
    explanation: &'static str,
    /// The heading of the form.
    add: String,
    purpose: &'static str,
    /// The quota that is edited, and its fingerprint. Both are empty for a new one.
    form: QuotaForm,
    shown: String,
}

pub fn rows_of(mut quota: NamedQuota) -> Vec<QuotaRow> {
    if quota.shares.is_empty() {
        quota.shares.push(Share { share: quota.repositories.clone(), bytes: 0, tags: 0 });
    }

    let of = |used, most: Option<u64>, text: fn(u64) -> String| {
        most.map_or_else(|| text(used), |most| format!("{} / {}", text(used), text(most)))
    };
    let row = |(number, share): (usize, &Share)| QuotaRow {
        name: quota.name.clone(),
        is_first: number == 0,
        pattern: quota.repositories.clone(),
        is_counted: quota.counted,
        share: share.title().to_owned(),
        size: of(share.bytes, quota.bytes, display_size),
        tags: of(share.tags, quota.tags, |tags| tags.to_string()),
        percent: quota.percent(share),
    };
    quota.shares.iter().enumerate().map(row).collect()
}

#[derive(Deserialize)]
struct QuotasParameters {
    edit: Option<String>,
}

async fn quotas(context: PageExtension, Query(QuotasParameters { edit }): Query<QuotasParameters>) -> PageResult {
    let quotas = context.call(Quotas::list()).await?.0;
    let language = context.language();
    let edited = quotas.iter().find(|quota| Some(&quota.name) == edit.as_ref()).cloned();

    page(&QuotasPage {
        frame: Frame::new(&context),
        rows: quotas.into_iter().flat_map(rows_of).collect(),
        explanation: language.choose(INTRODUCTION.explanation),
        add: match &edited {
            Some(quota) => fill(context.texts().effects.edit_quota, &quota.name),
            None => language.choose(INTRODUCTION.add).to_owned(),
        },
        purpose: language.choose(INTRODUCTION.purpose),
        form: edited.as_ref().map(QuotaForm::of).unwrap_or_default(),
        shown: edited.map(|quota| fingerprint(&Quotas::spec(quota))).unwrap_or_default(),
    })
}

#[derive(Default, Deserialize)]
struct QuotaForm {
    name: String,
    #[serde(default)]
    repositories: String,
    #[serde(default)]
    gigabytes: String,
    #[serde(default)]
    tags: String,
}

impl QuotaForm {
    fn of(quota: &NamedQuota) -> Self {
        Self {
            name: quota.name.clone(),
            repositories: quota.repositories.clone(),
            gigabytes: quota.bytes.map(gigabytes_text).unwrap_or_default(),
            tags: quota.tags.map(|tags| tags.to_string()).unwrap_or_default(),
        }
    }
}

/// The text that [`gigabytes`] reads as exactly so many bytes.
fn gigabytes_text(bytes: u64) -> String {
    let text = (bytes as f64 / 1e9).to_string();
    let is_ambiguous = text.split_once('.').is_some_and(|(_, fraction)| fraction.len() == 3);
    if is_ambiguous { text + "0" } else { text }
}

/// A size in GB, with a decimal point or a decimal comma. `1,000` and `1.000` mean one to some people and a thousand to others.
fn gigabytes(text: &str) -> Result<u64, PageError> {
    let decimal = text.replace(',', ".");
    if decimal.split_once('.').is_some_and(|(whole, fraction)| fraction.len() == 3 && whole != "0") {
        return Err(invalid_field(message!(
            "{text:?} can be read in two ways; write it without a separator of thousands",
            "{text:?} 有兩種解讀方式；請不要使用千分位符號"
        )));
    }
    let number = decimal.parse::<f64>().ok().filter(|number| (0.0..1e9).contains(number));
    Ok((number.ok_or_else(|| invalid_field(message!("{text:?} is not a number of GB", "{text:?} 不是 GB 數")))? * 1e9)
        .round() as u64)
}

fn count(text: &str) -> Result<u64, PageError> {
    text.parse().map_err(|_| {
        invalid_field(message!("{text:?} is not a whole number; write only digits", "{text:?} 不是整數；請只輸入數字"))
    })
}

async fn save_quota(context: PageExtension, Form(form): Form<QuotaForm>) -> PageResult {
    let name = form.name.trim();
    let quotas = context.call(Quotas::list()).await?.0;
    let current = quotas.into_iter().find(|quota| quota.name == name).map(Quotas::spec);
    match (current, context.form.shown.is_empty()) {
        (None, true) => check_name("quota", name).at("name")?,
        (Some(_), true) => return Err(name_taken(name)),
        (None, false) => return Err(changed_meanwhile().into()),
        (Some(current), false) => context.form.check_shown(&current)?,
    }

    let body = QuotaBody {
        repositories: form.repositories.trim().to_owned(),
        bytes: given(&form.gigabytes).map(gigabytes).transpose().at("gigabytes")?,
        tags: given(&form.tags).map(count).transpose().at("tags")?,
    };
    let has_limit = body.bytes.is_some() || body.tags.is_some();
    context.send(Quotas::put(name), body).await.at(if has_limit { "repositories" } else { "gigabytes" })?;
    go_to("/-/quotas", Done::Saved.cookie(name))
}

async fn delete_quota(context: PageExtension, Form(form): Form<QuotaForm>) -> PageResult {
    let quota = Quotas::spec(context.call(Quotas::get(&form.name)).await?);
    let question = Question::of(fill_all(context.texts().effects.deletes_quota, &[&form.name, &quota.repositories]));
    context.confirm(question.about(&quota))?;

    context.call(Quotas::delete(&form.name)).await?;
    go_to("/-/quotas", Done::Gone.cookie(&form.name))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_size_that_is_saved_as_it_was_shown_stays_the_same() {
        for bytes in [1, 900_000, 1_234_000_000, 4_100_000_000, 10 << 30, (500 << 40) + 1] {
            assert_eq!(gigabytes(&gigabytes_text(bytes)).unwrap(), bytes);
        }
    }
}
