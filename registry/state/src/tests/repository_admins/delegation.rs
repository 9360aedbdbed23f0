//! Delegation never widens: what the objects of a repository administrator reach, and what becomes of them.

use serde_json::{Value, json};

use super::super::retention::{change, put_retention, retention};
use super::*;
use crate::records::listing::MAX_SCANNED_RECORDS;
use roadstead_protocol::access::delegation::{
    CheckDelegation, GetAuthors, ListAuthored, ListAuthorless, ObjectKind, WebhookReaches,
};
use roadstead_protocol::access::messages::Allowed;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RETENTION_LEVEL};
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::uses::{ImageUse, ReportImageUsage, UsedImage};
use roadstead_protocol::webhook::{EventType, Format, StoredSecrets, Webhook};

pub(super) fn rules(name: &str, rules: &Value) -> Command {
    access(put_policy(name, serde_json::from_value(json!({ "rules": rules })).unwrap()))
}

pub(super) fn deny(subject: &str, verb: &str) -> Command {
    rules("deny", &json!([{ "subjects": [subject], "repositories": ["team/secret/**"], "deny": [verb] }]))
}

pub(super) fn webhook(name: &str, repositories: &str) -> Command {
    let webhook = Webhook {
        receiver: "https://hook".into(),
        secrets: StoredSecrets::default(),
        ca: None,
        repositories: vec![repositories.parse().unwrap()],
        tags: Vec::new(),
        events: vec![EventType::TagSet],
        format: Format::Standard,
        success_codes: Vec::new(),
        registry_url: "https://registry".into(),
    };
    change(ResourceChange::PutWebhook { name: name.into(), webhook })
}

pub(super) fn new_robot(name: &str, repositories: &str, role: Role) -> PutAccount {
    let grant = Grant { repositories: repositories.parse().unwrap(), verbs: role.verbs() };
    PutAccount { grants: Some(vec![grant]), ..PutAccount::of(name, AccountKind::Robot, true) }
}

pub(super) fn lead(name: &str) -> Command {
    let groups = Some(["leads".to_owned()].into());
    access(AccessChange::PutAccount(PutAccount { groups, ..PutAccount::of(name, AccountKind::User, true) }))
}

/// A user, `robot/token`, or `team:NAME` for a namespace of that team.
pub fn caller(who: &str) -> Caller {
    let nobody = Caller::anonymous(AnonymousAccess::Nothing, None, Time(START));
    if who.starts_with("team:") {
        return Caller { subject: Some(who.to_owned()), ..nobody };
    }

    let (kind, account, by) = match who.split_once('/') {
        Some((robot, id)) => ("robot", robot, CredentialKind::Token(id.into())),
        None => ("user", who, CredentialKind::Word),
    };
    Caller {
        subject: Some(format!("{kind}:{account}")),
        proof: Some(AccountCredentials { account: account.into(), by }),
        ..nobody
    }
}

pub fn report(cluster: &str, image: Digest) -> Command {
    let put = vec![ImageUse { workloads: vec!["bank/Pod/ledger".into()], ..ImageUse::of(UsedImage::Digest(image)) }];
    Command::ReportImageUsage(ReportImageUsage {
        cluster: cluster.into(),
        revision: 0,
        put,
        remove: Vec::new(),
        is_complete: true,
    })
}

/// A registry in which olga and paul manage `team/**`.
pub fn team(level: u32) -> World {
    let mut world = World::at(level);
    world.ok(Command::SetGcSettings(GcSettings { undo: 72 * HOUR, ..GcSettings::default() }));
    world.ok(lead("olga"));
    world.ok(lead("paul"));
    world.ok(access(put_policy("owners", policy("group:leads", "team/**", Role::Admin))));
    world
}

impl World {
    pub(super) fn by(&mut self, who: &str, command: Command) -> Reply {
        let caller = caller(who);
        let who = caller.subject.clone();
        self.apply(&Proposal { who, ..self.proposal(Command::OnBehalf(Box::new(OnBehalf { caller, command }))) })
    }

    pub(super) fn can(&self, who: &str, verb: Verb, repository: &str) -> bool {
        let allowed = self.ask(Allowed { caller: caller(who), wanted: vec![(name(repository), Verbs::of([verb]))] });
        allowed.is_ok_and(|allowed| allowed[0].1.has(verb))
    }

    pub(super) fn sends(&self, webhook: &str, repository: &str) -> bool {
        self.ask(WebhookReaches { name: webhook.into(), repository: name(repository), with_workloads: false })
    }

