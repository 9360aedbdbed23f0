//! API operations on webhooks.

use http::HeaderValue;
use reqwest::Url;

use super::secrets::{Secrets, generate_secret};
use crate::api::{ApiContext, ApiResult, Handler, ResourceHandler, check_object_name, outside_of};
use roadstead_api::origin::Origin;
use roadstead_api::resource::ConnectionTest;
use roadstead_api::webhooks::{
    self as api, DeliveryBody, DeliveryList, FailureBody, NamedWebhook, WebhookBody, Webhooks,
};
use roadstead_config::Config;
use roadstead_core::api_error::{ApiError, bad_request, internal_error};
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::delivery::{ListAttempts, ListFailures, Resend};
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::webhook::{ListWebhooks, Webhook, WebhookRecord};
use roadstead_types::message;
use roadstead_upstream::transport::Network;

const FAILURES_PER_PAGE: usize = 1000;

const DROPS_HEADER: &str =
    "the webhook no longer sends its Authorization header; to keep one, give authorization with url";

/// The webhooks that the caller manages.
async fn records(context: ApiContext<'_>) -> Result<Vec<(String, WebhookRecord)>, ApiError> {
    let mut webhooks = context.index.query(ListWebhooks).await?;
    webhooks.retain(|(name, record)| context.shows_object(ObjectKind::Webhook, name, &record.webhook.repositories));
    Ok(webhooks)
}

/// The secrets of a webhook, or why they cannot be read. `None` if there is no such webhook.
pub(super) async fn stored_secrets(context: ApiContext<'_>, name: &str) -> ApiResult<Option<Result<Secrets, String>>> {
    let cipher = SecretCipher::new(&context.config.access.encryption_keys);
    let found = records(context).await?.into_iter().find(|(known, _)| known == name);
    Ok(found.map(|(_, record)| Secrets::load(&cipher, name, &record.webhook.secrets)))
}

/// Checks a definition. Returns it with its secrets, and whether the signing secret is new.
async fn define(context: ApiContext<'_>, name: &str, body: &WebhookBody) -> ApiResult<(Webhook, Secrets, bool)> {
    check_object_name("webhook", name)?;
    let config = context.config;
    let cipher = SecretCipher::new(&config.access.encryption_keys);

    let stored = stored_secrets(context, name).await?;
    let (secrets, is_generated) = merge_secrets(body, stored)?;
    let level = context.index.level().await?;
    let stored = secrets.store(&cipher, level, name).map_err(|error| internal_error().cause(error))?;

    let receiver = check_receiver(config, &secrets.url)?;
    let registry_url = registry_url(config, body.registry_url.as_ref())?;
    let webhook = body.parse(receiver, stored, registry_url).map_err(bad_request)?;
    Ok((webhook, secrets, is_generated))
}

impl ResourceHandler for Webhooks {
    async fn all(context: ApiContext<'_>) -> ApiResult<Vec<NamedWebhook>> {
        let cipher = SecretCipher::new(&context.config.access.encryption_keys);
        let describe = |(name, mut record): (String, WebhookRecord)| {
            // Without this, the webhook would look healthy until its next event.
            if let Err(error) = Secrets::load(&cipher, &name, &record.webhook.secrets) {
                record.state.error = Some(error);
            }
            NamedWebhook::of(name, record)
        };

        let mut webhooks: Vec<_> = records(context).await?.into_iter().map(describe).collect();
        let places = webhooks.iter_mut().map(|named| (&named.name, &mut named.authored)).collect();
        context.add_authors(ObjectKind::Webhook, places).await?;
        Ok(webhooks)
    }

    async fn store(context: ApiContext<'_>, name: &str, body: WebhookBody) -> ApiResult<NamedWebhook> {
        let before = stored_secrets(context, name).await?.and_then(Result::ok);
        let (webhook, secrets, is_generated) = define(context, name, &body).await?;
        let drops_header =
            before.is_some_and(|before| before.authorization.is_some()) && secrets.authorization.is_none();

        context.change_resource(ResourceChange::PutWebhook { name: name.to_owned(), webhook }).await?;
        Ok(NamedWebhook {
            generated_secret: is_generated.then_some(secrets.secret),
            warnings: Vec::from_iter(drops_header.then(|| DROPS_HEADER.to_owned())),
            ..Self::find(context, name).await?
        })
    }

    async fn remove(context: ApiContext<'_>, name: String) -> ApiResult {
        context.change_resource(ResourceChange::DeleteWebhook { name }).await
    }
}

