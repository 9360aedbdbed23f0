//! The rules in force follow the changes of policies.

use serde_json::json;

use super::*;
use crate::records::access::policies;
use roadstead_protocol::access::messages::AccessChange;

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