    /// Creates a robot with a token of the same name.
    pub(super) fn add_robot(&mut self, who: &str, robot: &str, role: Role) {
        self.by(who, access(AccessChange::PutAccount(new_robot(robot, "team/**", role)))).unwrap();
        self.by(who, access(token(robot, robot))).unwrap();
    }

    fn pulls(&self, who: &str) -> [bool; 2] {
        ["team/app", "team/secret/db"].map(|repository| self.can(who, Verb::Pull, repository))
    }
}

#[test]
fn a_robot_keeps_what_every_account_has_except_where_its_author_is_denied() {
    let mut world = team(INITIAL_LEVEL);
    world.add_robot("olga", "ci", Role::Pull);
    let common = json!([
        { "subjects": ["authenticated"], "repositories": ["lib/**", "home/{user}/**"], "role": "push" },
        { "subjects": ["user:olga"], "repositories": ["lib/closed"], "deny": ["pull"] },
        { "subjects": ["robot:ci"], "repositories": ["prod"], "role": "pull" },
    ]);
    world.ok(rules("common", &common));
    let pulls = ["lib/open", "home/ci/app", "lib/closed", "prod"].map(|name| world.can("ci/ci", Verb::Pull, name));
    assert_eq!(pulls, [true, true, false, false]);
}

#[test]
fn the_name_of_a_robot_opens_no_repository_of_a_person_also_if_it_can_only_be_restored() {
    let mut world = team(INITIAL_LEVEL);
    world.ok(access(put_policy("homes", policy("authenticated", "home/{user}/**", Role::Push))));
    let create = |name| access(AccessChange::PutAccount(new_robot(name, "team/app", Role::Pull)));
    world.push_image("home/dora/app", b"1", &["v1"]);
    assert!(world.by("olga", create("dora")).is_err());
    world.ok(super::super::changes::delete("home/dora/app", None));
    assert!(world.by("olga", create("dora")).is_err());
    world.by("olga", create("dor")).unwrap();
}

#[test]
fn the_name_of_a_robot_is_refused_if_it_may_open_too_many_repositories_to_check() {
    let mut world = team(INITIAL_LEVEL);
    world.ok(access(put_policy("homes", policy("authenticated", "team/{user}/**", Role::Pull))));
    for (name, count, is_allowed) in [("few", MAX_SCANNED_RECORDS, true), ("many", MAX_SCANNED_RECORDS + 1, false)] {
        for number in 0..count {
            world.push_image(&format!("team/{name}/{number}"), b"1", &["v1"]);
        }
        let create = access(AccessChange::PutAccount(new_robot(name, "team/app", Role::Pull)));
        assert_eq!(world.by("olga", create).is_ok(), is_allowed, "{name}");
    }
}

#[test]
fn a_repository_admin_restricts_others_only_where_it_could_take_that_back() {
    let mut world = team(INITIAL_LEVEL);
    world.ok(deny("user:olga", "delete"));
    for (repositories, expected) in [("team/**", false), ("team/app", true)] {
        for policy in [
            json!({ "rules": [{ "subjects": ["robot:*"], "repositories": [repositories], "deny": ["delete"] }] }),
            json!({ "writeOnce": [{ "repositories": [repositories], "tags": ["*"] }] }),
        ] {
            let put = put_policy("own", serde_json::from_value(policy).unwrap());
            for change in [put, AccessChange::DeletePolicy { name: "own".into() }] {
                assert_eq!(world.by("olga", access(change.clone())).is_ok(), expected, "{change:?}");
            }
        }
    }
}

#[test]
fn a_token_and_the_objects_of_a_robot_are_bounded_by_the_repository_admin_behind_them() {
    let mut world = team(INITIAL_LEVEL);
    world.ok(access(AccessChange::PutAccount(new_robot("shared", "team/**", Role::Admin))));
    world.ok(access(token("shared", "admin")));
    world.by("olga", access(token("shared", "olga"))).unwrap();
    world.by("shared/olga", access(token("shared", "renewed"))).unwrap();
    world.add_robot("shared/olga", "child", Role::Pull);
    world.by("shared/olga", webhook("hook", "team/**")).unwrap();
    world.ok(deny("user:olga", "pull"));
    assert_eq!(world.pulls("shared/admin"), [true, true]);
    for who in ["shared/olga", "shared/renewed", "child/child"] {
        assert_eq!(world.pulls(who), [true, false], "{who}");
    }
    assert!(world.sends("hook", "team/app") && !world.sends("hook", "team/secret/db"));
}

