//! How people log in and out: with a password or with a provider. Also how the first administrator is created.

use std::sync::Arc;

use askama::Template;
use axum::extract::{Path, Query};
use axum::response::{IntoResponse, Redirect};
use axum::routing::{get, post};
use axum::{Extension, Form, Router};
use http::header::{HeaderValue, SET_COOKIE};
use serde::Deserialize;

use super::cookies::{self, PENDING_LOGIN_COOKIE, cookie, set_cookie};
use super::forms::{go_to, own_path};
use super::frame::Frame;
use super::texts::{Texts, fill};
use super::{PageError, PageResult, Visit, Visitor, page};
use crate::api_error::ApiError;
use crate::login::authenticate::session::NewSession;
use crate::login::authenticate::{AuthError, Credentials};
use crate::login::page_login::PendingLogin;
use crate::request_context::RequestContext;
use roadstead_api::accounts::{CreateFirstAdmin, TakeFirst};
use roadstead_index::IndexError;
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind};
use roadstead_protocol::access::messages::{GetFirstAdministratorStatus, RequestedPermission, SessionIdentity};

/// How long a login with a provider can take, in seconds.
const PENDING_LOGIN_SECONDS: u64 = 600;

pub fn routes() -> Router {
    Router::new()
        .route("/-/login", get(show).post(log_in))
        .route("/-/login/{provider}", get(begin))
        .route("/-/callback", get(complete))
        .route("/-/logout", post(log_out))
        .route("/-/first-administrator", post(take_first))
}

/// The address of the login page, which leads back to `next`.
pub fn address(next: &str) -> String {
    with_next("/-/login", next)
}

fn with_next(path: &str, next: &str) -> String {
    let query = form_urlencoded::Serializer::new(String::new()).append_pair("next", next).finish();
    format!("{path}?{query}")
}

