//! How rules, roles and the level of anonymous access decide.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use crate::access::compiled::CompiledRules;
use crate::permission::pattern::PatternVariables;
use crate::permission::policy::{Policy, Role, anonymous_verbs};
use roadstead_config::AnonymousAccess;
use strum::VariantArray;

fn rules(text: &str) -> Rules {
    let policy: Policy = serde_json::from_str(text).unwrap();
    assert_eq!(policy.problems(), Vec::<String>::new());
    Rules::of([("p".to_owned(), policy)])
}

fn principal<'a>(subject: Option<&'a str>, groups: &'a BTreeSet<String>) -> Principal<'a> {
    let name = subject.and_then(|subject| subject.split_once(':')).map(|(_, name)| name);
    Principal { subject, name, groups, grants: &[], is_administrator: false, everyone: Verbs::NONE }
}

/// Decides with the compiled rules, and checks that they agree with their definition.
fn decide<'r>(rules: &'r Rules, principal: &Principal<'_>, verb: Verb, repository: &str) -> Decision<'r> {
    let expected = decide_rule_by_rule(rules, principal, verb, repository);
    if !principal.is_administrator {
        let compiled = CompiledRules::new(rules, principal);
        assert_eq!(compiled.decide(principal, verb, repository), expected, "{principal:?} {verb:?} {repository}");
    }
    expected
}

/// The definition of a decision, rule by rule: [`CompiledRules`] must give the same.
fn decide_rule_by_rule<'r>(rules: &'r Rules, principal: &Principal<'_>, verb: Verb, repository: &str) -> Decision<'r> {
    let names = PatternVariables { user: principal.name, groups: principal.groups };
    if principal.is_administrator {
        return Decision { is_allowed: true, reason: DecisionReason::Administrator };
    }
    let mut allowed = None;
    for ((policy, number), rule) in rules.numbered() {
        let (denies, allows) = (rule.deny.has(verb), rule.allows().has(verb));
        if !denies && (!allows || allowed.is_some()) {
            continue;
        }
        let is_meant = rule.subjects.iter().any(|subjects| subjects.matches(principal.subject, principal.groups))
            && rule.repositories.iter().any(|pattern| pattern.matches(repository, names));
        if !is_meant {
            continue;
        }
        let reason = DecisionReason::Rule { policy, number };
        if denies {
            return Decision { is_allowed: false, reason };
        }
        allowed = Some(reason);
    }
    let granted = |grant: &Grant| grant.verbs.has(verb) && grant.repositories.matches(repository, names);
    let reason = allowed
        .or_else(|| principal.grants.iter().any(granted).then_some(DecisionReason::Grant))
        .or_else(|| principal.everyone.has(verb).then_some(DecisionReason::Everyone));
    Decision { is_allowed: reason.is_some(), reason: reason.unwrap_or(DecisionReason::Nothing) }
}

#[test]
fn the_default_is_to_deny_and_a_deny_rule_wins_wherever_it_stands() {
    for text in [
        r#"{"rules":[{"subjects":["everyone"],"repositories":["**"],"role":"admin"},{"subjects":["user:bob"],"repositories":["secret/**"],"deny":["pull"]}]}"#,
        r#"{"rules":[{"subjects":["user:bob"],"repositories":["secret/**"],"deny":["pull"]},{"subjects":["everyone"],"repositories":["**"],"role":"admin"}]}"#,
    ] {
        let (rules, none) = (rules(text), BTreeSet::new());
        let bob = principal(Some("user:bob"), &none);
        assert!(!decide(&rules, &bob, Verb::Pull, "secret/x").is_allowed, "{text}");
        assert!(decide(&rules, &bob, Verb::Push, "secret/x").is_allowed, "only the listed verbs are denied");
        assert!(decide(&rules, &bob, Verb::Pull, "open").is_allowed);
        assert!(decide(&rules, &principal(Some("user:eve"), &none), Verb::Pull, "secret/x").is_allowed);
        let root = Principal { is_administrator: true, ..bob };
        assert_eq!(decide(&rules, &root, Verb::Pull, "secret/x").reason, DecisionReason::Administrator);
    }
    let (none, rules) = (BTreeSet::new(), Rules::default());
    let decision = decide(&rules, &principal(Some("user:bob"), &none), Verb::Pull, "a");
    assert_eq!(decision, Decision { is_allowed: false, reason: DecisionReason::Nothing });
}

#[test]
fn a_subject_matches_only_the_callers_it_names() {
    let rules = rules(
        r#"{"rules":[
            {"subjects":["anonymous"],"repositories":["a"],"role":"pull"},
            {"subjects":["authenticated"],"repositories":["b"],"role":"pull"},
            {"subjects":["group:dev"],"repositories":["c"],"role":"pull"},
            {"subjects":["robot:ci-*"],"repositories":["d"],"role":"pull"},
            {"subjects":["everyone"],"repositories":["e"],"role":"pull"}]}"#,
    );
    let (none, dev) = (BTreeSet::new(), BTreeSet::from(["dev".to_owned()]));
    let readable = |subject, groups| {
        let principal = principal(subject, groups);
        ["a", "b", "c", "d", "e"]
            .into_iter()
            .filter(|name| decide(&rules, &principal, Verb::Pull, name).is_allowed)
            .collect::<String>()
    };
    assert_eq!(readable(None, &none), "ae");
    assert_eq!(readable(None, &dev), "ae", "anonymous callers are in no group");
    assert_eq!(readable(Some("user:bob"), &none), "be");
    assert_eq!(readable(Some("user:bob"), &dev), "bce");
    assert_eq!(readable(Some("robot:ci-1"), &none), "bde");
    assert_eq!(readable(Some("user:ci-1"), &none), "be", "a user is not the robot of the same name");
}

