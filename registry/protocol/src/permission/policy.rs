//! Verbs, roles, rules and policies, as administrators write them and as the index stores them. Pure.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::VariantArray;

use super::groups::as_possible;
use super::pattern::{Pattern, is_component, matches_any, matches_glob};
use roadstead_config::AnonymousAccess;
use roadstead_config::input::document::{Definition, InKubernetes};
use roadstead_types::message;
use roadstead_types::message::Message;

/// A permission on a repository.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[serde(rename_all = "lowercase")]
#[repr(u8)]
#[strum(serialize_all = "lowercase", const_into_str)]
pub enum Verb {
    /// Read manifests, blobs, tags and referrers, and learn that the repository exists.
    Pull = 1,
    /// Push blobs and manifests, and create tags.
    Push = 2,
    /// Move an existing tag to another manifest.
    Overwrite = 4,
    /// Delete tags, manifests and blobs.
    Delete = 8,
    /// Move and delete write-once tags.
    Admin = 16,
}

impl FromStr for Verb {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::VARIANTS.iter().copied().find(|verb| verb.into_str() == text);
        known.ok_or_else(|| format!("{text:?} is not a verb; use pull, push, overwrite, delete or admin"))
    }
}

/// A set of verbs. Serialized as a list of their names.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Verbs(u8);

impl Verbs {
    pub const NONE: Self = Self(0);
    pub const ALL: Self = Self(31);

    pub fn of(verbs: impl IntoIterator<Item = Verb>) -> Self {
        Self(verbs.into_iter().fold(0, |bits, verb| bits | verb as u8))
    }

    pub const fn has(self, verb: Verb) -> bool {
        self.0 & verb as u8 != 0
    }

    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn iter(self) -> impl Iterator<Item = Verb> {
        Verb::VARIANTS.iter().copied().filter(move |verb| self.has(*verb))
    }
}

impl fmt::Debug for Verbs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for Verbs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Verbs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::of(Vec::<Verb>::deserialize(deserializer)?))
    }
}

/// A named set of verbs. Each role includes the ones before it. `create` pushes and creates tags, but does not move existing ones.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase", const_into_str)]
pub enum Role {
    Pull,
    Create,
    Push,
    Delete,
    Admin,
}

impl Role {
    pub const fn verbs(self) -> Verbs {
        Verbs(match self {
            Self::Pull => 1,
            Self::Create => 3,
            Self::Push => 7,
            Self::Delete => 15,
            Self::Admin => 31,
        })
    }
}

impl FromStr for Role {
    type Err = Message;

    fn from_str(text: &str) -> Result<Self, Message> {
        let known = Self::VARIANTS.iter().copied().find(|role| role.into_str() == text);
        known.ok_or_else(|| {
            message!(
                "{text:?} is not a role; use pull, create, push, delete or admin",
                "{text:?} 不是角色；請使用 pull、create、push、delete 或 admin"
            )
        })
    }
}

/// The verbs that a level of `access.anonymous` grants to everyone.
pub const fn anonymous_verbs(level: AnonymousAccess) -> Verbs {
    match level {
        AnonymousAccess::Nothing => Verbs::NONE,
        AnonymousAccess::Pull => Role::Pull.verbs(),
        AnonymousAccess::Push => Role::Push.verbs(),
        AnonymousAccess::Delete => Role::Delete.verbs(),
    }
}

/// The callers that a rule applies to: `everyone`, `anonymous`, `authenticated`, `group:<name>`, or a subject such as `user:<name>` and
/// `robot:<name>`. `*` in a name matches any characters.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct SubjectPattern(String);

impl SubjectPattern {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn to_lowercase(&self) -> Self {
        Self(self.0.to_lowercase())
    }

    /// Whether a caller matches. A `subject` of `None` means anonymous.
    pub fn matches(&self, subject: Option<&str>, groups: &BTreeSet<String>) -> bool {
        match (self.0.as_str(), subject) {
            ("everyone", _) | ("anonymous", None) | ("authenticated", Some(_)) => true,
            (text, Some(subject)) => match text.strip_prefix("group:") {
                Some(group) => groups.iter().any(|name| as_possible(name).is_none() && matches_glob(group, name)),
                None => matches_glob(text, subject),
            },
            (_, None) => false,
        }
    }

    /// Whether it names a group that `group` can stand for: see [`super::groups::possible`].
    pub fn may_match(&self, group: &str) -> bool {
        let Some(pattern) = self.0.strip_prefix("group:") else { return false };
        let Some(possible) = as_possible(group) else { return false };
        let Some(prefix) = possible.strip_suffix('*') else { return matches_glob(pattern, possible) };
        pattern.starts_with(prefix) || pattern.split_once('*').is_some_and(|(start, _)| prefix.starts_with(start))
    }
}

impl FromStr for SubjectPattern {
    type Err = Message;

