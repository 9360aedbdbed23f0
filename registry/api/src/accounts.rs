//! Users, robots and groups, and the creation of the first administrator.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::endpoint::endpoints;
use crate::grants::GrantBody;
use crate::parameters::{Limit, ParameterError, Value};
use roadstead_protocol::access::delegation::Authored;
use roadstead_protocol::access::messages::{AccountKind, AccountView};
use roadstead_types::time::{self, Time};

endpoints! {
    /// Returns the caller's subject, groups and account.
    WhoAmI {} = GET "self" () -> Identity,
        name "api_who_am_i", needs Authenticated;

    /// Issues a one-time token that creates the first administrator. Needs shell access to the host or an administrator certificate.
    CreateSetupToken {} = POST "first-administrator/offer" () -> FirstOffer,
        name "api_offer_first", needs HostAccess, status CREATED, 409 "The registry already has an administrator";

    /// Creates the first administrator. The one-time token authorizes the request.
    CreateFirstAdmin {} = POST "first-administrator" (FirstAdminBody) -> Account,
        name "api_take_first", needs Public, status CREATED,
        404 "The token is wrong or has expired", 409 "The registry already has an administrator";

    /// Creates a user who keeps the password of an htpasswd file.
    ImportUser { name: String } = POST "users/{name}/import" (ImportedPassword) -> Account,
        name "api_import_user", needs Administrator, about name, status CREATED, 409 "An account has this name";

    /// Lists users or robots, sorted by name.
    ListAccounts { kind: AccountKind, last: Option<String>, limit: Limit } = GET "{kind}" () -> AccountPage,
        name "api_list_accounts", needs Administrator, repository_admins *kind == AccountKind::Robot;

    /// Creates a user or a robot.
    CreateAccount { kind: AccountKind } = POST "{kind}" (NewAccount) -> Account,
        name "api_create_account", needs Administrator, repository_admins *kind == AccountKind::Robot, status CREATED,
        409 "An account with this name exists";

    /// Returns a user or a robot.
    GetAccount { kind: AccountKind, name: String } = GET "{kind}/{name}" () -> Account,
        name "api_get_account", needs Owner(name), repository_admins *kind == AccountKind::Robot, about name,
        404 "The account does not exist";

    /// Changes a user or a robot. Fields that the request leaves out keep their values.
    ChangeAccount { kind: AccountKind, name: String } = PATCH "{kind}/{name}" (ChangeAccountFields) -> Account,
        name "api_change_account", needs Administrator, repository_admins *kind == AccountKind::Robot, about name;

    /// Deletes a user or a robot with its tokens.
    DeleteAccount { kind: AccountKind, name: String } = DELETE "{kind}/{name}" () -> (),
        name "api_delete_account", needs Administrator, repository_admins *kind == AccountKind::Robot, about name;

    /// Sets the password of a user. The old one is rejected from then on.
    SetPassword { name: String } = PUT "users/{name}/password" (NewPassword) -> (),
        name "api_set_password", needs OwnerByPassword(name), about name;

    /// Lists all groups with their members.
    ListGroups {} = GET "groups" () -> GroupList,
        name "api_list_groups", needs Administrator;

    /// Adds members to a group and removes members from it.
    ChangeMembers { name: String } = PATCH "groups/{name}" (ChangeGroup) -> (),
        name "api_change_group", needs Administrator, about name;
}

impl Value for AccountKind {
    fn parse(text: &str) -> Result<Self, ParameterError> {
        let known = [Self::User, Self::Robot].into_iter().find(|kind| plural(*kind) == text);
        known.ok_or(ParameterError::Invalid("the kind must be users or robots"))
    }

    fn text(&self) -> String {
        plural(*self).to_owned()
    }

    fn choices() -> Vec<&'static str> {
        [Self::User, Self::Robot].map(plural).into()
    }
}

/// Who the caller is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Identity {
    /// `machine` for an administrator on the host.
    pub subject: Option<String>,
    #[serde(default)]
    pub groups: BTreeSet<String>,
    /// Null if the caller has none.
    pub account: Option<Account>,
}

/// A page of accounts, in the field of their kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountPage {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    users: Option<Vec<Account>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    robots: Option<Vec<Account>>,
    more: bool,
}

impl AccountPage {
    pub fn new(kind: AccountKind, accounts: Vec<Account>, more: bool) -> Self {
        match kind {
            AccountKind::User => Self { users: Some(accounts), robots: None, more },
            AccountKind::Robot => Self { users: None, robots: Some(accounts), more },
        }
    }

