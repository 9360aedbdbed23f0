//! The state of the registry.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::mirrors::NamedMirror;
use roadstead_protocol::access::delegation::ObjectName;
use roadstead_types::message::Message;

endpoints! {
    /// Returns what is stored, the index nodes, the backups, and the mirrors.
    GetStatus {} = GET "status" () -> StatusBody,
        name "api_status", needs Administrator;
}

/// The state of the registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatusBody {
    /// The version of the process that answers.
    pub version: String,
    pub cluster: String,
    /// The feature level in force.
    pub level: u32,
    /// Always empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<String>,
    pub storage: StorageBody,
    /// Absent if no download has used a cache today or yesterday.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<CacheBody>,
    pub nodes: Vec<NodeBody>,
    pub backups: Vec<BackupBody>,
    /// Robots, webhooks and retention policies without an author that use a verb where a rule denies it to anyone. At most 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub authorless: Vec<ObjectName>,
    /// The gates that admit an image in which Trivy finds no package, only because that was the default when they were stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lenient_gates: Vec<String>,
    /// The webhooks whose secrets are encrypted with a key that the registry no longer has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub webhooks_without_key: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mirrors: Vec<NamedMirror>,
}

/// What is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StorageBody {
    pub repositories: u64,
    pub tags: u64,
    pub manifests: u64,
    pub blobs: u64,
    /// The size of all blobs. Each is stored once.
    pub bytes: u64,
    /// Blobs whose objects are known to be missing or damaged.
    #[serde(default)]
    pub damaged_blobs: u64,
    pub uploads: u64,
    /// Objects that the registry is about to delete from the store.
    pub reclaimable_objects: u64,
    /// Deleted manifests that can be restored, and the size of what is kept only for them.
    pub deleted_manifests: u64,
    pub deleted_bytes: u64,
    /// Why the process that answers cannot read from the directory or bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// What the caches of all registry processes have done today and yesterday, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CacheBody {
    /// What downloads have got.
    pub sent_bytes: u64,
    /// What was read from the store for them.
    pub fetched_bytes: u64,
    /// How much of what was sent needed no read of the store.
    pub hit_percent: u8,
}

/// A node of the index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeBody {
    pub name: String,
    pub leader: bool,
    /// How many log entries it still has to apply. Absent: it does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupBody {
    pub name: String,
    pub created: String,
    /// Absent: it is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
    /// It was written completely, and the store is not known to have lost it.
    pub complete: bool,
    /// Why the store does not confirm that it still has the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Message>,
}
