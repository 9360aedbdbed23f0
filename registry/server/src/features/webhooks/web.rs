//! The pages of webhooks: their definition, how far they have come, and their failures.

use askama::Template;
use axum::extract::Path;
use axum::routing::post;
use axum::{Extension, Router};

use crate::web::documents::{self, DocumentForm, ResourcePages, fingerprint, yaml};
use crate::web::forms::go_to;
use crate::web::frame::{Done, Frame};
use crate::web::texts::{Language, Texts};
use crate::web::{PageContext, PageExtension, PageResult, page};
use roadstead_api::webhooks::{FailureBody, ListFailures, NamedWebhook, ResendWebhook, Webhooks};

pub fn routes() -> Router {
    documents::routes::<Webhooks>().route("/-/webhooks/{name}/resend", post(resend))
}

impl ResourcePages for Webhooks {
    const EXAMPLE: &str =
        "url: https://hooks.example.com/registry\nrepositories: [\"team/**\"]\nevents: [tag.set]\nformat: standard\n";

    fn title(language: Language) -> &'static str {
        language.texts().webhooks
    }

    fn summary(named: NamedWebhook) -> String {
        let summary = format!("{} → {}", named.definition.repositories.join(", "), named.receiver);
        std::iter::once(summary).chain(named.status.problem()).collect::<Vec<_>>().join("; ")
    }

    async fn object_page(context: &PageContext, webhook: NamedWebhook) -> PageResult {
        let failures = context.call(ListFailures { name: webhook.name.clone(), last: None }).await?.failures;
        let frame = Frame::new(context);
        let (text, shown) = (yaml(&webhook.definition)?, fingerprint(&webhook.definition));
        page(&WebhookPage { t: frame.language.texts(), webhook, text, shown, failures, frame })
    }

    async fn save(context: &PageContext, form: DocumentForm, before: Option<NamedWebhook>) -> PageResult {
        let saved = form.put::<Self>(context, before).await?;
        // Only this response has the secret.
        if saved.generated_secret.is_some() { Self::object_page(context, saved).await } else { form.saved::<Self>(&[]) }
    }
}

#[derive(Template)]
#[template(path = "webhooks/webhook.html")]
struct WebhookPage {
    frame: Frame,
    t: &'static Texts,
    webhook: NamedWebhook,
    text: String,
    shown: String,
    failures: Vec<FailureBody>,
}

async fn resend(Extension(context): PageExtension, Path(name): Path<String>) -> PageResult {
    context.call(ResendWebhook { name: name.clone(), id: None }).await?;
    go_to(&format!("/-/webhooks/{name}"), Done::Saved.cookie(&name, None))
}
