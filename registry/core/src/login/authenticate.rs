//! Authenticates requests by their `Authorization` header.
//!
//! Results are cached. The index checks them again when it authorizes the request, so the caches need no notice when an
//! account changes.

mod credentials;
mod keys;
mod ldap;
mod password;
mod person;
mod renewal;
mod services;
pub mod session;

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;

use super::bearer_token::{self, Claims};
use super::everyone::Everyone;
use super::external_token::{ExternalError, IssuerTokenVerifier, VerifiedCaller, is_external};
use super::kubernetes::{KubernetesError, KubernetesReviewer};
use super::ldap::{LdapClient, LdapError};
use super::page_login::{PageClients, PageLogin, PageLoginError};
use super::secret_encryption::SecretCipher;
use super::throttle::{self, LoginThrottle};
pub use credentials::{Credentials, parse_credentials};
use roadstead_config::AnonymousAccess;
use roadstead_config::input::secret::without_line_end;
use roadstead_fair::{FairSemaphore, QueueLimits};
use roadstead_index::{Index, IndexError};
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind, TokenLimits};
use roadstead_protocol::access::issuer::ExternalIdentity;
use roadstead_protocol::access::messages::{self, AccessChange, GetToken, SessionIdentity, TokenCredentials};
use roadstead_protocol::access::policy::Verbs;
use roadstead_protocol::access::secret::{BearerToken, TokenSecret};
use roadstead_protocol::command::Command;
use roadstead_types::random::RandomError;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// Entries of each cache of checked passwords and tokens.
const MAX_CACHED_CREDENTIALS: u64 = 20_000;
/// How long a caller is assumed to keep a permission that the index has confirmed.
pub(crate) const CONFIRMED_PERMISSION_TTL: Duration = Duration::from_secs(5);
/// How long a verified signature is remembered. A token that was forged with a copy of a key must end with that key, whatever it claims.
const VERIFIED_BEARER_TTL: Duration = Duration::from_mins(5);
/// Passwords that are hashed at once, each with 19 MiB and a core, and how many requests can wait for that: of one
/// source, and of all.
const MAX_CONCURRENT_HASHES: u64 = 2;
const QUEUED_HASHES: QueueLimits = QueueLimits { per_share: 32, total: 4096 };

