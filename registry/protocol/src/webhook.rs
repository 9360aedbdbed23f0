//! Webhooks: which events are sent where, and in which form.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply, and all of them need feature level
//! [`crate::feature_level::RETENTION_LEVEL`].

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::access::pattern::{Pattern, matches_glob};
use crate::changes::{Event, EventChange};
use crate::follower::DeliveryState;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// The scheme and the host of the receiver. The rest of its URL may be secret.
    pub receiver: String,
    pub secrets: StoredSecrets,
    /// CA certificates to trust, in PEM.
    pub ca: Option<String>,
    pub repositories: Vec<Pattern>,
    /// Patterns of tags. Empty means all.
    pub tags: Vec<String>,
    pub events: Vec<EventType>,
    pub format: Format,
    /// The URL of the registry in the messages.
    pub registry_url: String,
    /// Statuses that count as delivered, besides 2xx. Needs [`crate::feature_level::DRAFT_LEVEL`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub success_codes: Vec<u16>,
}

/// The URL, the signing secret and the `Authorization` header of a webhook, as JSON.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSecrets {
    pub bytes: Bytes,
    /// The ID of the key that decrypts the bytes. `None` means that they are not encrypted.
    pub encrypted_with: Option<String>,
}

impl fmt::Debug for StoredSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredSecrets").field("encrypted_with", &self.encrypted_with).finish_non_exhaustive()
    }
}

/// The form of the messages. `standard` is a CloudEvent, and the others are those of these programs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    #[default]
    Standard,
    Distribution,
    Harbor,
    Slack,
}

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum EventType {
    #[serde(rename = "tag.set")]
    TagSet,
    #[serde(rename = "tag.deleted")]
    TagDeleted,
    /// An undo has brought back a deleted tag. Receivers that deploy each `tag.set` must not get these.
    #[serde(rename = "tag.restored")]
    TagRestored,
    #[serde(rename = "manifest.pushed")]
    ManifestPushed,
    #[serde(rename = "manifest.deleted")]
    ManifestDeleted,
}

impl EventType {
    pub fn of(event: &Event) -> Self {
        let is_undo = event.cause.as_deref().is_some_and(|cause| cause.starts_with("undo:"));
        match event.change {
            EventChange::TagSet { before: None, .. } if is_undo => Self::TagRestored,
            EventChange::TagSet { .. } => Self::TagSet,
            EventChange::TagDeleted { .. } => Self::TagDeleted,
            EventChange::ManifestPushed { .. } => Self::ManifestPushed,
            EventChange::ManifestDeleted { .. } => Self::ManifestDeleted,
        }
    }
}

impl Webhook {
    /// Whether an event in one of its repositories is sent.
    pub fn wants(&self, event: &Event) -> bool {
        let has_wanted_tag = match &event.change {
            EventChange::TagSet { tag, .. } | EventChange::TagDeleted { tag, .. } => {
                self.tags.is_empty() || self.tags.iter().any(|pattern| matches_glob(pattern, tag.as_str()))
            }
            EventChange::ManifestPushed { .. } | EventChange::ManifestDeleted { .. } => true,
        };
        has_wanted_tag && self.events.contains(&EventType::of(event))
    }
}

/// A webhook with its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookRecord {
    pub webhook: Webhook,
    /// The log position of the last change by an administrator.
    pub revision: u64,
    pub state: DeliveryState,
    /// The number of stored failures.
    pub failures: u64,
}

/// Lists the webhooks, sorted by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListWebhooks;