#[test]
fn a_repository_admin_neither_grants_a_verb_that_it_is_denied_nor_lifts_the_rule() {
    let mut world = team(INITIAL_LEVEL);
    world.ok(deny("user:olga", "delete"));
    let grant = |role| access(put_policy("bob", policy("user:bob", "team/**", role)));
    assert!(world.by("olga", grant(Role::Delete)).is_err() && world.by("olga", grant(Role::Push)).is_ok());
    assert!(world.by("olga", access(AccessChange::DeletePolicy { name: "deny".into() })).is_err());
    let own = json!([
        { "subjects": ["user:bob"], "repositories": ["team/**"], "role": "push" },
        { "subjects": ["everyone"], "repositories": ["team/prod"], "deny": ["overwrite"] },
    ]);
    for _ in 0..2 {
        world.by("olga", rules("bob", &own)).unwrap();
    }
}

#[test]
fn a_repository_admin_lifts_write_once_only_where_it_can_overwrite_and_delete() {
    for verb in ["overwrite", "delete"] {
        let mut world = team(INITIAL_LEVEL);
        let frozen = json!({ "writeOnce": [{ "repositories": ["team/secret/**"], "tags": ["v*"] }] });
        world.ok(access(put_policy("frozen", serde_json::from_value(frozen).unwrap())));
        world.ok(deny("user:olga", verb));
        let exempt = json!([{ "subjects": ["user:bob"], "repositories": ["team/secret/**"], "allow": ["admin"] }]);
        for lift in [rules("bob", &exempt), access(AccessChange::DeletePolicy { name: "frozen".into() })] {
            assert!(world.by("olga", lift.clone()).is_err(), "{verb}: {lift:?}");
            world.by("paul", lift).unwrap();
        }
    }
}

#[test]
fn a_repository_admin_changes_the_objects_of_others_only_if_they_reach_no_further() {
    let mut world = team(INITIAL_LEVEL);
    world.by("paul", webhook("hook", "team/**")).unwrap();
    world.ok(deny("user:olga", "pull"));
    assert!(world.by("olga", change(ResourceChange::DeleteWebhook { name: "hook".into() })).is_err());
    world.ok(deny("group:leads", "pull"));
    world.by("olga", webhook("hook", "team/**")).unwrap();
}

#[test]
fn beyond_the_reach_of_its_author_a_retention_deletes_nothing_and_still_keeps() {
    let mut world = team(INITIAL_LEVEL);
    for repository in ["team/app", "team/secret/db"] {
        world.push_tags(repository, "v1 old new");
    }
    let own = retention("repositories: ['team/**'], keep: ['v*'], remove: [{tags: ['*'], beyondNewest: 1}]");
    world.by("olga", put_retention("own", own)).unwrap();
    world.ok(put_retention("all", retention("remove: [{tags: ['v*'], idleFor: 1s}]")));
    world.ok(deny("user:olga", "delete"));
    world.later(48 * HOUR);
    world.pass();
    assert_eq!(world.tags("team/app"), ["new", "v1"]);
    assert_eq!(world.tags("team/secret/db"), ["new", "old", "v1"]);
}

#[test]
fn the_objects_of_a_deleted_repository_admin_go_on_with_the_reach_that_they_had() {
    let mut world = team(INITIAL_LEVEL);
    world.add_robot("olga", "ci", Role::Pull);
    world.by("olga", webhook("hook", "team/**")).unwrap();
    world.ok(deny("user:olga", "pull"));
    let objects = |world: &World| -> Vec<_> {
        world.ask(ListAuthored { subject: "user:olga".into() }).iter().map(ToString::to_string).collect()
    };
    world.ok(access(AccessChange::PutAccount(new_robot("shared", "team/app", Role::Pull))));
    world.by("olga", access(token("shared", "olga"))).unwrap();
    assert_eq!(objects(&world), ["robot ci", "webhook hook", "robot shared"]);
    world.ok(access(AccessChange::DeleteAccount { name: "olga".into() }));
    for name in ["deny", "owners"] {
        world.ok(access(AccessChange::DeletePolicy { name: name.into() }));
    }
    world.ok(lead("olga"));
    assert!(objects(&world).is_empty(), "a new account of that name is another author");
    assert_eq!(world.pulls("ci/ci"), [true, false]);
    assert!(world.sends("hook", "team/app") && !world.sends("hook", "team/secret/db"));
    let authors = world.ask(GetAuthors { kind: ObjectKind::Robot, names: vec!["ci".into()] });
    assert_eq!(authors[0].text().unwrap(), "user:olga (deleted)");
}

