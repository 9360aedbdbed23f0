//! Rules that deny something to users and groups of an LDAP directory.

use serde_json::json;

use super::*;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::command::OnBehalf;
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;

/// A registry at level 12, where a rule allows pushes to `allowed` and another denies them to `denied`.
fn world(allowed: &str, denied: &str) -> World {
    let rules = json!({ "rules": [
        { "subjects": [allowed], "repositories": ["**"], "role": "push" },
        { "subjects": [denied], "repositories": ["secret"], "deny": ["push"] },
    ]});
    let put = AccessChange::PutPolicy { name: "team".into(), policy: serde_json::from_value(rules).unwrap() };

    let mut world = World::at(RELEASE_0_4_LEVEL);
    world.ok(Command::Access(Box::new(put)));
    world
}

fn can_push(world: &mut World, subject: &str, group: &str) -> bool {
    let caller = Caller {
        subject: Some(subject.to_owned()),
        groups: [group.to_owned()].into(),
        ..Caller::anonymous(AnonymousAccess::Nothing, None, world.now)
    };
    let command = put(manifest("secret", b"", &[], &[], &["t"]));
    match world.run(Command::OnBehalf(Box::new(OnBehalf { caller, command }))) {
        Ok(_) => true,
        Err(Refusal::Forbidden { .. }) => false,
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_denial_holds_for_an_ldap_name_in_any_case_and_older_entries_keep_their_result() {
    for denied in ["ldap:jdoe", "ldap:JDOE", "ldap:jd*", "group:ldap:büro", "group:ldap:BÜRO", "group:*:bü*"] {
        let mut world = world("authenticated", denied);
        assert!(can_push(&mut world, "ldap:JDoe", "ldap:Büro"), "{denied}");

        world.raise(RELEASE_0_5_LEVEL);
        assert!(!can_push(&mut world, "ldap:JDoe", "ldap:Büro"), "{denied}");
        assert!(can_push(&mut world, "ldap:Other", "ldap:Staff"), "{denied}");
    }
}

#[test]
fn the_case_of_a_name_counts_in_rules_that_allow_and_for_issuers() {
    for (allowed, denied, subject, expected) in
        [("ldap:jdoe", "user:other", "ldap:JDoe", false), ("authenticated", "corp:jdoe", "corp:JDoe", true)]
    {
        let mut world = world(allowed, denied);
        world.raise(RELEASE_0_5_LEVEL);
        assert_eq!(can_push(&mut world, subject, "staff"), expected, "{subject}");
    }
}
