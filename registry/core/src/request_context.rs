//! [`RequestContext`]: a request with its caller. Handlers and the push path access the index only through it, so every
//! query and every change carries its caller. The index authorizes it in the view that answers the query, or in the
//! entry that applies the change.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::time::Instant;

use crate::app::App;
use crate::login::authenticate::CONFIRMED_PERMISSION_TTL;
use roadstead_api::origin::Host;
use roadstead_config::AnonymousAccess;
use roadstead_index::IndexError;
use roadstead_index::client::QueryAnswer;
use roadstead_index::state::query::{Query, RepositoryQuery};
use roadstead_protocol::access::caller::{Caller, Denial};
use roadstead_protocol::access::messages::{
    Authorize, Authorized, AuthorizedAnswer, AuthorizedQuery, RequestedPermission, VisibleRepositories,
};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::command::{Command, OnBehalf, Outcome, Refusal};
use roadstead_protocol::query::Page;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// A request with its caller.
#[derive(Debug)]
pub struct RequestContext {
    pub app: Arc<App>,
    pub caller: Caller,
    /// The credentials must be valid at the moment of each query, so an older view of the index is not enough.
    pub is_strict: bool,
    /// The host that the client has addressed. Only known for the API and the web UI.
    pub host: Option<Box<Host>>,
    /// Whether the client has used HTTPS, to this process or to a proxy before it. Only known for the API.
    pub is_https: bool,
    /// The feature level in force; 0 until it is known.
    level: AtomicU32,
    /// See [`Self::internal`].
    is_internal: bool,
}

/// The error for a denied request.
pub fn denied(denial: Denial) -> IndexError {
    IndexError::Refused { command: "request", refusal: Refusal::Forbidden { denial } }
}

impl RequestContext {
    pub fn new(app: Arc<App>, caller: Caller, is_strict: bool) -> Self {
        Self { app, caller, is_strict, host: None, is_https: false, level: AtomicU32::new(0), is_internal: false }
    }

    /// For work of the registry itself that takes the path of a push. [`Self::query`] and [`Self::submit`] need no permission.
    pub fn internal(app: Arc<App>, subject: String) -> Self {
        let caller =
            Caller { subject: Some(subject), ..Caller::anonymous(AnonymousAccess::Nothing, None, app.index.time()) };
        Self { is_internal: true, ..Self::new(app, caller, false) }
    }

    /// A copy for work that continues after the client has disconnected.
    #[must_use]
    pub fn fork(&self) -> Self {
        let level = AtomicU32::new(self.level.load(Ordering::Relaxed));
        Self { app: Arc::clone(&self.app), caller: self.caller.clone(), host: self.host.clone(), level, ..*self }
    }

    /// Whether the caller has fewer permissions than anonymous callers usually have, because of the host name in the request.
    pub fn lacks_loopback_default(&self) -> bool {
        self.caller.everyone < self.app.auth.everyone.last_known()
    }

    /// The caller, for work that goes on long after the request began. The first administrator may have closed the registry since.
    pub async fn current_caller(&self) -> Result<Caller, IndexError> {
        let everyone = self.app.auth.everyone.current(&self.app.index).await?;
        Ok(Caller { everyone: everyone.min(self.caller.everyone), ..self.caller.clone() })
    }

    /// The caller's subject, for the history of tags and the audit log. `None` means anonymous.
    pub fn subject(&self) -> Option<&str> {
        self.caller.subject.as_deref()
    }

