//! `/token`: issues bearer tokens to authenticated and to anonymous callers.
//!
//! It supports both forms of the token specification of distribution: `GET` with Basic authentication, and the OAuth 2
//! `POST`. Scopes that the caller may not have are omitted from the token without an error, so that the response does
//! not reveal what exists.

use std::time::Duration;

use http::header::{CACHE_CONTROL, HeaderValue};
use http::{HeaderMap, Response};
use serde::Serialize;

use super::action::Action;
use super::response::{self, HandlerResult};
use super::service::Services;
use super::stages::admit::admit;
use super::{RequestSource, access, mirror_names, preload_names, read_body_if_it_fits};
use crate::features::mirrors::definitions::ActiveMirrors;
use roadstead_core::api_error::{ApiError, bad_request, forbidden, internal_error};
use roadstead_core::app::App;
use roadstead_core::app::audit_log::AuditedCaller;
use roadstead_core::login::authenticate::{AuthError, Authentication, Credentials, parse_credentials};
use roadstead_core::login::bearer_token::{Claims, TokenScope};
use roadstead_core::login::ldap;
use roadstead_core::push::receive::RequestBody;
use roadstead_index::IndexError;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::{Allowed, Authorize, RequestedPermission};
use roadstead_protocol::access::policy::{Verb, Verbs};
use roadstead_protocol::scan::SCANNER_SUBJECT;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time;
use roadstead_types::time::Time;

/// How long a token is valid.
pub const TOKEN_TTL_SECONDS: u64 = 300;
/// How long a token is valid for callers that only an external issuer knows, and without a quorum. The token
/// specification of distribution allows no shorter time, and clients assume a minute if it is shorter.
const MIN_TOKEN_TTL_SECONDS: u64 = 60;
/// The token of anonymous callers while no signing key is available.
const ANONYMOUS_TOKEN: &str = "anonymous";
/// The maximum number of scopes in a request, and the maximum size of its form.
const MAX_SCOPES: usize = 64;
const MAX_TOKEN_FORM_BYTES: usize = 64 << 10;
/// How long a client may take to send the form. It has not authenticated yet, so it must not hold a connection for
/// long.
const TOKEN_FORM_TIMEOUT: Duration = Duration::from_secs(10);
const TOKEN_EXCHANGE_GRANT: &str = "urn:ietf:params:oauth:grant-type:token-exchange";
const ACCESS_TOKEN_TYPE: &str = "urn:ietf:params:oauth:token-type:access_token";

#[derive(Serialize)]
#[allow(clippy::struct_field_names)] // the specification defines them
struct TokenResponse {
    token: String,
    access_token: String,
    token_type: &'static str,
    expires_in: u64,
    issued_at: String,
    /// The granted scopes, which may be fewer than requested. Required by the OAuth 2 form of distribution and by RFC
    /// 8693 §2.2.1.
    scope: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    refresh_token: Option<String>,
    /// RFC 8693 §2.2.1.
    #[serde(skip_serializing_if = "Option::is_none")]
    issued_token_type: Option<&'static str>,
}

/// The parameters of a token request, from the query or the form.
#[derive(Debug, Default, PartialEq, Eq)]
struct TokenRequest {
    service: Option<String>,
    scopes: Vec<TokenScope>,
    grant_type: Option<String>,
    username: Option<String>,
    password: Option<String>,
    refresh_token: Option<String>,
    subject_token: Option<String>,
}

impl TokenRequest {
    fn parse(text: &[u8]) -> Result<Self, ApiError> {
        let mut request = Self::default();
        let mut scopes = Vec::new();
        for (name, value) in form_urlencoded::parse(text) {
            let value = value.into_owned();
            match name.as_ref() {
                // Clients send several scopes as several parameters, or in one parameter.
                "scope" => scopes.extend(value.split_ascii_whitespace().map(str::to_owned)),
                "service" => request.service = Some(value),
                "grant_type" => request.grant_type = Some(value),
                "username" => request.username = Some(value),
                "password" => request.password = Some(value),
                "subject_token" => request.subject_token = Some(value),
                "refresh_token" => request.refresh_token = Some(value),
                _ => {}
            }
        }

        if scopes.len() > MAX_SCOPES {
            return Err(bad_request("a request may have at most 64 scopes; request fewer"));
        }
        request.scopes = scopes.iter().filter_map(|scope| TokenScope::parse(scope)).collect();
        Ok(request)
    }

