//! The client of other registries, and of OpenID providers. The server and the commands both use it. It knows nothing of the index.
//!
//! [`Upstream`] sends the requests of the distribution specification to one address: [`api`] and `lists` have them, `login` answers challenges, and
//! [`transport`] connects. Every URL passes the `address_filter`, including those of redirects and token services. Credentials go only to
//! the address itself, and to the token services that its definition names.

mod address_filter;
pub mod api;
mod catalog;
mod challenge;
pub mod content;
pub mod copy;
pub mod credentials;
pub mod deltas;
mod error;
mod error_response;
mod harbor;
pub mod headers;
pub mod issuer_client;
mod lists;
mod login;
pub mod oauth;
mod own_api;
pub mod provider_refusal;
pub(crate) mod proxies;
pub mod push;
mod push_times;
mod retry;
#[cfg(feature = "simulation")]
pub mod simulated;
pub mod transport;
mod visibility;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, LOCATION};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use reqwest::{Response, Url};
use tokio::time::Instant;

use challenge::Challenge;
use deltas::link::Link;
pub use error::{Reason, UpstreamError, request_error};
use headers::{has_registry_headers, has_type};
pub use lists::referrers_tag;
use login::Login;
pub use own_api::if_offered;
pub use push_times::PushTime;
use retry::{RETRY_DELAYS_MS, RetryingSender};
use roadstead_protocol::mirror::MirrorSource;
use transport::{Network, Transport};

/// As many as containerd follows.
const MAX_REDIRECTS: usize = 10;
/// How often an anonymous request is repeated after 429, if the account may get further.
const RETRIES_BEFORE_ACCOUNT: usize = 3;
/// How long an upstream counts as busy after a 429.
const BUSY_TIME: Duration = Duration::from_secs(5);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Marks the requests of a replication. Its value names the registry that sends them.
pub const REPLICATION_HEADER: HeaderName = HeaderName::from_static("roadstead-replication");
/// Stands for a repository in requests for the list of all.
const CATALOG: &str = "_catalog";

