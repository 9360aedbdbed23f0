//! What all pages of the web UI have in common. Their addresses are names of images: `/team/app:1.4`. All others begin with `/-/`, which no
//! name does.
//!
//! `http` identifies the caller and passes requests to [`respond`]. Pages show what the endpoints of [`crate::api`] return, and need
//! neither scripts nor other hosts.
//!
//! Every form follows four rules:
//!
//! 1. It changes only what is still as the page showed it ([`Submission::check_shown`]), and takes effect once ([`forms::repetition`]).
//! 2. It asks before it removes something, or changes more than its button says ([`PageContext::confirm`]).
//! 3. Its notice says what the index has answered ([`notice::Done`]).
//! 4. After a mistake it is shown again, with its input and the message at its field ([`forms::markup`], [`AtField`]).

mod assets;
pub(crate) mod cookies;
pub(crate) mod documents;
mod error;
pub(crate) mod forms;
pub(crate) mod frame;
pub(crate) mod help;
pub(crate) mod login;
pub(crate) mod markdown;
pub(crate) mod notice;
pub(crate) mod queries;
pub(crate) mod questions;
mod response;
pub(crate) mod rules;
pub(crate) mod texts;

use std::str::FromStr;
use std::sync::Arc;

use askama::Template;
use axum::extract::Query;
use axum::response::{Html, IntoResponse, Redirect};
use axum::routing::{get, post};
use axum::{Extension, Router};
use http::header::{ACCEPT, ACCEPT_LANGUAGE, HOST, HeaderName, ORIGIN};
use http::uri::Authority;
use http::{HeaderMap, Method, StatusCode, Uri};
use serde::de::DeserializeOwned;

use crate::api::{ApiContext, Handler};
pub use cookies::session as session_cookie;
use cookies::{LANGUAGE_COOKIE, cookie};
pub(crate) use error::{AtField, PageError, not_found};
use forms::submission::Submission;
use questions::Question;
pub use response::respond;
use roadstead_api::origin::Origin;
use roadstead_core::api_error::{ApiError, forbidden, internal_error};
use roadstead_core::request_context::RequestContext;
use roadstead_index::IndexError;
use roadstead_protocol::access::delegation::RepositoryAdmin;
use roadstead_protocol::access::messages::GetRepositoryAdmin;
use roadstead_protocol::command::Refusal;
use roadstead_types::message;
use texts::{Language, Texts, fill};

/// The rows of a page.
pub const PAGE_ROWS: usize = 100;

pub const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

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
    pub fn is_for_all(&self) -> bool {
        self.is_asset() || ["/-/login", "/-/help/"].iter().any(|prefix| self.uri.path().starts_with(prefix))
    }

    /// Whether it is one of the pages below `/-/{section}`.
    pub fn is_in_section(&self, section: &str) -> bool {
        self.uri.path().strip_prefix("/-/").is_some_and(|rest| rest.split('/').next() == Some(section))
    }
}

/// A request with its caller, as the handlers of the web UI see it.
#[derive(Debug)]
pub(crate) struct PageContext {
    pub(crate) request: RequestContext,
    pub(crate) headers: Arc<HeaderMap>,
    pub(crate) page: OpenedPage,
    pub(crate) form: Submission,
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

    /// The address of the page with its query. A page that a form has returned has none of its own, and has that of the form.
    pub(crate) fn address(&self) -> String {
        let address = if self.page.method.is_safe() {
            self.page.uri.path_and_query().map(ToString::to_string)
        } else {
            self.form.page.clone()
        };
        address.unwrap_or_else(|| "/".to_owned())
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
        // A handler that has no better question before a removal gets this one.
        if !self.page.method.is_safe() && self.form.confirmed.is_empty() && E::route().method == Method::DELETE {
            self.confirm(Question::of(fill(self.texts().effects.removes, request.subject().unwrap_or_default())))?;
        }
        Ok(self.api().call(request, body).await?)
    }
}

pub(crate) type PageExtension = Extension<Arc<PageContext>>;

/// Parses a part of the address of a page. If it is invalid, there is no such page.
pub(crate) fn parse_address<T: FromStr>(text: &str) -> Result<T, PageError> {
    text.parse().map_err(|_| not_found())
}

/// Below its feature level, a list is empty.
pub(crate) fn if_enabled<T>(objects: Result<Vec<T>, PageError>) -> Result<Vec<T>, PageError> {
    objects.or_else(|error| if error.status == StatusCode::NOT_IMPLEMENTED { Ok(Vec::new()) } else { Err(error) })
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
    Err(forbidden(message!(
        "this change was not requested by a page of this registry; open the page again and repeat it",
        "這項變更不是由這個 registry 的頁面送出；請重新開啟頁面再試一次"
    )))
}

/// What the user administers. Skips the query for anonymous users.
pub(crate) async fn repository_admin(context: &RequestContext) -> Result<RepositoryAdmin, ApiError> {
    if context.caller.subject.is_none() {
        return Ok(RepositoryAdmin::default());
    }
    match context.query_authorized(GetRepositoryAdmin { caller: context.caller.clone() }).await {
        // The session has just ended, as the page will say.
        Err(IndexError::Refused { refusal: Refusal::Forbidden { .. }, .. }) => Ok(RepositoryAdmin::default()),
        repository_admin => Ok(repository_admin?),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use http::HeaderValue;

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
