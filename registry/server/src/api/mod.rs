//! The API at `/api/v1/…`, as JSON: accounts, tokens, groups, policies, issuers, quotas, mirrors, retention policies, webhooks and the
//! audit log for administrators; tags, images and events for everyone who may change or see them.
//!
//! The crate `roadstead_api` declares the endpoints, and each has a [`Handler`] in the folder of its feature. The API is served over HTTP
//! to all clients, over RPC to administrators on the host or with a certificate (`calls`), and to the web UI by [`ApiContext::call`].

pub(crate) mod authors;
pub(crate) mod calls;
pub(crate) mod handler;
pub(crate) mod open_registry;
pub mod operation;
mod patterns;
mod policies;
mod teams;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use http::StatusCode;
use roadstead_protocol::access::unknown_names::check_new_name;

pub use handler::{ApiResult, Handler, ResourceHandler};
use roadstead_api::endpoint::Permission;
use roadstead_config::AnonymousAccess;
use roadstead_core::admission::Admission;
use roadstead_core::api_error::{ApiError, Code, bad_request, internal_error, permission_denied};
use roadstead_core::request_context::{RequestContext, denied};
use roadstead_index::state::query::RepositoryQuery;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind as Proven, Denial};
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName, Reach, RepositoryAdmin};
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::{
    AccessChange, AccountKind, AccountView, Allowed, Authorize, AuthorizedQuery, GetRepositoryAdmin, ListAccounts,
    RequestedPermission,
};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Verb, Verbs};
use roadstead_protocol::command::{Command, OnBehalf, Outcome, Refusal};
use roadstead_protocol::query::GetStatus;
use roadstead_protocol::resource::ResourceChange;
use roadstead_store::Store;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;
pub(crate) use teams::check_object_name;

/// The origin of a request.
#[derive(Clone, Copy, Debug)]
pub enum RequestOrigin<'a> {
    /// An administrator with shell access to the host or an administrator certificate. All operations are allowed.
    HostAdministrator,
    /// The operator, for a namespace of the team that is this caller. Only the operations in `teams::is_for_namespaces` have it.
    Team(&'a Caller),
    Client(&'a RequestContext),
}

/// What every operation gets, besides its own parameters.
#[derive(Clone, Copy, Debug)]
pub struct ApiContext<'a> {
    pub index: &'a Index,
    pub store: &'a Arc<dyn Store>,
    pub by: RequestOrigin<'a>,
    /// The permissions of everyone when the request began, for explanations and warnings.
    pub everyone: AnonymousAccess,
    pub config: &'a roadstead_config::Config,
    /// The repositories that the caller administers, if it is no administrator of the registry. Answers have nothing about others.
    pub area: Option<&'a ManagedArea>,
    /// Where that caller has each verb. Answers have nothing from repositories that it cannot pull.
    pub reach: Option<&'a Reach>,
    /// See [`RepositoryAdmin::own`].
    pub own: &'a [ObjectName],
}

impl<'d> ApiContext<'d> {
    /// The context of a client's request.
    pub fn of(request: &'d RequestContext) -> Self {
        Self {
            index: &request.app.index,
            store: &request.app.store,
            by: RequestOrigin::Client(request),
            everyone: request.app.auth.everyone.last_known(),
            config: &request.app.config,
            area: None,
            reach: None,
            own: &[],
        }
    }

