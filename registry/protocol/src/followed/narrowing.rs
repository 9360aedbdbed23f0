//! What a second site puts in force while it still has images that its source has deleted. Pure.
//!
//! The source may have deleted an image before it opened its repository, and may have hidden a repository before it got an image. So only
//! what both the earlier and the latest definitions allow is safe.

use std::collections::BTreeSet;

use super::{Definition, Item, Items, Person};
use crate::access::account::Account;
use crate::access::groups::Groups;
use crate::access::pattern::Pattern;
use crate::access::policy::{Grant, Policy, Rule, Verbs};
use crate::access::team::{Members, Team};
use crate::gate;
use crate::retention::Retention;

#[derive(Debug)]
pub struct Narrowing {
    /// The deny rules of both versions.
    denials: Vec<Rule>,
}

impl Narrowing {
    pub fn between(earlier: &Items, latest: &Items) -> Self {
        Self { denials: earlier.values().chain(latest.values()).flat_map(Item::denials).collect() }
    }

    /// An item that allows nothing that one of the two does not allow.
    pub fn of(&self, earlier: &Item, latest: Item) -> Item {
        if !earlier.gated().is_empty() && latest.gated().is_empty() {
            return earlier.clone();
        }

        let definition = match (&earlier.definition, latest.definition.clone()) {
            (Some(Definition::Policy(earlier)), None) => policy(earlier, &Policy::default()),
            (Some(Definition::Policy(earlier)), Some(Definition::Policy(latest))) => policy(earlier, &latest),
            (None, Some(Definition::Policy(latest))) => policy(&Policy::default(), &latest),
            (Some(Definition::Account(earlier)), Some(Definition::Account(latest))) => self.account(earlier, *latest),
            (Some(Definition::Person(earlier)), Some(Definition::Person(latest))) => {
                Some(self.person(earlier, *latest))
            }
            (Some(Definition::Team(earlier)), Some(Definition::Team(latest))) => team(earlier, *latest),
            (None, Some(Definition::Account(_) | Definition::Issuer(_) | Definition::Team(_))) => None,
            (None, Some(Definition::Resource(resource, _)))
                if matches!(resource.rule, Some(gate::Rule::Exception { .. })) =>
            {
                None
            }
            // A new token allows no more than its account.
            (_, latest) => latest,
        };
        if definition.is_none() {
            Item { received: latest.received, ..Item::default() }
        } else {
            Item { definition, ..latest }
        }
    }

    /// The groups of both versions. `None` if a deny rule names another one, which may allow something, too.
    fn groups(&self, earlier: &Groups, latest: &Groups) -> Option<Groups> {
        let changed: BTreeSet<_> = earlier.symmetric_difference(latest).cloned().collect();
        let depends_on_them = |rule: &Rule| {
            let named = rule.subjects.iter().filter(|subject| subject.as_str().starts_with("group:"));
            rule.repositories.iter().any(Pattern::has_group)
                || named.into_iter().any(|subject| subject.matches(Some(""), &changed))
        };
        let is_safe = changed.is_empty() || !self.denials.iter().any(depends_on_them);
        is_safe.then(|| earlier.intersection(latest).cloned().collect::<BTreeSet<_>>().into())
    }

    fn account(&self, earlier: &Account, latest: Account) -> Option<Definition> {
        let both = |(one, other): (&Grant, &Grant)| {
            let repositories = narrower(&one.repositories, &other.repositories)?;
            Some(Grant { repositories, verbs: common_verbs(one.verbs, other.verbs)? })
        };
        let grants = if earlier.grants == latest.grants {
            latest.grants.clone()
        } else {
            pairs(&earlier.grants, &latest.grants).filter_map(both).collect()
        };

        let groups = self.groups(&earlier.groups, &latest.groups);
        let is_disabled = earlier.is_disabled || latest.is_disabled || groups.is_none();
        let account =
            Account { is_disabled, grants, groups: groups.unwrap_or_else(|| earlier.groups.clone()), ..latest };
        (account.created == earlier.created).then(|| Definition::Account(Box::new(account)))
    }

    fn person(&self, earlier: &Person, latest: Person) -> Definition {
        let groups = self.groups(&earlier.groups, &latest.groups);
        let is_suspended = earlier.is_suspended || latest.is_suspended || groups.is_none();
        Definition::Person(Box::new(Person {
            is_suspended,
            groups: groups.unwrap_or_else(|| earlier.groups.clone()),
            ..latest
        }))
    }
}

fn pairs<'i, T>(ones: &'i [T], others: &'i [T]) -> impl Iterator<Item = (&'i T, &'i T)> {
    ones.iter().flat_map(move |one| others.iter().map(move |other| (one, other)))
}

