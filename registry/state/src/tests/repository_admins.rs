//! What callers may change who have the verb `admin` on some repositories.

mod clusters;
pub(super) mod delegation;
mod followed;
mod never_widens;
mod stored;
mod teams;
mod teams_stay_apart;

use super::*;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind, TokenLimits};
use roadstead_protocol::access::messages::{AccessChange, AccountKind, GetRepositoryAdmin, PutAccount, PutToken};
use roadstead_protocol::access::policy::{Grant, Policy, PolicyEdit, Role, Rule, Verbs};
use roadstead_protocol::command::OnBehalf;
use roadstead_protocol::feature_level::CHANGES_LEVEL;

fn access(change: AccessChange) -> Command {
    Command::Access(Box::new(change))
}

fn policy(subject: &str, repositories: &str, role: Role) -> Policy {
    let rule = Rule {
        subjects: vec![subject.parse().unwrap()],
        repositories: vec![repositories.parse().unwrap()],
        role: Some(role),
        allow: Verbs::NONE,
        deny: Verbs::NONE,
        groups_from: None,
    };
    Policy { rules: vec![rule], ..Policy::default() }
}

fn put_policy(name: &str, policy: Policy) -> AccessChange {
    AccessChange::PutPolicy { name: name.into(), policy }
}

fn edit_policy(name: &str, before: Option<Policy>, after: Option<Policy>) -> AccessChange {
    AccessChange::EditPolicy(Box::new(PolicyEdit { name: name.into(), before, after }))
}

fn robot(name: &str, repositories: &str, is_new: bool) -> PutAccount {
    let grant = Grant { repositories: repositories.parse().unwrap(), verbs: Role::Push.verbs() };
    PutAccount { grants: Some(vec![grant]), ..PutAccount::of(name, AccountKind::Robot, is_new) }
}

fn token(account: &str, id: &str) -> AccessChange {
    AccessChange::PutToken(PutToken {
        id: id.into(),
        account: account.into(),
        hash: Bytes::from_static(&[1; 32]),
        description: String::new(),
        expires: None,
        limits: None,
        keep: None,
    })
}

/// A registry in which alice manages `team/**`, but not `team/secret/**`.
fn world(level: u32) -> World {
    let mut world = World::at(level);
    world.ok(access(AccessChange::PutAccount(PutAccount::of("alice", AccountKind::User, true))));
    world.ok(access(AccessChange::PutAccount(robot("other", "lib/**", true))));
    world.ok(access(put_policy("owners", policy("user:alice", "team/**", Role::Admin))));
    world.ok(access(put_policy("production", policy("robot:deploy", "prod/**", Role::Push))));
    let mut secret = policy("user:alice", "team/secret/**", Role::Admin);
    (secret.rules[0].role, secret.rules[0].deny) = (None, Verbs::ALL);
    world.ok(access(put_policy("secret", secret)));
    world
}

fn alice(world: &World) -> Caller {
    Caller {
        proof: Some(AccountCredentials { account: "alice".into(), by: CredentialKind::Word }),
        ..Caller::anonymous(AnonymousAccess::Nothing, None, world.now)
    }
}