    fn from_str(text: &str) -> Result<Self, Message> {
        let is_word = matches!(text, "everyone" | "anonymous" | "authenticated");
        let is_named = text.split_once(':').is_some_and(|(kind, name)| {
            !name.is_empty() && !kind.is_empty() && kind.bytes().all(|b| b.is_ascii_lowercase())
        });
        if text.len() <= 512 && !text.contains(char::is_control) && (is_word || is_named) {
            return Ok(Self(text.to_owned()));
        }
        Err(message!(
            "{text:?} is not a subject; use everyone, anonymous, authenticated, group:<name>, user:<name>, \
             robot:<name> or <issuer>:<name>",
            "{text:?} 不是有效的對象；請使用 everyone、anonymous、authenticated、group:<name>、user:<name>、\
             robot:<name> 或 <issuer>:<name>"
        ))
    }
}

impl fmt::Debug for SubjectPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SubjectPattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Cow::<'de, str>::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// Permissions on some repositories: those of a robot, or the limits of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    pub repositories: Pattern,
    pub verbs: Verbs,
}

/// A rule of a policy. It either allows or denies; a rule that denies takes precedence over all that allow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Who the rule applies to: `user:NAME`, `robot:NAME`, `group:NAME`, `authenticated`, `anonymous` or `everyone`. In names, `*` matches
    /// any characters.
    #[schemars(with = "Vec<String>")]
    pub subjects: Vec<SubjectPattern>,
    /// Patterns of repositories, such as `team/**` and `home/{user}/**`.
    #[schemars(with = "Vec<String>")]
    pub repositories: Vec<Pattern>,
    /// Allows all verbs of a role. Each role includes the ones before it: `pull`, `create`, `push`, `delete`, `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Allows these verbs.
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    #[schemars(with = "Vec<Verb>")]
    pub allow: Verbs,
    /// Denies these verbs.
    #[serde(default, skip_serializing_if = "crate::is_zero")]
    #[schemars(with = "Vec<Verb>")]
    pub deny: Verbs,
    /// Makes `{group}` stand for the groups from this issuer or from `ldap`: with `corp`, the group `corp:pay` gives `pay`. Without it,
    /// `{group}` stands for the groups of the registry.
    #[serde(default, rename = "groupsFrom", skip_serializing_if = "Option::is_none")]
    pub groups_from: Option<String>,
}

/// Write-once tags, which are immutable: once created, only callers with `admin` on the repository can move or delete them, and only
/// by a request that overrides the rule explicitly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WriteOnce {
    /// Patterns of repositories.
    #[schemars(with = "Vec<String>")]
    pub repositories: Vec<Pattern>,
    /// Names of tags, such as `v*`; `*` matches any characters.
    pub tags: Vec<String>,
}

impl WriteOnce {
    pub fn applies_to(&self, repository: &str) -> bool {
        matches_any(&self.repositories, repository)
    }
}

/// A policy: a list of rules, and patterns of write-once tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// Free text that describes the policy.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Access is denied unless a rule allows it. A rule that denies takes precedence over all rules that allow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule>,
    /// Tags that cannot be moved or deleted once they exist. Only the role `admin` on the repository can override that, in each request.
    #[serde(default, rename = "writeOnce", skip_serializing_if = "Vec::is_empty")]
    pub write_once: Vec<WriteOnce>,
}

impl Definition for Policy {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryPolicy");
}

/// A change of a policy that is refused if another request has changed the policy since it was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyEdit {
    pub name: String,
    /// The policy as it was read. `None` means that it did not exist.
    pub before: Option<Policy>,
    /// `None` deletes the policy.
    pub after: Option<Policy>,
}

/// The most rules of one policy, the most subjects and patterns of one rule, and the most bytes of its description.
const MAX_POLICY_RULES: usize = 200;
const MAX_RULE_ITEMS: usize = 100;
pub const MAX_DESCRIPTION_BYTES: usize = 1024;

