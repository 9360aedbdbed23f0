//! A second site that follows the teams, accounts and policies of its source.

use super::super::dice::{Dice, seeds};
use super::super::replications::{claim, define, holder, manage, work};
use super::super::retention::{put_retention, retention};
use super::teams::{delete_team, put_robot, put_team, team_of, two_teams};
use super::*;
use crate::features::replications::offered;
use crate::records::{followed, quotas};
use roadstead_protocol::access::team::{Team, TeamQuota};
use roadstead_protocol::followed::{FollowDefinitions, Item, Items, Key, Kind, ListLacks};
use roadstead_protocol::replication::{Checkpoint, Commit, Following, Phase, ReplicationCommand};
use roadstead_protocol::resource::ReplicationChange;

fn checkpoint() -> Checkpoint {
    Checkpoint { registry: "source".into(), epoch: 1, position: 1, time: Time(1) }
}

fn second_site() -> World {
    let mut site = World::new();
    site.ok(define("old", "deletions: follow, definitions: follow"));
    site.ok(claim(&site, 1));

    let after = Some(Following { checkpoint: checkpoint(), phase: Phase::Following, problem: None, is_waiting: false });
    let commit = Commit { holder: holder(1), before: None, after, items: Vec::new(), synced: None, needs_sync: false };
    site.ok(work(ReplicationCommand::Commit(commit)));
    site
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
