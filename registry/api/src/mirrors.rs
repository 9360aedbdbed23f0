//! Mirrors as users write them in files, custom resources and requests, and as the API returns them. Pure.

mod address;
mod groups;
mod state;
#[cfg(test)]
mod tests;

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::endpoint::endpoints;
use crate::resource::{ConnectionTest, RepositoryAdminAccess, Resource};
pub use address::check_name;
pub use groups::RouteBody;
pub(crate) use groups::parse_prefix;
use roadstead_config::input::document::{Definition, InKubernetes, not_null};
use roadstead_config::input::{pem, quantities};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::delta::{Deltas, Savings};
use roadstead_protocol::mirror::{
    DOCKER_HUB, MAX_MIRROR_BYTES, Mirror, MirrorSource, MirrorStatus, TagFreshness, Vanished,
};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Tag;
use roadstead_types::time::Time;
pub use state::CheckedMirror;

#[derive(Clone, Debug)]
pub struct Mirrors;

impl Resource for Mirrors {
    const NOUN: &str = "mirror";
    const PLURAL: &str = "mirrors";
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::None;
    const PUT: &str = "Creates or replaces a mirror.";
    const DELETE: &str = "Deletes a mirror. Its images are evicted when they have not been used for a day.";
    const PUT_REFUSALS: &[(u16, &str)] = &[(409, "The configuration or a Registry manages the mirror")];
    const SAMPLE: &str = "\
from: [https://upstream.example.com]  # its account goes into mirrors.credentials
fresh: 5m                             # ask the upstream about a tag again after this
unused: 30d                           # evict images that are not pulled for this long
bytes: 200Gi                          # the size limit";

    type Spec = MirrorBody;
    type Object = NamedMirror;

    fn name(object: &NamedMirror) -> &str {
        &object.name
    }

    fn spec(object: NamedMirror) -> MirrorBody {
        object.definition
    }
}

endpoints! {
    /// Checks that a registry answers at each upstream of a definition. Sends no credentials, and changes nothing.
    CheckMirror { name: String } = POST "mirrors/{name}/check" (MirrorBody) -> MirrorCheck,
        name "api_check_mirror", needs Administrator, about name;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MirrorCheck {
    pub upstreams: Vec<ConnectionTest>,
}

pub const DEFAULT_FRESH: &str = "5m";
pub const DEFAULT_UNUSED: &str = "30d";
const MIN_UNUSED_MS: u64 = 24 * 3_600_000;
pub const FOREVER: &str = "forever";

/// The definition of a mirror. All fields are optional. Durations are written as `90s`, `5m`, `7d` or `forever`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MirrorBody {
    /// The first part of the names of its repositories, such as `docker.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The addresses of the upstream, in the order in which they are tried. The default is the name. With `[]` the mirror has no upstream,
    /// and clients push its content.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "sources")]
    #[schemars(schema_with = "schema_of_sources")]
    pub from: Option<Vec<SourceBody>>,
    /// Other names of the upstream in image names, such as `registry.example.com:5000`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// Hosts of this registry that serve only this mirror: `name`, `name:port` or `:port`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// Patterns of the repositories that are mirrored, such as `library/*`. The default is all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub repositories: Vec<String>,
    /// How long a tag is served without a check at the upstream. The default is `5m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fresh: Option<String>,
    /// Exceptions from `fresh`. The first match counts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<TagsBody>,
    /// How long after that a tag is still served if the upstream fails. The default is `forever`.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub stale: Option<String>,
    /// What happens to a tag that the upstream has deleted. The default is `recent` for a new mirror; an existing one keeps its value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vanished: Option<Vanished>,
    /// How long an image is retained without a pull. The default is `30d`.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub unused: Option<String>,
    /// The most bytes, such as `500Gi`. The default is no limit.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub bytes: Option<String>,
    /// Whether an upstream that is a Roadstead sends only what has changed in a layer. With `auto`, the default, it does on a slow link.
    #[serde(skip_serializing_if = "Deltas::is_auto")]
    pub deltas: Deltas,
    /// Makes it a group: at its `hosts`, the first route that matches a name decides which repository answers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<RouteBody>,
}

impl Definition for MirrorBody {
    const KIND: InKubernetes = InKubernetes::Mirror;
}

