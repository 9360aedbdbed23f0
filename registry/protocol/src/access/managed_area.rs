//! [`ManagedArea`]: the repositories that somebody manages, because the verb `admin` is allowed there. Pure.
//!
//! Whoever manages repositories can give others access to them. So a pattern that a repository administrator writes must not match any
//! other repository: the comparison of patterns may reject a safe pattern, but never accepts an unsafe one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::authorize::{Principal, Rules};
use crate::permission::pattern::{Part, Pattern, is_component, matches_any, matches_glob};
use crate::permission::policy::{Policy, Rule, Verb, Verbs};

/// The repositories on which a caller has some verbs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagedArea {
    allowed: Vec<Pattern>,
    denied: Vec<Pattern>,
}

impl ManagedArea {
    pub const NOTHING: Self = Self { allowed: Vec::new(), denied: Vec::new() };

    /// All repositories.
    pub fn everything() -> Self {
        Self { allowed: vec![Pattern::any()], denied: Vec::new() }
    }

    /// Where the rules, the grants of the account and the configuration allow `verb`.
    pub fn of(rules: &Rules, principal: &Principal<'_>, verb: Verb) -> Self {
        Self::of_rules(rules.rules_of(principal), principal, verb)
    }

    /// The same without the rules that deny `verb` to everyone.
    pub fn grantable(rules: &Rules, principal: &Principal<'_>, verb: Verb) -> Self {
        let mut own = rules.rules_of(principal);
        own.retain(|rule| rule.deny.is_empty() || rule.subjects.iter().all(|subject| subject.as_str() != "everyone"));
        Self::of_rules(own, principal, verb)
    }

    fn of_rules(rules: Vec<&Rule>, principal: &Principal<'_>, verb: Verb) -> Self {
        if principal.is_administrator {
            return Self::everything();
        }

        let mut allowed = Vec::new();
        let mut denied = Vec::new();
        for rule in rules {
            let list = match (rule.deny.has(verb), rule.allows().has(verb)) {
                (true, _) => &mut denied,
                (false, true) => &mut allowed,
                (false, false) => continue,
            };
            list.extend(rule.patterns(principal.groups).iter().flat_map(|pattern| fill_in(pattern, principal)));
        }

        let grants = principal.grants.iter().filter(|grant| grant.verbs.has(verb));
        allowed.extend(grants.flat_map(|grant| fill_in(&grant.repositories, principal)));
        allowed.extend(principal.everyone.has(verb).then(Pattern::any));
        Self { allowed, denied }
    }

    /// The part that is in another area as well. Of two patterns that only overlap, it has neither.
    #[must_use]
    pub fn within(self, other: &Self) -> Self {
        let inner = |one: &Self, other: &Self| {
            one.allowed.iter().filter(|pattern| is_covered(&other.allowed, pattern)).cloned().collect::<BTreeSet<_>>()
        };
        let allowed = inner(&self, other).union(&inner(other, &self)).cloned().collect();
        Self { allowed, denied: [self.denied, other.denied.clone()].concat() }
    }

    /// Without the patterns that a name has made too long to be read again. No name of a repository is as long.
    #[must_use]
    pub(super) fn storable(mut self) -> Self {
        for patterns in [&mut self.allowed, &mut self.denied] {
            patterns.retain(|pattern| pattern.as_str().parse::<Pattern>().is_ok());
        }
        self
    }

    /// `Some(false)` if a repository is denied, `Some(true)` if it is allowed, and `None` if no pattern matches it.
    pub fn ruling(&self, repository: &str) -> Option<bool> {
        if matches_any(&self.denied, repository) {
            Some(false)
        } else {
            matches_any(&self.allowed, repository).then_some(true)
        }
    }

    /// Whether all repositories that a pattern can match are denied.
    pub fn denies(&self, pattern: &Pattern) -> bool {
        is_covered(&self.denied, pattern)
    }

    pub fn has_denied(&self) -> bool {
        !self.denied.is_empty()
    }

    pub fn is_empty(&self) -> bool {
        self.allowed.is_empty()
    }

