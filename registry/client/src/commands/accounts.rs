//! `roadstead user`, `robot`, `group` and `token`: manages accounts through the administrators' API.

mod htpasswd;
mod output;
pub(crate) mod people;
pub(crate) mod sessions;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::api::secrets::{read_new_secret, read_secret};
use crate::api::{ApiArgs, ApiClient, print_json};
use crate::resource::NameArgs;
use crate::table::print_rows;
use crate::terminal::escape_invisible;
use crate::times::{now, parse_duration};
use crate::{Failure, authors};
use roadstead_api::accounts::{
    AccountPage, ChangeAccount, ChangeAccountFields, ChangeGroup, ChangeMembers, CreateAccount, CreateFirstAdmin,
    CreateSetupToken, DeleteAccount, FirstAdminBody, GetAccount, Group, Identity, ListAccounts, ListGroups, NewAccount,
    NewPassword, SetPassword, WhoAmI,
};
use roadstead_api::grants::GrantBody;
use roadstead_api::parameters::Limit;
use roadstead_api::tokens::{CreateToken, DeleteToken, ListTokens, NewToken};
use roadstead_config::input::secret::strip_line_end;
use roadstead_protocol::access::messages::AccountKind::{self, Robot, User};
use roadstead_types::time;

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user. The password is read from the terminal or from stdin.
    Create {
        name: String,
        #[command(flatten)]
        fields: UserFields,
        /// Create the user without a password: it logs in with tokens or by other means.
        #[arg(long)]
        no_password: bool,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Create the users of an htpasswd file, who keep their passwords. Existing accounts stay as they are.
    Import(htpasswd::ImportArgs),
    /// List users.
    List(ApiArgs),
    /// Show a user.
    Show(NameArgs),
    /// Change a user. Fields without an option keep their values.
    Change {
        name: String,
        #[command(flatten)]
        fields: UserFields,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Delete a user and all its tokens. Lists the robots, webhooks, retention policies and access policies that it leaves.
    Delete(NameArgs),
    /// Set a new password, read from the terminal or from stdin. The old one stops working immediately.
    Password(NameArgs),
    /// Create the first administrator with the one-time token that `roadstead user offer-first` printed.
    First {
        name: String,
        /// The one-time token. By default it is read from the terminal or from stdin, before the new password.
        #[arg(long, env = "ROADSTEAD_FIRST_TOKEN", hide_env_values = true)]
        token: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Create a one-time token, valid for one day, with which another person can create the first administrator.
    OfferFirst(ApiArgs),
}

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct UserFields {
    /// A description of the user.
    #[arg(long)]
    description: Option<String>,
    /// Make the user a registry administrator, who has all permissions; `false` revokes them.
    #[arg(long, alias = "admin", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    administrator: Option<bool>,
    /// Disable the account; `false` enables it again.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    disabled: Option<bool>,
    /// Put the user into this group; may be repeated. Replaces all groups that the user had.
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,
    /// When the account expires: a time such as 2027-01-31T00:00:00Z, a duration from now such as 90d, or never.
    #[arg(long, value_name = "WHEN", value_parser = expiry)]
    expires: Option<Expiry>,
}

impl UserFields {
    fn fields(&self) -> ChangeAccountFields {
        let groups: BTreeSet<String> = self.groups.iter().cloned().collect();
        ChangeAccountFields {
            description: self.description.clone(),
            disabled: self.disabled,
            administrator: self.administrator,
            expires: self.expires.clone().map(|expiry| expiry.0),
            groups: (!groups.is_empty()).then_some(groups),
            grants: None,
            scanner: None,
            second_site: None,
        }
    }
}

/// The value of `--expires`; `None` means never.
#[derive(Clone, Debug)]
pub(crate) struct Expiry(Option<String>);

fn expiry(text: &str) -> Result<Expiry, String> {
    if text == "never" {
        return Ok(Expiry(None));
    }
    let now = now();
    if let Some(time) = time::parse(text) {
        return if time <= now { Err(format!("{text} is in the past")) } else { Ok(Expiry(Some(text.to_owned()))) };
    }
    let lifetime: Duration = parse_duration(text)
        .map_err(|_| format!("{text:?} is not a time (2027-01-31T00:00:00Z), a duration (90d) or never"))?;
    Ok(Expiry(Some(time::rfc3339(now.after(lifetime.as_millis() as u64)))))
}

#[derive(Debug, Subcommand)]
pub(crate) enum RobotCommand {
    /// Create a robot account and print its token. The token is shown only once.
    Create {
        name: String,
        #[command(flatten)]
        fields: RobotFields,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// List robot accounts.
    List(ApiArgs),
    /// Show a robot account.
    Show(NameArgs),
    /// Change a robot account. Fields without an option keep their values.
    Change {
        name: String,
        #[command(flatten)]
        fields: RobotFields,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Create a new token and print it. The newest token before it stays valid; all older ones are deleted.
    Rotate(NameArgs),
    /// Delete a robot account and all its tokens.
    Delete(NameArgs),
}

#[derive(Clone, Debug, Args)]
pub(crate) struct RobotFields {
    /// A description of the robot account.
    #[arg(long)]
    description: Option<String>,
    /// Grant a role (pull, create, push, delete or admin) on matching repositories, such as 'team/**=push'; may be
    /// repeated. Replaces all earlier grants. Policies can allow more.
    #[arg(long = "allow", value_name = "PATTERN=ROLE", value_parser = grant)]
    grants: Vec<GrantBody>,
    /// Let it run `roadstead scanner`, which reads all images; `false` ends that.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    scanner: Option<bool>,
    /// Let a second site read all images and definitions with it, also the hashes of passwords and tokens; `false` ends that.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    second_site: Option<bool>,
    /// Disable the account; `false` enables it again.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    disabled: Option<bool>,
    /// When the account expires: a time such as 2027-01-31T00:00:00Z, a duration from now such as 90d, or never.
    #[arg(long, value_name = "WHEN", value_parser = expiry)]
    expires: Option<Expiry>,
}

impl RobotFields {
    fn fields(&self) -> ChangeAccountFields {
        ChangeAccountFields {
            description: self.description.clone(),
            disabled: self.disabled,
            administrator: None,
            expires: self.expires.clone().map(|expiry| expiry.0),
            groups: None,
            grants: (!self.grants.is_empty()).then(|| self.grants.clone()),
            scanner: self.scanner,
            second_site: self.second_site,
        }
    }
}

fn grant(text: &str) -> Result<GrantBody, String> {
    let (repositories, role) = text.split_once('=').ok_or("expected PATTERN=ROLE, such as team/**=push")?;
    let grant = GrantBody { repositories: repositories.to_owned(), role: Some(role.parse()?), verbs: Vec::new() };
    grant.to_grant().map(|_| grant)
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Add accounts to a group.
    Add(MemberArgs),
    /// Remove accounts from a group.
    Remove(MemberArgs),
    /// List groups with their members.
    List(ApiArgs),
}

#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    group: String,
    #[arg(required = true)]
    accounts: Vec<String>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token for an account and print it. The token is shown only once.
    Create {
        /// The name of the account. Default: the account that you log in with.
        #[arg(long, value_name = "NAME")]
        account: Option<String>,
        /// A description of the token.
        #[arg(long, default_value = "")]
        description: String,
        /// When the token expires: a time such as 2027-01-31T00:00:00Z, a duration from now such as 90d, or never.
        /// Default: when the account expires.
        #[arg(long, value_name = "WHEN", value_parser = expiry)]
        expires: Option<Expiry>,
        /// Limit the token to a role on repositories, such as 'team/**=pull'; may be repeated. Default: no limit.
        #[arg(long = "limit", value_name = "PATTERN=ROLE", value_parser = grant)]
        limits: Vec<GrantBody>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// List the tokens of an account, without their secrets.
    List {
        /// The name of the account. Default: the account that you log in with.
        #[arg(long, value_name = "NAME")]
        account: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Delete a token. It stops working immediately.
    Delete {
        /// The id of the token, as shown by `roadstead token list`.
        id: String,
        /// The name of the account. Default: the account that you log in with.
        #[arg(long, value_name = "NAME")]
        account: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
}

fn prompt(name: &str) -> String {
    format!("New password of {name}: ")
}

pub(crate) fn user(verb: UserCommand) -> Result<(), Failure> {
    match verb {
        UserCommand::Create { name, fields, no_password, api } => {
            // Log in first: that can ask for the password of the caller.
            api.run(|client| async move {
                let password = if no_password { None } else { Some(read_new_secret(&prompt(&name))?) };
                let new = NewAccount { name, password, change: fields.fields() };
                output::show(&client.send(CreateAccount { kind: User }, &new).await?, api.json)
            })
        }
        UserCommand::Import(arguments) => htpasswd::import(&arguments),
        UserCommand::List(ref api) => list(api, User),
        UserCommand::Show(NameArgs { name, api }) => show_account(&api, User, name),
        UserCommand::Change { name, fields, api } => change(&api, User, name, &fields.fields()),
        UserCommand::Delete(NameArgs { name, api }) => {
            authors::delete(&api, &format!("user:{name}"), DeleteAccount { kind: User, name })
        }
        UserCommand::Password(NameArgs { name, api }) => api.run(|client| async move {
            let password = read_new_secret(&prompt(&name))?;
            set_password(&client, name, password).await
        }),
        UserCommand::First { name, token, api } => {
            let api = api.without_login();
            api.run(|client| async move {
                let token = token.map(|token| strip_line_end(token.as_bytes())).transpose()?;
                let token = token.filter(|token| !token.is_empty() && token != "-");
                let token = token.map_or_else(|| read_secret("One-time token: "), Ok)?.trim().to_owned();

                let take = FirstAdminBody { token, password: read_new_secret(&prompt(&name))?, name };
                output::show(&client.send(CreateFirstAdmin {}, &take).await?, api.json)
            })
        }
        UserCommand::OfferFirst(ref api) => api.run(|client| async move {
            api.print(&client.call(CreateSetupToken {}).await?, |offer| {
                eprintln!("This token can be used once, until {}:", offer.expires);
                println!("{}", offer.token);
            })
        }),
    }
}

/// Also names the tokens of the user: someone who knew the old password may have created one.
async fn set_password(client: &ApiClient, name: String, password: String) -> anyhow::Result<()> {
    // The list comes first, since the caller may log in with the old password. A refusal of the change says more than one of the list.
    let listed = client.call(ListTokens { kind: User, name: name.clone() }).await;
    client.send(SetPassword { name: name.clone() }, &NewPassword { password }).await?;

    let tokens = listed.map_err(|error| error.context("set the password, but could not list the tokens"))?.tokens;
    if !tokens.is_empty() {
        let ids: Vec<_> = tokens.iter().map(|token| escape_invisible(&token.id)).collect();
        eprintln!(
            "roadstead: these tokens stay valid: {}; if the old password has leaked, revoke each with `roadstead token delete ID --account {name}`",
            ids.join(" ")
        );
    }
    Ok(())
}

pub(crate) fn robot(verb: RobotCommand) -> Result<(), Failure> {
    match verb {
        RobotCommand::Create { name, fields, api } => {
            let new = NewAccount { name, password: None, change: fields.fields() };
            api.run(|client| async move {
                // The robot of a team gets the name of that team before its own.
                let name = client.send(CreateAccount { kind: Robot }, &new).await?.name;
                let done = format!("created the robot, but not its token; run `roadstead robot rotate {name}`");
                issue(&client, (Robot, name), &NewToken::default(), api.json).await.map_err(|error| error.context(done))
            })
        }
        RobotCommand::List(ref api) => list(api, Robot),
        RobotCommand::Show(NameArgs { name, api }) => show_account(&api, Robot, name),
        RobotCommand::Change { name, fields, api } => change(&api, Robot, name, &fields.fields()),
        RobotCommand::Rotate(NameArgs { name, api }) => api.run(|client| async move {
            let new = NewToken { keep: Some(1), ..NewToken::default() };
            issue(&client, (Robot, name), &new, api.json).await
        }),
        RobotCommand::Delete(NameArgs { name, api }) => {
            authors::delete(&api, &format!("robot:{name}"), DeleteAccount { kind: Robot, name })
        }
    }
}

pub(crate) fn group(verb: GroupCommand) -> Result<(), Failure> {
    let change_members = |api: ApiArgs, name, add, remove| {
        api.run(|client| async move { client.send(ChangeMembers { name }, &ChangeGroup { add, remove }).await })
    };
    match verb {
        GroupCommand::Add(MemberArgs { group, accounts, api }) => change_members(api, group, accounts, Vec::new()),
        GroupCommand::Remove(MemberArgs { group, accounts, api }) => change_members(api, group, Vec::new(), accounts),
        GroupCommand::List(ref api) => api.run(|client| async move {
            let groups = client.call(ListGroups {}).await?.groups;
            let row = |Group { name, members }| [name, Vec::from_iter(members).join(" ")];
            api.print(&groups, |all| print_rows(["GROUP", "MEMBERS"], all.iter().cloned().map(row)))
        }),
    }
}

pub(crate) fn token(verb: TokenCommand) -> Result<(), Failure> {
    match verb {
        TokenCommand::Create { account, description, expires, limits, api } => api.run(|client| async move {
            let new = NewToken {
                description,
                expires: expires.and_then(|expiry| expiry.0),
                limits: (!limits.is_empty()).then_some(limits),
                ..NewToken::default()
            };
            issue(&client, find_account(&client, account).await?, &new, api.json).await
        }),
        TokenCommand::List { account, ref api } => api.run(|client| async move {
            let (kind, name) = find_account(&client, account).await?;
            let tokens = client.call(ListTokens { kind, name }).await?.tokens;
            api.print(&tokens, |tokens| output::print_tokens(tokens))
        }),
        TokenCommand::Delete { id, account, api } => api.run(|client| async move {
            let (kind, name) = find_account(&client, account).await?;
            client.call(DeleteToken { kind, name, id }).await
        }),
    }
}

/// The kind and the name of an account. Without a name it is the account of the caller.
async fn find_account(client: &ApiClient, account: Option<String>) -> anyhow::Result<(AccountKind, String)> {
    let Some(name) = account else {
        let Identity { subject, account, .. } = client.call(WhoAmI {}).await?;
        let account = account.ok_or_else(|| without_account(subject.as_deref()))?;
        return Ok((if account.kind == User.into_str() { User } else { Robot }, account.name));
    };
    Ok(match name.split_once(':') {
        Some(("user", name)) => (User, name.to_owned()),
        Some(("robot", name)) => (Robot, name.to_owned()),
        _ if client.call(GetAccount { kind: User, name: name.clone() }).await.is_ok() => (User, name),
        _ => (Robot, name),
    })
}

/// Explains that the caller has no account whose tokens a command could work on.
fn without_account(subject: Option<&str>) -> anyhow::Error {
    match subject {
        None | Some("machine") => anyhow::anyhow!("no account was given; name one with --account NAME"),
        Some(subject) => anyhow::anyhow!(
            "{} has no account here and therefore no tokens; use a robot account for programs (roadstead robot create), or, as an \
             administrator, name an account with --account NAME",
            escape_invisible(subject)
        ),
    }
}

async fn issue(
    client: &ApiClient,
    (kind, name): (AccountKind, String),
    new: &NewToken,
    as_json: bool,
) -> anyhow::Result<()> {
    let issued = client.send(CreateToken { kind, name }, new).await?;
    if as_json {
        return print_json(&issued);
    }
    eprintln!(
        "The token of {}, shown only once. Log in with this user name, and the token as the password:",
        escape_invisible(&issued.account)
    );
    println!("{}", issued.token);
    Ok(())
}

fn show_account(api: &ApiArgs, kind: AccountKind, name: String) -> Result<(), Failure> {
    api.run(|client| async move { output::show(&client.call(GetAccount { kind, name }).await?, api.json) })
}

fn change(api: &ApiArgs, kind: AccountKind, name: String, fields: &ChangeAccountFields) -> Result<(), Failure> {
    api.run(|client| async move { output::show(&client.send(ChangeAccount { kind, name }, fields).await?, api.json) })
}

fn list(api: &ApiArgs, kind: AccountKind) -> Result<(), Failure> {
    api.run(|client| async move {
        let request = |last| ListAccounts { kind, last, limit: Limit::default() };
        api.print(&client.list_all(request, AccountPage::into_parts).await?, |all| output::print_accounts(all))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_without_an_account_has_no_tokens() {
        assert!(without_account(Some("ldap:bob")).to_string().starts_with("ldap:bob has no account here"));
        for subject in [None, Some("machine")] {
            assert_eq!(without_account(subject).to_string(), "no account was given; name one with --account NAME");
        }
    }
}