/// As whom a request is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Identity {
    Anonymous,
    /// With the credentials of the registry, if it has any for this upstream.
    Account,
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
    last_refusal: Mutex<Option<Instant>>,
    /// Are sent with each request for content.
    pub headers: HeaderMap,
    pub link: Link,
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
        let login = Login::new(&root, source, &network);
        let transport = Transport::new(network, source.ca.clone(), observer);
        Ok(Self {
            root,
            prefix,
            transport,
            login,
            last_refusal: Mutex::default(),
            headers: HeaderMap::new(),
            link: Link::default(),
        })
    }

    /// Whether credentials are configured for a repository of this upstream.
    pub async fn has_account(&self, repository: &str) -> bool {
        self.login.has_account(&format!("{}{repository}", self.prefix)).await
    }

    /// Whether it has lately answered 429, so that requests that can wait should.
    pub fn is_busy(&self) -> bool {
        self.last_refusal.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|at| at.elapsed() < BUSY_TIME)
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
        url: Url,
        headers: &HeaderMap,
        repository: &str,
        identity: Identity,
    ) -> Result<Response, UpstreamError> {
        self.send_with_body(method, url, (headers, None), repository, identity).await
    }

    async fn send_with_body(
        &self,
        method: Method,
        mut url: Url,
        (headers, body): (&HeaderMap, Option<Bytes>),
        repository: &str,
        identity: Identity,
    ) -> Result<Response, UpstreamError> {
        let has_account = self.has_account(repository).await;
        let delays_ms: &[u64] = match identity {
            Identity::Anonymous if has_account => &RETRY_DELAYS_MS[..RETRIES_BEFORE_ACCOUNT],
            Identity::Anonymous | Identity::Account => &RETRY_DELAYS_MS,
        };

        let mut headers = headers.clone();
        headers.extend(self.headers.clone());
        let request = Request {
            sender: RetryingSender { delays_ms, ..self.sender() },
            method,
            headers,
            body,
            repository: format!("{}{repository}", self.prefix),
            identity: if has_account { identity } else { Identity::Anonymous },
        };

        for _ in 0..=MAX_REDIRECTS {
            let response = if url.origin() == self.root.origin() {
                self.send_logged_in(&request, &url).await?
            } else {
                request.send_elsewhere(&url).await?
            };
            match redirect_target(&response) {
                Some(target) => url = target?,
                None => return Ok(response),
            }
        }

        Err(UpstreamError::Invalid(format!("it has redirected more than {MAX_REDIRECTS} times").into()))
    }

    /// Requests `/v2/` without a login.
    async fn ping(&self) -> Result<Response, UpstreamError> {
        self.transport.send(Method::GET, self.root.clone(), HeaderMap::new(), None).await
    }

    /// Whether a registry answers, with or without asking for a login (distribution specification, "Determining Support").
    pub async fn check(&self) -> Result<(), UpstreamError> {
        let answer = async {
            let mut response = self.ping().await?;
            for _ in 0..MAX_REDIRECTS {
                let Some(target) = redirect_target(&response) else { break };
                response = self.transport.send(Method::GET, target?, HeaderMap::new(), None).await?;
            }

            let status = response.status();
            let headers = response.headers();
            let is_page = has_type(headers, "text/html") && !has_registry_headers(headers);
            if status == StatusCode::UNAUTHORIZED || (status.is_success() && !is_page) {
                return Ok(());
            }
            Err(UpstreamError::Invalid(
                format!("it has answered {status} at /v2/{}", if is_page { " with a web page" } else { "" }).into(),
            ))
        };

        tokio::time::timeout(CHECK_TIMEOUT, answer)
            .await
            .unwrap_or_else(|_| Err(UpstreamError::unavailable("timed out")))
    }

    /// Like [`Self::check`], and fails if the upstream refuses the account for all its repositories. Returns whether it is a Roadstead.
    pub async fn check_login(&self) -> Result<bool, UpstreamError> {
        self.check().await?;
        match Box::pin(self.send(Method::GET, self.root.clone(), &HeaderMap::new(), "", Identity::Account)).await {
            Err(error @ UpstreamError::Login(_)) => Err(error),
            answer => Ok(answer.is_ok_and(|response| response.headers().contains_key(REPLICATION_HEADER))),
        }
    }

    async fn send_logged_in(&self, request: &Request<'_>, url: &Url) -> Result<Response, UpstreamError> {
        let Request { sender, repository, identity, .. } = request;
        let mut used = self.login.authorization(sender, repository, *identity).await?;
        let mut response = request.send_once(url, used.clone()).await?;

        // The refusal of the first token can name another scope.
        for is_first in [true, false] {
            let status = response.status();
            // ECR answers 403 to an expired password.
            if status != StatusCode::UNAUTHORIZED && (status != StatusCode::FORBIDDEN || used.is_none()) {
                return Ok(response);
            }

            let challenge = match Challenge::of(response.headers()) {
                // gcr.io sends its challenge only there.
                None if is_first && self.login.challenge().is_none() => Challenge::of(self.ping().await?.headers()),
                challenge => challenge,
            };
            let has_new_scope = challenge.is_some_and(|challenge| self.login.set_challenge(challenge, repository));
            if !is_first && !has_new_scope {
                break;
            }

            self.login.invalidate(repository, *identity, used.as_ref()).await;
            let next = self.login.authorization(sender, repository, *identity).await?;
            if next == used {
                break;
            }
            used = next;

            let again = request.send_once(url, used.clone()).await?;
            // A refusal can end an upload, and only the first answer has the cause.
            if request.method == Method::PUT
                && status == StatusCode::FORBIDDEN
                && again.status() == StatusCode::NOT_FOUND
            {
                return Ok(response);
            }
            response = again;
        }

        let status = response.status();
        // After HEAD, the caller asks for the reason of a 403 with GET.
        let is_refused =
            status == StatusCode::UNAUTHORIZED || (status == StatusCode::FORBIDDEN && request.method != Method::HEAD);
        let Some(password) = used.filter(|value| is_refused && value.as_bytes().starts_with(b"Basic ")) else {
            return Ok(response);
        };

        // ECR and Harbor answer the same for one closed repository. Only `/v2/` tells that a login has failed.
        let headers = HeaderMap::from_iter([(AUTHORIZATION, password)]);
        if sender.send(&Method::GET, &self.root, &headers, None).await?.status().is_success() {
            return Ok(response);
        }
        Err(match UpstreamError::of(response).await {
            UpstreamError::Denied(reason) => {
                UpstreamError::Login(format!("the upstream has answered {status}{reason}"))
            }
            error => error,
        })
    }
}

/// What stays the same across the logins and redirects of a request.
struct Request<'r> {
    sender: RetryingSender<'r>,
    method: Method,
    headers: HeaderMap,
    body: Option<Bytes>,
    /// With the prefix of the upstream.
    repository: String,
    identity: Identity,
}

impl Request<'_> {
    async fn send_once(&self, url: &Url, authorization: Option<HeaderValue>) -> Result<Response, UpstreamError> {
        let mut headers = self.headers.clone();
        headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
        self.sender.send(&self.method, url, &headers, self.body.clone()).await
    }

    /// Sends it to the target of a redirect. That may be another registry, which gets no credentials.
    async fn send_elsewhere(&self, url: &Url) -> Result<Response, UpstreamError> {
        let response = self.send_once(url, None).await?;
        match Challenge::of(response.headers()).filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
            Some(Challenge::Bearer(service)) => {
                let token = login::request_token(&self.sender, &service, service.read_scopes(), None).await?;
                self.send_once(url, Some(token.header)).await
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
