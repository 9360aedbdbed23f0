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
use crate::retention::{Mode, Retention};
use roadstead_types::time::Time;

#[derive(Debug, Default)]
pub struct Narrowing {
    /// The deny rules of both versions.
    denials: Vec<Rule>,
}

impl Narrowing {
    pub fn between(versions: &[&Items]) -> Self {
        Self { denials: versions.iter().flat_map(|items| items.values()).flat_map(Item::denials).collect() }
    }

    pub fn under(policies: impl IntoIterator<Item = Policy>) -> Self {
        let rules = policies.into_iter().flat_map(|policy| policy.rules);
        Self { denials: rules.filter_map(|rule| super::denial(&rule)).collect() }
    }

    /// An item that allows nothing that one of the two does not allow.
    pub fn of(&self, earlier: &Item, latest: Item) -> Item {
        if !earlier.gated().is_empty() && latest.gated().is_empty() {
            return Item { received: latest.received, ..earlier.clone() };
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
            (None, Some(latest)) if latest.is_exception() => None,
            // A new token allows no more than its account.
            (_, latest) => latest,
        };
        if definition.is_none() {
            Item { received: latest.received, ..Item::default() }
        } else {
            Item { definition, ..latest }
        }
    }

    /// Whether `wanted` allows something that `here` has taken from `base`, or lacks a guard that `here` has added.
    pub fn undoes(&self, base: &Definition, here: &Definition, wanted: &Definition) -> bool {
        let [base, here, wanted] = [base, here, wanted].map(|definition| Item::of(definition.clone()));
        let kept = self.of(&base, wanted);
        self.of(&here, kept.clone()) != kept
    }

    /// The groups of both versions. `None` if a deny rule names another one, which may allow something, too.
    pub fn groups(&self, earlier: &Groups, latest: &Groups) -> Option<Groups> {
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
        let grants = common_grants(&earlier.grants, &latest.grants);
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

impl Definition {
    /// A policy with only the deny rules and write-once tags of this object, or a retention policy that only keeps.
    pub fn guards(&self) -> Option<Self> {
        let keeping = |retention: &Retention| Self::Retention(Box::new(common_retention(retention, None)));
        match self {
            Self::Policy(whole) => policy(whole, &Policy::default()),
            Self::Retention(retention) => Some(keeping(retention)),
            Self::Team(team) => {
                Some(keeping(&Retention { repositories: team.repositories.clone(), ..team.retention.clone()? }))
            }
            _ => None,
        }
    }
}

/// What both lists of grants allow.
pub fn common_grants(ones: &[Grant], others: &[Grant]) -> Vec<Grant> {
    let both = |(one, other): (&Grant, &Grant)| {
        let repositories = narrower(&one.repositories, &other.repositories)?;
        Some(Grant { repositories, verbs: common_verbs(one.verbs, other.verbs)? })
    };
    if ones == others { ones.to_vec() } else { without_repeats(pairs(ones, others).filter_map(both)) }
}

/// `None` means never.
pub fn earlier_end(one: Option<Time>, other: Option<Time>) -> Option<Time> {
    one.into_iter().chain(other).min()
}

/// An object can be narrowed again and again, and must not grow by that.
fn without_repeats<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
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
    rules.extend(gone.iter().chain(&added).filter_map(super::denial));

    let rules = without_repeats(rules);
    let write_once = without_repeats(latest.write_once.iter().chain(&earlier.write_once).cloned());
    let description = latest.description.clone();
    (!rules.is_empty() || !write_once.is_empty()).then_some(Definition::Policy(Policy {
        description,
        rules,
        write_once,
    }))
}

fn team(earlier: &Team, mut latest: Team) -> Option<Definition> {
    let both = |(one, other): (&Members, &Members)| {
        let subjects: Vec<_> =
            one.subjects.iter().filter(|subject| other.subjects.contains(subject)).cloned().collect();
        (!subjects.is_empty()).then(|| Members { subjects, role: one.role.min(other.role) })
    };
    if earlier.members != latest.members {
        latest.members = without_repeats(pairs(&earlier.members, &latest.members).filter_map(both));
    }
    if earlier.repositories != latest.repositories {
        latest.repositories = common_patterns(&earlier.repositories, &latest.repositories);
    }

    let within = |own: &Retention| Retention { repositories: latest.repositories.clone(), ..own.clone() };
    let versions = [&latest.retention, &earlier.retention].map(|own| own.as_ref().map(within));
    latest.retention = match versions {
        [Some(own), other] => Some(common_retention(&own, other.as_ref())),
        [None, other] => other.map(|other| common_retention(&other, None)),
    };
    (!latest.repositories.is_empty()).then(|| Definition::Team(Box::new(latest)))
}

/// If two versions of a retention policy differ, one that deletes nothing, and keeps what either keeps.
pub fn common_retention(one: &Retention, other: Option<&Retention>) -> Retention {
    if other == Some(one) {
        return one.clone();
    }

    let versions = || [one].into_iter().chain(other);
    Retention {
        repositories: without_repeats(versions().flat_map(|version| version.repositories.clone())),
        keep: without_repeats(versions().flat_map(|version| version.keep.clone())),
        mode: Mode::Report,
        ..one.clone()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::tests::{ALLOW, DENY, policy};
    use super::*;

    fn narrowed(earlier: &Item, latest: Item) -> Item {
        Narrowing::default().of(earlier, latest)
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
