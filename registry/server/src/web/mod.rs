//! What all pages of the web UI have in common. Their addresses are names of images: `/team/app:1.4`. All others begin with `/-/`, which no
//! name does.
//!
//! `http` identifies the caller and passes requests to [`respond`]. Pages show what the endpoints of [`crate::api`] return, and need
//! neither scripts nor other hosts.

mod assets;
pub(crate) mod cookies;
pub(crate) mod documents;
pub(crate) mod forms;
pub(crate) mod frame;
pub(crate) mod help;
pub(crate) mod login;
pub(crate) mod markdown;
pub(crate) mod questions;
pub(crate) mod rules;
pub(crate) mod texts;

use std::io::Write;
use std::str::FromStr;
use std::sync::Arc;

use askama::Template;
use axum::extract::{DefaultBodyLimit, Query};
use axum::response::{Html, IntoResponse, Redirect};
use axum::routing::{get, post};
use axum::{Extension, Router};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT, ACCEPT_ENCODING, ACCEPT_LANGUAGE, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, HOST, HeaderName,
    HeaderValue, ORIGIN, SET_COOKIE, VARY,
};
use http::uri::Authority;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use http_body_util::BodyExt;
use serde::de::DeserializeOwned;
use tower::ServiceExt;

use crate::api::{ApiContext, Handler};
pub use cookies::session as session_cookie;
use cookies::{LANGUAGE_COOKIE, NOTICE_COOKIE, cookie, set_cookie};
use frame::Frame;
use roadstead_api::origin::Origin;
use roadstead_core::api_error::{ActionError, ApiError, forbidden, internal_error};
use roadstead_core::push::receive::RequestBody;
use roadstead_core::request_context::RequestContext;
use roadstead_index::IndexError;
use roadstead_protocol::access::managed_area::RepositoryAdmin;
use roadstead_protocol::access::messages::GetRepositoryAdmin;
use roadstead_protocol::command::Refusal;
use texts::{Language, Texts};

/// The rows of a page.
pub const PAGE_ROWS: usize = 100;
const MAX_FORM_BYTES: usize = 64 << 10;
/// Shorter pages are not compressed.
const MIN_COMPRESSED_BYTES: usize = 1 << 10;

pub const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// The headers of each page. Nothing is loaded from elsewhere, and no other page can contain this one.
const PAGE_HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("x-frame-options", "DENY"),
];

/// A request for a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenedPage {
    pub method: Method,
    pub uri: Uri,
    /// The address under which the browser knows this registry.
    pub origin: Origin,
}

impl OpenedPage {
    /// Style sheets and the like are the same for all readers.
    pub fn is_asset(&self) -> bool {
        let path = self.uri.path();
        path.starts_with("/-/page.") || path == "/-/icon.svg"
    }

    /// Whether the page shows nothing of the registry.
    fn is_for_all(&self) -> bool {
        self.is_asset() || ["/-/login", "/-/help/"].iter().any(|prefix| self.uri.path().starts_with(prefix))
    }
}

/// A request with its caller, as the handlers of the web UI see it.
#[derive(Debug)]
pub(crate) struct PageContext {
    pub(crate) request: RequestContext,
    pub(crate) headers: Arc<HeaderMap>,
    pub(crate) page: OpenedPage,
    /// What the reader administers.
    pub(crate) repository_admin: RepositoryAdmin,
}

impl PageContext {
    pub(crate) fn api(&self) -> ApiContext<'_> {
        ApiContext::of(&self.request)
    }

    pub(crate) fn language(&self) -> Language {
        let accepted = self.headers.get(ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let chosen = cookie(&self.headers, LANGUAGE_COOKIE).and_then(Language::from_tag);
        chosen.unwrap_or_else(|| Language::negotiate(accepted))
    }

    pub(crate) fn texts(&self) -> &'static Texts {
        self.language().texts()
    }

    /// The query of the page, for a part of it that has no handler of its own.
    pub(crate) fn parameters<T: DeserializeOwned>(&self) -> Result<T, PageError> {
        Ok(Query::try_from_uri(&self.page.uri).map_err(|error| forms::invalid_field(error.body_text()))?.0)
    }

    /// Calls an endpoint that takes no body.
    pub(crate) async fn call<E: Handler<Body = ()>>(&self, request: E) -> Result<E::Response, PageError> {
        self.send(request, ()).await
    }

    pub(crate) async fn send<E: Handler>(&self, request: E, body: E::Body) -> Result<E::Response, PageError> {
        Ok(self.api().call(request, body).await?)
    }
}

pub(crate) type PageExtension = Extension<Arc<PageContext>>;

/// The failure of a handler. [`respond`] shows it as a page.
#[derive(Clone, Debug)]
pub(crate) struct PageError(pub(crate) Arc<ApiError>);

impl From<ApiError> for PageError {
    fn from(error: ApiError) -> Self {
        Self(Arc::new(error))
    }
}

impl From<IndexError> for PageError {
    fn from(error: IndexError) -> Self {
        ApiError::from(error).into()
    }
}

