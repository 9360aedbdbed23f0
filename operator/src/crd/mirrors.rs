//! Mirrors of other registries.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::no_value::Nullable;
use crate::crd::quantity;
use roadstead_api::mirrors::{MirrorBody, RouteBody, SourceBody, TagsBody};
use roadstead_config::input::quantities::{format_bytes, parse_bytes};
use roadstead_protocol::delta::Deltas;

/// A pull-through cache of another registry. Durations are written as `90s`, `5m`, `7d` or `forever`.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Mirror {
    /// The first part of the names of its repositories: usually the host name of the upstream, such as `docker.io`.
    #[schemars(length(min = 1, max = 128))]
    pub name: String,
    /// Addresses of the upstream, in the order in which they are tried. Defaults to the name. With `[]`, the mirror has no upstream, and
    /// clients push its content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub from: Option<Vec<Source>>,
    /// A Secret with the accounts of the upstream in the key `.dockerconfigjson`. If it has the type of a pull secret, it needs the label
    /// `roadstead.dev/upstream-credentials=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub credentials_secret: Option<String>,
    /// Other names of the upstream in image names, such as `registry.example.com:5000`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// Host names of this registry that serve only this mirror. The certificate must be valid for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// Patterns of the repositories that are mirrored, such as `library/*`. Defaults to all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repositories: Vec<String>,
    /// How long a tag is served without a check at the upstream. Defaults to `5m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fresh: Option<String>,
    /// Exceptions from `fresh`. The first match counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<Tags>,
    /// How long after `fresh` a tag is still served if the upstream fails. Defaults to `forever`.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub stale: Nullable<String>,
    /// What happens to a tag that the upstream has deleted: `keep` serves it with a warning, and `follow` deletes it. `recent` keeps it only
    /// if the upstream still had it two weeks after the mirror first saw its image. Defaults to `recent` for a new mirror; an existing one keeps its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vanished: Option<Vanished>,
    /// How long an image is retained without a pull. Defaults to `30d`.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub unused: Nullable<String>,
    /// The most bytes to store, such as `500Gi`. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub bytes: Nullable<String>,
    /// Whether an upstream that is a Roadstead sends only what has changed in a layer. Defaults to `auto`: it does on a slow link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deltas: Option<Deltas>,
    /// Makes it a group, which has only `hosts` besides. The first route that matches a name decides which repository answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
}

/// Where a group finds some repositories.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
pub struct Route {
    /// Patterns of the names that clients use, such as `library/*`.
    pub repositories: Vec<String>,
    /// The prefix that these names get, such as the name of a mirror. By default they stay.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub into: Nullable<String>,
}

/// An address of an upstream.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// `https://host`. A path is the prefix of the repositories, unless it contains `/v2`.
    pub url: String,
    /// CA certificates to trust, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Other hosts whose token service may get the credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub realms: Vec<String>,
    /// Allows anonymous clients to pull what only the account sees.
    #[serde(default)]
    pub public: bool,
}

/// How long some tags are served without a check.
#[derive(JsonSchema, Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Tags {
    /// A tag in which `*` matches any characters.
    pub pattern: String,
    /// Patterns of repositories. Defaults to all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repositories: Vec<String>,
    /// How long these tags are served without a check.
    pub fresh: String,
}

/// What happens to a cached tag that the upstream has deleted.
#[derive(JsonSchema, Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Vanished {
    #[serde(alias = "Keep")]
    Keep,
    #[serde(alias = "Follow")]
    Follow,
    #[serde(alias = "Recent")]
    Recent,
}

/// A size in a notation that the server reads, which `500G` is not. Other texts stay as they are.
fn size_for_server(text: String) -> String {
    let is_known = parse_bytes(&text).is_some();
    match quantity::size(&Quantity(text.clone())) {
        Ok(size) if !is_known => format_bytes(size),
        _ => text,
    }
}

impl Mirror {
    /// The definition as the server reads it.
    pub fn body(&self) -> MirrorBody {
        let Self {
            name,
            from,
            aliases,
            hosts,
            repositories,
            fresh,
            tags,
            stale,
            vanished,
            unused,
            bytes,
            deltas,
            routes,
            ..
        } = self.clone();
        let source = |Source { url, ca, realms, public }| SourceBody { url, ca, realms, public };
        let rule = |Tags { pattern, repositories, fresh }| TagsBody { pattern, repositories, fresh };

        MirrorBody {
            name: Some(name),
            from: from.map(|from| from.into_iter().map(source).collect()),
            aliases,
            hosts,
            repositories,
            fresh,
            tags: tags.into_iter().map(rule).collect(),
            stale: stale.value().cloned(),
            vanished: vanished.map(|vanished| match vanished {
                Vanished::Keep => roadstead_protocol::mirror::Vanished::Keep,
                Vanished::Follow => roadstead_protocol::mirror::Vanished::Follow,
                Vanished::Recent => roadstead_protocol::mirror::Vanished::Recent,
            }),
            unused: unused.value().cloned(),
            bytes: bytes.value().cloned().map(size_for_server),
            deltas: deltas.unwrap_or_default(),
            routes: routes
                .into_iter()
                .map(|Route { repositories, into }| RouteBody { repositories, into: into.value().cloned() })
                .collect(),
        }
    }

    /// Whether image names with this host mean the upstream of this mirror.
    pub fn answers_for(&self, host: &str) -> bool {
        (self.name == host && self.routes.is_empty())
            || self.aliases.iter().any(|alias| alias.trim().eq_ignore_ascii_case(host))
    }
}
