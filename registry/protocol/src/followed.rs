//! The definitions that a second site follows: accounts, tokens, policies and the other objects that decide what clients may do. Pure.
//!
//! These types are a wire format between registries, and a disk format. The rules of [`crate::command`] apply.

mod narrowing;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::access::account::Account;
use crate::access::caller::Caller;
use crate::access::delegation::{Author, ObjectKind};
use crate::access::groups::Groups;
use crate::access::issuer::Issuer;
use crate::access::messages::{PutToken, has_own_record};
use crate::access::pattern::Pattern;
use crate::access::policy::{Policy, Rule, Verbs};
use crate::access::quota::Quota;
use crate::access::team::{self, Team};
use crate::gate::{self, GateMode};
use crate::mirror::Mirror;
use crate::replication::{Checkpoint, Holder};
use crate::resource::StoredResource;
use crate::retention::Retention;
pub use narrowing::{Narrowing, common_grants, common_retention, earlier_end};
use roadstead_types::time::Time;

/// The definitions are divided into this many shards by their keys. After a change, only its shard is sent again.
pub const SHARDS: usize = 64;
/// The beginning of the name under which a second site puts the guards of an object in conflict in force.
const GUARD_PREFIX: &str = "source-guard-";

/// In the order in which they are applied: each may need those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Kind {
    Issuer,
    Team,
    Account,
    Person,
    Policy,
    /// A stored resource. Its name begins with the plural of its own kind.
    Resource,
    Quota,
    Retention,
    Mirror,
    Token,
    // The remaining kinds are only named.
    Webhook,
    Replication,
    Setting,
}

