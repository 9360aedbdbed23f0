//! Requests to the APIs that registries have beside `/v2/`. They take the password, and no token.

use http::header::AUTHORIZATION;
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;

use super::content::read_document;
use super::retry::{RETRY_DELAYS_MS, RetryingSender};
use super::{Upstream, UpstreamError};
use roadstead_api::call;
use roadstead_api::endpoint::Endpoint;

const MAX_PAGE_BYTES: u64 = 16 << 20;

impl Upstream {
    pub(super) fn base(&self) -> &str {
        self.root.as_str().trim_end_matches("/v2/")
    }

    pub fn has_prefix(&self) -> bool {
        !self.prefix.is_empty()
    }

    pub(super) const fn sender(&self) -> RetryingSender<'_> {
        RetryingSender { transport: &self.transport, delays_ms: &RETRY_DELAYS_MS, last_refusal: &self.last_refusal }
    }

    /// `repository` selects the account.
    pub(super) async fn get_json<T: DeserializeOwned>(&self, url: &str, repository: &str) -> Result<T, UpstreamError> {
        let url = url.parse().map_err(|_| UpstreamError::Invalid("the name is not valid in a URL".into()))?;
        let mut headers = self.headers.clone();
        headers.extend(self.login.password(repository).await?.map(|value| (AUTHORIZATION, value)));
        let response = self.sender().send(&Method::GET, &url, &headers, None).await?;
        if response.status() != StatusCode::OK {
            return Err(UpstreamError::of(response).await);
        }
        let page = serde_json::from_slice(&read_document(response, MAX_PAGE_BYTES).await?);
        page.map_err(|_| UpstreamError::Rejected("its answer is not that of the API".into()))
    }

    /// Calls a Roadstead.
    pub async fn call<E: Endpoint<Body = ()>>(
        &self,
        request: &E,
        repository: &str,
    ) -> Result<E::Response, UpstreamError> {
        let encoded = call::encode(request, &()).map_err(|error| UpstreamError::Invalid(error.to_string()))?;
        self.get_json(&call::url(self.base(), &encoded), repository).await
    }
}

/// `None` if there is no such API, or the account may not use it.
pub fn if_offered<T>(answer: Result<T, UpstreamError>) -> Result<Option<T>, UpstreamError> {
    match answer {
        Err(UpstreamError::NotFound { .. } | UpstreamError::Denied(_) | UpstreamError::Rejected(_)) => Ok(None),
        answer => answer.map(Some),
    }
}
