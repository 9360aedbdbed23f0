//! Authenticates users with an LDAP server (RFC 4511), and looks up their groups.
//!
//! Only called for names that no account in the index has. Input from clients is escaped in filters, and passwords are
//! never logged. Referrals are not followed, so passwords are sent only to the configured server.

mod connection;
mod error;
mod groups;
mod password_check;
mod person;
mod tls;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustls::ClientConfig;

use connection::{Connection, Found, LDAP_SUCCESS, values};
pub use error::{LdapError, PersonError};
use groups::MAX_LDAP_GROUPS;
pub use groups::fit_into_token;
use person::Person;
use roadstead_config::input::certificates::{self, PemFile};
use roadstead_config::ldap_filter::fill_filter;
use roadstead_fair::{FairSemaphore, QueueFull, QueueLimits, Share};
use roadstead_index::Index;
use roadstead_protocol::access::directory::FindDeniedAlias;
use roadstead_protocol::access::issuer::{ExternalIdentity, is_valid_external_name, prefixed_groups};
use tls::Tls;
pub use tls::{ClientCertificate, client_certificate};

/// The prefix of LDAP subjects and groups.
const LDAP_SUBJECT_PREFIX: &str = "ldap";
/// How long a client waits for the LDAP server before it gets the reason. Docker gives up after 15 seconds.
pub const MAX_LDAP_WAIT_SECONDS: u64 = 14;
/// How long a login may take, with its time in the queue. It goes on without its client, whose next attempt gets the result.
pub const MAX_LDAP_LOGIN_SECONDS: u64 = 60;
/// Concurrent logins, and how many can be queued: of one source, and of all.
const MAX_CONCURRENT_LDAP_LOGINS: u64 = 16;
const QUEUED_LDAP_LOGINS: QueueLimits = QueueLimits { per_share: 64, total: 1024 };
/// How long logins fail without a bind after the server has rejected the account that searches, or they would lock it.
const REJECTED_ACCOUNT_PAUSE: Duration = Duration::from_mins(1);

/// A client of the LDAP server.
#[allow(missing_debug_implementations, reason = "it holds credentials")]
pub struct LdapClient {
    config: roadstead_config::Ldap,
    url: String,
    /// `None` for a connection without TLS.
    tls: Option<Tls>,
    login_queue: FairSemaphore,
    /// When the server last rejected the account that searches, and its result code.
    account_rejection: Mutex<Option<(Instant, u32)>>,
}

impl LdapClient {
    /// `None` if the configuration has no LDAP server. `roadstead_config::check` must have checked the settings.
    pub fn new(config: &roadstead_config::Ldap) -> Result<Option<Self>, LdapError> {
        let Some(url) = config.url.clone() else { return Ok(None) };
        let is_encrypted = config.start_tls || url.starts_with("ldaps://");

        Ok(Some(Self {
            config: config.clone(),
            url,
            tls: is_encrypted.then(|| Tls::new(config)).transpose()?,
            login_queue: FairSemaphore::new(MAX_CONCURRENT_LDAP_LOGINS),
            account_rejection: Mutex::default(),
        }))
    }

    /// Checks that the LDAP server answers, accepts the account that searches, and has the bases of its searches.
    pub async fn check(&self) -> Result<(), LdapError> {
        let check = async {
            let mut connection = self.connect().await?;

            // Without that account, only users may be able to read their groups.
            let group_base = self.config.group_base.as_ref().filter(|_| self.config.bind_dn.is_some());
            for base in self.config.user_base.iter().chain(group_base) {
                // `1.1` asks for no attributes (RFC 4511, section 4.5.1.8).
                connection.search(base, "(objectClass=*)", vec!["1.1"], 1).await?;
            }
            Ok(())
        };
        within(MAX_LDAP_WAIT_SECONDS, Box::pin(check)).await
    }

    /// Authenticates a user. `None` means that the LDAP server rejected the login.
    pub async fn login(
        &self,
        index: &Index,
        from: IpAddr,
        name: &str,
        password: &str,
    ) -> Result<Option<ExternalIdentity>, LdapError> {
        if !is_worth_a_bind(name, password) {
            return Ok(None);
        }
        self.identify(index, from, name, Some(password)).await
    }

    /// Looks up the groups of a user who has logged in earlier. `None` if that user could not log in any more.
    pub async fn look_up(
        &self,
        index: &Index,
        from: IpAddr,
        subject: &str,
    ) -> Result<Option<ExternalIdentity>, LdapError> {
        let Some(name) = name_of(subject) else { return Ok(None) };

        match within(MAX_LDAP_LOGIN_SECONDS, self.identify(index, from, name, None)).await {
            Err(LdapError::Person(error)) => {
                tracing::warn!(subject, %error, "ending the session of an LDAP user");
                Ok(None)
            }
            found => found,
        }
    }

