//! Who loads the registry, and why it has refused requests.

use std::collections::BTreeSet;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::endpoint::endpoints;
use crate::parameters::{Limit, ParameterError, Value, enum_value};
use crate::text::{Translated, translated};
use roadstead_protocol::access::pattern::{Pattern, PatternError};
use roadstead_protocol::activity::refusals::{Attempt, RefusalReason};
use roadstead_types::message::Message;

pub const DEFAULT_TRAFFIC_MINUTES: u64 = 5;

endpoints! {
    /// Returns the clients and the repositories with the most requests and bytes in the last minutes, over all processes.
    GetTraffic {
        /// 1 to 15. Default: 5
        minutes: Option<u64>,
        /// Only requests to repositories that match a pattern, such as `team/**`
        repository: BTreeSet<Pattern>,
        /// Only requests of this account, such as `robot:ci`, or of `anonymous` clients
        account: Option<String>,
        /// Default: `share`, the larger of the shares of all requests and of all bytes
        sort: Option<TrafficOrder>,
        limit: Limit,
    } = GET "traffic" () -> TrafficBody,
        name "api_get_traffic", needs Administrator, repository_admins true;

    /// Lists the recently refused requests of all processes with their reasons, the newest first. Repeats are one entry.
    ListRefusals {
        /// 1 to 60. Default: 60
        minutes: Option<u64>,
        /// Only requests to repositories that match a pattern, such as `team/**`
        repository: BTreeSet<Pattern>,
        /// Leaves out the requests for other tags or digests than this one
        reference: Option<String>,
        /// Only requests of this account, such as `robot:ci`, or of `anonymous` clients
        account: Option<String>,
        /// Only requests from this IP address
        address: Option<IpAddr>,
        reason: Option<RefusalReason>,
        /// Also lists the routine refusals, which successful pulls and pushes cause too
        all: Option<bool>,
        limit: Limit,
    } = GET "refusals" () -> RefusalList,
        name "api_list_refusals", needs Administrator, repository_admins true;
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr, VariantArray)]
#[strum(serialize_all = "lowercase", ascii_case_insensitive, const_into_str)]
pub enum TrafficOrder {
    #[default]
    Share,
    Requests,
    Bytes,
}

enum_value!(TrafficOrder, "sort must be share, requests or bytes");
enum_value!(RefusalReason, "there is no such reason; use one that a list of refusals shows, such as denied");

impl Value for IpAddr {
    fn parse(text: &str) -> Result<Self, ParameterError> {
        let address = text.parse::<Self>().map(|address| address.to_canonical());
        address.map_err(|_| ParameterError::Invalid("the address must be an IP address, such as 192.0.2.7"))
    }

    fn text(&self) -> String {
        self.to_string()
    }
}

