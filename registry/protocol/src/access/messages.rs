//! Commands and queries for accounts, tokens, policies and keys. Also the types that send a query together with its caller, so that the
//! index authorizes it in the view that answers it.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

mod audit;
mod authorization;
mod session;

use std::collections::BTreeSet;
use std::net::IpAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::access::issuer::Issuer;
use crate::access::managed_by::SetManagedBy;
use crate::access::quota::{Quota, QuotaPattern};
use crate::access::team::Team;
use crate::mirror::{Mirror, MirrorManagedBy};
use crate::permission::caller::Caller;
use crate::permission::policy::{Grant, Policy, PolicyEdit, Verb};
use crate::permission::secret::PasswordHash;
use crate::resource::ResourceChange;
pub use audit::{AuditEntry, AuditPage, ListAudit, ListLatestAudit};
pub use authorization::{
    Allowed, Authorize, Authorized, AuthorizedAnswer, AuthorizedQuery, ReadableSources, RequestedPermission,
    VisiblePage, VisibleRepositories,
};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;
pub use session::{
    EXTERNAL_USER_RETENTION_MS, ExternalUserView, GetLogin, GetSession, ListExternalUsers, ListSessions, LoginView,
    PutSession, RENEWAL_LEASE_MS, Renewal, RenewalStep, SESSION_IDLE_MS, SESSION_LIFETIME_MS, SealedSession,
    SessionIdentity, SessionView, UNCONFIRMED_MS, has_own_record,
};

/// A change of accounts, tokens, policies, quotas, issuers or keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    /// Creates or changes an account. Fields that are `None` keep their values.
    PutAccount(PutAccount),
    DeleteAccount {
        name: String,
    },
    /// Replaces the password. `None` removes it.
    SetPassword {
        account: String,
        password: Option<PasswordHash>,
    },
    PutToken(PutToken),
    DeleteToken {
        account: String,
        id: String,
    },
    /// Records when tokens were last used, to within a few minutes.
    #[serde(rename = "NoteUse")]
    RecordTokenUse {
        tokens: Vec<(String, Time)>,
    },
    /// Adds accounts to a group and removes others from it.
    ChangeGroup {
        group: String,
        add: Vec<String>,
        remove: Vec<String>,
    },
    PutPolicy {
        name: String,
        policy: Policy,
    },
    DeletePolicy {
        name: String,
    },
    EditPolicy(Box<PolicyEdit>),
    PutQuota {
        name: String,
        quota: Quota,
    },
    DeleteQuota {
        name: String,
    },
    /// Creates or replaces a trusted issuer of tokens.
    PutIssuer {
        name: String,
        issuer: Issuer,
    },
    DeleteIssuer {
        name: String,
    },
    SetManagedBy(Box<SetManagedBy>),
    /// Adds a key that signs bearer tokens from now on. Has no effect if the newest key is younger than `unless_younger` milliseconds.
    PutKey {
        key: SigningKey,
        unless_younger: u64,
    },
    /// Allows the holder of the token with this hash to create the first administrator, until `expires`.
    #[serde(rename = "OfferFirst")]
    CreateSetupToken {
        hash: Bytes,
        expires: Time,
    },
    /// Creates the first administrator. `hash` is that of the offered token.
    #[serde(rename = "TakeFirst")]
    CreateFirstAdmin {
        hash: Bytes,
        name: String,
        password: PasswordHash,
        /// The address of the client.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<IpAddr>,
    },
    /// Starts or extends the session of a browser.
    PutSession(Box<PutSession>),
    RenewSession {
        id: String,
        step: RenewalStep,
    },
    /// Ends a session.
    DeleteSession {
        id: String,
    },
    /// Suspends the tokens of a person from an issuer until the next login.
    #[serde(rename = "SuspendPerson")]
    SuspendExternalUser {
        subject: String,
    },
    /// Deletes the record of a person from an issuer, with all tokens and sessions.
    #[serde(rename = "DeletePerson")]
    DeleteExternalUser {
        subject: String,
    },
    /// Creates or replaces the definition of a mirror.
    PutMirror {
        name: String,
        mirror: Box<Mirror>,
        #[serde(rename = "keeper")]
        managed_by: MirrorManagedBy,
    },
    DeleteMirror {
        name: String,
        #[serde(rename = "keeper")]
        managed_by: MirrorManagedBy,
    },
    #[serde(rename = "Upkeep")]
    Resource(Box<ResourceChange>),
    /// Creates or replaces a team, with all that follows from it.
    PutTeam {
        name: String,
        team: Box<Team>,
    },
    /// Deletes a team with its robots, policies, webhooks and retention policies.
    DeleteTeam {
        name: String,
    },
}

