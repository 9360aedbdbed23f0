//! `RegistryBackup`: a backup of a registry's index, or a backup schedule.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::no_value::Nullable;

/// Five fields, or a macro that a CronJob accepts.
const SCHEDULE_PATTERN: &str = r"^\s*(\S+(\s+\S+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually))\s*$";

/// A backup of a registry's index, or a backup schedule. Backups are stored in the registry's storage.
#[derive(CustomResource, KubeSchema, Clone, Debug, Deserialize, Serialize, PartialEq)]
#[kube(
    group = "roadstead.dev",
    version = "v1alpha1",
    kind = "RegistryBackup",
    plural = "registrybackups",
    namespaced,
    status = "RegistryBackupStatus",
    derive = "PartialEq",
    doc = "A backup of a registry's index, or a backup schedule. Backups are stored in the registry's storage.",
    shortname = "rsdb",
    category = "roadstead",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason"),
    printcolumn(name = "Last", type_ = "string", json_path = ".status.last.name"),
    printcolumn(name = "Verified", type_ = "date", json_path = ".status.verification.finished", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 51").message("the name may have at most 51 characters: the names of backups are the name and a time"),
    validation = Rule::new("!self.metadata.name.contains('.')").message("the name must not contain dots: in the names of backups, a dot separates the name from the time")
)]
#[x_kube(
    validation = Rule::new("self.registry == oldSelf.registry").message("the registry of a backup cannot be changed: create another RegistryBackup").field_path(".registry"),
    validation = Rule::new("has(self.schedule) == has(oldSelf.schedule)").message("a single backup cannot become a schedule or the reverse: create another RegistryBackup")
)]
#[serde(rename_all = "camelCase")]
pub struct RegistryBackupSpec {
    /// Name of the Registry, in the same namespace.
    #[schemars(length(min = 1, max = 40))]
    pub registry: String,
    /// Backup schedule in cron format (minute, hour, day of month, month, day of week) or such as `@daily`, in UTC. Without it, a single
    /// backup is made immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 6, max = 100), regex(pattern = SCHEDULE_PATTERN))]
    pub schedule: Option<String>,
    /// Which backups are retained.
    #[serde(default)]
    pub retention: Retention,
    /// Verification schedule in cron format, in UTC. A Job reads the newest backup and checks all objects that it refers to. The result is
    /// in `status.verification`. By default, backups are not verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 6, max = 100), regex(pattern = SCHEDULE_PATTERN))]
    pub verify: Option<String>,
    /// Pauses new backups.
    #[serde(default)]
    pub suspend: bool,
}

/// Which backups are retained. Data that a retained backup refers to is not garbage-collected.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Retention {
    /// Number of backups to retain, the newest first. Defaults to 7 unless `days` is set. With 0, no backups are made and the existing ones
    /// are deleted from the storage, also those without a schedule.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    #[schemars(range(min = 0, max = 1000))]
    pub count: Nullable<i32>,
    /// Number of days for which backups are retained.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    #[schemars(range(min = 1, max = 3650))]
    pub days: Nullable<i32>,
}

impl Retention {
    /// Whether existing backups are deleted and no new ones are made.
    pub fn deletes_all(&self) -> bool {
        self.count == Nullable::Value(0)
    }
}

/// The observed state of a RegistryBackup.
#[derive(KubeSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RegistryBackupStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the object: `Ready`, `Reconciling`, `Stalled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The newest complete backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Backup>,
    /// When the next backup is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Time>,
    /// The retained backups, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub kept: Vec<Backup>,
    /// The result of the last verification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
}

/// The result of a verification.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    /// Name of the backup that was verified.
    pub backup: String,
    /// When the verification finished. Absent if the Job could not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<Time>,
    /// Whether the backup and all objects that it refers to are complete.
    pub readable: bool,
    /// Why the verification failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// A complete backup.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Backup {
    /// Name of the backup, for `spec.bootstrap.backup` of a Registry and for `roadstead restore --backup`.
    pub name: String,
    /// When the backup was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made: Option<Time>,
    /// The last log entry that the backup contains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<i64>,
}