/// Which requests an answer covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Coverage {
    pub since: String,
    pub until: String,
    /// Whether `gaps` is empty.
    pub complete: bool,
    /// The processes whose requests are all included, as host and port. Only administrators of the registry see them.
    pub processes: Vec<String>,
    /// What is or may be missing.
    pub gaps: Vec<Message>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrafficBody {
    pub coverage: Coverage,
    /// Of all requests that match, also of those that no row shows.
    pub total: TrafficCounts,
    pub clients: Vec<ClientTraffic>,
    pub repositories: Vec<RepositoryTraffic>,
    /// Whether the limit has left out clients or repositories.
    pub more: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrafficCounts {
    pub requests: u64,
    /// Bytes of request bodies.
    pub received: u64,
    /// Bytes of response bodies.
    pub sent: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClientTraffic {
    /// `null` for a client that has not logged in, or has failed to.
    pub account: Option<String>,
    /// Only of a client without an account, and only for administrators of the registry.
    pub address: Option<String>,
    #[serde(flatten)]
    pub counts: TrafficCounts,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RepositoryTraffic {
    /// As clients have requested it. The repository need not exist.
    pub name: String,
    #[serde(flatten)]
    pub counts: TrafficCounts,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusalList {
    pub coverage: Coverage,
    pub refusals: Vec<RefusalRecord>,
    /// Whether the limit has left out older ones.
    pub more: bool,
    /// The number of routine refusals that match, and are not listed.
    pub routine: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusalRecord {
    pub first: String,
    pub last: String,
    /// The number of requests since `first`.
    pub count: u64,
    /// `null` for a client that has not logged in, or has failed to.
    pub account: Option<String>,
    /// A repository administrator sees only its own, and those of its robots.
    pub address: Option<String>,
    pub attempt: Attempt,
    pub repository: Option<String>,
    /// A tag or a digest.
    pub reference: Option<String>,
    /// The status of the last response.
    pub status: u16,
    pub reason: RefusalReason,
    /// The rule that decided, or else what the client was told. It can be empty for a repository administrator.
    pub detail: Message,
}

impl RefusalRecord {
    /// Empty for a request that names no repository.
    pub fn image(&self) -> String {
        let repository = self.repository.as_deref().unwrap_or_default();
        match &self.reference {
            Some(digest) if digest.contains(':') => format!("{repository}@{digest}"),
            Some(tag) => format!("{repository}:{tag}"),
            None => repository.to_owned(),
        }
    }
}

/// A reason, for people.
pub const fn describe_reason(reason: RefusalReason) -> Translated {
    match reason {
        RefusalReason::Denied => translated("Permission denied", "權限不足"),
        RefusalReason::TokenScope => translated("Token without the scope", "權杖不含此範圍"),
        RefusalReason::NoCredentials => translated("No credentials", "未提供憑證"),
        RefusalReason::WrongCredentials => translated("Wrong credentials", "憑證錯誤"),
        RefusalReason::MissingRepository => translated("No such repository", "儲存庫不存在"),
        RefusalReason::MissingTag => translated("No such tag", "標籤不存在"),
        RefusalReason::MissingDigest => translated("No such digest", "摘要不存在"),
        RefusalReason::Gate => translated("Refused by a gate", "遭關卡拒絕"),
        RefusalReason::Quota => translated("Quota exceeded", "超過配額"),
        RefusalReason::WriteOnce => translated("Write-once tag", "不可變更的標籤"),
        RefusalReason::RateLimit => translated("Too many requests", "請求過多"),
        RefusalReason::Unavailable => translated("Unavailable", "無法使用"),
        RefusalReason::Challenge => translated("Asked to log in", "要求登入"),
        RefusalReason::Probe => translated("Check before a push", "推送前的檢查"),
        RefusalReason::Other => translated("Other", "其他"),
    }
}

/// The filter for what a user has typed: a pattern, or a repository and those below it. Empty text selects all.
pub fn repository_filter(text: &str) -> Result<BTreeSet<Pattern>, PatternError> {
    let text = text.trim_matches('/');
    if text.is_empty() {
        return Ok(BTreeSet::new());
    }
    let below = (!text.contains('*')).then(|| format!("{text}/**"));
    std::iter::once(text).chain(below.as_deref()).map(str::parse).collect()
}

/// The filter for the repository of an image. A kubelet prints it with a host, which may be a name of this registry or that of a mirror.
pub fn image_filter(text: &str) -> Result<BTreeSet<Pattern>, PatternError> {
    let is_host = |first: &str| first.contains(['.', ':']) || first == "localhost";
    let Some((_, rest)) = text.split_once('/').filter(|(first, rest)| is_host(first) && !rest.is_empty()) else {
        return repository_filter(text);
    };

    let mut patterns = repository_filter(rest)?;
    patterns.extend(repository_filter(text).unwrap_or_default());
    Ok(patterns)
}

/// Splits the name of an image into its repository and the reference that a client requests: the digest if there is one, else the tag.
pub fn split_image(text: &str) -> (&str, Option<&str>) {
    let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
    // A colon before a slash belongs to the port of a host.
    let tagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
    let (repository, tag) = tagged.map_or((name, None), |(repository, tag)| (repository, Some(tag)));
    (repository, digest.or(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_found_with_any_host_before_its_name() {
        let finds = |typed: &str, name: &str| {
            image_filter(typed).is_ok_and(|filter| {
                roadstead_protocol::access::pattern::matches_any(&filter.into_iter().collect::<Vec<_>>(), name)
            })
        };
        assert!(finds("registry.example.com/pay/api", "pay/api") && finds("127.0.0.1:5000/pay/api", "pay/api"));
        assert!(finds("docker.io/library/nginx", "docker.io/library/nginx"));
        assert!(!finds("team/pay/api", "pay/api"));
    }

    #[test]
    fn an_image_is_looked_up_by_the_reference_that_its_client_requests() {
        assert_eq!(split_image("team/app"), ("team/app", None));
        assert_eq!(split_image("team/*:v1"), ("team/*", Some("v1")));
        assert_eq!(split_image("team/app:v1@sha256:ab"), ("team/app", Some("sha256:ab")));
        assert_eq!(split_image("other:5000/app"), ("other:5000/app", None));
    }
}
