//! Signs the messages of webhooks and sends them, as Standard Webhooks says (github.com/standard-webhooks/standard-webhooks, `spec/`).

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use http::header::{AUTHORIZATION, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderName, Method, StatusCode};
use sha2::Sha256;
use tokio::sync::{Mutex, MutexGuard};

use super::explanation;
use super::message::Payload;
use super::metrics::Metrics;
use super::secrets::Secrets;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_index::Index;
use roadstead_protocol::changes::{Event, EventChange, EventCursor};
use roadstead_protocol::delivery::Response;
use roadstead_protocol::query::GetManifest;
use roadstead_protocol::webhook::Webhook;
use roadstead_types::digest::Digest;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Reference;
use roadstead_types::time::Time;
use roadstead_upstream::transport::{Network, Transport};

/// The longest pause that a receiver can ask for.
const MAX_RETRY_AFTER_MS: u64 = 3_600_000;
/// A test ends before the command line stops waiting for its result.
const MAX_TEST_SECONDS: u64 = 10;

/// The result of an attempt, with the response of the receiver.
pub(super) type Attempted = Result<Option<Response>, Undelivered>;

/// Why an attempt failed. Repository administrators read the text, so it must have nothing that they cannot see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Undelivered {
    pub error: Message,
    pub response: Option<Response>,
    /// The receiver wants nothing before this time.
    pub not_before: Option<Time>,
    /// The receiver wants nothing any more.
    pub is_gone: bool,
}

impl From<Message> for Undelivered {
    fn from(error: Message) -> Self {
        Self { error, ..Self::default() }
    }
}

/// What all webhooks share.
pub(super) struct Dispatcher {
    pub index: Index,
    pub metrics: Metrics,
    pub config: roadstead_config::Webhooks,
    pub network: Arc<Network>,
    pub cipher: SecretCipher,
    /// Held while a webhook reads events. After a large change all do, and together they would take every thread from the clients.
    pub reading: Mutex<()>,
}

/// The receiver of one webhook.
pub(super) struct Receiver {
    dispatcher: Arc<Dispatcher>,
    name: String,
    sender: Sender,
}

struct Sender {
    webhook: Webhook,
    secrets: Result<Secrets, String>,
    transport: Transport,
    timeout_seconds: u64,
}

/// Sends the push of an image that does not exist, so that no receiver deploys anything.
pub(super) async fn send_test(
    config: &roadstead_config::Webhooks,
    index: &Index,
    webhook: Webhook,
    secrets: Secrets,
) -> Attempted {
    let (repository, tag) = "roadstead/test"
        .parse()
        .ok()
        .zip("test".parse().ok())
        .ok_or_else(|| Message::from("the test image is invalid"))?;
    let time = index.time();
    let change = EventChange::TagSet { tag, digest: Digest::of(b""), before: None };
    // Receivers drop a message whose ID they have seen. No real event has this one.
    let cursor = EventCursor { epoch: 0, position: time.0, number: u32::MAX };
    let event = Event { cursor, time, who: None, repository, change, cause: Some("test".into()) };
    let sender = Sender::new(config, Arc::new(Network::for_webhooks(config)), webhook, Ok(secrets));
    let sender = Sender { timeout_seconds: sender.timeout_seconds.min(MAX_TEST_SECONDS), ..sender };
    sender.attempt(index, &event, None).await
}

fn hmac(key: &[u8], content: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).map(|mac| mac.chain_update(content).finalize().into_bytes().to_vec());
    mac.unwrap_or_default() // HMAC takes keys of any length
}

/// `X-Signature` is for the receiver `generic-hmac` of Flux, whose key is the secret as it is written.
fn headers(secrets: &Secrets, id: &str, now: Time, (content_type, body): (&str, &str)) -> Option<HeaderMap> {
    let timestamp = (now.0 / 1000).to_string();
    let signature = BASE64_STANDARD.encode(hmac(&secrets.signing_key()?, &format!("{id}.{timestamp}.{body}")));

    let all = [
        (CONTENT_TYPE, content_type.to_owned()),
        (HeaderName::from_static("webhook-id"), id.to_owned()),
        (HeaderName::from_static("webhook-timestamp"), timestamp),
        (HeaderName::from_static("webhook-signature"), format!("v1,{signature}")),
        (
            HeaderName::from_static("x-signature"),
            format!("sha256={}", hex::encode(hmac(secrets.secret.as_bytes(), body))),
        ),
    ];
    let authorization = secrets.authorization.clone().map(|value| (AUTHORIZATION, value));
    all.into_iter().chain(authorization).map(|(name, value)| Some((name, value.parse().ok()?))).collect()
}

/// Reads `Retry-After`: seconds or a date (RFC 9110 §10.2.3).
fn retry_after(text: &str, now: Time) -> Option<Time> {
    let date = || {
        let date = jiff::fmt::rfc2822::DateTimeParser::new().relaxed_weekday(true).parse_timestamp(text).ok()?;
        date.as_millisecond().try_into().ok().map(Time)
    };
    let time = text.trim().parse::<u64>().ok().map(|seconds| now.after(seconds.saturating_mul(1000))).or_else(date)?;
    Some(time.min(now.after(MAX_RETRY_AFTER_MS)))
}