    /// Finds a user with the groups. If there is a password, the LDAP server must accept it.
    async fn identify(
        &self,
        index: &Index,
        from: IpAddr,
        typed: &str,
        password: Option<&str>,
    ) -> Result<Option<ExternalIdentity>, LdapError> {
        let permit = self.login_queue.acquire_within(QUEUED_LDAP_LOGINS, Share::of_address(from)).await;
        let _permit = permit.map_err(|QueueFull| LdapError::Busy)?;
        let mut connection = self.connect().await?;

        let Some(person) = self.find(&mut connection, typed).await? else { return Ok(None) };
        if let Some(password) = password
            && !password_check::is_right(index, &mut connection, &person, password).await?
        {
            return Ok(None);
        }

        // Only now may a client learn what is wrong with the entry.
        let name = person.name(&self.config.name_attribute, typed)?;
        let subject = subject_of(name);
        let groups = self.groups(&mut connection, &person.dn, name).await?;

        let aliases: Vec<_> =
            person.names.iter().filter(|other| *other != name).map(|other| subject_of(other)).collect();
        if !aliases.is_empty() {
            let query = FindDeniedAlias { subject: subject.clone(), groups: groups.clone(), aliases };
            if let Some(alias) = index.query(query).await? {
                return Err(PersonError::DeniedAlias { subject, alias }.into());
            }
        }

        let name = self.config.owns_names.then(|| name.to_owned());
        Ok(Some(ExternalIdentity { subject, name, groups, account: None }))
    }

    /// Opens a connection that can search.
    async fn connect(&self) -> Result<Connection, LdapError> {
        let mut connection = Connection::open(&self.url, self.config.start_tls, self.tls.as_ref()).await?;
        self.bind_as_service(&mut connection).await?;
        Ok(connection)
    }

    async fn bind_as_service(&self, connection: &mut Connection) -> Result<(), LdapError> {
        let (Some(dn), Some(password)) = (&self.config.bind_dn, &self.config.bind_password) else { return Ok(()) };
        let rejection = || self.account_rejection.lock().unwrap_or_else(PoisonError::into_inner);

        let recent = rejection().filter(|(at, _)| at.elapsed() < REJECTED_ACCOUNT_PAUSE);
        if let Some((_, code)) = recent {
            return Err(LdapError::AccountRejected { dn: dn.clone(), code });
        }

        let code = connection.bind(dn, password).await?.rc;
        if code == LDAP_SUCCESS {
            return Ok(());
        }
        *rejection() = Some((Instant::now(), code));
        Err(LdapError::AccountRejected { dn: dn.clone(), code })
    }

    async fn find(&self, connection: &mut Connection, typed: &str) -> Result<Option<Person>, LdapError> {
        let base = self.config.user_base.as_deref().unwrap_or_default();
        let filter = fill_filter(&self.config.user_filter, None, typed);
        let attribute = &self.config.name_attribute;

        let Found { entries, is_all } = connection.search(base, &filter, Person::attributes(attribute), 2).await?;
        if entries.len() > 1 || !is_all {
            tracing::warn!(filter, "rejected a login: several LDAP entries match; narrow access.ldap.user_filter");
            return Ok(None);
        }

        // A bind with an empty DN would succeed with any password.
        Ok(entries.first().filter(|entry| !entry.dn.is_empty()).map(|entry| Person::of(entry, attribute)))
    }

    /// All groups of a user, or an error: leaving one out could disable a rule that denies something.
    async fn groups(&self, connection: &mut Connection, dn: &str, name: &str) -> Result<BTreeSet<String>, LdapError> {
        let Some(base) = &self.config.group_base else { return Ok(BTreeSet::new()) };
        // Groups are searched with the service account, like users. If none is configured, with the account of the
        // user.
        self.bind_as_service(connection).await?;

        let filter = fill_filter(&self.config.group_filter, Some(dn), name);
        let attribute = &self.config.group_attribute;
        let Found { entries, is_all } =
            connection.search(base, &filter, vec![attribute.as_str()], MAX_LDAP_GROUPS).await?;
        if !is_all {
            return Err(PersonError::TooManyGroups { listed: entries.len() }.into());
        }

        let names: Vec<_> = entries.iter().flat_map(|entry| values(entry, attribute)).collect();
        Ok(prefixed_groups(LDAP_SUBJECT_PREFIX, names.iter().map(String::as_str)).ok_or(PersonError::GroupName)?)
    }
}

/// With an empty password, servers accept the bind as an unauthenticated one (RFC 4513, section 5.1.2).
fn is_worth_a_bind(name: &str, password: &str) -> bool {
    !password.is_empty() && is_valid_external_name(name)
}

fn subject_of(name: &str) -> String {
    format!("{LDAP_SUBJECT_PREFIX}:{name}")
}

/// The inverse of [`subject_of`]. `None` for a subject that is not from LDAP.
fn name_of(subject: &str) -> Option<&str> {
    subject.strip_prefix(LDAP_SUBJECT_PREFIX)?.strip_prefix(':')
}

async fn within<T>(seconds: u64, work: impl Future<Output = Result<T, LdapError>>) -> Result<T, LdapError> {
    tokio::time::timeout(Duration::from_secs(seconds), work).await.map_err(|_| LdapError::Late { seconds })?
}

/// TLS settings that trust only the CA certificates in this file.
pub fn tls_config(path: &Path) -> Result<ClientConfig, LdapError> {
    let text = certificates::read(path).map_err(LdapError::Ca)?;
    let roots = certificates::load_roots(PemFile { path, content: &text }).map_err(LdapError::Ca)?;
    let builder =
        ClientConfig::builder_with_provider(certificates::crypto_provider()).with_safe_default_protocol_versions();
    Ok(builder.map_err(LdapError::Tls)?.with_root_certificates(roots).with_no_client_auth())
}

#[cfg(test)]
mod tests;
