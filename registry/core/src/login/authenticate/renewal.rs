//! Renews a session at its OpenID provider, and decides what a failure means for the session and for the tokens of its person.
//!
//! Many providers accept a refresh token once, and answer a second use like a revocation. So one request at a time renews a session: it
//! takes a lock in its process, and a lease in the index.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::session::{GROUPS_TTL_MS, extend, find};
use super::{AuthError, Authenticator, submit};
use crate::login::external_token::{ExternalError, IssuerTokenVerifier};
use crate::login::page_login::{PageClients, PageLogin, PageLoginError};
use crate::login::secret_encryption::decrypt_for_session;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::messages::{
    AccessChange, GetLogin, ListSessions, RENEWAL_LEASE_MS, RenewalStep, SessionIdentity, SessionView,
};
use roadstead_protocol::access::secret::SessionSecret;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::time::Time;
use roadstead_upstream::provider_refusal::Meaning;

/// Longer than any renewal takes.
pub(super) const RENEWAL_LOCK_TTL: Duration = Duration::from_mins(10);
/// How long a session outlasts an outage of its provider, with the groups that it had.
const PROVIDER_OUTAGE_MS: u64 = 3_600_000;
/// How often a request looks whether another process has renewed the session.
const RENEWAL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What has caused a renewal.
#[derive(Clone, Debug)]
pub(super) enum RenewedFor {
    Browser,
    /// A token of this person. The session is the login of the person, and may have ended for its browser.
    Token {
        subject: String,
    },
}

/// The renewal of one session.
struct SessionRenewal {
    index: Index,
    verifier: Arc<IssuerTokenVerifier>,
    clients: Arc<PageClients>,
    secret: SessionSecret,
    purpose: RenewedFor,
}

impl Authenticator {
    /// Who the person of a session is now. [`AuthError::Wrong`] if the session has ended.
    pub(super) async fn renew_at_provider(
        &self,
        index: &Index,
        secret: &SessionSecret,
        purpose: RenewedFor,
    ) -> Result<SessionIdentity, AuthError> {
        let lock = self.renewals.get_with(secret.id.clone(), Arc::default).lock_owned().await;
        let verifier = Arc::clone(&self.external);
        let clients = Arc::clone(&self.page_clients);
        let renewal = SessionRenewal { index: index.clone(), verifier, clients, secret: secret.clone(), purpose };
        // The new refresh token must be stored even if the browser leaves.
        let task = tokio::spawn(async move {
            let result = Box::pin(renewal.run()).await;
            drop(lock);
            result
        });
        task.await.map_err(IndexError::unavailable)?
    }
}

impl SessionRenewal {
    /// Returns whether the index has taken the step.
    async fn step(&self, step: RenewalStep) -> Result<bool, IndexError> {
        match submit(&self.index, AccessChange::RenewSession { id: self.secret.id.clone(), step }).await {
            Err(IndexError::Refused { refusal: Refusal::Outdated | Refusal::TokenUnknown, .. }) => Ok(false),
            result => result.map(|()| true),
        }
    }

    async fn find(&self) -> Result<SessionView, AuthError> {
        let RenewedFor::Token { subject } = &self.purpose else { return find(&self.index, &self.secret).await };
        let login = self.index.query(GetLogin { subject: subject.clone(), at: self.index.time() }).await?;
        login.and_then(|login| login.session).filter(|session| session.id == self.secret.id).ok_or(AuthError::Wrong)
    }

    /// Logs the browser out. Tokens can still renew the session.
    async fn log_out(&self) -> Result<SessionIdentity, AuthError> {
        submit(&self.index, AccessChange::DeleteSession { id: self.secret.id.clone() }).await?;
        Err(AuthError::Wrong)
    }

    /// Ends a session whose refresh token is of no more use.
    async fn end(&self) -> Result<SessionIdentity, AuthError> {
        if self.index.level().await? < RELEASE_0_5_LEVEL {
            return self.log_out().await;
        }
        self.step(RenewalStep::GiveUp).await?;
        Err(AuthError::Wrong)
    }

