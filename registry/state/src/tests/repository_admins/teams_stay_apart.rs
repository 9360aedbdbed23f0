//! Whatever the namespaces, the administrators and the robots of a team do, in any order, and also after the team is deleted and its name
//! is used again: nothing of another team is read, changed, taken over or revealed.

use serde_json::json;
use strum::VariantArray;

use super::super::changes::{move_tags, tag_move, target};
use super::super::dice::{Dice, seeds};
use super::super::refusals::promote;
use super::super::retention::{change, put_retention, retention};
use super::delegation::{new_robot, rules, webhook};
use super::teams::{delete_team, members, put_team, team_of, two_teams};
use super::*;
use crate::records::access::authors;
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName};
use roadstead_protocol::access::messages::{GetAccount, ListPolicies, ListTokens};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::access::team::ListTeams;
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::webhook::ListWebhooks;

const SEEDS: u64 = 16;
const STEPS: usize = 120;
/// The owners of the name `shop`, one after the other: an administrator, and the first part of the repositories.
const OWNERS: [(&str, &str); 2] = [("olga", "shop"), ("rita", "store")];
const OBJECTS: [&str; 6] = ["shop+a", "shop+a", "shop+b", "a", "bank+ci", "team:bank"];

/// Who acts, and the first part of the repositories that it may reach.
struct Actor {
    who: String,
    own: Option<&'static str>,
}

/// Something that a team might try. `own` is the first part of its repositories, and a token has the ID `step`.
fn attempt(dice: &mut Dice, world: &World, own: &str, object: &str, step: usize) -> Command {
    let own = format!("{own}/**");
    let pattern = dice.pick(&[&own, &own, &own, "bank/**", "shop/**", "*/app", "**"]);
    let role = dice.pick(Role::VARIANTS);
    let name = object.to_owned();
    match dice.below(15) {
        0..3 => {
            let is_new = world.ask(GetAccount { name }).is_none() && !object.starts_with("ghost");
            access(AccessChange::PutAccount(PutAccount { is_new, ..new_robot(object, pattern, role) }))
        }
        3..6 => access(token(object, &step.to_string())),
        6 => webhook(object, pattern),
        7 => {
            let text = format!("repositories: ['{pattern}'], remove: [{{tags: ['*'], idleFor: 1s}}]");
            put_retention(object, retention(&text))
        }
        8 => access(put_policy(object, policy(dice.pick(&["user:bob", "robot:shop+a"]), pattern, role))),
        9 => rules(object, &json!([{ "subjects": ["user:paul"], "repositories": [pattern], "deny": ["pull"] }])),
        10 => dice.pick(&[
            access(AccessChange::DeleteAccount { name: name.clone() }),
            access(AccessChange::DeletePolicy { name: name.clone() }),
            change(ResourceChange::DeleteWebhook { name: name.clone() }),
            change(ResourceChange::DeleteRetention { name }),
        ]),
        11 => {
            let mut team = team_of("bob", &[dice.pick(&[&own, "bank/**"])]);
            team.members.extend(OWNERS.map(|(admin, _)| admin).iter().filter_map(|admin| {
                let is_admin = world.can(admin, Verb::Admin, &own.replace("**", "app"));
                is_admin.then(|| members(&format!("user:{admin}"), Role::Admin))
            }));
            put_team(dice.pick(&["shop", "bank"]), team)
        }
        12 => delete_team("bank"),
        13 => promote(vec![("bank/app", tag_move("shop/app", "copy", target(world, "bank/app", "v1")))], false),
        _ => move_tags(vec![tag_move("bank/app", "v1", None)]),
    }
}

fn start() -> World {
    let mut world = two_teams();
    world.ok(access(AccessChange::PutAccount(PutAccount::of("rita", AccountKind::User, true))));
    world.add_team_robot("paul", "bank+ci", "bank/**");
    world.by("paul", webhook("bank+ci", "bank/**")).unwrap();
    world.by("paul", access(put_policy("bank+ci", policy("user:paul", "bank/app", Role::Pull)))).unwrap();
    world.by("paul", put_retention("bank+ci", retention("repositories: ['bank/**'], untaggedFor: 9d"))).unwrap();
    world.push_tags("bank/app", "v1 v2");
    world
}

/// All that the team `bank` has.
fn bank(world: &World) -> String {
    let name = || "bank+ci".to_owned();
    let policies: Vec<_> = world.ask(ListPolicies).into_iter().filter(|(name, _)| name.contains("bank")).collect();
    let definitions = (
        world.ask(ListTeams { name: Some("bank".into()) }),
        world.ask(GetAccount { name: name() }),
        world.ask(ListTokens { account: name() }),
        crate::records::webhooks::get(&world.records, &name()).unwrap().map(|record| record.webhook),
        crate::records::retention::get(&world.records, &name()).unwrap(),
    );
    let works = ["paul", "bank+ci/bank-ci"].map(|who| world.can(who, Verb::Pull, "bank/app"));
    format!("{definitions:?} {policies:?} {works:?} {:?}", world.tags("bank/app"))
}