    /// The credentials in an OAuth 2 form.
    fn credentials(&self) -> Result<Credentials, ApiError> {
        match (self.grant_type.as_deref(), &self.username, &self.password, &self.refresh_token) {
            (Some("password"), Some(name), Some(secret), _) => {
                Ok(Credentials::Basic { name: name.clone(), secret: secret.clone() })
            }
            // A token of this registry is its own refresh token. It is valid until it expires or is revoked.
            (Some("refresh_token"), _, _, Some(token)) => Ok(Credentials::Bearer(token.clone())),
            (Some("password" | "refresh_token"), ..) => Err(bad_request(
                "grant_type=password requires username and password, grant_type=refresh_token requires refresh_token",
            )),
            // RFC 8693: exchanges a token of a trusted issuer for one of this registry.
            (Some(TOKEN_EXCHANGE_GRANT), ..) => match &self.subject_token {
                Some(token) => Ok(Credentials::Bearer(token.clone())),
                None => Err(bad_request("a token exchange requires subject_token")),
            },
            _ => Err(bad_request(
                "unknown grant_type; use password, refresh_token or urn:ietf:params:oauth:grant-type:token-exchange",
            )),
        }
    }
}

/// Answers a request for a token.
pub async fn issue(
    (services, mirrors): (&Services, &ActiveMirrors),
    headers: &HeaderMap,
    query: Option<&str>,
    post: bool,
    body: RequestBody,
    source: &RequestSource,
    audited: &mut AuditedCaller,
) -> HandlerResult {
    let app = &*services.app;
    let (mut request, credentials) = if post {
        let form = tokio::time::timeout(TOKEN_FORM_TIMEOUT, read_body_if_it_fits(body, MAX_TOKEN_FORM_BYTES))
            .await
            .map_err(|_| bad_request("the client sent the form too slowly"))?
            .map_err(|_| bad_request("the form ended early; send it again"))?
            .ok_or_else(|| bad_request("the form is larger than 64 KiB"))?;
        let request = TokenRequest::parse(&form)?;
        let credentials = request.credentials()?;
        (request, credentials)
    } else {
        (TokenRequest::parse(query.unwrap_or_default().as_bytes())?, parse_credentials(headers)?)
    };

    // Clients name the repository as in the path, which may lack `library/` or have the suffix of preloads.
    for scope in &mut request.scopes {
        if let Some((name, _)) = scope.repository_verbs() {
            let name = preload_names::without_suffix(&name).unwrap_or(name);
            scope.name = super::groups::routed_scope(mirrors, query, &name)
                .unwrap_or_else(|| mirror_names::canonical(mirrors, &name))
                .to_string();
        }
    }

    let service = &app.index.cluster().id;
    if request.service.as_ref().is_some_and(|requested| requested != service) {
        return Err(bad_request("unknown service; use the service that the WWW-Authenticate challenge names"));
    }

    audited.record_name(&credentials);
    audited.scope = request.scopes.iter().find_map(TokenScope::repository_verbs).map(|(name, _)| name);
    let credentials = if credentials.is_placeholder() && !post { Credentials::None } else { credentials };
    let Granted { mut authentication, access, is_stale } =
        grant_access(app, &credentials, &request.scopes, source).await?;
    audited.known.clone_from(&authentication.caller.subject);
    admit(services, &authentication.caller, &Action::IssueToken { post }).await?;

    if authentication.caller.subject.as_deref() == Some(SCANNER_SUBJECT) {
        return Err(forbidden("the token of a scan cannot be renewed"));
    }
    let is_nothing = !request.scopes.is_empty() && access.iter().all(TokenScope::is_catalog);
    if is_nothing && authentication.caller.everyone < app.auth.everyone.last_known() {
        return Err(ApiError::unknown_host());
    }

    ldap::fit_into_token(&app.index, &mut authentication.caller).await.map_err(AuthError::from)?;
    let key = match app.auth.signing_key(&app.index).await {
        Ok(key) => Some(key),
        Err(AuthError::Index(IndexError::Unavailable { .. }) | AuthError::UnreadableKey)
            if authentication.caller.subject.is_none() =>
        {
            None
        }
        Err(error) => return Err(error.into()),
    };

    let now = app.index.time();
    let expires_in = if is_stale { MIN_TOKEN_TTL_SECONDS } else { ttl_seconds(&authentication, now) };
    let scope = access.iter().filter_map(scope).collect::<Vec<_>>().join(" ");
    let claims = Claims::new(service, authentication.caller, access, now, expires_in)
        .map_err(|error| internal_error().cause(error))?;
    let token = key.map_or_else(|| Ok(ANONYMOUS_TOKEN.to_owned()), |key| claims.sign(&key));
    let token = token.map_err(|error| internal_error().cause(error))?;

    let is_exchange = request.grant_type.as_deref() == Some(TOKEN_EXCHANGE_GRANT);
    let refresh_token = match credentials {
        Credentials::Bearer(_) if is_exchange => None,
        Credentials::Bearer(token) => Some(token),
        Credentials::Basic { .. } | Credentials::Session(_) | Credentials::None => None,
    };
    let issued = TokenResponse {
        access_token: token.clone(),
        token,
        token_type: "Bearer",
        expires_in,
        issued_at: time::rfc3339(now),
        scope,
        refresh_token,
        issued_token_type: is_exchange.then_some(ACCESS_TOKEN_TYPE),
    };

    let builder = Response::builder().header(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response::json(response::mark_stale(builder, is_stale), "application/json", &issued)
}

/// The caller, and the scopes that it gets.
struct Granted {
    authentication: Authentication,
    access: Vec<TokenScope>,
    /// Whether the permissions come from the state before the quorum was lost.
    is_stale: bool,
}

/// Identifies the caller and determines the scopes that it may have. If a cached password check is out of date, it is
/// repeated.
async fn grant_access(
    app: &App,
    credentials: &Credentials,
    scopes: &[TokenScope],
    source: &RequestSource,
) -> Result<Granted, ApiError> {
    let requested: Vec<_> = scopes.iter().filter_map(TokenScope::repository_verbs).collect();
    let mut round = 1;
    loop {
        let mut authentication = access::identify(app, credentials, source).await?;
        // A bearer token cannot be exchanged for another one; otherwise it could be renewed forever.
        if matches!(credentials, Credentials::Bearer(_)) && !authentication.is_strict {
            return Err(AuthError::Wrong.into());
        }

        let may_need = || requested.iter().map(|(name, verbs)| (Some(name.clone()), *verbs)).collect();
        app.auth.add_cluster_grants(&mut authentication.caller, may_need).await?;

        let query = Allowed { caller: authentication.caller.clone(), wanted: requested.clone() };
        let answer = match app.index.query(query).await {
            Err(error @ IndexError::Unavailable { .. }) => {
                let access = pulls_without_quorum(app, &authentication.caller, &requested).await.ok_or(error)?;
                return Ok(Granted { authentication, access, is_stale: true });
            }
            answer => answer?,
        };

        match (answer, authentication.cache_key) {
            (Ok(allowed), _) => {
                let mut access: Vec<_> = allowed
                    .iter()
                    .filter(|(_, verbs)| !verbs.is_empty())
                    .map(|(name, verbs)| TokenScope::for_repository(name, *verbs))
                    .collect();
                if scopes.iter().any(TokenScope::is_catalog) {
                    match &authentication.caller.limits {
                        None => access.push(TokenScope::catalog()),
                        // A token from a restricted token must not show more than that one.
                        Some(limits) => access.extend(TokenScope::catalog_for(&limits.grants)),
                    }
                }

                return Ok(Granted { authentication, access, is_stale: false });
            }
            (Err(_), Some(cache_key)) if round < access::MAX_AUTH_ATTEMPTS => {
                app.auth.invalidate(cache_key);
                round += 1;
            }
            (Err(denial), _) => {
                let error = roadstead_core::error_mapping::denial_error(denial);
                access::log_rejected_login(&authentication.caller, &error);
                return Err(error);
            }
        }
    }
}

/// What a caller may pull without a quorum, according to the copy of accounts and policies on an index node. This
/// allows pulls by digest. `None` means that the caller has none of the wanted permissions, as far as known.
async fn pulls_without_quorum(
    app: &App,
    caller: &Caller,
    requested: &[(RepositoryName, Verbs)],
) -> Option<Vec<TokenScope>> {
    let is_allowed = async |asks: RequestedPermission| {
        let query = Authorize { caller: caller.clone(), asks, is_strict: false };
        app.index.query_allow_stale(query).await.is_ok_and(|answer| answer.answer.is_ok())
    };

    if requested.is_empty() {
        return is_allowed(RequestedPermission::Nothing).await.then(Vec::new);
    }

    let pulls = requested.iter().filter(|(_, verbs)| verbs.has(Verb::Pull)).map(async |(name, _)| {
        is_allowed(RequestedPermission::On(Verb::Pull, name.clone()))
            .await
            .then(|| TokenScope::for_repository(name, Verbs::of([Verb::Pull])))
    });
    let granted: Vec<_> = futures::future::join_all(pulls).await.into_iter().flatten().collect();
    (!granted.is_empty()).then_some(granted)
}

/// A granted access in the form of a scope. `None` for access that only this registry interprets.
fn scope(access: &TokenScope) -> Option<String> {
    let is_known = !access.actions.is_empty() && (access.is_catalog() || access.repository_verbs().is_some());
    is_known.then(|| format!("{}:{}:{}", access.kind, access.name, access.actions.join(",")))
}

/// How long a token is valid, in seconds. It does not outlive the credentials by more than a minute. A caller that the
/// index does not know gets a short time, because the index cannot authorize it again at each request.
fn ttl_seconds(authentication: &Authentication, now: Time) -> u64 {
    let caller = &authentication.caller;
    let is_external = caller.subject.is_some() && caller.proof.is_none() && caller.issuer_version.is_none();
    let lifetime = if is_external { MIN_TOKEN_TTL_SECONDS } else { TOKEN_TTL_SECONDS };
    authentication
        .expires
        .map_or(lifetime, |expires| expires.saturating_sub(now.0 / 1000).clamp(MIN_TOKEN_TTL_SECONDS, lifetime))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn scopes_are_parsed_in_the_form_of_each_client() {
        let scopes = |text: &str| TokenRequest::parse(text.as_bytes()).unwrap().scopes;
        let expected = vec![
            TokenScope {
                kind: "repository".into(),
                name: "a/b".into(),
                actions: vec!["pull".into(), "push".into()],
                verbs: None,
            },
            TokenScope { kind: "repository".into(), name: "c".into(), actions: vec!["pull".into()], verbs: None },
        ];
        assert_eq!(scopes("scope=repository:a/b:pull,push&scope=repository:c:pull&service=x"), expected);
        assert_eq!(scopes("scope=repository%3Aa%2Fb%3Apull%2Cpush+repository%3Ac%3Apull"), expected);
        assert_eq!(scopes("scope=repository(plugin):c:pull"), expected[1..]);
        assert!(scopes("scope=&scope=nothing&scope=a:b").is_empty());
        let many = "scope=repository:a:pull&".repeat(65);
        assert!(TokenRequest::parse(many.as_bytes()).is_err());
    }

    #[test]
    fn a_form_has_credentials_or_the_error_names_what_is_missing() {
        let credentials = |text: &str| TokenRequest::parse(text.as_bytes()).unwrap().credentials();
        let basic = Credentials::Basic { name: "alice".into(), secret: "a b&c".into() };
        assert_eq!(credentials("grant_type=password&username=alice&password=a+b%26c").unwrap(), basic);
        let bearer = Credentials::Bearer("x".into());
        assert_eq!(credentials("grant_type=refresh_token&refresh_token=x").unwrap(), bearer);
        for text in ["", "grant_type=password&username=alice", "grant_type=refresh_token", "grant_type=magic"] {
            assert_eq!(credentials(text).unwrap_err().status, 400, "{text}");
        }
    }
}
