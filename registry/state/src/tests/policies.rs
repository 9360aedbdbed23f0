//! The rules in force follow the changes of policies.

use serde_json::json;

use super::*;
use crate::records::access::policies;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::directory::GetDecidingGroups;
use roadstead_protocol::access::messages::{
    AccessChange, Allowed, FindPolicies, GetRepositoryAdmin, ListQuotas, VisibleRepositories,
};
use roadstead_protocol::access::policy::{Verb, Verbs};
use roadstead_protocol::access::quota::Quota;
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;

#[test]
fn a_changed_policy_is_in_force_without_reading_the_others() {
    let mut world = World::new();
    let mut cheap_changes = 0;
    for number in 0..100 {
        let name = format!("policy-{}", number % 40);
        let policy = json!({ "writeOnce": [{ "repositories": ["a"], "tags": [format!("v{number}")] }] });
        let put = AccessChange::PutPolicy { name, policy: serde_json::from_value(policy).unwrap() };
        world.ok(Command::Access(Box::new(put)));

        let counting = Counting::new(&world.records);
        let rules = policies::in_force(&counting).unwrap().rules;
        assert!(
            rules.is_write_once("a", &format!("v{number}")) && !rules.is_write_once("a", &format!("v{}", number - 40))
        );
        cheap_changes += usize::from(!counting.seen.take().contains(&Table::Policies));
    }
    // Other tests share the cache, and displace some of its entries.
    assert!(cheap_changes > 50, "{cheap_changes}");
}

#[test]
fn a_query_for_some_policies_or_one_quota_finds_no_others() {
    let mut world = World::new();
    for team in ["a", "b", "c"] {
        let policy = serde_json::from_value(
            json!({ "writeOnce": [{ "repositories": [format!("{team}/**")], "tags": ["v*"] }] }),
        );
        world.ok(Command::Access(Box::new(AccessChange::PutPolicy { name: team.into(), policy: policy.unwrap() })));
        let quota = Quota { repositories: team.parse().unwrap(), bytes: None, tags: Some(1) };
        world.ok(Command::Access(Box::new(AccessChange::PutQuota { name: team.into(), quota })));
    }

    let names = |query: FindPolicies| world.ask(query).into_iter().map(|(name, _)| name).collect::<String>();
    let queries =
        [FindPolicies::WriteOnceIn(name("b/app")), FindPolicies::Named("c".into()), FindPolicies::Named("d".into())];
    assert_eq!(queries.map(names), ["b", "c", ""]);
    let quotas = world.ask(ListQuotas { shares: 1, name: Some("b".into()) });
    assert_eq!(quotas.into_iter().map(|quota| quota.name).collect::<String>(), "b");
}

fn put_rules(rules: &serde_json::Value) -> Command {
    let policy = serde_json::from_value(json!({ "rules": rules })).unwrap();
    Command::Access(Box::new(AccessChange::PutPolicy { name: "teams".into(), policy }))
}

fn in_groups(groups: &[&str]) -> Caller {
    let groups = groups.iter().map(|group| (*group).to_owned()).collect::<std::collections::BTreeSet<_>>().into();
    Caller {
        subject: Some("ldap:bob".into()),
        groups,
        ..Caller::anonymous(AnonymousAccess::Nothing, None, Time(START))
    }
}

fn pulls(world: &World, groups: &[&str], repository: &str) -> bool {
    let wanted = vec![(name(repository), Verbs::of([Verb::Pull]))];
    world.ask(Allowed { caller: in_groups(groups), wanted }).unwrap()[0].1.has(Verb::Pull)
}

#[test]
fn a_group_from_outside_fills_a_pattern_only_where_the_rule_names_its_source() {
    let mut world = World::new();
    world.push_image("teams/pay/app", b"pay", &["v1"]);
    world.push_image("teams/shop/app", b"shop", &["v1"]);
    let mut rule = json!({ "subjects": ["authenticated"], "repositories": ["teams/{group}/**"], "role": "admin" });

    world.ok(put_rules(&json!([rule])));
    assert!(pulls(&world, &["pay"], "teams/pay/app") && !pulls(&world, &["ldap:pay"], "teams/pay/app"));

    rule["groupsFrom"] = "ldap".into();
    world.ok(put_rules(&json!([rule])));
    assert!(pulls(&world, &["ldap:pay"], "teams/pay/app") && !pulls(&world, &["ldap:pay"], "teams/shop/app"));
    for other in ["pay", "corp:pay", "ldap:*", "ldap:p*", "ldap:Pay", "ldap:pay/app", "?:ldap:*"] {
        assert!(!pulls(&world, &[other], "teams/pay/app"), "{other}");
    }

    let caller = in_groups(&["ldap:pay", "shop"]);
    let listed = world.ask(VisibleRepositories { caller: caller.clone(), last: None, limit: 9, in_steps: false });
    assert_eq!(listed.unwrap().items, [name("teams/pay/app")]);
    let area = world.ask(GetRepositoryAdmin { caller: caller.clone() }).unwrap().area;
    assert_eq!(area.patterns().collect::<Vec<_>>(), ["teams/pay/**"]);
    let deciding = world.ask(GetDecidingGroups { subject: "ldap:bob".into(), groups: (*caller.groups).clone() });
    assert_eq!(Vec::from_iter(deciding), ["ldap:pay"]);

    let refusal = World::at(RELEASE_0_4_LEVEL).run(put_rules(&json!([rule]))).unwrap_err();
    assert!(matches!(refusal, Refusal::LevelNotInForce { .. }), "{refusal}");
}

#[test]
fn a_rule_that_denies_by_groups_from_outside_holds_in_any_case_and_for_groups_that_are_not_known() {
    let mut world = World::new();
    world.ok(put_rules(&json!([
        { "subjects": ["authenticated"], "repositories": ["**"], "role": "pull" },
        { "subjects": ["authenticated"], "repositories": ["audit/{group}"], "deny": ["pull"], "groupsFrom": "ldap" },
    ])));

    for (group, is_allowed) in [("ldap:pay", false), ("ldap:Pay", false), ("?:ldap:*", false), ("ldap:shop", true)] {
        assert_eq!(pulls(&world, &[group], "audit/pay"), is_allowed, "{group}");
    }
}