fn may(world: &mut World, caller: Caller, change: AccessChange) -> bool {
    match world.run(Command::OnBehalf(Box::new(OnBehalf { caller, command: access(change) }))) {
        Ok(_) => true,
        Err(Refusal::Forbidden { .. }) => false,
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn an_edit_of_a_policy_that_has_changed_since_it_was_read_is_refused() {
    let mut world = world(INITIAL_LEVEL);
    let of = |subject| Some(policy(subject, "team/app", Role::Pull));
    world.ok(access(edit_policy("app", None, of("user:bob"))));
    world.ok(access(edit_policy("app", of("user:bob"), of("user:carol"))));
    for (before, after) in [(None, of("user:dave")), (of("user:bob"), of("user:dave")), (of("user:bob"), None)] {
        assert_eq!(world.run(access(edit_policy("app", before, after))), Err(Refusal::Outdated));
    }
    world.ok(access(edit_policy("app", of("user:carol"), None)));
    world.ok(access(edit_policy("app", None, of("user:dave"))));
}

#[test]
fn a_repository_admin_gives_access_to_nothing_but_the_own_repositories() {
    let mut world = world(INITIAL_LEVEL);
    let everything = Policy { rules: vec![], ..Policy::default() };
    for (change, expected) in [
        (put_policy("app", policy("user:bob", "team/app/**", Role::Admin)), true),
        (put_policy("app", policy("user:bob", "team/app", Role::Push)), true),
        (put_policy("more", policy("user:bob", "**", Role::Pull)), false),
        (put_policy("more", policy("user:bob", "team/**", Role::Pull)), false),
        (put_policy("more", policy("user:bob", "team/secret/x", Role::Pull)), false),
        (put_policy("production", policy("user:bob", "team/app", Role::Pull)), false),
        (AccessChange::DeletePolicy { name: "production".into() }, false),
        (edit_policy("production", Some(policy("robot:deploy", "prod/**", Role::Push)), None), false),
        (edit_policy("more", None, Some(policy("user:bob", "**", Role::Pull))), false),
        (edit_policy("more", None, Some(policy("user:bob", "team/app", Role::Pull))), true),
        (put_policy("nothing", everything), false),
        (AccessChange::DeletePolicy { name: "app".into() }, true),
    ] {
        let (caller, text) = (alice(&world), format!("{change:?}"));
        assert_eq!(may(&mut world, caller, change), expected, "{text}");
    }
}

#[test]
fn a_repository_admin_makes_robots_that_can_do_nothing_else() {
    let mut world = world(INITIAL_LEVEL);
    let grouped = PutAccount { groups: Some(["dev".to_owned()].into()), ..robot("grouped", "team/app", true) };
    let administrator = PutAccount { is_administrator: Some(true), ..PutAccount::of("eve", AccountKind::User, true) };
    let without = PutAccount::of("empty", AccountKind::Robot, true);
    for (change, expected) in [
        (AccessChange::PutAccount(robot("ci", "team/app", true)), true),
        (token("ci", "1"), true),
        (AccessChange::PutAccount(robot("ci", "team/app/**", false)), true),
        (AccessChange::PutAccount(robot("ci", "lib/**", false)), false),
        (AccessChange::PutAccount(robot("wide", "**", true)), false),
        // A policy allows more to a robot of this name.
        (AccessChange::PutAccount(robot("deploy", "team/app", true)), false),
        (AccessChange::PutAccount(robot("other", "team/app", false)), false),
        (token("other", "2"), false),
        (AccessChange::PutAccount(grouped), false),
        (AccessChange::PutAccount(administrator), false),
        (AccessChange::PutAccount(without), false),
        (AccessChange::ChangeGroup { group: "dev".into(), add: vec!["alice".into()], remove: vec![] }, false),
        (AccessChange::DeleteToken { account: "ci".into(), id: "1".into() }, true),
        (AccessChange::DeleteAccount { name: "other".into() }, false),
        (AccessChange::DeleteAccount { name: "ci".into() }, true),
    ] {
        let (caller, text) = (alice(&world), format!("{change:?}"));
        assert_eq!(may(&mut world, caller, change), expected, "{text}");
    }
    // A policy that came later takes the robot away from its repository administrator.
    let caller = alice(&world);
    assert!(may(&mut world, caller, AccessChange::PutAccount(robot("late", "team/app", true))));
    world.ok(access(put_policy("late", policy("robot:late", "prod/**", Role::Push))));
    let caller = alice(&world);
    assert!(!may(&mut world, caller, token("late", "3")));
}

#[test]
fn nobody_manages_below_the_level_or_with_a_limited_token() {
    let change = || put_policy("app", policy("user:bob", "team/app", Role::Pull));
    let mut before = world(CHANGES_LEVEL);
    let caller = alice(&before);
    assert!(!may(&mut before, caller, change()));
    let mut world = world(INITIAL_LEVEL);
    let limited = Caller { limits: Some(TokenLimits::default()), ..alice(&world) };
    assert!(!world.ask(GetRepositoryAdmin { caller: limited.clone() }).unwrap().is_any());
    assert!(!may(&mut world, limited, change()));
    let repository_admin = world.ask(GetRepositoryAdmin { caller: alice(&world) }).unwrap();
    assert!(repository_admin.is_any() && !repository_admin.is_administrator);
}
