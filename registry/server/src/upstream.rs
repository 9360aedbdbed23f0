//! The client of other registries. It knows nothing of mirrors or the index.
//!
//! [`Upstream`] sends the requests of the distribution specification to one address: [`api`] has them, `login` answers challenges, and
//! [`transport`] connects. Every URL passes the `address_filter`, including those of redirects and token services. Credentials go only to
//! the address itself, and to the token services that its definition names.

mod address_filter;
pub mod api;
mod challenge;
mod credential_helper;
pub mod credentials;
mod login;
#[cfg(feature = "simulation")]
pub mod simulated;
pub mod transport;

use std::sync::Arc;
use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use reqwest::{Response, Url};

use challenge::Challenge;
use login::Login;
use roadstead_protocol::mirror::MirrorSource;
use transport::{Network, Transport};

const MAX_REDIRECTS: usize = 5;

/// As whom a request is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Identity {
    Anonymous,
    /// With the credentials of the registry, if it has any for this upstream.
    Account,
}

/// Why an upstream did not send what was requested. The texts have no secrets, and clients may see them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpstreamError {
    #[error("it has no such content")]
    NotFound,
    /// Many registries also say so for a repository that does not exist.
    #[error("it denies access")]
    Denied,
    #[error("it has limited the number of requests")]
    Limited { retry_after: Option<Duration> },
    #[error("the registry could not log in: {0}")]
    Login(String),
    /// It has answered, but with something that cannot be used.
    #[error("{0}")]
    Invalid(String),
    /// It cannot be reached, or has failed.
    #[error("{0}")]
    Unavailable(String),
}

impl UpstreamError {
    /// The error for a response that is not a success.
    fn of(response: &Response) -> Self {
        let is_page =
            response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
        match response.status() {
            StatusCode::NOT_FOUND => Self::NotFound,
            StatusCode::FORBIDDEN if is_page => Self::Invalid(
                "it has answered 403 with a web page, as a proxy or a firewall does that blocks it".into(),
            ),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Self::Denied,
            StatusCode::TOO_MANY_REQUESTS => {
                let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
                Self::Limited { retry_after: seconds.map(Duration::from_secs) }
            }
            status if status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT => {
                Self::Unavailable(format!("it has answered {status}"))
            }
            status => Self::Invalid(format!("it has answered {status}")),
        }
    }
}

/// Gets the status of each response of an upstream, for metrics. `None` means that there was no response.
pub type ResponseObserver = Box<dyn Fn(Option<StatusCode>) + Send + Sync>;

/// One address of another registry.
#[derive(Debug)]
pub struct Upstream {
    /// The URL that ends with `/v2/`.
    root: Url,
    /// What comes before the name of each repository, with a slash at its end.
    prefix: String,
    transport: Transport,
    login: Login,
}

impl Upstream {
    pub fn new(
        source: &MirrorSource,
        network: Arc<Network>,
        observer: ResponseObserver,
    ) -> Result<Self, UpstreamError> {
        let mut root = Url::parse(&source.url).map_err(|_| UpstreamError::Invalid("its URL is invalid".into()))?;
        let path = format!("{}/", root.path().trim_end_matches('/'));
        let (before, prefix) = path.split_once("/v2/").unwrap_or(("", &path[1..]));
        let prefix = prefix.to_owned();
        root.set_path(&format!("{before}/v2/"));
        let login = Login::new(&root, source, network.credentials.clone());
        Ok(Self { root, prefix, transport: Transport::new(network, source.ca.clone(), observer), login })
    }

    /// Whether credentials are configured for this upstream.
    pub async fn has_account(&self) -> bool {
        self.login.has_account().await
    }

    /// The URL of a resource of a repository, such as `manifests/latest`.
    fn url(&self, repository: &str, resource: &str) -> Result<Url, UpstreamError> {
        let url = Url::parse(&format!("{}{}{repository}/{resource}", self.root, self.prefix));
        url.map_err(|_| UpstreamError::Invalid("the name is not valid in a URL".into()))
    }

    /// Sends a request, logs in if the upstream asks for it, and follows redirects. Returns the last response, whatever its status.
    async fn send(
        &self,
        method: Method,
        mut url: Url,
        headers: &HeaderMap,
        repository: &str,
        identity: Identity,
    ) -> Result<Response, UpstreamError> {
        let scope = format!("repository:{}{repository}:pull", self.prefix);
        for _ in 0..=MAX_REDIRECTS {
            let response = if url.origin() == self.root.origin() {
                self.send_logged_in(&method, &url, headers, &scope, identity).await?
            } else {
                self.send_elsewhere(&method, &url, headers).await?
            };
            match redirect_target(&response) {
                Some(target) => url = target?,
                None => return Ok(response),
            }
        }
        Err(UpstreamError::Invalid(format!("it has redirected more than {MAX_REDIRECTS} times")))
    }

    async fn send_once(
        &self,
        method: &Method,
        url: &Url,
        headers: &HeaderMap,
        authorization: Option<HeaderValue>,
    ) -> Result<Response, UpstreamError> {
        let mut headers = headers.clone();
        headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
        self.transport.send(method.clone(), url.clone(), headers, None).await
    }

    async fn send_logged_in(
        &self,
        method: &Method,
        url: &Url,
        headers: &HeaderMap,
        scope: &str,
        identity: Identity,
    ) -> Result<Response, UpstreamError> {
        let first = self.login.authorization(&self.transport, scope, identity).await?;
        let response = self.send_once(method, url, headers, first.clone()).await?;
        let status = response.status();
        // ECR answers 403 to an expired password.
        if status != StatusCode::UNAUTHORIZED && (status != StatusCode::FORBIDDEN || first.is_none()) {
            return Ok(response);
        }
        match Challenge::of(response.headers()) {
            Some(challenge) => self.login.set_challenge(challenge),
            // gcr.io sends its challenge only there.
            None if !self.login.has_challenge() => {
                let ping = self.send_once(&Method::GET, &self.root, &HeaderMap::new(), None).await?;
                if let Some(challenge) = Challenge::of(ping.headers()) {
                    self.login.set_challenge(challenge);
                }
            }
            None => {}
        }
        self.login.invalidate(scope, identity, first.as_ref()).await;
        let second = self.login.authorization(&self.transport, scope, identity).await?;
        let response =
            if second == first { response } else { self.send_once(method, url, headers, second.clone()).await? };
        let is_basic = second.is_some_and(|value| value.as_bytes().starts_with(b"Basic "));
        if is_basic && matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(UpstreamError::Login(format!("the upstream has answered {}", response.status())));
        }
        Ok(response)
    }

    /// Sends a request to the target of a redirect. That may be another registry, which gets no credentials.
    async fn send_elsewhere(&self, method: &Method, url: &Url, headers: &HeaderMap) -> Result<Response, UpstreamError> {
        let response = self.send_once(method, url, headers, None).await?;
        match Challenge::of(response.headers()).filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
            Some(Challenge::Bearer(service)) => {
                let scope = service.scope.clone().unwrap_or_default();
                let token = login::request_token(&self.transport, &service, &scope, None).await?;
                self.send_once(method, url, headers, Some(token.header)).await
            }
            _ => Ok(response),
        }
    }
}

/// Where a response redirects to. `Location` may be relative (RFC 9110 §10.2.2).
fn redirect_target(response: &Response) -> Option<Result<Url, UpstreamError>> {
    if !matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308) {
        return None;
    }
    let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
    let target = location.and_then(|location| response.url().join(location).ok());
    Some(target.ok_or_else(|| UpstreamError::Invalid("it has redirected to an invalid URL".into())))
}