impl Receiver {
    pub fn new(dispatcher: &Arc<Dispatcher>, name: &str, webhook: Webhook) -> Self {
        let secrets = Secrets::load(&dispatcher.cipher, name, &webhook.secrets);
        let sender = Sender::new(&dispatcher.config, Arc::clone(&dispatcher.network), webhook, secrets);
        Self { dispatcher: Arc::clone(dispatcher), name: name.to_owned(), sender }
    }

    pub const fn webhook(&self) -> &Webhook {
        &self.sender.webhook
    }

    pub async fn turn_to_read(&self) -> MutexGuard<'_, ()> {
        self.dispatcher.reading.lock().await
    }

    /// For how long after its time an event is attempted, before it counts as a failure.
    pub fn retry_seconds(&self) -> u64 {
        self.dispatcher.config.retry_seconds
    }

    /// Makes one attempt.
    pub async fn send(&self, event: &Event) -> Attempted {
        let result = self.sender.attempt(&self.dispatcher.index, event, self.manifest(event).await).await;
        let label = if result.is_ok() { "delivered" } else { "failed" };
        self.dispatcher.metrics.attempts.with_label_values(&[self.name.as_str(), label]).inc();
        result
    }

    async fn manifest(&self, event: &Event) -> Option<(String, u64)> {
        let (EventChange::TagSet { digest, .. } | EventChange::ManifestPushed { digest }) = event.change else {
            return None;
        };
        let repository = event.repository.clone();
        let reference = Reference::Digest(digest);
        let query = GetManifest { repository, reference, bytes: false, cached_digest: None, allow_stale: true };
        let manifest = self.dispatcher.index.query_allow_stale(query).await.ok()?.answer.into_option()?;
        Some((manifest.media_type, manifest.size))
    }
}

impl Sender {
    fn new(
        config: &roadstead_config::Webhooks,
        network: Arc<Network>,
        webhook: Webhook,
        secrets: Result<Secrets, String>,
    ) -> Self {
        let transport = Transport::new(network, webhook.ca.clone(), Box::new(|_| {}));
        Self { webhook, secrets, transport, timeout_seconds: config.timeout_seconds }
    }

    /// The text of an error has nothing from the body of the response.
    async fn attempt(&self, index: &Index, event: &Event, manifest: Option<(String, u64)>) -> Attempted {
        let failed = Undelivered::from;
        let secrets = self.secrets.as_ref().map_err(|why| failed(why.into()))?;

        let payload = Payload { event, registry_url: &self.webhook.registry_url, manifest };
        let (content_type, body) = payload.encode(self.webhook.format);
        let headers = headers(secrets, &event.cursor.to_string(), index.time(), (content_type, &body));
        let (url, headers) = secrets
            .url
            .parse()
            .ok()
            .zip(headers)
            .ok_or_else(|| failed(message!("its URL or a secret is invalid", "URL 或金鑰無效")))?;

        let seconds = self.timeout_seconds;
        let response = tokio::time::timeout(
            Duration::from_secs(seconds),
            self.transport.send(Method::POST, url, headers, Some(body.into())),
        );
        let response = response.await.map_err(|_| {
            failed(message!(
                "no answer from {receiver} within {seconds} s",
                "{receiver} 在 {seconds} 秒內沒有回應",
                receiver = &self.webhook.receiver
            ))
        })?;
        let response = response.map_err(|error| failed(error.message()))?;

        let status = response.status();
        if status.is_success() || self.webhook.success_codes.contains(&status.as_u16()) {
            // The body is not read, so a slow one delays nothing.
            return Ok(Some(Response { status: status.as_u16(), body: String::new() }));
        }

        // A redirect is no success by default, because a login page answers with one, too.
        let advice = if status.is_redirection() {
            let code = status.as_u16();
            message!(
                ", and redirects are not followed; change the URL, or set `successCodes: [{code}]` if the receiver \
                 has done its work",
                "，而重新導向不會被跟隨；請變更 URL；若接收端已完成工作，請設定 `successCodes: [{code}]`"
            )
        } else {
            Message::default()
        };
        Err(Undelivered {
            error: message!(
                "{receiver} has answered {status}{advice}",
                "{receiver} 回應了 {status}{advice}",
                receiver = &self.webhook.receiver,
                advice
            ),
            not_before: response
                .headers()
                .get(RETRY_AFTER)
                .and_then(|value| retry_after(value.to_str().ok()?, index.time())),
            is_gone: status == StatusCode::GONE,
            response: Some(Response { status: status.as_u16(), body: explanation::read(response, secrets).await }),
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The values are the test vector of the libraries of Standard Webhooks.
    #[test]
    fn the_signature_is_that_of_standard_webhooks() {
        let secrets = Secrets {
            url: String::new(),
            secret: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".into(),
            authorization: None,
        };
        let message = ("application/json", r#"{"test": 2432232314}"#);
        let headers = headers(&secrets, "msg_p5jXN8AQM9LWM0D4loKWxJek", Time(1_614_265_330_000), message).unwrap();
        assert_eq!(headers["webhook-signature"], "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn a_receiver_can_ask_for_a_pause_of_at_most_an_hour() {
        let now = Time(784_111_770_000);
        for (text, seconds) in [
            ("120", Some(120)),
            ("Sun, 06 Nov 1994 08:49:37 GMT", Some(7)),
            ("99999999999", Some(3600)),
            ("soon", None),
        ] {
            assert_eq!(retry_after(text, now), seconds.map(|seconds| now.after(seconds * 1000)), "{text}");
        }
    }
}
