//! Sessions of people who use the registry in a browser, and the people whom an issuer has authenticated there.
//!
//! A session is a record in the index. So every process knows at once that somebody has logged out, has a new password or is gone.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::lease::Term;
use crate::permission::caller::{AccountCredentials, IssuerVersion};
use roadstead_types::time::Time;

const HOUR_MS: u64 = 3_600_000;

/// When a session ends that is not used, in milliseconds.
pub const SESSION_IDLE_MS: u64 = 12 * HOUR_MS;
/// When a session ends in any case.
pub const SESSION_LIFETIME_MS: u64 = 7 * 24 * HOUR_MS;
/// How long the record of a person from an issuer is kept after the last login. Tokens of the person end with it.
pub const EXTERNAL_USER_RETENTION_MS: u64 = 30 * 24 * HOUR_MS;
/// How long the tokens of a person work while the provider cannot be asked.
pub const UNCONFIRMED_MS: u64 = 24 * HOUR_MS;

/// Starts a session, or extends it and updates the user's identity and groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutSession {
    pub id: String,
    /// See [`crate::access::secret::SessionSecret::hash`].
    pub hash: Bytes,
    /// `true` creates the session. `false` extends an existing one, and does not revive one that has ended.
    pub is_new: bool,
    pub identity: SessionIdentity,
    /// When the ID token of the issuer expires, and the session with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<Time>,
    /// The refresh token of the issuer (OpenID Connect), encrypted with a key from the secret of the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Bytes>,
    /// The address of the browser.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<IpAddr>,
    /// Makes a new session the [login](GetLogin) of its person. Needs feature level [`crate::feature_level::RELEASE_0_5_LEVEL`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<SealedSession>,
    /// The use of a token has caused the renewal, so it does not keep the browser logged in. Needs the same feature level.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_for_token: bool,
}

/// The secret of a session, encrypted with a key that only the processes have. Empty if they have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedSession {
    pub key_id: String,
    pub bytes: Bytes,
}

/// Returns the login of a person from an issuer: the latest session, which the tokens of the person renew at the provider. It outlasts
/// its use by the browser. `None` if the person has none, or cannot use tokens anyway. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetLogin {
    pub subject: String,
    pub at: Time,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginView {
    /// When the provider last confirmed the person, through any session.
    pub seen: Time,
    pub sealed: SealedSession,
    /// `None` after [`RenewalStep::GiveUp`].
    pub session: Option<SessionView>,
}

/// How long other processes wait for the one that has claimed a renewal, and how long a provider that has failed is not asked again.
pub const RENEWAL_LEASE_MS: u64 = 45_000;

/// A step of the renewal of a session at its provider. [`PutSession`] completes the renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenewalStep {
    /// Takes the right to use the refresh token, which many providers accept only once. Refused if another request has it, or if the
    /// session was confirmed at another time than this.
    Claim { confirmed: Time },
    /// The provider has failed.
    Postpone,
    /// The provider will not accept the refresh token again. Removes the session, even if it is the [login](GetLogin) of its person.
    /// Needs feature level [`crate::feature_level::RELEASE_0_5_LEVEL`].
    GiveUp,
}

/// A renewal that has begun and is not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// Until when it cannot be claimed.
    pub until: Time,
    /// Whether the last attempt has failed. Otherwise it is running.
    pub is_postponed: bool,
    /// When the provider first failed.
    pub failing_since: Option<Time>,
}

impl Term for Renewal {
    fn until(&self) -> Time {
        self.until
    }
}

/// The person of a session. The fields mean the same as those of [`crate::access::caller::Caller`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionIdentity {
    pub subject: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<AccountCredentials>,
    #[serde(rename = "vouched", default, skip_serializing_if = "Option::is_none")]
    pub issuer_version: Option<IssuerVersion>,
}

/// Whether the subject is a person from an issuer, who has a record of its own instead of an account. Names of accounts contain no `:`.
pub fn has_own_record(account: &str) -> bool {
    account.contains(':')
}

/// Returns a session that has not ended, and whose person can still log in. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetSession {
    pub id: String,
    /// The index time of the request, as in [`crate::access::caller::Caller::at`].
    pub at: Time,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionView {
    pub id: String,
    pub hash: Bytes,
    pub identity: SessionIdentity,
    pub created: Time,
    /// When it was last extended, and its person confirmed.
    pub confirmed: Time,
    pub refresh: Option<Bytes>,
    pub from: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<Renewal>,
}

/// Lists the sessions of a person, the newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListSessions {
    pub subject: String,
    pub at: Time,
}

/// Lists the people from issuers who have logged in to the web UI, in byte order of their subjects, after `last`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListExternalUsers {
    pub last: Option<String>,
    pub limit: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalUserView {
    pub subject: String,
    /// The groups when the issuer last confirmed the person, and the time of that.
    pub groups: BTreeSet<String>,
    pub seen: Time,
    pub tokens: usize,
    /// The issuer has refused to confirm the person since.
    pub is_suspended: bool,
}
