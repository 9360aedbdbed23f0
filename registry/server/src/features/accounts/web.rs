//! Users, robots and groups.

pub(crate) mod own_account;
mod people;

use askama::Template;
use axum::extract::{Path, Query, State};
use axum::routing::{get, post};
use axum::{Form, Router};
use http::StatusCode;
use serde::Deserialize;

use crate::web::forms::{given, go_to, invalid_field};
use crate::web::frame::{Done, Frame, query};
use crate::web::texts::fill;
use crate::web::{PAGE_ROWS, PageContext, PageError, PageExtension, PageResult, page};
use own_account::{TokenForm, grants_text, show_token};
use roadstead_api::accounts::{
    Account, ChangeAccount, ChangeAccountFields, ChangeGroup, ChangeMembers, CreateAccount, DeleteAccount, GetAccount,
    Group, ListAccounts, ListGroups, NewAccount, NewPassword, SetPassword, plural,
};
use roadstead_api::grants::GrantBody;
use roadstead_api::parameters::Limit;
use roadstead_api::people::{DeleteSession, ListAuthored, ListSessions, SessionBody};
use roadstead_api::tokens::{CreateToken, DeleteToken, ListTokens, Token};
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::policy::Role;

/// The accounts that the page of access examines.
const MAX_LISTED_ACCOUNTS: usize = 1000;

pub fn routes() -> Router {
    routes_of(AccountKind::User)
        .merge(routes_of(AccountKind::Robot))
        .route("/-/users", post(create_user))
        .route("/-/users/{name}/password", post(set_password))
        .route("/-/users/{name}/sessions/delete", post(end_session))
        .route("/-/robots/{name}/tokens", post(create_robot_token))
        .route("/-/groups", get(groups).post(change_group))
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

pub fn read_grants(text: &str) -> Result<Vec<GrantBody>, PageError> {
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
    context.call(DeleteSession { id }).await?;
    go_to(&format!("/-/users/{name}"), Done::Saved.cookie(&name, None))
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
    delete_address: String,
    /// The browsers in which a user is logged in.
    sessions: Vec<SessionBody>,
    grants: String,
    tokens: Vec<Token>,
    action: String,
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
    page(&AccountDetailsPage {
        kind: plural(kind),
        is_user,
        expires: account.expires.as_deref().and_then(|time| time.get(..10)).unwrap_or_default().to_owned(),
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
        Err(PageError(error)) if kind == AccountKind::User && error.status == StatusCode::NOT_FOUND => {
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
    groups: Option<String>,
    grants: Option<String>,
    administrator: Option<String>,
    disabled: Option<String>,
    scanner: Option<String>,
    /// What the page showed. Only a change is sent, since the field needs a feature level.
    was_scanner: bool,
    /// A day, or empty. Forms without this field keep it.
    expires: Option<String>,
}

/// The names in a field, which are separated by commas.
fn names<C: FromIterator<String>>(text: &str) -> C {
    text.split(',').filter_map(given).map(str::to_owned).collect()
}

impl AccountForm {
    fn change(&self, kind: AccountKind) -> Result<ChangeAccountFields, PageError> {
        let is_user = kind == AccountKind::User;
        let groups = self.groups.as_deref().filter(|_| is_user);
        Ok(ChangeAccountFields {
            description: Some(self.description.trim().to_owned()),
            disabled: Some(self.disabled.is_some()),
            administrator: is_user.then_some(self.administrator.is_some()),
            expires: self.expires.as_ref().map(|day| given(day).map(|day| format!("{day}T23:59:59Z"))),
            groups: groups.map(names),
            grants: self.grants.as_deref().filter(|_| !is_user).map(read_grants).transpose()?,
            scanner: Some(self.scanner.is_some()).filter(|is_scanner| *is_scanner != self.was_scanner),
        })
    }
}

async fn create_user(context: PageExtension, Form(form): Form<AccountForm>) -> PageResult {
    let kind = AccountKind::User;
    let name = form.name.trim().to_owned();
    let change = form.change(kind)?;
    let new = NewAccount {
        name: name.clone(),
        password: Some(form.password).filter(|password| !password.is_empty()),
        change,
    };
    context.send(CreateAccount { kind }, new).await?;
    go_to(&format!("/-/{}/{name}", plural(kind)), Done::Saved.cookie(&name, None))
}

async fn change(
    context: PageExtension,
    State(kind): State<AccountKind>,
    Path(name): Path<String>,
    Form(form): Form<AccountForm>,
) -> PageResult {
    context.send(ChangeAccount { kind, name: name.clone() }, form.change(kind)?).await?;
    go_to(&format!("/-/{}/{name}", plural(kind)), Done::Saved.cookie(&name, None))
}

async fn set_password(context: PageExtension, Path(name): Path<String>, Form(new): Form<NewPassword>) -> PageResult {
    context.send(SetPassword { name: name.clone() }, new).await?;
    go_to(&format!("/-/users/{name}"), Done::Saved.cookie(&name, None))
}

async fn delete(context: PageExtension, State(kind): State<AccountKind>, Path(name): Path<String>) -> PageResult {
    let left = objects_left_by(&context, format!("{}:{name}", kind.into_str())).await?;
    context.call(DeleteAccount { kind, name: name.clone() }).await?;
    go_to(&format!("/-/{}", plural(kind)), Done::Gone.cookie_with(&name, &left))
}

/// What the notice of a deletion says about the objects of an author. Empty if there are none.
pub async fn objects_left_by(context: &PageContext, subject: String) -> Result<Vec<String>, PageError> {
    let objects = context.call(ListAuthored { subject }).await?.objects;
    let names: Vec<_> = objects.iter().map(ToString::to_string).collect();
    let text = context.texts().objects_go_on;
    Ok((!names.is_empty()).then(|| fill(text, &names.join(", "))).into_iter().collect())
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
    context.call(DeleteToken { kind, name: name.clone(), id: id.clone() }).await?;
    go_to(&format!("/-/{}/{name}", plural(kind)), Done::Gone.cookie(&id, None))
}

async fn create_robot_token(
    context: PageExtension,
    Path(name): Path<String>,
    Form(form): Form<TokenForm>,
) -> PageResult {
    let new = form.new_token(context.request.app.index.time())?;
    let issued = context.send(CreateToken { kind: AccountKind::Robot, name: name.clone() }, new.clone()).await?;
    show_token(&context, issued, new, &[], &format!("/-/robots/{name}"))
}

#[derive(Template)]
#[template(path = "accounts/groups.html")]
struct GroupsPage {
    frame: Frame,
    groups: Vec<Group>,
}

async fn groups(context: PageExtension) -> PageResult {
    let groups = context.call(ListGroups {}).await?.groups;
    page(&GroupsPage { groups, frame: Frame::new(&context) })
}

#[derive(Deserialize)]
struct GroupForm {
    group: String,
    #[serde(default)]
    add: String,
    #[serde(default)]
    remove: String,
}

async fn change_group(context: PageExtension, Form(form): Form<GroupForm>) -> PageResult {
    let name = form.group.trim().to_owned();
    let change = ChangeGroup { add: names(&form.add), remove: names(&form.remove) };
    context.send(ChangeMembers { name: name.clone() }, change).await?;
    go_to("/-/groups", Done::Saved.cookie(&name, None))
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