    /// The patterns that select it, for people.
    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        self.allowed.iter().map(Pattern::as_str)
    }

    /// Whether all repositories that a pattern can match for anybody are in this area.
    pub fn contains(&self, pattern: &Pattern) -> bool {
        self.contains_except(pattern, |_| false)
    }

    /// Whether an existing object with these patterns can be managed. The caller's own object may overlap what is denied.
    pub fn manages<'p>(&self, patterns: impl IntoIterator<Item = &'p Pattern>, is_own: bool) -> bool {
        patterns.into_iter().all(|pattern| self.contains_except(pattern, |_| is_own && !self.denies(pattern)))
    }

    /// Like [`Self::contains`], without regard to some of the denied patterns.
    pub fn contains_except(&self, pattern: &Pattern, is_excepted: impl Fn(&Pattern) -> bool) -> bool {
        is_covered(&self.allowed, pattern)
            && self.denied.iter().all(|denied| !denied.overlaps(pattern) || is_excepted(denied))
    }

    /// Whether a pattern can match a repository of this area.
    pub fn overlaps(&self, pattern: &Pattern) -> bool {
        self.allowed.iter().any(|allowed| allowed.overlaps(pattern))
    }

    /// Whether a policy is about nothing but this area. A policy about no repository belongs to nobody.
    pub fn contains_policy(&self, policy: &Policy) -> bool {
        let rules = policy.rules.iter().flat_map(|rule| &rule.repositories);
        let mut patterns = rules.chain(policy.write_once.iter().flat_map(|entry| &entry.repositories)).peekable();
        patterns.peek().is_some() && patterns.all(|pattern| self.contains(pattern))
    }
}

fn is_covered(patterns: &[Pattern], inner: &Pattern) -> bool {
    patterns.iter().any(|outer| covers(outer.parts(), inner.parts()))
}

/// Replaces the variables in a pattern by the names of a caller. One pattern for each group.
fn fill_in(pattern: &Pattern, principal: &Principal<'_>) -> Vec<Pattern> {
    let is_component = |name: &&str| is_component(name);
    let named = |name: &str| Part::Text(name.to_owned());

    let mut all = vec![Vec::new()];
    for part in pattern.parts() {
        let parts: Vec<Part> = match part {
            Part::User => principal.name.filter(is_component).map(named).into_iter().collect(),
            Part::Group => principal.groups.iter().map(String::as_str).filter(is_component).map(named).collect(),
            part => vec![part.clone()],
        };
        let longer = |start: &Vec<Part>| {
            parts.iter().map(|part| [start.as_slice(), std::slice::from_ref(part)].concat()).collect::<Vec<_>>()
        };
        all = all.iter().flat_map(longer).collect();
    }

    all.into_iter().map(Pattern::of_parts).collect()
}

impl Pattern {
    /// Whether there can be a repository that both patterns match.
    pub fn overlaps(&self, other: &Self) -> bool {
        overlaps(self.parts(), other.parts())
    }

    /// Whether this pattern, which has no variables, matches everything that `inner` can match.
    pub fn covers(&self, inner: &Self) -> bool {
        covers(self.parts(), inner.parts())
    }
}

/// Compares two patterns part by part. `results[i][j]` is that of the parts from `i` and `j` on.
fn compare<T>(first: &[T], second: &[T], result: impl Fn(usize, usize, &[Vec<bool>]) -> bool) -> bool {
    let mut results = vec![vec![false; second.len() + 1]; first.len() + 1];
    for i in (0..=first.len()).rev() {
        for j in (0..=second.len()).rev() {
            results[i][j] = result(i, j, &results);
        }
    }
    results[0][0]
}

/// Whether `outer` matches everything that `inner` can match for anybody.
fn covers(outer: &[Part], inner: &[Part]) -> bool {
    compare(outer, inner, |i, j, rest| match (outer.get(i), inner.get(j)) {
        (None, inner) => inner.is_none(),
        (Some(Part::Any), inner) => rest[i + 1][j] || (inner.is_some() && rest[i][j + 1]),
        (Some(Part::Text(outer)), Some(inner)) => covers_component(outer, inner) && rest[i + 1][j + 1],
        // Variables were filled in.
        (Some(_), _) => false,
    })
}

/// In `inner`, each `*` stands for itself. Only a `*` of `outer` matches it, and that matches all for which it can stand.
fn covers_component(outer: &str, inner: &Part) -> bool {
    match inner {
        Part::Any => false,
        Part::User | Part::Group => matches_glob(outer, "*"),
        Part::Text(inner) => matches_glob(outer, inner),
    }
}

/// Whether there can be a repository that both match.
fn overlaps(first: &[Part], second: &[Part]) -> bool {
    compare(first, second, |i, j, rest| match (first.get(i), second.get(j)) {
        (None, None) => true,
        (Some(Part::Any), other) => rest[i + 1][j] || (other.is_some() && rest[i][j + 1]),
        (other, Some(Part::Any)) => rest[i][j + 1] || (other.is_some() && rest[i + 1][j]),
        (Some(first), Some(second)) => overlaps_component(text(first), text(second)) && rest[i + 1][j + 1],
        (None, Some(_)) | (Some(_), None) => false,
    })
}

