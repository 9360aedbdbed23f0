//! Replications as users write them in files, custom resources and requests. Pure.

mod status;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::mirrors::{SourceBody, parse_prefix};
use crate::resource::{ConnectionTest, RepositoryAdminAccess, Resource};
use crate::retention::{repository_patterns, tag_patterns};
use roadstead_config::input::document::{Definition, InKubernetes, not_null};
use roadstead_config::input::quantities::{format_bytes, format_milliseconds, parse_bytes, parse_milliseconds};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::delta::Deltas;
use roadstead_protocol::mirror::MirrorSource;
use roadstead_protocol::replication::{Difference, Replication, Task};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;
pub use status::{NamedReplication, ReplicationState, TaskReport};

pub const DEFAULT_INTERVAL: &str = "15m";

#[derive(Clone, Debug)]
pub struct Replications;

impl Resource for Replications {
    const NOUN: &str = "replication";
    const PLURAL: &str = "replications";
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::None;
    const PUT: &str = "Creates or changes a replication, which begins to copy at once.";
    const DELETE: &str = "Deletes a replication. What it has copied stays.";
    const SAMPLE: &str = "\
from:                           # with `to` instead, it pushes
  url: https://old.example.com  # its account goes into mirrors.credentials
repositories: [team/**]
deletions: keep                 # follow: delete what the source deletes
pushes: refuse                  # allow: clients can push to these repositories";

    type Spec = ReplicationBody;
    type Object = NamedReplication;

    fn name(object: &NamedReplication) -> &str {
        &object.name
    }

    fn spec(object: NamedReplication) -> ReplicationBody {
        object.definition
    }
}

endpoints! {
    /// Logs in to the source of a definition, and lists its repositories. Changes nothing.
    CheckReplication { name: String } = POST "replications/{name}/check" (ReplicationBody) -> ConnectionTest,
        name "api_check_replication", needs Administrator, about name;

    /// Starts a task. It is in `pending` of the replication until it has its report.
    RunReplication { name: String } = POST "replications/{name}/tasks" (TaskRequest) -> (),
        name "api_run_replication", needs Administrator, about name;

    /// Sets up to 1,000 tags of pushed manifests, with the times of their pushes to another registry. It replaces only older imported tags.
    ImportTags { repository: RepositoryName } = POST "tag-imports" (TagImport) -> ImportedTags,
        name "api_import_tags", needs Index, about repository;

    /// Sets a tag that a replication pushes, with the time of its push at the source. Besides the verbs of a push, it needs `delete`,
    /// since that time decides what retention deletes.
    PushTag { repository: RepositoryName } = POST "tag-pushes" (PushedTag) -> (),
        name "api_push_tag", needs Index, about repository;
}

/// Copies repositories from or to another registry, with unchanged digests, signatures and push times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicationBody {
    /// The registry to copy from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<RemoteRegistry>,
    /// The registry to push to, instead of `from`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<RemoteRegistry>,
    /// Patterns of repositories at the source, such as `team/**`. The default is all. Only patterns with `*` need its catalog.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 255)))]
    pub repositories: Option<Vec<String>>,
    /// Patterns of tags; `*` matches any characters. The default is all. Signatures always follow their image.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 128)))]
    pub tags: Option<Vec<String>>,
    /// A prefix for the names of the repositories at the target. By default they stay.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub into: Option<String>,
    /// With `follow`, what the source deletes is deleted at the target. With a Roadstead in `from`, that makes this a second site.
    #[serde(default)]
    pub deletions: Deletions,
    /// With `follow`, a second site also follows accounts, tokens, teams, policies, issuers, quotas, limits, gates, exceptions, retention
    /// policies and mirrors. It needs HTTPS, and a robot with `--second-site` at the source.
    #[serde(default, skip_serializing_if = "Definitions::is_ignore")]
    pub definitions: Definitions,
    /// With `allow`, clients can push to these repositories, and their tags are never overwritten.
    #[serde(default)]
    pub pushes: Pushes,
    /// With `fetch`, clients get from the source what is not copied yet.
    #[serde(default)]
    pub on_miss: OnMiss,
    /// The pause between two comparisons with the source. The default is `15m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// The most bytes a second for all copies together, such as `20Mi`. The default is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub bandwidth: Option<String>,
    /// Whether a Roadstead in `from` sends only what has changed in a layer. With `auto`, the default, it does on a slow link, and if
    /// `bandwidth` is set.
    #[serde(default, skip_serializing_if = "Deltas::is_auto")]
    pub deltas: Deltas,
}

impl Definition for ReplicationBody {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryReplication");
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoteRegistry {
    /// `https://host`. A path is the prefix of the repositories, unless it contains `/v2`.
    pub url: String,
    /// CA certificates to trust, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Other hosts whose token service may get the credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub realms: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Pushes {
    #[default]
    #[serde(alias = "Refuse")]
    Refuse,
    #[serde(alias = "Allow")]
    Allow,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnMiss {
    #[default]
    #[serde(alias = "Refuse")]
    Refuse,
    #[serde(alias = "Fetch")]
    Fetch,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Deletions {
    #[default]
    #[serde(alias = "Keep")]
    Keep,
    #[serde(alias = "Follow")]
    Follow,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Definitions {
    #[default]
    #[serde(alias = "Ignore")]
    Ignore,
    #[serde(alias = "Follow")]
    Follow,
}

impl Definitions {
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_ignore(&self) -> bool {
        *self == Self::Ignore
    }
}

/// Definitions speak of all repositories by their names at the source, and must arrive before any image that they hide.
fn check_definitions(replication: &Replication) -> Result<(), Message> {
    let problem = if !replication.is_whole() || replication.fetches_misses {
        message!(
            "only an exact copy of a whole registry can follow them; set `from` and `deletions: follow`, and leave out `repositories`, \
             `tags`, `into`, `pushes` and `onMiss`",
            "只有整個 registry 的完整副本才能跟隨定義；請設定 `from` 和 `deletions: follow`，並移除 `repositories`、`tags`、`into`、`pushes` 和 `onMiss`"
        )
    } else if !replication.remote.url.starts_with("https://") {
        message!(
            "they contain the hashes of passwords, which travel only over TLS; use an `https://` URL",
            "定義包含密碼的雜湊值，只能透過 TLS 傳送；請使用 `https://` 網址"
        )
    } else {
        return Ok(());
    };
    Err(problem.in_field("definitions"))
}

pub(crate) fn parse_bandwidth(text: &str) -> Result<u64, Message> {
    let size = text.trim().trim_end_matches("/s");
    let unit = size.trim_start_matches(|character: char| !character.is_alphabetic());
    let is_rate = size != text.trim() || unit.starts_with(char::is_uppercase);
    if (unit.ends_with('b') && is_rate) || ["bit", "bps"].iter().any(|bits| unit.to_lowercase().contains(bits)) {
        return Err(message!(
            "{text:?} can mean bits; divide them by 8, and write the bytes as 20Mi or 20MB",
            "{text:?} 可能是指位元；請除以 8，並將位元組數寫成 20Mi 或 20MB"
        )
        .in_field("bandwidth"));
    }
    parse_bytes(size).filter(|bytes| *bytes >= 64 << 10).ok_or_else(|| {
        message!(
            "{text:?} is not a size of 64Ki or more; write the bytes of a second as 20Mi or 20MB",
            "{text:?} 不是 64Ki 以上的大小；請將每秒的位元組數寫成 20Mi 或 20MB"
        )
        .in_field("bandwidth")
    })
}

impl ReplicationBody {
    /// `from URL` or `to URL`, for people.
    pub fn direction(&self) -> String {
        let both = [("from", &self.from), ("to", &self.to)];
        both.iter().find_map(|(word, remote)| Some(format!("{word} {}", remote.as_ref()?.url))).unwrap_or_default()
    }

    /// The error names the field and says what to write.
    pub fn parse(&self) -> Result<Replication, Message> {
        let RemoteRegistry { url, ca, realms } = self.from.clone().xor(self.to.clone()).ok_or_else(|| {
            message!("set either `from` or `to`", "請設定 `from` 或 `to` 其中之一").in_field("from").naming(["to"])
        })?;
        let is_outbound = self.to.is_some();
        if is_outbound && (self.pushes == Pushes::Allow || self.on_miss == OnMiss::Fetch) {
            return Err(message!(
                "`pushes` and `onMiss` have an effect only with `from`; remove them",
                "`pushes` 與 `onMiss` 只在搭配 `from` 時有效；請移除它們"
            )
            .in_field("to")
            .naming(["pushes", "onMiss"]));
        }

        if is_outbound && self.deltas == Deltas::Always {
            return Err(message!(
                "a replication with `to` pushes whole layers; let the other registry pull with `from`",
                "設定 `to` 的複寫會推送完整的映像層；請改由另一個 registry 以 `from` 拉取"
            )
            .in_field("deltas"));
        }

        let remote = SourceBody { url, ca, realms, public: false }.parse_at(if is_outbound { "to" } else { "from" });
        let interval = self.interval.as_deref().unwrap_or(DEFAULT_INTERVAL);
        if self.into.as_ref().is_some_and(|prefix| prefix.trim().trim_matches('/').is_empty()) {
            return Err(message!(
                "there is no value; write one, or remove the key",
                "沒有值；請填入內容，或移除這個欄位"
            )
            .in_field("into"));
        }

        let replication = Replication {
            follows_definitions: self.definitions == Definitions::Follow,
            remote: remote?,
            is_outbound,
            follows_deletions: self.deletions == Deletions::Follow,
            repositories: self.repositories.as_deref().map_or_else(|| Ok(vec![Pattern::any()]), repository_patterns)?,
            tags: self.tags.as_deref().map_or(Ok(Vec::new()), |tags| tag_patterns("tags", tags, 1))?,
            into: parse_prefix(self.into.as_deref())?,
            allows_pushes: self.pushes == Pushes::Allow,
            fetches_misses: self.on_miss == OnMiss::Fetch,
            interval_ms: parse_milliseconds(interval).filter(|milliseconds| *milliseconds >= 1000).ok_or_else(
                || {
                    message!(
                        "{interval:?} is not a duration of 1s or more; write it as 90s, 15m or 1d",
                        "{interval:?} 不是 1s 以上的期間；請寫成 90s、15m 或 1d"
                    )
                    .in_field("interval")
                },
            )?,
            bandwidth: self.bandwidth.as_deref().map(parse_bandwidth).transpose()?,
            deltas: self.deltas,
        };

        if replication.follows_definitions {
            check_definitions(&replication)?;
        }
        Ok(replication)
    }

    pub fn of(replication: &Replication) -> Self {
        let MirrorSource { url, ca, realms, .. } = replication.remote.clone();
        let remote = Some(RemoteRegistry { url, ca, realms });
        let (from, to) = if replication.is_outbound { (None, remote) } else { (remote, None) };

        Self {
            from,
            to,
            deletions: if replication.follows_deletions { Deletions::Follow } else { Deletions::Keep },
            definitions: if replication.follows_definitions { Definitions::Follow } else { Definitions::Ignore },
            repositories: Some(replication.repositories.iter().map(ToString::to_string).collect()),
            tags: Some(replication.tags.clone()).filter(|tags| !tags.is_empty()),
            into: replication.into.as_ref().map(ToString::to_string),
            pushes: if replication.allows_pushes { Pushes::Allow } else { Pushes::Refuse },
            on_miss: if replication.fetches_misses { OnMiss::Fetch } else { OnMiss::Refuse },
            interval: Some(format_milliseconds(replication.interval_ms)),
            bandwidth: replication.bandwidth.map(format_bytes),
            deltas: replication.deltas,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TaskRequest {
    pub task: Task,
    /// Finishes although something is missing.
    #[serde(default)]
    pub accept_missing: bool,
    /// For `sync`: replaces and deletes the tags that differ from the source, even if only this registry has them.
    #[serde(default)]
    pub accept_source: bool,
    /// For `finish`: detaches at once, without the source.
    #[serde(default)]
    pub force: bool,
}

impl From<Task> for TaskRequest {
    fn from(task: Task) -> Self {
        Self { task, accept_missing: false, accept_source: false, force: false }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TagImport {
    /// By their names.
    pub tags: BTreeMap<String, ImportedTag>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedTag {
    pub digest: String,
    /// In RFC 3339. Null if it is unknown.
    pub pushed: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImportedTags {
    /// The number of tags that were set.
    pub copied: u64,
    /// The tags that stay as they were, although they differ.
    pub conflicts: Vec<Difference>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PushedTag {
    pub tag: String,
    /// Of a manifest that the repository has.
    pub digest: String,
    /// In milliseconds since 1970. Null if it is unknown.
    pub pushed: Option<u64>,
    /// At the source, the tag got back an image that it had before.
    #[serde(default)]
    pub restored: bool,
}
