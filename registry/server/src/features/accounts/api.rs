//! API operations on users and robots, and the creation of the first administrator.

mod groups;
mod people;
mod sessions;
pub(super) mod tokens;

use crate::api::open_registry::has_administrator;
use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin, compute, missing};
use roadstead_api::accounts::{
    self as api, Account, ChangeAccountFields, FirstAdminBody, FirstOffer, NewAccount, NewPassword,
};
use roadstead_api::grants::{added_grants, grants};
use roadstead_api::parameters::Limit;
use roadstead_config::input::secret::without_line_end;
use roadstead_core::api_error::{ApiError, bad_request, internal_error, permission_denied};
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::messages::{
    AccessChange, AccountExpiry, AccountKind, AccountView, GetAccount, GetCredentials, GetFirstAdministratorStatus,
    ListAccounts, PutAccount,
};
use roadstead_protocol::access::secret::{PasswordHash, SecretError, TokenSecret};
use roadstead_protocol::command::Refusal;
use roadstead_types::message;
use roadstead_types::time;

/// How long the one-time token for the first administrator is valid, in milliseconds.
const FIRST_ADMINISTRATOR_TOKEN_LIFETIME_MS: u64 = 24 * 3_600_000;

impl Handler for api::WhoAmI {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::Identity> {
        let RequestOrigin::Client(request) = context.by else {
            return Ok(api::Identity { subject: Some("machine".into()), ..api::Identity::default() });
        };
        let account = match &request.caller.proof {
            Some(proof) => context.index.query(GetAccount { name: proof.account.clone() }).await?.map(Account::from),
            None => None,
        };
        Ok(api::Identity { subject: request.caller.subject.clone(), groups: (*request.caller.groups).clone(), account })
    }
}

impl Handler for api::CreateSetupToken {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<FirstOffer> {
        // The index counts only administrators whose accounts do not expire. This check also finds those that do.
        if has_administrator(context.index).await? {
            return Err(Refusal::AdministratorExists.into());
        }
        let token = TokenSecret::new().map_err(random_error)?;
        let expires = context.index.time().after(FIRST_ADMINISTRATOR_TOKEN_LIFETIME_MS);
        context.change(AccessChange::CreateSetupToken { hash: token.hash(), expires }).await?;
        Ok(FirstOffer { token: token.text(), expires: time::rfc3339(expires) })
    }
}

impl Handler for api::CreateFirstAdmin {
    async fn handle(self, context: ApiContext<'_>, take: FirstAdminBody) -> ApiResult<Account> {
        let token = TokenSecret::parse(&take.token).ok_or_else(|| {
            bad_request(message!(
                "the token is malformed; check that you copied all of it",
                "權杖格式錯誤；請確認已完整複製"
            ))
        })?;

        // This operation needs no login, so invalid requests are rejected before a password is hashed or an entry is
        // written.
        if let RequestOrigin::Client(request) = context.by {
            request.app.auth.check_rate_limit(request.client_address())?;
        }

        let first = context.index.query(GetFirstAdministratorStatus).await?;
        if first.administrators > 0 {
            return Err(Refusal::AdministratorExists.into());
        }
        if first.offered_until.is_none() || take.name.len() > 64 {
            return Err(missing(message!(
                "the token is wrong or has expired; create a new one with `roadstead user offer-first`",
                "權杖錯誤或已過期；請以 `roadstead user offer-first` 建立新的"
            )));
        }

        let password = hash(context, take.password, None).await?;
        let from = match context.by {
            RequestOrigin::Client(request) => Some(request.client_address()),
            RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => None,
        };
        let change = AccessChange::CreateFirstAdmin { hash: token.hash(), name: take.name.clone(), password, from };
        // The caller has no account yet. The token authorizes the change.
        context.index.submit(None, roadstead_protocol::command::Command::Access(Box::new(change))).await?;

        if let RequestOrigin::Client(request) = context.by {
            request.app.auth.refund_attempt(request.client_address());
            tracing::info!(name = take.name, from = %request.client_address(), "created the first administrator");
        }

        shown_account(context, AccountKind::User, &take.name).await
    }
}

impl Handler for api::ListAccounts {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::AccountPage> {
        let Self { kind, last, limit: Limit(limit) } = self;

        let mut accounts = Vec::new();
        let mut last = last;
        let mut more = true;
        // Users and robots share one table, so accounts of the other kind are skipped.
        while more && accounts.len() < limit {
            let page = context.index.query(ListAccounts { last: last.clone(), limit }).await?;
            more = page.more;
            last = page.items.last().map(|account| account.name.clone());
            let shown = page.items.into_iter().filter(|account| account.kind == kind && context.shows_account(account));
            accounts.extend(shown.map(Account::from));
        }

        more |= accounts.len() > limit;
        accounts.truncate(limit);
        add_authors(context, &mut accounts).await?;
        Ok(api::AccountPage::new(kind, accounts, more))
    }
}

impl Handler for api::CreateAccount {
    async fn handle(self, context: ApiContext<'_>, new: NewAccount) -> ApiResult<Account> {
        let grants = new.change.grants.as_deref().unwrap_or_default();
        context.check_patterns(grants).await?;
        let name = context.name_in_team(&new.name, grants).await?;

        let password = match new.password {
            Some(password) => Some(hash(context, password, None).await?),
            None => None,
        };
        let put = put(self.kind, &name, true, &new.change)?;
        context.change(AccessChange::PutAccount(PutAccount { password, ..put })).await?;
        changed_account(context, self.kind, &name, &new.change).await
    }
}

