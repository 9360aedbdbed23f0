//! A second site that follows the teams, accounts and policies of its source.

use super::super::dice::{Dice, seeds};
use super::super::replications::{claim, define, holder, manage, work};
use super::super::retention::{put_retention, retention};
use super::super::sessions::{issuer, session};
use super::teams::{delete_team, members, put_robot, put_team, team_of, two_teams};
use super::*;
use crate::features::replications::offered;
use crate::records::{followed, quotas};
use roadstead_protocol::access::caller::IssuerVersion;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::messages::SessionIdentity;
use roadstead_protocol::access::policy::WriteOnce;
use roadstead_protocol::access::secret::SessionSecret;
use roadstead_protocol::access::team::{Team, TeamQuota};
use roadstead_protocol::followed::{Definition, FollowDefinitions, Item, Items, Key, Kind, ListLacks, Person};
use roadstead_protocol::replication::{Checkpoint, Commit, Following, Phase, ReplicationCommand};
use roadstead_protocol::resource::ReplicationChange;
use roadstead_protocol::retention::Mode;

fn checkpoint() -> Checkpoint {
    Checkpoint { registry: "source".into(), epoch: 1, position: 1, time: Time(1) }
}

fn second_site() -> World {
    let mut site = World::new();
    begin_to_follow(&mut site);
    site
}

fn begin_to_follow(site: &mut World) {
    site.ok(define("old", "deletions: follow, definitions: follow"));
    site.ok(claim(site, 1));

    let after = Some(Following { checkpoint: checkpoint(), phase: Phase::Following, problem: None, is_waiting: false });
    let commit = Commit { holder: holder(1), before: None, after, items: Vec::new(), synced: None, needs_sync: false };
    site.ok(work(ReplicationCommand::Commit(commit)));
}

fn definitions(world: &World) -> Items {
    let mut items = offered::all(&world.records).unwrap();
    items.retain(|key, _| key.0 != Kind::Replication);
    items
}

/// The command with all that the source has changed since the last one.
fn follow(site: &World, source: &World) -> Command {
    let sent: Items =
        followed::list(&site.records, None, usize::MAX).unwrap().into_iter().map(|it| (it.key, it.item)).collect();
    let mut wanted = definitions(source);
    for key in sent.keys() {
        wanted.entry(key.clone()).or_default();
    }
    let changes = wanted.into_iter().filter(|(key, item)| sent.get(key) != Some(item)).collect();

    let revision = followed::revision(&source.records).unwrap();
    let follow = FollowDefinitions {
        holder: holder(1),
        checkpoint: checkpoint(),
        revision,
        changes,
        is_narrowed: false,
        ends_conflicts: false,
        has_more: false,
    };
    Command::FollowDefinitions(Box::new(follow))
}

fn change_something(source: &mut World, dice: &mut Dice, step: u32) {
    let team = dice.pick(&["shop", "bank"]);
    let who = dice.pick(&["olga", "paul", "bob"]);
    let robot = format!("{team}+{}", dice.pick(&["ci", "cd"]));
    let repositories = format!("{}/**", dice.pick(&["shop", "bank"]));
    let quota = Some(TeamQuota { bytes: None, tags: Some(step.into()) });
    let user = PutAccount { is_administrator: Some(who == "bob"), ..PutAccount::of(who, AccountKind::User, true) };

    drop(match dice.below(11) {
        0 | 1 => source.by(who, put_robot(&robot, &repositories)),
        2 | 3 => source.by(who, access(token(&robot, &format!("token-{step}")))),
        4 => source.by(who, access(put_policy(&robot, policy("user:bob", &repositories, Role::Pull)))),
        5 => {
            source.run(put_retention(&robot, retention(&format!("repositories: ['{repositories}'], untaggedFor: 7d"))))
        }
        6 => source.run(access(AccessChange::DeleteAccount { name: dice.pick(&[who, &robot]).into() })),
        7 => source.run(access(AccessChange::PutAccount(user))),
        8 => source.run(delete_team(team)),
        _ => source.run(put_team(team, Team { quota, ..team_of(who, &[&repositories]) })),
    });
    source.now = source.now.after(1);
}