/// Why a client could not be authenticated.
#[derive(Debug, thiserror::Error)]
pub enum AuthError {
    /// The message must not reveal which part was wrong.
    #[error("the credentials are wrong or no longer valid")]
    Wrong,
    #[error("your provider has not confirmed your login for a day; log in to the web UI, and this token works again")]
    Unconfirmed,
    #[error("too many login attempts from this address; try again in a few seconds")]
    TooMany,
    #[error("too many passwords are waiting to be checked; try again in a few seconds")]
    Busy,
    #[error("could not decrypt the key that signs tokens; give all processes the same encryption key")]
    UnreadableKey,
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error("could not get the keys of the token's issuer")]
    Issuer(#[source] ExternalError),
    #[error("could not have the Kubernetes API server review the token or its permissions")]
    Kubernetes(#[from] KubernetesError),
    #[error("could not query the LDAP server")]
    Ldap(#[from] Arc<LdapError>),
    #[error("could not log in with the provider")]
    Provider(#[from] PageLoginError),
    #[error("could not get random numbers")]
    Random(#[from] RandomError),
    #[error("could not finish hashing a password")]
    Hash(#[from] tokio::task::JoinError),
}

impl From<LdapError> for AuthError {
    fn from(error: LdapError) -> Self {
        Self::Ldap(Arc::new(error))
    }
}

/// The result of an authentication.
#[derive(Debug)]
pub struct Authentication {
    pub caller: Caller,
    /// The credentials must be valid at the moment of each query, so an older view of the index is not enough.
    pub is_strict: bool,
    /// The cache key, if the result is cached and may be outdated. Pass it to [`Authenticator::invalidate`] if the
    /// index rejects the caller.
    pub cache_key: Option<[u8; 32]>,
    /// When the credentials expire, in seconds since 1970, if an external issuer set the time.
    pub expires: Option<u64>,
}

impl Authentication {
    const fn strict(caller: Caller) -> Self {
        Self { caller, is_strict: true, cache_key: None, expires: None }
    }

    const fn lenient(caller: Caller) -> Self {
        Self { caller, is_strict: false, cache_key: None, expires: None }
    }
}

/// What an authentication needs besides the credentials.
#[derive(Clone, Copy)]
struct Login<'a> {
    index: &'a Index,
    everyone: AnonymousAccess,
    from: IpAddr,
}

impl Login<'_> {
    fn caller(self, subject: String, name: Option<String>) -> Caller {
        Caller { subject: Some(subject), name, ..Caller::anonymous(self.everyone, Some(self.from), self.index.time()) }
    }

    /// A caller with the password or a token of an account.
    fn account(self, subject: String, name: &str, by: CredentialKind) -> Caller {
        let proof = Some(AccountCredentials { account: name.to_owned(), by });
        Caller { proof, ..self.caller(subject, Some(name.to_owned())) }
    }

    /// A caller whom the LDAP server or the Kubernetes cluster has authenticated. The index stores nothing about such
    /// callers.
    fn external(self, ExternalIdentity { subject, name, groups, .. }: ExternalIdentity) -> Authentication {
        Authentication::strict(Caller { groups: groups.into(), ..self.caller(subject, name) })
    }
}

/// Checks credentials.
pub struct Authenticator {
    pub everyone: Everyone,
    /// The HMAC key of cache keys: a dump of the caches is useless without it.
    secret: [u8; 32],
    /// Accepted passwords, with the version of the account's password.
    passwords: Cache<[u8; 32], u64>,
    /// Rejected passwords of each source.
    wrong: Cache<[u8; 32], password::PasswordRejection>,
    tokens: Cache<String, Arc<TokenCredentials>>,
    bearers: Cache<[u8; 32], Arc<Claims>>,
    /// Permissions that the index has confirmed recently, with the feature level at that time. Timed by the clock of
    /// the runtime, which simulations control.
    pub(crate) confirmed_permissions: Cache<Vec<u8>, (u32, tokio::time::Instant)>,
    keys: Mutex<keys::SigningKeyCache>,
    cipher: SecretCipher,
    key_query: tokio::sync::Mutex<()>,
    hashing: FairSemaphore,
    throttle: LoginThrottle,
    external: Arc<IssuerTokenVerifier>,
    kubernetes: Option<KubernetesReviewer>,
    ldap: Option<ldap::LdapLogins>,
    page_clients: Arc<PageClients>,
    /// A lock for each session that is being renewed at its provider.
    renewals: Cache<String, Arc<tokio::sync::Mutex<()>>>,
    /// Until when the tokens of each person from an issuer need no look at the login.
    confirmed_people: Cache<String, Time>,
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticator").finish_non_exhaustive()
    }
}

impl Authenticator {
    pub fn new(access: &roadstead_config::Access) -> anyhow::Result<Self> {
        Ok(Self {
            everyone: Everyone::new(access),
            secret: roadstead_types::random::bytes().context("could not get random numbers")?,
            passwords: Cache::new(MAX_CACHED_CREDENTIALS),
            wrong: Cache::builder()
                .max_capacity(MAX_CACHED_CREDENTIALS)
                .time_to_idle(throttle::WRONG_PASSWORD_TTL)
                .build(),
            tokens: Cache::new(MAX_CACHED_CREDENTIALS),
            bearers: Cache::builder().max_capacity(MAX_CACHED_CREDENTIALS).time_to_live(VERIFIED_BEARER_TTL).build(),
            confirmed_permissions: Cache::new(MAX_CACHED_CREDENTIALS),
            keys: Mutex::default(),
            cipher: SecretCipher::new(&access.encryption_keys),
            key_query: tokio::sync::Mutex::default(),
            hashing: FairSemaphore::new(MAX_CONCURRENT_HASHES),
            throttle: LoginThrottle::default(),
            external: Arc::default(),
            kubernetes: KubernetesReviewer::new(&access.kubernetes),
            ldap: LdapClient::new(&access.ldap)?.map(ldap::LdapLogins::new),
            page_clients: Arc::new(PageClients::new(access.login_clients.clone())),
            renewals: Cache::builder().time_to_idle(renewal::RENEWAL_LOCK_TTL).build(),
            confirmed_people: Cache::new(MAX_CACHED_CREDENTIALS),
        })
    }

    /// Authenticates a client.
    pub async fn authenticate(
        &self,
        index: &Index,
        credentials: &Credentials,
        everyone: AnonymousAccess,
        from: IpAddr,
    ) -> Result<Authentication, AuthError> {
        let login = Login { index, everyone, from };
        match credentials {
            Credentials::None => Ok(Authentication::lenient(Caller::anonymous(everyone, Some(from), index.time()))),
            // The rare ones are boxed, so that pulls do not pay for their size.
            Credentials::Session(secret) => Box::pin(self.session(login, secret)).await,
            Credentials::Bearer(text) => {
                let text = without_line_end(text);
                match TokenSecret::parse(text) {
                    Some(token) => self.token(login, &token, None).await,
                    None => self.bearer(login, text).await,
                }
            }
            Credentials::Basic { name, secret } => {
                let name = without_line_end(name);
                let text = without_line_end(secret);
                match TokenSecret::parse(text) {
                    Some(token) => self.token(login, &token, Some(name)).await,
                    // Clients that support only passwords send an issuer's token as the password, with any user name.
                    None if is_external(text, &index.cluster().id) => {
                        Box::pin(self.external(login, &BearerToken::new(text))).await
                    }
                    None => Box::pin(self.password(login, name, secret)).await,
                }
            }
        }
    }

    /// Removes a cached result that is no longer valid.
    pub fn invalidate(&self, cache_key: [u8; 32]) {
        self.passwords.remove(&cache_key);
        self.external.invalidate(&cache_key);
    }

    /// Counts an attempt against the rate limit of its source. [`Self::refund_attempt`] takes it back if the secret was
    /// right.
    pub fn check_rate_limit(&self, from: IpAddr) -> Result<(), AuthError> {
        if self.throttle.take_attempt(from) { Ok(()) } else { Err(AuthError::TooMany) }
    }

    pub fn refund_attempt(&self, from: IpAddr) {
        self.throttle.refund_attempt(from);
    }

    /// What people need to log in to the web UI with a provider.
    pub fn page_login<'a>(&'a self, index: &'a Index) -> PageLogin<'a> {
        PageLogin { index, verifier: &self.external, clients: &self.page_clients }
    }

    /// Adds the permissions that the RBAC rules of the Kubernetes cluster grant to the caller. `wanted` has all that
    /// the request may need; `None` stands for all repositories.
    pub async fn add_cluster_grants(
        &self,
        caller: &mut Caller,
        wanted: impl FnOnce() -> Vec<(Option<RepositoryName>, Verbs)>,
    ) -> Result<(), AuthError> {
        if let Some(kubernetes) = self.kubernetes.as_ref().filter(|kubernetes| kubernetes.applies_to(caller)) {
            caller.grants = Box::pin(kubernetes.grants(caller, &wanted())).await?;
        }
        Ok(())
    }

    /// Authenticates a token of a trusted issuer or of the Kubernetes cluster.
    async fn external(&self, login: Login<'_>, token: &BearerToken<'_>) -> Result<Authentication, AuthError> {
        let Login { index, from, .. } = login;
        let cluster = self.kubernetes.as_ref().filter(|kubernetes| kubernetes.is_audience(token.text));
        if let Some(cached) = cluster.and_then(|kubernetes| kubernetes.cached_identity(token)) {
            return cached.map(|identity| login.external(identity)).ok_or(AuthError::Wrong);
        }

        let verified = match self.external.cached(index, token) {
            Some(cached) => Ok(cached),
            None if !self.throttle.take_attempt(from) => return Err(AuthError::TooMany),
            None => {
                let verified = self.external.verify(index, token).await;
                // Nodes behind one address send a token for each Pod, so valid tokens do not count.
                if verified.is_ok() {
                    self.throttle.refund_attempt(from);
                }
                verified
            }
        };

        if let (Err(ExternalError::Issuer { .. }), Some(kubernetes)) = (&verified, cluster) {
            let identity = kubernetes.review_token(token, from).await?.ok_or(AuthError::Wrong)?;
            self.throttle.refund_attempt(from);
            return Ok(login.external(identity));
        }

        let VerifiedCaller { issuer_token, cache_key } = match verified {
            Ok(verified) => verified,
            Err(ExternalError::Index(error)) => return Err(error.into()),
            Err(error @ ExternalError::Keys { .. }) => return Err(AuthError::Issuer(error)),
            Err(error) => {
                tracing::info!(%error, "rejected a token of an external issuer");
                return Err(AuthError::Wrong);
            }
        };

        let SessionIdentity { subject, name, groups, proof, issuer_version } = issuer_token.identity.clone();
        let caller = Caller { groups: groups.into(), proof, issuer_version, ..login.caller(subject, name) };
        Ok(Authentication { caller, is_strict: true, cache_key, expires: Some(issuer_token.expires) })
    }

    async fn token(
        &self,
        login: Login<'_>,
        token: &TokenSecret,
        name: Option<&str>,
    ) -> Result<Authentication, AuthError> {
        let index = login.index;
        // A disabled or expired account may be usable again, so the index is asked.
        let is_usable = |credentials: &TokenCredentials| {
            messages::is_usable(credentials.is_disabled, credentials.ends, index.time())
        };
        let credentials = if let Some(credentials) =
            self.tokens.get(&token.id).filter(|credentials| is_usable(credentials))
        {
            credentials
        } else {
            // Tokens have 192 random bits and cannot be guessed. So there is no rate limit here, even if the address
            // guesses passwords.
            let stored = index.query(GetToken { id: token.id.clone() }).await?;
            // An unknown ID and a wrong secret get the same answer.
            let stored = stored.filter(|stored| token.matches(&stored.hash)).map(Arc::new).ok_or(AuthError::Wrong)?;
            self.tokens.insert(token.id.clone(), Arc::clone(&stored));
            stored
        };

        let is_named = name.is_none_or(|name| name == credentials.account || name == "token");
        if !token.matches(&credentials.hash) || !is_usable(&credentials) || !is_named {
            return Err(AuthError::Wrong);
        }

        if let Some(person) = credentials.person() {
            Box::pin(self.confirm_person(index, person)).await?;
        }
        self.note_use(index, &token.id, &credentials);

        let limits = credentials.limits.clone().map(|grants| TokenLimits { grants, ..TokenLimits::default() });
        let by = CredentialKind::Token(token.id.clone());
        Ok(Authentication::strict(Caller { limits, ..login.account(credentials.subject(), &credentials.account, by) }))
    }

    /// Records the use of a token, in the background. The time is accurate to a few minutes.
    fn note_use(&self, index: &Index, id: &str, credentials: &TokenCredentials) {
        let now = index.time();
        if credentials.last_used.is_some_and(|last| now < last.after(messages::LAST_USED_RESOLUTION_MS)) {
            return;
        }

        let updated = TokenCredentials { last_used: Some(now), ..credentials.clone() };
        self.tokens.insert(id.to_owned(), Arc::new(updated));

        let index = index.clone();
        let id = id.to_owned();
        tokio::spawn(async move {
            if let Err(error) = submit(&index, AccessChange::RecordTokenUse { tokens: vec![(id, now)] }).await {
                tracing::debug!(%error, "could not record the use of a token");
            }
        });
    }

    /// Authenticates a signed token of this registry or of a trusted issuer.
    async fn bearer(&self, login: Login<'_>, text: &str) -> Result<Authentication, AuthError> {
        let Login { index, everyone, from } = login;
        let now = index.time();
        let token = BearerToken::new(text);

        // The cache holds only tokens of this registry, so the issuer is read only for tokens that are not in it.
        let claims = match self.bearers.get(&token.cache_key).filter(|claims| claims.is_valid_at(now)) {
            Some(claims) => claims,
            None if is_external(text, &index.cluster().id) => {
                return Box::pin(self.external(login, &token)).await;
            }
            None => {
                let claims = Arc::new(self.check(index, text, now).await?);
                self.bearers.insert(token.cache_key, Arc::clone(&claims));
                claims
            }
        };

        if let Some(proof) = &claims.scanner {
            let caller = Caller { proof: Some(proof.clone()), ..Caller::anonymous(everyone, Some(from), now) };
            let query = messages::Authorize { caller, asks: messages::RequestedPermission::Scan, is_strict: true };
            Box::pin(index.query(query)).await?.map_err(|_| AuthError::Wrong)?;
        }

        Ok(Authentication::lenient(claims.caller(everyone, Some(from), now)))
    }

    async fn check(&self, index: &Index, text: &str, now: Time) -> Result<Claims, AuthError> {
        let wrong = |error: bearer_token::ClaimsError| {
            tracing::debug!(%error, "rejected a bearer token");
            AuthError::Wrong
        };
        let id = bearer_token::parse_key_id(text).map_err(wrong)?;
        let key = self.key(index, &id).await?.ok_or_else(|| wrong(bearer_token::ClaimsError::Key))?;
        bearer_token::verify_claims(text, &key, &index.cluster().id, now).map_err(wrong)
    }
}

/// Submits a change that the registry makes on its own.
async fn submit(index: &Index, change: AccessChange) -> Result<(), IndexError> {
    index.submit(None, Command::Access(Box::new(change))).await.map(drop)
}
