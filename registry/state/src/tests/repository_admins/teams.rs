//! Teams: what follows from one, what its administrators may do, and what its end leaves.

use serde_json::json;

use super::super::retention::{change, put_retention, retention};
use super::delegation::{new_robot, rules, webhook};
use super::*;
use roadstead_protocol::access::managed_by::{ManagedBy, SetManagedBy};
use roadstead_protocol::access::messages::{GetAccount, ListPolicies};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::access::quota::Quota;
use roadstead_protocol::access::team::{ListLeftByTeams, Members, Team, TeamQuota};
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::retention::ListRetentions;
use roadstead_protocol::webhook::ListWebhooks;

pub(super) fn members(subject: &str, role: Role) -> Members {
    Members { subjects: vec![subject.parse().unwrap()], role }
}

/// A team with one administrator.
pub(super) fn team_of(admin: &str, repositories: &[&str]) -> Team {
    Team {
        description: String::new(),
        repositories: repositories.iter().map(|text| text.parse().unwrap()).collect(),
        members: vec![members(&format!("user:{admin}"), Role::Admin)],
        quota: None,
        retention: None,
        namespaces: Vec::new(),
        namespace_selector: [].into(),
    }
}

pub(super) fn put_team(name: &str, team: Team) -> Command {
    access(AccessChange::PutTeam { name: name.into(), team: Box::new(team) })
}

pub(super) fn delete_team(name: &str) -> Command {
    access(AccessChange::DeleteTeam { name: name.into() })
}

pub(super) fn put_robot(name: &str, repositories: &str) -> Command {
    access(AccessChange::PutAccount(new_robot(name, repositories, Role::Push)))
}

fn tag_quota(tags: u64) -> TeamQuota {
    TeamQuota { bytes: None, tags: Some(tags) }
}

/// olga administers the team `shop`, and paul the team `bank`.
pub(super) fn two_teams() -> World {
    let mut world = World::new();
    for user in ["olga", "paul", "bob"] {
        world.ok(access(AccessChange::PutAccount(PutAccount::of(user, AccountKind::User, true))));
    }
    world.ok(put_team("shop", team_of("olga", &["shop/**"])));
    world.ok(put_team("bank", team_of("paul", &["bank/**"])));
    world
}

impl World {
    /// Creates a robot whose token has its name without the `+`, and returns the caller.
    pub(super) fn add_team_robot(&mut self, who: &str, robot: &str, repositories: &str) -> String {
        let id = robot.replace('+', "-");
        self.by(who, put_robot(robot, repositories)).unwrap();
        self.by(who, access(token(robot, &id))).unwrap();
        format!("{robot}/{id}")
    }

    fn is_within_quota(&mut self, repository: &str, tag: &str) -> bool {
        self.expire();
        match self.run(put(manifest(repository, tag.as_bytes(), &[], &[], &[tag]))) {
            Err(Refusal::QuotaExceeded { .. }) => false,
            reply => reply.map(|_| true).unwrap(),
        }
    }

    fn retention_names(&self) -> Vec<String> {
        self.ask(ListRetentions { now: self.now }).into_iter().map(|view| view.name).collect()
    }
}

#[test]
fn a_member_has_its_role_in_the_repositories_of_the_team_and_nowhere_else() {
    let mut world = two_teams();
    let mut team = team_of("olga", &["shop/**"]);
    team.members.push(members("user:bob", Role::Pull));
    world.by("olga", put_team("shop", team)).unwrap();

    assert!(world.can("bob", Verb::Pull, "shop/app"));
    assert!(!world.can("bob", Verb::Push, "shop/app") && !world.can("bob", Verb::Pull, "bank/app"));
}

#[test]
fn teams_do_not_overlap() {
    let mut world = two_teams();
    for repositories in ["shop/**", "shop", "shop/app/**"] {
        let refusal = world.refused(put_team("other", team_of("bob", &[repositories])));
        assert!(refusal.to_string().contains("the team shop has shop/** already"), "{refusal}");
    }
    world.ok(put_team("other", team_of("bob", &["shopping/**"])));
}