#[test]
fn whatever_the_source_does_between_two_entries_the_site_has_the_same_definitions_after_the_failover() {
    for seed in seeds(60) {
        let mut source = two_teams();
        let mut site = second_site();
        let mut dice = Dice(seed);
        for step in 1..80 {
            change_something(&mut source, &mut dice, step);
            if dice.below(6) == 0 {
                site.ok(follow(&site, &source));
                assert_eq!(site.ask(ListLacks { replication: "old".into() }), [], "seed {seed}");
            }
        }

        site.ok(follow(&site, &source));
        site.ok(manage("old", ReplicationChange::Detach));
        let here = definitions(&site);
        let there = definitions(&source);
        let without_ids = |item: Option<&Item>| item.map(|item| Item { bound_ids: Vec::new(), ..item.clone() });
        for key in here.keys().chain(there.keys()) {
            assert_eq!(without_ids(here.get(key)), without_ids(there.get(key)), "seed {seed}: {key}");
        }

        let ids: Vec<_> = quotas::all(&site.records).unwrap().into_iter().map(|(_, quota)| quota.id).collect();
        assert!(ids.len() < 2 || ids[0] != ids[1], "seed {seed}: two quotas count together");
    }
}

#[test]
fn a_robot_whose_author_is_a_stranger_here_is_not_followed() {
    let mut source = two_teams();
    let mut site = second_site();
    source.add_team_robot("olga", "shop+ci", "shop/**");
    let own = PutAccount { is_administrator: Some(true), ..PutAccount::of("olga", AccountKind::User, true) };
    site.ok(access(AccessChange::PutAccount(own)));

    site.ok(follow(&site, &source));
    let lacking: Vec<_> =
        site.ask(ListLacks { replication: "old".into() }).into_iter().map(|lack| lack.object).collect();
    assert_eq!(lacking, ["account olga", "account shop+ci", "token shop-ci of shop+ci"]);
    assert!(!definitions(&site).contains_key(&Key(Kind::Account, "shop+ci".into())));
}

#[test]
fn an_entry_from_before_a_revocation_does_not_undo_it() {
    let mut source = two_teams();
    let mut site = second_site();
    let late = follow(&site, &source);
    source.ok(access(AccessChange::DeleteAccount { name: "bob".into() }));
    site.ok(follow(&site, &source));

    assert!(site.run(late).unwrap_err().to_string().contains("rolled back"));
}

fn definition(world: &World, kind: Kind, name: &str) -> Option<Definition> {
    offered::get(&world.records, &Key(kind, name.into())).unwrap().definition
}

/// The command with which a former primary gets the definitions of its second site. That had got `received` from it.
fn go_back(primary: &World, site: &World, received: &Items) -> Command {
    let Command::FollowDefinitions(mut command) = follow(primary, site) else { unreachable!() };
    let mut changes: Items = std::mem::take(&mut command.changes).into_iter().collect();
    for (key, item) in received {
        changes.entry(key.clone()).or_default().received.clone_from(&item.definition);
    }
    command.changes = changes.into_iter().collect();
    Command::FollowDefinitions(command)
}

#[test]
fn a_conflict_over_a_team_hides_no_revocation_of_its_robots_and_policies() {
    let mut source = two_teams();
    let mut site = second_site();
    site.ok(put_team("shop", team_of("olga", &["shop/**"])));
    source.add_team_robot("olga", "shop+ci", "shop/**");
    source.by("olga", access(put_policy("shop+guests", policy("user:bob", "shop/**", Role::Push)))).unwrap();
    let clean_up = |more: &str| {
        put_retention("shop+r", retention(&format!("repositories: ['shop/**'], untaggedFor: 7d, mode: Remove{more}")))
    };
    source.by("olga", clean_up("")).unwrap();
    site.ok(follow(&site, &source));
    assert!(definition(&site, Kind::Account, "shop+ci").is_some());

    let quota = Some(TeamQuota { bytes: None, tags: Some(9) });
    source.ok(put_team("shop", Team { quota, ..team_of("olga", &["shop/**"]) }));
    let narrower = PutAccount { is_disabled: Some(true), ..robot("shop+ci", "shop/web", false) };
    source.by("olga", access(AccessChange::PutAccount(narrower))).unwrap();
    source.by("olga", access(put_policy("shop+guests", policy("user:bob", "shop/web", Role::Pull)))).unwrap();
    source.by("olga", clean_up(", keep: ['v*']")).unwrap();
    for _ in 0..3 {
        site.ok(follow(&site, &source));
    }

    assert_eq!(definition(&site, Kind::Account, "shop+ci"), definition(&source, Kind::Account, "shop+ci"));
    let Some(Definition::Retention(paused)) = definition(&site, Kind::Retention, "shop+r") else { panic!() };
    assert_eq!((paused.mode, paused.keep), (Mode::Report, vec!["v*".to_owned()]));
    let Some(Definition::Policy(guests)) = definition(&site, Kind::Policy, "shop+guests") else { panic!() };
    let [rule] = &guests.rules[..] else { panic!("{guests:?}") };
    assert_eq!((rule.repositories[0].as_str(), rule.allows()), ("shop/web", Role::Pull.verbs()));
}

