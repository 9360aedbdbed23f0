//! `access`: anonymous access, and external sources of identities and permissions.

use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Access {
    /// What clients may do without logging in. Required when listening on an address other than loopback; on loopback
    /// the default is `delete`.
    pub anonymous: Option<AnonymousAccess>,
    /// The keys that encrypt secrets in the index, such as those that sign tokens. The first encrypts, all decrypt.
    pub encryption_keys: EncryptionKeys,
    pub kubernetes: Kubernetes,
    pub ldap: Ldap,
    /// A directory with the web UI's clients at OpenID providers, to log people in there. For the issuer `google`, the file
    /// `google.id` has the client ID, and `google.secret` the client secret.
    pub login_clients: Option<PathBuf>,
}

impl Access {
    /// What clients may do without logging in. The default is everything: `config::check` allows it on loopback only.
    pub fn anonymous_access(&self) -> AnonymousAccess {
        self.anonymous.unwrap_or(AnonymousAccess::Delete)
    }
}

/// Keys of 32 random bytes, in base64.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncryptionKeys(#[serde(deserialize_with = "super::list")] Vec<String>);

impl EncryptionKeys {
    /// The decoded keys. `None` if one of them is not valid.
    pub fn decode(&self) -> Option<Vec<[u8; 32]>> {
        self.0.iter().map(|key| BASE64_STANDARD.decode(key).ok()?.try_into().ok()).collect()
    }
}

/// Omits the keys.
impl std::fmt::Debug for EncryptionKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} keys", self.0.len())
    }
}

/// A Kubernetes cluster that validates tokens and whose RBAC grants permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Kubernetes {
    /// Tokens for this audience are validated by the cluster (`TokenReview`). `None` disables this.
    pub audience: Option<String>,
    /// The namespace in which RBAC on `repositories.roadstead.dev` grants permissions. `None` means that only policies
    /// do.
    pub rbac_namespace: Option<String>,
    pub api: String,
    /// The CA of the API server, and the token with which this process authenticates to it.
    pub ca: PathBuf,
    pub token: PathBuf,
}

impl Default for Kubernetes {
    fn default() -> Self {
        let account = Path::new("/var/run/secrets/kubernetes.io/serviceaccount");
        Self {
            audience: None,
            rbac_namespace: None,
            api: "https://kubernetes.default.svc".into(),
            ca: account.join("ca.crt"),
            token: account.join("token"),
        }
    }
}

/// An LDAP server that authenticates users. Disabled without `url`.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Ldap {
    /// `ldaps://host` or `ldap://host`, with a port if it is not the default.
    pub url: Option<String>,
    /// Use StartTLS on connections of `ldap://`.
    pub start_tls: bool,
    /// A PEM file with the CA certificates to trust instead of those of the system.
    pub ca: Option<PathBuf>,
    /// The account that searches for users and groups. `None` means an anonymous search. Set both or none.
    pub bind_dn: Option<String>,
    pub bind_password: Option<String>,
    /// The base DN of users.
    pub user_base: Option<String>,
    /// The filter that finds the user with the name `{user}`.
    pub user_filter: String,
    /// The attribute with the canonical name of the user.
    pub name_attribute: String,
    /// The base DN of groups. `None` disables the search for groups.
    pub group_base: Option<String>,
    /// The filter that finds the groups of a user, with the DN `{dn}` and the name `{user}`.
    pub group_filter: String,
    pub group_attribute: String,
    /// The names in LDAP are those of the registry's users: `{user}` in patterns matches them.
    pub owns_names: bool,
}

impl std::fmt::Debug for Ldap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        super::secrets::fmt_redacted("access.ldap", self, f)
    }
}

impl Default for Ldap {
    fn default() -> Self {
        Self {
            url: None,
            start_tls: false,
            ca: None,
            bind_dn: None,
            bind_password: None,
            user_base: None,
            user_filter: "(uid={user})".into(),
            name_attribute: "uid".into(),
            group_base: None,
            group_filter: "(member={dn})".into(),
            group_attribute: "cn".into(),
            owns_names: false,
        }
    }
}

/// What clients may do without logging in. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AnonymousAccess {
    Nothing,
    Pull,
    Push,
    Delete,
}
