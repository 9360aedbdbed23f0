//! What a registry process asks the index during a login with LDAP. Nothing here is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::authorize::{Principal, RuleId, Rules};
use crate::permission::policy::{Rule, Verbs};

/// Tells the leader about the check of a password, so that all processes together send a wrong one to the directory only once.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct BindReport {
    /// A MAC of the person and the password.
    pub key: [u8; 32],
    /// Random, and the same in all reports of one check.
    pub check: u64,
    pub step: BindStep,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BindStep {
    /// Asks for the turn to bind.
    Claim,
    /// The directory has not rejected the password.
    Release,
    /// It has, and is not to be asked again for so long.
    Reject(Duration),
}

/// What the leader knows about a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BindState {
    /// Nothing keeps this check from binding.
    Free,
    /// Another check has the turn.
    Taken,
    Rejected,
}

/// Finds those of a person's groups that make the same rules apply as all of them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetDecidingGroups {
    pub subject: String,
    pub groups: BTreeSet<String>,
}

/// Finds another name of a person for which a rule denies something, although it does not apply to `subject`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindDeniedAlias {
    pub subject: String,
    pub groups: BTreeSet<String>,
    /// As subjects.
    pub aliases: Vec<String>,
}

fn rules_of<'r>(rules: &'r Rules, subject: &str, groups: &BTreeSet<String>) -> BTreeMap<RuleId<'r>, &'r Rule> {
    rules.applying(&Principal {
        subject: Some(subject),
        name: None,
        groups,
        grants: &[],
        is_administrator: false,
        everyone: Verbs::NONE,
    })
}

impl GetDecidingGroups {
    pub fn among(&self, rules: &Rules) -> BTreeSet<String> {
        let mut applying = rules_of(rules, &self.subject, &BTreeSet::new());
        let mut deciding = BTreeSet::new();

        for group in &self.groups {
            let of_group = rules_of(rules, &self.subject, &BTreeSet::from([group.clone()]));
            if of_group.keys().any(|id| !applying.contains_key(id)) {
                applying.extend(of_group);
                deciding.insert(group.clone());
            }
        }

        let fills_a_pattern = |group: &&String| applying.values().any(|rule| rule.component_of(group).is_some());
        deciding.extend(self.groups.iter().filter(fills_a_pattern).cloned());
        deciding
    }
}

impl FindDeniedAlias {
    pub fn among(&self, rules: &Rules) -> Option<String> {
        let applying = rules_of(rules, &self.subject, &self.groups);
        let is_denied = |alias: &&String| {
            let of_alias = rules_of(rules, alias, &BTreeSet::new());
            of_alias.iter().any(|(id, rule)| !applying.contains_key(id) && !rule.deny.is_empty())
        };
        self.aliases.iter().find(is_denied).cloned()
    }
}