#[derive(Template)]
#[template(path = "login.html")]
struct LoginPage {
    frame: Frame,
    t: &'static Texts,
    next: String,
    /// The addresses of the providers, with their names.
    providers: Vec<(String, String)>,
    error: Option<&'static str>,
    /// Whether the password stays between the browser and the registry.
    is_private: bool,
    /// Whether nobody administers the registry yet.
    is_new: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Next {
    next: String,
}

async fn show(Extension(visit): Visitor, Query(Next { next }): Query<Next>) -> PageResult {
    login_page(&visit, next, None).await
}

async fn login_page(visit: &Visit, next: String, error: Option<fn(&Texts) -> &'static str>) -> PageResult {
    let app = &visit.context.app;
    let frame = Frame::new(visit);
    let t = frame.language.texts();
    let names = app.auth.page_login(&app.index).providers().await.map_err(ApiError::from)?;
    let provider = |name: String| (with_next(&format!("/-/login/{name}"), &next), fill(t.log_in_with, &name));
    let first = app.index.query(GetFirstAdministratorStatus).await.map_err(ApiError::from)?;
    page(&LoginPage {
        providers: names.into_iter().map(provider).collect(),
        error: error.map(|text| text(t)),
        is_private: visit.request.origin.is_private(),
        is_new: first.administrators == 0,
        next,
        t,
        frame,
    })
}

#[derive(Deserialize)]
struct LoginForm {
    name: String,
    password: String,
    #[serde(default)]
    next: String,
}

async fn log_in(Extension(visit): Visitor, Form(form): Form<LoginForm>) -> PageResult {
    let LoginForm { name, password, next } = form;
    if !visit.request.origin.is_private() {
        return login_page(&visit, next, None).await;
    }
    match check_password(&visit, name.trim(), password).await {
        Ok(caller) => start(&visit, session_of(caller, &visit), &next).await,
        Err(AuthError::Wrong) => login_page(&visit, next, Some(|t| t.wrong_password)).await,
        Err(error) => Err(ApiError::from(error).into()),
    }
}

/// Checks the password of a person. Tokens are for programs.
pub async fn check_password(visit: &Visit, name: &str, password: String) -> Result<Caller, AuthError> {
    let app = &visit.context.app;
    let credentials = Credentials::Basic { name: name.to_owned(), secret: password };
    let everyone = app.config.access.anonymous_access();
    let authenticate = || app.auth.authenticate(&app.index, &credentials, everyone, visit.context.client_address());
    let mut found = authenticate().await?;
    // A cached result can be from before the password was changed, also to the same one.
    if let Some(cache_key) = found.cache_key {
        let context = RequestContext::new(Arc::clone(app), found.caller.clone(), true);
        match context.authorize(RequestedPermission::Nothing, true).await {
            Err(IndexError::Refused { .. }) => {
                app.auth.invalidate(cache_key);
                found = authenticate().await?;
            }
            Err(error) => return Err(error.into()),
            Ok(_) => {}
        }
    }
    let is_password = match &found.caller.proof {
        Some(AccountCredentials { by, .. }) => matches!(by, CredentialKind::Password(_)),
        None => found.caller.subject.is_some() && found.caller.vouched.is_none() && found.caller.limits.is_none(),
    };
    if is_password { Ok(found.caller) } else { Err(AuthError::Wrong) }
}

fn session_of(caller: Caller, visit: &Visit) -> NewSession {
    let Caller { subject, name, groups, proof, vouched, .. } = caller;
    let identity =
        SessionIdentity { subject: subject.unwrap_or_default(), name, groups: (*groups).clone(), proof, vouched };
    NewSession { identity, ends: None, refresh_token: None, from: visit.context.client_address() }
}

/// Starts a session and redirects to `next`.
async fn start(visit: &Visit, session: NewSession, next: &str) -> PageResult {
    let app = &visit.context.app;
    let secret = app.auth.start_session(&app.index, session).await.map_err(ApiError::from)?;
    go_to(next, cookies::set_session(Some(&secret), visit.request.origin.is_https()))
}

async fn log_out(Extension(visit): Visitor) -> PageResult {
    if let Some(id) = &visit.context.caller.session {
        let app = &visit.context.app;
        app.auth.end_session(&app.index, id).await.map_err(ApiError::from)?;
    }
    go_to("/", cookies::set_session(None, visit.request.origin.is_https()))
}

fn callback(visit: &Visit) -> String {
    format!("{}/-/callback", visit.request.origin)
}

/// Redirects to the OIDC provider.
async fn begin(Extension(visit): Visitor, Path(name): Path<String>, Query(Next { next }): Query<Next>) -> PageResult {
    let app = &visit.context.app;
    let next = own_path(&next).to_owned();
    let (address, pending) =
        app.auth.page_login(&app.index).begin(&name, &callback(&visit), next).await.map_err(ApiError::from)?;
    let mut response = Redirect::to(&address).into_response();
    let cookie = set_cookie(PENDING_LOGIN_COOKIE, &pending.to_text(), PENDING_LOGIN_SECONDS);
    response.headers_mut().extend(cookie.map(|cookie| (SET_COOKIE, cookie)));
    Ok(response)
}

/// The provider has sent the browser back.
async fn complete(Extension(visit): Visitor) -> PageResult {
    let app = &visit.context.app;
    let pending = cookie(&visit.headers, PENDING_LOGIN_COOKIE).and_then(PendingLogin::parse);
    let lost = || ApiError::from(crate::login::page_login::PageLoginError::State);
    let pending = pending.ok_or_else(lost)?;
    let query = visit.request.uri.query().unwrap_or_default();
    let login = app.auth.page_login(&app.index);
    let person = login.complete(&pending, &callback(&visit), query).await.map_err(ApiError::from)?;
    let mut response = start(&visit, person.into_session(visit.context.client_address()), &pending.next).await?;
    let forget: Option<HeaderValue> = set_cookie(PENDING_LOGIN_COOKIE, "", 0);
    response.headers_mut().extend(forget.map(|cookie| (SET_COOKIE, cookie)));
    Ok(response)
}

/// Creates the first administrator, who is logged in then.
async fn take_first(Extension(visit): Visitor, Form(form): Form<TakeFirst>) -> PageResult {
    let take = TakeFirst { token: form.token.trim().to_owned(), name: form.name.trim().to_owned(), ..form };
    let (name, password) = (take.name.clone(), take.password.clone());
    visit.send(CreateFirstAdmin {}, take).await?;
    let caller =
        check_password(&visit, &name, password).await.map_err(|error| PageError::from(ApiError::from(error)))?;
    start(&visit, session_of(caller, &visit), "/").await
}
