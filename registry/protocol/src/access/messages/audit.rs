//! The records of the audit log, and the query that lists them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::AccessChange;
use crate::permission::caller::Denial;
use crate::permission::secret::PasswordHash;
use crate::resource::ResourceChange;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// A record of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// The position of the log entry.
    pub position: u64,
    pub time: Time,
    /// The subject of the caller. `None` means anonymous.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<IpAddr>,
    /// The name of the command.
    pub action: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<RepositoryName>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<Tag>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    /// Other repositories that the entry changed, with their tags.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub others: BTreeMap<RepositoryName, Vec<Tag>>,
    /// The account, group, policy, quota or issuer that was changed, the log position that was undone, or the gate that has refused an
    /// image with its reasons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The requested change without secrets. `None` in old records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Box<AccessChange>>,
    /// Why the change was denied. `None` means that it was applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<Denial>,
}

impl AuditEntry {
    /// Adds a changed repository, or one of its tags.
    pub fn add_change(&mut self, repository: &RepositoryName, tag: Option<&Tag>) {
        let is_first = self.repository.get_or_insert_with(|| repository.clone()) == repository;
        let tags = if is_first { &mut self.tags } else { self.others.entry(repository.clone()).or_default() };
        tags.extend(tag.cloned());
    }

    /// The part of the record that is about some repositories. `None` if it is about none of them.
    pub fn restricted_to(mut self, is_shown: impl Fn(&RepositoryName) -> bool) -> Option<Self> {
        self.others.retain(|name, _| is_shown(name));
        if !is_shown(self.repository.as_ref()?) {
            let (name, tags) = self.others.pop_first()?;
            (self.repository, self.tags) = (Some(name), tags);
        }
        Some(self)
    }
}

/// Lists the records after a position, the oldest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListAudit {
    pub after: u64,
    pub limit: usize,
    pub repository: Option<RepositoryName>,
    pub who: Option<String>,
}

/// Lists the latest records, the newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListLatestAudit {
    /// Only records before this position. `None` means all.
    pub before: Option<u64>,
    /// Only records from this time on.
    pub since: Option<Time>,
    /// Only records up to this time.
    pub until: Option<Time>,
    pub limit: usize,
    pub repository: Option<RepositoryName>,
    pub who: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPage {
    pub items: Vec<AuditEntry>,
    /// The position after which, or before which, the next page starts. `None` means that this is the last one.
    pub next: Option<u64>,
}

impl AccessChange {
    /// The form that the audit log stores: without hashes of passwords and tokens, and without private keys.
    #[must_use]
    pub fn without_secrets(&self) -> Self {
        let mut change = self.clone();
        match &mut change {
            Self::PutAccount(put) => put.password.iter_mut().for_each(PasswordHash::clear),
            Self::SetPassword { password, .. } => password.iter_mut().for_each(PasswordHash::clear),
            Self::PutToken(put) => put.hash.clear(),
            Self::PutKey { key, .. } => key.private.clear(),
            Self::CreateSetupToken { hash, .. } => hash.clear(),
            Self::CreateFirstAdmin { hash, password, .. } => {
                hash.clear();
                password.clear();
            }
            Self::PutSession(put) => {
                put.hash.clear();
                put.refresh = None;
                put.sealed = None;
            }
            Self::Resource(change) => {
                if let ResourceChange::PutWebhook { webhook, .. } = &mut **change {
                    webhook.secrets.bytes.clear();
                }
            }
            // IDs of tokens are no secrets, nor is the client secret of an issuer: `/api/v1/login` returns it.
            Self::DeleteAccount { .. }
            | Self::DeleteToken { .. }
            | Self::RecordTokenUse { .. }
            | Self::ChangeGroup { .. }
            | Self::PutPolicy { .. }
            | Self::DeletePolicy { .. }
            | Self::PutMirror { .. }
            | Self::DeleteMirror { .. }
            | Self::EditPolicy(_)
            | Self::PutQuota { .. }
            | Self::DeleteQuota { .. }
            | Self::PutIssuer { .. }
            | Self::DeleteIssuer { .. }
            | Self::PutTeam { .. }
            | Self::DeleteTeam { .. }
            | Self::RenewSession { .. }
            | Self::SetManagedBy(_)
            | Self::DeleteSession { .. }
            | Self::SuspendExternalUser { .. }
            | Self::DeleteExternalUser { .. } => {}
        }
        change
    }
}