/// The kind of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase", const_into_str)]
pub enum AccountKind {
    /// A person, with a password, tokens, and permissions from policies.
    User,
    /// A program, with tokens and permissions of its own.
    Robot,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutAccount {
    pub name: String,
    pub kind: AccountKind,
    /// Create the account. Refused if the name exists.
    pub is_new: bool,
    #[serde(default)]
    pub description: Option<String>,
    #[serde(default)]
    pub is_disabled: Option<bool>,
    #[serde(default)]
    pub is_administrator: Option<bool>,
    #[serde(default)]
    pub expires: Option<AccountExpiry>,
    #[serde(default)]
    pub grants: Option<Vec<Grant>>,
    /// All groups of a user.
    #[serde(default)]
    pub groups: Option<BTreeSet<String>>,
    /// The first password. Only used when the account is created.
    #[serde(default)]
    pub password: Option<PasswordHash>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_scanner: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_second_site: Option<bool>,
}

impl PutAccount {
    /// A change with only the name and the kind set.
    pub fn of(name: impl Into<String>, kind: AccountKind, is_new: bool) -> Self {
        Self {
            name: name.into(),
            kind,
            is_new,
            description: None,
            is_disabled: None,
            is_administrator: None,
            expires: None,
            grants: None,
            groups: None,
            password: None,
            is_scanner: None,
            is_second_site: None,
        }
    }
}

/// When an account expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountExpiry {
    Never,
    At(Time),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutToken {
    pub id: String,
    pub account: String,
    /// See [`crate::access::secret::TokenSecret::hash`].
    pub hash: Bytes,
    pub description: String,
    #[serde(default)]
    pub expires: Option<Time>,
    /// The permissions that the token is limited to. `None` means all permissions of its account.
    #[serde(default)]
    pub limits: Option<Vec<Grant>>,
    /// How many older tokens of the account to keep, newest first. This allows rotating a token while the previous one stays valid.
    #[serde(default)]
    pub keep: Option<u32>,
}

/// How long a replaced key is kept, in milliseconds. Far longer than the lifetime of a bearer token.
pub const RETIRED_KEY_RETENTION_MS: u64 = 3_600_000;

/// A key that signs bearer tokens.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningKey {
    pub id: String,
    /// PKCS #8, encrypted if [`Self::encrypted_with`] is set.
    pub private: Bytes,
    /// The 32 bytes of the public key (RFC 8032).
    pub public: Bytes,
    pub created: Time,
    /// The ID of the key that decrypts the private key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted_with: Option<String>,
}

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SigningKey").field("id", &self.id).field("created", &self.created).finish_non_exhaustive()
    }
}

/// The resolution of a token's last use, in milliseconds.
pub const LAST_USED_RESOLUTION_MS: u64 = 5 * 60_000;

/// Whether an account or a token can be used at `now`: it is neither disabled nor expired.
pub fn is_usable(is_disabled: bool, ends: Option<Time>, now: Time) -> bool {
    !is_disabled && ends.is_none_or(|ends| now < ends)
}

/// An account without its secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountView {
    pub name: String,
    pub kind: AccountKind,
    pub description: String,
    pub created: Time,
    pub is_disabled: bool,
    pub is_administrator: bool,
    pub expires: Option<Time>,
    pub groups: BTreeSet<String>,
    pub grants: Vec<Grant>,
    pub has_password: bool,
    #[serde(default)]
    pub is_scanner: bool,
    #[serde(default)]
    pub is_second_site: bool,
}

