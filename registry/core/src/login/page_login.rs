//! Logs people in to the web UI with an OpenID provider: the authorization code flow (OpenID Connect Core 1.0, section 3.1) with PKCE.
//!
//! The web UI is a client of its own at each provider. Its ID and its secret are files of this process, and never in the index or the log.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::authenticate::session::NewSession;
use super::external_token::{ExternalError, IssuerTokenVerifier, VerifiedToken, unverified_claims};
use super::secret_encryption::SecretCipher;
use roadstead_config::input::secret::strip_line_end;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::messages::{IssuerView, ListIssuers};
use roadstead_types::time::Time;
use roadstead_upstream::issuer_client::issuer_client;
use roadstead_upstream::oauth::{BrowserLogin, OAuthError, Provider, Tokens};
use roadstead_upstream::provider_refusal::ProviderRefusal;

/// Google has no scope `offline_access`. It sends a refresh token with `access_type=offline`, and only after the person has given
/// consent (cloud.google.com/nodejs/docs/reference/google-auth-library/7.4.1/google-auth-library/generateauthurlopts).
const GOOGLE: &str = "https://accounts.google.com";

/// Why somebody could not log in with a provider.
#[derive(Debug, thiserror::Error)]
pub enum PageLoginError {
    #[error("there is no provider {name:?} for the web UI")]
    Unknown { name: String },
    #[error("could not read the client of the provider {name} from access.login_clients")]
    Client { name: String, source: std::io::Error },
    /// The provider cannot be asked, or answers something else.
    #[error("{reason}")]
    Provider { reason: String },
    #[error("the provider refused the login: {0}")]
    Refused(ProviderRefusal),
    #[error("the provider returned no ID token; allow the scope openid for the client of the web UI at the provider")]
    NoIdToken,
    #[error("the login was begun in another browser, or too long ago; begin it again")]
    State,
    #[error("the provider returned a token that this registry does not accept")]
    Token(#[source] ExternalError),
    #[error(transparent)]
    Index(#[from] IndexError),
}

impl From<OAuthError> for PageLoginError {
    fn from(error: OAuthError) -> Self {
        match error {
            OAuthError::Refused(refusal) => Self::Refused(refusal),
            error => Self::Provider { reason: error.to_string() },
        }
    }
}

/// The clients in `access.login_clients`.
#[derive(Debug)]
pub struct PageClients(Option<PathBuf>);

/// The registration of the web UI at a provider.
struct Client {
    id: String,
    secret: Option<String>,
}

impl PageClients {
    pub const fn new(directory: Option<PathBuf>) -> Self {
        Self(directory)
    }

    /// A cipher whose key follows from the client secret for an issuer. It has no key if there is no secret.
    pub(super) async fn cipher(&self, name: &str) -> Result<SecretCipher, PageLoginError> {
        let secret = self.read(name).await?.and_then(|client| client.secret);
        Ok(SecretCipher::derived_from(secret.as_deref()))
    }

    /// The client for an issuer. Read each time, since secrets are replaced while the process runs.
    async fn read(&self, name: &str) -> Result<Option<Client>, PageLoginError> {
        let Some(directory) = &self.0 else { return Ok(None) };
        let failed = |source| PageLoginError::Client { name: name.to_owned(), source };
        let file = async |kind: &str| match tokio::fs::read(directory.join(format!("{name}.{kind}"))).await {
            Ok(bytes) => {
                let text = strip_line_end(&bytes).map_err(|error| failed(std::io::Error::other(error)))?;
                Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty()))
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(failed(source)),
        };
        let Some(id) = file("id").await? else { return Ok(None) };
        Ok(Some(Client { id, secret: file("secret").await? }))
    }
}

/// What the browser keeps while its person is at the provider.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingLogin {
    issuer: String,
    #[serde(flatten)]
    login: BrowserLogin,
    /// The page to which the login leads.
    pub next: String,
}

impl PendingLogin {
    /// The value of a cookie.
    pub fn to_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()
    }

    fn nonce(&self) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(format!("nonce {}", self.login.verifier)))
    }
}

/// A person whom a provider has authenticated.
#[derive(Debug)]
pub struct ProviderUser {
    token: VerifiedToken,
    refresh_token: Option<String>,
}

impl ProviderUser {
    pub fn into_session(self, from: std::net::IpAddr) -> NewSession {
        let VerifiedToken { identity, expires } = self.token;
        NewSession { identity, ends: Some(Time(expires * 1000)), refresh_token: self.refresh_token, from }
    }
}

/// Logs people in with the providers that the registry trusts.
#[allow(missing_debug_implementations, reason = "the caches hold credentials")]
pub struct PageLogin<'a> {
    pub index: &'a Index,
    pub verifier: &'a IssuerTokenVerifier,
    pub clients: &'a PageClients,
}

