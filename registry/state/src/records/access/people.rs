//! The table of people whom an issuer has authenticated in a browser.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::records::access::issuers;
use crate::records::record_cache::RecordCache;
use crate::tables::{Records, RecordsError, Table, load};
use roadstead_protocol::access::caller::IssuerVersion;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::messages::{EXTERNAL_USER_RETENTION_MS, SealedSession};
use roadstead_types::time::Time;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalUser {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The groups at the last login.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: Groups,
    #[serde(rename = "vouched")]
    pub issuer_version: IssuerVersion,
    /// When the issuer last said who the person is.
    pub seen: Time,
    /// When the queue looks whether the person is to be forgotten.
    pub due: Time,
    /// The IDs of the tokens, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tokens: Vec<String>,
    /// The issuer has refused to confirm the person. That may also mean that its own login has expired, so the tokens are kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
    /// The account that a rule of the issuer gave the person at the last login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The IDs of the tokens that the person has made for such an account. Some may be deleted by now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub account_tokens: Vec<String>,
    /// For a person whose login is at the source of a second site. This registry cannot renew it, so the tokens stop at this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed_until: Option<Time>,
    /// The log position of the first login here. It tells a second site that a person was deleted, and has come back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_login: Option<u64>,
}

/// The latest session of a person, which the tokens renew at the provider. Its record stays after the browser has left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub session: String,
    pub sealed: SealedSession,
}

impl ExternalUser {
    pub fn ends(&self) -> Time {
        self.seen.after(EXTERNAL_USER_RETENTION_MS)
    }

    /// Whether the issuer still stands for the person: not after its settings have changed.
    pub fn is_usable(&self, records: &dyn Records, now: Time) -> Result<bool, RecordsError> {
        let issuer = issuers::get(records, &self.issuer_version.issuer)?;
        Ok(!self.is_suspended
            && now < self.ends()
            && self.confirmed_until.is_none_or(|until| now < until)
            && issuer.is_some_and(|issuer| issuer.version == self.issuer_version.version))
    }
}

pub(crate) fn get(records: &dyn Records, subject: &str) -> Result<Option<ExternalUser>, RecordsError> {
    load(records, Table::People, subject.as_bytes())
}

/// Like [`get`], for each request of the person.
pub(crate) fn get_cached(records: &dyn Records, subject: &str) -> Result<Option<Arc<ExternalUser>>, RecordsError> {
    static PEOPLE: LazyLock<RecordCache<ExternalUser>> = LazyLock::new(|| RecordCache::new(Table::People));
    PEOPLE.load(records, subject)
}
