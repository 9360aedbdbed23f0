//! The pages of users and robots.

mod consequences;
mod groups;
pub(crate) mod new_tokens;
mod own_account;
mod people;

use std::collections::BTreeSet;

use askama::Template;
use axum::extract::{Path, Query, State};
use axum::routing::{get, post};
use axum::{Form, Router};
use http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::api::check_name;
use crate::web::forms::{fingerprint, given, go_to, invalid_field};
use crate::web::frame::{Frame, query};
use crate::web::login::check_new_password;
use crate::web::notice::Done;
use crate::web::questions::Question;
use crate::web::texts::fill;
use crate::web::{AtField, PAGE_ROWS, PageContext, PageError, PageExtension, PageResult, page};
use consequences::{confirm_logout, confirm_token_deletion, left_by, lifted_rules, subject_of};
use new_tokens::{TokenForm, show_token};
use roadstead_api::accounts::{
    Account, ChangeAccount, ChangeAccountFields, CreateAccount, DeleteAccount, GetAccount, ListAccounts, NewAccount,
    NewPassword, SetPassword, plural,
};
use roadstead_api::endpoint::Endpoint;
use roadstead_api::grants::{GrantBody, added_grants, grants};
use roadstead_api::parameters::Limit;
use roadstead_api::people::{DeleteSession, ListSessions, SessionBody};
use roadstead_api::tokens::{CreateToken, DeleteToken, ListTokens, Token};
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::policy::Role;
use roadstead_types::time;

/// The accounts that the page of access examines.
const MAX_LISTED_ACCOUNTS: usize = 1000;

pub fn routes() -> Router {
    routes_of(AccountKind::User)
        .merge(routes_of(AccountKind::Robot))
        .route("/-/users", post(create_user))
        .route("/-/users/{name}/password", post(set_password))
        .route("/-/users/{name}/sessions/delete", post(end_session))
        .route("/-/robots/{name}/tokens", post(create_robot_token))
        .merge(groups::routes())
        .merge(own_account::routes())
        .merge(people::routes())
}

/// The routes that users and robots have in common.
fn routes_of(kind: AccountKind) -> Router {
    let path = |rest: &str| format!("/-/{}{rest}", plural(kind));
    Router::new()
        .route(&path(""), get(list))
        .route(&path("/{name}"), get(show).post(change))
        .route(&path("/{name}/delete"), post(delete))
        .route(&path("/{name}/tokens/delete"), post(delete_token))
        .with_state(kind)
}

#[derive(Template)]
#[template(path = "accounts/accounts.html")]
struct AccountsPage {
    frame: Frame,
    title: &'static str,
    /// `users` or `robots`.
    kind: &'static str,
    is_user: bool,
    rows: Vec<Account>,
    next: Option<String>,
}

/// Permissions as a form has them: `push team/**`.
fn grants_text(grants: &[GrantBody], separator: &str) -> String {
    let text = |grant: &GrantBody| format!("{} {}", grant.role_or_verbs("+"), grant.repositories);
    grants.iter().map(text).collect::<Vec<_>>().join(separator)
}

fn read_grants(text: &str) -> Result<Vec<GrantBody>, PageError> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let grant = |line: &str| {
        let (what, repositories) = line
            .split_once(char::is_whitespace)
            .ok_or_else(|| invalid_field(format!("{line:?} names no repositories; write a role and a pattern")))?;
        let role: Option<Role> = what.parse().ok();
        let verbs = match role {
            Some(_) => Vec::new(),
            None => what.split('+').map(str::parse).collect::<Result<_, String>>().map_err(invalid_field)?,
        };
        Ok(GrantBody { repositories: repositories.trim().to_owned(), role, verbs })
    };
    lines.map(grant).collect()
}

pub async fn accounts(context: &PageContext, kind: AccountKind) -> Result<Vec<Account>, PageError> {
    Ok(context.call(ListAccounts { kind, last: None, limit: Limit(MAX_LISTED_ACCOUNTS) }).await?.into_parts().0)
}

#[derive(Deserialize)]
struct ListParameters {
    last: Option<String>,
}

async fn list(
    context: PageExtension,
    State(kind): State<AccountKind>,
    Query(ListParameters { last }): Query<ListParameters>,
) -> PageResult {
    let (accounts, next) = context.call(ListAccounts { kind, last, limit: Limit(PAGE_ROWS) }).await?.into_parts();
    let next = next.map(|last| query([("last", &last)]));
    let frame = Frame::new(&context);
    let t = frame.language.texts();
    let is_user = kind == AccountKind::User;
    let title = if is_user { t.users } else { t.robots };
    page(&AccountsPage { title, kind: plural(kind), is_user, rows: accounts, next, frame })
}

async fn end_session(
    context: PageExtension,
    Path(name): Path<String>,
    Form(IdForm { id }): Form<IdForm>,
) -> PageResult {
    confirm_logout(&context, &name)?;
    context.call(DeleteSession { id }).await?;
    go_to(&format!("/-/users/{name}"), Done::LoggedOut.cookie(&name))
}