    pub(crate) const fn admission(&self) -> Admission<'d> {
        Admission { index: self.index, store: self.store }
    }

    /// Submits a change. The index checks the caller's permission again when it applies the change.
    pub(crate) async fn submit(&self, command: Command) -> Result<Outcome, IndexError> {
        match self.by {
            RequestOrigin::HostAdministrator => Ok(self.admission().submit(Some("machine"), command).await?.0),
            RequestOrigin::Team(caller) => {
                let command = Command::OnBehalf(Box::new(OnBehalf { caller: caller.clone(), command }));
                Ok(self.admission().submit(caller.subject.as_deref(), command).await?.0)
            }
            RequestOrigin::Client(request) => request.submit(command).await,
        }
    }

    pub(crate) async fn change(&self, change: AccessChange) -> Result<Outcome, ApiError> {
        match self.submit(Command::Access(Box::new(change))).await {
            Ok(outcome) => Ok(outcome),
            Err(error) => Err(self.change_error(error).await),
        }
    }

    /// The same for a change that names the state that it replaces.
    pub(crate) async fn change_if_current(&self, change: AccessChange) -> ApiResult {
        match self.submit(Command::Access(Box::new(change))).await {
            Ok(_) => Ok(()),
            Err(IndexError::Refused { refusal: Refusal::Outdated, .. }) => Err(changed_meanwhile()),
            Err(error) => Err(self.change_error(error).await),
        }
    }

    pub(crate) async fn change_resource(&self, change: ResourceChange) -> Result<(), ApiError> {
        self.change(AccessChange::Resource(Box::new(change))).await.map(drop)
    }

    /// The response to a change of access that failed.
    pub(crate) async fn change_error(&self, error: IndexError) -> ApiError {
        if let IndexError::Refused { refusal: Refusal::Forbidden { denial: Denial::Denied }, .. } = error
            && let Ok(Some(repository_admin)) = self.repository_admin().await
        {
            return outside_of(&repository_admin.area);
        }
        error.into()
    }

    /// Queries a repository. The index denies the query if the caller lacks the permission.
    pub(crate) async fn query<Q: RepositoryQuery + Clone>(&self, query: Q) -> Result<Q::Answer, IndexError> {
        match self.by {
            RequestOrigin::HostAdministrator => self.index.query(query).await,
            RequestOrigin::Team(caller) => {
                let query = AuthorizedQuery { caller: caller.clone(), is_strict: true, query };
                Box::pin(self.index.query(query)).await?.map_err(denied)
            }
            RequestOrigin::Client(request) => request.query(query).await,
        }
    }

    /// Checks a permission before a change is submitted, so that callers without it cannot fill the log.
    pub(crate) async fn precheck(&self, verb: Verb, repository: &RepositoryName) -> Result<(), IndexError> {
        match self.by {
            RequestOrigin::HostAdministrator => Ok(()),
            RequestOrigin::Team(caller) => {
                let asks = RequestedPermission::On(verb, repository.clone());
                let authorized = self.index.query(Authorize { caller: caller.clone(), asks, is_strict: true }).await?;
                authorized.map(drop).map_err(denied)
            }
            RequestOrigin::Client(request) => request.precheck(verb, repository).await,
        }
    }

    /// The caller in queries that authorize it themselves. `None` means an administrator on the host.
    pub(crate) fn caller(&self) -> Option<Caller> {
        match self.by {
            RequestOrigin::HostAdministrator => None,
            RequestOrigin::Team(caller) => Some(caller.clone()),
            RequestOrigin::Client(request) => Some(request.caller.clone()),
        }
    }

    /// The feature level in force.
    pub(crate) async fn level(&self) -> Result<u32, IndexError> {
        match self.by {
            RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => Ok(self.index.query(GetStatus).await?.level),
            RequestOrigin::Client(request) => request.level().await,
        }
    }

    /// Refuses a feature until its level is in force.
    pub(crate) async fn check_level(&self, needed: u32) -> ApiResult {
        let in_force = self.level().await?;
        if in_force < needed { Err(Refusal::LevelNotInForce { needed, in_force }.into()) } else { Ok(()) }
    }

    /// Only authenticated callers see the names of accounts.
    pub(crate) fn hides_names(&self) -> bool {
        matches!(self.by, RequestOrigin::Client(request) if request.caller.subject.is_none())
    }

    /// The repositories among `names` whose workloads the caller can see by name: those to which its account can push.
    pub(crate) async fn with_named_workloads(
        &self,
        names: BTreeSet<RepositoryName>,
    ) -> Result<BTreeSet<RepositoryName>, IndexError> {
        let Some(caller) = self.caller() else { return Ok(names) };
        if self.hides_names() || names.is_empty() {
            return Ok(BTreeSet::new());
        }

        let wanted = names.into_iter().map(|name| (name, Verbs::of([Verb::Push]))).collect();
        let allowed = self.index.query(Allowed { caller, wanted }).await?.map_err(denied)?;
        Ok(allowed.into_iter().filter(|(_, verbs)| verbs.has(Verb::Push)).map(|(name, _)| name).collect())
    }

    pub(crate) async fn is_administrator(&self) -> ApiResult<bool> {
        match self.check(&Permission::Administrator).await {
            Ok(()) => Ok(true),
            Err(error) if error.status.is_client_error() => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn shown_name(&self, who: Option<String>) -> Option<String> {
        who.filter(|_| !self.hides_names())
    }

    /// Calls an endpoint, if the caller has its permission.
    pub async fn call<E: Handler>(self, request: E, body: E::Body) -> ApiResult<E::Response> {
        let caller = self.authorize(request.permission(), request.is_for_repository_admins()).await?;
        Box::pin(request.handle(caller.context(), body)).await
    }

    pub(crate) async fn authorize(
        self,
        permission: Permission<'_>,
        is_for_repository_admins: bool,
    ) -> ApiResult<Authorized<'d>> {
        match self.check(&permission).await {
            Ok(()) => Ok(Authorized { context: self, repository_admin: None }),
            Err(error) if error.status == StatusCode::FORBIDDEN && is_for_repository_admins => {
                Ok(Authorized { context: self, repository_admin: Some(self.repository_admin().await?.ok_or(error)?) })
            }
            Err(error) => Err(error),
        }
    }

    /// `None` if the caller manages no repository.
    pub(crate) async fn repository_admin(&self) -> Result<Option<RepositoryAdmin>, ApiError> {
        let Some(caller) = self.caller() else { return Ok(None) };
        let repository_admin = self.index.query(GetRepositoryAdmin { caller }).await?.map_err(denied)?;
        Ok(Some(repository_admin).filter(|repository_admin| !repository_admin.area.is_empty()))
    }

    /// Whether the answer can be about repositories that match a pattern.
    pub(crate) fn shows(&self, pattern: &Pattern) -> bool {
        self.area.is_none_or(|area| area.contains(pattern))
    }

    /// Whether the answer can name a repository: one that the caller manages, and that no rule denies to it.
    pub(crate) fn shows_repository(&self, name: &RepositoryName) -> bool {
        self.shows(&Pattern::exactly(name)) && self.reaches(Verb::Pull, name)
    }

    /// Whether the answer can be about a robot: one that can do something in the caller's repositories, and nothing elsewhere.
    pub(crate) fn shows_account(&self, account: &AccountView) -> bool {
        let is_managed = || {
            account.kind == AccountKind::Robot
                && !account.grants.is_empty()
                && self.shows_object(
                    ObjectKind::Robot,
                    &account.name,
                    account.grants.iter().map(|grant| &grant.repositories),
                )
        };
        self.area.is_none() || is_managed()
    }

    pub(crate) async fn check(&self, permission: &Permission<'_>) -> Result<(), ApiError> {
        let request = match self.by {
            RequestOrigin::HostAdministrator => return Ok(()),
            RequestOrigin::Team(_) if *permission == Permission::Index => return Ok(()),
            RequestOrigin::Team(_) => return Err(permission_denied(administrator_required())),
            RequestOrigin::Client(request) => request,
        };

        let (asks, message) = match permission {
            // The answer would be empty without a reason.
            Permission::Index if request.lacks_loopback_default() => {
                return Err(ApiError::unknown_host());
            }
            Permission::Public | Permission::Index => return Ok(()),
            Permission::HostAccess => return Err(permission_denied(HOST_ACCESS_REQUIRED)),
            Permission::Authenticated if request.caller.subject.is_none() => {
                return Err(denied(Denial::Unauthenticated).into());
            }
            Permission::Authenticated => {
                return Ok(request.authorize(RequestedPermission::Nothing, true).await.map(drop)?);
            }
            Permission::OwnerByPassword(_) if !has_logged_in_by_password(request) => {
                (RequestedPermission::Administrate, PASSWORD_LOGIN_REQUIRED.into())
            }
            Permission::Owner(account) | Permission::OwnerByPassword(account) => {
                (RequestedPermission::Keep((*account).to_owned()), OWNER_REQUIRED.into())
            }
            Permission::Administrator => (RequestedPermission::Administrate, administrator_required()),
            Permission::Scanner => (RequestedPermission::Scan, SCANNER_REQUIRED.into()),
        };

        match request.authorize(asks, true).await {
            Err(IndexError::Refused { refusal: Refusal::Forbidden { denial: Denial::Denied }, .. }) => {
                Err(permission_denied(message))
            }
            answer => Ok(answer.map(drop)?),
        }
    }
}