#[test]
fn the_administrators_of_a_team_cannot_change_its_bounds_or_another_team() {
    let mut world = two_teams();
    let shop = || team_of("olga", &["shop/**"]);
    for command in [
        put_team("shop", team_of("olga", &["shop/**", "more/**"])),
        put_team("shop", team_of("olga", &["shop/app"])),
        put_team("shop", Team { quota: Some(tag_quota(9)), ..shop() }),
        put_team("shop", Team { namespaces: vec!["prod".into()], ..shop() }),
        put_team("shop", Team { namespace_selector: [("a".into(), "b".into())].into(), ..shop() }),
        put_team("bank", team_of("olga", &["bank/**"])),
        put_team("new", team_of("olga", &["new/**"])),
        delete_team("shop"),
    ] {
        assert!(matches!(world.by("olga", command.clone()), Err(Refusal::Forbidden { .. })), "{command:?}");
    }
}

#[test]
fn what_follows_from_a_team_is_changed_only_there() {
    let mut world = two_teams();
    let quota = Quota { repositories: "shop/**".parse().unwrap(), bytes: None, tags: Some(1) };
    for command in [
        access(put_policy("team:shop", policy("user:bob", "shop/**", Role::Pull))),
        access(AccessChange::DeletePolicy { name: "team:shop".into() }),
        access(AccessChange::PutQuota { name: "team:shop".into(), quota }),
        put_retention("team:shop", retention("repositories: ['shop/**'], untaggedFor: 1d")),
    ] {
        assert!(world.refused(command).to_string().contains("follows from the team shop"));
    }
}

#[test]
fn two_teams_can_each_have_a_robot_ci_and_none_leaves_its_team() {
    let mut world = two_teams();
    let shop = world.add_team_robot("olga", "shop+ci", "shop/**");
    let bank = world.add_team_robot("team:bank", "bank+ci", "bank/**");
    assert_eq!([&shop, &bank].map(|robot| world.can(robot, Verb::Push, "shop/app")), [true, false]);
    assert_eq!([&shop, &bank].map(|robot| world.can(robot, Verb::Push, "bank/app")), [false, true]);

    let refusal = world.refused(put_robot("shop+wide", "bank/**"));
    assert!(refusal.to_string().contains("not within its repositories"), "{refusal}");
    let refusal = world.by("olga", put_robot("ci", "shop/**")).unwrap_err();
    assert!(refusal.to_string().contains("name it shop+ci"), "{refusal}");
}

#[test]
fn an_older_robot_that_reaches_beyond_a_new_team_gets_tokens_and_gains_nothing_there() {
    let mut world = two_teams();
    let owner = json!([{ "subjects": ["user:bob"], "repositories": ["ml/**", "misc/**"], "role": "admin" }]);
    world.ok(rules("bob", &owner));
    let robot = |name, patterns: &[&str], is_new| {
        let grants = patterns.iter().flat_map(|pattern| new_robot(name, pattern, Role::Push).grants.unwrap()).collect();
        access(AccessChange::PutAccount(PutAccount {
            grants: Some(grants),
            ..PutAccount::of(name, AccountKind::Robot, is_new)
        }))
    };
    world.by("bob", robot("span", &["ml/app", "misc/**"], true)).unwrap();
    world.by("bob", robot("inner", &["ml/app"], true)).unwrap();
    world.ok(put_team("ml", team_of("bob", &["ml/**"])));

    world.by("bob", access(token("span", "next"))).unwrap();
    world.by("bob", robot("span", &["ml/app", "misc/app"], false)).unwrap();
    assert!(world.by("bob", robot("span", &["ml/**", "misc/app"], false)).is_err());
    assert!(world.by("bob", robot("inner", &["ml/app", "misc/app"], false)).is_err());
}

#[test]
fn the_quota_of_a_team_counts_all_its_repositories_and_replaces_the_default() {
    let mut world = two_teams();
    let default = Quota { repositories: "*/**".parse().unwrap(), bytes: None, tags: Some(1) };
    world.ok(access(AccessChange::PutQuota { name: "each".into(), quota: default }));
    world.ok(put_team("shop", Team { quota: Some(tag_quota(3)), ..team_of("olga", &["shop/**", "web/**"]) }));

    let pushes = [("shop/a", "1"), ("shop/a", "2"), ("web/a", "3"), ("shop/b", "4"), ("bank/a", "5"), ("bank/a", "6")];
    assert_eq!(pushes.map(|(name, tag)| world.is_within_quota(name, tag)), [true, true, true, false, true, false]);
}