#[test]
fn a_repository_admin_has_only_a_share_of_the_webhooks_also_through_robots() {
    let mut world = team(INITIAL_LEVEL);
    world.add_robot("olga", "ci", Role::Admin);
    let created =
        (0..100).filter(|n| world.by(["olga", "ci/ci"][n % 2], webhook(&format!("h{n}"), "team/app")).is_ok());
    assert_eq!(created.count(), 20);
    world.by("olga", webhook("h0", "team/other")).unwrap();
    world.by("paul", webhook("pauls", "team/app")).unwrap();
    world.by("olga", change(ResourceChange::DeleteWebhook { name: "h1".into() })).unwrap();
    world.by("olga", webhook("next", "team/app")).unwrap();
}

#[test]
fn objects_without_an_author_stay_as_they_are_and_are_listed_where_a_rule_denies() {
    let mut world = team(RETENTION_LEVEL);
    world.add_robot("olga", "ci", Role::Pull);
    world.by("olga", webhook("hook", "team/**")).unwrap();
    world.by("olga", webhook("narrow", "team/app")).unwrap();
    world.ok(deny("user:olga", "pull"));
    let check = |repositories| {
        let change = AccessChange::PutAccount(new_robot("more", repositories, Role::Pull));
        world.ask(CheckDelegation { caller: caller("olga"), change }).is_ok()
    };
    assert!(check("team/app") && !check("team/**"), "below the level, the API refuses what nothing would bound");
    world.raise(RELEASE_0_3_LEVEL);
    let listed =
        |world: &World| -> Vec<_> { world.ask(ListAuthorless { limit: 9 }).iter().map(ToString::to_string).collect() };
    assert_eq!(world.pulls("ci/ci"), [true, true]);
    assert_eq!(listed(&world), ["webhook hook", "robot ci"]);
    world.ok(webhook("hook", "team/**"));
    assert_eq!(listed(&world), ["robot ci"]);
}

#[test]
fn a_robot_without_an_author_is_listed_if_all_accounts_may_do_what_is_denied_to_some() {
    for (denied, expected) in [("user:olga", &["robot ci"][..]), ("anonymous", &[]), ("everyone", &[])] {
        let mut world = team(RETENTION_LEVEL);
        world.add_robot("olga", "ci", Role::Pull);
        let allowing = json!({ "subjects": ["authenticated"], "repositories": ["shared/**"], "role": "pull" });
        let denying = json!({ "subjects": [denied], "repositories": ["shared/secret"], "deny": ["pull"] });
        world.ok(rules("shared", &json!([allowing, denying])));
        world.raise(RELEASE_0_3_LEVEL);
        let listed: Vec<_> = world.ask(ListAuthorless { limit: 9 }).iter().map(ToString::to_string).collect();
        assert_eq!(listed, expected, "{denied}");
    }
}

#[test]
fn an_author_no_longer_manages_an_object_whose_repositories_are_all_denied_to_it() {
    for (denied, expected) in [("team/secret/**", true), ("team/**", false), ("**", false)] {
        let mut world = team(INITIAL_LEVEL);
        world.add_robot("olga", "ci", Role::Pull);
        world.by("olga", webhook("hook", "team/**")).unwrap();
        world.ok(rules("deny", &json!([{ "subjects": ["user:olga"], "repositories": [denied], "deny": ["admin"] }])));
        for command in [access(token("ci", "new")), change(ResourceChange::DeleteWebhook { name: "hook".into() })] {
            assert_eq!(world.by("olga", command).is_ok(), expected, "{denied}");
        }
    }
}

#[test]
fn a_webhook_names_workloads_only_where_its_author_may_push() {
    let mut world = team(INITIAL_LEVEL);
    world.by("olga", webhook("hook", "team/**")).unwrap();
    world.ok(deny("user:olga", "push"));
    let names_workloads = |repository| {
        world.ask(WebhookReaches { name: "hook".into(), repository: name(repository), with_workloads: true })
    };
    assert!(world.sends("hook", "team/secret/db"));
    assert_eq!(["team/app", "team/secret/db"].map(names_workloads), [true, false]);
}
