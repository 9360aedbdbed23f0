//! The second stage of a request: finds out who the caller is, and has it [admitted](admit).

use std::sync::Arc;

use http::{HeaderMap, StatusCode};

use super::admit::{admit, challenge_or};
use super::meter;
use super::resolve::ResolvedRequest;
use crate::http::action::Action;
use crate::http::service::Services;
use crate::http::{HandlerContext, RequestSource, access};
use crate::web;
use roadstead_api::origin::Host;
use roadstead_core::api_error::ApiError;
use roadstead_core::app::App;
use roadstead_core::app::audit_log::AuditedCaller;
use roadstead_core::error_mapping::denial_error;
use roadstead_core::login::authenticate::{AuthError, Authentication, Credentials, parse_credentials};
use roadstead_core::request_context::RequestContext;
use roadstead_protocol::access::caller::Denial;

/// The credentials of a request, and what has become of them.
pub(super) struct Login {
    credentials: Credentials,
    /// The credentials were a placeholder, so the caller counts as anonymous.
    was_placeholder: bool,
    /// Set if the last authentication has used a cached result, which may be out of date.
    pub cache_key: Option<[u8; 32]>,
}

impl Login {
    /// Reads the credentials, unless a browser may have added them for the page of another site.
    pub fn read(request: &ResolvedRequest, action: &Action, audited: &mut AuditedCaller) -> Result<Self, ApiError> {
        let ResolvedRequest { headers, source, .. } = request;
        if request.page_origin.is_none() {
            access::reject_cross_site(action, headers, source)?;
        }

        let mut credentials = parse_credentials(headers)?;
        if let (Credentials::None, Some(session)) = (&credentials, access::session_of(action, headers, source)) {
            if !source.is_safe {
                web::check_same_origin(source.authority.as_ref(), headers)?;
            }
            credentials = Credentials::Session(session);
        }

        audited.record_name(&credentials);
        Ok(Self { credentials, was_placeholder: false, cache_key: None })
    }

    /// Checks the credentials, and returns the context in which a handler acts for their owner.
    pub async fn authenticate(
        &mut self,
        services: &Arc<Services>,
        request: &ResolvedRequest,
        action: &Action,
        audited: &mut AuditedCaller,
    ) -> Result<HandlerContext, ApiError> {
        let app = &services.app;
        let ResolvedRequest { headers, source, .. } = request;

        let Authentication { mut caller, is_strict, cache_key, .. } = self.identify(app, source).await?;
        meter::identify(app, request, audited, caller.subject.as_deref());
        if source.needs_login && caller.subject.is_none() {
            return Err(denial_error(Denial::Unauthenticated));
        }
        self.cache_key = cache_key;

        let admission = match admit(services, &caller, action).await {
            Ok(admission) => admission,
            Err(refusal) => {
                let context = RequestContext::new(Arc::clone(app), caller, is_strict);
                return Err(Box::pin(challenge_or(refusal, &context, action)).await);
            }
        };

        app.auth.add_cluster_grants(&mut caller, || access::possible_permissions(action)).await?;
        let mut context = RequestContext::new(Arc::clone(app), caller, is_strict);
        context.host = addressed_host(action, source, headers).map(Box::new);
        context.is_https = matches!(action, Action::Administer(_)) && request.client_origin(app).is_https();

        Ok(HandlerContext {
            context,
            headers: Arc::clone(headers),
            disconnected: source.disconnected.clone(),
            services: Arc::clone(services),
            admission,
            target: source.target.clone(),
        })
    }

    /// A caller with a placeholder, or with a session that has ended, counts as anonymous.
    async fn identify(&mut self, app: &App, source: &RequestSource) -> Result<Authentication, AuthError> {
        loop {
            match access::identify(app, &self.credentials, source).await {
                Err(AuthError::Wrong) if self.credentials.is_placeholder() => self.was_placeholder = true,
                Err(AuthError::Wrong) if matches!(self.credentials, Credentials::Session(_)) => {}
                authentication => return authentication,
            }
            self.credentials = Credentials::None;
        }
    }

    /// Adapts the error of a handler to the way in which the caller has logged in.
    pub fn explain(&self, context: &RequestContext, action: &Action, error: ApiError) -> ApiError {
        let caller = &context.caller;
        access::log_rejected_login(caller, &error);

        match error.status {
            StatusCode::UNAUTHORIZED if self.was_placeholder => AuthError::Wrong.into(),
            _ if context.lacks_loopback_default() => access::convert_unknown_host_error(action, error),
            _ if caller.subject.is_none() && caller.limits.is_some() => access::mark_insufficient_scope(error),
            _ => error,
        }
    }
}

/// The host by which an administrator knows this registry. Pushes and pulls do not need it.
fn addressed_host(action: &Action, source: &RequestSource, headers: &HeaderMap) -> Option<Host> {
    match (action, &source.authority) {
        (Action::OpenPage(page), _) => Some(page.origin.host().clone()),
        (Action::Administer(_), Some(authority)) => Host::parse(authority.as_str()),
        (Action::Administer(_), None) => Host::parse(headers.get(http::header::HOST)?.to_str().ok()?),
        _ => None,
    }
}
