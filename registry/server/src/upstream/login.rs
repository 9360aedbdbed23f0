//! Logs in to an upstream: remembers its challenge, and gets and caches tokens (distribution, `docs/content/spec/auth/token.md` and
//! `oauth.md`).

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use moka::sync::Cache;
use reqwest::Url;
use serde::Deserialize;
use tokio::time::Instant;

use super::address_filter::authority;
use super::challenge::{Challenge, TokenService};
use super::credentials::{Account, Credential, CredentialFiles};
use super::transport::{Transport, read_body};
use super::{Identity, MAX_REDIRECTS, UpstreamError, redirect_target};
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::mirror::MirrorSource;

/// Registries whose token service is on another host of the same operator.
const KNOWN_REALMS: [(&str, &str); 2] =
    [("registry-1.docker.io", "auth.docker.io"), ("registry.gitlab.com", "gitlab.com")];
/// How long a token without `expires_in` is valid, and the longest time for which any is used.
const DEFAULT_TOKEN_SECONDS: u64 = 60;
const MAX_TOKEN_SECONDS: u64 = 3600;
const MAX_TOKEN_BYTES: u64 = 64 << 10;
const MAX_CACHED_TOKENS: u64 = 1000;

#[derive(Clone, Debug)]
pub struct Token {
    pub header: HeaderValue,
    expires: Instant,
    /// What it was issued for.
    credential: Option<Credential>,
}

/// The lock makes concurrent requests wait for one token.
type TokenSlot = Arc<tokio::sync::Mutex<Option<Token>>>;

#[derive(Debug)]
pub struct Login {
    account: Account,
    /// The hosts that may get the credentials.
    realms: Vec<String>,
    is_https: bool,
    challenge: Mutex<Option<Challenge>>,
    /// By scope.
    tokens: Cache<(String, Identity), TokenSlot>,
    log: LogDedup,
}

impl Login {
    pub fn new(root: &Url, source: &MirrorSource, files: CredentialFiles) -> Self {
        let host = authority(root);
        let known = KNOWN_REALMS.iter().filter(|(registry, _)| *registry == host).map(|(_, realm)| (*realm).to_owned());
        Self {
            realms: known.chain(source.realms.iter().cloned()).chain([host.clone()]).collect(),
            is_https: root.scheme() == "https",
            account: Account::new(files, host),
            challenge: Mutex::default(),
            tokens: Cache::new(MAX_CACHED_TOKENS),
            log: LogDedup::new(),
        }
    }

    /// Credentials that cannot be read count as well: a request that needs them must fail, and not look like a missing image.
    pub async fn has_account(&self) -> bool {
        !matches!(self.account.credential().await, Ok(None))
    }