#[test]
fn the_role_create_does_not_allow_moving_a_tag() {
    let text = r#"{"rules":[{"subjects":["user:bob"],"repositories":["**"],"role":"create"}]}"#;
    let (rules, none) = (rules(text), BTreeSet::new());
    let bob = principal(Some("user:bob"), &none);
    let verbs: Vec<_> =
        Verb::VARIANTS.iter().copied().filter(|verb| decide(&rules, &bob, *verb, "a").is_allowed).collect();
    assert_eq!(verbs, [Verb::Pull, Verb::Push]);
}

#[test]
fn each_level_of_anonymous_access_allows_more() {
    let none = BTreeSet::new();
    for (level, verbs) in [
        (AnonymousAccess::Nothing, &[][..]),
        (AnonymousAccess::Pull, &[Verb::Pull]),
        (AnonymousAccess::Push, &[Verb::Pull, Verb::Push, Verb::Overwrite]),
        (AnonymousAccess::Delete, &[Verb::Pull, Verb::Push, Verb::Overwrite, Verb::Delete]),
    ] {
        let anonymous = Principal { everyone: anonymous_verbs(level), ..principal(None, &none) };
        let may: Vec<_> = Verb::VARIANTS
            .iter()
            .copied()
            .filter(|verb| decide(&Rules::default(), &anonymous, *verb, "a").is_allowed)
            .collect();
        assert_eq!(may, verbs, "{level:?}");
    }
}

#[test]
fn each_role_includes_the_ones_below() {
    let roles = [Role::Pull, Role::Create, Role::Push, Role::Delete, Role::Admin];
    for (pair, verb) in roles.windows(2).zip([Verb::Push, Verb::Overwrite, Verb::Delete, Verb::Admin]) {
        assert_eq!(pair[1].verbs(), pair[0].verbs().union(Verbs::of([verb])), "{pair:?}");
    }
}

#[test]
fn an_empty_or_ambiguous_rule_is_rejected() {
    let problems = |text: &str| serde_json::from_str::<Policy>(text).map(|policy| policy.problems().len());
    let rule = |rest: &str| format!(r#"{{"rules":[{{"subjects":["everyone"],"repositories":["**"]{rest}}}]}}"#);
    assert_eq!(problems(&rule(r#","role":"pull""#)).unwrap(), 0);
    assert_eq!(problems(&rule("")).unwrap(), 1);
    assert_eq!(problems(&rule(r#","role":"pull","deny":["push"]"#)).unwrap(), 1);
    assert_eq!(problems(r#"{"rules":[{"subjects":[],"repositories":["a"],"role":"pull"}]}"#).unwrap(), 1);
    for text in [rule(r#","role":"root""#), rule(r#","allow":["fly"]"#), rule(r#","roles":"pull""#)] {
        assert!(problems(&text).is_err(), "{text}");
    }
}

proptest! {
    #[test]
    fn compiled_rules_decide_as_the_rules_do_one_by_one(
        rules in prop::collection::vec(
            (
                prop::collection::vec(prop::sample::select(vec!["everyone", "anonymous", "authenticated", "user:bob", "user:*", "group:dev", "group:o*", "robot:ci"]), 1..3),
                prop::collection::vec(prop::sample::select(vec!["**", "a", "a/**", "{user}/**", "{group}/*", "*/b", "a*", "**/b", "dev/b"]), 1..3),
                prop::sample::select(vec![("allow", "pull"), ("allow", "push"), ("deny", "pull"), ("deny", "push")]),
            ),
            0..8,
        ),
        subject in prop::option::of(prop::sample::select(vec!["user:bob", "user:eve", "robot:ci"])),
        groups in prop::collection::btree_set(prop::sample::select(vec!["dev".to_owned(), "ops".to_owned()]), 0..3),
        grant in prop::option::of(prop::sample::select(vec!["a/**", "{user}/**"])),
        everyone in prop::sample::select(vec![Verbs::NONE, Role::Pull.verbs()]),
    ) {
        let rule = |(subjects, repositories, (effect, verb)): &(Vec<&str>, Vec<&str>, (&str, &str))| {
            serde_json::json!({ "subjects": subjects, "repositories": repositories, *effect: [verb] })
        };
        let policy = serde_json::json!({ "rules": rules.iter().map(rule).collect::<Vec<_>>() });
        let rules = Rules::of([("p".to_owned(), serde_json::from_value(policy).unwrap())]);
        let grants: Vec<Grant> = grant
            .into_iter()
            .map(|pattern| Grant { repositories: pattern.parse().unwrap(), verbs: Role::Pull.verbs() })
            .collect();
        let principal = Principal { grants: &grants, everyone, ..principal(subject, &groups) };
        for repository in ["a", "a/b", "ab", "b", "bob", "bob/b", "dev/b", "ops/b", "dev/a/b", "x/y/b"] {
            for verb in [Verb::Pull, Verb::Push] {
                decide(&rules, &principal, verb, repository); // compares
            }
        }
    }
}
