//! End-to-end tests of authentication and authorization: accounts, tokens, policies, trusted issuers and external user
//! directories.

mod anonymous;
mod api;
mod client_urls;
mod cluster;
mod cors;
mod credentials;
mod first_administrator;
mod hidden_repositories;
mod input_files;
mod known_vulnerabilities;
mod kubernetes;
mod ldap;
mod low_space;
mod managed_by;
mod permission_matrix;
mod permissions;
mod repository_admins;
mod team_namespaces;
mod teams;
mod token_protocol;
mod trusted_issuers;
mod trusted_proxies;
mod unknown_hosts;
mod without_quorum;

use roadstead_api::accounts::{ChangeAccountFields, NewAccount};
use roadstead_api::grants::GrantBody;
use roadstead_config::{AnonymousAccess, Config};
use roadstead_protocol::access::messages::{AccessChange, AccountKind, PutAccount};
use roadstead_protocol::access::policy::Policy;
use roadstead_protocol::command::Command;
use serde_json::{Value, json};

use crate::support::{Client, Registry};

pub const ROOT: &str = "the administrator's";
pub const BOB: &str = "the password of bob";
pub const CAROL: &str = "the password of carol";

/// A registry with three users: `root` is an administrator, `bob` is in the group `dev`, and `carol` is in no group.
/// All other permissions come from [`policy`].
pub struct Team {
    pub registry: Registry,
    pub root: Client,
    pub bob: Client,
    pub carol: Client,
}

/// The group `dev` can push to `team/**`, create but not move tags in `kept/**`, and pull `read/**`. Every user owns
/// `home/{user}/**`.
pub fn policy() -> Policy {
    serde_json::from_value(json!({ "rules": [
        { "subjects": ["group:dev"], "repositories": ["team/**"], "role": "push" },
        { "subjects": ["group:dev"], "repositories": ["kept/**"], "role": "create" },
        { "subjects": ["group:dev"], "repositories": ["read/**"], "role": "pull" },
        { "subjects": ["authenticated"], "repositories": ["home/{user}/**"], "role": "delete" },
        { "subjects": ["anonymous"], "repositories": ["public/**"], "role": "pull" },
        { "subjects": ["everyone"], "repositories": ["team/secret/**"], "deny": ["pull", "push", "overwrite", "delete"] },
    ]}))
    .unwrap()
}

impl Team {
    pub async fn start() -> Self {
        Self::with(|_| {}).await
    }

    /// Starts the registry with a changed configuration.
    pub async fn with(change: impl FnOnce(&mut Config)) -> Self {
        let registry = Registry::with(|config| {
            config.access.anonymous = Some(AnonymousAccess::Nothing);
            change(config);
        })
        .await;
        let change = |change: AccessChange| registry.index.submit(None, Command::Access(Box::new(change)));
        let user = |name: &str, password: &str, is_administrator, groups: &[&str]| {
            AccessChange::PutAccount(PutAccount {
                is_administrator: Some(is_administrator),
                groups: Some(groups.iter().map(|group| (*group).to_owned()).collect()),
                password: Some(roadstead_protocol::access::secret::PasswordHash::new(password).unwrap()),
                ..PutAccount::of(name, AccountKind::User, true)
            })
        };
        change(user("root", ROOT, true, &[])).await.unwrap();
        change(user("bob", BOB, false, &["dev"])).await.unwrap();
        change(user("carol", CAROL, false, &[])).await.unwrap();
        change(AccessChange::PutPolicy { name: "team".into(), policy: policy() }).await.unwrap();
        let (root, bob) = (registry.as_user("root", ROOT), registry.as_user("bob", BOB));
        let carol = registry.as_user("carol", CAROL);
        Self { registry, root, bob, carol }
    }

    /// Creates a robot with these permissions and returns its token.
    pub async fn robot(&self, name: &str, grants: &[(&str, &str)]) -> String {
        let grants = grants.iter().map(|(repositories, role)| GrantBody {
            repositories: (*repositories).to_owned(),
            role: Some(role.parse().unwrap()),
            verbs: Vec::new(),
        });
        let change = ChangeAccountFields { grants: Some(grants.collect()), ..ChangeAccountFields::default() };
        let new = NewAccount { name: name.to_owned(), password: None, change };
        api(&self.root, "POST", "robots", &json!(new)).await.expect(201);
        self.token(&format!("robots/{name}"), &json!({})).await["token"].as_str().unwrap().to_owned()
    }

    /// Creates a token for an account.
    pub async fn token(&self, account: &str, new: &Value) -> Value {
        api(&self.root, "POST", &format!("{account}/tokens"), new).await.expect(201).json()
    }
}

/// Sends a request to the administrators' API.
pub async fn api(client: &Client, method: &str, path: &str, body: &Value) -> crate::support::Answer {
    let request = client.request(method, &format!("/api/v1/{path}"));
    if body.is_null() {
        request.send().await
    } else {
        request.header("content-type", "application/json").body(body.to_string()).send().await
    }
}

/// A bearer token for these scopes.
pub async fn bearer(client: &Client, scopes: &[&str]) -> String {
    let scopes: Vec<_> = scopes.iter().map(|scope| format!("scope={scope}")).collect();
    let answer = client.get(&format!("/token?{}", scopes.join("&"))).await.expect(200).json();
    assert_eq!(answer["token"], answer["access_token"]);
    answer["token"].as_str().unwrap().to_owned()
}
