//! Checks passwords. Accepted and rejected passwords are cached: a client that repeats an old password is not guessing,
//! and must not delay clients behind the same address that use the right one.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use super::{AuthError, Authentication, Authenticator, Login};
use crate::login::throttle::TooManyAttempts as TooMany;
use roadstead_fair::{FairSemaphore, QueueFull, Share, client_network};
use roadstead_index::Index;
use roadstead_protocol::access::caller::CredentialKind;
use roadstead_protocol::access::issuer::ExternalIdentity;
use roadstead_protocol::access::messages::{self, AccountKind, GetCredentials};
use roadstead_protocol::access::secret::PasswordHash;

/// How long a password that LDAP has rejected is refused without a look at the person's entry, which may show a change.
const LDAP_REJECTION_TTL: Duration = Duration::from_secs(5);

/// Why a password was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PasswordRejection {
    /// It differs from the account's password, which had this version.
    Account(u64),
    /// The LDAP server rejected it at this time.
    Ldap(Instant),
}

/// The password hash, if the account is neither disabled nor expired.
fn usable_password(credentials: Option<messages::Credentials>, index: &Index) -> Option<PasswordHash> {
    let now = index.time();
    credentials.filter(|account| messages::is_usable(account.is_disabled, account.ends, now))?.password
}

/// See [`Authenticator::run_password_hash`].
pub(super) async fn run_hash<T: Send + 'static>(
    hashing: &FairSemaphore,
    from: IpAddr,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, AuthError> {
    let permit = hashing
        .acquire_within(super::QUEUED_HASHES, Share::of_address(from))
        .await
        .map_err(|QueueFull| AuthError::Busy)?;
    // The work continues if the client disconnects, so it keeps its slot.
    let work = move || {
        let result = work();
        drop(permit);
        result
    };
    Ok(tokio::task::spawn_blocking(work).await?)
}

impl Authenticator {
    pub(super) async fn password(
        &self,
        login: Login<'_>,
        name: &str,
        password: &str,
    ) -> Result<Authentication, AuthError> {
        let Login { index, from, .. } = login;
        let identified = |version, cache_key| {
            let subject = format!("{}:{name}", AccountKind::User.into_str());
            let caller = login.account(subject, name, CredentialKind::Password(version));
            Authentication { cache_key: Some(cache_key), ..Authentication::strict(caller) }
        };

        let cache_key = self.password_cache_key(None, name, password);
        let external = |identity: Arc<ExternalIdentity>| login.external(Arc::unwrap_or_clone(identity));
        let may_use_cache = self.throttle.allows_cache_lookup(from, name);
        if may_use_cache {
            if let Some(version) = self.passwords.get(&cache_key) {
                return Ok(identified(version, cache_key));
            }
            if let Some(identity) = self.ldap.as_ref().and_then(|ldap| ldap.recent.get(&cache_key)) {
                return Ok(external(identity));
            }
        }

        let rejection_key = self.password_cache_key(Some(from), name, password);
        if self.is_still_wrong(index, rejection_key, name).await? {
            return Err(AuthError::Wrong);
        }

        if may_use_cache {
            self.throttle.record_cache_miss(from, name);
        }
        self.check_rate_limit(from)?;
        let attempt = self.throttle.start_attempt(from, name).await.map_err(|TooMany| AuthError::TooMany)?;
        // An earlier attempt may have got the same password rejected in the meantime.
        if self.is_still_wrong(index, rejection_key, name).await? {
            self.throttle.refund_attempt(from);
            return Err(AuthError::Wrong);
        }

        attempt.wait().await;
        let credentials = index.query(GetCredentials { account: name.to_owned() }).await?;
        // Local accounts take precedence, even disabled ones: the LDAP server is not queried for their names.
        if let (None, Some(ldap)) = (&credentials, &self.ldap) {
            return self.ldap_login(login, ldap, name, password).await.map(external);
        }

        let stored = usable_password(credentials, index);
        // Unknown names take as long as known ones.
        let is_known = stored.is_some();
        let stored = stored.unwrap_or_else(PasswordHash::unmatchable);
        let version = stored.version();
        let text = password.to_owned();
        let wrong = self.wrong.clone();
        // Another request may have got the same password rejected while this one was queued.
        let is_right =
            move || wrong.get(&rejection_key) != Some(PasswordRejection::Account(version)) && stored.matches(&text);

        if self.run_password_hash(from, is_right).await? && is_known {
            self.throttle.record_success(from, name);
            self.passwords.insert(cache_key, version);
            // The same password may have been set again during the hashing, so this result may be outdated.
            return Ok(identified(version, cache_key));
        }

        self.record_rejection(from, name, password, PasswordRejection::Account(version));
        Err(AuthError::Wrong)
    }

    /// Whether the password was rejected for this source before, and the account's password has not changed since.
    async fn is_still_wrong(&self, index: &Index, rejection_key: [u8; 32], name: &str) -> Result<bool, AuthError> {
        match self.wrong.get(&rejection_key) {
            None => Ok(false),
            Some(PasswordRejection::Ldap(at)) => Ok(at.elapsed() < LDAP_REJECTION_TTL),
            Some(PasswordRejection::Account(version)) => {
                let credentials = index.query(GetCredentials { account: name.to_owned() }).await?;
                let is_ldap_name = credentials.is_none() && self.ldap.is_some();
                let stored = usable_password(credentials, index).unwrap_or_else(PasswordHash::unmatchable);
                Ok(!is_ldap_name && stored.version() == version)
            }
        }
    }

    /// Caches a rejected password. Only the first attempt with it counts as a guess.
    pub(super) fn record_rejection(&self, from: IpAddr, name: &str, password: &str, wrong: PasswordRejection) {
        let rejection_key = self.password_cache_key(Some(from), name, password);
        let is_guess = self.wrong.insert_if_absent(rejection_key, wrong);
        if is_guess {
            self.throttle.record_failure(from, name);
        } else {
            self.wrong.insert(rejection_key, wrong);
            self.throttle.refund_attempt(from);
        }
    }

    /// Runs work that hashes a password on a thread for blocking work. Waiting requests are served round-robin by
    /// source.
    ///
    /// # Errors
    /// [`AuthError::Busy`] when too many requests wait, and [`AuthError::Hash`] when the work panicked.
    pub async fn run_password_hash<T: Send + 'static>(
        &self,
        from: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AuthError> {
        run_hash(&self.hashing, from, work).await
    }

    /// The cache key of a name and a password. Rejections are cached for each source, whose address is then part of the
    /// key.
    pub(super) fn password_cache_key(&self, from: Option<IpAddr>, name: &str, password: &str) -> [u8; 32] {
        let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(&self.secret) else { return [0; 32] };
        mac.update(&(name.len() as u64).to_be_bytes());
        mac.update(name.as_bytes());
        mac.update(password.as_bytes());
        if let Some(from) = from {
            // An unambiguous separator: UTF-8 text has no byte 255.
            mac.update(&[255]);
            mac.update(client_network(from).to_string().as_bytes());
        }
        mac.finalize().into_bytes().into()
    }
}