/// An address of an upstream. A string stands for an object with only `url`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SourceBody {
    /// `https://host`. A path is the prefix of the repositories, unless it contains `/v2`.
    pub url: String,
    /// CA certificates to trust, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Other hosts whose token service may get the credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub realms: Vec<String>,
    /// Allows anonymous callers to pull what only the account sees.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub public: bool,
}

/// How long some tags are served without a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TagsBody {
    /// A tag in which `*` matches any characters.
    pub pattern: String,
    /// Patterns of repositories. The default is all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repositories: Vec<String>,
    pub fresh: String,
}

/// The file in `mirrors.file`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorsFile {
    /// The Registry from which the operator has written the file, as `namespace/name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<String>,
    pub mirrors: Vec<MirrorBody>,
}

/// A mirror with its usage. The numbers are those of all processes together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedMirror {
    pub name: String,
    /// `administrator`, `configuration` or `Registry <namespace>/<name>`.
    pub managed_by: String,
    /// The mirror was deleted, and not all of its content is evicted yet.
    pub deleted: bool,
    pub definition: MirrorBody,
    pub manifests: u64,
    pub stored_bytes: u64,
    pub evicted_bytes: u64,
    /// Requests for manifests and blobs that were answered from the cache.
    pub hits: u64,
    pub misses: u64,
    pub served_bytes: u64,
    pub upstream_bytes: u64,
    /// What deltas have saved.
    #[serde(default, skip_serializing_if = "Savings::is_empty")]
    pub savings: Savings,
    /// The pull limits that upstreams have announced.
    pub limits: Vec<LimitBody>,
}

/// How many more manifests an upstream allows to download.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LimitBody {
    pub url: String,
    pub remaining: u64,
    /// 0 if the upstream has answered 429 without a number.
    pub limit: u64,
}

impl NamedMirror {
    /// The URLs of the upstreams or the routes, for people.
    pub fn upstreams(&self) -> String {
        let urls = self.definition.from.iter().flatten().map(|source| source.url.clone());
        urls.chain(self.definition.routes.iter().map(ToString::to_string)).collect::<Vec<_>>().join(", ")
    }

    /// The pull limits, for people: `76/100`.
    pub fn pulls_left(&self) -> String {
        let all: Vec<_> = self.limits.iter().map(|limit| format!("{}/{}", limit.remaining, limit.limit)).collect();
        if all.is_empty() { "-".into() } else { all.join(", ") }
    }

    pub fn of(status: MirrorStatus, now: Time) -> Self {
        let MirrorStatus { defined, usage, .. } = status;
        let limits = defined.limits.into_iter().filter(|(_, limit)| limit.until > now);
        Self {
            name: defined.name,
            managed_by: defined.managed_by.to_string(),
            deleted: defined.is_deleted,
            definition: MirrorBody::of(&defined.mirror),
            manifests: usage.manifests,
            stored_bytes: usage.bytes,
            evicted_bytes: usage.evicted_bytes,
            hits: usage.traffic.hits,
            misses: usage.traffic.misses,
            served_bytes: usage.traffic.served_bytes,
            upstream_bytes: usage.traffic.upstream_bytes,
            savings: usage.savings,
            limits: limits.map(|(url, seen)| LimitBody { url, remaining: seen.remaining, limit: seen.limit }).collect(),
        }
    }
}

fn schema_of_sources(generator: &mut SchemaGenerator) -> Schema {
    let source = generator.subschema_for::<SourceBody>();
    json_schema!({ "type": "array", "items": { "anyOf": [{ "type": "string" }, source] } })
}

fn sources<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<SourceBody>>, D::Error> {
    struct Written(SourceBody);
    struct UrlOrObject;

    impl<'de> Visitor<'de> for UrlOrObject {
        type Value = SourceBody;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a URL, or an object with the key `url`")
        }

        fn visit_str<E>(self, url: &str) -> Result<SourceBody, E> {
            Ok(SourceBody { url: url.to_owned(), ..SourceBody::default() })
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<SourceBody, A::Error> {
            SourceBody::deserialize(MapAccessDeserializer::new(map))
        }
    }

    impl<'de> Deserialize<'de> for Written {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_any(UrlOrObject).map(Self)
        }
    }

    Ok(Some(Vec::<Written>::deserialize(deserializer)?.into_iter().map(|written| written.0).collect()))
}

