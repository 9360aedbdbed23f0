//! [`VisiblePrefixes`]: prefixes of the names of all repositories on which a caller can have a permission. A list of
//! repositories scans only these ranges, so it is cheap for a caller with few permissions. Pure.

use std::collections::BTreeSet;

use super::authorize::Principal;
use crate::permission::caller::TokenLimits;
use crate::permission::pattern::{Pattern, PatternVariables};
use crate::permission::policy::{Rule, Verb};

/// Sorted prefixes, none of which is a prefix of another. The caller does not necessarily have the permission on every name with a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisiblePrefixes(Vec<String>);

impl VisiblePrefixes {
    /// All repositories.
    pub fn all() -> Self {
        Self::only("")
    }

    pub fn only(prefix: &str) -> Self {
        Self(vec![prefix.to_owned()])
    }

    /// The prefixes under which rules, grants or the configuration can allow `verb`. `rules` are those that apply to the caller.
    pub fn of<'r>(rules: impl Iterator<Item = &'r Rule>, principal: &Principal<'_>, verb: Verb) -> Self {
        if principal.is_administrator || principal.everyone.has(verb) {
            return Self::all();
        }
        let names = PatternVariables { user: principal.name, groups: principal.groups };
        let allowing = rules.filter(|rule| rule.allows().has(verb));
        let ruled: Vec<_> = allowing.map(|rule| rule.patterns(principal.groups)).collect();
        let granted = principal.grants.iter().filter(|grant| grant.verbs.has(verb)).map(|grant| &grant.repositories);
        Self::of_patterns(ruled.iter().flat_map(|patterns| patterns.iter()).chain(granted), names)
    }

    /// The prefixes under which a limited token can allow `verb`.
    pub fn of_limits(limits: &TokenLimits, verb: Verb) -> Self {
        if limits.catalog {
            return Self::all();
        }
        let granted = limits.grants.iter().filter(|grant| grant.verbs.has(verb)).map(|grant| &grant.repositories);
        Self::of_patterns(granted.chain(&limits.listed), PatternVariables { user: None, groups: &BTreeSet::new() })
    }

    fn of_patterns<'p>(patterns: impl Iterator<Item = &'p Pattern>, names: PatternVariables<'_>) -> Self {
        Self::new(patterns.flat_map(|pattern| pattern.prefixes(names)).collect())
    }

    fn new(mut prefixes: Vec<String>) -> Self {
        prefixes.sort_unstable();
        prefixes.dedup_by(|next, previous| next.starts_with(previous.as_str()));
        Self(prefixes)
    }

    /// The intersection.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let within = |inner: &Self, outer: &Self| {
            let is_within = |name: &&String| outer.0.iter().any(|outer| name.starts_with(outer.as_str()));
            inner.0.iter().filter(is_within).cloned().collect::<Vec<_>>()
        };
        Self::new([within(self, other), within(other, self)].concat())
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefixes(names: &[&str]) -> VisiblePrefixes {
        VisiblePrefixes::new(names.iter().map(|&text| text.to_owned()).collect())
    }

    #[test]
    fn no_range_is_scanned_twice() {
        assert_eq!(prefixes(&["team/b", "team", "a", "team/a", "a"]), VisiblePrefixes(vec!["a".into(), "team".into()]));
        assert_eq!(prefixes(&["a", ""]), VisiblePrefixes(vec![String::new()]));
    }

    #[test]
    fn the_intersection_has_only_ranges_of_both() {
        let (one, other) = (prefixes(&["team/a", "home", "x"]), prefixes(&["team", "home/alice", "y"]));
        assert_eq!(one.intersection(&other), prefixes(&["team/a", "home/alice"]));
        assert_eq!(other.intersection(&one), one.intersection(&other));
        assert_eq!(one.intersection(&prefixes(&[""])), one);
        assert_eq!(one.intersection(&prefixes(&[])), prefixes(&[]));
    }
}
