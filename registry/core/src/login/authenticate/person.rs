//! Renews the login of a person at the OpenID provider when one of the person's tokens is used. So a person who is disabled there
//! loses the tokens, even without a browser.
//!
//! The latest session has the refresh token, encrypted with the secret of that session. The index keeps this secret for the tokens,
//! encrypted with the key of the registry, or else with the client secret, without which the refresh token is useless anyway.

use super::renewal::RenewedFor;
use super::session::GROUPS_TTL_MS;
use super::{AuthError, Authenticator};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::messages::{
    GetLogin, LoginView, RENEWAL_LEASE_MS, SealedSession, SessionIdentity, UNCONFIRMED_MS,
};
use roadstead_protocol::access::secret::SessionSecret;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;

fn context(session: &str) -> String {
    format!("session:{session}")
}

impl Authenticator {
    /// What makes a new session the login of its person. `None` unless an issuer has authenticated the person.
    pub(super) async fn seal(
        &self,
        index: &Index,
        secret: &SessionSecret,
        identity: &SessionIdentity,
    ) -> Result<Option<SealedSession>, AuthError> {
        let Some(vouched) = &identity.issuer_version else { return Ok(None) };
        let level = index.level().await?;
        if level < RELEASE_0_5_LEVEL {
            return Ok(None);
        }

        let of_client = self.page_clients.cipher(&vouched.issuer).await?;
        let cipher = if self.cipher.is_empty() { &of_client } else { &self.cipher };
        let encrypted = cipher.encrypt(level, &context(&secret.id), secret.text().as_bytes())?;
        Ok(Some(encrypted.map(|it| SealedSession { key_id: it.key_id, bytes: it.bytes }).unwrap_or_default()))
    }

    /// The secret of a login. `None` if it has no refresh token, or its key is gone.
    async fn unseal(&self, login: &LoginView) -> Option<SessionSecret> {
        let session = login.session.as_ref().filter(|session| session.refresh.is_some())?;
        let SealedSession { key_id, bytes } = &login.sealed;
        let context = context(&session.id);
        let text = if let Some(text) = self.cipher.decrypt(&context, key_id, bytes) {
            text
        } else {
            let issuer = &session.identity.issuer_version.as_ref()?.issuer;
            self.page_clients.cipher(issuer).await.ok()?.decrypt(&context, key_id, bytes)?
        };
        SessionSecret::parse(std::str::from_utf8(&text).ok()?)
    }

    /// Asks the provider about a person whose token is used, if it was last asked long ago. A revocation suspends the person in the
    /// index, which then denies the request.
    pub(super) async fn confirm_person(&self, index: &Index, subject: &str) -> Result<(), AuthError> {
        let now = index.time();
        if self.confirmed_people.get(subject).is_some_and(|until| now < until) {
            return Ok(());
        }

        let current = async || match index.query(GetLogin { subject: subject.to_owned(), at: now }).await {
            // The index decides on the request itself, as far as it can. Nodes of the previous release store no logins.
            Err(IndexError::Unavailable { .. } | IndexError::Unsupported { .. }) => Ok(None),
            login => login,
        };
        let Some(login) = current().await? else { return Ok(()) };
        if now >= login.seen.after(GROUPS_TTL_MS) && !self.renew_login(index, subject, &login).await {
            // The person may have logged in meanwhile, or be suspended now.
            let Some(login) = current().await? else { return Ok(()) };
            if now >= login.seen.after(UNCONFIRMED_MS) {
                return Err(AuthError::Unconfirmed);
            }
        }

        let until = login.seen.after(GROUPS_TTL_MS).max(now.after(RENEWAL_LEASE_MS));
        self.confirmed_people.insert(subject.to_owned(), until);
        Ok(())
    }

    /// Returns whether the provider has confirmed the person, or has only just begun to fail.
    async fn renew_login(&self, index: &Index, subject: &str, login: &LoginView) -> bool {
        let Some(secret) = self.unseal(login).await else { return false };
        let renewed = self.renew_at_provider(index, &secret, RenewedFor::Token { subject: subject.to_owned() }).await;
        renewed.inspect_err(|error| tracing::debug!(subject, %error, "could not renew a login for a token")).is_ok()
    }
}
