//! Measures decisions about access: `cargo bench -p roadstead-protocol --bench access`.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::hint::black_box;

use criterion::{Criterion, criterion_group, criterion_main};
use roadstead_protocol::access::authorize::{Principal, Rules};
use roadstead_protocol::access::compiled::CompiledRules;
use roadstead_protocol::access::policy::{Policy, Verb, Verbs};
use serde_json::json;

/// The size of all policies together, which is at most 8 MiB as JSON.
const POLICY_BYTES: usize = 8 << 20;

fn member_of(groups: &BTreeSet<String>) -> Principal<'_> {
    Principal {
        subject: Some("user:bob"),
        name: Some("bob"),
        groups,
        grants: &[],
        is_administrator: false,
        everyone: Verbs::NONE,
    }
}

fn groups(count: usize) -> BTreeSet<String> {
    (0..count).map(|team| format!("team-{team}")).collect()
}

/// Rules for as many teams, of which the caller is in 100.
fn rules_of_teams(criterion: &mut Criterion) {
    for rules in [100, 1000, 10_000] {
        let rule = |team: usize| {
            let subject = format!("group:team-{team}");
            json!({ "subjects": [subject], "repositories": [format!("team-{team}/**"), "{user}/**"], "role": "push" })
        };
        let policy = json!({ "rules": (0..rules).map(rule).collect::<Vec<_>>() });
        let rules_in_force = Rules::of([("teams".to_owned(), serde_json::from_value(policy).unwrap())]);
        let groups = groups(100);
        let principal = member_of(&groups);
        criterion.bench_function(&format!("compile {rules} rules"), |bencher| {
            bencher.iter(|| CompiledRules::new(&rules_in_force, &principal).len());
        });
        let compiled = CompiledRules::new(&rules_in_force, &principal);
        criterion.bench_function(&format!("a decision with {rules} rules"), |bencher| {
            bencher.iter(|| compiled.decide(&principal, Verb::Push, black_box("team-99/app/web")).is_allowed);
        });
    }
}

/// As much as the limits allow: policies of 8 MiB that all apply to a caller in 1,000 groups. Their patterns are of the kinds that teams
/// write, from one repository to everything of a name, wherever it is.
fn all_limits(criterion: &mut Criterion) {
    let groups = groups(1000);
    let principal = member_of(&groups);
    let pattern = |number: usize| match number % 8 {
        0 => format!("**/component-{number}"),
        1 => format!("*/shared-{number}/**"),
        2 => format!("team-{}/*-{number}", number % 1000),
        3 => format!("{{group}}/cache-{number}-*/**"),
        4 => format!("team-{}/app-{number}", number % 1000),
        _ => format!("team-{}/app-{number}/**", number % 1000),
    };
    let (mut policies, mut size, mut number) = (Vec::new(), 0, 0);
    while size < POLICY_BYTES {
        let rule = |number: usize| {
            let subject = format!("group:team-{}", number % 1000);
            json!({ "subjects": [subject], "repositories": [pattern(number)], "role": "push" })
        };
        let policy = json!({ "rules": (number..number + 200).map(rule).collect::<Vec<_>>() });
        size += policy.to_string().len();
        policies.push((format!("policy-{number}"), serde_json::from_value::<Policy>(policy).unwrap()));
        number += 200;
    }
    let rules = Rules::of(policies);
    let compiled = CompiledRules::new(&rules, &principal);
    let name = format!("team-{}/app-{}/part/of/image", (number - 1) % 1000, number - 1);
    assert!(compiled.decide(&principal, Verb::Push, &name).is_allowed);
    criterion.bench_function(&format!("a decision at all limits, with {number} rules"), |bencher| {
        bencher.iter(|| compiled.decide(&principal, Verb::Push, black_box(&name)).is_allowed);
    });
}

criterion_group!(steps, rules_of_teams, all_limits);
criterion_main!(steps);
