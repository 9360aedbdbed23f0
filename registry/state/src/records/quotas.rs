//! The tables of quotas and of the usage of their shares.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::tables::{Records, RecordsError, Table, keys, scan_named};
use roadstead_protocol::access::quota::{Quota, QuotaPattern};
use roadstead_protocol::access::team;
use roadstead_types::digest::Digest;

/// The progress of the count of existing content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    Links,
    Manifests,
    Tags,
    Done,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaRecord {
    pub quota: Quota,
    /// The position of the entry that created the quota. It distinguishes the quota from earlier ones with the same name.
    pub id: u64,
    pub phase: Phase,
    /// In this phase, all records up to this key are counted.
    pub after: Bytes,
    /// Of a team's quota: all patterns of the team. They are one share, with the name of the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub team: Vec<QuotaPattern>,
}

/// The usage of a share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub bytes: u64,
    pub tags: u64,
}

impl QuotaRecord {
    pub fn patterns(&self) -> &[QuotaPattern] {
        if self.team.is_empty() { std::slice::from_ref(&self.quota.repositories) } else { &self.team }
    }

    /// `None` if the quota does not apply to the repository.
    pub fn share_of<'r>(&self, repository: &'r str) -> Option<Cow<'r, str>> {
        let share = self.patterns().iter().find_map(|pattern| pattern.share_of(repository))?;
        Some(if self.team.len() > 1 { self.quota.repositories.prefix().into() } else { share.into() })
    }

    /// Whether this is the quota of a team, and takes the place of a share of the default for all teams.
    pub fn replaces(&self, default: &Self, share: &str) -> bool {
        self.team.iter().any(|own| default.quota.repositories.is_default_for(own) && own.prefix() == share)
    }

    pub fn has_counted(&self, phase: Phase, key: &[u8]) -> bool {
        self.phase > phase || (self.phase == phase && *key <= *self.after)
    }
}

/// A key in the table of usage.
pub fn usage_key(kind: u8, id: u64, share: &str) -> Vec<u8> {
    [[kind].as_slice(), &id.to_be_bytes(), share.as_bytes()].concat()
}

pub const SHARE_USAGE_KEY: u8 = b'u';
pub const DIGEST_COUNT_KEY: u8 = b'd';

pub fn digest_count_key(id: u64, share: &str, digest: &Digest) -> Vec<u8> {
    [usage_key(DIGEST_COUNT_KEY, id, share).as_slice(), &[0], &keys::digest(digest)].concat()
}

/// All quotas, sorted by name.
pub fn all(records: &dyn Records) -> Result<Vec<(String, QuotaRecord)>, RecordsError> {
    scan_named(records, Table::Quotas, &[], usize::MAX)
}

/// The quotas of teams, by the names of the teams.
pub fn of_teams(records: &dyn Records) -> Result<Vec<(String, QuotaRecord)>, RecordsError> {
    scan_named(records, Table::Quotas, team::subject("").as_bytes(), usize::MAX)
}

/// The usage of a quota's shares, sorted by name, at most `limit` of them.
pub fn usage(records: &dyn Records, id: u64, limit: usize) -> Result<Vec<(String, Usage)>, RecordsError> {
    scan_named(records, Table::Usage, &usage_key(SHARE_USAGE_KEY, id, ""), limit)
}