fn denial(subject: &str, repositories: &str) -> Policy {
    let mut policy = policy(subject, repositories, Role::Pull);
    policy.rules[0].role = None;
    policy.rules[0].deny = Role::Pull.verbs();
    policy
}

#[test]
fn a_conflict_over_a_team_hides_no_change_of_the_groups_of_its_robots() {
    let change = |group: &str, add: &[&str], remove: &[&str]| {
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        access(AccessChange::ChangeGroup { group: group.into(), add: names(add), remove: names(remove) })
    };
    let mut source = two_teams();
    let mut site = second_site();
    site.ok(put_team("shop", team_of("olga", &["shop/**"])));
    source.ok(put_robot("shop+reader", "shop/**"));
    source.ok(put_robot("shop+banned", "shop/**"));
    source.ok(change("readers", &["shop+reader"], &[]));
    source.ok(access(put_policy("ban", denial("group:banned", "**"))));
    site.ok(follow(&site, &source));

    let quota = Some(TeamQuota { bytes: None, tags: Some(9) });
    source.ok(put_team("shop", Team { quota, ..team_of("olga", &["shop/**"]) }));
    source.ok(change("readers", &[], &["shop+reader"]));
    source.ok(change("banned", &["shop+banned"], &[]));
    site.ok(follow(&site, &source));

    assert_eq!(definition(&site, Kind::Account, "shop+reader"), definition(&source, Kind::Account, "shop+reader"));
    let Some(Definition::Account(banned)) = definition(&site, Kind::Account, "shop+banned") else { panic!() };
    assert!(banned.is_disabled);
}

#[test]
fn the_guards_of_an_object_that_cannot_follow_are_in_force_until_it_does() {
    let guards = |site: &World| {
        let found = definitions(site).into_iter().filter(|(key, _)| key.is_of_guards());
        found.filter_map(|(_, item)| item.definition).collect::<Vec<_>>()
    };
    let clean_up = |more: &str| put_retention("r", retention(&format!("repositories: ['**'], untaggedFor: 7d{more}")));
    let mut site = second_site();
    site.ok(access(put_policy("p", policy("user:bob", "own/**", Role::Pull))));
    site.ok(clean_up(""));

    let write_once = vec![WriteOnce { repositories: vec!["shop/**".parse().unwrap()], tags: vec!["v*".into()] }];
    let guarding = Policy { write_once, ..denial("user:paul", "shop/**") };
    let mut whole = guarding.clone();
    whole.rules.extend(policy("user:bob", "shop/**", Role::Push).rules);
    let mut source = two_teams();
    source.ok(access(put_policy("p", whole)));
    source.ok(clean_up(", keep: ['v*'], mode: Remove"));
    site.ok(follow(&site, &source));

    let [Definition::Policy(found), Definition::Retention(keeping)] = &guards(&site)[..] else { panic!() };
    assert_eq!((&found.rules, &found.write_once), (&guarding.rules, &guarding.write_once));
    assert_eq!((keeping.mode, &keeping.keep[..]), (Mode::Report, &["v*".to_owned()][..]));

    site.ok(access(AccessChange::DeletePolicy { name: "p".into() }));
    site.ok(follow(&site, &source));
    site.ok(manage("old", ReplicationChange::Detach));
    assert_eq!(guards(&site), [Definition::Retention(keeping.clone())]);
}

#[test]
fn a_person_who_was_deleted_and_has_logged_in_again_between_two_entries_loses_the_tokens_made_here() {
    let mut source = World::new();
    source.ok(access(AccessChange::PutIssuer { name: "corp".into(), issuer: issuer() }));
    let pat = SessionIdentity {
        subject: "corp:pat".into(),
        name: None,
        groups: ["corp:dev".to_owned()].into(),
        proof: None,
        issuer_version: Some(IssuerVersion { issuer: "corp".into(), version: source.position }),
    };
    let log_in = || session(&SessionSecret::new("corp:pat").unwrap(), pat.clone(), true);
    let mut site = second_site();
    source.ok(log_in());
    site.ok(follow(&site, &source));
    site.ok(access(token("corp:pat", "made-here")));

    source.now = source.now.after(1);
    source.ok(log_in());
    site.ok(follow(&site, &source));
    assert!(definition(&site, Kind::Token, "made-here").is_some());

    source.ok(access(AccessChange::DeleteExternalUser { subject: "corp:pat".into() }));
    source.ok(log_in());
    site.ok(follow(&site, &source));
    assert_eq!(definition(&site, Kind::Token, "made-here"), None);
    assert_eq!(definition(&site, Kind::Person, "corp:pat"), definition(&source, Kind::Person, "corp:pat"));
}