const HOST_ACCESS_REQUIRED: &str = "permission denied: this needs shell access to a host of the registry, or an administrator certificate; \
                                    run the command there with --data or --config";

const SCANNER_REQUIRED: &str =
    "permission denied: this needs a scanner; ask a registry administrator for `roadstead robot create NAME --scanner`";
const OWNER_REQUIRED: &str = "permission denied: this needs the owner of the account or a registry administrator, logged in without a \
                              limited token";
const PASSWORD_LOGIN_REQUIRED: &str =
    "permission denied: this needs the password of the account, not a token, or a registry administrator";

/// The most patterns that a refusal names.
const MAX_NAMED_PATTERNS: usize = 5;

/// The refusal for a repository administrator whose change is about more than the managed repositories.
pub(crate) fn outside_of(area: &ManagedArea) -> ApiError {
    let mut patterns: Vec<&str> = area.patterns().take(MAX_NAMED_PATTERNS + 1).collect();
    if let Some(last) = patterns.get_mut(MAX_NAMED_PATTERNS) {
        *last = "…";
    }
    let text = message!(
        "permission denied: you manage only {patterns}; an object that is about other repositories or a verb that \
         you lack there, or a robot in a group or with a name that gives it more, needs a registry administrator",
        "權限不足：您只管理 {patterns}；涉及其他儲存庫或您在該處沒有的操作的物件，\
         以及因群組或名稱而有更多權限的機器人帳號，都需要管理員",
        patterns = patterns.join(", ")
    );
    permission_denied(text)
}