impl Handler for api::ImportUser {
    async fn handle(self, context: ApiContext<'_>, imported: api::ImportedPassword) -> ApiResult<Account> {
        let password = Some(run_hash(context, move || PasswordHash::of_bcrypt(&imported.bcrypt)).await?);
        let put = put(AccountKind::User, &self.name, true, &ChangeAccountFields::default())?;
        context.change(AccessChange::PutAccount(PutAccount { password, ..put })).await?;
        shown_account(context, AccountKind::User, &self.name).await
    }
}

impl Handler for api::GetAccount {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Account> {
        shown_account(context, self.kind, &self.name).await
    }
}

impl Handler for api::ChangeAccount {
    async fn handle(self, context: ApiContext<'_>, change: ChangeAccountFields) -> ApiResult<Account> {
        if let Some(wanted) = &change.grants {
            // A flawed grant that the account has already must not keep anyone from disabling or narrowing it.
            let account = context.index.query(GetAccount { name: self.name.clone() }).await?;
            let stored = account.map(Account::from).map(|account| account.grants).unwrap_or_default();
            context.check_patterns(added_grants(wanted, &stored).as_slice()).await?;
        }

        context.change(AccessChange::PutAccount(put(self.kind, &self.name, false, &change)?)).await?;
        changed_account(context, self.kind, &self.name, &change).await
    }
}

impl Handler for api::DeleteAccount {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        find_account(context, self.kind, &self.name).await?;
        context.change(AccessChange::DeleteAccount { name: self.name }).await?;
        Ok(())
    }
}

impl Handler for api::SetPassword {
    async fn handle(self, context: ApiContext<'_>, new: NewPassword) -> ApiResult {
        let Self { name } = self;

        // An open browser is not enough to take over its account, not even that of an administrator.
        if context
            .caller()
            .is_some_and(|caller| caller.session.is_some() && caller.subject == Some(format!("user:{name}")))
        {
            let text = "permission denied: changing your own password needs the present one; change it on the page of your account";
            return Err(permission_denied(text));
        }

        let credentials = context.index.query(GetCredentials { account: name.clone() }).await?;
        let stored = credentials.and_then(|credentials| credentials.password);
        let password = Some(hash(context, new.password, stored).await?);
        context.change(AccessChange::SetPassword { account: name, password }).await?;
        Ok(())
    }
}

async fn shown_account(context: ApiContext<'_>, kind: AccountKind, name: &str) -> ApiResult<Account> {
    let mut account = Account::from(find_account(context, kind, name).await?);
    add_authors(context, std::slice::from_mut(&mut account)).await?;
    if account.administrator {
        account.warnings.extend(context.closed_warning());
    }
    Ok(account)
}

/// The account after a change, with a warning if that has made it expire.
async fn changed_account(
    context: ApiContext<'_>,
    kind: AccountKind,
    name: &str,
    change: &ChangeAccountFields,
) -> ApiResult<Account> {
    let mut account = shown_account(context, kind, name).await?;
    if let Some(Some(text)) = &change.expires
        && api::time(text).is_ok_and(|end| end <= context.index.time())
    {
        account.warnings.push(format!("{name} cannot log in, because {text} is in the past"));
    }
    Ok(account)
}

async fn add_authors(context: ApiContext<'_>, accounts: &mut [Account]) -> Result<(), ApiError> {
    let places = accounts.iter_mut().map(|account| (&account.name, &mut account.authored)).collect();
    context.add_authors(ObjectKind::Robot, places).await
}

pub async fn find_account(context: ApiContext<'_>, kind: AccountKind, name: &str) -> Result<AccountView, ApiError> {
    let account = context.index.query(GetAccount { name: name.to_owned() }).await?;
    let account = account.filter(|account| account.kind == kind && context.shows_account(account));
    account.ok_or_else(|| missing(format!("there is no {} {name}", kind.into_str())))
}

fn put(kind: AccountKind, name: &str, is_new: bool, change: &ChangeAccountFields) -> Result<PutAccount, ApiError> {
    let expires = match &change.expires {
        None => None,
        Some(None) => Some(AccountExpiry::Never),
        Some(Some(text)) => Some(AccountExpiry::At(api::time(text).map_err(bad_request)?)),
    };
    Ok(PutAccount {
        name: name.to_owned(),
        kind,
        is_new,
        description: change.description.clone(),
        is_disabled: change.disabled,
        is_administrator: change.administrator,
        expires,
        grants: change.grants.as_deref().map(grants).transpose().map_err(bad_request)?,
        groups: change.groups.clone(),
        password: None,
        is_scanner: change.scanner,
        is_second_site: change.second_site,
    })
}

/// Hashes a password on a thread for blocking work.
///
/// If the password equals the stored one, the stored hash is returned. A new hash would reject logins with the same
/// password that are being checked at this moment.
async fn hash(
    context: ApiContext<'_>,
    password: String,
    stored: Option<PasswordHash>,
) -> Result<PasswordHash, ApiError> {
    let hash = move || match stored {
        Some(stored) if stored.bcrypt.is_none() && stored.matches(without_line_end(&password)) => Ok(stored),
        _ => PasswordHash::new(&password),
    };
    run_hash(context, hash).await
}

async fn run_hash(
    context: ApiContext<'_>,
    hash: impl FnOnce() -> Result<PasswordHash, SecretError> + Send + 'static,
) -> ApiResult<PasswordHash> {
    let hashed = match context.by {
        RequestOrigin::Client(request) => request.app.auth.run_password_hash(request.client_address(), hash).await?,
        RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => compute(hash).await?,
    };
    hashed.map_err(|error| match error {
        SecretError::Length | SecretError::Bcrypt => bad_request(error.to_string()),
        error => internal_error().cause(error),
    })
}

pub(super) fn random_error(error: roadstead_types::random::RandomError) -> ApiError {
    internal_error().cause(anyhow::anyhow!("could not get random numbers: {error}"))
}
