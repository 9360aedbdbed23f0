//! `access`: anonymous access, and external sources of identities and permissions.

use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Access {
    /// What clients may do without logging in: `nothing`, `pull`, `push` or `delete`. Each includes those before it.
    /// [Policies](../how-to/users-and-access.md) grant more to accounts. Without this key, they may do everything until the
    /// first administrator is created, and nothing from then on. The key is required on an address other than loopback, and with
    /// `server.public_url`.
    pub anonymous: Option<AnonymousAccess>,
    /// A file with the key that [encrypts secrets](../how-to/encrypt-secrets.md) in the index, its archive and backups: 32 random bytes in
    /// base64. A single process creates the file if it is missing. All processes of a cluster need the same key. It always decrypts. It
    /// encrypts if `access.encryption_keys` is empty.
    /// Default: `encryption.key` in `server.data`; in a cluster, beside `cluster.ca`.
    pub encryption_key_file: Option<PathBuf>,
    /// Keys that take precedence over that of `access.encryption_key_file`. Each is 32 random bytes in base64, as from
    /// `openssl rand -base64 32`. The first key encrypts, and all decrypt. All processes need the same keys. Preferably set them in the
    /// environment, as `ROADSTEAD_ACCESS_ENCRYPTION_KEYS`.
    pub encryption_keys: EncryptionKeys,
    pub kubernetes: Kubernetes,
    pub ldap: Ldap,
    /// A directory with the OAuth client ID and client secret that the web pages use at each OpenID provider, so that [people can log in
    /// there](../how-to/login-with-openid.md#let-people-log-in-to-the-web-ui). For the issuer `corp`, the file `corp.id` has the client ID,
    /// and `corp.secret` the client secret. Read at each login.
    pub login_clients: Option<PathBuf>,
}

/// Keys of 32 random bytes, in base64.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncryptionKeys {
    #[serde(deserialize_with = "super::list")]
    listed: Vec<String>,
    /// The key of `access.encryption_key_file`, once a process has read it.
    #[serde(skip)]
    of_file: Option<[u8; 32]>,
}

impl EncryptionKeys {
    /// The decoded keys of `access.encryption_keys`. `None` if one of them is not valid.
    pub fn decode(&self) -> Option<Vec<[u8; 32]>> {
        self.listed.iter().map(|key| Self::decode_key(key)).collect()
    }

    pub fn decode_key(text: &str) -> Option<[u8; 32]> {
        BASE64_STANDARD.decode(text).ok()?.try_into().ok()
    }

    pub const fn of_file(&self) -> Option<[u8; 32]> {
        self.of_file
    }

    pub const fn set_file_key(&mut self, key: [u8; 32]) {
        self.of_file = Some(key);
    }
}

/// Omits the keys.
impl std::fmt::Debug for EncryptionKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} keys", self.listed.len())
    }
}

/// A Kubernetes cluster that validates tokens and whose RBAC grants permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Kubernetes {
    /// Enables logins with tokens of a Kubernetes cluster. Tokens for this audience that belong to no
    /// [issuer](../how-to/users-and-access.md) are validated by the API server (`TokenReview`). Their owner is `kubernetes:<user name>` in
    /// policies, with the groups `kubernetes:<group>`. Use the host name of the registry.
    pub audience: Option<String>,
    /// Also grants permissions by RBAC on `repositories.roadstead.dev` in this namespace (`SubjectAccessReview`). If not set, only policies
    /// grant permissions.
    pub rbac_namespace: Option<String>,
    /// The URL of the API server.
    pub api: String,
    /// A PEM file with the CA certificate of the API server.
    pub ca: PathBuf,
    /// A file with the token of this process for the API server. Its account needs the ClusterRole `system:auth-delegator`. This file and
    /// the CA are read each time they are used.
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
    /// Enables logins with the names and passwords of an LDAP server: `ldaps://host` or `ldap://host`, with `:port` if it is not 636 or
    /// 389. See [how to](../how-to/ldap.md).
    pub url: Option<String>,
    /// Uses StartTLS on connections of `ldap://`. Without it, `ldap://` is allowed for loopback addresses only.
    pub start_tls: bool,
    /// A PEM file with the CA certificates to trust for the LDAP server, instead of those of the system. Read at the start.
    pub ca: Option<PathBuf>,
    /// A PEM file with a client certificate, for an LDAP server that demands one, such as Google's Secure LDAP. Read at the start.
    pub certificate: Option<PathBuf>,
    /// A PEM file with the private key of that certificate.
    pub key: Option<PathBuf>,
    /// The DN of the account that searches for users and groups. Set both this and the password, or none. Without them, users are searched
    /// for anonymously, and groups with the login of the user.
    pub bind_dn: Option<String>,
    /// The password of this account. Preferably set it in the environment, as `ROADSTEAD_ACCESS_LDAP_BIND_PASSWORD`.
    pub bind_password: Option<String>,
    /// The base DN of users. Required if `access.ldap.url` is set.
    pub user_base: Option<String>,
    /// The filter that finds a user. `{user}` is replaced by the name that was typed. It must match exactly one entry, otherwise the login
    /// fails.
    pub user_filter: String,
    /// The attribute with the canonical name of the user, who is `ldap:<name>` in policies. The name cannot contain `:`, `/` or
    /// `*`. Of several values, the one in the user's DN counts, or else the one that was typed.
    pub name_attribute: String,
    /// The base DN of groups. If not set, groups are not searched for.
    pub group_base: Option<String>,
    /// The filter that finds the groups of a user. `{dn}` is replaced by the DN of the user, `{user}` by the name. Users with more than
    /// 1,000 groups cannot log in.
    pub group_filter: String,
    /// The attribute with the name of a group, which is `group:ldap:<name>` in policies.
    pub group_attribute: String,
    /// Treats the names in LDAP as those of the registry's own users, so that `{user}` in patterns matches them.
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
            certificate: None,
            key: None,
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