impl IntoResponse for PageError {
    fn into_response(self) -> axum::response::Response {
        (self.0.status, Extension(self)).into_response()
    }
}

pub(crate) fn not_found() -> PageError {
    ApiError::from(ActionError::Route).into()
}

/// Parses a part of the address of a page. If it is invalid, there is no such page.
pub(crate) fn parse_address<T: FromStr>(text: &str) -> Result<T, PageError> {
    text.parse().map_err(|_| not_found())
}

/// Below its feature level, a list is empty.
pub(crate) fn if_enabled<T>(objects: Result<Vec<T>, PageError>) -> Result<Vec<T>, PageError> {
    objects.or_else(|error| if error.0.status == StatusCode::NOT_IMPLEMENTED { Ok(Vec::new()) } else { Err(error) })
}

pub(crate) type PageResult = Result<axum::response::Response, PageError>;

pub(crate) fn render(template: &impl Template) -> Result<String, PageError> {
    Ok(template.render().map_err(|error| internal_error().cause(error))?)
}

pub(crate) fn page(template: &impl Template) -> PageResult {
    Ok(Html(render(template)?).into_response())
}

/// Whether a request that is not for the API is for a page. Other clients get the answers of a registry.
pub fn is_page(method: &Method, uri: &Uri, headers: &HeaderMap) -> bool {
    let path = uri.path();
    if path.starts_with("/-/") {
        return true;
    }
    let is_of_api =
        |prefix: &str| path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let accepts_html =
        headers.get(ACCEPT).is_some_and(|accept| accept.as_bytes().windows(9).any(|part| part == b"text/html"));
    accepts_html
        && matches!(*method, Method::GET | Method::HEAD)
        && !["/v2", "/api", "/token"].into_iter().any(is_of_api)
}

/// Adds the routes that belong to no feature.
pub fn router(features: Router) -> Router {
    features
        .merge(login::routes())
        .route("/-/display", post(forms::display))
        .route("/-/help", get(async || Redirect::to(&help::address("/"))))
        .route("/-/help/{*guide}", get(help::show))
        .route("/-/page.css", get(assets::style))
        .route("/-/page.js", get(assets::script))
        .route("/-/icon.svg", get(assets::icon))
        .layer(DefaultBodyLimit::max(MAX_FORM_BYTES))
}

/// CSRF protection: rejects cross-origin requests by `Sec-Fetch-Site`. Old browsers and plain HTTP have only `Origin`.
///
/// HTTP/2 has the `authority` of the request in place of `Host` (RFC 9113 §8.3.1).
pub fn check_same_origin(authority: Option<&Authority>, headers: &HeaderMap) -> Result<(), ApiError> {
    let is_same = match (headers.get(FETCH_SITE), headers.get(ORIGIN)) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => {
            let host = origin.to_str().ok().and_then(|origin| origin.split_once("://")).map(|(_, host)| host);
            host.is_some() && host == authority.map(Authority::as_str).or_else(|| headers.get(HOST)?.to_str().ok())
        }
        (None, None) => false,
    };
    if is_same {
        return Ok(());
    }
    Err(forbidden("this change was not requested by a page of this registry; open the page again and repeat it"))
}

/// Answers a request for a page.
pub async fn respond(
    router: &Router,
    context: &RequestContext,
    headers: &Arc<HeaderMap>,
    request: &OpenedPage,
    body: RequestBody,
) -> Result<Response<Bytes>, ApiError> {
    let repository_admin = repository_admin(context).await?;
    let page_context = Arc::new(PageContext {
        request: context.fork(),
        headers: Arc::clone(headers),
        page: request.clone(),
        repository_admin,
    });
    let checked = if !request.method.is_safe() {
        check_same_origin(request.uri.authority(), headers)
    } else if !request.is_for_all() && context.lacks_loopback_default() {
        Err(ApiError::unknown_host())
    } else {
        Ok(())
    };
    let response = if let Err(error) = checked {
        PageError::from(error).into_response()
    } else {
        let mut routed = Request::new(axum::body::Body::new(body));
        (*routed.method_mut(), *routed.uri_mut()) = (request.method.clone(), request.uri.clone());
        routed.headers_mut().clone_from(headers);
        routed.extensions_mut().insert(Arc::clone(&page_context));
        router.clone().oneshot(routed).await.unwrap_or_else(|never| match never {})
    };
    let failure = response.extensions().get::<PageError>().cloned();
    let response = match failure {
        Some(PageError(error)) => error_page(&page_context, &error)?,
        None => response,
    };
    let (mut parts, content) = response.into_parts();
    let mut content = content.collect().await.map_err(|error| internal_error().cause(error))?.to_bytes();
    if accepts_gzip(headers) && content.len() >= MIN_COMPRESSED_BYTES {
        content = compress(&content).map_err(|error| internal_error().cause(error))?;
        parts.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        parts.headers.remove(CONTENT_LENGTH);
    }
    // The notice is shown once.
    let is_shown = !request.is_asset() && !parts.status.is_redirection() && cookie(headers, NOTICE_COOKIE).is_some();
    if is_shown && let Some(gone) = set_cookie(NOTICE_COOKIE, "", 0) {
        parts.headers.append(SET_COOKIE, gone);
    }
    for (name, value) in PAGE_HEADERS {
        parts.headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    parts.headers.append(VARY, HeaderValue::from_static("Accept, Accept-Encoding, Accept-Language, Cookie"));
    parts.headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    Ok(Response::from_parts(parts, content))
}

/// What the user administers. Skips the query for anonymous users.
pub(crate) async fn repository_admin(context: &RequestContext) -> Result<RepositoryAdmin, ApiError> {
    if context.caller.subject.is_none() {
        return Ok(RepositoryAdmin::default());
    }
    match context.query_authorized(GetRepositoryAdmin { caller: context.caller.clone() }).await {
        // An index node of an older version does not know. Or the session has just ended, as the page will say.
        Err(IndexError::Unsupported { .. } | IndexError::Refused { refusal: Refusal::Forbidden { .. }, .. }) => {
            Ok(RepositoryAdmin::default())
        }
        repository_admin => Ok(repository_admin?),
    }
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    accepted.split(',').any(|coding| matches!(coding.trim(), "gzip" | "*"))
}

fn compress(content: &[u8]) -> std::io::Result<Bytes> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(content.len() / 4), Compression::fast());
    encoder.write_all(content)?;
    Ok(encoder.finish()?.into())
}

