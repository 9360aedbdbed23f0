//! [`Layer`]: some policies, with indexes of their rules. It never changes. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::Principal;
use crate::access::pattern_index::PatternIndex;
use crate::permission::groups::as_possible;
use crate::permission::policy::{Policy, Rule, SubjectPattern, WriteOnce};

/// The name of a policy, and the number of a rule in it, from 1.
pub type RuleId<'r> = (&'r Arc<str>, usize);

/// Policies by their names. `None` says that a policy of an older layer was deleted.
pub type Policies = BTreeMap<Arc<str>, Option<Arc<Policy>>>;

/// An item of a list in a policy.
#[derive(Debug)]
struct Item {
    name: Arc<str>,
    policy: Arc<Policy>,
    at: usize,
}

impl Item {
    const fn id(&self) -> RuleId<'_> {
        (&self.name, self.at + 1)
    }

    fn rule(&self) -> &Rule {
        &self.policy.rules[self.at]
    }

    fn write_once(&self) -> &WriteOnce {
        &self.policy.write_once[self.at]
    }
}

#[derive(Debug, Default)]
pub struct Layer {
    pub policies: Policies,
    rules: Vec<Item>,
    subjects: SubjectIndex,
    /// The rules that deny, by their subjects in lower case. Only callers from LDAP are looked up here.
    caseless_denials: SubjectIndex,
    write_once: Vec<Item>,
    /// The items of `write_once` by their repositories.
    write_once_index: PatternIndex<Vec<usize>>,
}

impl Layer {
    pub fn of(policies: Policies) -> Self {
        let mut layer = Self::default();
        for (name, policy) in &policies {
            let Some(policy) = policy else { continue };
            let item = |at| Item { name: Arc::clone(name), policy: Arc::clone(policy), at };
            layer.rules.extend((0..policy.rules.len()).map(item));
            layer.write_once.extend((0..policy.write_once.len()).map(item));
        }

        for (number, rule) in layer.rules.iter().map(Item::rule).enumerate() {
            for subject in &rule.subjects {
                layer.subjects.insert(subject, number);
                if !rule.deny.is_empty() {
                    layer.caseless_denials.insert(&subject.to_lowercase(), number);
                }
            }
        }

        for (number, entry) in layer.write_once.iter().map(Item::write_once).enumerate() {
            for pattern in &entry.repositories {
                if let Some(entries) = layer.write_once_index.entry(pattern, None) {
                    entries.get_or_insert_default().push(number);
                }
            }
        }

        Self { policies, ..layer }
    }

    /// A measure of the time that it takes to build.
    pub fn weight(&self) -> usize {
        self.policies.len() + self.rules.len() + self.write_once.len()
    }

    pub fn rules(&self) -> impl Iterator<Item = (RuleId<'_>, &Rule)> {
        self.rules.iter().map(|item| (item.id(), item.rule()))
    }

    /// The rules that apply to a caller. `in_lower_case` is the same caller, if rules that deny hold for it in any case.
    pub fn rules_of(
        &self,
        principal: &Principal<'_>,
        in_lower_case: Option<&Principal<'_>>,
    ) -> Vec<(RuleId<'_>, &Rule)> {
        let mut numbers = self.subjects.rules_of(principal);
        if let Some(principal) = in_lower_case {
            numbers.extend(self.caseless_denials.rules_of(principal));
        }

        for group in principal.groups.iter().filter(|group| as_possible(group).is_some()) {
            let holds =
                |rule: &Rule| !rule.deny.is_empty() && rule.subjects.iter().any(|subject| subject.may_match(group));
            numbers.extend((0..self.rules.len()).filter(|number| holds(self.rules[*number].rule())));
        }

        numbers.into_iter().map(|number| (self.rules[number].id(), self.rules[number].rule())).collect()
    }

    /// What is write-once in a repository.
    pub fn write_once(&self, repository: &str) -> Vec<(RuleId<'_>, &WriteOnce)> {
        let mut found = Vec::new();
        if !self.write_once.is_empty() {
            self.write_once_index.visit_matches(repository, &BTreeSet::new(), &mut |numbers| {
                let items = numbers.iter().map(|number| &self.write_once[*number]);
                found.extend(items.map(|item| (item.id(), item.write_once())));
            });
        }
        found
    }
}

/// Rules by their subjects.
#[derive(Debug, Default)]
struct SubjectIndex {
    /// The numbers of the rules by a subject without `*`.
    exact: HashMap<String, Vec<usize>>,
    globs: Vec<(SubjectPattern, usize)>,
}

impl SubjectIndex {
    fn insert(&mut self, subject: &SubjectPattern, rule: usize) {
        if subject.as_str().contains('*') {
            self.globs.push((subject.clone(), rule));
        } else {
            self.exact.entry(subject.as_str().to_owned()).or_default().push(rule);
        }
    }

    /// The numbers of the rules that apply to a caller, in ascending order.
    fn rules_of(&self, principal: &Principal<'_>) -> BTreeSet<usize> {
        let mut found = BTreeSet::new();
        let mut add = |subject: &str| found.extend(self.exact.get(subject).into_iter().flatten());

        add("everyone");
        match principal.subject {
            None => add("anonymous"),
            Some(subject) => {
                add("authenticated");
                add(subject);
                principal.groups.iter().for_each(|group| add(&format!("group:{group}")));
            }
        }

        let globs = self.globs.iter().filter(|(subject, _)| subject.matches(principal.subject, principal.groups));
        found.extend(globs.map(|(_, rule)| rule));
        found
    }
}