/// A token without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenView {
    pub id: String,
    pub account: String,
    pub description: String,
    pub created: Time,
    pub expires: Option<Time>,
    pub last_used: Option<Time>,
    pub limits: Option<Vec<Grant>>,
    /// The repository administrator whose permissions bound it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
}

/// Returns what is needed to check a password. Only for processes that serve clients. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetCredentials {
    pub account: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    pub kind: AccountKind,
    pub is_disabled: bool,
    /// When the account expires.
    pub ends: Option<Time>,
    pub password: Option<PasswordHash>,
}

/// Returns what is needed to check a token. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetToken {
    pub id: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenCredentials {
    pub account: String,
    pub kind: AccountKind,
    pub hash: Bytes,
    pub is_disabled: bool,
    /// When the token or its account expires, whichever is earlier.
    pub ends: Option<Time>,
    pub limits: Option<Vec<Grant>>,
    pub last_used: Option<Time>,
    /// For a token of an account: the person from an issuer who has made it while logged in as that account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_by: Option<String>,
}

impl TokenCredentials {
    /// The person from an issuer with whose login the token ends.
    pub fn person(&self) -> Option<&str> {
        self.made_by.as_deref().or_else(|| has_own_record(&self.account).then_some(self.account.as_str()))
    }

    /// The subject of the token's account.
    pub fn subject(&self) -> String {
        let Self { account, kind, .. } = self;
        if has_own_record(account) { account.clone() } else { format!("{}:{account}", kind.into_str()) }
    }
}

/// Lists the keys that sign or signed bearer tokens, the newest first. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListKeys;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetAccount {
    pub name: String,
}

/// Lists the accounts after `last`, sorted by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListAccounts {
    pub last: Option<String>,
    pub limit: usize,
}

/// Lists the tokens of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListTokens {
    pub account: String,
}

/// Lists the policies, sorted by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListPolicies;

/// Like [`ListPolicies`], for some of them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FindPolicies {
    Named(String),
    /// Those that make tags of a repository write-once.
    WriteOnceIn(RepositoryName),
}

/// Lists the quotas, sorted by name, with the usage of at most `shares` shares each.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListQuotas {
    pub shares: usize,
    /// Only the quota with this name.
    #[serde(default)]
    pub name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaView {
    pub name: String,
    pub quota: Quota,
    /// Of a team's quota: the other patterns, which are in its one share too.
    #[serde(default)]
    pub further: Vec<QuotaPattern>,
    /// Whether the content that existed before the quota is counted already.
    pub is_counted: bool,
    /// Each share with its bytes and tags.
    pub shares: Vec<(String, u64, u64)>,
}

/// Lists the trusted issuers, sorted by name. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListIssuers;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuerView {
    pub name: String,
    /// See [`crate::access::caller::IssuerVersion`].
    pub version: u64,
    pub issuer: Issuer,
}

/// Returns what a caller administers: the registry, or the repositories on which it has the verb `admin`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetRepositoryAdmin {
    pub caller: Caller,
}

/// Explains whether a subject has a permission, and why.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Explain {
    /// A subject as in policies, such as `user:<name>`. `None` means anonymous.
    pub subject: Option<String>,
    /// External groups of the subject, such as those from LDAP or an issuer.
    pub groups: BTreeSet<String>,
    pub verb: Verb,
    pub repository: RepositoryName,
    pub everyone: roadstead_config::AnonymousAccess,
    /// The index time of the request, as in [`Caller::at`].
    #[serde(default)]
    pub at: Time,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    pub is_allowed: bool,
    /// The reason, in words.
    pub reason: String,
}

/// Returns whether there is an administrator, and whether a token for the first one is valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetFirstAdministratorStatus;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstAdministratorStatus {
    pub administrators: u64,
    /// When the token for the first administrator expires, if there is one.
    pub offered_until: Option<Time>,
    /// Whether the only administrators so far were ones that expire or are disabled, even if they are gone.
    #[serde(default)]
    pub had_temporary: bool,
}

impl FirstAdministratorStatus {
    /// Whether the registry has or had an administrator of any kind.
    pub const fn was_created(&self) -> bool {
        self.administrators > 0 || self.had_temporary
    }
}