impl Kind {
    pub const fn of(kind: ObjectKind) -> Self {
        match kind {
            ObjectKind::Policy => Self::Policy,
            ObjectKind::Resource => Self::Resource,
            ObjectKind::Retention => Self::Retention,
            ObjectKind::Robot => Self::Account,
            ObjectKind::Webhook => Self::Webhook,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key(pub Kind, pub String);

impl Key {
    /// The key of what defines an object. The policy, the quota and the retention policy of a team are part of the team.
    pub fn of(kind: Kind, name: &str) -> Self {
        let team = team::of_subject(name).filter(|_| matches!(kind, Kind::Policy | Kind::Quota | Kind::Retention));
        team.map_or_else(|| Self(kind, name.to_owned()), |team| Self(Kind::Team, team.to_owned()))
    }

    /// The key for [`Definition::guards`] of this object of the registry `source`, if its kind has any.
    pub fn of_guards(&self, source: &str) -> Option<Self> {
        let kind = match self.0 {
            Kind::Policy => Kind::Policy,
            Kind::Retention | Kind::Team => Kind::Retention,
            _ => return None,
        };
        let hash = Sha256::digest(format!("{source} {self}"));
        Some(Self(kind, format!("{GUARD_PREFIX}{}", hex::encode(&hash[..6]))))
    }

    pub fn is_of_guards(&self) -> bool {
        self.1.starts_with(GUARD_PREFIX)
    }

    pub fn shard(&self) -> usize {
        usize::from(Sha256::digest(&self.1)[0]) % SHARDS
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(Kind::Resource, name) => f.write_str(name),
            Self(kind, name) => write!(f, "{kind} {name}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Definition {
    Issuer(Box<Issuer>),
    Team(Box<Team>),
    /// Without its tokens.
    Account(Box<Account>),
    Person(Box<Person>),
    Policy(Policy),
    /// With [`crate::resource::StoredRecord::level`].
    Resource(Box<StoredResource>, Option<u32>),
    Quota(Quota),
    Retention(Box<Retention>),
    Mirror(Box<Mirror>),
    Token(Box<Token>),
    /// It stays at its registry. The text says what to do at the second site.
    Local(String),
}

impl Definition {
    pub fn is_exception(&self) -> bool {
        matches!(self, Self::Resource(resource, _) if matches!(resource.rule, Some(gate::Rule::Exception { .. })))
    }
}

/// A person from an issuer. The login that renews its tokens stays at its registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Person {
    pub issuer: String,
    pub name: Option<String>,
    pub groups: Groups,
    pub account: Option<String>,
    pub seen: Time,
    /// Also if the issuer has changed since the last login.
    pub is_suspended: bool,
    /// Until when the tokens work without a word from the provider. `None` if they never need one.
    pub confirmed_until: Option<Time>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub put: PutToken,
    pub created: Time,
    pub made_by: Option<String>,
}

impl Token {
    /// The person from an issuer with whose login it ends.
    pub fn person(&self) -> Option<&str> {
        self.made_by.as_deref().or_else(|| has_own_record(&self.put.account).then_some(self.put.account.as_str()))
    }
}

/// What a source says about one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// `None` if the source has no such object.
    pub definition: Option<Definition>,
    pub author: Option<Author>,
    /// The authors whose permissions bound it.
    pub bounds: Vec<Author>,
    /// Their IDs at the source, or that of a team or a person itself. They make the item differ if a name is used again.
    pub bound_ids: Vec<u64>,
    /// What the source last got for this key from the second site, before they exchanged their roles.
    pub received: Option<Definition>,
}

pub type Items = BTreeMap<Key, Item>;

impl Item {
    pub fn of(definition: Definition) -> Self {
        Self { definition: Some(definition), ..Self::default() }
    }

    pub fn bytes(&self) -> usize {
        rmp_serde::to_vec_named(self).map_or(0, |bytes| bytes.len())
    }

    fn denials(&self) -> impl Iterator<Item = Rule> {
        let rules = if let Some(Definition::Policy(policy)) = &self.definition { &policy.rules[..] } else { &[] };
        rules.iter().filter_map(denial)
    }

    fn gated(&self) -> &[Pattern] {
        let Some(Definition::Resource(resource, _)) = &self.definition else { return &[] };
        match &resource.rule {
            Some(gate::Rule::Gate(scope)) if scope.mode == GateMode::Enforce => &scope.repositories,
            _ => &[],
        }
    }

    /// The repositories that this item guards with a deny rule or a gate, and that `other` does not guard in the same way.
    pub fn guarded_beyond(&self, other: &Self) -> Vec<Pattern> {
        let denials = self.denials().filter(|rule| other.denials().all(|known| known != *rule));
        let gated = if self.definition == other.definition { &[] } else { self.gated() };
        denials.flat_map(|rule| rule.repositories).chain(gated.iter().cloned()).collect()
    }
}

/// The part of a rule that denies.
fn denial(rule: &Rule) -> Option<Rule> {
    (!rule.deny.is_empty()).then(|| Rule { role: None, allow: Verbs::NONE, ..rule.clone() })
}

/// The checksum of each shard.
pub fn checksums(items: &Items) -> Vec<String> {
    let mut hashes = vec![Sha256::new(); SHARDS];
    for item @ (key, _) in items {
        hashes[key.shard()].update(rmp_serde::to_vec_named(&item).unwrap_or_default());
    }
    hashes.into_iter().map(|hash| hex::encode(&hash.finalize()[..12])).collect()
}

/// Reads the definitions for a second site. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetDefinitions {
    pub caller: Caller,
    /// The ID of the second site.
    pub site: String,
    /// The [`checksums`] of what it has. Without them, the answer has no items.
    pub checksums: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct DefinitionsPage {
    /// The state of the images at this moment.
    pub checkpoint: Checkpoint,
    /// The feature level in force. A second site below it might not understand a definition.
    pub level: u32,
    /// The log position of the last change of a definition.
    pub revision: u64,
    /// The log position of the last deletion of a manifest.
    pub deletion: u64,
    /// The shards that differ from those of the second site.
    pub shards: BTreeSet<usize>,
    /// Further ones differ, and did not fit.
    pub more: bool,
    /// All that these shards have, in a form that only Roadstead reads.
    #[schemars(with = "Vec<serde_json::Value>")]
    pub items: Vec<(Key, Item)>,
}

/// Applies what a source has changed, and tries again what was in conflict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowDefinitions {
    pub holder: Holder,
    /// See [`DefinitionsPage`].
    pub checkpoint: Checkpoint,
    pub revision: u64,
    pub changes: Vec<(Key, Item)>,
    /// See [`crate::replication::DefinitionsProgress::is_narrowed`].
    pub is_narrowed: bool,
    /// It is from the sync that accepts the source, which reports the conflicts that this ends.
    pub ends_conflicts: bool,
    /// More changes of this revision follow in another entry.
    pub has_more: bool,
}

/// Returns the log position of the last change of a definition here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetDefinitionsRevision;

/// Returns the next items that the source with this ID has sent. None are left if the answer is empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListFollowed {
    pub source: String,
    pub last: Option<Key>,
}

/// Lists what the source of a replication has defined, and this registry lacks or has in another form. What holds back images comes first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListLacks {
    pub replication: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lack {
    /// Its kind and name, such as `policy secrets`.
    pub object: String,
    /// Why, and what to do.
    pub reason: String,
    /// The repositories whose images are not copied meanwhile.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub held_back: Vec<Pattern>,
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.object, self.reason)?;
        let patterns: Vec<_> = self.held_back.iter().map(Pattern::as_str).collect();
        if patterns.is_empty() { Ok(()) } else { write!(f, " (this holds back the images of {})", patterns.join(", ")) }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    pub(super) fn policy(rules: &str) -> Item {
        Item::of(Definition::Policy(serde_json::from_str(&format!(r#"{{"rules": [{rules}]}}"#)).unwrap()))
    }

    pub(super) const ALLOW: &str = r#"{"subjects": ["everyone"], "repositories": ["**"], "role": "pull"}"#;
    pub(super) const DENY: &str = r#"{"subjects": ["user:bob"], "repositories": ["secret/**"], "deny": ["pull"]}"#;

    #[test]
    fn a_conflict_holds_back_only_what_a_missing_deny_rule_hides() {
        let wanted = policy(&format!("{ALLOW}, {DENY}"));
        assert_eq!(wanted.guarded_beyond(&policy(ALLOW)), ["secret/**".parse().unwrap()]);
        assert_eq!(wanted.guarded_beyond(&policy(DENY)), []);
    }
}