impl MirrorBody {
    /// The definition for an entry of `mirrors.public`. A port cannot be part of a name, so `host:5000` becomes `host-5000`.
    pub fn of_host(host: &str) -> Self {
        let host = host.trim().trim_start_matches("https://").trim_end_matches('/').to_ascii_lowercase();
        match host.split_once(':') {
            Some((name, port)) if port.parse::<u16>().is_ok() => Self {
                name: Some(format!("{name}-{port}")),
                from: Some(vec![SourceBody { url: host.clone(), ..SourceBody::default() }]),
                aliases: vec![host],
                ..Self::default()
            },
            _ if address::means_docker_hub(&host) => Self::of_host(DOCKER_HUB),
            _ => Self { name: Some(host), ..Self::default() },
        }
    }

    /// A stored definition, with all defaults written out.
    pub fn of(mirror: &Mirror) -> Self {
        if mirror.is_group() {
            return Self {
                hosts: mirror.hosts.clone(),
                vanished: Some(mirror.vanished),
                routes: mirror.routes.iter().map(RouteBody::of).collect(),
                ..Self::default()
            };
        }

        let duration = |time: Option<u64>| time.map_or_else(|| FOREVER.to_owned(), quantities::format_milliseconds);
        let texts = |patterns: &[Pattern]| patterns.iter().map(ToString::to_string).collect();
        let source = |source: &MirrorSource| SourceBody {
            url: source.url.clone(),
            ca: source.ca.clone(),
            realms: source.realms.clone(),
            public: source.is_public,
        };
        let tags = |rule: &TagFreshness| TagsBody {
            pattern: rule.pattern.clone(),
            repositories: texts(&rule.repositories),
            fresh: duration(rule.fresh),
        };

        Self {
            name: None,
            from: Some(mirror.from.iter().map(source).collect()),
            aliases: mirror.aliases.clone(),
            hosts: mirror.hosts.clone(),
            repositories: texts(&mirror.repositories),
            fresh: Some(duration(mirror.fresh)),
            tags: mirror.tags.iter().map(tags).collect(),
            stale: Some(duration(mirror.stale)),
            vanished: Some(mirror.vanished),
            unused: Some(duration(mirror.unused)),
            bytes: mirror.bytes.map(quantities::format_bytes),
            deltas: mirror.deltas,
            routes: Vec::new(),
        }
    }

    /// Whether the registry chooses `vanished`, by [`Vanished::omitted`].
    pub const fn omits_vanished(&self) -> bool {
        self.vanished.is_none() && self.routes.is_empty()
    }

    /// Checks the definition of the mirror `name`. The error names the field and says what to write. An omitted `vanished` is `keep` here,
    /// since its default depends on the index: see [`Self::omits_vanished`].
    pub fn parse(&self, name: &str) -> Result<Mirror, Message> {
        check_name(name)?;
        if self.name.as_ref().is_some_and(|written| written != name) {
            return Err(message!(
                "name: it is not {name}; remove the field, or use the same name",
                "name: 它不是 {name}；請移除這個欄位，或使用相同的名稱"
            ));
        }

        let from = match &self.from {
            Some(from) => from.iter().map(SourceBody::parse).collect::<Result<_, _>>()?,
            None if !self.routes.is_empty() => Vec::new(),
            None if name.contains('.') => vec![SourceBody { url: name.to_owned(), ..SourceBody::default() }.parse()?],
            None => {
                return Err(message!(
                    "it is missing, and {name} is not a host name; add the upstream's URL",
                    "尚未填寫，而 {name} 不是主機名稱；請加上上游的 URL"
                )
                .in_field("from"));
            }
        };

        let hosts = |field: &str, list: &[String], parse: fn(&str) -> Result<String, Message>| {
            list.iter().map(|text| parse(text).map_err(|why| why.in_field(field))).collect::<Result<Vec<_>, _>>()
        };
        let size = |text: &String| {
            quantities::parse_bytes(text).ok_or_else(|| {
                message!(
                    "{text:?} is not a size; write it as 500Gi or 500GB",
                    "{text:?} 不是大小；請寫成 500Gi 或 500GB"
                )
                .in_field("bytes")
            })
        };

        let mirror = Mirror {
            from,
            aliases: hosts("aliases", &self.aliases, address::host)?,
            hosts: hosts("hosts", &self.hosts, address::host_or_port)?,
            repositories: patterns("repositories", name, &self.repositories)?,
            fresh: duration("fresh", self.fresh.as_deref().unwrap_or(DEFAULT_FRESH))?,
            tags: self.tags.iter().map(|rule| rule.parse(name)).collect::<Result<_, _>>()?,
            stale: duration("stale", self.stale.as_deref().unwrap_or(FOREVER))?,
            vanished: self.vanished.unwrap_or(Vanished::Keep),
            unused: duration("unused", self.unused.as_deref().unwrap_or(DEFAULT_UNUSED))?,
            bytes: self.bytes.as_ref().map(size).transpose()?,
            routes: self.parse_routes()?,
            deltas: self.deltas,
        };

        if mirror.unused.is_some_and(|unused| unused < MIN_UNUSED_MS) {
            return Err(message!(
                "images stay for a day after any pull; write 1d or more",
                "映像檔在每次拉取後會保留一天；請寫 1d 以上"
            )
            .in_field("unused"));
        }
        if serde_json::to_vec(&mirror).map_or(0, |json| json.len()) > MAX_MIRROR_BYTES {
            let most = MAX_MIRROR_BYTES >> 10;
            return Err(message!(
                "the definition is larger than {most} KiB; use fewer patterns or CA certificates",
                "定義大於 {most} KiB；請減少樣式或 CA 憑證"
            ));
        }

        Ok(mirror)
    }
}

