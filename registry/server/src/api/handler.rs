//! What a feature implements to serve an endpoint, or the four endpoints of a resource.

use bytes::Bytes;
use http::StatusCode;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::{ApiContext, missing};
use roadstead_api::endpoint::{Document, Endpoint};
use roadstead_api::openapi::{Describe, describe};
use roadstead_api::resource::{Delete, Get, List, Objects, Put, Resource};
use roadstead_config::input::{document, text};
use roadstead_core::api_error::{ApiError, bad_request};
use roadstead_types::message;

const MAX_API_BODY_BYTES: usize = 1 << 20;

pub type ApiResult<T = ()> = Result<T, ApiError>;

pub trait Handler: Endpoint {
    const MAX_BODY_BYTES: usize = MAX_API_BODY_BYTES;

    fn read_body(body: &Bytes) -> ApiResult<Self::Body> {
        if Self::Body::is_none() { read(&Bytes::from_static(b"null")) } else { read(body) }
    }

    /// Does not check the permission of the endpoint. [`ApiContext::call`] does.
    fn handle(
        self,
        context: ApiContext<'_>,
        body: Self::Body,
    ) -> impl Future<Output = ApiResult<Self::Response>> + Send;
}

pub trait ResourceHandler: Resource {
    /// The objects that the caller can see, sorted by name.
    fn all(context: ApiContext<'_>) -> impl Future<Output = ApiResult<Vec<Self::Object>>> + Send;
    fn store(
        context: ApiContext<'_>,
        name: &str,
        spec: Self::Spec,
    ) -> impl Future<Output = ApiResult<Self::Object>> + Send;
    fn remove(context: ApiContext<'_>, name: String) -> impl Future<Output = ApiResult> + Send;

    fn read_spec(body: &Bytes) -> ApiResult<Self::Spec> {
        read(body)
    }

    fn unknown(name: &str) -> ApiError {
        missing(message!("there is no {noun} {name}", "找不到 {noun} {name}", noun = Self::NOUN))
    }

    fn find(context: ApiContext<'_>, name: &str) -> impl Future<Output = ApiResult<Self::Object>> + Send {
        async move {
            let found = Self::all(context).await?.into_iter().find(|object| Self::name(object) == name);
            found.ok_or_else(|| Self::unknown(name))
        }
    }
}

impl<R: ResourceHandler> Handler for List<R> {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Objects<R>> {
        R::all(context).await.map(Objects)
    }
}

impl<R: ResourceHandler> Handler for Get<R> {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<R::Object> {
        R::find(context, &self.name).await
    }
}

impl<R: ResourceHandler> Handler for Put<R> {
    fn read_body(body: &Bytes) -> ApiResult<R::Spec> {
        R::read_spec(body)
    }

    async fn handle(self, context: ApiContext<'_>, spec: R::Spec) -> ApiResult<R::Object> {
        context.check_patterns(&spec).await?;
        let name = context.stored_name::<R>(&self.name, &spec).await?;
        R::store(context, &name, spec).await
    }
}

impl<R: ResourceHandler> Handler for Delete<R> {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        // The index names some kinds by their key, in a text that is replicated state.
        R::remove(context, self.name.clone()).await.map_err(|error| match error.status {
            StatusCode::NOT_FOUND => ApiError { message: R::unknown(&self.name).message, ..error },
            _ => error,
        })
    }
}

impl Handler for Describe {
    async fn handle(self, _: ApiContext<'_>, (): ()) -> ApiResult<Value> {
        Ok(describe())
    }
}

/// Parses the JSON body of a request. Errors name the place of a mistake and never quote the body, which may hold
/// secrets.
pub fn read<T: DeserializeOwned>(body: &Bytes) -> ApiResult<T> {
    let text = text::decode(body).map_err(|error| bad_request(format!("could not read the request body: {error}")))?;
    if let Ok(value) = serde_json::from_str(&text) {
        return Ok(value);
    }

    if let Err(error) = serde_json::from_str::<IgnoredAny>(&text) {
        return Err(bad_request(format!(
            "the request body is not valid JSON: see line {}, column {}",
            error.line(),
            error.column()
        )));
    }
    document::read(&text).map_err(|error| bad_request(format!("the request body is invalid: {error}")))
}
