//! [`Rules`]: the rules of all policies. Pure.
//!
//! They are a stack of layers, as in a log-structured merge tree. A changed policy is a new layer that hides the older ones of its name,
//! and layers of similar size are merged. So the average change builds the indexes of a few policies, however many there are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Principal;
use super::layer::{Layer, Policies, RuleId};
use crate::permission::pattern::matches_glob;
use crate::permission::policy::{Policy, Rule};

/// Each layer is more than this many times as large as the next newer one.
const LAYER_RATIO: usize = 4;

/// The rules of all policies, in the order of their names.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The oldest first.
    layers: Vec<Arc<Layer>>,
    rule_count: usize,
    write_once_count: usize,
    has_caseless_ldap_denials: bool,
}

impl Rules {
    pub fn of(policies: impl IntoIterator<Item = (String, Policy)>) -> Self {
        let policies = policies.into_iter().map(|(name, policy)| (name.into(), Some(Arc::new(policy))));
        Self::default().with(policies.collect())
    }

    /// The rules after a policy was stored, or deleted with `None`.
    #[must_use]
    pub fn with_policy(&self, name: &str, policy: Option<Policy>) -> Self {
        self.clone().with(Policies::from([(name.into(), policy.map(Arc::new))]))
    }

    fn with(mut self, changed: Policies) -> Self {
        let sizes =
            |policy: Option<&Policy>| policy.map_or((0, 0), |policy| (policy.rules.len(), policy.write_once.len()));
        for (name, policy) in &changed {
            let before = self.layers.iter().rev().find_map(|layer| layer.policies.get(name));
            let (old_rules, old_write_once) = sizes(before.and_then(Option::as_deref));
            let (new_rules, new_write_once) = sizes(policy.as_deref());
            self.rule_count = self.rule_count + new_rules - old_rules;
            self.write_once_count = self.write_once_count + new_write_once - old_write_once;
        }

        let mut newest = Layer::of(changed);
        while let Some(older) = self.layers.pop_if(|older| older.weight() <= LAYER_RATIO * newest.weight()) {
            let mut merged = older.policies.clone();
            merged.extend(newest.policies);
            // The oldest layer has nothing to hide.
            merged.retain(|_, policy| policy.is_some() || !self.layers.is_empty());
            newest = Layer::of(merged);
        }
        self.layers.push(Arc::new(newest));
        self
    }

    /// Makes the rules that deny hold for LDAP users and groups in any case, since directories ignore the case of names (`caseIgnoreMatch`
    /// of `cn` and `uid`, RFC 4519). Rules that allow are not widened.
    #[must_use]
    pub fn with_caseless_ldap_denials(self) -> Self {
        Self { has_caseless_ldap_denials: true, ..self }
    }