impl Policy {
    /// All mistakes that the types do not rule out.
    ///
    /// The index stores these texts with its replies, so members of different versions must produce the same ones.
    pub fn problems(&self) -> Vec<Message> {
        let mut problems = Vec::new();
        if self.rules.len() > MAX_POLICY_RULES {
            problems.push(
                message!(
                    "a policy has at most {MAX_POLICY_RULES} rules: make several policies",
                    "原則最多 {MAX_POLICY_RULES} 條規則：請分成多個原則"
                )
                .naming(["rules"]),
            );
        }
        if self.description.len() > MAX_DESCRIPTION_BYTES {
            problems.push(
                message!(
                    "a description has at most {MAX_DESCRIPTION_BYTES} bytes",
                    "說明最多 {MAX_DESCRIPTION_BYTES} 位元組"
                )
                .naming(["description"]),
            );
        }
        if self.write_once.len() > MAX_POLICY_RULES {
            problems.push(
                message!(
                    "a policy has at most {MAX_POLICY_RULES} entries of writeOnce",
                    "原則的 writeOnce 最多 {MAX_POLICY_RULES} 項"
                )
                .naming(["writeOnce"]),
            );
        }

        for (entry, number) in self.write_once.iter().zip(1..) {
            let field = |key: &str| format!("writeOnce[{}].{key}", number - 1);
            let variable = |pattern: &Pattern| pattern.as_str().contains('{');
            if entry.repositories.is_empty() || entry.tags.is_empty() {
                problems.push(
                    message!(
                        "entry {number} of writeOnce names no repositories or no tags",
                        "writeOnce 的第 {number} 項沒有指定儲存庫或標籤"
                    )
                    .naming(["repositories", "tags"].map(field)),
                );
            }
            if entry.repositories.len() > MAX_RULE_ITEMS || entry.tags.len() > MAX_RULE_ITEMS {
                problems.push(
                    message!(
                        "entry {number} of writeOnce names more than {MAX_RULE_ITEMS} repositories or tags",
                        "writeOnce 的第 {number} 項指定了超過 {MAX_RULE_ITEMS} 個儲存庫或標籤"
                    )
                    .naming(["repositories", "tags"].map(field)),
                );
            }
            if entry.repositories.iter().any(variable) {
                problems.push(
                    message!(
                        "entry {number} of writeOnce is about everybody: {{user}} and {{group}} mean nothing in it",
                        "writeOnce 的第 {number} 項適用於所有人：{{user}} 和 {{group}} 在其中沒有作用"
                    )
                    .naming(["repositories"].map(field)),
                );
            }
            if entry.tags.iter().any(|tag| tag.is_empty() || tag.len() > 128) {
                problems.push(
                    message!(
                        "entry {number} of writeOnce: a tag has 1 to 128 characters",
                        "writeOnce 的第 {number} 項：標籤須為 1 到 128 個字元"
                    )
                    .naming(["tags"].map(field)),
                );
            }
        }

        for (rule, number) in self.rules.iter().zip(1..) {
            let field = |key: &str| format!("rules[{}].{key}", number - 1);
            if rule.subjects.is_empty() || rule.repositories.is_empty() {
                problems.push(
                    message!(
                        "rule {number} names no subjects or no repositories: it would mean nothing",
                        "規則 {number} 沒有指定對象或儲存庫，不會有作用"
                    )
                    .naming(["subjects", "repositories"].map(field)),
                );
            }
            if rule.subjects.len() > MAX_RULE_ITEMS || rule.repositories.len() > MAX_RULE_ITEMS {
                problems.push(
                    message!(
                        "rule {number} names more than {MAX_RULE_ITEMS} subjects or repositories",
                        "規則 {number} 指定了超過 {MAX_RULE_ITEMS} 個對象或儲存庫"
                    )
                    .naming(["subjects", "repositories"].map(field)),
                );
            }

            let effects = usize::from(rule.role.is_some())
                + usize::from(!rule.allow.is_empty())
                + usize::from(!rule.deny.is_empty());
            if effects != 1 {
                problems.push(
                    message!(
                        "rule {number} must have exactly one of role, allow and deny",
                        "規則 {number} 必須只有 role、allow、deny 其中一項"
                    )
                    .naming(["role", "allow", "deny"].map(field)),
                );
            }

            if rule.groups_from.is_some() && !rule.repositories.iter().any(Pattern::has_group) {
                problems.push(
                    message!(
                        "rule {number} has groupsFrom, but no {{group}} in its repositories",
                        "規則 {number} 有 groupsFrom，但其儲存庫中沒有 {{group}}"
                    )
                    .naming(["groupsFrom", "repositories"].map(field)),
                );
            }
        }

        problems
    }
}

impl Rule {
    /// The verbs that the rule allows.
    pub fn allows(&self) -> Verbs {
        self.role.map_or(self.allow, Role::verbs)
    }

    /// Its patterns for a caller in these groups. With `groups_from`, each group from there has replaced `{group}`.
    pub fn patterns(&self, groups: &BTreeSet<String>) -> Cow<'_, [Pattern]> {
        if self.groups_from.is_none() {
            return Cow::Borrowed(&self.repositories);
        }

        let components: BTreeSet<_> = groups.iter().filter_map(|group| self.component_of(group)).collect();
        let filled = |pattern: &Pattern| {
            if pattern.has_group() {
                components.iter().map(|component| pattern.with_group(component)).collect()
            } else {
                vec![pattern.clone()]
            }
        };
        self.repositories.iter().flat_map(filled).collect()
    }

    /// What `{group}` stands for because of a group from `groups_from`. In case of doubt a rule denies more, and allows less.
    pub fn component_of(&self, group: &str) -> Option<String> {
        let source = format!("{}:", self.groups_from.as_ref()?);
        let denies = !self.deny.is_empty();
        if let Some(possible) = as_possible(group) {
            let may_be_from_there = possible.strip_suffix('*').is_some_and(|start| source.starts_with(start));
            return (denies && may_be_from_there).then(|| "*".to_owned());
        }

        let name = group.strip_prefix(&source)?;
        let name = if denies { name.to_lowercase() } else { name.to_owned() };
        is_component(&name).then_some(name)
    }
}