    fn challenge(&self) -> Option<Challenge> {
        self.challenge.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn has_challenge(&self) -> bool {
        self.challenge().is_some()
    }

    pub fn set_challenge(&self, challenge: Challenge) {
        *self.challenge.lock().unwrap_or_else(PoisonError::into_inner) = Some(challenge);
    }

    async fn credential(&self, identity: Identity) -> Result<Option<Credential>, UpstreamError> {
        if identity == Identity::Anonymous {
            return Ok(None);
        }
        self.account.credential().await.map_err(|error| {
            if self.log.is_due(&error) {
                tracing::warn!(error, "could not read the credentials of an upstream (mirrors.credentials)");
            }
            UpstreamError::Login("its credentials cannot be read, see its log".into())
        })
    }

    /// The value of `Authorization` for a request. `None` if the upstream has not asked for one yet.
    pub async fn authorization(
        &self,
        transport: &Transport,
        scope: &str,
        identity: Identity,
    ) -> Result<Option<HeaderValue>, UpstreamError> {
        let Some(challenge) = self.challenge() else { return Ok(None) };
        let credential = self.credential(identity).await?;
        let service = match (challenge, &credential) {
            (_, Some(Credential::RegistryToken(token))) => return secret_header("Bearer", token).map(Some),
            (Challenge::Basic, Some(Credential::Password { user, secret })) => return basic(user, secret).map(Some),
            (Challenge::Basic, _) => return Ok(None),
            (Challenge::Bearer(service), _) => service,
        };
        let slot = self.tokens.get_with((scope.to_owned(), identity), TokenSlot::default);
        let mut slot = slot.lock().await;
        if let Some(token) =
            slot.as_ref().filter(|token| token.expires > Instant::now() && token.credential == credential)
        {
            return Ok(Some(token.header.clone()));
        }
        if credential.is_some() {
            self.check_realm(&service)?;
        }
        let mut token = request_token(transport, &service, scope, credential.clone()).await;
        if matches!(token, Err(UpstreamError::Login(_))) {
            self.account.invalidate().await;
            let new = self.credential(identity).await?;
            if new != credential {
                token = request_token(transport, &service, scope, new).await;
            }
        }
        Ok(Some(slot.insert(token?).header.clone()))
    }

    /// An upstream could otherwise send the password anywhere (CVE-2020-15157).
    fn check_realm(&self, service: &TokenService) -> Result<(), UpstreamError> {
        let realm = realm_url(service)?;
        let host = authority(&realm);
        if self.is_https && realm.scheme() != "https" {
            return Err(UpstreamError::Login(format!("the token service at {host} does not use HTTPS")));
        }
        if self.realms.contains(&host) {
            return Ok(());
        }
        Err(UpstreamError::Login(format!(
            "the token service is at {host}; to send the credentials there, add it to `realms` in the definition of the mirror"
        )))
    }

    /// Forgets what the upstream has refused.
    pub async fn invalidate(&self, scope: &str, identity: Identity, refused: Option<&HeaderValue>) {
        let slot = self.tokens.get(&(scope.to_owned(), identity));
        let was_token = match slot {
            Some(slot) => slot.lock().await.take_if(|token| Some(&token.header) == refused).is_some(),
            None => false,
        };
        if refused.is_some() && !was_token && identity == Identity::Account {
            self.account.invalidate().await;
        }
    }
}

fn realm_url(service: &TokenService) -> Result<Url, UpstreamError> {
    service.realm.parse().map_err(|_| UpstreamError::Invalid("the URL of its token service is invalid".into()))
}

/// A value that debug output does not show.
fn secret_header(scheme: &str, secret: &str) -> Result<HeaderValue, UpstreamError> {
    let invalid = |_| UpstreamError::Invalid("a token has characters that HTTP does not allow".into());
    let mut value = HeaderValue::try_from(format!("{scheme} {secret}")).map_err(invalid)?;
    value.set_sensitive(true);
    Ok(value)
}

fn basic(user: &str, secret: &str) -> Result<HeaderValue, UpstreamError> {
    secret_header("Basic", &base64::engine::general_purpose::STANDARD.encode(format!("{user}:{secret}")))
}

#[derive(Deserialize)]
struct TokenAnswer {
    token: Option<String>,
    access_token: Option<String>,
    expires_in: Option<serde_json::Value>,
}

/// Gets a token. It uses GET where it can, because several token services refuse POST.
pub async fn request_token(
    transport: &Transport,
    service: &TokenService,
    scope: &str,
    credential: Option<Credential>,
) -> Result<Token, UpstreamError> {
    let (mut url, mut headers, began) = (realm_url(service)?, HeaderMap::new(), Instant::now());
    let parameters = service.service.iter().map(|name| ("service", name.as_str())).chain([("scope", scope)]);
    let mut form = None;
    if let Some(Credential::IdentityToken(token)) = &credential {
        let grant = [("grant_type", "refresh_token"), ("refresh_token", token), ("client_id", "roadstead")];
        form = Some(form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters.chain(grant)).finish());
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
    } else {
        url.query_pairs_mut().extend_pairs(parameters);
    }
    if let Some(Credential::Password { user, secret }) = &credential {
        headers.insert(AUTHORIZATION, basic(user, secret)?);
    }
    let method = if form.is_some() { Method::POST } else { Method::GET };
    let mut response = transport.send(method.clone(), url.clone(), headers.clone(), form.clone()).await?;
    for _ in 0..MAX_REDIRECTS {
        let Some(target) = redirect_target(&response).transpose()? else { break };
        if credential.is_some() && target.origin() != url.origin() {
            return Err(UpstreamError::Login("the token service has redirected to another host".into()));
        }
        response = transport.send(method.clone(), target, headers.clone(), form.clone()).await?;
    }
    match response.status() {
        StatusCode::OK => {}
        StatusCode::UNAUTHORIZED if credential.is_some() => {
            return Err(UpstreamError::Login("the upstream has refused its credentials".into()));
        }
        // Not "not found", which would count as a deleted tag.
        StatusCode::NOT_FOUND => return Err(UpstreamError::Denied),
        _ => return Err(UpstreamError::of(&response)),
    }
    let invalid = || UpstreamError::Invalid("its token service has sent no token".into());
    let answer: TokenAnswer =
        serde_json::from_slice(&read_body(response, MAX_TOKEN_BYTES).await?).map_err(|_| invalid())?;
    let token = answer.token.filter(|token| !token.is_empty()).or(answer.access_token).ok_or_else(invalid)?;
    let seconds = answer.expires_in.and_then(|seconds| seconds.as_u64()).filter(|seconds| *seconds > 0);
    let lifetime = Duration::from_secs(seconds.unwrap_or(DEFAULT_TOKEN_SECONDS).min(MAX_TOKEN_SECONDS));
    // A little early, so that it is still valid when the request arrives.
    Ok(Token { header: secret_header("Bearer", &token)?, expires: began + lifetime * 9 / 10, credential })
}
