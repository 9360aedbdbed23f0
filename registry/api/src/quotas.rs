//! Quotas with their usage.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::{RepositoryAdminAccess, Resource};
use roadstead_protocol::access::messages::QuotaView;
use roadstead_protocol::access::quota::{Quota, QuotaPatternError};

#[derive(Clone, Debug)]
pub struct Quotas;

impl Resource for Quotas {
    const NOUN: &str = "quota";
    const PLURAL: &str = "quotas";
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::Read;
    const PUT: &str = "Creates or replaces a quota.";
    const DELETE: &str = "Deletes a quota.";
    const SAMPLE: &str = "\
repositories: team/**  # home/*/** gives each home a limit of its own
bytes: 100GiB
tags: 5000";

    type Spec = QuotaBody;
    type Object = NamedQuota;

    fn name(object: &NamedQuota) -> &str {
        &object.name
    }

    fn spec(NamedQuota { repositories, bytes, tags, .. }: NamedQuota) -> QuotaBody {
        QuotaBody { repositories, bytes, tags }
    }
}

/// Limits how much some repositories can store together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QuotaBody {
    /// Repository names, such as `home/*/**`. Each way to fill in the `*` has a limit of its own, and `**` at the end is everything below.
    #[schemars(length(min = 1, max = 255))]
    pub repositories: String,
    /// The most bytes of blobs and manifests. Each digest counts once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The most tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<u64>,
}

/// A quota and its usage. Each way to fill in the `*` of its pattern is a share with a limit of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedQuota {
    pub name: String,
    pub repositories: String,
    /// Of a team's quota: its other repositories, which count for the same share.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_repositories: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<u64>,
    /// Whether the content that existed before the quota is counted already.
    pub counted: bool,
    /// At most the first thousand.
    pub shares: Vec<Share>,
}

/// One way to fill in the `*` of a quota, with its usage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Share {
    pub share: String,
    pub bytes: u64,
    pub tags: u64,
}

impl NamedQuota {
    /// How much of the nearer limit a share uses.
    pub fn percent(&self, share: &Share) -> Option<u64> {
        let of = |used: u64, most: Option<u64>| most.map(|most| (used * 100).checked_div(most).unwrap_or(100));
        of(share.bytes, self.bytes).max(of(share.tags, self.tags))
    }
}

impl Share {
    /// For people. The share of the whole registry has no name.
    pub fn title(&self) -> &str {
        if self.share.is_empty() { "**" } else { &self.share }
    }
}

impl QuotaBody {
    pub fn to_quota(&self) -> Result<Quota, String> {
        let repositories = self
            .repositories
            .parse()
            .map_err(|error: QuotaPatternError| format!("{:?}: {error}", self.repositories))?;
        Ok(Quota { repositories, bytes: self.bytes, tags: self.tags })
    }
}

impl From<QuotaView> for NamedQuota {
    fn from(view: QuotaView) -> Self {
        Self {
            name: view.name,
            repositories: view.quota.repositories.as_str().to_owned(),
            further_repositories: view.further.iter().map(|pattern| pattern.as_str().to_owned()).collect(),
            bytes: view.quota.bytes,
            tags: view.quota.tags,
            counted: view.is_counted,
            shares: view.shares.into_iter().map(|(share, bytes, tags)| Share { share, bytes, tags }).collect(),
        }
    }
}
