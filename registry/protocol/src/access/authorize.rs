//! What a decision about a permission depends on. [`CompiledRules::decide`] decides: a rule that denies takes precedence, and the default
//! is to deny. The index calls it for every query, and again when it applies a change. The server determines the permission that each
//! request needs. Pure.
//!
//! [`CompiledRules`]: super::compiled::CompiledRules
//! [`CompiledRules::decide`]: super::compiled::CompiledRules::decide

mod layer;
mod rules;

use std::collections::BTreeSet;

use crate::permission::caller::Denial;
use crate::permission::policy::{Grant, Verb, Verbs};
pub(super) use layer::RuleId;
pub use rules::Rules;

/// The caller, with everything that a decision depends on.
#[derive(Clone, Copy, Debug)]
pub struct Principal<'a> {
    /// The subject, such as `user:bob`. `None` means anonymous.
    pub subject: Option<&'a str>,
    /// The value of `{user}` in patterns.
    pub name: Option<&'a str>,
    pub groups: &'a BTreeSet<String>,
    /// The permissions of the account itself.
    pub grants: &'a [Grant],
    /// Administrators are allowed everything, whatever the rules say. Otherwise a rule could lock all administrators out.
    pub is_administrator: bool,
    /// What the configuration allows to everyone.
    pub everyone: Verbs,
}

/// What a decision is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionReason<'r> {
    /// The caller is an administrator.
    Administrator,
    /// A rule of a policy, numbered from 1.
    Rule { policy: &'r str, number: usize },
    /// A permission of the account itself.
    Grant,
    /// The setting `access.anonymous`.
    Everyone,
    /// The caller is anonymous, and the upstream of the mirror shows the repository only to an account.
    Restricted,
    /// This repository administrator has made the robot or its token, and lacks the permission.
    Author(&'r str),
    /// Neither a rule, nor a grant, nor the configuration allows it.
    Nothing,
}

/// A decision and its reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision<'r> {
    pub is_allowed: bool,
    pub reason: DecisionReason<'r>,
}

/// The answer to a caller without the permission `verb`. It does not depend on what is stored, so it reveals nothing about it: a caller
/// without `pull` gets the answer for a repository that does not exist.
pub const fn denial_for(principal: &Principal<'_>, verb: Verb) -> Denial {
    match (principal.subject, verb) {
        (None, _) => Denial::Unauthenticated,
        (Some(_), Verb::Pull) => Denial::Absent,
        (Some(_), _) => Denial::Denied,
    }
}

#[cfg(test)]
mod tests;
