//! Checks passwords with the configured LDAP server, for names that no account in the index has, and caches the result for a minute.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::password::{PasswordRejection, run_hash};
use super::{AuthError, Authenticator, Login, MAX_CACHED_CREDENTIALS};
use crate::login::ldap::{LdapClient, LdapError, MAX_LDAP_LOGIN_SECONDS, MAX_LDAP_WAIT_SECONDS};
use crate::single_flight::SingleFlight;
use roadstead_config::input::secret::without_line_end;
use roadstead_fair::FairSemaphore;
use roadstead_index::Index;
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::issuer::ExternalIdentity;
use roadstead_protocol::access::messages::GetCredentials;
use roadstead_protocol::access::secret::PasswordHash;

/// How long an accepted password is cached.
const LDAP_LOGIN_TTL: Duration = Duration::from_mins(1);

/// `None` means that the password is wrong.
type Verdict = Option<Arc<ExternalIdentity>>;

/// The LDAP server, with the recent and the running logins by the cache key of their name and password.
pub(super) struct LdapLogins {
    pub client: Arc<LdapClient>,
    /// Changes in the last minute are not noticed: neither of the password and the groups, nor a new account in the index with this
    /// name. Such an account takes precedence when the minute is over. Until then the user does not get its permissions, since LDAP
    /// subjects have another prefix.
    pub recent: Cache<[u8; 32], Arc<ExternalIdentity>>,
    running: SingleFlight<[u8; 32], Verdict, Arc<LdapError>>,
}

impl LdapLogins {
    pub(super) fn new(client: LdapClient) -> Self {
        Self {
            client: Arc::new(client),
            recent: Cache::builder().max_capacity(MAX_CACHED_CREDENTIALS).time_to_live(LDAP_LOGIN_TTL).build(),
            running: SingleFlight::new(Duration::from_secs(MAX_LDAP_LOGIN_SECONDS)),
        }
    }
}

/// A login that all requests with its name and password share, and that goes on without them.
struct SharedLogin {
    client: Arc<LdapClient>,
    recent: Cache<[u8; 32], Arc<ExternalIdentity>>,
    hashing: FairSemaphore,
    index: Index,
    from: IpAddr,
    name: String,
    password: String,
}

impl SharedLogin {
    async fn run(self, cache_key: [u8; 32]) -> Result<Verdict, Arc<LdapError>> {
        if let Some(identity) = self.recent.get(&cache_key) {
            return Ok(Some(identity));
        }

        // Hashing makes the response as slow as for an account in the index, so its time does not reveal which names
        // are accounts. If the LDAP server is no slower than the hash, it does not reveal the server's users either.
        let text = self.password.clone();
        let hashed = run_hash(&self.hashing, self.from, move || PasswordHash::unmatchable().matches(&text));
        let asked = self.client.login(&self.index, self.from, &self.name, without_line_end(&self.password));
        let (identity, hashed) = tokio::join!(asked, hashed);
        hashed.map_err(|_| LdapError::Busy)?;

        if let Err(LdapError::Person(error)) = &identity {
            tracing::warn!(name = self.name, %error, "rejected a login with the right password");
        }
        let Some(identity) = identity? else { return Ok(None) };
        if self.has_name_of_account(&identity).await? {
            tracing::warn!(
                subject = identity.subject,
                "rejected an LDAP login: an account in the index has the name that the LDAP server gives the user"
            );
            return Ok(None);
        }

        let identity = Arc::new(identity);
        self.recent.insert(cache_key, Arc::clone(&identity));
        Ok(Some(identity))
    }

    /// The name on the LDAP server can differ from the name that was used to log in.
    async fn has_name_of_account(&self, identity: &ExternalIdentity) -> Result<bool, LdapError> {
        let own = identity.subject.split_once(':').map_or_else(String::new, |(_, own)| own.trim().to_lowercase());
        Ok(own != self.name && self.index.query(GetCredentials { account: own }).await?.is_some())
    }
}

impl Authenticator {
    /// Authenticates a user with the LDAP server. Call it only if no account in the index has the name.
    pub(super) async fn ldap_login(
        &self,
        Login { index, from, .. }: Login<'_>,
        ldap: &LdapLogins,
        name: &str,
        password: &str,
    ) -> Result<Arc<ExternalIdentity>, AuthError> {
        let login = SharedLogin {
            client: Arc::clone(&ldap.client),
            recent: ldap.recent.clone(),
            hashing: self.hashing.clone(),
            index: index.clone(),
            from,
            name: name.to_owned(),
            password: password.to_owned(),
        };
        let cache_key = self.password_cache_key(None, name, password);
        let flight = ldap.running.join(cache_key, Box::pin(login.run(cache_key)));

        let waited = tokio::time::timeout(Duration::from_secs(MAX_LDAP_WAIT_SECONDS), flight.wait(None)).await;
        let Some(identity) = waited.map_err(|_| LdapError::StillRunning)?? else {
            self.record_rejection(from, name, password, PasswordRejection::Ldap(Instant::now()));
            return Err(AuthError::Wrong);
        };
        self.throttle.record_success(from, name);
        Ok(identity)
    }
}