#[derive(Template)]
#[template(path = "accounts/account_details.html")]
struct AccountDetailsPage {
    frame: Frame,
    kind: &'static str,
    is_user: bool,
    account: Account,
    /// The last day of the account.
    expires: String,
    /// The fingerprint of [`version`].
    shown: String,
    delete_address: String,
    /// The browsers in which a user is logged in.
    sessions: Vec<SessionBody>,
    grants: String,
    tokens: Vec<Token>,
    action: String,
}

impl AccountDetailsPage {
    fn access_address(&self) -> String {
        format!("/-/access{}", query([("subject", &format!("{}:{}", self.account.kind, self.account.name))]))
    }
}

/// What the form of an account shows, and what tells it from an earlier account of the same name.
fn version(account: &Account) -> impl Serialize {
    let Account {
        created, description, disabled, administrator, expires, groups, grants, scanner, second_site, ..
    } = account;
    (created, description, disabled, administrator, expires, groups, grants, scanner, second_site)
}

/// Empty if the account does not expire.
fn last_day(account: &Account) -> &str {
    account.expires.as_deref().and_then(|time| time.split('T').next()).unwrap_or_default()
}

async fn details(context: &PageContext, kind: AccountKind, name: String) -> PageResult {
    let account = context.call(GetAccount { kind, name: name.clone() }).await?;
    let mut tokens = context.call(ListTokens { kind, name }).await?.tokens;
    let is_user = kind == AccountKind::User;
    let sessions = if is_user {
        context.call(ListSessions { subject: Some(format!("user:{}", account.name)) }).await?.sessions
    } else {
        Vec::new()
    };

    for token in &mut tokens {
        token.expires = token.expires.take().into_iter().chain(account.expires.clone()).min();
    }

    let shown = fingerprint(&version(&account));
    page(&AccountDetailsPage {
        kind: plural(kind),
        is_user,
        expires: last_day(&account).to_owned(),
        shown,
        delete_address: format!("/-/{}/{}/delete", plural(kind), account.name),
        sessions,
        grants: grants_text(&account.grants, "\n"),
        tokens,
        action: format!("/-/{}/{}/tokens/delete", plural(kind), account.name),
        account,
        frame: Frame::new(context),
    })
}

async fn show(context: PageExtension, State(kind): State<AccountKind>, Path(name): Path<String>) -> PageResult {
    match details(&context, kind, name.clone()).await {
        // Members of a group can be robots.
        Err(error) if kind == AccountKind::User && error.status == StatusCode::NOT_FOUND => {
            details(&context, AccountKind::Robot, name).await
        }
        page => page,
    }
}

/// The fields of a new or changed account.
#[derive(Default, Deserialize)]
#[serde(default)]
struct AccountForm {
    name: String,
    password: String,
    description: String,
    groups: String,
    grants: String,
    administrator: Option<String>,
    disabled: Option<String>,
    scanner: Option<String>,
    #[serde(rename = "secondSite")]
    second_site: Option<String>,
    /// A day, or empty.
    expires: String,
}

/// The names in a field, which are separated by commas.
fn names<C: FromIterator<String>>(text: &str) -> C {
    text.split(',').filter_map(given).map(str::to_owned).collect()
}

/// A value, if it differs from the one that was shown.
fn changed<T: PartialEq>(typed: T, shown: &T) -> Option<T> {
    (typed != *shown).then_some(typed)
}

impl AccountForm {
    fn groups(&self) -> Result<BTreeSet<String>, PageError> {
        let groups: BTreeSet<String> = names(&self.groups);
        groups.iter().try_for_each(|group| check_name("group", group)).at("groups")?;
        Ok(groups)
    }

    /// The end of the chosen day. `None` if there is none.
    fn expiry(&self, context: &PageContext) -> Result<Option<String>, PageError> {
        let Some(day) = given(&self.expires) else { return Ok(None) };
        let end = format!("{day}T23:59:59Z");
        match time::parse(&end) {
            None => Err(invalid_field(format!("{day:?} is not a date; write it as 2027-03-31"))),
            Some(time) if time <= context.request.app.index.time() => {
                Err(invalid_field(context.texts().effects.is_past))
            }
            Some(_) => Ok(Some(end)),
        }
    }

