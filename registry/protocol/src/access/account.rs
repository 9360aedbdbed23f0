//! [`Account`]: a user or a robot. A disk format, and a wire format between sites.

use serde::{Deserialize, Serialize};

use super::groups::Groups;
use super::messages::{AccountKind, is_usable};
use super::policy::Grant;
use super::secret::PasswordHash;
use roadstead_types::time::Time;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub kind: AccountKind,
    #[serde(default)]
    pub description: String,
    pub created: Time,
    #[serde(default)]
    pub is_disabled: bool,
    #[serde(default)]
    pub is_administrator: bool,
    #[serde(default)]
    pub expires: Option<Time>,
    #[serde(default)]
    pub groups: Groups,
    #[serde(default)]
    pub grants: Vec<Grant>,
    #[serde(default)]
    pub password: Option<PasswordHash>,
    /// The IDs of its tokens, the oldest first.
    #[serde(default)]
    pub tokens: Vec<String>,
    /// It can do the work of a scanner, and so read all images.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_scanner: bool,
    /// It can read all images and all definitions, with the hashes of passwords and tokens.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_second_site: bool,
}

impl Account {
    /// Whether the account is neither disabled nor expired at `now`.
    pub fn is_usable(&self, now: Time) -> bool {
        is_usable(self.is_disabled, self.expires, now)
    }

    /// Whether this account is enough to administer the registry permanently.
    pub fn is_permanent_administrator(&self) -> bool {
        self.is_administrator && !self.is_disabled && self.expires.is_none()
    }

    /// The subject of the account in policies.
    pub fn subject(&self, name: &str) -> String {
        format!("{}:{name}", self.kind.into_str())
    }
}