impl SourceBody {
    fn parse(&self) -> Result<MirrorSource, Message> {
        self.parse_at("from")
    }

    /// Errors name `field` as the place of the source in its document.
    pub(crate) fn parse_at(&self, field: &str) -> Result<MirrorSource, Message> {
        let ca = self.ca.as_deref().map(pem::inline_certificates).transpose();
        let realms = self.realms.iter().map(|realm| address::host(realm)).collect::<Result<_, _>>();
        Ok(MirrorSource {
            url: address::url(&self.url).map_err(|why| why.in_field(field))?,
            ca: ca.map_err(|why| why.in_field(format_args!("{field}.ca")))?,
            realms: realms.map_err(|why| why.in_field(format_args!("{field}.realms")))?,
            is_public: self.public,
        })
    }
}

impl TagsBody {
    fn parse(&self, name: &str) -> Result<TagFreshness, Message> {
        if self.pattern.replace('*', "x").parse::<Tag>().is_err() {
            let pattern = &self.pattern;
            return Err(message!(
                "{pattern:?} matches no tag; write a tag with * for any characters",
                "{pattern:?} 不符合任何標籤；請以 * 代表任意字元"
            )
            .in_field("tags.pattern"));
        }
        Ok(TagFreshness {
            pattern: self.pattern.clone(),
            repositories: patterns("tags.repositories", name, &self.repositories)?,
            fresh: duration("tags.fresh", &self.fresh)?,
        })
    }
}

fn patterns(field: &str, name: &str, texts: &[String]) -> Result<Vec<Pattern>, Message> {
    let parse = |text: &String| {
        if text.contains('{') {
            return Err(message!(
                "{text:?} has a variable; use only names, * and **",
                "{text:?} 含有變數；請只使用名稱、* 和 **"
            )
            .in_field(field));
        }
        // Policies write the same repositories with the name of the mirror.
        let rest = text.strip_prefix(name).and_then(|rest| rest.strip_prefix('/')).filter(|_| name.contains('.'));
        rest.unwrap_or(text).parse::<Pattern>().map_err(|error| {
            message!("{text:?} is not valid: {why}", "{text:?} 無效：{why}", why = error.message()).in_field(field)
        })
    };
    texts.iter().map(parse).collect()
}

fn duration(field: &str, text: &str) -> Result<Option<u64>, Message> {
    match text.trim() {
        "0" => Ok(Some(0)),
        text if text.eq_ignore_ascii_case(FOREVER) => Ok(None),
        text => quantities::parse_milliseconds(text).map(Some).ok_or_else(|| {
            message!(
                "{text:?} is not a duration; write it as 90s, 5m, 7d or {FOREVER}",
                "{text:?} 不是有效的期間；請寫成 90s, 5m, 7d 或 {FOREVER}"
            )
            .in_field(field)
        }),
    }
}