#[test]
fn a_person_that_the_source_has_deleted_is_deleted_here_with_the_tokens_made_here() {
    let mut site = second_site();
    let person = Person {
        issuer: "corp".into(),
        name: None,
        groups: Groups::default(),
        account: None,
        seen: site.now,
        is_suspended: false,
        confirmed_until: None,
    };
    let send = |site: &mut World, changes| {
        let Command::FollowDefinitions(command) = follow(site, &World::new()) else { unreachable!() };
        site.ok(Command::FollowDefinitions(Box::new(FollowDefinitions { changes, ..*command })));
    };

    let key = Key(Kind::Person, "corp:pat".into());
    let issuer = (Key(Kind::Issuer, "corp".into()), Item::of(Definition::Issuer(Box::new(issuer()))));
    send(&mut site, vec![issuer, (key.clone(), Item::of(Definition::Person(Box::new(person))))]);
    assert!(definition(&site, Kind::Person, "corp:pat").is_some());
    send(&mut site, vec![(key, Item::default())]);
    assert_eq!(definition(&site, Kind::Person, "corp:pat"), None);
}

#[test]
fn a_robot_that_the_site_has_made_for_a_team_ends_with_it_although_its_name_is_used_again() {
    let mut source = two_teams();
    let mut site = second_site();
    site.ok(follow(&site, &source));
    site.ok(put_robot("shop+own", "shop/**"));

    source.ok(delete_team("shop"));
    source.ok(put_team("shop", team_of("paul", &["shop/**"])));
    site.ok(follow(&site, &source));
    assert_eq!(definition(&site, Kind::Account, "shop+own"), None);
    assert_eq!(definition(&site, Kind::Team, "shop"), definition(&source, Kind::Team, "shop"));
}

#[test]
fn if_both_registries_have_changed_an_object_a_former_primary_has_the_revocations_of_both() {
    let grants = |names: &[&str]| {
        let grant = |name: &&str| Grant { repositories: name.parse().unwrap(), verbs: Role::Pull.verbs() };
        let put = PutAccount::of("ci", AccountKind::Robot, names.len() == 3);
        access(AccessChange::PutAccount(PutAccount { grants: Some(names.iter().map(grant).collect()), ..put }))
    };
    let shop = |users: &[&str], tags| {
        let members = users.iter().map(|user| members(&format!("user:{user}"), Role::Push)).collect();
        put_team(
            "shop",
            Team { members, quota: Some(TeamQuota { bytes: None, tags: Some(tags) }), ..team_of("olga", &["shop/**"]) },
        )
    };

    let mut site = two_teams();
    site.ok(grants(&["a", "b", "c"]));
    site.ok(shop(&["olga", "bob"], 1));
    site.ok(access(put_policy("guests", policy("user:bob", "open/**", Role::Pull))));
    let received = definitions(&site);
    let mut primary = second_site();
    primary.ok(follow(&primary, &site));
    primary.ok(manage("old", ReplicationChange::Detach));

    primary.ok(grants(&["a", "b"]));
    primary.ok(shop(&["olga", "bob"], 2));
    primary.ok(put_team("bank", team_of("olga", &["bank/**"])));
    primary.ok(access(put_policy("guests", policy("user:bob", "open/**", Role::Push))));
    site.ok(grants(&["a", "c"]));
    site.ok(shop(&["olga"], 1));
    site.ok(delete_team("bank"));
    site.ok(access(AccessChange::DeletePolicy { name: "guests".into() }));

    primary.ok(manage("old", ReplicationChange::Delete));
    begin_to_follow(&mut primary);
    primary.ok(go_back(&primary, &site, &received));

    let Some(Definition::Account(ci)) = definition(&primary, Kind::Account, "ci") else { panic!() };
    assert_eq!(ci.grants.iter().map(|grant| grant.repositories.as_str()).collect::<Vec<_>>(), ["a"]);
    let Some(Definition::Team(team)) = definition(&primary, Kind::Team, "shop") else { panic!() };
    assert_eq!(team.members, [members("user:olga", Role::Push)]);
    assert_eq!(definition(&primary, Kind::Team, "bank"), None);
    assert_eq!(definition(&primary, Kind::Policy, "guests"), None);

    site.ok(grants(&["a", "d"]));
    primary.ok(go_back(&primary, &site, &received));
    assert_eq!(
        definition(&primary, Kind::Account, "ci"),
        definition(&site, Kind::Account, "ci"),
        "the same revocation ends it"
    );
}