/// The secrets of a definition, and whether the signing secret is new. Stored secrets never go to another receiver.
fn merge_secrets(body: &WebhookBody, stored: Option<Result<Secrets, String>>) -> Result<(Secrets, bool), ApiError> {
    let trimmed = |text: &Option<String>| text.as_deref().map(|text| text.trim().to_owned());
    let (url, secret, authorization) = match (trimmed(&body.url), stored) {
        (None, None) => {
            return Err(bad_request(message!("a new webhook needs url", "新的 webhook 需要 url").naming(["url"])));
        }
        (None, Some(stored)) => {
            stored.map(|stored| (stored.url, Some(stored.secret), stored.authorization)).map_err(bad_request)?
        }
        (Some(url), Some(Ok(stored))) if stored.has_receiver_of(&url) => (url, Some(stored.secret), None),
        (Some(url), _) => (url, None, None),
    };

    let (secret, is_generated) = match trimmed(&body.secret).or(secret) {
        Some(secret) => (secret, false),
        None => (generate_secret().map_err(|error| internal_error().cause(error))?, true),
    };

    let secrets = Secrets { url, secret, authorization: trimmed(&body.authorization).or(authorization) };
    if secrets.signing_key().is_none_or(|key| key.is_empty()) {
        return Err(bad_request(
            message!(
                "secret is empty, or begins with whsec_ and does not go on in base64",
                "secret 是空的，或以 whsec_ 開頭但後面不是 base64"
            )
            .naming(["secret"]),
        ));
    }
    if secrets.authorization.as_ref().is_some_and(|value| HeaderValue::from_str(value).is_err()) {
        return Err(bad_request(
            message!("authorization must be one line", "authorization 只能有一行").naming(["authorization"]),
        ));
    }
    Ok((secrets, is_generated))
}

/// The scheme and the host of a receiver. The errors do not repeat the URL, which may have a token.
fn check_receiver(config: &Config, url: &str) -> Result<String, ApiError> {
    let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or_else(|| {
        bad_request(
            message!("url is invalid; write it as https://host/path", "url 無效；請寫成 https://host/path")
                .naming(["url"]),
        )
    })?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(bad_request(
            message!(
                "url has a user name or a password; set authorization instead",
                "url 含有使用者名稱或密碼；請改為設定 authorization"
            )
            .naming(["url"]),
        ));
    }
    Network::for_webhooks(&config.webhooks).check(&url).map_err(|why| bad_request(why.in_field("url")))?;
    Ok(url.origin().ascii_serialization())
}

fn registry_url(config: &Config, given: Option<&String>) -> Result<String, ApiError> {
    let server = &config.server;
    let scheme = if config.tls.certificate.is_some() { "https" } else { "http" };
    let is_local = server.role == roadstead_config::Role::All && server.listen.ip().is_loopback();
    let url = given
        .or(server.public_url.first())
        .cloned()
        .or_else(|| is_local.then(|| format!("{scheme}://{}", server.listen)));
    let url = url.ok_or_else(|| {
        bad_request(
            message!(
                "messages name the registry; set registryUrl, such as https://registry.example.com",
                "訊息中會註明 registry；請設定 registryUrl，例如 https://registry.example.com"
            )
            .naming(["registryUrl"]),
        )
    })?;

    let origin = Origin::parse(&url).ok_or_else(|| {
        bad_request(
            message!(
                "registryUrl is invalid; write it as https://registry.example.com",
                "registryUrl 無效；請寫成 https://registry.example.com"
            )
            .naming(["registryUrl"]),
        )
    })?;
    Ok(origin.to_string())
}

impl Handler for api::ListDeliveries {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<DeliveryList> {
        Webhooks::find(context, &self.name).await?;
        let attempts = context.index.query(ListAttempts { name: self.name }).await?;
        let shown = attempts.into_iter().filter(|attempt| context.shows_repository(&attempt.event.repository));
        Ok(DeliveryList {
            deliveries: shown.map(|attempt| DeliveryBody::of(attempt, context.area.is_none())).collect(),
        })
    }
}

impl Handler for api::ListFailures {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::FailurePage> {
        let Self { name, last: after } = self;
        Webhooks::find(context, &name).await?;
        let page = context.index.query(ListFailures { name, after, limit: FAILURES_PER_PAGE }).await?;
        let next = page.items.last().filter(|_| page.more).map(|failure| failure.event.cursor);
        // An administrator may have narrowed the webhook to the repositories of this repository administrator.
        let shown = page.items.into_iter().filter(|failure| context.shows_repository(&failure.event.repository));
        Ok(api::FailurePage { failures: shown.map(FailureBody::from).collect(), next })
    }
}

impl Handler for api::ResendWebhook {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        let resend = self.id.map_or(Resend::All, Resend::One);
        context.change_resource(ResourceChange::ResendWebhook { name: self.name, resend }).await
    }
}

impl Handler for api::TestWebhook {
    async fn handle(self, context: ApiContext<'_>, body: WebhookBody) -> ApiResult<ConnectionTest> {
        context.check_patterns(&body).await?;
        let (webhook, secrets, _) = define(context, &self.name, &body).await?;
        if let Some(area) = context.area.filter(|_| !webhook.repositories.iter().all(|pattern| context.shows(pattern)))
        {
            return Err(outside_of(area));
        }

        // Like a resend, it can use the stored secrets.
        let resend = ResourceChange::ResendWebhook { name: self.name, resend: Resend::All };
        if let Err(error) = context.check_delegation(&AccessChange::Resource(Box::new(resend))).await {
            return Err(context.change_error(error).await);
        }

        let address = webhook.receiver.clone();
        let result = super::sender::send_test(&context.config.webhooks, context.index, webhook, secrets).await;
        let error = result.err().map(|failed| match failed.response {
            Some(response) if context.area.is_none() && !response.body.is_empty() => {
                message!(
                    "{ours}; it says: {quoted}",
                    "{ours}；對方表示：{quoted}",
                    ours = failed.error,
                    quoted = response.body
                )
            }
            _ => failed.error,
        });
        Ok(ConnectionTest { address, error })
    }
}