    /// Only what the reader has changed, so that a concurrent change of another field stays.
    async fn change(&self, context: &PageContext, shown: &Account) -> Result<ChangeAccountFields, PageError> {
        let mut change = ChangeAccountFields {
            description: changed(self.description.trim().to_owned(), &shown.description),
            disabled: changed(self.disabled.is_some(), &shown.disabled),
            ..ChangeAccountFields::default()
        };
        if self.expires != last_day(shown) {
            change.expires = Some(self.expiry(context).at("expires")?);
        }

        if shown.kind == AccountKind::User.into_str() {
            change.administrator = changed(self.administrator.is_some(), &shown.administrator);
            change.groups = changed(self.groups()?, &shown.groups);
            return Ok(change);
        }

        let typed = read_grants(&self.grants).at("grants")?;
        grants(&typed).map_err(invalid_field).at("grants")?;
        context.api().check_patterns(added_grants(&typed, &shown.grants).as_slice()).await.at("grants")?;
        change.grants = changed(typed, &shown.grants);
        if context.repository_admin.is_administrator {
            change.scanner = changed(self.scanner.is_some(), &shown.scanner);
            change.second_site = changed(self.second_site.is_some(), &shown.second_site);
        }
        Ok(change)
    }
}

async fn create_user(context: PageExtension, Form(form): Form<AccountForm>) -> PageResult {
    let name = form.name.trim().to_owned();
    check_name("user", &name).at("name")?;
    let password = Some(form.password.clone()).filter(|password| !password.is_empty());
    password.as_deref().map(check_new_password).transpose().at("password")?;
    let change = ChangeAccountFields {
        description: Some(form.description.trim().to_owned()),
        administrator: Some(form.administrator.is_some()),
        groups: Some(form.groups()?),
        ..ChangeAccountFields::default()
    };

    let new = NewAccount { name, password, change };
    let account = context.send(CreateAccount { kind: AccountKind::User }, new).await.at("name")?;
    go_to(&format!("/-/users/{}", account.name), Done::Saved.cookie_with(&account.name, &account.warnings))
}

async fn change(
    context: PageExtension,
    State(kind): State<AccountKind>,
    Path(name): Path<String>,
    Form(form): Form<AccountForm>,
) -> PageResult {
    let account = context.call(GetAccount { kind, name: name.clone() }).await?;
    context.form.check_shown(&version(&account))?;
    let change = form.change(&context, &account).await?;
    let address = format!("/-/{}/{name}", plural(kind));
    if change == ChangeAccountFields::default() {
        return go_to(&address, Done::Unchanged.cookie(&name));
    }

    if let Some(groups) = &change.groups {
        let mut question = Question::default();
        question.protections = lifted_rules(&context, &account, groups).await?;
        context.confirm(question)?;
    }

    let has_new_grants = change.grants.is_some();
    let saved = context.send(ChangeAccount { kind, name: name.clone() }, change).await;
    if has_new_grants { saved.at("grants") } else { saved }?;
    go_to(&address, Done::Saved.cookie(&name))
}

async fn set_password(context: PageExtension, Path(name): Path<String>, Form(new): Form<NewPassword>) -> PageResult {
    context.send(SetPassword { name: name.clone() }, new).await.at("password")?;
    go_to(&format!("/-/users/{name}"), Done::Saved.cookie(&name))
}

async fn delete(context: PageExtension, State(kind): State<AccountKind>, Path(name): Path<String>) -> PageResult {
    let account = context.call(GetAccount { kind, name: name.clone() }).await?;
    context.form.check_shown(&version(&account))?;

    let t = context.texts();
    let mut question = Question::of(fill(t.effects.removes, &name));
    question.consequences.push(t.delete_account_hint.to_owned());
    question.consequences.extend(left_by(&context, &subject_of(&account)).await?);
    context.confirm(question)?;

    context.call(DeleteAccount { kind, name: name.clone() }).await?;
    go_to(&format!("/-/{}", plural(kind)), Done::Gone.cookie(&name))
}

#[derive(Deserialize)]
struct IdForm {
    id: String,
}

async fn delete_token(
    context: PageExtension,
    State(kind): State<AccountKind>,
    Path(name): Path<String>,
    Form(IdForm { id }): Form<IdForm>,
) -> PageResult {
    let tokens = context.call(ListTokens { kind, name: name.clone() }).await?.tokens;
    confirm_token_deletion(&context, tokens, &id)?;

    context.call(DeleteToken { kind, name: name.clone(), id: id.clone() }).await?;
    go_to(&format!("/-/{}/{name}", plural(kind)), Done::Gone.cookie(&id))
}

async fn create_robot_token(
    context: PageExtension,
    Path(name): Path<String>,
    Form(form): Form<TokenForm>,
) -> PageResult {
    let new = form.new_token(context.request.app.index.time())?;
    let request = CreateToken { kind: AccountKind::Robot, name: name.clone() };
    let caller = context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;

    let issued = new_tokens::create(&context, caller.context(), name.clone(), new.clone()).await?;
    show_token(&context, issued, new, &[], &format!("/-/robots/{name}"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_read_as_they_are_shown() {
        let text = "push team/**\npull+delete lib/*";
        let grants = read_grants(&format!(" {text} \n\n")).unwrap();
        assert_eq!(grants_text(&grants, "\n"), text);
        assert!(read_grants("team/**").is_err() && read_grants("everything team/**").is_err());
    }
}