/// The one of two patterns that is within the other.
fn narrower(one: &Pattern, other: &Pattern) -> Option<Pattern> {
    let covers =
        |outer: &Pattern, inner: &Pattern| outer == inner || (!outer.as_str().contains('{') && outer.covers(inner));
    [(one, other), (other, one)].into_iter().find(|(outer, inner)| covers(outer, inner)).map(|(_, inner)| inner.clone())
}

fn common_patterns(ones: &[Pattern], others: &[Pattern]) -> Vec<Pattern> {
    Vec::from_iter(pairs(ones, others).filter_map(|(one, other)| narrower(one, other)).collect::<BTreeSet<_>>())
}

fn common_verbs(one: Verbs, other: Verbs) -> Option<Verbs> {
    let both = one.iter().filter(|verb| other.has(*verb)).fold(Verbs::NONE, |all, verb| all.union(Verbs::of([verb])));
    (!both.is_empty()).then_some(both)
}

fn common_rule((one, other): (&Rule, &Rule)) -> Option<Rule> {
    let subjects: Vec<_> = one.subjects.iter().filter(|subject| other.subjects.contains(subject)).cloned().collect();
    let repositories = common_patterns(&one.repositories, &other.repositories);
    let allow = common_verbs(one.allows(), other.allows())?;

    let exists = !subjects.is_empty() && !repositories.is_empty() && one.groups_from == other.groups_from;
    let groups_from = one.groups_from.clone().filter(|_| repositories.iter().any(Pattern::has_group));
    exists.then_some(Rule { subjects, repositories, role: None, allow, deny: Verbs::NONE, groups_from })
}

/// The rules that have not changed, what the changed ones both allow, and all that either denies.
fn policy(earlier: &Policy, latest: &Policy) -> Option<Definition> {
    let (mut rules, added): (Vec<_>, Vec<_>) =
        latest.rules.iter().cloned().partition(|rule| earlier.rules.contains(rule));
    let gone: Vec<_> = earlier.rules.iter().filter(|rule| !latest.rules.contains(rule)).cloned().collect();
    rules.extend(pairs(&gone, &added).filter_map(common_rule));

    for denial in gone.iter().chain(&added).filter_map(super::denial) {
        if !rules.contains(&denial) {
            rules.push(denial);
        }
    }
    (!rules.is_empty() || !latest.write_once.is_empty()).then(|| Definition::Policy(Policy { rules, ..latest.clone() }))
}

fn team(earlier: &Team, latest: Team) -> Option<Definition> {
    let both = |(one, other): (&Members, &Members)| {
        let subjects: Vec<_> =
            one.subjects.iter().filter(|subject| other.subjects.contains(subject)).cloned().collect();
        (!subjects.is_empty()).then(|| Members { subjects, role: one.role.min(other.role) })
    };
    if (&earlier.members, &earlier.repositories) == (&latest.members, &latest.repositories) {
        return Some(Definition::Team(Box::new(latest)));
    }

    let members = pairs(&earlier.members, &latest.members).filter_map(both).collect();
    let repositories = common_patterns(&earlier.repositories, &latest.repositories);
    let retention = latest.retention.clone().map(|own| Retention { repositories: repositories.clone(), ..own });
    (!repositories.is_empty()).then(|| Definition::Team(Box::new(Team { repositories, members, retention, ..latest })))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::tests::{ALLOW, DENY, policy};
    use super::*;

    fn narrowed(earlier: &Item, latest: Item) -> Item {
        Narrowing { denials: Vec::new() }.of(earlier, latest)
    }

    #[test]
    fn a_deny_rule_counts_from_either_version_and_an_allow_rule_only_from_both() {
        let both = policy(&format!("{ALLOW}, {DENY}"));
        assert_eq!(narrowed(&both, Item::default()), policy(DENY));
        assert_eq!(narrowed(&Item::default(), both.clone()), policy(DENY));
        assert_eq!(narrowed(&both, policy(ALLOW)), both);
        assert_eq!(narrowed(&Item::default(), policy(ALLOW)), Item::default());
    }

    #[test]
    fn a_changed_rule_keeps_what_both_versions_allow() {
        let earlier = policy(r#"{"subjects": ["user:a", "user:b"], "repositories": ["shop/**"], "role": "push"}"#);
        let latest =
            policy(r#"{"subjects": ["user:b", "user:c"], "repositories": ["shop/web", "bank/**"], "role": "pull"}"#);
        assert_eq!(
            narrowed(&earlier, latest),
            policy(r#"{"subjects": ["user:b"], "repositories": ["shop/web"], "allow": ["pull"]}"#)
        );
    }
}