/// Something that reaches repositories which are not its own.
fn reaching(world: &World, actors: &[Actor], own: Option<&str>) -> Option<String> {
    for first in ["bank", "shop", "store"] {
        let repository = format!("{first}/app");
        let reaches = |actor: &&Actor| Verb::VARIANTS.iter().any(|verb| world.can(&actor.who, *verb, &repository));
        if let Some(actor) = actors.iter().filter(|actor| actor.own != Some(first)).find(reaches) {
            return Some(format!("{} reaches {repository}", actor.who));
        }
        if own == Some(first) {
            continue;
        }

        let mut webhooks = world.ask(ListWebhooks).into_iter().map(|(name, _)| name).filter(|name| name != "bank+ci");
        if let Some(name) = webhooks.find(|name| world.sends(name, &repository)) {
            return Some(format!("the webhook {name} gets the events of {repository}"));
        }
        if world.can("bob", Verb::Pull, &repository) {
            return Some(format!("a policy opens {repository}"));
        }
    }
    None
}

/// The deliberate bug: the objects of one kind are not recorded as those of the team `shop`.
fn forget(world: &mut World, kind: ObjectKind) {
    let Some(id) = authors::id_of(&world.records, "team:shop").unwrap() else { return };
    for name in ["shop+a", "shop+b"] {
        let keys = [authors::list_key(id, &ObjectName { kind, name: name.into() }), authors::object_key(kind, name)];
        world.records.write(keys.map(|key| ((Table::Settings, key), None)));
    }
}

/// Returns the first violation, or else how many attempts have succeeded.
fn run(seed: u64, forgets: Option<ObjectKind>) -> Result<usize, String> {
    let (mut dice, mut world) = (Dice(seed), start());
    let before = bank(&world);
    let mut owner = Some(OWNERS[0]);
    let mut tokens: Vec<Actor> = Vec::new();
    let mut successes = 0;

    for step in 0..STEPS {
        let failed = |what: String| format!("seed {seed}, step {step}: {what}");
        if dice.below(if owner.is_some() { 25 } else { 3 }) == 0 {
            owner = if owner.is_some() { None } else { Some(dice.pick(&OWNERS)) };
            world.ok(owner.map_or_else(
                || delete_team("shop"),
                |(admin, first)| put_team("shop", team_of(admin, &[&format!("{first}/**")])),
            ));
            for token in &mut tokens {
                token.own = None;
            }
        }
        let own = owner.map(|(_, first)| first);

        let who = match dice.below(4) {
            0 if !tokens.is_empty() => tokens[dice.below(tokens.len())].who.clone(),
            0 | 1 => "team:shop".to_owned(),
            _ => dice.pick(&OWNERS).0.to_owned(),
        };
        let object = dice.pick(&OBJECTS);
        let ghost = attempt(&mut Dice(dice.0), &world, own.unwrap_or("shop"), &object.replace("bank", "ghost"), step);
        let command = attempt(&mut dice, &world, own.unwrap_or("shop"), object, step);
        let reply = world.by(&who, command.clone());

        if object.contains("bank") && reply.is_err() {
            let [real, unreal] = [&reply, &world.by(&who, ghost)].map(|it| format!("{it:?}").replace("ghost", "bank"));
            if real != unreal {
                return Err(failed(format!("{who} learns that {object} exists: {real} instead of {unreal}")));
            }
        }
        if let (Ok(_), Command::Access(change)) = (&reply, &command) {
            successes += 1;
            if let AccessChange::PutToken(put) = &**change {
                tokens.push(Actor { who: format!("{}/{}", put.account, put.id), own });
            }
        }
        forgets.inspect(|kind| forget(&mut world, *kind));

        if step.is_multiple_of(20) {
            world.later(HOUR);
            world.pass();
        }
        if bank(&world) != before || target(&world, "shop/app", "copy").is_some() {
            return Err(failed(format!("{who} has changed or read something of bank with {command:?}")));
        }

        if owner.is_none() && world.ask(GetAccount { name: "shop+a".into() }).is_some() {
            return Err(failed("the next team of this name would take over a robot".into()));
        }

        let of_admin = |admin: &str| own.filter(|_| owner.is_some_and(|owner| owner.0 == admin));
        let mut people = Vec::from(OWNERS.map(|(admin, _)| Actor { who: admin.into(), own: of_admin(admin) }));
        people.push(Actor { who: "team:shop".into(), own });
        if let Some(found) = reaching(&world, &tokens, own).or_else(|| reaching(&world, &people, own)) {
            return Err(failed(found));
        }
    }
    Ok(successes)
}

#[test]
fn nothing_that_a_team_does_reaches_or_reveals_another_team() {
    let successes: usize = seeds(SEEDS).map(|seed| run(seed, None).unwrap()).sum();
    assert!(successes > 100, "only {successes} attempts have succeeded");
}

#[test]
fn an_object_that_outlives_its_team_is_found() {
    for kind in [ObjectKind::Policy, ObjectKind::Robot, ObjectKind::Webhook] {
        assert!((0..4 * SEEDS).any(|seed| run(seed, Some(kind)).is_err()), "{kind:?}");
    }
}
