//! Webhooks as users write them in files, custom resources and requests, and as the API returns them. Pure.

mod delivery_status;

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::events::EventBody;
use crate::resource::{ConnectionTest, RepositoryAdminAccess, Resource};
use crate::retention::{repository_patterns, tag_patterns};
pub use delivery_status::DeliveryStatus;
use roadstead_config::input::document::{Definition, InKubernetes};
use roadstead_config::input::pem;
use roadstead_protocol::access::delegation::Authored;
use roadstead_protocol::changes::EventCursor;
use roadstead_protocol::delivery::{Attempt, Failure};
use roadstead_protocol::webhook::{EventType, Format, StoredSecrets, Webhook, WebhookRecord};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::rfc3339;

#[derive(Clone, Debug)]
pub struct Webhooks;

impl Resource for Webhooks {
    const NOUN: &str = "webhook";
    const PLURAL: &str = "webhooks";
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::Write;
    const CAN_BE_OF_TEAM: bool = true;
    const PUT: &str = "Creates a webhook, which gets the events from now on, or changes and enables it.";
    const DELETE: &str = "Deletes a webhook with its pending events and its failures.";
    const SAMPLE: &str = "\
url: https://hooks.example.com/registry
repositories: [team/**]
events: [tag.set, tag.deleted]
format: standard                           # or slack, distribution, harbor
registryUrl: https://registry.example.com  # how the messages name this registry";

    type Spec = WebhookBody;
    type Object = NamedWebhook;

    fn name(object: &NamedWebhook) -> &str {
        &object.name
    }

    fn spec(object: NamedWebhook) -> WebhookBody {
        object.definition
    }
}

endpoints! {
    /// Lists the last 20 attempts to deliver an event, the newest first.
    ListDeliveries { name: String } = GET "webhooks/{name}/deliveries" () -> DeliveryList,
        name "api_list_webhook_deliveries", needs Administrator, repository_admins true, about name;

    /// Lists the events whose delivery has failed, the oldest first.
    ListFailures {
        name: String,
        /// The `next` of the previous page
        last: Option<EventCursor>,
    } = GET "webhooks/{name}/failures" () -> FailurePage,
        name "api_list_webhook_failures", needs Administrator, repository_admins true, about name;

    /// Sends an invented push of `roadstead/test:test`, as if the definition was applied under this name. Changes nothing.
    TestWebhook { name: String } = POST "webhooks/{name}/test" (WebhookBody) -> ConnectionTest,
        name "api_test_webhook", needs Administrator, repository_admins true, about name;

    /// Enables a webhook, sends its failures again, and attempts its pending events at once.
    ResendWebhook {
        name: String,
        /// Only this failure
        id: Option<EventCursor>,
    } = POST "webhooks/{name}/resend" () -> (),
        name "api_resend_webhook", needs Administrator, repository_admins true, about name;
}

/// Sends pushes and deletions to a receiver. The API never returns `url`, `secret` and `authorization`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WebhookBody {
    /// The URL of the receiver. Without it, an existing webhook keeps its URL, its secret and its authorization.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Signs the messages. The default is a random secret, which stays as long as the URL does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The value of the header `Authorization`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<String>,
    /// Patterns of repositories, such as `team/**`.
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 255)))]
    pub repositories: Vec<String>,
    /// Only events of these tags; `*` matches any characters. The default is all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 128)))]
    pub tags: Vec<String>,
    /// The types of events. The default is `tag.set`, since some receivers reject all others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<EventType>,
    #[serde(default)]
    pub format: Format,
    /// The URL of the registry in the messages. The default is the first of `server.public_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_url: Option<String>,
    /// CA certificates to trust for the receiver, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Statuses that count as delivered besides 2xx, such as 302 for Jenkins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(inner(range(min = 200, max = 599)))]
    pub success_codes: Vec<u16>,
}

impl Definition for WebhookBody {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryWebhook");
}

/// Omits the secrets.
impl fmt::Debug for WebhookBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebhookBody").field("repositories", &self.repositories).finish_non_exhaustive()
    }
}

impl WebhookBody {
    /// Parses all but the secrets and the URLs, which the caller has checked.
    pub fn parse(&self, receiver: String, secrets: StoredSecrets, registry_url: String) -> Result<Webhook, Message> {
        // A private key in the same file must not be stored.
        let ca = self.ca.as_ref().map(|ca| pem::inline_certificates(ca).map_err(|why| why.in_field("ca")));

        let events = if self.events.is_empty() { vec![EventType::TagSet] } else { self.events.clone() };
        if matches!(self.format, Format::Distribution | Format::Harbor)
            && events.iter().any(|kind| kind.is_about_security())
        {
            return Err(message!(
                "this format has only pushes and deletions; use the format standard or slack",
                "這種格式只有推送與刪除；請使用 standard 或 slack 格式"
            )
            .in_field("events"));
        }
        if let Some(code) = self.success_codes.iter().find(|code| !(200..600).contains(*code)) {
            return Err(message!(
                "{code} is not the status of a response; use 200 to 599, such as 302",
                "{code} 不是回應的狀態碼；請使用 200 到 599，例如 302"
            )
            .in_field("successCodes"));
        }

        Ok(Webhook {
            success_codes: self.success_codes.iter().copied().collect::<BTreeSet<_>>().into_iter().collect(),
            receiver,
            secrets,
            ca: ca.transpose()?,
            repositories: repository_patterns(&self.repositories)?,
            tags: tag_patterns("tags", &self.tags, 0)?,
            events,
            format: self.format,
            registry_url,
        })
    }

    pub fn of(webhook: &Webhook) -> Self {
        Self {
            repositories: webhook.repositories.iter().map(ToString::to_string).collect(),
            tags: webhook.tags.clone(),
            events: webhook.events.clone(),
            format: webhook.format,
            registry_url: Some(webhook.registry_url.clone()),
            ca: webhook.ca.clone(),
            success_codes: webhook.success_codes.clone(),
            ..Self::default()
        }
    }
}

/// A webhook with its state, which is a few seconds old.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedWebhook {
    pub name: String,
    /// The scheme and the host of its URL.
    pub receiver: String,
    pub definition: WebhookBody,
    #[serde(flatten)]
    pub authored: Authored,
    #[serde(flatten)]
    pub status: DeliveryStatus,
    /// A secret that the registry has just generated. It is returned only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generated_secret: Option<String>,
    /// What the change that returns this has removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl NamedWebhook {
    pub fn of(name: String, record: WebhookRecord) -> Self {
        Self {
            name,
            definition: WebhookBody::of(&record.webhook),
            authored: Authored::default(),
            receiver: record.webhook.receiver,
            status: DeliveryStatus::of(record.state, record.failures),
            generated_secret: None,
            warnings: Vec::new(),
        }
    }
}

/// An event whose delivery has failed for good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailureBody {
    pub event: EventBody,
    pub error: String,
}

impl From<Failure> for FailureBody {
    fn from(failure: Failure) -> Self {
        Self { event: failure.event.into(), error: failure.error }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailurePage {
    pub failures: Vec<FailureBody>,
    #[schemars(with = "Option<String>")]
    pub next: Option<EventCursor>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryList {
    pub deliveries: Vec<DeliveryBody>,
}

/// One attempt to deliver an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryBody {
    pub event: EventBody,
    pub time: String,
    pub milliseconds: u64,
    /// Null if the receiver has not answered.
    pub status: Option<u16>,
    /// The beginning of the receiver's explanation of a failure. Only for administrators of the registry.
    pub body: Option<String>,
    /// Null if the event was delivered.
    pub error: Option<String>,
}

impl DeliveryBody {
    pub fn of(Attempt { event, time, milliseconds, response, error }: Attempt, shows_body: bool) -> Self {
        let (status, body) = response.map(|response| (response.status, response.body)).unzip();
        let body = body.filter(|body| shows_body && !body.is_empty());
        Self { event: event.into(), time: rfc3339(time), milliseconds, status, body, error }
    }
}