/// A component for anybody.
fn text(part: &Part) -> &str {
    match part {
        Part::Text(text) => text,
        Part::Any | Part::User | Part::Group => "*",
    }
}

/// Whether there can be a text that both match.
fn overlaps_component(first: &str, second: &str) -> bool {
    let first = first.as_bytes();
    let second = second.as_bytes();
    compare(first, second, |i, j, rest| match (first.get(i), second.get(j)) {
        (None, None) => true,
        (Some(b'*'), other) => rest[i + 1][j] || (other.is_some() && rest[i][j + 1]),
        (other, Some(b'*')) => rest[i][j + 1] || (other.is_some() && rest[i + 1][j]),
        (Some(one), Some(other)) => one == other && rest[i + 1][j + 1],
        (None, Some(_)) | (Some(_), None) => false,
    })
}

impl Rules {
    /// The verbs that rules allow to a robot by its name, with the patterns. A new robot has them from its first moment.
    pub fn allowed_to_robot(&self, subject: &str) -> Vec<(Verbs, &Pattern)> {
        let no_groups = BTreeSet::new();
        let is_named = |rule: &Rule| {
            let mut named = rule.subjects.iter().filter(|known| known.as_str().contains(':'));
            named.any(|known| known.matches(Some(subject), &no_groups))
        };
        let rules = self.all().filter(|rule| !rule.allows().is_empty() && is_named(rule));
        rules.flat_map(|rule| rule.repositories.iter().map(|pattern| (rule.allows(), pattern))).collect()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::permission::pattern::PatternVariables;

    fn pattern(text: &str) -> Pattern {
        text.parse().unwrap()
    }

    fn area(allowed: &[&str], denied: &[&str]) -> ManagedArea {
        let all = |texts: &[&str]| texts.iter().map(|text| pattern(text)).collect();
        ManagedArea { allowed: all(allowed), denied: all(denied) }
    }

    #[test]
    fn an_area_contains_only_patterns_that_match_nothing_else() {
        let team = area(&["team/**", "lib-*/app"], &["team/secret/**"]);
        for inside in ["team", "team/app", "team/app/*", "team/{user}/**", "team/**/prod", "lib-a/app", "lib-a*/app"] {
            let is_free = !overlaps(pattern("team/secret/**").parts(), pattern(inside).parts());
            assert_eq!(team.contains(&pattern(inside)), is_free, "{inside}");
        }
        assert!(team.contains(&pattern("team/app/*")) && team.contains(&pattern("lib-a*/app")));
        for outside in
            ["**", "*", "teams/app", "team*/app", "{group}/app", "lib-a/**", "team/secret/x", "team/*/x", "team/**"]
        {
            assert!(!team.contains(&pattern(outside)), "{outside}");
        }
        assert!(area(&["**"], &[]).contains(&pattern("**")));
        assert!(!ManagedArea::default().contains(&pattern("a")));
    }

    proptest! {
        /// Every name that a contained pattern matches is in the area.
        #[test]
        fn no_name_outside_of_the_area_is_matched(
            outer in "([ab*]|[*]{2}|a[*]|[*]b)(/([ab*]|[*]{2}|a[*]b)){0,3}",
            denied in "([ab*]|[*]{2}|a[*]|[*]b)(/([ab*]|[*]{2}|a[*]b)){0,3}",
            inner in "([ab*]|[*]{2}|a[*]|[*]b|[{]user[}])(/([ab*]|[*]{2}|a[*]b|ab|[{]group[}])){0,3}",
            name in "[ab]{1,3}(/[ab]{1,3}){0,3}",
        ) {
            let (Ok(outer), Ok(denied), Ok(inner)) = (outer.parse::<Pattern>(), denied.parse::<Pattern>(), inner.parse::<Pattern>())
            else { return Ok(()) };
            let groups = BTreeSet::from(["a".to_owned(), "ab".to_owned()]);
            let names = PatternVariables { user: Some("ab"), groups: &groups };
            let area = ManagedArea { allowed: vec![outer.clone()], denied: vec![denied.clone()] };
            if area.contains(&inner) && inner.matches(&name, names) {
                prop_assert!(outer.matches(&name, names), "{inner} in {outer}: {name}");
                prop_assert!(!denied.matches(&name, names), "{inner} and {denied}: {name}");
            }
        }

        #[test]
        fn a_pattern_is_in_its_own_area(text in "([ab*]|[*]{2}|a[*]b)(/([ab*]|[*]{2}|a[*])){0,4}") {
            let Ok(pattern) = text.parse::<Pattern>() else { return Ok(()) };
            prop_assert!(area(&[pattern.as_str()], &[]).contains(&pattern));
            prop_assert!(ManagedArea::everything().contains(&pattern));
        }
    }
}