    /// The address of the client.
    pub fn client_address(&self) -> IpAddr {
        self.caller.from.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))
    }

    /// Queries a repository. The index denies the query if the caller lacks the permission.
    pub async fn query<Q: RepositoryQuery>(&self, query: Q) -> Result<Q::Answer, IndexError> {
        if self.is_internal {
            return Box::pin(self.app.index.query(query)).await;
        }
        self.query_authorized(AuthorizedQuery { caller: self.caller.clone(), is_strict: self.is_strict, query }).await
    }

    /// Like [`Self::query`]. Without a quorum, content that was found by its digest is returned as well, marked as
    /// stale.
    pub async fn query_allow_stale<Q: RepositoryQuery>(&self, query: Q) -> Result<QueryAnswer<Q::Answer>, IndexError> {
        let query = AuthorizedQuery { caller: self.caller.clone(), is_strict: self.is_strict, query };
        let QueryAnswer { answer, stale } = self.app.index.query_allow_stale(query).await?;
        Ok(QueryAnswer { answer: answer.map_err(denied)?, stale })
    }

    /// The repositories after `last` that the caller can pull.
    pub async fn repositories(&self, last: Option<String>, limit: usize) -> Result<Page<RepositoryName>, IndexError> {
        let mut page = Page { items: Vec::new(), more: false };
        let mut after = last;

        // In steps, so that a list in which the caller can see little ends soon after the caller has left.
        loop {
            let caller = self.caller.clone();
            let rest = limit - page.items.len();
            let query = VisibleRepositories { caller, last: after, limit: rest, in_steps: true };
            let step = self.query_authorized(query).await?;

            page.items.extend(step.items);
            page.more = step.more;
            after = step.examined;
            if after.is_none() {
                return Ok(page);
            }
        }
    }

    /// Runs a query that authorizes the caller itself.
    pub async fn query_authorized<T, Q: Query<Answer = AuthorizedAnswer<T>>>(&self, query: Q) -> Result<T, IndexError> {
        self.app.index.query(query).await?.map_err(denied)
    }

    /// Whether the caller has a permission. If `is_strict`, the view of the index must be as new as the query.
    pub async fn authorize(&self, asks: RequestedPermission, is_strict: bool) -> Result<Authorized, IndexError> {
        let authorized = self.query_authorized(Authorize { caller: self.caller.clone(), asks, is_strict }).await?;
        self.level.store(authorized.level, Ordering::Relaxed);
        Ok(authorized)
    }

    /// Whether the caller's credentials are still valid. Without a quorum, an index node answers with what it knows.
    pub async fn check_credentials(&self) -> Result<(), IndexError> {
        let query =
            Authorize { caller: self.caller.clone(), asks: RequestedPermission::Nothing, is_strict: self.is_strict };
        self.app.index.query_allow_stale(query).await?.answer.map(drop).map_err(denied)
    }

    /// Checks a permission before a change is submitted, so that callers without it, even anonymous ones, cannot fill
    /// the log. The decision itself is made when the change is applied. So a recent result is good enough, which saves
    /// a round trip to an index node.
    pub async fn precheck(&self, verb: Verb, repository: &RepositoryName) -> Result<(), IndexError> {
        let caller = (!self.is_strict).then(|| Caller { from: None, at: Time::default(), ..self.caller.clone() });
        let cache_key = caller.and_then(|caller| serde_json::to_vec(&(caller, verb, repository)).ok());
        let confirmed_permissions = &self.app.auth.confirmed_permissions;
        if let Some((level, confirmed_at)) =
            cache_key.as_ref().and_then(|cache_key| confirmed_permissions.get(cache_key))
            && confirmed_at.elapsed() < CONFIRMED_PERMISSION_TTL
        {
            self.level.store(level, Ordering::Relaxed);
            return Ok(());
        }

        let level = self.authorize(RequestedPermission::On(verb, repository.clone()), self.is_strict).await?.level;
        if let Some(cache_key) = cache_key {
            confirmed_permissions.insert(cache_key, (level, Instant::now()));
        }
        Ok(())
    }

    /// The feature level in force, queried once for each request.
    pub async fn level(&self) -> Result<u32, IndexError> {
        match self.level.load(Ordering::Relaxed) {
            0 if self.is_internal => self.app.index.level().await,
            0 => Ok(self.authorize(RequestedPermission::Nothing, self.is_strict).await?.level),
            known => Ok(known),
        }
    }

    /// Submits a command. It is applied only if the caller has the permission at that moment.
    pub async fn submit(&self, command: Command) -> Result<Outcome, IndexError> {
        Ok(self.submit_with_warnings(command).await?.0)
    }

    /// Also returns what gates in the mode `Warn` would have refused.
    pub async fn submit_with_warnings(&self, command: Command) -> Result<(Outcome, Vec<Message>), IndexError> {
        if self.is_internal {
            return self.app.admission().submit(self.subject(), command).await;
        }

        // Unless the request has asked the index already, this keeps revoked credentials out of the log.
        self.level().await?;

        let caller = self.current_caller().await?;
        let command = Command::OnBehalf(Box::new(OnBehalf { caller, command }));
        self.app.admission().submit(self.subject(), command).await
    }
}