    /// The accounts, and `last` for the next page.
    pub fn into_parts(self) -> (Vec<Account>, Option<String>) {
        let accounts: Vec<_> = self.users.into_iter().chain(self.robots).flatten().collect();
        let next = accounts.last().filter(|_| self.more).map(|last| last.name.clone());
        (accounts, next)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupList {
    pub groups: Vec<Group>,
}

/// A user or a robot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Account {
    pub name: String,
    /// `user` or `robot`.
    pub kind: String,
    pub description: String,
    /// RFC 3339.
    pub created: String,
    pub disabled: bool,
    pub administrator: bool,
    /// RFC 3339. Absent: the account does not expire.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub expires: Option<String>,
    pub groups: BTreeSet<String>,
    pub grants: Vec<GrantBody>,
    pub has_password: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scanner: bool,
    #[serde(default, rename = "secondSite", skip_serializing_if = "std::ops::Not::not")]
    pub second_site: bool,
    #[serde(flatten)]
    pub authored: Authored,
    /// What an administrator should know after this request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedPassword {
    /// A hash that begins with `$2y$`, `$2b$` or `$2a$`.
    pub bcrypt: String,
}

/// A new user or robot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", from = "NewAccountFields")]
pub struct NewAccount {
    pub name: String,
    /// The first password. Only users have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    #[serde(flatten)]
    pub change: ChangeAccountFields,
}

/// The form that requests are parsed into: serde cannot reject unknown fields of a type with flattened fields.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(inline)]
struct NewAccountFields {
    name: String,
    #[serde(default)]
    password: Option<String>,
    #[serde(default)]
    description: Option<String>,
    #[serde(default)]
    disabled: Option<bool>,
    #[serde(default)]
    administrator: Option<bool>,
    #[serde(default, deserialize_with = "present")]
    #[allow(clippy::option_option)] // as in `ChangeAccountFields`
    expires: Option<Option<String>>,
    #[serde(default)]
    groups: Option<BTreeSet<String>>,
    #[serde(default)]
    grants: Option<Vec<GrantBody>>,
    #[serde(default)]
    scanner: Option<bool>,
    #[serde(default, rename = "secondSite")]
    second_site: Option<bool>,
}

impl From<NewAccountFields> for NewAccount {
    fn from(fields: NewAccountFields) -> Self {
        let NewAccountFields {
            name,
            password,
            description,
            disabled,
            administrator,
            expires,
            groups,
            grants,
            scanner,
            second_site,
        } = fields;
        let change =
            ChangeAccountFields { description, disabled, administrator, expires, groups, grants, scanner, second_site };
        Self { name, password, change }
    }
}

/// Changes to an account. Absent fields keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ChangeAccountFields {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Only users can be administrators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub administrator: Option<bool>,
    /// RFC 3339. Null: the account does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[allow(clippy::option_option)] // absent, null and a time are three things in JSON
    pub expires: Option<Option<String>>,
    /// All groups that the user is a member of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<BTreeSet<String>>,
    /// All permissions of a robot. Users get theirs from policies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grants: Option<Vec<GrantBody>>,
    /// The robot can run `roadstead scanner`, and so read all images. Only registry administrators set this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scanner: Option<bool>,
    /// The robot can read all images and all definitions, with the hashes of passwords and tokens. Only registry administrators set this.
    #[serde(default, rename = "secondSite", skip_serializing_if = "Option::is_none")]
    pub second_site: Option<bool>,
}

/// Distinguishes null from an absent field.
#[allow(clippy::option_option)]
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<String>>, D::Error> {
    Option::<String>::deserialize(deserializer).map(Some)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewPassword {
    /// 8 to 1024 bytes.
    pub password: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    pub name: String,
    pub members: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ChangeGroup {
    #[serde(default)]
    pub add: Vec<String>,
    #[serde(default)]
    pub remove: Vec<String>,
}

/// The one-time token that creates the first administrator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FirstOffer {
    pub token: String,
    pub expires: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "TakeFirst")]
pub struct FirstAdminBody {
    pub token: String,
    pub name: String,
    pub password: String,
}

pub fn time(text: &str) -> Result<Time, String> {
    time::parse(text).ok_or_else(|| format!("{text:?} is not a valid time; use the form 2027-01-31T12:00:00Z"))
}

impl From<AccountView> for Account {
    fn from(account: AccountView) -> Self {
        Self {
            name: account.name,
            kind: account.kind.into_str().to_owned(),
            description: account.description,
            created: time::rfc3339(account.created),
            disabled: account.is_disabled,
            administrator: account.is_administrator,
            expires: account.expires.map(time::rfc3339),
            groups: account.groups,
            grants: account.grants.iter().map(GrantBody::of).collect(),
            has_password: account.has_password,
            scanner: account.is_scanner,
            second_site: account.is_second_site,
            authored: Authored::default(),
            warnings: Vec::new(),
        }
    }
}

/// The path segment and the JSON key for accounts of a kind.
pub const fn plural(kind: AccountKind) -> &'static str {
    match kind {
        AccountKind::User => "users",
        AccountKind::Robot => "robots",
    }
}