fn has_logged_in_by_password(request: &RequestContext) -> bool {
    request.caller.session.is_none()
        && matches!(request.caller.proof, None | Some(AccountCredentials { by: Proven::Password(_), .. }))
}

/// A caller that has the permission of an endpoint, or else manages some repositories.
#[derive(Debug)]
pub(crate) struct Authorized<'a> {
    pub(crate) context: ApiContext<'a>,
    pub(crate) repository_admin: Option<RepositoryAdmin>,
}

impl Authorized<'_> {
    pub(crate) fn context(&self) -> ApiContext<'_> {
        match &self.repository_admin {
            Some(RepositoryAdmin { area, reach, own, .. }) => {
                ApiContext { area: Some(area), reach: reach.as_ref(), own, ..self.context }
            }
            None => ApiContext { area: None, reach: None, own: &[], ..self.context },
        }
    }
}

/// Reads all users and robots, a page at a time.
#[derive(Default)]
pub(crate) struct AccountPages {
    last: Option<String>,
    is_done: bool,
}

impl AccountPages {
    pub(crate) async fn next(&mut self, index: &Index) -> Result<Option<Vec<AccountView>>, IndexError> {
        if self.is_done {
            return Ok(None);
        }
        let page = index.query(ListAccounts { last: self.last.take(), limit: 1000 }).await?;
        (self.last, self.is_done) = (page.items.last().map(|account| account.name.clone()), !page.more);
        Ok(Some(page.items))
    }
}

/// Runs work that would block the runtime.
pub(crate) async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> ApiResult<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| internal_error().cause(error))
}

pub(crate) fn check_name(what: &str, name: &str) -> Result<(), ApiError> {
    check_new_name(what, name).map_err(bad_request)
}

/// Refuses a request that has problems, and names them all.
pub(crate) fn refuse_problems(problems: &[Message]) -> ApiResult {
    if problems.is_empty() { Ok(()) } else { Err(bad_request(Message::clauses(problems))) }
}

pub(crate) fn missing(message: impl Into<Message>) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, Code::NameUnknown, message)
}

pub(crate) fn conflict(message: impl Into<Message>) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, Code::Denied, message)
}

/// Parses a name or a digest in a request. The refusal quotes it.
pub(crate) fn parse<T: FromStr<Err: Display>>(text: &str) -> ApiResult<T> {
    text.parse().map_err(|error| bad_request(format!("{text:?}: {error}")))
}

fn administrator_required() -> Message {
    message!(
        "permission denied: this needs a registry administrator, logged in without a limited token",
        "權限不足：需要管理員，且不可使用受限的權杖登入"
    )
}

pub(crate) fn changed_meanwhile() -> ApiError {
    conflict(message!(
        "nothing was changed, because another request has just changed it; open the page again",
        "另一個請求剛變更了它，因此未做任何變更；請重新開啟頁面"
    ))
}