    /// Waits until the session is renewed, or it is the turn of this request to do so.
    async fn run(&self) -> Result<SessionIdentity, AuthError> {
        let deadline = Instant::now() + Duration::from_millis(2 * RENEWAL_LEASE_MS);

        while Instant::now() < deadline {
            let session = self.find().await?;
            let now = self.index.time();
            if now < session.confirmed.after(GROUPS_TTL_MS) {
                return Ok(session.identity);
            }

            match session.renewal.filter(|renewal| now < renewal.until) {
                Some(renewal) if renewal.is_postponed => {
                    return self.outlast(session.identity, renewal.failing_since.unwrap_or(now)).await;
                }
                None if self.step(RenewalStep::Claim { confirmed: session.confirmed }).await? => {
                    return self.ask_provider(session).await;
                }
                _ => sleep(RENEWAL_POLL_INTERVAL).await,
            }
        }

        Err(PageLoginError::Provider { reason: "another request is still renewing the session".into() }.into())
    }

    async fn ask_provider(&self, session: SessionView) -> Result<SessionIdentity, AuthError> {
        let token = session.refresh.as_ref().and_then(|sealed| decrypt_for_session(&self.secret.key(), sealed));
        let (Some(token), Some(issuer_version)) = (token, &session.identity.issuer_version) else {
            return self.end().await;
        };

        let login = PageLogin { index: &self.index, verifier: &self.verifier, clients: &self.clients };
        let error = match login.renew(&issuer_version.issuer, &token).await {
            Ok(person) => {
                let renewed = person.into_session(session.from.unwrap_or(Ipv4Addr::UNSPECIFIED.into()));
                let is_same = renewed.identity.subject == session.identity.subject;
                return if is_same {
                    extend(&self.index, &self.secret, renewed, &self.purpose).await
                } else {
                    self.end().await
                };
            }
            Err(error) => error,
        };

        let meaning = match &error {
            PageLoginError::Refused(refusal) => refusal.meaning(),
            // No rule of the issuer admits the person any more.
            PageLoginError::Token(ExternalError::Unknown { .. }) => Meaning::Revoked,
            PageLoginError::Unknown { .. }
            | PageLoginError::Token(_)
            | PageLoginError::NoIdToken
            | PageLoginError::State => Meaning::ClientRefused,
            PageLoginError::Provider { .. } | PageLoginError::Client { .. } | PageLoginError::Index(_) => {
                Meaning::Outage
            }
        };
        tracing::info!(issuer = issuer_version.issuer, ?meaning, %error, "could not renew a session at its provider");

        if meaning == Meaning::Outage {
            self.step(RenewalStep::Postpone).await?;
            let since = session.renewal.and_then(|renewal| renewal.failing_since).unwrap_or_else(|| self.index.time());
            return self.outlast(session.identity, since).await;
        }

        if let Some(identity) = self.renewed_by_another(session.confirmed).await? {
            return Ok(identity);
        }

        if meaning == Meaning::Revoked
            || (meaning == Meaning::RevokedOrReplaced && !self.has_later_login(&session).await?)
        {
            submit(&self.index, AccessChange::SuspendExternalUser { subject: session.identity.subject }).await?;
        }

        self.end().await
    }

    /// Lets a session go on while its provider has failed for less than [`PROVIDER_OUTAGE_MS`].
    async fn outlast(&self, identity: SessionIdentity, since: Time) -> Result<SessionIdentity, AuthError> {
        match self.purpose {
            _ if self.index.time() < since.after(PROVIDER_OUTAGE_MS) => Ok(identity),
            RenewedFor::Browser => self.log_out().await,
            RenewedFor::Token { .. } => Err(AuthError::Wrong),
        }
    }

    /// The result of a renewal that has won a race against this one.
    async fn renewed_by_another(&self, confirmed: Time) -> Result<Option<SessionIdentity>, AuthError> {
        match self.find().await {
            Ok(session) => Ok((session.confirmed != confirmed).then_some(session.identity)),
            // A logout does not make a revocation void.
            Err(AuthError::Wrong) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether the person has logged in again since this session got its refresh token.
    async fn has_later_login(&self, session: &SessionView) -> Result<bool, IndexError> {
        let query = ListSessions { subject: session.identity.subject.clone(), at: self.index.time() };
        Ok(self.index.query(query).await?.iter().any(|other| other.created > session.confirmed))
    }
}
