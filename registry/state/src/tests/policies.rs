//! The rules in force follow the changes of policies.

use serde_json::json;

use super::*;
use crate::records::access::policies;
use roadstead_protocol::access::messages::{AccessChange, FindPolicies, ListQuotas};
use roadstead_protocol::access::quota::Quota;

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
