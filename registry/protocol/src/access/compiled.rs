//! [`CompiledRules`]: the rules that apply to one caller, in a form in which a decision does not depend on their number. Pure.
//!
//! The subjects of the rules are compared with the caller once, and the variables in patterns are replaced. The tests of
//! [`super::authorize`] compare each decision with one that tries rule by rule.

use std::sync::Arc;

use strum::VariantArray;

use super::authorize::{Decision, DecisionReason, Principal, Rules};
use super::pattern_index::PatternIndex;
use super::visibility::VisiblePrefixes;
use crate::permission::pattern::Pattern;
use crate::permission::policy::{Verb, Verbs};

/// The first rule that allows each verb, and the first that denies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FirstRules {
    allow: [u32; Verb::VARIANTS.len()],
    deny: [u32; Verb::VARIANTS.len()],
}

/// No rule. Grants of the account come right before it, since rules take precedence as the reason of a decision.
const NONE: u32 = u32::MAX;
const GRANT: u32 = NONE - 1;

impl FirstRules {
    const EMPTY: Self = Self { allow: [NONE; Verb::VARIANTS.len()], deny: [NONE; Verb::VARIANTS.len()] };

    fn merge(&mut self, other: &Self) {
        for verb in 0..Verb::VARIANTS.len() {
            self.allow[verb] = self.allow[verb].min(other.allow[verb]);
            self.deny[verb] = self.deny[verb].min(other.deny[verb]);
        }
    }

    fn of(number: u32, allow: Verbs, deny: Verbs) -> Self {
        let first = |verbs: Verbs| std::array::from_fn(|at| if verbs.has(Verb::VARIANTS[at]) { number } else { NONE });
        Self { allow: first(allow), deny: first(deny) }
    }
}

/// The rules and grants of one caller who is not an administrator.
#[derive(Clone, Debug)]
pub struct CompiledRules {
    index: PatternIndex<FirstRules>,
    /// For each number in `index`, the name of the policy and the number of the rule there.
    names: Vec<(Arc<str>, usize)>,
    /// Where lists look for repositories that the caller can pull.
    visible: VisiblePrefixes,
}

impl CompiledRules {
    pub fn new(rules: &Rules, principal: &Principal<'_>) -> Self {
        let mut index = PatternIndex::default();
        let mut add = |pattern: &Pattern, effect: FirstRules| {
            if let Some(value) = index.entry(pattern, principal.name) {
                value.get_or_insert(FirstRules::EMPTY).merge(&effect);
            }
        };

        let applying = rules.applying(principal);
        for (number, rule) in applying.values().enumerate() {
            let effect = FirstRules::of(number as u32, rule.allows(), rule.deny);
            rule.patterns(principal.groups).iter().for_each(|pattern| add(pattern, effect));
        }
        for grant in principal.grants {
            add(&grant.repositories, FirstRules::of(GRANT, grant.verbs, Verbs::NONE));
        }

        let names = applying.keys().map(|(policy, number)| (Arc::clone(policy), *number)).collect();
        Self { index, names, visible: VisiblePrefixes::of(applying.values().copied(), principal, Verb::Pull) }
    }

    /// The size in memory, as a number of patterns.
    pub fn len(&self) -> usize {
        // The name of a rule takes a tenth of the memory of a pattern.
        self.index.len() + self.names.len() / 10
    }

    pub fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    pub const fn visible_prefixes(&self) -> &VisiblePrefixes {
        &self.visible
    }

    /// Decides on a permission. `principal` must be the one that these rules were compiled from.
    pub fn decide(&self, principal: &Principal<'_>, verb: Verb, repository: &str) -> Decision<'_> {
        let mut first = FirstRules::EMPTY;
        self.index.visit_matches(repository, principal.groups, &mut |value| first.merge(value));

        let at = Verb::VARIANTS.iter().position(|known| *known == verb).unwrap_or_default();
        let reason = |number: u32| match number {
            NONE => None,
            GRANT => Some(DecisionReason::Grant),
            number => {
                let (policy, number) = &self.names[number as usize];
                Some(DecisionReason::Rule { policy, number: *number })
            }
        };

        if let Some(reason) = reason(first.deny[at]) {
            return Decision { is_allowed: false, reason };
        }

        let reason =
            reason(first.allow[at]).or_else(|| principal.everyone.has(verb).then_some(DecisionReason::Everyone));
        Decision { is_allowed: reason.is_some(), reason: reason.unwrap_or(DecisionReason::Nothing) }
    }
}