#[derive(Template)]
#[template(path = "error.html")]
struct ErrorPage {
    pub(crate) frame: Frame,
    pub(crate) heading: &'static str,
    pub(crate) message: String,
    /// Where the reader can log in.
    pub(crate) login: Option<String>,
}

fn error_page(context: &PageContext, error: &ApiError) -> Result<axum::response::Response, ApiError> {
    let frame = Frame::new(context);
    let t = frame.language.texts();
    let (status, heading, message) = match error.status {
        // A browser would ask for a password after 401.
        StatusCode::UNAUTHORIZED => (StatusCode::FORBIDDEN, t.login_required, t.login_required_hint.to_owned()),
        StatusCode::NOT_FOUND if context.page.method.is_safe() => {
            (StatusCode::NOT_FOUND, t.not_found, t.not_found_hint.to_owned())
        }
        status => (status, t.failed, error.message.clone()),
    };
    if let Some(cause) = &error.cause {
        tracing::warn!(status = status.as_u16(), error = format!("{cause:#}"), "could not show a page");
    }
    let login = (heading == t.login_required).then(|| login::address(&frame.address));
    let html = ErrorPage { frame, heading, message, login }.render().map_err(|error| internal_error().cause(error))?;
    Ok((status, Html(html)).into_response())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn headers<const N: usize>(all: [(HeaderName, &'static str); N]) -> HeaderMap {
        HeaderMap::from_iter(all.map(|(name, value)| (name, HeaderValue::from_static(value))))
    }

    #[test]
    fn only_browsers_get_pages_at_names_of_images() {
        let (browser, client) = (headers([(ACCEPT, "text/html,*/*;q=0.8")]), headers([(ACCEPT, "*/*")]));
        let is = |path: &str, headers| is_page(&Method::GET, &path.parse().unwrap(), headers);
        for (path, for_browser, for_client) in [
            ("/", true, false),
            ("/team/app:1.4", true, false),
            ("/-/page.css", true, true),
            ("/v2", false, false),
            ("/v2/team/app", false, false),
            ("/v2app", true, false),
            ("/api/v2/", false, false),
        ] {
            assert_eq!((is(path, &browser), is(path, &client)), (for_browser, for_client), "{path}");
        }
        assert!(!is_page(&Method::PUT, &"/team/app".parse().unwrap(), &browser));
    }

    #[test]
    fn only_pages_of_this_registry_can_change_something() {
        for (sent, is_allowed) in [
            (headers([(FETCH_SITE, "same-origin")]), true),
            (headers([(FETCH_SITE, "same-site"), (ORIGIN, "http://r:5000"), (HOST, "r:5000")]), false),
            (headers([(FETCH_SITE, "none")]), false),
            (headers([(ORIGIN, "http://r:5000"), (HOST, "r:5000")]), true),
            (headers([(ORIGIN, "http://r:5001"), (HOST, "r:5000")]), false),
            (headers([(ORIGIN, "null"), (HOST, "r:5000")]), false),
            (headers([(HOST, "r:5000")]), false),
        ] {
            assert_eq!(check_same_origin(None, &sent).is_ok(), is_allowed, "{sent:?}");
        }
        for (origin, is_allowed) in [("https://r", true), ("https://other", false)] {
            let over_http2 = check_same_origin(Some(&Authority::from_static("r")), &headers([(ORIGIN, origin)]));
            assert_eq!(over_http2.is_ok(), is_allowed, "{origin}");
        }
    }
}