#[test]
fn deleting_a_team_ends_its_objects_at_once_and_deletes_no_image() {
    let mut world = two_teams();
    let default = retention("repositories: ['shop/**'], remove: [{tags: ['*'], idleFor: 1s}]");
    world.ok(put_team("shop", Team { retention: Some(default), ..team_of("olga", &["shop/**"]) }));
    let robot = world.add_team_robot("olga", "shop+ci", "shop/**");
    world.by("olga", webhook("shop+hook", "shop/**")).unwrap();
    world.by("olga", put_retention("shop+old", retention("repositories: ['shop/**'], untaggedFor: 1d"))).unwrap();
    world.by("olga", access(put_policy("shop+bob", policy("user:bob", "shop/**", Role::Pull)))).unwrap();
    world.push_tags("shop/app", "v1 v2");

    world.ok(delete_team("shop"));
    world.later(48 * HOUR);
    world.pass();

    assert_eq!([robot.as_str(), "olga", "bob"].map(|who| world.can(who, Verb::Pull, "shop/app")), [false; 3]);
    assert!(world.ask(GetAccount { name: "shop+ci".into() }).is_none());
    assert!(world.ask(ListWebhooks).is_empty() && world.retention_names().is_empty());
    assert_eq!(world.tags("shop/app"), ["v1", "v2"]);
    assert_eq!(world.ask(ListLeftByTeams)[0].repositories, [name("shop/app")]);

    world.ok(put_team("heir", team_of("bob", &["shop/**"])));
    assert!(world.ask(ListLeftByTeams).is_empty());
}

#[test]
fn what_a_team_has_protected_stays_protected_after_its_end() {
    let mut world = two_teams();
    world.ok(access(put_policy("readers", policy("authenticated", "**", Role::Pull))));
    world.ok(put_retention("all", retention("remove: [{tags: ['*'], idleFor: 1s}]")));
    let deny = json!([{ "subjects": ["user:bob"], "repositories": ["shop/secret"], "deny": ["pull"] }]);
    world.by("olga", rules("shop+secret", &deny)).unwrap();
    world.by("olga", put_retention("shop+releases", retention("repositories: ['shop/**'], keep: ['v*']"))).unwrap();
    world.push_tags("shop/app", "v1 old");

    world.ok(delete_team("shop"));
    world.later(48 * HOUR);
    world.pass();

    assert_eq!(["shop/app", "shop/secret"].map(|name| world.can("bob", Verb::Pull, name)), [true, false]);
    assert_eq!(world.tags("shop/app"), ["v1"]);
    assert!(world.ask(ListPolicies).iter().all(|(name, _)| !name.starts_with("shop+")));
}

#[test]
fn the_objects_of_a_team_keep_only_the_repositories_that_the_team_keeps() {
    let mut world = two_teams();
    let robot = world.add_team_robot("olga", "shop+ci", "shop/**");
    world.by("olga", webhook("shop+all", "shop/**")).unwrap();
    world.by("olga", webhook("shop+pay", "shop/pay/**")).unwrap();

    world.ok(put_team("shop", team_of("olga", &["shop/web/**"])));
    assert_eq!(["shop/web/app", "shop/pay/app"].map(|name| world.can(&robot, Verb::Push, name)), [true, false]);
    assert_eq!(["shop/web/app", "shop/pay/app"].map(|name| world.sends("shop+all", name)), [true, false]);
    assert_eq!(world.ask(ListWebhooks).len(), 1);
}

#[test]
fn what_a_custom_resource_manages_is_changed_only_by_the_namespace() {
    let mut world = two_teams();
    world.by("team:shop", webhook("shop+hook", "shop/**")).unwrap();
    for (kind, name) in [("teams", "shop"), ("webhooks", "shop+hook")] {
        let by = Some(ManagedBy { object: "Kind/name".into(), checksum: None });
        world.ok(access(AccessChange::SetManagedBy(Box::new(SetManagedBy {
            kind: kind.into(),
            name: name.into(),
            by,
        }))));
    }

    let deletion = change(ResourceChange::DeleteWebhook { name: "shop+hook".into() });
    for command in [put_team("shop", team_of("bob", &["shop/**"])), deletion.clone()] {
        assert!(world.by("olga", command).unwrap_err().to_string().contains("managed by Kind/name"));
    }
    world.by("team:shop", deletion).unwrap();
}

#[test]
fn a_released_level_has_neither_teams_nor_their_names() {
    let mut world = World::at(RELEASE_0_4_LEVEL);
    for command in [put_team("shop", team_of("olga", &["shop/**"])), put_robot("shop+ci", "shop/**")] {
        assert!(world.run(command).is_err());
    }
}
