//! The pages of webhooks: their definition, how far they have come, and their failures.

use askama::Template;
use axum::extract::Path;
use axum::routing::{get, post};
use axum::{Extension, Form, Router};
use serde_json::Value;

use super::documents::{DocumentForm, current, documents_page, fingerprint, yaml};
use super::forms::go_to;
use super::frame::{Done, Frame};
use super::texts::Texts;
use super::{PageResult, Visit, Visitor, page};
use crate::admin_api::operation::Operation;
use crate::admin_api::upkeep_operation::{UpkeepOperation, WebhookVerb};
use roadstead_protocol::admin_api::webhooks::{FailureBody, NamedWebhook, WebhookBody};

const EXAMPLE: &str =
    "url: https://hooks.example.com/registry\nrepositories: [\"team/**\"]\nevents: [tag.set]\nformat: standard\n";

pub fn routes() -> Router {
    Router::new()
        .route("/-/webhooks", get(list))
        .route("/-/webhooks/{name}", get(show))
        .route("/-/webhooks/{name}/resend", post(resend))
        .route("/-/webhooks/save", post(save))
        .route("/-/webhooks/delete", post(delete))
}

fn operation(name: &str, verb: WebhookVerb) -> Operation {
    Operation::Upkeep(UpkeepOperation::Webhooks { name: name.trim().to_owned(), verb })
}

async fn list(Extension(visit): Visitor) -> PageResult {
    let mut found: Value = visit.run(&operation("", WebhookVerb::List), &()).await?;
    let all: Vec<NamedWebhook> = serde_json::from_value(found["webhooks"].take()).unwrap_or_default();
    let row = |named: NamedWebhook| {
        let summary = format!("{} → {}", named.definition.repositories.join(", "), named.receiver);
        let texts: Vec<_> = std::iter::once(summary).chain(named.problem()).collect();
        (named.name, texts.join("; "))
    };
    documents_page(&visit, (|t| t.webhooks, "webhooks"), EXAMPLE, all.into_iter().map(row).collect())
}

#[derive(Template)]
#[template(path = "webhook.html")]
struct WebhookPage {
    frame: Frame,
    t: &'static Texts,
    webhook: NamedWebhook,
    text: String,
    shown: String,
    failures: Vec<FailureBody>,
}

async fn webhook_page(visit: &Visit, webhook: NamedWebhook) -> PageResult {
    let mut found: Value = visit.run(&operation(&webhook.name, WebhookVerb::Failures { last: None }), &()).await?;
    let (frame, failures) = (Frame::new(visit), serde_json::from_value(found["failures"].take()).unwrap_or_default());
    let (text, shown) = (yaml(&webhook.definition)?, fingerprint(&webhook.definition));
    page(&WebhookPage { t: frame.language.texts(), webhook, text, shown, failures, frame })
}

async fn show(Extension(visit): Visitor, Path(name): Path<String>) -> PageResult {
    webhook_page(&visit, visit.run(&operation(&name, WebhookVerb::Get), &()).await?).await
}

async fn save(Extension(visit): Visitor, Form(form): Form<DocumentForm>) -> PageResult {
    let before: Option<NamedWebhook> = current(&visit, &operation(&form.name, WebhookVerb::Get)).await?;
    let after = form.read::<WebhookBody>()?;
    form.check(before.map(|named| named.definition).as_ref())?;
    let saved: NamedWebhook = visit.run(&operation(&form.name, WebhookVerb::Put), &after).await?;
    // Only this response has the secret.
    if saved.generated_secret.is_some() {
        return webhook_page(&visit, saved).await;
    }
    go_to(&format!("/-/webhooks/{}", saved.name), Done::Saved.cookie(&saved.name, None))
}

async fn resend(Extension(visit): Visitor, Path(name): Path<String>) -> PageResult {
    visit.run::<Value>(&operation(&name, WebhookVerb::Resend { id: None }), &()).await?;
    go_to(&format!("/-/webhooks/{name}"), Done::Saved.cookie(&name, None))
}

async fn delete(Extension(visit): Visitor, Form(form): Form<DocumentForm>) -> PageResult {
    visit.run::<Value>(&operation(&form.name, WebhookVerb::Delete), &()).await?;
    go_to("/-/webhooks", Done::Gone.cookie(&form.name, None))
}
