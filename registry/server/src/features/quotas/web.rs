//! Quotas with their usage.

use askama::Template;
use axum::routing::{get, post};
use axum::{Form, Router};
use serde::Deserialize;

use crate::web::forms::{given, go_to, invalid_field};
use crate::web::frame::{Done, Frame};
use crate::web::{PageError, PageExtension, PageResult, page};
use roadstead_api::quotas::{NamedQuota, QuotaBody, Quotas, Share};
use roadstead_api::resource::Resource;
use roadstead_types::display::display_size;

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

#[derive(Template)]
#[template(path = "quotas/quotas.html")]
struct QuotasPage {
    frame: Frame,
    rows: Vec<QuotaRow>,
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

async fn quotas(context: PageExtension) -> PageResult {
    let quotas = context.call(Quotas::list()).await?.0;
    page(&QuotasPage { rows: quotas.into_iter().flat_map(rows_of).collect(), frame: Frame::new(&context) })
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

async fn save_quota(context: PageExtension, Form(form): Form<QuotaForm>) -> PageResult {
    let body = QuotaBody {
        repositories: form.repositories.trim().to_owned(),
        bytes: given(&form.gigabytes).map(gigabytes).transpose()?,
        tags: given(&form.tags).map(count).transpose()?,
    };
    let name = form.name.trim().to_owned();
    context.send(Quotas::put(&name), body).await?;
    go_to("/-/quotas", Done::Saved.cookie(&name, None))
}

async fn delete_quota(context: PageExtension, Form(form): Form<QuotaForm>) -> PageResult {
    context.call(Quotas::delete(&form.name)).await?;
    go_to("/-/quotas", Done::Gone.cookie(&form.name, None))
}