impl PageLogin<'_> {
    /// The names of the providers with which people can log in.
    pub async fn providers(&self) -> Result<Vec<String>, PageLoginError> {
        let mut names = Vec::new();
        if let Some(directory) = &self.clients.0 {
            if !directory.is_dir() {
                tracing::warn!(directory = %directory.display(), "access.login_clients is not a directory; nobody can log in with a provider");
            }
            for view in self.index.query(ListIssuers).await? {
                if self.clients.read(&view.name).await?.is_some() {
                    names.push(view.name);
                }
            }
        }
        Ok(names)
    }

    /// Begins a login. Returns the address at the provider, and what the browser keeps until it is back.
    pub async fn begin(
        &self,
        name: &str,
        redirect: &str,
        next: String,
    ) -> Result<(String, PendingLogin), PageLoginError> {
        let (view, provider) = self.provider(name).await?;
        let pending = PendingLogin { issuer: name.to_owned(), login: BrowserLogin::begin(), next };
        let mut address = provider.login_address(&pending.login, redirect, &view.issuer.scopes)?;
        address.query_pairs_mut().append_pair("nonce", &pending.nonce());
        if view.issuer.issuer == GOOGLE {
            address.query_pairs_mut().append_pair("access_type", "offline").append_pair("prompt", "consent");
        }
        Ok((address.into(), pending))
    }

    /// Completes a login with the query with which the provider has sent the browser back.
    pub async fn complete(
        &self,
        pending: &PendingLogin,
        redirect: &str,
        query: &str,
    ) -> Result<ProviderUser, PageLoginError> {
        let code = match pending.login.code_in(query) {
            None | Some(Err(OAuthError::Failed(_))) => return Err(PageLoginError::State),
            Some(code) => code?,
        };
        let (view, provider) = self.provider_with_keys(&pending.issuer).await?;
        let tokens = provider.exchange_code(&pending.login, redirect, code).await?;
        self.verify(&view, tokens, Some(&pending.nonce())).await
    }

    /// Asks a provider again who a person is. This may use up the refresh token.
    pub async fn renew(&self, issuer: &str, refresh_token: &str) -> Result<ProviderUser, PageLoginError> {
        let (view, provider) = self.provider_with_keys(issuer).await?;
        self.verify(&view, provider.refresh(refresh_token).await?, None).await
    }

    /// The issuer accepts only tokens for the client of the web UI.
    async fn provider(&self, name: &str) -> Result<(IssuerView, Provider), PageLoginError> {
        let unknown = || PageLoginError::Unknown { name: name.chars().take(50).collect() };
        let mut view =
            self.index.query(ListIssuers).await?.into_iter().find(|view| view.name == name).ok_or_else(unknown)?;
        let Client { id, secret } = self.clients.read(&view.name).await?.ok_or_else(unknown)?;
        let address = view.issuer.issuer.clone();
        let http =
            issuer_client(view.issuer.ca.as_deref()).map_err(|cause| OAuthError::Unreachable { address, cause })?;
        let provider = Provider::discover(http, &view.issuer.issuer, &id, secret.as_ref()).await?;
        view.issuer.audiences = vec![id];
        Ok((view, provider))
    }

    /// A grant must not be used up for a token that cannot be checked.
    async fn provider_with_keys(&self, name: &str) -> Result<(IssuerView, Provider), PageLoginError> {
        let (view, provider) = self.provider(name).await?;
        self.verifier.prefetch_keys(&view).await.map_err(token_error)?;
        Ok((view, provider))
    }

    async fn verify(
        &self,
        view: &IssuerView,
        tokens: Tokens,
        nonce: Option<&str>,
    ) -> Result<ProviderUser, PageLoginError> {
        let text = tokens.id_token.ok_or(PageLoginError::NoIdToken)?;
        let token = self.verifier.verify_for(self.index, view, &text).await.map_err(token_error)?;
        let claims = unverified_claims(&text).unwrap_or_default();
        if nonce.is_some() && claims.get("nonce").and_then(Value::as_str) != nonce {
            return Err(PageLoginError::State);
        }
        Ok(ProviderUser { token, refresh_token: tokens.refresh_token })
    }
}

fn token_error(error: ExternalError) -> PageLoginError {
    match error {
        ExternalError::Keys { .. } => PageLoginError::Provider { reason: error.to_string() },
        ExternalError::Index(error) => PageLoginError::Index(error),
        error => PageLoginError::Token(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_browser_keeps_is_read_back() {
        let pending = PendingLogin {
            issuer: "google".into(),
            login: BrowserLogin::begin(),
            next: "/team/app:1?platform=linux/arm64".into(),
        };
        assert_eq!(PendingLogin::parse(&pending.to_text()), Some(pending));
        assert_eq!(PendingLogin::parse("e30"), None);
    }
}