    /// Collects what `find` finds in each layer, without what a newer layer hides.
    fn collect<'r, T, I: IntoIterator<Item = (RuleId<'r>, T)>>(
        &'r self,
        find: impl Fn(&'r Layer) -> I,
    ) -> BTreeMap<RuleId<'r>, T> {
        let mut all = BTreeMap::new();
        for (at, layer) in self.layers.iter().enumerate() {
            let is_hidden = |name: &str| self.layers[at + 1..].iter().any(|newer| newer.policies.contains_key(name));
            all.extend(find(layer).into_iter().filter(|((name, _), _)| !is_hidden(name)));
        }
        all
    }

    /// Whether only the configuration and the grants of accounts decide.
    pub const fn is_empty(&self) -> bool {
        self.rule_count == 0
    }

    /// The rules that apply to a caller.
    pub(in crate::access) fn applying(&self, principal: &Principal<'_>) -> BTreeMap<RuleId<'_>, &Rule> {
        let from_ldap =
            principal.subject.filter(|subject| self.has_caseless_ldap_denials && subject.starts_with("ldap:"));
        let lowered = from_ldap.map(|subject| {
            (subject.to_lowercase(), principal.groups.iter().map(|group| group.to_lowercase()).collect())
        });
        let in_lower_case =
            lowered.as_ref().map(|(subject, groups)| Principal { subject: Some(subject), groups, ..*principal });
        self.collect(|layer| layer.rules_of(principal, in_lower_case.as_ref()))
    }

    pub(in crate::access) fn rules_of(&self, principal: &Principal<'_>) -> Vec<&Rule> {
        self.applying(principal).into_values().collect()
    }

    pub(super) fn numbered(&self) -> BTreeMap<RuleId<'_>, &Rule> {
        self.collect(Layer::rules)
    }

    pub fn all(&self) -> impl Iterator<Item = &Rule> {
        self.numbered().into_values()
    }

    pub const fn has_write_once_tags(&self) -> bool {
        self.write_once_count > 0
    }

    /// The patterns of write-once tags in a repository.
    pub fn write_once_tags(&self, repository: &str) -> Vec<&str> {
        let entries = self.collect(|layer| layer.write_once(repository));
        entries.into_values().flat_map(|entry| &entry.tags).map(String::as_str).collect()
    }

    /// The names of the policies that make tags of a repository write-once.
    pub fn write_once_policies(&self, repository: &str) -> BTreeSet<&str> {
        self.collect(|layer| layer.write_once(repository)).into_keys().map(|(name, _)| &**name).collect()
    }

    /// Whether an existing tag is write-once.
    pub fn is_write_once(&self, repository: &str, tag: &str) -> bool {
        self.write_once_tags(repository).into_iter().any(|pattern| matches_glob(pattern, tag))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::permission::policy::Verbs;

    const SUBJECTS: [&str; 4] = ["everyone", "user:bob", "user:*", "ldap:BOB"];

    fn policy(subjects: &[&str], write_once: &[&str]) -> Policy {
        let rule = |subject| json!({ "subjects": [subject], "repositories": ["**"], "deny": ["push"] });
        let entry = |tag| json!({ "repositories": [format!("{tag}/**"), "**/b"], "tags": [tag] });
        let rules: Vec<_> = subjects.iter().map(rule).collect();
        let write_once: Vec<_> = write_once.iter().map(entry).collect();
        serde_json::from_value(json!({ "rules": rules, "writeOnce": write_once })).unwrap()
    }

    /// All that callers can ask.
    fn answers(rules: &Rules) -> String {
        let groups = BTreeSet::new();
        let applying = [None, Some("user:bob"), Some("ldap:Bob")].map(|subject| {
            let everyone = Verbs::NONE;
            rules.applying(&Principal {
                subject,
                name: None,
                groups: &groups,
                grants: &[],
                is_administrator: false,
                everyone,
            })
        });
        let write_once = ["a/b", "a/c", "c/c"].map(|repository| rules.write_once_tags(repository));
        format!("{:?}", (rules.numbered(), applying, write_once, rules.is_empty(), rules.has_write_once_tags()))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn changed_rules_answer_as_those_that_are_built_at_once(
            names in 1..30_u8,
            changes in prop::collection::vec(
                (any::<u8>(), prop::option::of((prop::sample::subsequence(&SUBJECTS, 0..3), prop::sample::subsequence(&["a", "c"], 0..2)))),
                1..80,
            ),
        ) {
            let mut stored = BTreeMap::new();
            let mut rules = Rules::default().with_caseless_ldap_denials();
            for (number, content) in changes {
                let name = (number % names).to_string();
                let policy = content.map(|(subjects, write_once)| policy(&subjects, &write_once));
                rules = rules.with_policy(&name, policy.clone());
                stored.remove(&name);
                stored.extend(policy.map(|policy| (name, policy)));
                prop_assert_eq!(answers(&rules), answers(&Rules::of(stored.clone()).with_caseless_ldap_denials()));
            }
        }
    }

    #[test]
    fn the_average_change_builds_a_few_policies_of_thousands() {
        let mut rules = Rules::default();
        let mut built = 0;
        for number in 0..4000 {
            rules = rules.with_policy(&number.to_string(), Some(policy(&["user:bob"], &[])));
            built += rules.layers.last().unwrap().policies.len();
            assert!(rules.layers.len() <= 7);
        }
        assert!(built / 4000 < 25, "{built}");
    }
}
